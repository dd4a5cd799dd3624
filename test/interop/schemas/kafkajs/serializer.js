// Answers the requests of programs_test.go with @kafkajs/confluent-schema-registry.
const { SchemaRegistry, SchemaType } = require('@kafkajs/confluent-schema-registry')
const readline = require('readline')

/**
 * @typedef {{url: string, topic: string, type: 'AVRO' | 'PROTOBUF' | 'JSON', register: boolean, city: string,
 *   cityName: string, citySubject: string, trip: string, value?: object, data?: string}} Request
 */

/** @type {(registry: SchemaRegistry, request: Request) => Promise<number>} */
async function schemaId(registry, request) {
  const type = /** @type {any} */ (SchemaType[request.type])
  const subject = `${request.topic}-value`
  if (!request.register) {
    return registry.getLatestSchemaId(subject) // getRegistryIdBySchema does not send references
  }
  await registry.register({ type, schema: request.city }, { subject: request.citySubject })
  const references = [{ name: request.cityName, subject: request.citySubject, version: 1 }]
  return (await registry.register({ type, schema: request.trip, references }, { subject })).id
}

/** @type {(request: Request) => Promise<object>} */
async function respond(request) {
  const registry = new SchemaRegistry({ host: request.url })
  if (request.data) {
    return { value: await registry.decode(Buffer.from(request.data, 'base64')) }
  }
  const encoded = await registry.encode(await schemaId(registry, request), request.value)
  // The library omits the message index of Confluent's wire format, without which no other deserializer reads Protobuf.
  const index = Buffer.from(request.type === 'PROTOBUF' ? [0] : [])
  return { data: Buffer.concat([encoded.subarray(0, 5), index, encoded.subarray(5)]).toString('base64') }
}

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    console.log(JSON.stringify(await respond(JSON.parse(line)).catch(error => ({ error: String(error) }))))
  }
}

main()
