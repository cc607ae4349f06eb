"""The librdkafka member of a consumer group. consumer_groups.py describes its arguments and events."""

import sys
from typing import Any

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from tests.suites.groups.member_io import emit, is_stopped

EXIT_UNRELEASED = 75


def report(error: KafkaError) -> None:
    if error.code() == KafkaError._FATAL or error.fatal():
        print(error, file=sys.stderr)
        sys.exit(EXIT_UNRELEASED if "still used by another member" in error.str() else 1)
    emit("error", error.name())


def main(bootstrap: str, group: str, protocol: str, subscription: str, instance: str) -> None:
    config: dict[str, Any] = {
        "bootstrap.servers": bootstrap,
        "client.id": "librdkafka",
        "group.id": group,
        "group.protocol": protocol,
        "enable.auto.commit": False,
        "auto.offset.reset": "earliest",
        "reconnect.backoff.max.ms": 1000,
        "topic.metadata.refresh.interval.ms": 5000,
    }
    if protocol == "classic":
        config |= {"partition.assignment.strategy": "range", "heartbeat.interval.ms": 500}
    if instance != "-":
        config["group.instance.id"] = instance
    consumer = Consumer(config)
    positions: dict[tuple[str, int], int] = {}

    def commit() -> None:
        if not positions:
            return
        emit("committing")
        try:
            offsets = [TopicPartition(*partition, offset) for partition, offset in positions.items()]
            results = consumer.commit(offsets=offsets, asynchronous=False)
            errors = [result.error for result in results if result.error]
        except KafkaException as exception:
            errors = [exception.args[0]]
        if errors:
            report(errors[0])
        else:
            emit("committed")

    def changed(kind: str, partitions: list[TopicPartition]) -> None:
        if kind == "revoked":
            commit()
        for partition in partitions:
            positions.pop((partition.topic, partition.partition), None)
            emit(kind, partition.topic, partition.partition)

    consumer.subscribe(
        [subscription],
        on_assign=lambda _, partitions: changed("assigned", partitions),
        on_revoke=lambda _, partitions: changed("revoked", partitions),
        on_lost=lambda _, partitions: changed("lost", partitions),
    )
    has_read = False
    while not is_stopped():
        # consume() could run a rebalance callback while it holds records that the callback must commit.
        message: Any = consumer.poll(0 if has_read else 0.2)
        if message is None:
            if has_read:
                commit()
            has_read = False
        elif message.error():
            report(message.error())
        else:
            emit("read", message.topic(), message.partition(), message.offset(), int(message.key()))
            positions[message.topic(), message.partition()] = message.offset() + 1
            has_read = True
    consumer.close()


if __name__ == "__main__":
    main(*sys.argv[1:])
