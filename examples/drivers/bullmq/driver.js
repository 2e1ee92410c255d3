// A driver for BullMQ: chaos test --system redis --workload messages --nemesis kill --driver 'node driver.js'
import { createInterface } from 'node:readline'
import { Queue, Worker } from 'bullmq'

const write = message => console.log(JSON.stringify(message))
const queues = {}
const waiting = new Map()
let connection
let callbacks = 0

const handlers = {
  hello: () => ({ protocol: 1, capabilities: ['jobs'], library: 'bullmq' }),

  open ({ nodes, credentials: { password } }) {
    const sentinels = nodes.filter(node => node.role === 'sentinel').map(({ host, port }) => ({ host, port }))
    connection = { sentinels, name: 'main', password, sentinelPassword: password }
  },

  async send ({ queue, message }) {
    queues[queue] ??= new Queue(queue, { connection }).on('error', console.error)
    await queues[queue].add('job', message)
  },

  consume ({ queue }) {
    // Short leases, so that the jobs of a killed worker return within the run.
    const options = { connection, lockDuration: 4000, stalledInterval: 2000, maxStalledCount: 100 }
    const worker = new Worker(queue, job => new Promise(resolve => {
      const callback = ++callbacks
      waiting.set(callback, { resolve, worker, id: job.id })
      write({ event: 'job', queue, message: job.data, callback })
    }), options).on('error', console.error)
  },

  // The job is acknowledged once the library reports it as completed. Otherwise chaos times out.
  return: ({ callback }) => new Promise(resolve => {
    const { resolve: finish, worker, id } = waiting.get(callback)
    waiting.delete(callback)
    worker.on('completed', function onCompleted (job) {
      if (job.id !== id) return
      worker.off('completed', onCompleted)
      resolve()
    })
    finish()
  })
}

createInterface({ input: process.stdin }).on('close', process.exit).on('line', async line => {
  const { id, op, ...request } = JSON.parse(line)
  if (!(op in handlers)) return write({ id, type: 'fail', code: 'unsupported' })
  try {
    write({ id, type: 'ok', value: await handlers[op](request) })
  } catch (error) {
    write({ id, type: 'info', error: error.message })
  }
})
