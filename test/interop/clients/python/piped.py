"""Produces each input line "TOPIC KEY HEX", and prints "acked TOPIC HEX" for it.

Prints "consumed TOPIC HEX" for each record of some topics. A failed delivery or a fatal error exits the process.
Arguments: topics separated by commas, and client properties as name=value.
"""

import sys
import threading

from confluent_kafka import Consumer, KafkaError, Message, Producer


def report(event: str, message: Message) -> None:
    print(event, message.topic(), (message.value() or b"").hex(), flush=True)


def delivered(error: KafkaError | None, message: Message) -> None:
    if error:
        sys.exit(str(error))
    report("acked", message)


def produce(producer: Producer) -> None:
    for line in sys.stdin:
        topic, key, value = line.split()
        producer.produce(topic, bytes.fromhex(value), key, on_delivery=delivered)


def main(topics: str, *properties: str) -> None:
    config = dict(p.split("=", 1) for p in properties)
    producer, consumer = Producer(config), Consumer(config)
    consumer.subscribe(topics.split(","))
    feeder = threading.Thread(target=produce, args=[producer], daemon=True)
    feeder.start()
    while feeder.is_alive():
        producer.poll(0)
        message = consumer.poll(0.1)
        if message is None:
            continue
        if error := message.error():
            print(error, file=sys.stderr)
        else:
            report("consumed", message)


if __name__ == "__main__":
    main(*sys.argv[1:])
