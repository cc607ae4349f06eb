"""What a partition must contain, from what clients were acknowledged and what was ordered deleted. It does no I/O."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from tests.suites.chaos.red import Red
from tests.suites.chaos.segments import Record

KINDS = {
    "lost-record": "an acknowledged record is missing",
    "deleted-key": "a key that a tombstone deleted has a value",
    "aborted-record": "a record of an aborted transaction is visible",
    "undone-deletion": "records are back after DeleteRecords",
    "foreign-record": "a record is not at its acknowledged offset, or belongs to a deleted topic",
    "leftover": "a directory or object stays although it is deleted, not assigned or a duplicate",
    "destroyed": "the broker removed records for good without an order",
    "silent-loss": "`health` or the log does not report an unavoidable loss",
    "false-alarm": "`health` reports a loss although nothing was lost",
    "stuck": "a request keeps failing, or the cluster does not recover",
    "crash": "a node panics or exits by itself",
}


class Violation(Red):
    """A failed check. Its kind is a key of `KINDS`."""

    def __init__(self, kind: str, text: str) -> None:
        super().__init__(f"{kind}: {text}")
        self.kind = kind


def describe(records: Sequence[Record]) -> str:
    if len(records) == 1:
        return f"offset {records[0].offset} (key {(records[0].key or b'').decode()})"
    return f"{len(records)} records at offsets {records[0].offset} to {records[-1].offset}"


@dataclass
class Expected:
    """One partition of one incarnation of a topic."""

    topic: str
    index: int
    replicas: list[int]
    is_compacted: bool
    # Acknowledged and committed, in the order of the log.
    required: list[Record] = field(default_factory=list)
    # Acknowledged, but a step has taken away every copy, or may have.
    doubted: list[Record] = field(default_factory=list)
    # The keys and values of requests without an acknowledgement, which may have been appended anywhere.
    unacknowledged: set[tuple[bytes | None, bytes | None]] = field(default_factory=set)
    aborted: set[Record] = field(default_factory=set)
    trimmed: list[Record] = field(default_factory=list)
    start: int = 0
    # The offset after the latest acknowledged write, or 0 after a loss.
    end: int = 0
    has_lost: bool = False

    @property
    def key(self) -> tuple[str, int]:
        return self.topic, self.index

    def __str__(self) -> str:
        return f"{self.topic}-{self.index}"

    def trim(self, before: int) -> None:
        self.trimmed += [record for record in self.required if record.offset < before]
        self.required = [record for record in self.required if record.offset >= before]
        self.start = max(self.start, before)

    def allow_loss(self, since: int = 0) -> None:
        """Allows the records from an offset on to be missing."""
        self.doubted += [record for record in self.required if record.offset >= since]
        self.required = [record for record in self.required if record.offset < since]
        self.end, self.has_lost = 0, True

    def forget_trims(self) -> None:
        """Allows trimmed records to return, because every copy that knew of the order is gone."""
        self.doubted += self.trimmed
        self.trimmed, self.start = [], 0

    def adopt(self, served: Sequence[Record]) -> list[Record]:
        """Requires the doubted records that have survived from now on. Returns the others."""
        survivors = set(served) & set(self.doubted)
        lost = [record for record in self.doubted if record not in survivors]
        if survivors:
            self.required = sorted([*self.required, *survivors], key=lambda record: record.offset)
        self.doubted = []
        return lost

    def latest(self) -> dict[bytes | None, Record]:
        return {record.key: record for record in self.required}

    def check_present(self, found: Sequence[Record], where: str) -> None:
        needed = self.required
        if self.is_compacted:
            superseded = {record.key for record in self.doubted}
            needed = [last for key, last in self.latest().items() if last.value is not None and key not in superseded]
        present = set(found)
        if missing := sorted((record for record in needed if record not in present), key=lambda record: record.offset):
            raise Violation("lost-record", f"{self} lacks {describe(missing)} {where}; it has {len(found)} records")

    def check_allowed(self, found: Sequence[Record], where: str) -> None:
        known = {*self.required, *self.doubted}
        others = [record for record in found if record not in known]
        if wrong := [record for record in others if record in self.aborted]:
            raise Violation("aborted-record", f"{self} has {describe(wrong)} {where}")
        if wrong := [record for record in others if record in self.trimmed]:
            raise Violation("undone-deletion", f"{self} has {describe(wrong)} {where}, below the start {self.start}")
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
