"""The data and the applications of the cutover test. They use confluent-kafka and HTTP, and no code of logbus."""

import functools
import http.client
import io
import itertools
import json
import threading
import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, NamedTuple

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource
from confluent_kafka.cimpl import NewTopic

from tests.harness import waits
from tests.suites.migration.operator_tools import CheckFailedError, expect

TIMEOUT_S = 40
TOPICS = {"orders": 3, "customers": 2, "payments": 2, "logs": 2}
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
CUSTOMERS = 200
LIVE_GROUPS = {"billing": ("orders", "payments"), "search": ("customers", "logs")}
SUBJECT = "orders-value"
# Version 2 has its new field first, so a record that is decoded with the other version has wrong values.
FIELDS = [{"name": "number", "type": "long"}, {"name": "item", "type": "string"}]
VERSIONS = [FIELDS, [{"name": "currency", "type": "string", "default": "EUR"}, *FIELDS]]

Partition = tuple[str, int]


class Record(NamedTuple):
    """The parts of a record that a copy must keep. The headers make each record unique."""

    key: bytes | None
    value: bytes | None
    timestamp: int
    headers: tuple[Any, ...]


# The committed records of each partition, by offset.
Logs = dict[Partition, dict[int, Record]]
Sequences = dict[Partition, list[Record]]


def partitions(topics: Iterable[str] = TOPICS) -> list[Partition]:
    return [(topic, index) for topic in topics for index in range(TOPICS[topic])]


wait_until = partial(waits.wait_until, seconds=TIMEOUT_S)


def unpack(message: Message) -> tuple[Partition, int, Record]:
    record = Record(message.key(), message.value(), message.timestamp()[1], tuple(message.headers() or ()))
    return (message.topic() or "", message.partition() or 0), message.offset() or 0, record


def order(number: int) -> dict[str, int | str]:
    """Returns an order of version 1 for an even number, and of version 2 for an odd one."""
    fields: dict[str, int | str] = {"number": number, "item": f"item-{number % 97}"}
    return {"currency": "CHF", **fields} if number % 2 else fields


def encode_avro(value: int | str) -> bytes:
    """Encodes a string or a long that is not negative."""
    if isinstance(value, str):
        return encode_avro(len(value.encode())) + value.encode()
    rest, encoded = value << 1, bytearray()
    while rest > 0x7F:
        encoded.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes([*encoded, rest])


def decode_avro(kind: str, data: io.BytesIO) -> int | str:
    if kind == "string":
        return data.read(int(decode_avro("long", data))).decode()
    zigzag = 0
    for shift in itertools.count(0, 7):
        byte = data.read(1)[0]
        zigzag |= (byte & 0x7F) << shift
        if byte < 0x80:
            break
    return zigzag >> 1 ^ -(zigzag & 1)


class Endpoints:
    """A cluster and its Schema Registry, as an application sees them."""

    def __init__(self, bootstrap: str, registry_port: int) -> None:
        self.bootstrap, self.registry_port = bootstrap, registry_port
        self.registry = f"http://127.0.0.1:{registry_port}"
        self.config: dict[str, Any] = {"bootstrap.servers": bootstrap, "log_level": 0}

    def request(self, path: str, body: object = None) -> Any:
        connection = http.client.HTTPConnection("127.0.0.1", self.registry_port, timeout=TIMEOUT_S)
        try:
            method, data = ("GET", None) if body is None else ("POST", json.dumps(body))
            connection.request(method, path, data, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode()
        finally:
            connection.close()
        expect(f"status of {method} {path} ({text})", response.status, 200)
        return json.loads(text)

    def register(self, subject: str, name: str, fields: list[dict[str, str]]) -> int:
        schema = json.dumps({"type": "record", "name": name, "fields": fields})
        return int(self.request(f"/subjects/{subject}/versions", {"schema": schema})["id"])

    def decode(self, values: Iterable[bytes]) -> list[dict[str, int | str]]:
        """Decodes each value with the schema that the registry has under its ID."""
        fields = functools.cache(lambda number: json.loads(self.request(f"/schemas/ids/{number}")["schema"])["fields"])
        decoded = []
        for data in map(io.BytesIO, values):
            expect("magic byte", data.read(1), b"\0")
            schema = fields(int.from_bytes(data.read(4)))
            decoded.append({field["name"]: decode_avro(field["type"], data) for field in schema})
            expect("bytes after the last field", data.read(), b"")
        return decoded

    def consumer(self, group: str, more: dict[str, Any] | None = None) -> Consumer:
        """Returns a consumer that fails if its offset is missing or out of range."""
        config = {"group.id": group, "enable.auto.commit": False, "auto.offset.reset": "error", "check.crcs": True}
        config |= {"isolation.level": "read_committed", "fetch.wait.max.ms": 50, "session.timeout.ms": 10_000}
        return Consumer(self.config | config | (more or {}))

    def read(self, topics: Iterable[str] = TOPICS, isolation: str = "read_committed") -> Logs:
        """Reads topics from their start to their end."""
        consumer = self.consumer("reader", {"enable.partition.eof": True, "isolation.level": isolation})
        wanted = partitions(topics)
        starts = [consumer.get_watermark_offsets(TopicPartition(*at), TIMEOUT_S)[0] for at in wanted]
        consumer.assign([TopicPartition(*at, start) for at, start in zip(wanted, starts, strict=True)])
        return drain(consumer, wanted, commits=False)

    def resume(self, group: str, topics: Iterable[str]) -> Logs:
        """Joins a group, reads from its offsets to the end, and commits."""
        consumer = self.consumer(group, {"enable.partition.eof": True})
        consumer.subscribe(list(topics))
        return drain(consumer, partitions(topics), commits=True)

    def committed(self, group: str, topics: Iterable[str]) -> dict[Partition, int]:
        """Returns the offsets of a group, which are negative where it has none."""
        consumer = self.consumer(group)
        try:
            found = consumer.committed([TopicPartition(*at) for at in partitions(topics)], TIMEOUT_S)
            return {(each.topic, each.partition): each.offset for each in found}
        finally:
            consumer.close()

    def commit(self, group: str, offsets: dict[Partition, int]) -> None:
        consumer = self.consumer(group)
        consumer.commit(offsets=[TopicPartition(*at, offset) for at, offset in offsets.items()], asynchronous=False)
        consumer.close()


def drain(consumer: Consumer, wanted: list[Partition], commits: bool) -> Logs:
    logs: Logs = {at: {} for at in wanted}
    pending, deadline = set(wanted), time.monotonic() + TIMEOUT_S
    try:
        while pending:
            if time.monotonic() > deadline:
                raise CheckFailedError(f"a consumer did not reach the end of {sorted(pending)} in {TIMEOUT_S} s")
            for message in consumer.consume(1000, 0.05):
                at, offset, record = unpack(message)
                if (error := message.error()) is None:
                    logs[at][offset] = record
                elif error.code() == KafkaError._PARTITION_EOF:
                    pending.discard(at)
                else:
                    raise CheckFailedError(f"cannot read {at}: {error}")
        if commits and any(logs.values()):
            consumer.commit(asynchronous=False)
    finally:
        consumer.close()
    return logs


class Applications:
    """Fills the source, and runs its producers and consumers."""

    def __init__(self, source: Endpoints) -> None:
        self.source = source
        self.numbers = itertools.count()
        self.schema_ids: list[int] = []
        # The records that the producers have sent since `start`, apart from those of aborted transactions.
        self.sent: Sequences = defaultdict(list)
        # The records that each live group has processed since `start`.
        self.processed: dict[str, Sequences] = {}
        # The topics of every group, including those without members.
        self.groups: dict[str, tuple[str, ...]] = dict(LIVE_GROUPS)
        self.errors: list[str] = []
        self.producers: list[threading.Thread] = []
        self.consumers: list[threading.Thread] = []
        self.producers_stop, self.consumers_stop = threading.Event(), threading.Event()

    def producer(self, codec: str, transactional_id: str | None = None) -> Producer:
        config = self.source.config | {"compression.type": codec, "enable.idempotence": True, "linger.ms": 20}
        if transactional_id is None:
            return Producer(config)
        producer = Producer(config | {"transactional.id": transactional_id})
        producer.init_transactions(TIMEOUT_S)
        return producer

    def send(self, producer: Producer, at: Partition, key: str | None, value: bytes | None) -> tuple[Partition, Record]:
        headers: list[tuple[str, str | bytes | None]] = [("id", b"%d" % next(self.numbers)), ("trace", None)]
        record = Record(key.encode() if key else None, value, time.time_ns() // 1_000_000, tuple(headers))
        producer.produce(at[0], value, record.key, at[1], timestamp=record.timestamp, headers=headers)
        return at, record

    def track(self, records: Iterable[tuple[Partition, Record]]) -> None:
        for at, record in records:
            self.sent[at].append(record)

    def send_orders(self, producer: Producer, count: int) -> None:
        for index in range(count):
            number = next(self.numbers) * 2 + index % 2
            value = b"\0" + self.schema_ids[number % 2].to_bytes(4) + b"".join(map(encode_avro, order(number).values()))
            self.track([self.send(producer, ("orders", index % 3), str(number), value)])

    def send_customers(self, producer: Producer, keys: Iterable[int], value: bytes | None) -> None:
        self.track(self.send(producer, ("customers", key % 2), f"customer-{key}", value) for key in keys)

    def send_logs(self, producer: Producer, count: int) -> None:
        self.track(self.send(producer, ("logs", n % 2), None, b"GET /index.html 200\n" * 8) for n in range(count))
        flush(producer)

    def send_payments(self, producer: Producer, number: int) -> None:
        """Runs a transaction with four records in each partition. Every third one is aborted."""
        producer.begin_transaction()
        value = b"aborted" if number % 3 == 1 else b"committed"
        records = [self.send(producer, ("payments", n % 2), f"payment-{number}", value) for n in range(8)]
        flush(producer)
        if value == b"aborted":
            producer.abort_transaction(TIMEOUT_S)
        else:
            self.track(records)
            producer.commit_transaction(TIMEOUT_S)

    def fill(self) -> None:
        admin = AdminClient(self.source.config)
        compacted = {"cleanup.policy": "compact", "segment.ms": "100", "min.cleanable.dirty.ratio": "0.001"}
        topics = [NewTopic(name, n, 1, config=compacted if name == "customers" else {}) for name, n in TOPICS.items()]
        for created in admin.create_topics(topics).values():
            created.result(TIMEOUT_S)
        # An unrelated schema takes the first ID, so that a registry which assigns its own IDs would get others.
        self.source.register("unused-value", "Unused", FIELDS[:1])
        self.schema_ids = [self.source.register(SUBJECT, "Order", fields) for fields in VERSIONS]
        producer = self.producer("lz4")
        self.send_orders(producer, 3000)
        flush(producer)
        for codec in CODECS:
            self.send_logs(self.producer(codec), 400)
        self.fill_compacted(admin)
        self.fill_transactional(admin)
        starts = {at: min(log) for at, log in self.source.read().items()}
        for group, names in LIVE_GROUPS.items():
            self.source.commit(group, {at: starts[at] for at in partitions(names)})

    def fill_compacted(self, admin: AdminClient) -> None:
        producer = self.producer("snappy")
        for version in range(1, 6):
            self.send_customers(producer, range(0, CUSTOMERS, version), b"version %d" % version)
        self.send_customers(producer, range(0, CUSTOMERS, 7), None)
        flush(producer)
        # These records roll the segments, because the cleaner leaves the active one alone.
        time.sleep(0.3)
        self.send_customers(producer, [CUSTOMERS, CUSTOMERS + 1], b"new")
        flush(producer)

        def records() -> list[Record]:
            return [record for log in self.source.read(["customers"]).values() for record in log.values()]

        wait_until("Kafka has compacted customers", lambda: len(records()) == CUSTOMERS + 2)
        expect("tombstones", sum(record.value is None for record in records()), len(range(0, CUSTOMERS, 7)))
        # No segment rolls from now on, so that both clusters keep the same records.
        entry = ConfigEntry("segment.ms", None, incremental_operation=AlterConfigOpType.DELETE)
        resource = ConfigResource("topic", "customers", incremental_configs=[entry])
        admin.incremental_alter_configs([resource])[resource].result(TIMEOUT_S)
        logs = self.source.read(["customers"])
        holes = {at: [n for n in range(min(log), max(log)) if n not in log] for at, log in logs.items()}
        self.park("at-compacted-record", {at: offsets[len(offsets) // 2] for at, offsets in holes.items()})

    def fill_transactional(self, admin: AdminClient) -> None:
        producer = self.producer("zstd", "history")
        for number in range(15):
            self.send_payments(producer, number)
        # A transaction takes five offsets with its marker. Partition 0 will start inside a committed transaction, and
        # partition 1 inside an aborted one.
        trimmed = [TopicPartition("payments", 0, 12), TopicPartition("payments", 1, 22)]
        for deleted in admin.delete_records(trimmed).values():
            deleted.result(TIMEOUT_S)
        logs = self.source.read(["payments"], "read_uncommitted")
        first = [(min(log), log[min(log)].value) for log in logs.values()]
        expect("first records of payments", first, [(12, b"committed"), (22, b"aborted")])
        for group, offset in {"before-log-start": 3, "at-marker": 29, "inside-batch": 32, "at-aborted": 36}.items():
            self.park(group, dict.fromkeys(logs, offset))

    def park(self, group: str, offsets: dict[Partition, int]) -> None:
        """Creates a group without members."""
        self.source.commit(group, offsets)
        self.groups[group] = tuple({topic for topic, _ in offsets})

    def start(self) -> None:
        self.sent = defaultdict(list)
        self.processed = {group: {at: [] for at in partitions(topics)} for group, topics in LIVE_GROUPS.items()}
        self.producers_stop.clear()
        self.consumers_stop.clear()
        self.producers = [self.thread(self.produce), self.thread(self.produce_transactions)]
        # Billing keeps up with the producers, so it is often ahead of a copy. Search always lags.
        self.consumers = [self.thread(self.consume, "billing", 500, 0), self.thread(self.consume, "search", 10, 0.1)]
        self.wait_for_traffic()

    def thread(self, client: Callable[..., None], *arguments: object) -> threading.Thread:
        def run() -> None:
            try:
                client(*arguments)
            except (KafkaException, CheckFailedError, waits.WaitError) as error:
                self.errors.append(f"{client.__name__}: {error}")

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def produce(self) -> None:
        producers = [self.producer(codec) for codec in CODECS]
        for number in itertools.takewhile(lambda _: not self.producers_stop.wait(0.04), itertools.count()):
            producer = producers[number % len(CODECS)]
            self.send_orders(producer, 6)
            self.send_customers(producer, [number % CUSTOMERS], None if number % 5 == 0 else b"update %d" % number)
            self.send_logs(producer, 6)

    def produce_transactions(self) -> None:
        producer = self.producer("zstd", "payments")
        for number in itertools.takewhile(lambda _: not self.producers_stop.wait(0.1), itertools.count()):
            self.send_payments(producer, number)

    def consume(self, group: str, batch: int, pause_s: float) -> None:
        consumer = self.source.consumer(group)
        consumer.subscribe(list(LIVE_GROUPS[group]))
        try:
            while not self.consumers_stop.wait(pause_s):
                offsets = {}
                for message in consumer.consume(batch, 0.1):
                    if error := message.error():
                        raise KafkaException(error)
                    at, offset, record = unpack(message)
                    self.processed[group][at].append(record)
                    offsets[at] = TopicPartition(*at, offset + 1)
                if offsets:
                    consumer.commit(offsets=list(offsets.values()), asynchronous=False)
        finally:
            consumer.close()

    def wait_for_traffic(self, with_consumers: bool = True) -> None:
        """Waits until every partition has new records, and every live group has processed more."""

        def counts() -> list[int]:
            expect("errors of the clients", self.errors, [])
            groups = self.processed.values() if with_consumers else []
            return [len(self.sent[at]) for at in partitions()] + [sum(map(len, read.values())) for read in groups]

        before = counts()
        wait_until("the clients make progress", lambda: all(a < b for a, b in zip(before, counts(), strict=True)))

    def stop(self) -> None:
        """Stops the consumers first, so that every group has records left."""
        self.consumers_stop.set()
        join(self.consumers)
        self.wait_for_traffic(with_consumers=False)
        self.producers_stop.set()
        join(self.producers)
        expect("errors of the clients", self.errors, [])

    def abandon(self) -> None:
        """Stops the clients without waiting for them, because librdkafka's calls can hang on a dead cluster."""
        self.consumers_stop.set()
        self.producers_stop.set()


def flush(producer: Producer) -> None:
    expect("records without an acknowledgement", producer.flush(TIMEOUT_S), 0)


def join(threads: list[threading.Thread]) -> None:
    wait_until("the clients have stopped", lambda: not any(thread.is_alive() for thread in threads))
