"""What a partition must contain, from what clients were acknowledged and what was ordered deleted. It does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from enum import Enum
from itertools import pairwise
from typing import NamedTuple

from tests.suites.chaos.red import Red
from tests.suites.chaos.segments import Record

KINDS = {
    "lost-record": "an acknowledged record is missing",
    "avoidable-loss": "a power cut has lost a record or an offset commit that a returning replica or the bucket had",
    "deleted-key": "a key that a tombstone deleted has a value",
    "aborted-record": "a record of an open or aborted transaction is visible",
    "not-exactly-once": "the transactional copier has skipped a record, or copied it twice",
    "undone-deletion": "records are back after DeleteRecords",
    "foreign-record": "a record is not at its acknowledged offset, or belongs to a deleted topic",
    "diverged": "a replica has a record that its leader has discarded",
    "corrupt-record": "a broker serves a corrupt batch, or keeps one although an intact replica is in sync",
    "wrong-offset": "a group's committed offset is missing, or is not the latest one",
    "broken-producer": "a running producer is rejected or forgotten, or its retry is appended twice",
    "leftover": "a directory or object stays although it is deleted, not assigned or a duplicate",
    "destroyed": "the broker removed records for good without an order",
    "silent-loss": "`health` or the log does not report an unavoidable loss",
    "silent-wait": "a partition waits for a replica, and `health` does not name the command that ends the wait",
    "needless-wait": "a partition waits for a broker, although a running replica has every committed record",
    "false-alarm": "`health` reports a loss in a partition that has lost nothing",
    "needless-warning": "`health` has a finding that no step explains",
    "unavailable": "requests stall in an outage of the network or under a stress, a stress shrinks an ISR, or a node returns too slowly",
    "stuck": "a request keeps failing, or the cluster does not recover",
    "crash": "a node panics or exits by itself",
}
# The cold group commits once for each partition. Only a leader's crash tries to change that offset.
BUSY_GROUP, COLD_GROUP = "billing", "audit"


class Excuse(Enum):
    """A reason to accept what would otherwise fail a check. It ends with its outage, and the run counts its uses."""

    ELECTION_AFTER_DAMAGE = "records-lost after an unclean election that passed over a lost or corrupt replica"
    UNFINISHED_MOVE = "records-lost after an unfinished move became the only log"
    OLDER_METADATA = "records-lost for an only replica after a run on older metadata"
    ALL_REPLICAS_KILLED = "records-set-aside after the last running replica was killed"
    ALL_REPLICAS_STOPPED = "records-set-aside by a killed broker after the last replica stopped, without ELR"
    MISSED_METADATA = "records-set-aside by a killed broker that fell behind a metadata snapshot"
    DAMAGED_FILES = "records-set-aside after an outage that damaged files"


class Violation(Red):
    """A failed check. Its kind is a key of `KINDS`."""

    def __init__(self, kind: str, text: str) -> None:
        super().__init__(f"{kind}: {text}")
        self.kind = kind


def describe(records: Sequence[Record]) -> str:
    if len(records) == 1:
        return f"offset {records[0].offset} (key {(records[0].key or b'').decode()})"
    return f"{len(records)} records at offsets {records[0].offset} to {records[-1].offset}"


def _offset(record: Record) -> int:
    return record.offset


def _may_be_cleaned_tombstone(record: Record, served: Sequence[Record]) -> bool:
    """Returns whether a log that lacks this record looks as if the record had deleted its key."""
    rivals = (other for other in served if other.key == record.key or other.offset == record.offset)
    return record.value is None and not any(other.offset <= record.offset for other in rivals)


@dataclass
class IdempotentProducer:
    """A producer that keeps writing to one partition, also after its topic was recreated."""

    id: int
    epoch: int
    sequence: int = 0
    last_batch: list[Record] = field(default_factory=list)


@dataclass
class Commits:
    """What one group has committed for one partition."""

    acknowledged: int
    # Later commits that got no response.
    unacknowledged: set[int] = field(default_factory=set)

    def check(self, found: int, what: str) -> None:
        """Requires the offset that was found from now on."""
        if found != self.acknowledged and found not in self.unacknowledged:
            raise Violation("wrong-offset", f"{what} is {found}, but {self.acknowledged} was committed")
        self.acknowledged = found
        self.unacknowledged.clear()


class Flip(NamedTuple):
    """A bit that was flipped in a broker's replica."""

    broker: int
    # The whole batch, with the wrong bit.
    batch: bytes


@dataclass(eq=False)
class Expected:
    """One partition of one incarnation of a topic."""

    topic: str
    index: int
    replicas: list[int]
    is_compacted: bool
    # Acknowledged and committed, in the order of the log.
    required: list[Record] = field(default_factory=list)
    # Acknowledged only by a leader that has crashed, or a step has taken away every copy, or may have.
    doubted: list[Record] = field(default_factory=list)
    # Doubted records that turned out to be gone. No replica may keep them.
    discarded: set[Record] = field(default_factory=set)
    # Records that the leader may have compacted away, so that another replica can still have them.
    superseded: set[Record] = field(default_factory=set)
    # The keys and values of requests without an acknowledgement, which may have been appended anywhere.
    unacknowledged: set[tuple[bytes | None, bytes | None]] = field(default_factory=set)
    aborted: set[Record] = field(default_factory=set)
    # Records whose successor with the same key may be lost. A replica may have compacted them away before that.
    orphaned: set[Record] = field(default_factory=set)
    trimmed: list[Record] = field(default_factory=list)
    start: int = 0
    # The offset after the latest acknowledged write, or 0 after a loss.
    end: int = 0
    has_lost: bool = False
    # What the current outage has done to this partition that can explain a finding.
    excuses: set[Excuse] = field(default_factory=set)
    # The brokers that the current outage killed while their logs were longer than that of another replica.
    killed_while_ahead: set[int] = field(default_factory=set)
    producer: IdempotentProducer | None = None
    commits: dict[str, Commits] = field(default_factory=dict)
    # Set while the partition may need an unclean election: the end of the most complete remaining copy.
    at_risk_from: int | None = None
    # Whether a replica that the cluster did not rely on has lost its disk. After a crash, the controller waits for it.
    has_lost_disk: bool = False
    flip: Flip | None = None

    @property
    def key(self) -> tuple[str, int]:
        return self.topic, self.index

    def __str__(self) -> str:
        return f"{self.topic}-{self.index}"

    @property
    def is_internal(self) -> bool:
        return self.topic.startswith("__")

    @property
    def is_damaged(self) -> bool:
        return self.at_risk_from is not None or self.flip is not None

    def note_append(self, first: int, count: int) -> None:
        """Notes an acknowledged append. The leader's log ended at `first`, so it has no older record from there on."""
        self.discarded.update(record for record in self.doubted if record.offset >= first)
        self.doubted = [record for record in self.doubted if record.offset < first]
        self.end = first + count

    def trim(self, before: int) -> None:
        self.trimmed += [record for record in self.required if record.offset < before]
        self.required = [record for record in self.required if record.offset >= before]
        self.start = max(self.start, before)

    def allow_loss(self, since: int = 0) -> None:
        """Allows the records from an offset on to be missing."""
        lost_keys = {record.key for record in self.required if record.offset >= since}
        self.orphaned.update(record for record in self.required if record.offset < since and record.key in lost_keys)
        self.doubted += [record for record in self.required if record.offset >= since]
        self.required = [record for record in self.required if record.offset < since]
        self.end, self.has_lost = 0, True
        # A producer whose records were lost may fail.
        self.producer = None

    def replace_log(self, records: list[Record]) -> None:
        """Requires the records of an earlier log that was put back, instead of those that were written since."""
        self.allow_loss()
        self.required = records
        self.doubted = []

    def forget_trims(self) -> None:
        """Allows trimmed records to return, because every copy that knew of the order is gone."""
        self.doubted += self.trimmed
        self.trimmed, self.start = [], 0

    def adopt(self, served: Sequence[Record]) -> list[Record]:
        """Requires the doubted records that have survived from now on. Returns the others."""
        survivors = set(served) & set(self.doubted)
        lost = [record for record in self.doubted if record not in survivors]
        if self.is_compacted:
            for tombstone in (record for record in lost if _may_be_cleaned_tombstone(record, served)):
                deleted = {old for old in self.required if old.key == tombstone.key and old.offset < tombstone.offset}
                self.required = [record for record in self.required if record not in deleted]
                self.superseded.update({*deleted, tombstone})
            newest = {record.key: record.offset for record in sorted([*self.required, *survivors], key=_offset)}
            self.superseded.update(record for record in lost if newest.get(record.key, -1) > record.offset)
            lost = [record for record in lost if record not in self.superseded]
        self.discarded.update(lost)
        if survivors:
            self.required = sorted([*self.required, *survivors], key=_offset)
        self.doubted = []
        return lost

    def latest(self) -> dict[bytes | None, Record]:
        return {record.key: record for record in self.required}

    def missing(self, found: Sequence[Record]) -> list[Record]:
        """Returns the required records that a log lacks, although no cleaner may have removed them."""
        needed = self.required
        if self.is_compacted:
            superseded = {record.key for record in self.doubted}
            needed = [last for key, last in self.latest().items() if last.value is not None and key not in superseded]
            needed = [record for record in needed if record not in self.orphaned]
        present = set(found)
        return sorted((record for record in needed if record not in present), key=_offset)

    def check_present(self, found: Sequence[Record], where: str) -> None:
        if missing := self.missing(found):
            raise Violation("lost-record", f"{self} lacks {describe(missing)} {where}; it has {len(found)} records")

    def check_allowed(self, found: Sequence[Record], where: str) -> None:
        known = {*self.required, *self.doubted, *self.superseded}
        others = [record for record in found if record not in known]
        if wrong := [record for record in others if record in self.aborted]:
            raise Violation("aborted-record", f"{self} has {describe(wrong)} {where}")
        if wrong := [record for record in others if record in self.trimmed]:
            raise Violation("undone-deletion", f"{self} has {describe(wrong)} {where}, below the start {self.start}")
        if wrong := [record for record in others if record in self.discarded]:
            raise Violation("diverged", f"{self} has {describe(wrong)} {where}, which the leader has discarded")
        if wrong := [record for record in others if (record.key, record.value) not in self.unacknowledged]:
            raise Violation("foreign-record", f"{self} has {describe(wrong)} {where}: {wrong[0].value!r:.40}")
        if any(earlier.offset >= later.offset for earlier, later in pairwise(found)):
            raise Violation("foreign-record", f"the offsets of {self} do not increase {where}")

    def check_keys(self, found: Sequence[Record], where: str) -> None:
        """Requires that a reader of the whole log ends up without the deleted keys."""
        latest = self.latest()
        for key, record in {record.key: record for record in found}.items():
            last = latest.get(key)
            if last and last.value is None and record.value is not None and record.offset < last.offset:
                text = f"{self} has {describe([record])} {where}, without the tombstone at offset {last.offset}"
                raise Violation("deleted-key", text)
