// The part of the driver protocol that the Node.js drivers share. A request calls the handler of the same name.
import { createInterface } from 'node:readline'

const write = message => process.stdout.write(JSON.stringify(message) + '\n')
const waiting = new Map()
let callbacks = 0

/** An error that proves that the request had no effect. */
export class Failure extends Error {}

/** Reports a job to chaos, and resolves when its handler should return. It then counts as acknowledged. */
export const report = (queue, message) => new Promise(resolve => {
  waiting.set(++callbacks, resolve)
  write({ event: 'job', queue, message, callback: callbacks })
})

export async function serve (library, capabilities, handlers) {
  handlers.hello = () => ({ protocol: 1, capabilities, library })
  handlers.return = ({ callback }) => {
    waiting.get(callback)()
    waiting.delete(callback)
  }
  createInterface({ input: process.stdin }).on('close', process.exit).on('line', async line => {
    const { id, op, ...request } = JSON.parse(line)
    if (!(op in handlers)) return write({ id, type: 'fail', code: 'unsupported' })
    try {
      write({ id, type: 'ok', value: await handlers[op](request) })
    } catch (error) {
      write({ id, type: error instanceof Failure ? 'fail' : 'info', error: String(error) })
    }
  })
}
