"""Writes fixed batches to a topic, and records what a broker reports about it, without IDs and wall-clock times."""

import os
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from tests.suites.tiering import metadata_topic
from tests.suites.tiering.raw_client import (
    EARLIEST,
    EARLIEST_LOCAL,
    LATEST,
    LATEST_TIERED,
    Client,
    Failed,
    Partition,
    Transactional,
    batches,
    error_name,
    wait_until,
)

# Three batches fit into a segment, so a segment without transaction markers has 30 offsets.
BATCH_RECORDS, RECORD_BYTES = 10, 30_000
# Timestamps are recorded relative to this one.
FIRST_TIMESTAMP = 1_700_000_000_000
TOPIC_CONFIGS = {
    "remote.storage.enable": "true",
    "segment.bytes": str(1 << 20),
    # Transaction markers are years newer than the records, and must not roll a segment.
    "segment.ms": str(1 << 50),
    "retention.ms": "-1",
    "file.delete.delay.ms": "100",
}
# Several runs of the brokers' periodic tasks.
QUIET_S = 4
SETTLE_TIMEOUT_S = 60


def relative(timestamp: int) -> int | str:
    if timestamp < 0:
        return timestamp
    return f"T+{timestamp - FIRST_TIMESTAMP}" if timestamp < FIRST_TIMESTAMP + 10**9 else "wall clock"


def listed(result: Any) -> str:
    if result.error_code:
        return error_name(result.error_code)
    return f"offset {result.offset}, epoch {result.leader_epoch}, timestamp {relative(result.timestamp)}"


def fetched(result: Any) -> str:
    bounds = f"start {result.log_start_offset}, stable {result.last_stable_offset}, end {result.high_watermark}"
    first = next((f"batch {b.base_offset} of epoch {b.leader_epoch}" for b in batches(result)), "no records")
    return f"{error_name(result.error_code)}, {bounds}, {first}"


class Observer:
    """Creates a topic with one partition. `seen` has the observations by name."""

    def __init__(self, client: Client, store: Path, topic: str) -> None:
        self.client, self.store, self.topic = client, store, topic
        self.seen: dict[str, Any] = {}
        self._stage = ""
        self._batches = 0
        self._events_noted = 0

    def create(self, configs: Mapping[str, str], replicas: Sequence[int] = (1, 2)) -> Partition:
        if code := self.client.create_topic(self.topic, [replicas], TOPIC_CONFIGS | dict(configs)):
            raise Failed(f"cannot create {self.topic}: {error_name(code)}")
        self.partition = Partition(self.client, self.topic)
        return self.partition

    def note(self, name: str, value: Any) -> None:
        self.seen[" / ".join(filter(None, [self.topic, self._stage, name]))] = value

    def alter(self, configs: Mapping[str, str]) -> None:
        changes = ",".join(f"{name}={value}" for name, value in configs.items())
        self.note(f"set {changes}", error_name(self.client.alter(self.topic, configs)))

    def write(self, count: int, transactional: Transactional | None = None, at: int | None = None) -> None:
        """Appends batches. The records of batch N have the timestamps T + 1000 N + 10 i, unless `at` replaces N."""
        for _ in range(count):
            first = FIRST_TIMESTAMP + 1000 * (self._batches if at is None else at)
            self.partition.produce([(first + 10 * i, bytes(RECORD_BYTES)) for i in range(BATCH_RECORDS)], transactional)
            self._batches += 1

    def stage(self, name: str, reached: Callable[[], object] = lambda: True) -> None:
        """Waits for background work, and records the offsets, the new metadata records and the stored segments."""
        self._stage = name
        self.settle(reached, lambda: [self.partition.offset(which) for which in (EARLIEST, EARLIEST_LOCAL)])
        for which in range(-1, -7, -1):
            self.note(f"ListOffsets {which}", listed(self.partition.list_offset(which)))
        self.note_remote()

    def settle(self, reached: Callable[[], object], sample: Callable[[], object] = lambda: None) -> None:
        # A broker that never gets there shows up as a difference in what is recorded next.
        with suppress(Failed):
            wait_until(self._stage, reached, seconds=SETTLE_TIMEOUT_S)
        previous, deadline = None, time.monotonic() + SETTLE_TIMEOUT_S
        while (current := (sample(), len(self.events()), self.stored())) != previous:
            if time.monotonic() > deadline:
                raise Failed(f"{self.topic} keeps changing at the stage '{self._stage}'")
            previous = current
            time.sleep(QUIET_S)

    def is_tiered(self, local_start: int) -> Callable[[], bool]:
        return lambda: self.partition.offset(EARLIEST_LOCAL) >= local_start

    def is_copied(self, end: int) -> Callable[[], bool]:
        return lambda: self.partition.offset(LATEST_TIERED) >= end - 1

    def stored(self) -> list[int]:
        """Returns the base offsets of the segments in the store. Both layouts start a file's name with it."""
        found = []
        for directory, _, names in os.walk(self.store):
            if f"/{self.topic}-" in directory.removeprefix(str(self.store)):
                found += [int(name[:20]) for name in names if name.endswith(".log")]
        return sorted(found)

    def events(self) -> list[str]:
        """Returns the partition's metadata records. Segment IDs become numbers, in order of appearance."""
        numbers: dict[bytes, int] = {}
        lines = []
        for event in metadata_topic.events_of(self.client, self.partition):
            del event["topic_id"]
            event["event_time"] = relative(event["event_time"])
            if "segment_id" in event:
                event["segment_id"] = numbers.setdefault(event["segment_id"], len(numbers))
            if "max_timestamp" in event:
                event["max_timestamp"] = relative(event["max_timestamp"])
            lines.append(" ".join(f"{name}={value}" for name, value in event.items()))
        return lines

    def note_remote(self) -> None:
        events = self.events()
        self.note("new metadata records", events[self._events_noted :])
        self._events_noted = len(events)
        self.note("segments in the store", self.stored())

    def note_times(self, *times: int) -> None:
        for at in times:
            self.note(f"ListOffsets T+{at}", listed(self.partition.list_offset(FIRST_TIMESTAMP + at)))

    def note_fetches(self, *offsets: int) -> None:
        for offset in offsets:
            self.note(f"Fetch at {offset}", fetched(self.fetch(offset)))

    def note_follower_fetches(self, *offsets: int) -> None:
        """Fetches as the follower does. Only offsets that the leader rejects leave the real follower undisturbed."""
        state = self.partition.state()
        (follower,) = set(state.replica_nodes) - {state.leader_id}
        for offset in offsets:
            for version in (13, 14):
                result = self.partition.fetch(offset, version=version, replica=follower)
                self.note(f"follower's Fetch v{version} at {offset}", fetched(result))

    def fetch(self, offset: int, **options: Any) -> Any:
        """Repeats a fetch that returns nothing although there are records, as a slow remote read may."""
        deadline = time.monotonic() + SETTLE_TIMEOUT_S
        while True:
            result = self.partition.fetch(offset, **options)
            end = result.last_stable_offset if options.get("committed") else result.high_watermark
            if result.error_code or result.records or offset >= end or time.monotonic() > deadline:
                return result

    def read(self, offset: int, committed: bool = False, max_bytes: int = 1 << 20) -> list[int | str]:
        """Returns the base offsets of the batches that a consumer delivers. It filters as the Java consumer does."""
        delivered: list[int | str] = []
        end = self.partition.list_offset(LATEST, committed=committed).offset
        while offset < end:
            result = self.fetch(offset, committed=committed, max_bytes=max_bytes)
            if not (received := list(batches(result))):
                return [*delivered, f"{error_name(result.error_code)} and no records at {offset}"]
            pending = sorted((entry.first_offset, entry.producer_id) for entry in result.aborted_transactions or [])
            aborted = set()
            for batch in received:
                while pending and pending[0][0] <= batch.last_offset:
                    aborted.add(pending.pop(0)[1])
                if not batch.validate_crc():
                    raise Failed(f"the batch at offset {batch.base_offset} of {self.topic} has a wrong checksum")
                if batch.is_control_batch:
                    if next(iter(batch)).abort:
                        aborted.discard(batch.producer_id)
                elif not (batch.is_transactional and batch.producer_id in aborted):
                    delivered.append(batch.base_offset)
                offset = batch.next_offset
        return delivered
