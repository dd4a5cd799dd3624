// node transactions.js BROKERS
//
// Runs the commands of txnProgram in txn_test.go with kafkajs.
const { Kafka, logLevel } = require('kafkajs')
const readline = require('readline')

const kafka = new Kafka({
  brokers: process.argv[2].split(','),
  logLevel: logLevel.ERROR,
  logCreator: () => entry => console.error(entry.log), // the default logger also writes to standard output
})

/** @type {Record<string, import('kafkajs').Producer>} */
const producers = {}
/** @type {Record<string, import('kafkajs').Transaction>} */
const transactions = {}

/** @type {Record<string, (...args: string[]) => Promise<string[] | void>>} */
const commands = {
  async start(handle, transactionalId, timeout) {
    producers[handle] = kafka.producer({ transactionalId, transactionTimeout: Number(timeout), idempotent: true, maxInFlightRequests: 1 })
    await producers[handle].connect()
  },
  async write(handle, topic, partitions, value, offset) {
    const transaction = (transactions[handle] = await producers[handle].transaction())
    await transaction.send({ topic, messages: Array.from({ length: Number(partitions) }, (_, partition) => ({ partition, value })) })
    await transaction.sendOffsets({ consumerGroupId: topic, topics: [{ topic, partitions: [{ partition: 0, offset }] }] })
  },
  commit: handle => transactions[handle].commit(),
  abort: handle => transactions[handle].abort(),
  async read(topic, count) {
    const consumer = kafka.consumer({ groupId: `${topic}-reader`, readUncommitted: false })
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    /** @type {string[]} */
    const values = []
    return new Promise((resolve, reject) => {
      consumer
        .run({
          async eachMessage({ message }) {
            if (values.push(String(message.value)) === Number(count)) resolve(values)
          },
        })
        .catch(reject)
    })
  },
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [command, ...args] = line.split('\t')
    try {
      console.log(['ok', ...((await commands[command](...args)) || [])].join('\t'))
    } catch (err) {
      console.log(`error\t${String(err).replace(/\s+/g, ' ')}`)
    }
  }
}

main()
