"""Steps that take nodes or disks away. Each starts on a healthy cluster, and brings everything back before it ends.

Only these steps may allow a loss, and only of records whose every copy they have taken away.
"""

from __future__ import annotations

import contextlib
import shutil
import signal
import time
from collections.abc import Callable
from pathlib import Path

from tests.harness.isolated.disks import Disk
from tests.harness.isolated.shell import run
from tests.harness.waits import holds_within

from . import online, survivors, wire
from .checks import read_as_client, stored_values
from .online import Step, meanwhile, write_to
from .oracle import Excuse, Expected, Violation
from .servers import Server
from .world import REMOTE_METADATA, World, data, disks_with, metadata_log

MOVE_THROTTLE = "replica.alter.log.dirs.io.max.bytes.per.second"
# Longer than any timer after which a broker could take the absence of a topic for its deletion.
LINGER_SECONDS = 65
# When a broker is fenced, the others sync the logs that they share with it. Until then, it may have more than they have.
FENCING_SYNC_SECONDS = 3


def halt(world: World, node: Server, how: str | None = None) -> None:
    """Stops or kills a node, and does not wait for the others to notice."""
    how = how or world.dice.choice(("stop", "stop", "kill"))
    world.last_halted = node
    # A controlled shutdown would wait for a quorum.
    if how == "stop" and world.has_quorum():
        world.stop(node)
        world.did("stop", f"node {node.id}")
    else:
        world.kill(node)
        world.did("kill", f"node {node.id}")


def take_down(world: World, node: Server, how: str | None = None) -> None:
    halt(world, node, how)
    if world.has_quorum() and world.running():
        online.wait_for_ejection(world, node, world.all_partitions())


def bring_up(world: World, *nodes: Server) -> None:
    world.say(f"start node {', '.join(str(node.id) for node in nodes)}")
    world.start(*nodes)


def _victim(world: World) -> tuple[Server, Disk]:
    """Chooses a log directory. A single broker has its internal topics in the first, so that one is spared."""
    node = world.dice.choice(world.brokers)
    return node, world.dice.choice(node.log_disks[len(world.brokers) == 1 :])


def _stored_on(world: World, node: Server, disk: Disk) -> list[Expected]:
    return [p for p in world.partitions() if node.id in p.replicas and disk in disks_with(node, p)]


def _only_on(world: World, node: Server, disk: Disk) -> list[Expected]:
    return [partition for partition in _stored_on(world, node, disk) if partition.replicas == [node.id]]


def allow_loss(world: World, partition: Expected, remaining: list[Server], is_evident: bool = True) -> None:
    """Allows the loss of the records that neither the bucket nor the files of the remaining replicas have."""
    allow_loss_from(world, partition, survivors.surviving_end(world, partition, remaining), is_evident)


def allow_loss_from(world: World, partition: Expected, since: int, is_evident: bool) -> None:
    """Allows a loss. It is evident if some broker or the controller can still tell that there were more records."""
    if is_evident and any(record.offset >= since for record in partition.required):
        world.unreported.append(partition)
    partition.allow_loss(since)


def elect_unclean(world: World, partition: Expected) -> bool:
    """Runs an unclean election unless the partition is served, and returns whether it ran one."""
    elections = world.effects["unclean election"]

    def is_served() -> None:
        if world.state(partition.key).leader < 0:
            done = world.tool("partitions", "elect", f"{partition.topic}:{partition.index}", "--unclean", "--yes")
            if done.returncode != 0:
                raise Violation("stuck", f"the unclean election for {partition} fails: {done.stdout}{done.stderr}")
            world.did("unclean election", str(partition))
            world.wait(f"{partition} has a leader", lambda: world.state(partition.key).leader > 0)
        # A leader may only just have found out that it cannot serve the partition.
        leader = world.leader(partition.key)
        if not world.awaits_remote_metadata(partition):
            wire.log_end(leader, partition.key)

    world.retry(f"give {partition} a leader", is_served)
    return world.effects["unclean election"] > elections


def _accept_loss(world: World, partitions: list[Expected]) -> None:
    """Gets partitions back into service after their only copy was taken away, as docs/broker/disks.md describes."""
    for partition in partitions:
        elect_unclean(world, partition)
        if not world.awaits_remote_metadata(partition):
            write_to(world, partition, world.dice.randint(1, 4))


def _fail(disk: Disk) -> None:
    """Fails a disk that will return with everything that was written to it."""
    run(["sync", "--file-system", disk.path])
    disk.fail()


def _discard(world: World, node: Server, disk: Disk) -> None:
    """Replaces a stopped node's disk with an empty one, or only removes it from `log.dirs` until `_add_disk`."""
    disk.wipe()
    if world.dice.random() < 0.5:
        world.format(node)
        world.did("replace a disk", f"{disk.name} of broker {node.id}")
    else:
        world.unlisted.add(disk)
        world.did("remove a disk from log.dirs", f"{disk.name} of broker {node.id}")


def _add_disk(world: World, node: Server) -> None:
    if world.unlisted:
        world.settle()
        take_down(world, node, "stop")
        world.format(node)
        world.say("add an empty disk")
        bring_up(world, node)


def _copy(world: World, directory: Path) -> Path:
    """Copies a directory with its attributes, and with the contents of linked partitions."""
    copy = world.home / "images" / f"copy-{next(world.numbers)}"
    run(["cp", "-a", "--dereference", directory, copy])
    return copy


def _hot_copy(world: World, node: Server, directory: Path) -> Path:
    """Copies a directory of a running node at one instant, as a snapshot of its volume would."""
    world.pause(node)
    copy = _copy(world, directory)
    node.signal(signal.SIGCONT)
    return copy


def _put_back(copy: Path, directory: Path) -> None:
    run(["rm", "-rf", directory])
    run(["cp", "-a", copy, directory])


def restart(world: World, node: Server | None = None, is_idle: bool = False) -> None:
    node = node or world.dice.choice(world.nodes)
    take_down(world, node)
    if world.has_quorum_without(node) and not is_idle:
        meanwhile(world, 0)
    bring_up(world, node)


def restart_all(world: World) -> None:
    if world.dice.random() < 0.6:
        world.stop_all()
        world.did("stop all")
    else:
        for node in world.nodes:
            node.signal(signal.SIGSTOP)
        for node in world.nodes:
            world.kill(node)
        world.did("kill all")
    bring_up(world, *world.nodes)


def crash_during_repair(world: World) -> None:
    """One broker is stopped cleanly, and the others crash later. It cannot have more records than they have."""
    absent = world.dice.choice(world.brokers)
    take_down(world, absent, "stop")
    world.linger(FENCING_SYNC_SECONDS)
    writable = world.available(world.all_partitions())
    for partition in world.available():
        write_to(world, partition, 2)

    others = world.running()
    for node in others:
        node.signal(signal.SIGSTOP)
    for node in others:
        halt(world, node, "kill")
    bring_up(world, *others)

    def check() -> None:
        for partition in writable:
            if (leader := world.state(partition.key).leader) < 0:
                raise Violation("needless-wait", f"{partition} has no leader while broker {absent.id} is stopped")
            # A broker's metadata can still name the leader from before the crash.
            wire.fetch(leader, partition.key, wire.log_end(leader, partition.key))

    with world.unless_ignored():
        world.retry("Fetch", check)
        world.did("leaders are elected without a stopped broker")
    bring_up(world, absent)


def drain_and_undo(world: World) -> None:
    """Drains a broker for maintenance, undoes that, and restarts."""
    if len(world.brokers) < 2:
        return
    node = world.dice.choice(world.brokers)
    # A large cluster writes that much metadata for the reassignments themselves.
    is_large = world.dice.random() < 0.7
    if is_large:
        online.churn_metadata(world)
    undo = online.drain(world, node)
    meanwhile(world, 0, 2)
    if is_large:
        online.churn_metadata(world)
    online.undo_drain(world, undo)
    online.maybe_churn(world)
    if world.dice.random() < 0.5:
        restart(world, node)
    else:
        restart_all(world)


def drain_while_down(world: World) -> None:
    """Drains a broker that is down, and undoes that before or after it returns."""
    candidates = [node for node in world.brokers if world.has_quorum_without(node)]
    if len(world.brokers) < 2 or not candidates:
        return
    node = world.dice.choice(candidates)
    take_down(world, node)
    undo = online.drain(world, node)
    with world.indented():
        online.delete_key(world)
    meanwhile(world, 0, 2)
    if world.dice.random() < 0.5:
        # Decision 11 tells operators that this can bring back the deleted keys of a compacted topic.
        online.undo_drain(world, [move for move in undo if not move[0].is_compacted], "undo while the broker is down")
        undo = [move for move in undo if move[0].is_compacted]
    bring_up(world, node)
    world.settle()
    online.undo_drain(world, undo)


def span_transaction(world: World) -> None:
    """Keeps a transaction open across other steps."""
    with online.open_transaction(world):
        steps: list[Step] = [restart, restart_all, meanwhile]
        world.dice.choice(steps)(world)
        world.settle()


def link_directory(world: World) -> None:
    """Moves a partition's directory to the metadata disk, and leaves a symbolic link."""
    if not (candidates := online.movable(world)):
        return
    node, partition, disk, _ = world.dice.choice(candidates)
    take_down(world, node)
    directory, target = data(disk) / str(partition), Path(node.disks[0].path, f"linked-{next(world.numbers)}")
    if not directory.is_symlink():
        run(["mv", directory, target])
        directory.symlink_to(target)
        run(["sync", "--file-system", target, disk.path])
        world.did("link a directory", f"{partition} of broker {node.id}")
    bring_up(world, node)


def fail_disk(world: World) -> None:
    """A disk fails and later returns. In between, the operator may give up the partitions that only it has."""
    node, disk = _victim(world)
    stored, only = _stored_on(world, node, disk), _only_on(world, node, disk)
    internal = [partition for partition in world.internal.values() if disk in disks_with(node, partition)]
    world.degraded.add(node.id)
    if stored and world.dice.random() < 0.5:
        _fail(disk)
        world.did("fail a disk", f"{disk.name} of broker {node.id}, with {', '.join(map(str, stored))}")
        # Without a write, the broker needs up to five seconds to notice.
        with contextlib.suppress(wire.Refused):
            pairs: list[wire.Pair] = [(b"probe", b"probe")]
            stored[0].unacknowledged.update(pairs)
            wire.produce(world.leader(stored[0].key), stored[0].key, pairs)
    else:
        take_down(world, node)
        _fail(disk)
        world.did("start without a disk", f"{disk.name} of broker {node.id}, with {', '.join(map(str, stored))}")
        bring_up(world, node)
    online.wait_for_ejection(world, node, [*stored, *internal])
    world.settle([partition for partition in world.partitions() if partition not in stored])
    given_up = [partition for partition in only if world.dice.random() < 0.7]
    if world.options.on_kafka:
        # Apache Kafka elects no replica whose disk has failed.
        given_up.clear()
    for partition in given_up:
        allow_loss(world, partition, [])
        partition.forget_trims()
    _accept_loss(world, given_up)
    meanwhile(world, 0, 2)
    take_down(world, node)
    disk.mount_again()
    world.degraded.clear()
    world.did("a failed disk returns")
    bring_up(world, node)


def replace_disk(world: World) -> None:
    node, disk = _victim(world)
    only = _only_on(world, node, disk)
    take_down(world, node)
    _discard(world, node, disk)
    for partition in only:
        allow_loss(world, partition, [])
        partition.forget_trims()
    bring_up(world, node)
    _accept_loss(world, only)
    _add_disk(world, node)


def restore_older_disk(world: World) -> None:
    node, disk = _victim(world)
    restore_older_copy(world, node, disk, lambda: meanwhile(world, 2, 4))


def restore_older_copy(world: World, node: Server, disk: Disk, work: Callable[[], object]) -> None:
    """A log directory comes back as a copy from before some work."""
    copy = _hot_copy(world, node, data(disk))
    world.say(f"copy {disk.name} of broker {node.id}")
    work()
    world.settle()
    only = _only_on(world, node, disk)
    take_down(world, node)
    _put_back(copy, data(disk))
    # A restored volume is a new mount. Decision 11 excludes a copy that replaces the files within one.
    disk.mount_again()
    world.has_damaged_files = True
    world.did("restore an older disk")
    for partition in only:
        # The checkpoints are as old as the segments, so nothing shows what came later.
        allow_loss(world, partition, [node], is_evident=False)
        partition.forget_trims()
    bring_up(world, node)
    _accept_loss(world, only)


def remove_directory(world: World) -> None:
    """A partition's directory disappears from a broker that was stopped cleanly, so its checkpoints remain."""
    if not (candidates := online.movable(world)):
        return
    node, partition, disk, _ = world.dice.choice(candidates)
    directory = data(disk) / str(partition)
    take_down(world, node, "stop")
    copy = _copy(world, directory)
    run(["rm", "-rf", directory])
    world.did("remove a directory", f"{partition} of broker {node.id}")
    if partition.replicas != [node.id]:
        bring_up(world, node)
        return
    in_copy = partition.required
    allow_loss(world, partition, [])
    bring_up(world, node)
    _accept_loss(world, [partition])
    # The bucket of a tiered partition would have segments of both logs.
    if world.topics[partition.topic].kind == "tiered" or world.dice.random() < 0.3:
        return
    with world.indented():
        online.delete_records(world, spared=partition)
    take_down(world, node)
    for other in disks_with(node, partition):
        run(["rm", "-rf", data(other) / str(partition)])
    _put_back(copy, directory)
    run(["sync", "--file-system", *(disk.path for disk in node.log_disks)])
    world.did("put a directory back", f"{partition} of broker {node.id}")
    partition.replace_log(in_copy)
    if partition in world.unreported:
        world.unreported.remove(partition)
    bring_up(world, node)


def interrupt_move(world: World) -> None:
    """Stops a broker during a move between its disks. The source may then be unavailable, or gone for good."""
    if not (candidates := online.movable(world)):
        return
    node, partition, source, target = world.dice.choice(candidates)
    write_to(world, partition, 10)

    def throttle(rate: int | None) -> None:
        world.retry("throttle", lambda: wire.set_configs(node.id, wire.BROKER, str(node.id), {MOVE_THROTTLE: rate}))

    def copied() -> set[bytes | None]:
        return stored_values(list(data(target).glob(f"{partition}.*-future")))

    throttle(500)
    online.start_move(world, node, partition.key, target)
    world.wait("the move has begun", lambda: copied() or disks_with(node, partition) == [target])
    world.say(f"start a throttled move of {partition} on broker {node.id} to {target.name}")
    can_lose_source = len(world.brokers) > 1 or source is node.log_disks[1]
    # With a minimum ISR of one, only the last broker to stop is known to have everything.
    can_stop_all = world.min_isr > 1
    fates = world.dice.choices(("intact", "unavailable", "gone"), (1, 1, 4 if can_stop_all else 1))
    fate = fates[0] if can_lose_source else "intact"
    if fate == "gone" and can_stop_all:
        world.stop_all()
        world.did("stop all")
    else:
        take_down(world, node)
    stopped = [other for other in world.nodes if not other.expected_up]
    # The cleaner may run on a copy that has become the log.
    kept = partition.latest().values() if partition.is_compacted else partition.required
    saved = copied() & {record.value for record in kept if record.value is not None}
    if not saved or disks_with(node, partition) != [source]:
        fate = "intact"
    else:
        world.did(f"interrupt a move, source {fate}")
    only = _only_on(world, node, source)
    if fate == "unavailable":
        _fail(source)
    elif fate == "gone":
        _discard(world, node, source)
    bring_up(world, *stopped)
    if fate != "intact" and partition in only:
        time.sleep(0.3)
        with world.unless_ignored():
            if missing := saved - stored_values([data(target), world.bucket]):
                raise Violation("destroyed", f"{len(missing)} records of {partition} are gone from the unfinished copy")
    throttle(None)
    if fate == "unavailable":
        # If the controller had just learned of the new directory, the copy has become the log and may lack its end.
        if partition in only and (data(target) / str(partition)).is_dir():
            partition.excuses.add(Excuse.UNFINISHED_MOVE)
        take_down(world, node, "stop")
        source.mount_again()
        bring_up(world, node)
    elif fate == "gone":
        for lost in only:
            allow_loss(world, lost, [])
            lost.forget_trims()
        _accept_loss(world, only)
        _add_disk(world, node)
    # The next step must know which disk has the replica.
    world.settle()
    world.wait("the move has ended", lambda: not any(any(data(d).glob("*-future")) for d in node.log_disks))


def elect_stale_replica(world: World, partition: Expected | None = None) -> None:
    """Elects a replica that has missed writes. The former leader then returns, and must discard them."""
    candidates = [node for node in world.brokers if node.id not in world.voters]
    if world.min_isr > 1 or len(candidates) < 2:
        return
    partition = partition or world.dice.choice(world.partitions())
    stale, current = world.dice.sample(candidates, 2)
    if set(partition.replicas) != {stale.id, current.id}:
        online.reassign_to(world, [(partition, [stale.id, current.id])], "reassign")
    take_down(world, stale)
    if world.topics[partition.topic].kind == "tiered":
        online.upload(world, partition)
    write_to(world, partition, 3)
    take_down(world, current, "stop")
    # If the remote metadata has a new leader, an upload's end that only the stopped broker has was never committed.
    absent = [current] if world.state((REMOTE_METADATA, 0)).leader > 0 else []
    allow_loss_from(world, partition, survivors.surviving_end(world, partition, [stale], absent), is_evident=True)
    bring_up(world, stale)
    _accept_loss(world, [partition])
    world.has_damaged_files = True
    world.did("elect a stale replica", f"broker {stale.id} for {partition}")
    bring_up(world, current)


def restore_older_metadata(world: World) -> None:
    """One node's metadata log comes back as an older copy, while the quorum has the current one."""
    if not (candidates := [node for node in world.nodes if world.has_quorum_without(node)]):
        return
    node = world.dice.choice(candidates)
    copy = _hot_copy(world, node, metadata_log(node))
    world.say(f"copy the metadata log of node {node.id}")
    meanwhile(world, 2, 4)
    world.settle()
    take_down(world, node)
    _put_back(copy, metadata_log(node))
    run(["sync", "--file-system", node.disks[0].path])
    world.did("restore a node's older metadata")
    bring_up(world, node)


def roll_back_metadata(world: World) -> None:
    """The whole cluster runs on older metadata that lacks a topic, until the operator puts the right one back."""
    if "late" in world.topics:
        return
    world.stop_all()
    older = [_copy(world, metadata_log(node)) for node in world.nodes]
    world.say("stop all, and copy their metadata logs")
    bring_up(world, *world.nodes)
    world.settle()
    with world.indented():
        topic = online.create_topic(world, "late", "tiered" if world.has_tiering else "plain")
        if world.has_tiering:
            write_to(world, topic.partitions[0], 10)
            holds_within(lambda: world.server.uploaded_segments(world.bucket, "late", 0), online.BACKGROUND_SECONDS)
    world.stop_all()
    current = [_copy(world, metadata_log(node)) for node in world.nodes]
    for node, copy in zip(world.nodes, older, strict=True):
        _put_back(copy, metadata_log(node))
    world.did("roll back the cluster's metadata")
    for partition in world.all_partitions():
        # Each disk then has the shutdown marker of a run that the right metadata lacks, as an older copy would.
        if len(partition.replicas) == 1:
            partition.excuses.add(Excuse.OLDER_METADATA)
    bring_up(world, *world.nodes)
    seconds = LINGER_SECONDS if world.has_tiering and world.dice.random() < 0.15 else 0.5
    world.say(f"wait {seconds} s")
    time.sleep(seconds)
    world.stop_all()
    for partition in topic.partitions:
        for node in map(world.node, partition.replicas):
            values = stored_values([world.bucket, *map(data, node.log_disks)])
            if missing := [record for record in partition.required if record.value not in values]:
                raise Violation(
                    "destroyed", f"broker {node.id} and the bucket lack {len(missing)} records of {partition}"
                )
            for stray in (path for disk in node.log_disks for path in data(disk).glob(f"{partition}.*-stray")):
                shutil.move(stray, stray.with_name(str(partition)))
    for node, copy in zip(world.nodes, current, strict=True):
        _put_back(copy, metadata_log(node))
        run(["sync", "--file-system", *(disk.path for disk in node.disks)])
    world.say("stop all, put the right metadata back, and rename the topic's stray directories")
    bring_up(world, *world.nodes)


def let_every_replica_lead(world: World) -> None:
    """Reads each partition from each of its replicas, which also covers their indexes and their view of the bucket."""
    for partition in world.all_partitions():
        leader = world.state(partition.key).leader
        for number in [number for number in partition.replicas if number != leader]:
            online.lead(world, partition, number)
            read_as_client(world, partition)


# These only stop or kill nodes.
HARMLESS_STEPS: dict[Step, int] = {
    restart: 2,
    restart_all: 2,
    drain_and_undo: 4,
    drain_while_down: 5,
    span_transaction: 2,
}
DAMAGING_STEPS: dict[Step, int] = {
    link_directory: 2,
    fail_disk: 4,
    replace_disk: 2,
    restore_older_disk: 3,
    remove_directory: 3,
    interrupt_move: 12,
    elect_stale_replica: 7,
    restore_older_metadata: 3,
    roll_back_metadata: 2,
}
