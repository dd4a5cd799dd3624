// node write.js BROKER TOPIC CODEC < BATCHES
//
// Writes with kafkajs. Each line of the input is a batch for partition 0: a JSON array of the records' timestamps, 0 where none is given.
const { Kafka, CompressionTypes, logLevel } = require('kafkajs')
const [broker, topic, codec] = process.argv.slice(2)
const lines = require('fs').readFileSync(0, 'utf8').trim().split('\n')

async function main() {
  const producer = new Kafka({ brokers: [broker], logLevel: logLevel.ERROR }).producer()
  await producer.connect()
  for (const line of lines) {
    const messages = JSON.parse(line).map(ts => ({ partition: 0, value: 'value', ...(ts > 0 && { timestamp: String(ts) }) }))
    await producer.send({ topic, acks: -1, compression: codec === 'gzip' ? CompressionTypes.GZIP : CompressionTypes.None, messages })
  }
  await producer.disconnect()
}

main().catch(err => {
  console.error(err)
  process.exit(1)
})
