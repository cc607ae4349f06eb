"""All nodes lose power at once, and start again in any order.

By default, every in-sync replica must have every acknowledged record, and any of them must lead without the others.

The oracle also reads the disks and the bucket before the start. An acknowledged record that a returning replica or
the bucket has must be served. A replica that returns after the cluster went on without it must set its own aside.
"""

from __future__ import annotations

import functools
import itertools
import signal
from dataclasses import dataclass, field
from pathlib import Path

from tests.harness.isolated.shell import run
from tests.suites.chaos.segments import HEADER, Record, batches, committed

from . import checks, incidents, online, survivors, transactions
from .online import Step
from .oracle import BUSY_GROUP, Commits, Expected, Violation, describe
from .outages import bring_up, elect_unclean, halt, take_down
from .servers import Server
from .world import OFFSETS, World, data

# The value of `unclean.recovery.timeout.ms` in a start that lets it expire. The others have the default.
SHORT_RECOVERY_TIMEOUT_MS = 6000
UNCLEAN_ELECTION = "unclean.leader.election.enable"
# How the wait for an absent broker can end.
ENDINGS = {
    "return": "it returns",
    "election": "the operator elects the others",
    "timeout": "it times out",
    "config": "its session expires",
}
NO_OUTAGE = "in-sync replicas lead without a node that never returns"
# What the run's report counts, besides the steps.
ACKNOWLEDGED = "records acknowledged just before a power cut"
UNAVOIDABLE = "records that no disk had which returned in time"
AVOIDABLE = "records lost that such a disk or the bucket still had"
AVOIDABLE_BY_DEFAULT = f"of those, lost with {UNCLEAN_ELECTION}=false"
LOSSY_CUTS = "power cuts that lost such a record or offset commit"
TALLY = (ACKNOWLEDGED, UNAVOIDABLE, AVOIDABLE, AVOIDABLE_BY_DEFAULT, LOSSY_CUTS)


@dataclass
class PowerCut:
    focus: Expected
    workload: transactions.Workload
    has_unclean_election: bool
    # The end of each partition when all its replicas were synced. Only later records may be lost.
    synced_ends: dict[Expected, int] = field(default_factory=dict)
    # The offsets that the busy group has committed for the focus. The first one is synced.
    commits: list[int] = field(default_factory=list)
    # The brokers that ran until the cut, and the partitions that accepted writes on them.
    running: list[Server] = field(default_factory=list)
    writable: list[Expected] = field(default_factory=list)
    # The ISR of each partition at the time of the cut.
    isrs: dict[Expected, set[int]] = field(default_factory=dict)
    # The acknowledged records that only the absent broker has.
    left_behind: dict[Expected, list[Record]] = field(default_factory=dict)


def _sync(*nodes: Server) -> None:
    """Writes the page cache back, as the kernel may at any time."""
    run(["sync", "--file-system", *(disk.path for node in nodes for disk in node.log_disks)])


def _end(partition: Expected) -> int:
    return max([partition.end, *(record.offset + 1 for record in partition.required[-1:])])


def _set_unclean_election(world: World, value: str | None) -> None:
    for topic in dict.fromkeys(partition.topic for partition in world.all_partitions()):
        online.set_configs(world, topic, {UNCLEAN_ELECTION: value})


def _prepare(world: World) -> PowerCut:
    """Syncs the earlier steps of the history, so that the oracle knows from which offsets on records may be lost."""
    focus = world.topics[incidents.choose_topic(world, 3)].partitions[0]
    cut = PowerCut(focus, transactions.Workload(world), has_unclean_election=world.dice.random() < 0.25)
    if cut.has_unclean_election:
        _set_unclean_election(world, "true")
        world.say(f"set {UNCLEAN_ELECTION}=true")
    cut.commits.append(online.commit(world, BUSY_GROUP, focus))
    if world.is_synced:
        online.delete_key(world)
        online.offload(world)
        # Each of these syncs also commits the renames and removals on its disk.
        online.write(world)
    else:
        _sync(*world.brokers)
    cut.synced_ends = {partition: _end(partition) for partition in world.partitions()}
    return cut


def _leave_a_replica_behind(world: World, focus: Expected) -> None:
    """Takes a broker down before the cut. If it crashes as the leader, its log is longer and has an older epoch."""
    candidates = [node for node in survivors.replicas_among(world.brokers, focus) if world.has_quorum_without(node)]
    if len(world.brokers) < 2 or not candidates:
        return
    if world.node(world.leader(focus.key)) in candidates and world.dice.random() < 0.5:
        incidents.crash_leader(world, focus)
        _sync(*world.down())
    else:
        take_down(world, world.dice.choice(candidates))
    incidents.converge(world)


def _write_tails(world: World, cut: PowerCut) -> None:
    """Writes in rounds. Another unsynced broker is synced after each, so that every replica keeps a different tail."""
    cut.running, cut.writable = world.running(), world.available(world.all_partitions())
    partitions = [partition for partition in cut.writable if partition.topic in world.topics]
    order: list[Server | None] = [*world.dice.sample(cut.running, len(cut.running))]
    for node in [*order, None] if world.dice.random() < 0.5 else order:
        if world.dice.random() < 0.2:
            incidents.change_leader(world, cut.focus)
        for partition in partitions:
            online.write_new_keys(world, partition, world.dice.randint(1, 2))
        if world.internal[OFFSETS] in cut.writable:
            cut.commits.append(online.commit(world, BUSY_GROUP, cut.focus))
        cut.workload.work()
        if node and not world.is_synced:
            _sync(node)
    tiered = [partition for partition in partitions if world.topics[partition.topic].kind == "tiered"]
    if tiered and world.dice.random() < 0.4:
        online.upload(world, world.dice.choice(tiered))


def _lengthen_one_log(world: World, cut: PowerCut) -> Server | None:
    """Sometimes gives one replica of the focus four more batches than the others, and returns its broker."""
    replicas = survivors.replicas_among(cut.running, cut.focus)
    if world.is_synced or world.options.on_kafka or len(replicas) < 2 or cut.focus not in cut.writable:
        return None
    if world.dice.random() < 0.3:
        return None

    # The batches are small, because a segment that closes is synced on every replica.
    stamp = world.topics[cut.focus.topic].stamp
    for _ in range(4):
        online.append(world, cut.focus, [(b"once-%d" % next(world.numbers), stamp)])
    longest = world.dice.choice(replicas)
    _sync(longest)
    return longest


def _recovery_point(log_dir: Path, partition: Expected) -> int:
    checkpoint = log_dir / "recovery-point-offset-checkpoint"
    lines = checkpoint.read_text().splitlines() if checkpoint.exists() else []
    prefix = f"{partition.topic} {partition.index} "
    return next((int(line.removeprefix(prefix)) for line in lines if line.startswith(prefix)), 0)


def _damage_longest_log(world: World, partition: Expected, longest: Server) -> bool:
    """Flips a bit in the last batch but one, if the log is still the longest without these two. Returns whether it did."""
    path = max(survivors.segment_paths(longest, partition), key=lambda path: path.name)
    segment = bytearray(path.read_bytes())
    before_last = list(batches(bytes(segment)))[:-1]
    if not before_last:
        return False

    offset = before_last[-1].first
    others = [node for node in world.brokers if node is not longest]
    if offset <= survivors.surviving_end(world, partition, others):
        return False
    # A start does not scan what the broker has synced. Damage to the only copy of that needs the runbook.
    if offset < _recovery_point(path.parent.parent, partition):
        return False

    last_byte = sum(HEADER.size + len(batch.body) for batch in before_last) - 1
    segment[last_byte] ^= 1
    with open(path, "r+b") as file:
        file.write(segment)
    world.did("flip a bit in the longest log", f"offset {offset} of {partition} on broker {longest.id}")
    return True


def _switch_off(world: World) -> None:
    for node in world.nodes:
        node.signal(signal.SIGSTOP)
    for node in world.nodes:
        for disk in node.disks:
            disk.fail()
        node.kill()
        for disk in node.disks:
            disk.reboot()
    world.stopped_cleanly.clear()
    world.did("power cut of all")


def _check_synced_records(world: World, cut: PowerCut, partition: Expected) -> None:
    for node in survivors.replicas_among(world.brokers, partition):
        synced_end = _end(partition) if world.is_synced and node in cut.running else cut.synced_ends[partition]
        missing = partition.missing(committed(survivors.copies(world, partition, [node])[0]))
        if lost := [record for record in missing if record.offset < synced_end]:
            raise Violation("lost-record", f"{partition} lacks the synced {describe(lost)} on broker {node.id}")


def _read_records(world: World, cut: PowerCut, partition: Expected, returning: list[Server]) -> None:
    """Allows the loss of the records that no returning replica has. Without one, the partition waits for the others."""
    replicas = survivors.replicas_among(world.brokers, partition)
    absent = [node for node in world.brokers if node not in returning]
    returning = survivors.replicas_among(returning, partition) or replicas
    synced_end = cut.synced_ends[partition]
    ends = {node.id: max(synced_end, survivors.surviving_end(world, partition, [node], absent)) for node in replicas}
    end = max(ends[node.id] for node in returning)
    world.say(f"{partition} was acknowledged up to {_end(partition)}, and ends at {ends}")
    world.effects["replicas keep different tails"] += len(set(ends.values())) > 1
    world.effects[ACKNOWLEDGED] += sum(record.offset >= synced_end for record in partition.required)
    if lost := [record for record in partition.required if record.offset >= end]:
        world.effects[UNAVOIDABLE] += len(lost)
        cut.left_behind[partition] = [record for record in lost if record.offset < max(ends.values())]
        partition.allow_loss(end)
        # A leader that crashed before the cut may lead again, with the records that its successor had discarded.
        unreplicated = {record for node in returning for record in committed(survivors.on_disk(node, partition))}
        partition.doubted += [record for record in unreplicated & partition.discarded if record.offset >= end]


def _read_commits(world: World, cut: PowerCut, returning: list[Server]) -> None:
    """Requires the latest offset commit that a returning replica has."""
    offsets = world.internal[OFFSETS]
    kept = len(cut.commits) if world.is_synced else 1
    for node in survivors.replicas_among(returning, offsets):
        # The value of a commit starts with its version and its offset.
        records = committed(survivors.on_disk(node, offsets))
        values = [record.value for record in records if record.value and BUSY_GROUP.encode() in (record.key or b"")]
        stored = {int.from_bytes(value[2:10], "big") for value in values}
        kept = max(kept, 1 + len(list(itertools.takewhile(stored.__contains__, cut.commits[1:]))))
    cut.focus.commits[BUSY_GROUP] = Commits(cut.commits[kept - 1], set(cut.commits[kept:]))
    if kept < len(cut.commits):
        offsets.allow_loss()


def _read_disks(world: World, cut: PowerCut, returning: list[Server]) -> None:
    with world.indented():
        for partition in world.partitions():
            _check_synced_records(world, cut, partition)
            _read_records(world, cut, partition, returning)
    _read_commits(world, cut, returning)


def _start_in_any_order(world: World, cut: PowerCut, nodes: list[Server]) -> None:
    """Starts nodes together or one after another. One of them may crash again before the last has started."""
    order = world.dice.sample(nodes, len(nodes))
    # The manual states that an automatic unclean election does not wait for a broker that is down.
    if cut.has_unclean_election or world.dice.random() < 0.2:
        bring_up(world, *order)
        return
    for node in order:
        if (started := [other for other in order if other.expected_up]) and world.dice.random() < 0.15:
            crashing = world.dice.choice(started)
            halt(world, crashing, "kill")
            bring_up(world, crashing)
        bring_up(world, node)
        world.linger(world.dice.choice((0, 0, 0.5)))
    world.effects["start one after another"] += len(order) > 1


def _choose_absent(world: World, cut: PowerCut, probability: float) -> Server | None:
    """Chooses a broker that the quorum can spare, and that was not the only one to run until the cut."""
    candidates = [node for node in world.brokers if node.id not in world.voters or len(world.voters) == 3]
    # The harder case: a synced cluster must spare a broker that was in sync, and an unsynced one waits for any.
    weights = {node: 2 if (node in cut.running) == world.is_synced else 1 for node in candidates}
    weights = {node: weight for node, weight in weights.items() if cut.running != [node]}
    return world.choose(weights) if weights and world.dice.random() < probability else None


def _wait_for_leaders(world: World, partitions: list[Expected]) -> None:
    for partition in partitions:
        world.retry("Metadata", functools.partial(world.leader, partition.key))


def _check_in_sync_replicas_lead(world: World, cut: PowerCut, absent: Server) -> bool:
    """Requires a leader wherever an in-sync replica has returned. Returns whether one did without an in-sync broker."""
    partitions = [partition for partition, isr in cut.isrs.items() if isr - {absent.id}]

    def check() -> None:
        states = world.states()
        if offline := [partition for partition in partitions if states[partition.key].leader in (-1, absent.id)]:
            text = f"{offline[0]} waits for broker {absent.id}, although its ISR was {sorted(cut.isrs[offline[0]])}"
            raise Violation("needless-wait", text)

    with world.unless_ignored():
        world.retry("Metadata", check)
        return any(absent.id in cut.isrs[partition] for partition in partitions)
    return False


def _check_wait_is_reported(world: World, partitions: list[Expected]) -> None:
    def check() -> None:
        done = world.tool("health", "--sample", "0")
        if offline := [partition for partition in partitions if world.state(partition.key).leader < 0]:
            if done.returncode == 0 or "--unclean" not in done.stdout:
                text = f"{offline[0]} has no leader, but `health` names no command that elects one:\n{done.stdout}"
                raise Violation("silent-wait", text)
            world.effects["wait for a replica reported"] += 1

    if not world.options.on_kafka:
        with world.unless_ignored():
            world.retry("run `health`", check)


def _start_without(world: World, cut: PowerCut, absent: Server, is_dead: bool) -> None:
    """Starts all other nodes. The absent broker returns in time or late, unless it is dead."""
    others = [node for node in world.nodes if node is not absent]
    # No timeout ends the wait for a broker that was in sync, and synced replicas need none for another.
    may_time_out = not world.is_synced and absent not in cut.running
    endings = {"return": 0 if is_dead else 3, "election": 4, "timeout": 7 if may_time_out else 0}
    ending = "config" if cut.has_unclean_election else world.choose(endings)
    world.say(f"broker {absent.id} stays down, and any wait will end when {ENDINGS[ending]}")
    _read_disks(world, cut, world.nodes if ending == "return" else others)
    if ending == "timeout":
        world.recovery_timeout_ms = SHORT_RECOVERY_TIMEOUT_MS + 6 * world.site.setting.connect_ms
        bring_up(world, *others)
        world.recovery_timeout_ms = None
    else:
        _start_in_any_order(world, cut, others)
    online.wait_for_ejection(world, absent, world.all_partitions())
    has_spared_a_replica = world.is_synced and _check_in_sync_replicas_lead(world, cut, absent)
    # A tiered partition needs its remote log metadata first.
    partitions = [p for p in reversed(world.all_partitions()) if p.replicas != [absent.id]]
    _wait_for_leaders(world, [p for p in partitions if absent.id not in p.replicas])
    if ending == "config":
        _wait_for_leaders(world, partitions)
        world.did("automatic unclean election")
    elif ending == "timeout":
        # A broker that had left the ISR of a writable partition is neither eligible nor its last leader.
        _wait_for_leaders(world, [partition for partition in partitions if partition in cut.writable])
        world.did("the wait for a replica times out")
    else:
        _check_wait_is_reported(world, partitions)
    if ending == "return":
        world.linger(1)
        bring_up(world, absent)
        world.did("a replica returns in time")
        return
    if [partition for partition in partitions if elect_unclean(world, partition)]:
        world.did("go on without a replica")
    for partition in world.available():
        if world.dice.random() < 0.7:
            online.write_new_keys(world, partition, 2)
    if not is_dead:
        bring_up(world, absent)
        return

    cut.left_behind.clear()
    incidents.bury(world, absent)
    world.did("a node stays dead after a power cut")
    if has_spared_a_replica and not cut.has_unclean_election:
        world.did(NO_OUTAGE)


def _counts_as_last_leader(world: World, partition: Expected, damaged: Server, last_leader: int) -> bool:
    """Without ELR, the replica that remains in the ISR takes the place of the last leader."""
    if world.options.levels.has_elr:
        return damaged.id == last_leader

    def is_decided() -> bool:
        state = world.state(partition.key)
        return state.leader > 0 or state.isr == [damaged.id]

    world.wait(f"{partition} has a leader, or only broker {damaged.id} in its ISR", is_decided)
    return world.state(partition.key).isr == [damaged.id]


def _count_avoidable_losses(world: World, cut: PowerCut) -> None:
    failures = []
    for partition in world.partitions():
        read = functools.partial(checks.read_leader, world, partition, may_be_short=True)
        leader, _, served = world.retry(f"read {partition}", read)
        if lost := partition.missing(served):
            world.effects[AVOIDABLE] += len(lost)
            world.effects[AVOIDABLE_BY_DEFAULT] += 0 if cut.has_unclean_election else len(lost)
            failures.append(f"{partition} lacks {describe(lost)} on leader {leader}")
            partition.allow_loss(lost[0].offset)
    try:
        checks.check_group_offsets(world)
    except Violation as violation:
        if violation.kind != "wrong-offset":
            raise
        failures.append(str(violation))
        cut.focus.commits[BUSY_GROUP] = Commits(cut.commits[0], set(cut.commits))
        world.internal[OFFSETS].allow_loss()
    if failures:
        world.effects[LOSSY_CUTS] += 1
        with world.unless_ignored():
            raise Violation("avoidable-loss", "; ".join(failures))


def _check_set_aside(world: World, partition: Expected, late: Server, records: list[Record]) -> None:
    """Requires that a broker keeps and reports the records that the cluster went on without."""
    checks.check_leader(world, partition)
    if not (lost := [record for record in records if record not in partition.required]):
        return

    def check() -> None:
        values = checks.stored_values([data(disk) for disk in late.log_disks])
        if gone := [record for record in lost if record.value not in values]:
            raise Violation("destroyed", f"broker {late.id} has not set aside {describe(gone)} of {partition}")
        reports = {f"{checks.FINDING}:{partition}", f"records-set-aside:{late.id}"}
        if not any(finding["id"] in reports for finding in checks.findings(world)):
            raise Violation("silent-loss", f"`health` does not report what broker {late.id} set aside of {partition}")

    with world.unless_ignored():
        world.retry("run `health`", check)
    world.did("a late replica is set aside", f"{describe(lost)} of {partition}")


def cut_power(world: World, loses_a_node: bool = False) -> None:
    """All nodes lose what they have not synced. By default, that includes no acknowledged record."""
    with world.indented():
        cut = _prepare(world)
        cut.workload.work()
        if world.dice.random() < 0.4:
            _leave_a_replica_behind(world, cut.focus)
        with world.own_dice():
            _write_tails(world, cut)
        absent = _choose_absent(world, cut, 1 if loses_a_node else 0.6)
        with world.side_dice("longest log"):
            longest = None if absent else _lengthen_one_log(world, cut)
        last_leader = world.state(cut.focus.key).leader
        cut.workload.work_until_cut()
        states = world.states()
        cut.isrs = {p: set(states[p.key].isr) for p in world.all_partitions() if states[p.key].leader > 0}

    _switch_off(world)
    damaged = longest if longest and _damage_longest_log(world, cut.focus, longest) else None

    if absent:
        _start_without(world, cut, absent, is_dead=loses_a_node)
    else:
        _read_disks(world, cut, world.nodes)
        _start_in_any_order(world, cut, world.nodes)
    if damaged and _counts_as_last_leader(world, cut.focus, damaged, last_leader):
        # The controller does not give up the last leader's records by itself.
        elect_unclean(world, cut.focus)
    incidents.converge(world)
    if cut.has_unclean_election:
        _set_unclean_election(world, None)
    _count_avoidable_losses(world, cut)
    if absent and not world.options.on_kafka:
        for partition, records in cut.left_behind.items():
            _check_set_aside(world, partition, absent, records)
    cut.workload.resume_and_check()
    cut.workload.delete_topics()


def cut_power_and_lose_a_node(world: World) -> None:
    # A history has only one spare address for a replacement.
    cut_power(world, loses_a_node=not world.dead)


STEPS: dict[Step, int] = {cut_power: 24, cut_power_and_lose_a_node: 12}
