"""Writes the number of each round to every partition, reads it back in a group, and commits, until it is killed.

It exits if a record is lost, duplicated or out of order.

usage: echo_client.py TOPIC PARTITIONS NAME=VALUE...
"""

import itertools
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer


def check_delivery(error: KafkaError | None, _message: Message) -> None:
    if error is not None:
        raise KafkaException(error)


def read_round(consumer: Consumer, number: int, partitions: int) -> None:
    unread = set(range(partitions))
    while unread:
        message = consumer.poll(1)
        if message is None:
            continue
        if message.error() is not None:
            raise KafkaException(message.error())
        if message.value() != str(message.offset()).encode():
            sys.exit(f"partition {message.partition()} has {message.value()!r} at offset {message.offset()}")
        if message.offset() == number:
            unread.discard(message.partition() or 0)


def main() -> None:
    topic = sys.argv[1]
    partitions = int(sys.argv[2])
    configs = dict(pair.split("=", 1) for pair in sys.argv[3:])
    producer = Producer({**configs, "enable.idempotence": True})
    consumer = Consumer({**configs, "group.id": topic, "auto.offset.reset": "earliest", "enable.auto.commit": False})
    consumer.subscribe([topic])

    for number in itertools.count():
        for partition in range(partitions):
            producer.produce(topic, str(number), partition=partition, on_delivery=check_delivery)
        producer.flush()
        read_round(consumer, number, partitions)
        try:
            consumer.commit(asynchronous=False)
        except KafkaException as error:
            # librdkafka retries only twice while the coordinator moves. Such a round does not count as progress.
            print(f"cannot commit: {error}", flush=True)
        else:
            print(f"completed round {number}", flush=True)


if __name__ == "__main__":
    main()
