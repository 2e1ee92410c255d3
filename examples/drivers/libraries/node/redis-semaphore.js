// A driver for the RedlockMutex of redis-semaphore. The argument `timeout` gives each Redis command 300 ms.
// The library renews the lease `lease_ms` until the lock is released, so run this with a long `lock.ttl.ms`.
import Redis from 'ioredis'
import { RedlockMutex } from 'redis-semaphore'
import { Failure, serve } from './protocol.js'

const held = {}
let clients, lease

serve('redis-semaphore', ['locks'], {
  open ({ nodes, settings }) {
    const commandTimeout = process.argv.includes('timeout') ? 300 : undefined
    clients = nodes.map(({ host, port }) => new Redis({ host, port, commandTimeout }).on('error', console.error))
    lease = settings.lease_ms
  },

  async acquire ({ lock }) {
    const options = { lockTimeout: lease, refreshInterval: lease / 4, acquireAttemptsLimit: 1, onLockLost: console.error }
    const mutex = new RedlockMutex(clients, lock, options)
    if (!await mutex.tryAcquire()) throw new Failure('the lock is held')
    held[lock] = mutex
  },

  release: ({ lock }) => held[lock]?.release()
})
