"""Steps in which the bucket and the replicas of a tiered topic have different records."""

from __future__ import annotations

import shutil

from tests.suites.chaos.segments import Record, batches

from . import online, outages, survivors, wire
from .online import Step
from .oracle import Expected, Violation, describe
from .outages import bring_up, take_down
from .servers import Server
from .world import World, disks_with

# Longer than a few rounds of `remote.log.manager.task.interval.ms`.
ROUNDS_SECONDS = 0.8


def _tiered(world: World) -> list[Expected]:
    return [partition for partition in world.partitions() if world.topics[partition.topic].kind == "tiered"]


def _choose_partition(world: World) -> Expected | None:
    if not _tiered(world):
        online.enable_tiering(world)
    return world.dice.choice(_tiered(world)) if _tiered(world) else None


def _set_local_retention(world: World, value: object) -> None:
    for topic in sorted({partition.topic for partition in _tiered(world)}):
        online.set_configs(world, topic, {"local.retention.ms": value})


def _copy_replica_again(world: World, partition: Expected) -> None:
    """Gives a partition a new replica, which may lack the uploaded segments that the others have, and may lead."""
    original = partition.replicas
    new = world.dice.choice([node.id for node in world.brokers if [node.id] != original])
    others = [number for number in original if number != new]
    if others != original:
        online.reassign_to(world, [(partition, others)], "reassign")
    online.reassign_to(world, [(partition, [*others, new])], "reassign")
    if world.dice.random() < 0.3:
        online.lead(world, partition, new)


def _keep_segments_on_disk(world: World, partition: Expected) -> None:
    """Stops local retention, so that the disks can be read, and gives a partition segments that are in both tiers."""
    _set_local_retention(world, None)
    world.say("stop local retention")
    online.upload(world, partition)
    if len(world.brokers) > 1 and world.dice.random() < 0.6:
        _copy_replica_again(world, partition)
    world.linger(ROUNDS_SECONDS)
    starts = {node.id: survivors.local_start(node, partition) for node in _replicas(world, partition)}
    world.say(f"the local segments of {partition} start at {starts}")
    world.effects["replicas keep different local segments"] += len(set(starts.values())) > 1


def _replicas(world: World, partition: Expected) -> list[Server]:
    return survivors.replicas_among(world.brokers, partition)


def _first_local_offset(world: World, partition: Expected) -> int:
    return min(survivors.local_start(node, partition) for node in _replicas(world, partition))


def _remote_records(world: World, partition: Expected) -> set[Record]:
    return survivors.records_of(survivors.in_bucket(world, partition)).intersection(partition.required)


def _wait_for_uploads(world: World, partition: Expected, records: set[Record]) -> None:
    """Waits until the bucket has these records again. Until then, some replica must keep them."""

    def destroyed() -> list[Record]:
        kept = [survivors.records_of(log) for log in survivors.copies(world, partition, world.brokers)]
        return sorted(records.difference(*kept), key=lambda record: record.offset)

    world.wait(f"{partition} is uploaded again", lambda: records <= _remote_records(world, partition) or destroyed())
    if gone := destroyed():
        raise Violation("destroyed", f"no replica and no object has {describe(gone)} of {partition} any more")
    world.effects["missing object uploaded again"] += bool(records)


def _recover(world: World, partition: Expected, missing: dict[Expected, set[Record]]) -> None:
    """Requires the brokers to repair the bucket, with or without local retention, and to upload new segments."""
    is_urgent = world.dice.random() < 0.7
    if is_urgent:
        _set_local_retention(world, 1)
        world.say("resume local retention")
    for other, records in missing.items():
        _wait_for_uploads(world, other, records.intersection(other.required))
    if not is_urgent:
        _set_local_retention(world, 1)
    first = online.upload(world, partition)
    world.wait(f"uploads of {partition} resume", lambda: first in _remote_records(world, partition))


def delete_objects(world: World) -> None:
    """Deletes some or all objects of segments that a replica still has, as a wrong lifecycle rule would."""
    if not (partition := _choose_partition(world)):
        return
    _keep_segments_on_disk(world, partition)
    uploaded, start = _remote_records(world, partition), _first_local_offset(world, partition)
    segments = sorted(world.server.uploaded_segments(world.bucket, partition.topic, partition.index))
    local = [path for path in segments if all(batch.first >= start for batch in batches(path.read_bytes()))]
    for segment in world.dice.sample(local, min(len(local), world.dice.randint(1, 3))):
        objects = sorted(segment.parent.glob(f"{segment.stem}.*"))
        deleted = objects if world.dice.random() < 0.6 else [world.dice.choice(objects)]
        for path in deleted:
            path.unlink()
        world.did("delete objects", f"{segment.stem} of {partition}: {' '.join(path.suffix for path in deleted)}")
    if world.dice.random() < 0.3:
        outages.restart(world, world.dice.choice(_replicas(world, partition)), is_idle=True)
    _recover(world, partition, {partition: uploaded})


def lose_bucket(world: World) -> None:
    """Empties the bucket. The operator trims each partition to the first offset that a replica has."""
    if not (partition := _choose_partition(world)):
        return
    _keep_segments_on_disk(world, partition)
    is_stopped = world.dice.random() < 0.5
    if is_stopped:
        world.stop_all()
    uploaded = {other: _remote_records(world, other) for other in _tiered(world)}
    for directory in world.bucket.iterdir():
        # An upload may be writing to the directory.
        shutil.rmtree(directory, ignore_errors=not is_stopped)
    world.did("lose the bucket", "while all nodes are stopped" if is_stopped else "")
    starts = {other: _first_local_offset(world, other) for other in uploaded}
    if is_stopped:
        bring_up(world, *world.nodes)
        world.settle()
    for other, start in starts.items():
        if start > other.start:
            online.trim(world, other, start)
    _recover(world, partition, uploaded)


def _follow_new_start(world: World, partition: Expected, max_start: int) -> None:
    """Waits until the log starts on its leader's disk. It must keep the records from `max_start` on."""

    def new_start() -> int:
        leader = world.node(world.leader(partition.key))
        local_start = survivors.local_start(leader, partition)
        if (start := wire.log_start(leader.id, partition.key)) < local_start:
            raise Violation("stuck", f"{partition} starts at {start}, but its leader's segments at {local_start}")
        return start

    partition.trim(min(world.retry("ListOffsets", new_start), max_start))


def _wait_until_complete(world: World, partition: Expected) -> None:
    def check() -> None:
        start = wire.log_start(world.leader(partition.key), partition.key)
        for node in _replicas(world, partition):
            first = max(survivors.local_start(node, partition), wire.log_start(node.id, partition.key))
            if first != start:
                raise Violation("stuck", f"{partition} starts at {start}, but its replica on {node.id} at {first}")

    world.retry("all replicas are complete", check)


def disable_tiering(world: World) -> None:
    """Switches tiering off, which deletes the remote part. A follower may miss that, or the leader may restart."""
    if not (chosen := _choose_partition(world)):
        return
    _keep_segments_on_disk(world, chosen)
    topic = world.topics[chosen.topic]
    leaders = {partition: world.node(world.leader(partition.key)) for partition in topic.partitions}
    starts = {p: survivors.local_start(leader, p) for p, leader in leaders.items()}
    latest_starts = {p: max(survivors.local_start(node, p) for node in _replicas(world, p)) for p in leaders}
    # As the manual says, a follower cannot leave the ISR to copy the log again before metadata.version 3.7-IV2.
    starts_differ = any(_first_local_offset(world, p) != latest for p, latest in latest_starts.items())
    if starts_differ and not world.options.levels.tracks_log_dirs:
        _set_local_retention(world, 1)
        return

    followers = [n for n in _replicas(world, chosen) if n not in leaders.values() and world.has_quorum_without(n)]
    absent = world.dice.choice(followers) if followers and world.dice.random() < 0.3 else None
    if absent:
        take_down(world, absent)
    online.set_configs(world, topic.name, {"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
    topic.kind = "plain"
    world.did("disable tiering", topic.name)
    for partition, start in starts.items():
        _follow_new_start(world, partition, start)
    if absent:
        bring_up(world, absent)
    elif world.dice.random() < 0.3:
        outages.restart(world, leaders[chosen], is_idle=True)
        # As the manual says, a follower that is elected this early starts the log at its own first segment.
        for partition in topic.partitions:
            if leaders[partition] is leaders[chosen]:
                partition.forget_trims()
                _follow_new_start(world, partition, latest_starts[partition])
    for partition in topic.partitions:
        _wait_until_complete(world, partition)
    if world.dice.random() < 0.5:
        world.settle()
        outages.restart(world, world.node(world.leader(chosen.key)), is_idle=True)

    def check_bucket_is_empty() -> None:
        if any(world.server.uploaded_segments(world.bucket, *partition.key) for partition in topic.partitions):
            raise Violation("leftover", f"the bucket keeps segments of {topic.name}, which is no longer tiered")

    with world.unless_ignored():
        world.retry("list the bucket", check_bucket_is_empty)
    _set_local_retention(world, 1)


def restore_disk_behind_bucket(world: World) -> None:
    """The only replica's disk comes back as a copy from before some uploads."""
    if not (partition := _choose_partition(world)):
        return
    node = world.node(partition.replicas[0])
    if partition.replicas != [node.id]:
        online.reassign_to(world, [(partition, [node.id])], "reassign")
    # A single broker has its internal topics on the first disk.
    disk = node.log_disks[1]
    if disks_with(node, partition) != [disk]:
        online.move_to(world, node, partition.key, disk)
    outages.restore_older_copy(world, node, disk, lambda: online.upload(world, partition))
    world.did("restore a disk from before an upload", str(partition))


def elect_replica_behind_bucket(world: World) -> None:
    if partition := _choose_partition(world):
        outages.elect_stale_replica(world, partition)


STEPS: dict[Step, int] = {
    delete_objects: 16,
    lose_bucket: 14,
    disable_tiering: 18,
    restore_disk_behind_bucket: 10,
    elect_replica_behind_bucket: 10,
}
