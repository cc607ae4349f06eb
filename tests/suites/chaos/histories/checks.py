"""Compares the leaders, every replica's files, the bucket and `health` with the oracle."""

from __future__ import annotations

import contextlib
import functools
import json
import math
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.suites.chaos.segments import CorruptBatch, Record, batches, committed, read_log

from . import wire
from .oracle import BUSY_GROUP, COLD_GROUP, Excuse, Expected, Violation, describe
from .servers import Server
from .world import OFFSETS, REMOTE_METADATA, TRANSACTIONS, Topic, World, data, disks_with, metadata_log

FINDING = "records-lost"
LOSS_EXCUSES = (Excuse.ELECTION_AFTER_DAMAGE, Excuse.UNFINISHED_MOVE, Excuse.OLDER_METADATA)
# The kinds of finding that the test's own clients and assignments cause, or the load of the machine.
EXPLAINED_FINDINGS = re.compile(
    "group-.*|unread-.*|high-lag|fewer-replicas|leader-imbalance|under-min-isr|slow-requests|isr-flapping|uploads-slow"
)


def read_leader(world: World, partition: Expected, may_be_short: bool = False) -> tuple[int, int, list[Record]]:
    """Returns the leader, its log start offset, and what it serves to a `read_committed` consumer."""
    leader = world.leader(partition.key)
    position = start = wire.log_start(leader, partition.key)
    # Doubted records can only be decided once the leader has committed all that it has.
    end = wire.log_end(leader, partition.key) if partition.doubted or may_be_short else 0
    records: list[Record] = []
    empty_responses = 0
    while True:
        fetched = wire.fetch(leader, partition.key, position)
        records += fetched.records
        if fetched.last_stable < fetched.high_watermark:
            raise Violation("stuck", f"a transaction stays open in {partition} at offset {fetched.last_stable}")
        if fetched.high_watermark < end:
            raise Violation("stuck", f"the high watermark of {partition} stays at {fetched.high_watermark}, not {end}")
        if fetched.next >= fetched.high_watermark:
            break
        # A remote read goes on in the background, and a later fetch gets its result.
        empty_responses = empty_responses + 1 if fetched.next == position else 0
        if empty_responses > 20:
            raise Violation("stuck", f"broker {leader} returns nothing for {partition} at offset {position}")
        position = fetched.next
    if fetched.high_watermark < partition.end and not may_be_short:
        text = f"{partition} ends at {fetched.high_watermark} on leader {leader}, but {partition.end} was acknowledged"
        raise Violation("lost-record", text)
    return leader, start, records


def check_leader(world: World, partition: Expected) -> int:
    """Checks the first complete read, so that a wrong one cannot heal unseen. Returns the log start offset."""
    leader, start, served = world.retry(f"read {partition}", lambda: read_leader(world, partition))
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
    for path in world.server.uploaded_segments(world.bucket, partition.topic, partition.index):
        with contextlib.suppress(FileNotFoundError):
            segment = path.read_bytes()
            found.append([record for batch in batches(segment) for record in batch.records()])
    return found


def check_replica(world: World, partition: Expected, node: Server, leader_start: int) -> None:
    where = f"in the files of broker {node.id}"
    if (start := wire.log_start(node.id, partition.key)) < partition.start and not partition.has_lost:
        raise Violation("undone-deletion", f"{partition} starts at {start} on broker {node.id}, not {partition.start}")
    try:
        # A replica without records needs no directory.
        logs = [read_log(data(disk) / str(partition)) for disk in disks_with(node, partition)] or [[]]
    except CorruptBatch as error:
        raise Violation("corrupt-record", str(error)) from None
    if len(logs) > 1:
        raise Violation("leftover", f"broker {node.id} has two live directories of {partition}")
    local = [record for record in committed(logs[0]) if record.offset >= max(start, leader_start)]
    partition.check_allowed(local, where)
    local_start = logs[0][0].first if logs[0] else math.inf
    remote = [record for segment in remote_segments(world, partition) for record in segment]
    partition.check_present([*(record for record in remote if record.offset < local_start), *local], where)
    if partition.is_compacted:
        partition.check_keys(local, where)


def check_directories(world: World, node: Server) -> None:
    """Requires that a broker has no live directory of a partition that is not assigned to it."""
    assigned = {str(partition) for partition in world.partitions() if node.id in partition.replicas}
    for disk in node.log_disks:
        for name in os.listdir(data(disk)):
            if re.fullmatch(r"[a-z]+-\d+", name) and name not in assigned:
                raise Violation("leftover", f"broker {node.id} keeps {name}, which is not assigned to it")


def check_retry_is_recognized(world: World, partition: Expected) -> None:
    """Sends the idempotent producer's last batch again, as if its response had been lost."""
    producer = partition.producer
    # A replica that was copied after a trim knows nothing of the producers before it.
    if not producer or not producer.last_batch or producer.last_batch[0].offset < partition.start:
        return
    original = producer.last_batch[0].offset
    pairs = [(record.key or b"", record.value) for record in producer.last_batch]
    sender = wire.Producer(None, producer.id, producer.epoch)

    def resend() -> int:
        try:
            return wire.produce(
                world.leader(partition.key), partition.key, pairs, sender, producer.sequence - len(pairs)
            )
        except wire.Refused as refusal:
            if refusal.code == wire.DUPLICATE_SEQUENCE:
                return original
            raise

    if (offset := world.retry(f"resend a batch to {partition}", resend)) != original:
        raise Violation("broken-producer", f"{partition} has appended the batch at offset {original} again at {offset}")
    world.effects["retry checked"] += 1


def check_group_offsets(world: World) -> None:
    for group in (BUSY_GROUP, COLD_GROUP):
        fetch = functools.partial(wire.committed_offsets, world.any_broker(), group)
        offsets = world.retry(f"fetch the offsets of group {group}", fetch)
        for partition in world.partitions():
            if commits := partition.commits.get(group):
                commits.check(offsets.get(partition.key, -1), f"the offset of group {group} in {partition}")
                world.effects["group offset checked"] += 1


def check_transactional_id(world: World) -> None:
    """Requires that the coordinator remembers a transactional ID, so that it fences the previous instance."""
    earlier = world.transactional_producer
    now = world.retry("InitProducerId", lambda: wire.init_producer(world.any_broker(), "restarted"))
    if earlier and (now.id != earlier.id or now.epoch <= earlier.epoch):
        raise Violation("broken-producer", f"InitProducerId returns {now} after {earlier}")
    world.transactional_producer = now


def read_as_client(world: World, partition: Expected) -> None:
    """Makes the leader read its whole log, and checks the result. Only its coordinator reads a coordinator's log."""
    if partition.topic == OFFSETS:
        check_group_offsets(world)
    elif partition.topic == TRANSACTIONS:
        check_transactional_id(world)
    elif partition.topic == REMOTE_METADATA:
        world.retry(f"read {partition}", lambda: read_leader(world, partition))
    else:
        check_leader(world, partition)


def check_everything(world: World) -> None:
    """Runs after each step, when all nodes and disks are back."""
    world.settle()
    for partition in world.partitions():
        start = check_leader(world, partition)
        for number in partition.replicas:
            check = functools.partial(check_replica, world, partition, world.node(number), start)
            with world.unless_ignored():
                world.retry(f"check {partition} on broker {number}", check)
            world.effects["replica checked"] += 1
        check_retry_is_recognized(world, partition)
    check_group_offsets(world)
    check_transactional_id(world)
    for node in world.brokers:
        with world.unless_ignored():
            world.retry("list the directories", functools.partial(check_directories, world, node))
    for node in world.nodes:
        if panics := node.panics():
            raise Violation("crash", f"node {node.id}: {panics[0]}")


def segment_files(root: Path) -> Iterator[tuple[Path, bytes]]:
    """Returns the segments that are live, moving or set aside. Those that wait for their removal are left out."""
    for folder, children, names in os.walk(root):
        children[:] = [name for name in children if not name.endswith("-delete") and not name.startswith("__")]
        for path in (Path(folder, name) for name in names if name.endswith(".log")):
            with contextlib.suppress(FileNotFoundError):
                yield path, path.read_bytes()


def intact_records(segment: bytes) -> Iterator[Record]:
    """Returns the records before the first corrupt batch."""
    with contextlib.suppress(CorruptBatch):
        for batch in batches(segment):
            yield from batch.records()


def stored_values(roots: list[Path]) -> set[bytes | None]:
    """Returns the values that an operator could still recover from these directories."""
    return {record.value for root in roots for _, segment in segment_files(root) for record in intact_records(segment)}


def check_erased(world: World, topic: Topic, roots: list[Path]) -> None:
    """Requires a deleted topic to disappear, including what was set aside."""

    def check() -> None:
        for root in roots:
            for path, segment in segment_files(root):
                # Apache Kafka keeps stray logs until an operator removes them.
                is_exempt = world.options.on_kafka and path.parent.name.endswith("-stray")
                if topic.stamp in segment and not is_exempt:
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


def findings(world: World) -> list[dict[str, Any]]:
    """Returns the findings of `health`."""
    done = world.tool("health", "--sample", "0", "-o", "json")
    try:
        return [finding for check in json.loads(done.stdout)["data"] for finding in check.get("findings", [])]
    except (ValueError, KeyError):
        raise Violation("stuck", f"`health` exits with {done.returncode}: {done.stderr.strip()}") from None


def _check_losses_are_reported(world: World, log_sizes: dict[int, int]) -> None:
    """Requires a finding, and an error in a broker's log after the given positions, for each loss of the last step."""

    def check(partition: Expected) -> None:
        if not any(found["id"] == f"{FINDING}:{partition}" and found["level"] == "fail" for found in findings(world)):
            raise Violation("silent-loss", f"`health` has no failing finding {FINDING} for {partition}")
        logs = "".join(node.log_since(log_sizes.get(node.id, 0)) for node in world.brokers)
        if not re.search(rf"ERROR.*\b{partition}\b", logs):
            raise Violation("silent-loss", f"no broker logs an error for {partition}")

    for partition in world.unreported:
        if partition in world.partitions():
            with world.unless_ignored():
                world.retry("run `health`", functools.partial(check, partition))
            world.effects["loss report checked"] += 1
    world.unreported.clear()


def _lasting_findings(world: World) -> list[dict[str, Any]]:
    """Waits until all findings that describe a recovery have ended. Returns those that last for days."""
    found = [finding for finding in findings(world) if not EXPLAINED_FINDINGS.fullmatch(finding["id"].split(":")[0])]
    if world.dead and not world.has_dynamic_quorum:
        # A voter cannot be removed from a static quorum.
        found = [finding for finding in found if finding["id"] != "quorum-degraded"]
    if passing := [finding for finding in found if not finding["id"].startswith((FINDING, "records-set-aside"))]:
        raise Violation("stuck", f"`health` keeps reporting {json.dumps(passing[0])}")
    return found


def _fell_behind_snapshot(world: World, broker: int) -> bool:
    """Returns whether this outage killed a broker, and another voter has a snapshot of metadata that it lacked then.

    A snapshot does not show whether the elections before it were clean.
    """
    if broker not in world.killed_at:
        return False
    voters = [world.node(number) for number in world.voters if number != broker]
    snapshots = [path for voter in voters for path in metadata_log(voter).glob("*-*.checkpoint")]
    return any(int(path.name.split("-")[0]) > world.killed_at[broker] for path in snapshots)


def _excuse_for_loss(partition: Expected | None) -> Excuse | None:
    return next((excuse for excuse in LOSS_EXCUSES if partition and excuse in partition.excuses), None)


def _excuse_for_set_aside(world: World, partition: Expected | None, finding: dict[str, Any]) -> Excuse | None:
    if world.has_damaged_files:
        return Excuse.DAMAGED_FILES
    if partition is None:
        return None
    if Excuse.ALL_REPLICAS_KILLED in partition.excuses:
        return Excuse.ALL_REPLICAS_KILLED
    broker = int(finding["id"].split(":")[1])
    if broker not in partition.killed_while_ahead:
        return None
    if Excuse.ALL_REPLICAS_STOPPED in partition.excuses:
        return Excuse.ALL_REPLICAS_STOPPED
    if _fell_behind_snapshot(world, broker):
        return Excuse.MISSED_METADATA
    return None


def _check_new_finding(world: World, finding: dict[str, Any]) -> None:
    """Requires a real loss, or an excuse from the current outage."""
    key = (finding["evidence"]["topic"], finding["evidence"]["partition"])
    partition = next((partition for partition in world.all_partitions() if partition.key == key), None)
    is_loss = finding["id"].startswith(FINDING)
    if is_loss and partition and partition.has_lost:
        return

    excuse = _excuse_for_loss(partition) if is_loss else _excuse_for_set_aside(world, partition, finding)
    if excuse is None:
        raise Violation("false-alarm" if is_loss else "needless-warning", json.dumps(finding))
    world.did(excuse.value, f"{key[0]}-{key[1]}")


def check_health(world: World, log_sizes: dict[int, int]) -> None:
    """Requires that `health` reports each real loss and nothing else. Apache Kafka has no reports of that kind."""
    if world.options.on_kafka:
        return
    _check_losses_are_reported(world, log_sizes)
    for finding in world.retry("run `health`", lambda: _lasting_findings(world)):
        # Every new entry makes a finding expire later.
        expires_ms = finding["evidence"].get("expires_ms") or 0
        if expires_ms > world.accepted_findings.get(finding["id"], -1):
            with world.unless_ignored():
                _check_new_finding(world, finding)
            world.accepted_findings[finding["id"]] = expires_ms
