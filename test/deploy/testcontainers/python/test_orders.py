from confluent_kafka import Consumer, Producer
from testcontainers.community.kafka import KafkaContainer


def test_orders() -> None:
    with KafkaContainer("chronik:0") as broker:
        produce_and_consume(broker.get_bootstrap_server())


def test_orders_with_kraft() -> None:
    with KafkaContainer("chronik:8.0.0").with_kraft() as broker:
        produce_and_consume(broker.get_bootstrap_server())


def produce_and_consume(servers: str) -> None:
    producer = Producer({"bootstrap.servers": servers})
    producer.produce("orders", b"hello")
    assert producer.flush(60) == 0

    consumer = Consumer({"bootstrap.servers": servers, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe(["orders"])
    record = consumer.poll(60)
    consumer.close()
    assert record is not None and record.value() == b"hello"
