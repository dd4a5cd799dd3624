import assert from "node:assert/strict";
import { test } from "node:test";
import { KafkaContainer } from "@testcontainers/kafka";
import { Kafka, Partitioners } from "kafkajs";

// Podman 4.3 lists the unpublished port 9092 as a binding, and the library would wait for it.
test("orders", async () => {
  await using broker = await new KafkaContainer("chronik:0").withExposedPorts(9092).start();
  await produceAndConsume(`${broker.getHost()}:${broker.getMappedPort(9093)}`);
});

test("orders with KRaft", async () => {
  await using broker = await new KafkaContainer("chronik:8.0.0").withExposedPorts(9092).withKraft().start();
  await produceAndConsume(`${broker.getHost()}:${broker.getMappedPort(9093)}`);
});

async function produceAndConsume(server: string): Promise<void> {
  const kafka = new Kafka({ brokers: [server] });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "hello" }] });
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const value = await new Promise<Buffer | null>((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => resolve(message.value) }).catch(reject);
  });
  await consumer.disconnect();
  assert.equal(String(value), "hello");
}
