"""Reads from the disks and the bucket which acknowledged records still exist, and so must be served."""

from __future__ import annotations

import base64
import contextlib
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from tests.suites.chaos.segments import Batch, CorruptBatch, Record, batches, committed

from .oracle import Expected
from .servers import Server
from .world import REMOTE_METADATA, World, data, disks_with


def _intact_batches(paths: Iterable[Path]) -> Iterator[Batch]:
    """Returns the batches of each file, up to its first torn or corrupt one."""
    for path in sorted(paths, key=lambda path: path.name):
        with contextlib.suppress(CorruptBatch, FileNotFoundError):
            yield from batches(path.read_bytes())


def segment_paths(node: Server, partition: Expected) -> list[Path]:
    """Returns a replica's segments, including one that the cleaner was swapping in."""
    directories = [data(disk) / str(partition) for disk in disks_with(node, partition)]
    patterns = ("*.log", "*.log.swap")
    return [path for directory in directories for pattern in patterns for path in directory.glob(pattern)]


def on_disk(node: Server, partition: Expected) -> list[Batch]:
    return list(_intact_batches(segment_paths(node, partition)))


def _recorded(world: World, segments: list[Path], absent: Collection[Server]) -> list[Path]:
    """Returns the uploads whose end is recorded. The manual states that the others are no copies."""
    metadata = world.internal.get(REMOTE_METADATA)
    if metadata is None or world.options.on_kafka:
        return segments
    # An election without the absent brokers gives up the events that only they have.
    present = [node for node in world.brokers if node not in absent]
    brokers = present if replicas_among(present, metadata) else world.brokers
    logs = [b"".join(batch.body for batch in on_disk(node, metadata)) for node in brokers]
    # An object's name ends with its segment's ID, which is in the records of the upload's start and end.
    ids = {path: base64.urlsafe_b64decode(f"{path.stem[-22:]}==") for path in segments}
    return [path for path in segments if any(log.count(ids[path]) > 1 for log in logs)]


def in_bucket(world: World, partition: Expected, absent: Collection[Server] = ()) -> list[Batch]:
    if partition.is_internal or world.topics[partition.topic].kind != "tiered":
        return []
    return list(_intact_batches(_recorded(world, world.server.uploaded_segments(world.bucket, *partition.key), absent)))


def records_of(log: Iterable[Batch]) -> set[Record]:
    """Returns all records, whether or not their transactions are committed."""
    return {record for batch in log for record in batch.records()}


def local_start(node: Server, partition: Expected) -> int:
    """Returns the base offset of a replica's first segment."""
    return min((int(path.name.split(".")[0]) for path in segment_paths(node, partition)), default=0)


def replicas_among(nodes: Iterable[Server], partition: Expected) -> list[Server]:
    return [node for node in nodes if node.id in partition.replicas]


def copies(
    world: World, partition: Expected, nodes: Iterable[Server], absent: Collection[Server] = ()
) -> list[list[Batch]]:
    """Returns the log that each replica among these nodes has together with the bucket, or else the bucket's."""
    # A running broker uploads a segment before it deletes it, so this order misses none.
    local_logs = [on_disk(node, partition) for node in replicas_among(nodes, partition)]
    remote = in_bucket(world, partition, absent)
    return [[*remote, *local] for local in local_logs] or [remote]


def surviving_end(world: World, partition: Expected, nodes: Iterable[Server], absent: Collection[Server] = ()) -> int:
    """Returns the offset up to which the most complete copy has every acknowledged record."""
    acknowledged = {*partition.required, *partition.aborted, *partition.trimmed}

    def end_of(log: list[Batch]) -> int:
        end = max((record.offset + 1 for record in records_of(log) & acknowledged), default=0)
        return min([end, *(record.offset for record in partition.missing(committed(log)))])

    return max(map(end_of, copies(world, partition, nodes, absent)))
