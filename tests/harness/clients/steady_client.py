"""A producer and a consumer that go on for as long as they are left to, and miss nothing.

usage: steady_client.py produce BOOTSTRAP TOPIC STATE [NAME=VALUE…]
       steady_client.py consume BOOTSTRAP TOPIC STATE [NAME=VALUE…]

The producer writes numbers one after the other, number n into partition n % 3, and ends with the end of its input. The
consumer ends at the same, or, after a line with a number, when it has read all before that. STATE is a file with where each
goes on after a restart. Whatever is refused, lost, late or there twice ends them with an error.
"""

import json
import sys
import threading
import time
from pathlib import Path

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

PARTITIONS = 3


def complain(error: KafkaError) -> None:
    """A broker that is away for a moment is no error; one that does not know us is."""
    if error.fatal() or error.code() in (KafkaError._AUTHENTICATION, KafkaError._SSL):
        sys.stderr.write(f"{error}\n")
        sys.stderr.flush()
        raise SystemExit(1)


class Input:
    """What is said on standard input, read beside the work."""

    def __init__(self) -> None:
        self.has_ended = False
        self.target: int | None = None
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self) -> None:
        for line in sys.stdin:
            self.target = int(line)
        self.has_ended = True


def produce(settings: dict[str, str], topic: str, state: Path) -> None:
    number = int(state.read_text()) if state.exists() else 0
    first, delivered, is_running = number, 0, False
    said = Input()

    def on_delivery(error: KafkaError | None, _message: Message) -> None:
        nonlocal delivered
        if error is not None:
            sys.exit(f"a record was not delivered: {error}")
        delivered += 1

    producer = Producer({**settings, "enable.idempotence": "true", "acks": "all", "error_cb": complain})
    while not said.has_ended:
        producer.produce(topic, str(number), partition=number % PARTITIONS, on_delivery=on_delivery)
        number += 1
        producer.poll(0)
        if delivered and not is_running:
            print("running", flush=True)
            is_running = True
        time.sleep(0.004)
    left = producer.flush(120)
    if left or delivered != number - first:
        sys.exit(f"{left} records are left, {delivered} of {number - first} were delivered")
    state.write_text(str(number))


def commit(consumer: Consumer) -> None:
    """Until it is done: a coordinator that has just moved may take longer to load than the library asks again."""
    while True:
        try:
            consumer.commit(asynchronous=False)
            return
        except KafkaException as refused:
            if not refused.args[0].retriable() and refused.args[0].code() != KafkaError.COORDINATOR_LOAD_IN_PROGRESS:
                raise


def consume(settings: dict[str, str], topic: str, state: Path) -> None:
    # What is to come next, by partition.
    expected: list[int] = json.loads(state.read_text()) if state.exists() else list(range(PARTITIONS))
    said, is_running = Input(), False
    consumer = Consumer(
        {
            **settings,
            "group.id": f"{topic}-readers",
            "auto.offset.reset": "earliest",
            "enable.auto.commit": "false",
            "error_cb": complain,
        }
    )
    consumer.subscribe([topic])
    while min(expected) < said.target if said.target is not None else not said.has_ended:
        messages = consumer.consume(500, 0.2)
        for message in messages:
            if message.error() is not None:
                sys.exit(f"{message.error()}")
            partition, value = message.partition(), message.value()
            if partition is None or value is None or int(value) != expected[partition]:
                sys.exit(f"{value!r} came in partition {partition}, and not {expected}")
            expected[partition] += PARTITIONS
        if messages:
            commit(consumer)
            if not is_running:
                print("running", flush=True)
                is_running = True
    consumer.close()
    state.write_text(json.dumps(expected))


if __name__ == "__main__":
    work = {"produce": produce, "consume": consume}[sys.argv[1]]
    own = dict(pair.split("=", 1) for pair in sys.argv[5:])
    work({"bootstrap.servers": sys.argv[2], **own}, sys.argv[3], Path(sys.argv[4]))
