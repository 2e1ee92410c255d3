// A driver for BullMQ on Redis, or on PostgreSQL with the argument `postgres`.
import { Queue, Worker, createPostgresBackend, setDefaultBackendFactory } from 'bullmq'
import { Failure, report, serve } from './protocol.js'

const queues = {}
let connection, lease

// A worker that runs without a connection can starve the event loop, so it waits for one first.
function runWhenReady (worker) {
  worker.waitUntilReady().then(() => worker.run(), () => setTimeout(runWhenReady, 1000, worker))
}

serve('bullmq', ['jobs'], {
  open ({ node: { host, port }, nodes, credentials: { user, password }, settings }) {
    const sentinels = nodes.filter(node => node.role === 'sentinel')
    lease = settings.lease_ms ?? 3000
    connection = sentinels.length ? { sentinels, name: 'main', password, sentinelPassword: password } : { host, port }
    if (process.argv.includes('postgres')) {
      setDefaultBackendFactory(createPostgresBackend)
      connection = { host, port, user, password, database: 'postgres', migrate: true }
    }
  },

  async send ({ queue, message }) {
    queues[queue] ??= new Queue(queue, { connection }).on('error', console.error)
    await queues[queue].waitUntilReady().catch(error => { throw new Failure(`not connected: ${error}`) })
    await queues[queue].add('job', { message })
  },

  consume ({ queue }) {
    const leases = { lockDuration: lease, stalledInterval: lease, maxStalledCount: 1000 }
    const options = { connection, concurrency: 2, autorun: false, ...leases }
    runWhenReady(new Worker(queue, job => report(queue, job.data.message), options).on('error', console.error))
  }
})
