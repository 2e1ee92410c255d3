// A driver for GroupMQ. The jobs of a queue are spread over five groups.
import { Queue, Worker } from 'groupmq'
import Redis from 'ioredis'
import { report, serve } from './protocol.js'

const queues = {}
let redis, lease

const getQueue = namespace => queues[namespace] ??= new Queue({ redis, namespace, jobTimeoutMs: lease, maxAttempts: 1000 })

serve('groupmq', ['jobs'], {
  open ({ node: { host, port }, settings }) {
    redis = new Redis({ host, port }).on('error', console.error)
    lease = settings.lease_ms
  },

  async send ({ queue, message }) {
    await getQueue(queue).add({ groupId: `g${message % 5}`, data: message })
  },

  consume ({ queue }) {
    const intervals = { stalledInterval: lease, cleanupIntervalMs: lease, maxStalledCount: 1000 }
    const handler = job => report(queue, job.data)
    new Worker({ queue: getQueue(queue), handler, concurrency: 2, ...intervals }).on('error', console.error).run()
  }
})
