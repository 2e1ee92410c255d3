// The driver for @platformatic/kafka. The library has no manual assignment, so such a consumer gets a group of its own.
import { randomUUID } from 'node:crypto'
import { Consumer, FetchIsolationLevels, Producer, stringSerializers } from '@platformatic/kafka'
import { declare, Inbox, sendAll, serve } from './protocol.js'

const producers = {}
const consumers = {}
const number = text => text === undefined ? undefined : Number(text)
const defined = options => Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined && value !== null))
const common = config => ({
  clientId: config['client.id'],
  bootstrapBrokers: config['bootstrap.servers'].split(','),
  metadataMaxAge: number(config['metadata.max.age.ms'])
})

function createConsumer (state, groupId) {
  const { config } = state
  state.client = new Consumer(defined({
    ...common(config),
    groupId,
    autocommit: false,
    sessionTimeout: number(config['session.timeout.ms']),
    heartbeatInterval: number(config['heartbeat.interval.ms']),
    rebalanceTimeout: number(config['max.poll.interval.ms']),
    maxWaitTime: number(config['fetch.max.wait.ms']),
    maxBytesPerPartition: number(config['max.partition.fetch.bytes']),
    isolationLevel: FetchIsolationLevels[config['isolation.level']?.toUpperCase()]
  }))
  state.client.on('error', error => state.inbox.fail(error))
}

function consume (state, options, wanted) {
  const { client, inbox, messages } = state
  state.starting = client.consume(options)
  state.starting.then(async stream => {
    for await (const message of stream) {
      if (!wanted(message)) continue
      messages.set(`${message.topic}/${message.partition}/${message.offset}`, message)
      inbox.add(message.topic, message.partition, message)
    }
  }).catch(error => inbox.fail(error))
}

serve({
  hello: () => declare('@platformatic/kafka', ['log', 'log-transactions', 'groups', 'group-fencing'], {
    ordering: 'concurrent calls of `send` are retried independently'
  }),
  open () {},

  async open_producer ({ producer, config }) {
    const client = new Producer(defined({
      ...common(config),
      serializers: stringSerializers,
      requestTimeout: number(config['request.timeout.ms']),
      acks: config.acks === 'all' ? -1 : number(config.acks),
      idempotent: config['enable.idempotence'] === 'true' || undefined,
      transactionalId: config['transactional.id']
    }))
    const state = producers[producer] = { client }
    // The library fences earlier instances only when it begins a transaction.
    if (config['transactional.id']) state.first = await client.beginTransaction()
  },

  produce (request) {
    const { client, transaction } = producers[request.producer]
    let latest
    return sendAll(request, ({ topic, partition, key, value, headers }) => {
      const messages = [defined({ topic, partition, key, value, headers: new Map(headers) })]
      // Concurrent sends would share one AddPartitionsToTxn request, which lacks the partitions of the later ones.
      latest = transaction ? Promise.allSettled([latest]).then(() => transaction.send({ messages })) : client.send({ messages })
      return latest.then(
        ({ offsets: [sent] = [] }) => ({ type: 'ok', partition: sent?.partition, offset: number(sent?.offset) })
      )
    })
  },

  close_producer: async ({ producer }) => { await producers[producer].client.close() },

  async begin_transaction ({ producer }) {
    const state = producers[producer]
    state.transaction = state.first ?? await state.client.beginTransaction()
    state.first = null
  },

  async send_offsets ({ producer, consumer, offsets }) {
    if (consumer === null) throw new Error('@platformatic/kafka cannot commit for a manual assignment')
    const { transaction } = producers[producer]
    const { client, polled } = consumers[consumer]
    await transaction.addConsumer(client)
    for (const o of offsets) await transaction.addOffset(polled.get(`${o.topic}/${o.partition}/${o.offset - 1}`))
  },

  commit_transaction: async ({ producer }) => { await producers[producer].transaction.commit() },
  abort_transaction: async ({ producer }) => { await producers[producer].transaction.abort() },

  open_consumer ({ consumer, config }) {
    consumers[consumer] = { config, inbox: new Inbox(consumer), messages: new Map(), polled: new Map() }
  },

  assign ({ consumer, offsets }) {
    const state = consumers[consumer]
    createConsumer(state, randomUUID())
    state.isPrivate = true
    // After a rejoin, the library would start again from the given offsets.
    let joins = 0
    state.client.on('consumer:group:join', () => joins++ && state.inbox.fail(new Error('rejoined')))
    consume(
      state,
      { topics: [...new Set(offsets.map(o => o.topic))], mode: 'manual', offsets: offsets.map(o => ({ ...o, offset: BigInt(o.offset) })) },
      ({ topic, partition }) => offsets.some(o => o.topic === topic && o.partition === partition)
    )
  },

  subscribe ({ consumer, topics }) {
    const state = consumers[consumer]
    createConsumer(state, state.config['group.id'])
    state.client.on('consumer:group:join', ({ assignments }) => state.inbox.reassign(
      (assignments ?? []).flatMap(({ topic, partitions }) => partitions.map(partition => ({ topic, partition })))
    ))
    consume(state, { topics, mode: 'committed', fallbackMode: state.config['auto.offset.reset'] }, () => true)
  },

  async poll ({ consumer, timeout_ms: timeoutMs, max_records: maxRecords }) {
    const { inbox, messages, polled } = consumers[consumer]
    const records = await inbox.take(timeoutMs, maxRecords)
    // A message holds its generation, so a copy that is fetched after a rebalance must not replace it.
    for (const key of records.map(r => `${r.topic}/${r.partition}/${r.offset}`)) polled.set(key, messages.get(key))
    return records
  },

  async commit_offsets ({ consumer, offsets }) {
    const { inbox, messages, isPrivate } = consumers[consumer]
    if (isPrivate) throw new Error('@platformatic/kafka cannot commit for a manual assignment')
    inbox.checkAssignment()
    // Applications commit a message, and leave it to the library to derive the offset.
    await Promise.all(offsets.map(o => messages.get(`${o.topic}/${o.partition}/${o.offset - 1}`).commit()))
  },

  async close_consumer ({ consumer }) {
    const { client, starting } = consumers[consumer]
    // A stream that is created after the client has closed emits an error before it can get a listener.
    await Promise.allSettled([starting])
    await client.close(true)
  }
})
