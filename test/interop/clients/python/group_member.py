"""A group member that prints and commits what it consumes until its standard input closes.

Arguments: a topic pattern, and consumer properties as name=value.
"""

import sys
import threading

from confluent_kafka import Consumer


def main(pattern: str, *properties: str) -> None:
    consumer = Consumer(dict(p.split("=", 1) for p in properties))
    consumer.subscribe(["^" + pattern])
    reader = threading.Thread(target=sys.stdin.read, daemon=True)
    reader.start()
    while reader.is_alive():
        message = consumer.poll(0.1)
        if message is None:
            continue
        if error := message.error():
            print(error, file=sys.stderr)
        else:
            print((message.value() or b"").decode(), flush=True)
    consumer.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
