// Sends the invoices of a batch concurrently through an idempotent producer. KafkaJS commits the batch's
// offsets once every send has been acknowledged. The argument `not-idempotent` turns idempotence off.
const { Kafka } = require('kafkajs')

const kafka = new Kafka({ brokers: process.env.KAFKA_BROKERS.split(',') })
const consumer = kafka.consumer({ groupId: 'billing', sessionTimeout: 6000, heartbeatInterval: 1000, maxWaitTimeInMs: 500 })
const producer = kafka.producer({ idempotent: !process.argv.includes('not-idempotent') })

function sendInvoice({ key, value }) {
  return producer.send({ topic: 'invoices', messages: [{ key, value: JSON.stringify({ order: JSON.parse(value).id }) }] })
}

async function main() {
  consumer.on(consumer.events.CRASH, () => process.exit(1))
  await producer.connect()
  await consumer.connect()
  await consumer.subscribe({ topic: 'orders', fromBeginning: true })
  await consumer.run({ eachBatch: ({ batch }) => Promise.all(batch.messages.map(sendInvoice)) })
}

main().catch(error => {
  console.error(error)
  process.exit(1)
})
