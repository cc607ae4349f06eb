"""The librdkafka member of a share group. share_groups.py describes its arguments and events."""

import sys
from typing import Any

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer

from tests.suites.groups.member_io import emit, is_stopped


def connect(bootstrap: str, group: str, topics: str) -> ShareConsumer:
    consumer = ShareConsumer(
        {
            "bootstrap.servers": bootstrap,
            "client.id": "librdkafka",
            "group.id": group,
            "share.acknowledgement.mode": "explicit",
            "reconnect.backoff.max.ms": 1000,
            "topic.metadata.refresh.interval.ms": 5000,
        }
    )
    consumer.subscribe(topics.split(","))
    return consumer


def choose(key: int, delivery_count: int) -> AcknowledgeType:
    if key % 97 == 1:
        return AcknowledgeType.REJECT
    if key % 97 == 2 or (3 <= key % 97 <= 5 and delivery_count == 1):
        return AcknowledgeType.RELEASE
    return AcknowledgeType.ACCEPT


def process(consumer: ShareConsumer) -> None:
    messages: Any = consumer.poll(0.2)
    if not messages:
        return
    for message in messages:
        if message.error():
            raise KafkaException(message.error())
        key, count = int(message.key()), message.delivery_count()
        action = choose(key, count)
        emit("delivered", message.partition(), message.offset(), key, count, action.name.lower())
        consumer.acknowledge(message, action)
    try:
        for partition, error in consumer.commit_sync(10).items():
            if error:
                emit("error", error.args[0].name())
            else:
                emit("confirmed", partition.partition)
    finally:
        emit("polled")


def main(bootstrap: str, group: str, topics: str) -> None:
    with connect(bootstrap, group, topics) as consumer:
        while not is_stopped():
            try:
                process(consumer)
            except KafkaException as exception:
                if exception.args[0].fatal():
                    raise
                emit("error", exception.args[0].name())


if __name__ == "__main__":
    main(*sys.argv[1:])
