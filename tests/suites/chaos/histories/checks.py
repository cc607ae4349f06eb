"""Compares the leaders, every replica's files, the bucket and `health` with the oracle."""

from __future__ import annotations

import contextlib
import functools
import json
import os
import re
from collections.abc import Iterator
from pathlib import Path

from tests.harness.isolated.nodes import Node
from tests.suites.chaos.segments import CorruptBatch, Record, batches, committed, read_log

from . import wire
from .oracle import Expected, Violation, describe
from .world import Topic, World, data, disks_with

# For what the broker does in the background, and needs no election for.
SOON_SECONDS = 8
FINDING = "records-lost"


def read_leader(world: World, partition: Expected) -> tuple[int, int, list[Record]]:
    """Returns the leader, its log start offset, and what it serves to a `read_committed` consumer."""
    leader = world.leader(partition.key)
    position = start = wire.log_start(leader, partition.key)
    records: list[Record] = []
    empty_responses = 0
    while True:
        fetched = wire.fetch(leader, partition.key, position)
        records += fetched.records
        if fetched.last_stable < fetched.high_watermark:
            raise Violation("stuck", f"a transaction stays open in {partition} at offset {fetched.last_stable}")
        if fetched.next >= fetched.high_watermark:
            break
        # A remote read goes on in the background, and a later fetch gets its result.
        empty_responses = empty_responses + 1 if fetched.next == position else 0
        if empty_responses > 20:
            raise Violation("stuck", f"broker {leader} returns nothing for {partition} at offset {position}")
        position = fetched.next
    if fetched.high_watermark < partition.end:
        text = f"{partition} ends at {fetched.high_watermark} on leader {leader}, but {partition.end} was acknowledged"
        raise Violation("lost-record", text)
    return leader, start, records


def check_leader(world: World, partition: Expected) -> int:
    """Checks the first complete read, so that a wrong one cannot heal unseen. Returns the log start offset."""
    leader, start, served = world.retry(f"read {partition}", lambda: read_leader(world, partition), SOON_SECONDS)
    where = f"on leader {leader}"
    partition.check_allowed(served, where)
    if lost := partition.adopt(served):
        world.say(f"{partition} no longer has {describe(sorted(lost, key=lambda record: record.offset))}")
    partition.check_present(served, where)
    if partition.is_compacted:
        partition.check_keys(served, where)
    return start


def remote_segments(world: World, partition: Expected) -> list[list[Record]]:
    """Returns the records of each complete segment in the bucket, aborted ones included."""
    found = []
    for manifest in world.bucket.glob(f"{partition.topic}-*/{partition.index}/*.rsm-manifest"):
        with contextlib.suppress(FileNotFoundError):
            segment = manifest.with_suffix(".log").read_bytes()
            found.append([record for batch in batches(segment) for record in batch.records()])
    return found


def check_replica(world: World, partition: Expected, node: Node, leader_start: int) -> None:
    where = f"in the files of broker {node.id}"
    if (start := wire.log_start(node.id, partition.key)) < partition.start and not partition.has_lost:
        raise Violation("undone-deletion", f"{partition} starts at {start} on broker {node.id}, not {partition.start}")
    try:
        # A replica without records needs no directory.
        logs = [read_log(data(disk) / str(partition)) for disk in disks_with(node, partition)] or [[]]
    except CorruptBatch as error:
        raise Violation("lost-record", str(error)) from None
    if len(logs) > 1:
        raise Violation("leftover", f"broker {node.id} has two live directories of {partition}")
    local = [record for record in committed(logs[0]) if record.offset >= max(start, leader_start)]
    partition.check_allowed(local, where)
    local_start = logs[0][0].first if logs[0] else partition.end
    remote = [record for segment in remote_segments(world, partition) for record in segment]
    partition.check_present([*(record for record in remote if record.offset < local_start), *local], where)
    if partition.is_compacted:
        partition.check_keys(local, where)


def check_directories(world: World, node: Node) -> None:
    """Requires that a broker has no live directory of a partition that is not assigned to it."""
    assigned = {str(partition) for partition in world.partitions() if node.id in partition.replicas}
    for disk in node.log_disks:
        for name in os.listdir(data(disk)):
            if re.fullmatch(r"[a-z]+-\d+", name) and name not in assigned:
                raise Violation("leftover", f"broker {node.id} keeps {name}, which is not assigned to it")


def check_everything(world: World) -> None:
    """Runs after each step, when all nodes and disks are back."""
    world.settle()
    for partition in world.partitions():
        start = check_leader(world, partition)
        for number in partition.replicas:
            check = functools.partial(check_replica, world, partition, world.node(number), start)
            with world.unless_ignored():
                world.retry(f"check {partition} on broker {number}", check, SOON_SECONDS)
            world.effects["replica checked"] += 1
    for node in world.brokers:
        with world.unless_ignored():
            world.retry("list the directories", functools.partial(check_directories, world, node), SOON_SECONDS)
        if panics := node.panics():
            raise Violation("crash", f"node {node.id}: {panics[0]}")


def segment_files(root: Path) -> Iterator[tuple[Path, bytes]]:
    """Returns the segments that are live, moving or set aside. Those that wait for their removal are left out."""
    for folder, children, names in os.walk(root):
        children[:] = [name for name in children if not name.endswith("-delete") and not name.startswith("__")]
        for path in (Path(folder, name) for name in names if name.endswith(".log")):
            with contextlib.suppress(FileNotFoundError):
                yield path, path.read_bytes()


def stored_values(roots: list[Path]) -> set[bytes | None]:
    """Returns the values that an operator could still recover from these directories."""
    segments = [segment for root in roots for _, segment in segment_files(root)]
    return {record.value for segment in segments for batch in batches(segment) for record in batch.records()}


def check_erased(world: World, topic: Topic, roots: list[Path]) -> None:
    """Requires a deleted topic to disappear, including what was set aside."""

    def check() -> None:
        for root in roots:
            for path, segment in segment_files(root):
                if topic.stamp in segment:
                    raise Violation("leftover", f"{path.relative_to(world.home)} outlives its topic")

    with world.unless_ignored():
        world.retry("look for a deleted topic", check)


def check_bucket_is_trimmed(world: World) -> None:
    def check() -> None:
        for partition in world.partitions():
            for segment in [] if partition.has_lost else remote_segments(world, partition):
                if segment and segment[-1].offset < partition.start:
                    text = f"the bucket keeps {describe(segment)} of {partition}, below the start {partition.start}"
                    raise Violation("leftover", text)

    with world.unless_ignored():
        world.retry("list the bucket", check)


def reported_losses(world: World) -> list[str]:
    """Returns each failing finding about lost records, as JSON."""
    done = world.tool("health", "-o", "json")
    try:
        findings = [finding for check in json.loads(done.stdout)["data"] for finding in check.get("findings", [])]
    except (ValueError, KeyError):
        raise Violation("stuck", f"`health` exits with {done.returncode}: {done.stderr.strip()}") from None
    return [json.dumps(finding) for finding in findings if finding["id"].startswith(FINDING) and finding["level"] == "fail"]


def check_losses_are_reported(world: World, log_sizes: dict[int, int]) -> None:
    """Requires a finding, and an error in a broker's log after the given positions, for each loss of the last step."""

    def check(partition: Expected) -> None:
        if not any(partition.topic in finding for finding in reported_losses(world)):
            raise Violation("silent-loss", f"`health` has no failing finding {FINDING} for {partition}")
        logs = "".join(node.log_since(log_sizes[node.id]) for node in world.brokers)
        if not re.search(rf"ERROR.*\b{partition}\b", logs):
            raise Violation("silent-loss", f"no broker logs an error for {partition}")

    for partition in world.unreported:
        if partition in world.partitions():
            with world.unless_ignored():
                world.retry("run `health`", functools.partial(check, partition), SOON_SECONDS)
            world.effects["loss report checked"] += 1
    world.unreported.clear()


def check_no_loss_is_reported(world: World) -> None:
    with world.unless_ignored():
        findings = [] if world.may_report_loss else world.retry("run `health`", lambda: reported_losses(world))
        # The history does not follow the internal topics, whose unsynced records a power cut may really lose.
        if any("power cut" in effect for effect, count in world.effects.items() if count):
            findings = [finding for finding in findings if f'"{FINDING}:__' not in finding]
        if findings:
            raise Violation("false-alarm", findings[0])
