"""Load from librdkafka: idempotent producers with acks=all, and consumers that read everything from the start.

usage: rdkafka_client.py BOOTSTRAP EVENTS SEED RATE TOPICS PAUSE

RATE is the records per second of each producer, TOPICS is name:partitions,…, and PAUSE is the seconds that the consumer
waits after each poll that returned records.

A line `stop` on stdin ends the sending, `end` the program. On stdout a JSON line tells every quarter of a second how far
each client is.
"""

import faulthandler
import json
import os
import random
import signal
import sys
import threading
import time
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

from tests.suites.chaos.cluster_view import value_of
from tests.suites.chaos.events import Recorder

CODECS = ("none", "lz4")
CONSUMERS = 1
VALUE_BYTES = 120
# Where a refusal says that the record was never written and never will be.
NEVER_WRITTEN = {KafkaError.MSG_SIZE_TOO_LARGE, KafkaError.INVALID_RECORD}


class Tally:
    """Counts that this program reports."""

    def __init__(self):
        self.lock = threading.Lock()
        self.progress = Counter()
        self.outcomes = Counter()
        self.errors = Counter()
        self.empty_polls = Counter()
        self.fatal = []
        self.flushed = 0

    def add(self, client, kind, count=1):
        """Counts what happened; a client makes progress by acknowledgements and by records read, and by nothing else."""
        with self.lock:
            self.outcomes[kind] += count
            if kind in ("acked", "polled"):
                self.progress[client] += count

    def report(self, producers):
        with self.lock:
            return json.dumps({
                "progress": self.progress, "outcomes": self.outcomes, "errors": self.errors, "fatal": self.fatal,
                "empty_polls": self.empty_polls, "flushed": self.flushed == producers,
            })


def talk():
    """What librdkafka says on stderr: nothing, or what LOGBUS_CHAOS_DEBUG asks for, such as `eos,msg,broker`."""
    wanted = os.environ.get("LOGBUS_CHAOS_DEBUG")
    return {"debug": wanted} if wanted else {"log_level": 0}


def produce(number, options, recorder, tally, stop):
    settings = {
        "bootstrap.servers": options["bootstrap"],
        "enable.idempotence": True,
        "acks": "all",
        "linger.ms": 5,
        "compression.type": CODECS[number % len(CODECS)],
        # Without end: after a message that it gave up librdkafka begins a new epoch, and writes a second time what waits and may
        # stand in the log already. Who stands still is found out by the run.
        "message.timeout.ms": 0,
        "request.timeout.ms": 10_000,
        "socket.timeout.ms": 15_000,
        "reconnect.backoff.max.ms": 2_000,
        "topic.metadata.refresh.interval.ms": 5_000,
        **talk(),
        "error_cb": lambda error: count_error(tally, error),
    }
    dice = random.Random(f"{options['seed']}-rdkafka-{number}")
    partitions = options["partitions"]
    name, life = f"rdkafka-p{number}", 0
    producer, seq, sent = Producer(settings), 0, 0
    client, dead = f"{name}.{life}", set()
    began = time.monotonic()

    def outcome(client, seq):
        def delivered(error, message):
            if error is None:
                tally.add(name, "acked")
                offset = message.offset()
                told = {"offset": offset} if offset is not None and offset >= 0 else {}
                recorder.note("acked", client=client, seq=seq, **told)
                return
            kind = "failed" if error.code() in NEVER_WRITTEN else "unknown"
            tally.add(name, kind)
            recorder.note(kind, client=client, seq=seq)
            if error.fatal():
                dead.add(client)
                tally.fatal.append(f"{client}: {error}")

        return delivered

    def serve(call, *arguments):
        """Whichever call hears of a fatal error first raises it."""
        try:
            return call(*arguments)
        except KafkaException as fatal:
            if client not in dead:
                dead.add(client)
                tally.fatal.append(f"{client}: {fatal}")

    while not stop.is_set():
        if client in dead:
            # librdkafka sends nothing more after a fatal error: a new producer goes on in its place.
            serve(producer.flush, 5)
            life += 1
            producer, seq, client = Producer(settings), 0, f"{name}.{life}"
        if len(producer) > 20_000:
            serve(producer.poll, 0.05)
            continue
        topic, partition = dice.choice(partitions)
        value = (number + 1) * 10**12 + sent
        payload = f"{value}:".encode().ljust(VALUE_BYTES, b".")
        recorder.note("send", client=client, seq=seq, topic=topic, partition=partition, value=value)
        try:
            producer.produce(topic, payload, partition=partition, on_delivery=outcome(client, seq))
        except (BufferError, KafkaException) as refused:
            # Not taken, so never sent.
            recorder.note("failed", client=client, seq=seq)
            tally.add(name, "failed")
            if isinstance(refused, KafkaException) and refused.args[0].code() == KafkaError._FATAL:
                # Only `poll` names the cause, which may be an allowed one.
                for _ in range(20):
                    if client not in dead:
                        serve(producer.poll, 0.25)
                if client not in dead:
                    dead.add(client)
                    tally.fatal.append(f"{client}: {refused}")
        seq, sent = seq + 1, sent + 1
        # `poll` returns with the first report, and the next record may not be due yet.
        serve(producer.poll, 0)
        while not stop.is_set() and (early := began + sent / options["rate"] - time.monotonic()) > 0:
            serve(producer.poll, min(early, 0.1))
    try:
        while producer.flush(1):
            pass
    except KafkaException as fatal:
        # What it has not sent by now it never will.
        tally.fatal.append(f"{client}: {fatal}")
        producer.purge()
        producer.poll(1)
    with tally.lock:
        tally.flushed += 1


def consumer_at(positions, name, options, tally):
    consumer = Consumer({
        "bootstrap.servers": options["bootstrap"],
        "group.id": name,
        "isolation.level": "read_committed",
        "auto.offset.reset": "error",
        "enable.auto.commit": False,
        "socket.timeout.ms": 15_000,
        "reconnect.backoff.max.ms": 2_000,
        "topic.metadata.refresh.interval.ms": 5_000,
        **talk(),
        "error_cb": lambda error: count_error(tally, error),
    })
    consumer.assign([TopicPartition(*key, offset) for key, offset in positions.items()])
    return consumer


def consume(number, options, recorder, tally, end):
    name = f"rdkafka-c{number}"
    for topic, partition in options["partitions"]:
        recorder.note("assigned", consumer=name, topic=topic, partition=partition)
    positions = {key: OFFSET_BEGINNING for key in options["partitions"]}
    consumer = consumer_at(positions, name, options, tally)
    while not end.is_set():
        found, lost = {}, set()
        messages = consumer.consume(500, timeout=0.2)
        if not messages:
            with tally.lock:
                tally.empty_polls[name] += 1
        for message in messages:
            error, key = message.error(), (message.topic(), message.partition())
            if error is None:
                found.setdefault(key, []).append((message.offset(), value_of(message.value())))
                continue
            count_error(tally, error)
            if error.code() == KafkaError._AUTO_OFFSET_RESET:
                lost.add(key)
        for (topic, partition), records in found.items():
            recorder.note("poll", consumer=name, topic=topic, partition=partition, records=records)
            tally.add(name, "polled", len(records))
            positions[topic, partition] = records[-1][0] + 1
        if lost:
            for topic, partition in sorted(lost):
                recorder.note("assigned", consumer=name, topic=topic, partition=partition)
                positions[topic, partition] = OFFSET_BEGINNING
            # librdkafka cannot seek in a partition whose position is out of range. Assigning again is no solution either:
            # it repeats a lookup of the beginning that was in flight, and then rewinds the partition without an error.
            consumer.close()
            consumer = consumer_at(positions, name, options, tally)
        if found:
            end.wait(options["pause"])
    consumer.close()


def count_error(tally, error):
    with tally.lock:
        tally.errors[error.name()] += 1


def main(bootstrap, path, seed, rate, topics, pause, producers="2"):
    counts = (topic.split(":") for topic in topics.split(","))
    options = {
        "bootstrap": bootstrap,
        "seed": seed,
        "rate": float(rate),
        "pause": float(pause),
        "partitions": [(name, partition) for name, count in counts for partition in range(int(count))],
    }
    # Whoever stands still is asked where.
    faulthandler.register(signal.SIGUSR1)
    recorder, tally = Recorder(path), Tally()
    stop, end = threading.Event(), threading.Event()
    threads = [
        threading.Thread(target=produce, args=(n, options, recorder, tally, stop)) for n in range(int(producers))
    ] + [threading.Thread(target=consume, args=(n, options, recorder, tally, end)) for n in range(CONSUMERS)]
    for thread in threads:
        thread.start()

    def listen():
        for line in sys.stdin:
            {"stop": stop, "end": end}[line.strip()].set()
        # Whoever started this is gone.
        stop.set()
        end.set()

    threading.Thread(target=listen, daemon=True).start()
    while any(thread.is_alive() for thread in threads):
        print(tally.report(int(producers)), flush=True)
        time.sleep(0.25)
    recorder.close()
    print(tally.report(int(producers)), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
