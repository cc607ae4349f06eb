"""Reads record batches from segment files and fetch responses, without any code of the broker."""

from __future__ import annotations

import contextlib
import struct
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import NamedTuple

from crc32c import crc32c

HEADER = struct.Struct(">qiibIhiqqqhii")
COMPRESSION, TRANSACTIONAL, CONTROL = 0x07, 0x10, 0x20
COMMIT_KEY = struct.pack(">hh", 0, 1)


class CorruptBatch(Exception):
    """A whole batch does not match its CRC."""


class Record(NamedTuple):
    offset: int
    key: bytes | None
    value: bytes | None


class Batch(NamedTuple):
    first: int
    last: int
    leader_epoch: int
    crc: int
    attributes: int
    producer: int
    size: int
    body: bytes

    def records(self) -> Iterator[Record]:
        if self.attributes & COMPRESSION:
            raise ValueError(f"the batch at offset {self.first} is compressed")
        position = 0

        def varint() -> int:
            nonlocal position
            number = shift = 0
            while True:
                byte = self.body[position]
                number, shift, position = number | (byte & 0x7F) << shift, shift + 7, position + 1
                if byte < 0x80:
                    return (number >> 1) ^ -(number & 1)

        def field() -> bytes | None:
            nonlocal position
            if (length := varint()) < 0:
                return None
            position += length
            return self.body[position - length : position]

        for _ in range(self.size):
            length = varint()
            end, position = position + length, position + 1
            _timestamp, delta = varint(), varint()
            yield Record(self.first + delta, field(), field())
            position = end


def batches(data: bytes) -> Iterator[Batch]:
    """Returns the whole batches. A writer may be in the middle of the last one."""
    position = 0
    while position + HEADER.size <= len(data):
        first, length, epoch, _, crc, attributes, delta, _, _, producer, _, _, size = HEADER.unpack_from(data, position)
        end = position + 12 + length
        if length == 0 or end > len(data):
            return
        if length < 0 or crc32c(data[position + 21 : end]) != crc:
            raise CorruptBatch(f"the batch at position {position} is corrupt")
        yield Batch(first, first + delta, epoch, crc, attributes, producer, size, data[position + HEADER.size : end])
        position = end


def read_log(directory: Path) -> list[Batch]:
    """Returns the batches of a log, without those that were set aside. Repeats the read if its files change."""
    while True:
        files = sorted(directory.glob("*.log"))
        with contextlib.suppress(FileNotFoundError):
            try:
                found = [batch for file in files for batch in batches(file.read_bytes())]
            except CorruptBatch as error:
                raise CorruptBatch(f"{directory}: {error}") from None
            if files == sorted(directory.glob("*.log")):
                return found


def committed(log: Iterable[Batch]) -> list[Record]:
    """Returns the records outside transactions, and those that a commit marker follows."""
    found: list[Record] = []
    undecided: dict[int, list[Record]] = {}
    for batch in log:
        if batch.attributes & CONTROL:
            records = undecided.pop(batch.producer, [])
            if any(marker.key == COMMIT_KEY for marker in batch.records()):
                found += records
        elif batch.attributes & TRANSACTIONAL:
            undecided.setdefault(batch.producer, []).extend(batch.records())
        else:
            found += batch.records()
    return sorted(found, key=lambda record: record.offset)
