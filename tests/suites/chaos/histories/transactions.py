"""Transactional applications that run until a power cut, and start again after it.

Each application writes to its own topic, which has a replica on every broker and is deleted after the checks. The
oracle is what the application was acknowledged: a `read_committed` consumer must get exactly the committed records.
"""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Callable, Mapping
from typing import TypeVar

from tests.suites.chaos.segments import Record

from . import checks, online, wire
from .oracle import Expected, Violation
from .world import OFFSETS, TRANSACTIONS, World, disks_with

T = TypeVar("T")

# A client gives up after these errors.
FATAL_ERRORS = (*online.PRODUCER_ERRORS, wire.INVALID_TXN_STATE, wire.INVALID_PRODUCER_ID_MAPPING, wire.PRODUCER_FENCED)
# Together, these records are more than twice the 2 MiB after which a broker starts the writeback of a log.
LARGE_RECORD_BYTES = 500_000
LARGE_RECORD_COUNT = 10
# A broker starts that writeback after two seconds.
WRITEBACK_SECONDS = 2.5
ABANDONED_TIMEOUT_MS = 8000
SOURCE_RECORD_COUNT = 60
# The first record of each partition. No transaction has written it.
FIRST_KEY = b"first"

OPEN = "a transaction is open in a power cut"
LARGE = "a transaction of 5 MB is open in a power cut"
CONTINUED = "a producer commits its transaction after a power cut"
EXPIRED = "a transaction times out after a power cut"
ONLY_OFFSET = "a copier has sent only its offset in a power cut, and then commits"
COPIED = "exactly-once copier checked"
PROTOCOLS = {1: "transaction protocol v1 checked", 2: "transaction protocol v2 checked"}
EFFECTS = (OPEN, LARGE, *PROTOCOLS.values())
SYNCED_EFFECTS = (CONTINUED, EXPIRED, ONLY_OFFSET, COPIED)


def _create_topic(world: World, name: str, count: int, configs: Mapping[str, object]) -> list[Expected]:
    brokers = world.healthy()
    replicas = [world.dice.sample(brokers, len(brokers)) for _ in range(count)]
    create = functools.partial(wire.create_topic, name=name, replicas=replicas, configs=configs)
    online.request(world, "CreateTopics", create, online.TOPIC_EXISTS)

    partitions = [Expected(name, index, ids, is_compacted=False) for index, ids in enumerate(replicas)]
    world.temporary += partitions
    world.settle(partitions)
    for partition in partitions:
        online.append(world, partition, [(FIRST_KEY, b"")])
    return partitions


def _read_keys(world: World, partition: Expected) -> list[bytes]:
    """Waits until no transaction is open in a partition, and returns the keys that `read_committed` shows."""
    _, _, records = world.retry(f"read {partition}", lambda: checks.read_leader(world, partition, may_be_short=True))
    return [record.key for record in records if record.key and record.key != FIRST_KEY]


def _describe(keys: list[bytes]) -> str:
    return f"{len(keys)} records, from key {keys[0].decode()} on,"


class Application:
    """A transactional producer. Its topic has two partitions, and the same name as its transactional ID."""

    def __init__(self, world: World, role: str) -> None:
        self.world = world
        self.name = f"{role}-{next(world.numbers)}"
        # Older clients use version 1 at every feature level.
        self.protocol = world.dice.choice((1, 2, 2)) if world.options.levels.has_transaction_v2 else 1
        self.configs = {"segment.bytes": world.dice.choice((1 << 20, 1 << 30))} if world.is_synced else {}
        self.partitions = _create_topic(world, self.name, 2, self.configs)

        self.committed: dict[Expected, list[bytes]] = {partition: [] for partition in self.partitions}
        # The keys of the open transaction.
        self.pending: dict[Expected, list[bytes]] = {}
        self.sequences: Counter[Expected] = Counter()
        self.start()
        world.say(f"{self.name} uses transaction protocol v{self.protocol}, and a topic with {self.configs}")

    def request(self, what: str, send: Callable[[], T]) -> T:
        """Repeats a request until it succeeds, or gets an error that is fatal for a client."""

        def attempt() -> T | wire.Refused:
            try:
                return send()
            except wire.Refused as refusal:
                if refusal.code in FATAL_ERRORS:
                    return refusal
                raise

        result = self.world.retry(f"{what} of {self.name}", attempt)
        if isinstance(result, wire.Refused):
            raise Violation("broken-producer", f"{self.name} is locked out: {result}")
        return result

    def start(self, timeout_ms: int = wire.TRANSACTION_TIMEOUT_MS) -> None:
        """Starts a new instance, which aborts the open transaction of the previous one."""
        broker = self.world.any_broker()
        self.producer = self.request("InitProducerId", lambda: wire.init_producer(broker, self.name, timeout_ms))
        self.pending.clear()
        self.sequences.clear()

    def send(self, partition: Expected, key: bytes, size: int = 100) -> None:
        world = self.world
        if self.protocol == 1 and partition not in self.pending:
            add = functools.partial(wire.add_to_transaction, world.any_broker(), self.producer, partition.key)
            self.request("AddPartitionsToTxn", add)

        def produce() -> int:
            send = wire.produce if self.protocol == 1 else wire.produce_v2
            leader = world.leader(partition.key)
            return send(leader, partition.key, [(key, b"." * size)], self.producer, self.sequences[partition])

        self.request("Produce", produce)
        self.sequences[partition] += 1
        self.pending.setdefault(partition, []).append(key)

    def new_key(self) -> bytes:
        return b"%d" % next(self.world.numbers)

    def begin(self) -> None:
        """Does the work of one transaction, and leaves it open."""
        for partition in self.partitions:
            self.send(partition, self.new_key())

    def end(self, commits: bool) -> None:
        broker = self.world.any_broker()
        if self.protocol == 1:
            self.request("EndTxn", lambda: wire.end_transaction(broker, self.producer, commits))
        else:
            self.producer = self.request("EndTxn", lambda: wire.end_transaction_v2(broker, self.producer, commits))
            self.sequences.clear()

        if commits:
            for partition, keys in self.pending.items():
                self.committed[partition] += keys
        self.pending.clear()

    def work(self) -> None:
        """Runs one whole transaction."""
        self.begin()
        self.end(commits=self.world.dice.random() < 0.7)

    def work_until_cut(self) -> None:
        self.work()
        if self.world.dice.random() < 0.7:
            self.begin()

    def resume(self) -> None:
        """Continues after the cut, most often as a new instance."""
        if self.pending and self.world.is_synced and self.world.dice.random() < 0.25:
            self.end(commits=True)
            self.world.did(CONTINUED, self.name)
        else:
            self.start()
            self.world.say(f"restart {self.name}")
        self.begin()
        self.end(commits=True)

    def check(self) -> None:
        for partition in self.partitions:
            served = _read_keys(self.world, partition)
            committed = self.committed[partition]
            if visible := [key for key in served if key not in committed]:
                raise Violation("aborted-record", f"{partition} shows {_describe(visible)} that were never committed")
            if lost := [key for key in committed if key not in served]:
                raise Violation("lost-record", f"{partition} lacks {_describe(lost)} of committed transactions")
            if served != committed:
                raise Violation("foreign-record", f"{partition} has the keys {served}, but {committed} were committed")


class BulkLoader(Application):
    """Has one open transaction that is so large that the broker could start to write it back."""

    def work(self) -> None:
        pass

    def work_until_cut(self) -> None:
        for _ in range(LARGE_RECORD_COUNT):
            self.send(self.partitions[0], self.new_key(), LARGE_RECORD_BYTES)
        self.world.did(LARGE, self.name)
        if self.world.is_synced:
            return

        # The records survive only if the writeback ends and the file system then commits its journal.
        self.world.linger(WRITEBACK_SECONDS)
        for node in self.world.running():
            for disk in node.log_disks:
                disk.commit_journal()
        self.world.internal[TRANSACTIONS].allow_loss()


class AbandonedProducer(Application):
    """Opens one transaction and never returns, so that the coordinator must abort it."""

    def work(self) -> None:
        pass

    def work_until_cut(self) -> None:
        self.start(ABANDONED_TIMEOUT_MS + 40 * self.world.site.setting.round_trip_ms)
        self.begin()

    def resume(self) -> None:
        if self.pending:
            self.check()
            self.world.did(EXPIRED, self.name)


class Copier(Application):
    """Consumes records, and commits their copies and its group's offset in one transaction."""

    def __init__(self, world: World) -> None:
        super().__init__(world, "copier")
        (self.source,) = _create_topic(world, f"source-of-{self.name}", 1, self.configs)
        pairs: list[wire.Pair] = [(self.new_key(), b"") for _ in range(SOURCE_RECORD_COUNT)]
        self.originals = online.append(world, self.source, pairs)
        # The consumed records whose offset is in the open transaction, and whose copies are not yet.
        self.uncopied: list[Record] = []

    def _position(self) -> int:
        fetch = functools.partial(wire.stable_offset, self.world.any_broker(), self.name, self.source.key)
        return max(self.originals[0].offset, self.request("OffsetFetch", fetch))

    def _consume(self) -> list[Record]:
        world = self.world
        position = self._position()

        def consume() -> list[Record]:
            records = wire.fetch(world.leader(self.source.key), self.source.key, position).records
            if not records:
                raise Violation("lost-record", f"{self.source} has no record at offset {position}")
            return records[: len(self.partitions)]

        return self.request("Fetch", consume)

    def begin(self) -> None:
        records = self._consume()
        # A client's copies can still be in its buffer when it sends the offset.
        sends_offset_first = self.world.dice.random() < 0.3
        if sends_offset_first:
            self._send_offset(records[-1].offset + 1)
        self._copy(records)
        if not sends_offset_first:
            self._send_offset(records[-1].offset + 1)

    def work_until_cut(self) -> None:
        if self.world.dice.random() < 0.7:
            super().work_until_cut()
            return

        self.uncopied = self._consume()
        self._send_offset(self.uncopied[-1].offset + 1)

    def resume(self) -> None:
        if self.uncopied:
            self._copy(self.uncopied)
            self.uncopied = []
            self.end(commits=True)
            self.world.did(ONLY_OFFSET, self.name)
        super().resume()

    def _copy(self, records: list[Record]) -> None:
        for partition, record in zip(self.partitions, records, strict=True):
            self.send(partition, record.key or b"")

    def _send_offset(self, offset: int) -> None:
        broker = self.world.any_broker()
        if self.protocol == 1:
            self.request("AddOffsetsToTxn", lambda: wire.add_offsets_to_transaction(broker, self.producer, self.name))
        commit = functools.partial(wire.commit_in_transaction, broker, self.producer, self.protocol, self.name)
        self.request("TxnOffsetCommit", lambda: commit(self.source.key, offset))

    def check(self) -> None:
        """Also requires one copy of each record below the group's offset, and none of the others."""
        position = self._position()
        copies = Counter(key for partition in self.partitions for key in _read_keys(self.world, partition))
        for record in self.originals:
            count = copies[record.key or b""]
            if count != int(record.offset < position):
                text = f"{self.name} is at offset {position}, and has {count} copies of offset {record.offset}"
                raise Violation("not-exactly-once", text)
        super().check()
        self.world.did(COPIED, self.name)


class Workload:
    """The applications of one power cut. They have their own random numbers, so they change no other step."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.applications: list[Application] = []
        if world.options.on_kafka:
            # Apache Kafka does not sync its coordinators' logs, so every comparison would end at these checks.
            return

        with world.side_dice("transactions"):
            if not world.is_synced:
                # An unsynced broker only promises that its early writeback does not expose a transaction.
                self.applications.append(BulkLoader(world, "bulk"))
                return

            self.applications += [Application(world, "payments"), Copier(world)]
            if world.dice.random() < 0.2:
                self.applications.append(BulkLoader(world, "bulk"))
            # A sync for one application can hide a missing one for those before it, so any of them may be the last.
            world.dice.shuffle(self.applications)
            if world.dice.random() < 0.25:
                self.applications.append(AbandonedProducer(world, "abandoned"))

    def _can_write(self) -> bool:
        needed = [*self.world.temporary, self.world.internal[OFFSETS], self.world.internal[TRANSACTIONS]]
        return self.world.available(needed) == needed

    def work(self) -> None:
        with self.world.side_dice("transactions"):
            if self._can_write():
                for application in self.applications:
                    application.work()

    def work_until_cut(self) -> None:
        with self.world.side_dice("transactions"):
            if self._can_write():
                for application in self.applications:
                    application.work_until_cut()
                    if application.pending:
                        self.world.did(OPEN, application.name)

    def resume_and_check(self) -> None:
        with self.world.side_dice("transactions"):
            for application in self.applications:
                application.resume()
                application.check()
                self.world.effects[PROTOCOLS[application.protocol]] += 1

    def delete_topics(self) -> None:
        world = self.world
        names = {partition.topic for partition in world.temporary}
        for name in sorted(names):
            online.request(world, "DeleteTopics", functools.partial(wire.delete_topic, name=name), online.UNKNOWN_TOPIC)

        def are_gone() -> bool:
            return not any(disks_with(node, partition) for node in world.brokers for partition in world.temporary)

        def are_unreported() -> bool:
            return not any((finding.get("evidence") or {}).get("topic") in names for finding in checks.findings(world))

        world.wait("the applications' topics are gone", are_gone)
        world.wait("`health` no longer reports the applications' topics", are_unreported)
        world.temporary.clear()
