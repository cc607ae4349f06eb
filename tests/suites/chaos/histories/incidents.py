"""Outages that overlap. An incident is a random sequence of moves, and no move waits for the previous one to be undone.

Most moves aim at one partition, the focus, so that they meet in a short history. No move allows a loss by itself
unless it destroys the only replica. Otherwise records may only be lost in an unclean election that the operator runs
at the end, and only those that neither a remaining replica nor the bucket had when the damage was done.
"""

from __future__ import annotations

import contextlib
import signal
import time
from collections.abc import Callable
from pathlib import Path

from tests.harness.isolated.disks import Disk
from tests.harness.isolated.shell import run
from tests.harness.waits import holds_within
from tests.suites.chaos.segments import HEADER, Record, batches

from . import online, survivors, wire
from .checks import intact_records, read_as_client
from .online import COLD_KEYS, KEYS, Step
from .oracle import COLD_GROUP, Excuse, Expected, Flip, Violation
from .outages import allow_loss, allow_loss_from, bring_up, elect_unclean, halt
from .servers import Server
from .world import OFFSETS, TRANSACTIONS, World, data, disks_with

Move = Callable[[World, Expected], None]

BROKER_ID_NOT_REGISTERED = 102
# Longer than `replica.fetch.wait.max.ms`, so that a paused follower has no fetch waiting at its leader.
FETCH_EXPIRY_SECONDS = 0.5
# The positions of fields in a batch. No checksum covers the base offset or the leader epoch.
BASE_OFFSET, LEADER_EPOCH = range(8), range(12, 16)


def _segments(node: Server, partition: Expected) -> list[tuple[Path, bytes]]:
    """Returns the segments of a replica, which may be running."""
    while True:
        with contextlib.suppress(FileNotFoundError):
            directories = [data(disk) / str(partition) for disk in disks_with(node, partition)]
            paths = sorted(path for directory in directories for path in directory.glob("*.log"))
            return [(path, path.read_bytes()) for path in paths]


def _stored_end(node: Server, partition: Expected) -> int:
    """Returns the offset after the last record in a replica's files."""
    stored = [record for _, segment in _segments(node, partition) for record in intact_records(segment)]
    return max((record.offset + 1 for record in stored), default=0)


def _other_replicas(world: World, partition: Expected, node: Server) -> list[Server]:
    return [other for other in world.brokers if other.id in partition.replicas and other is not node]


def _is_served_without(world: World, partition: Expected, node: Server) -> bool:
    """Returns whether the cluster does not rely on a stopped node's replica. Below the minimum ISR, it still does."""
    if partition.is_damaged or not world.has_quorum():
        return False
    state = world.state(partition.key)
    return state.leader > 0 and node.id not in state.isr and len(state.isr) >= world.min_isr


def can_lose(world: World, node: Server, disks: list[Disk]) -> bool:
    """Returns whether the oracle can follow the loss of these disks, which must not cost internal topics a record."""
    if any(partition.flip for partition in world.all_partitions()):
        return False
    for partition in world.internal.values():
        is_at_risk = set(disks_with(node, partition)) & set(disks) and not _is_served_without(world, partition, node)
        if is_at_risk and _shortest_end(world, partition, node) < _stored_end(node, partition):
            return False
    return True


def _shortest_end(world: World, partition: Expected, node: Server) -> int:
    """Returns the end of the shortest other replica. The oracle does not know which internal records are committed."""
    if world.dead and world.dead.id in partition.replicas:
        return 0
    return min((_stored_end(other, partition) for other in _other_replicas(world, partition, node)), default=0)


def _note_lost_replica(world: World, partition: Expected, node: Server) -> None:
    if _is_served_without(world, partition, node):
        partition.has_lost_disk = True
        return
    if partition.replicas == [node.id]:
        allow_loss(world, partition, [])
        partition.forget_trims()
    since = survivors.surviving_end(world, partition, _other_replicas(world, partition, node))
    partition.at_risk_from = since if partition.at_risk_from is None else min(since, partition.at_risk_from)


def wipe(world: World, node: Server, disks: list[Disk]) -> None:
    """Empties disks of a stopped node."""
    for partition in world.all_partitions():
        if node.id in partition.replicas and set(disks_with(node, partition)) & set(disks):
            _note_lost_replica(world, partition, node)
    for disk in disks:
        disk.wipe()
    world.has_damaged_files = True


def _unregister(world: World, dead: Server) -> None:
    online.request(world, "UnregisterBroker", lambda broker: wire.unregister(broker, dead.id), BROKER_ID_NOT_REGISTERED)


def _end_risk(world: World, partition: Expected, since: int) -> None:
    """Does what the manual says about a partition that stays offline although all its brokers are back."""
    partition.at_risk_from = None
    replicas = survivors.replicas_among(world.brokers, partition)
    is_empty = not any(survivors.on_disk(node, partition) for node in replicas)
    if is_empty and world.dead and world.dead.id in partition.replicas:
        # The controller elects no empty replica while that broker may still return.
        _unregister(world, world.dead)
    if elect_unclean(world, partition):
        # A broker whose disk is gone cannot tell whether the new leader has all that it had.
        partition.excuses.add(Excuse.ELECTION_AFTER_DAMAGE)
        if not partition.is_internal:
            if since < partition.end:
                # The evidence of a loss may have been on a node that never returns.
                allow_loss_from(world, partition, since, is_evident=world.dead is None)
            partition.forget_trims()
    if len(partition.replicas) == 1:
        online.write_to(world, partition, 1)


def _replace_dead_broker(world: World, dead: Server) -> None:
    """Gives the replicas of a broker that never returns to a new one, and removes it from the cluster."""
    moved = [p for p in world.all_partitions() if dead.id in p.replicas and p.replicas != [dead.id]]
    # If the other replicas have crashed since, the controller would wait minutes for this one. No record may be lost.
    for partition in reversed(moved):
        elect_unclean(world, partition)
    new = world.add_node("b")
    world.format(new)
    bring_up(world, new)
    targets = [(p, [new.id if number == dead.id else number for number in p.replicas]) for p in moved]
    online.reassign_to(world, targets, "reassign")
    for name in sorted({partition.topic for partition in world.partitions() if dead.id in partition.replicas}):
        online.recreate_topic(world, name)
    if world.has_dynamic_quorum:
        world.change_voter(dead, is_voter=False)
    _unregister(world, dead)
    world.did("replace a dead broker", f"{dead.id} with {new.id}")


def _repair(world: World, partition: Expected, flip: Flip) -> None:
    """Has a corrupt batch read until it is gone. The readers must get the right records, from whichever replica."""
    node = world.node(flip.broker)
    world.settle([partition])
    first_reader = world.dice.choice(("client", "client", "move", "cleaner"))
    if first_reader == "move":
        target = next(disk for disk in node.log_disks if disk not in disks_with(node, partition)[:1])
        world.say(f"move {partition} of broker {node.id} to {target.name}")
        online.move_to(world, node, partition.key, target)
    elif first_reader == "cleaner" and partition.is_compacted and not partition.is_internal:
        online.overwrite_keys(world, partition)

    def is_gone() -> bool:
        return not any(flip.batch in segment for _, segment in _segments(node, partition))

    # The broker may lose the leadership for another reason before the read.
    for _ in range(3):
        online.lead(world, partition, node.id)
        read_as_client(world, partition)
        if holds_within(is_gone, online.BACKGROUND_SECONDS):
            break
    else:
        raise Violation("corrupt-record", f"broker {node.id} keeps a corrupt batch of {partition}, and still leads it")
    partition.flip = None
    world.did("flipped bit repaired", f"{partition} of broker {node.id}, first read by a {first_reader}")


def converge(world: World) -> None:
    """Waits until the cluster has reacted to the moves so far. Once all nodes are back, it repairs all damage."""
    if not world.has_quorum() or not world.running():
        return
    dead = [world.dead] if world.dead else []
    for node in [*world.down(), *dead]:
        online.wait_for_ejection(world, node, world.all_partitions())
    if world.down():
        states = world.states()
        world.settle([p for p in world.all_partitions() if not p.is_damaged and states[p.key].leader > 0])
        return
    # A tiered partition needs its remote log metadata first.
    for partition in reversed(world.all_partitions()):
        if partition.at_risk_from is not None and set(partition.replicas) & set(world.healthy()):
            _end_risk(world, partition, partition.at_risk_from)
        elif (partition.has_lost_disk or partition.flip) and elect_unclean(world, partition):
            partition.excuses.add(Excuse.ELECTION_AFTER_DAMAGE)
        partition.has_lost_disk = False
    if world.dead and any(world.dead.id in partition.replicas for partition in world.all_partitions()):
        _replace_dead_broker(world, world.dead)
    for partition in reversed(world.all_partitions()):
        if partition.flip:
            _repair(world, partition, partition.flip)
    world.settle()


def _is_available(world: World, partition: Expected) -> bool:
    return world.has_quorum() and bool(world.available([partition]))


def _pick(world: World, focus: Expected, nodes: list[Server]) -> Server | None:
    """Chooses one of these nodes, most often a replica of the focus."""
    weights = {node: 12 if node.id in focus.replicas else 1 for node in nodes}
    return world.choose(weights) if nodes else None


def _up(world: World) -> list[Server]:
    return [node for node in world.nodes if node.expected_up]


def _down_brokers(world: World) -> list[Server]:
    return [node for node in world.brokers if not node.expected_up]


def _halt(world: World, node: Server) -> None:
    world.effects["outages overlap"] += bool(world.down())
    halt(world, node)


def take_down(world: World, focus: Expected) -> None:
    if node := _pick(world, focus, _up(world)):
        _halt(world, node)


def take_down_replicas(world: World, focus: Expected) -> None:
    """Takes down all replicas of the focus, one after another. Those that are left may still get writes."""
    for number in world.dice.sample(focus.replicas, len(focus.replicas)):
        if world.node(number).expected_up:
            _halt(world, world.node(number))
            converge(world)
            if _is_available(world, focus) and world.dice.random() < 0.3:
                online.write_to(world, focus, 2)


def bring_back(world: World, focus: Expected) -> None:
    if node := _pick(world, focus, world.down()):
        bring_up(world, node)


def bounce(world: World, focus: Expected) -> None:
    """Restarts a node at once."""
    if node := _pick(world, focus, _up(world)):
        _halt(world, node)
        bring_up(world, node)


def work(world: World, focus: Expected) -> None:
    if world.has_quorum():
        online.meanwhile(world, 1, 2)


def write(world: World, focus: Expected) -> None:
    """Writes to the focus, which compacts it if its topic has that policy, and commits offsets."""
    if not _is_available(world, focus):
        return
    if focus.is_compacted:
        online.overwrite_keys(world, focus)
    else:
        online.write_to(world, focus, world.dice.randint(1, 6))
    online.commit_offsets(world)


def write_a_little(world: World, focus: Expected) -> None:
    if _is_available(world, focus):
        online.write_to(world, focus, world.dice.randint(1, 3))


def change_leader(world: World, focus: Expected) -> None:
    if _is_available(world, focus):
        leader = world.state(focus.key).leader
        if others := [number for number in focus.replicas if number in world.healthy() and number != leader]:
            online.lead(world, focus, world.dice.choice(others))


def replace_replica(world: World, focus: Expected) -> None:
    """Reassigns one replica, a stopped one if there is any, to another broker. That broker often becomes the leader."""
    spare = [number for number in world.healthy() if number not in focus.replicas]
    if spare and _is_available(world, focus):
        new = world.dice.choice(spare)
        kept = [number for number in focus.replicas if number in world.healthy()]
        if kept == focus.replicas:
            kept.remove(world.dice.choice(kept))
        online.reassign_to(world, [(focus, [*kept, new])], "reassign")
        if world.dice.random() < 0.8:
            online.lead(world, focus, new)


def reassign_and_undo(world: World, focus: Expected) -> None:
    """Takes a replica away from its broker and gives it back, so that the broker may have two copies."""
    if len(world.healthy()) < 2 or not set(focus.replicas) <= set(world.healthy()) or not _is_available(world, focus):
        return
    original = focus.replicas
    node = world.node(world.dice.choice(original))
    former_disks = disks_with(node, focus)
    others = [number for number in world.healthy() if number != node.id]
    online.reassign_to(world, [(focus, world.dice.sample(others, min(len(others), len(original))))], "drain")
    online.write_to(world, focus, world.dice.randint(1, 3))
    online.reassign_to(world, [(focus, original)], "undo")
    if world.dice.random() < 0.8:
        # A broker with more partitions would often choose another disk by itself.
        target = next(disk for disk in node.log_disks if disk not in former_disks[:1])
        online.move_to(world, node, focus.key, target)
        world.say(f"{focus} of broker {node.id} is now in {target.name}")


def _append_unreplicated(world: World, partition: Expected, leader: int) -> None:
    for _ in range(world.dice.randint(1, 2)):
        keys = [world.dice.choice(COLD_KEYS), *world.dice.sample(KEYS, world.dice.randint(0, 2))]
        pairs = online.make_pairs(world, partition, keys, 0.3 if partition.is_compacted else 0)
        try:
            first = wire.produce(leader, partition.key, pairs, acks=wire.LEADER_ONLY)
        except (OSError, wire.Refused):
            partition.unacknowledged.update(pairs)
            return
        partition.doubted += [Record(first + delta, *pair) for delta, pair in enumerate(pairs)]
        world.did("unreplicated write", f"{partition} on broker {leader}, offsets {first} to {first + len(pairs) - 1}")


def crash_leader(world: World, focus: Expected) -> None:
    """Kills the leader while it has records, and perhaps an offset commit, that its followers have not fetched."""
    if not _is_available(world, focus):
        return
    state = world.state(focus.key)
    leader = world.node(state.leader)
    followers = [world.node(number) for number in state.isr if number != leader.id]
    if not followers:
        return
    offsets = world.internal[OFFSETS]
    is_coordinator = _is_available(world, offsets) and world.state(offsets.key).leader == leader.id
    # If one follower keeps fetching, the followers differ too.
    paused = followers[:1] if world.dice.random() < 0.2 else [node for node in world.running() if node is not leader]
    for node in paused:
        world.pause(node)
    time.sleep(FETCH_EXPIRY_SECONDS + world.site.setting.round_trip_ms / 1000)
    with contextlib.ExitStack() as connections:
        if is_coordinator and (commits := focus.commits.get(COLD_GROUP)):
            offset = next(world.numbers)
            commits.unacknowledged.add(offset)
            connections.enter_context(wire.start_commit(leader.id, COLD_GROUP, focus.key, offset))
            world.did("unreplicated commit", f"offset {offset} of {focus} on broker {leader.id}")
        _append_unreplicated(world, focus, leader.id)
        halt(world, leader, "kill")
    for node in paused:
        node.signal(signal.SIGCONT)


def lose_disk(world: World, focus: Expected) -> None:
    """Replaces a stopped broker's disk with an empty one. The broker that went down last has the most to lose."""
    nodes = _down_brokers(world)
    if world.last_halted in nodes and world.dice.random() < 0.7:
        nodes = [world.last_halted]
    if not (node := _pick(world, focus, nodes)):
        return
    disks = disks_with(node, focus)[:1] or [world.dice.choice(node.log_disks)]
    if can_lose(world, node, disks):
        wipe(world, node, disks)
        world.format(node)
        world.did("replace a disk", f"{disks[0].name} of broker {node.id}")
        world.effects["replace a disk while another node is down"] += len(world.down()) > 1


def lose_directory(world: World, focus: Expected) -> None:
    """Removes the focus from a broker that was stopped cleanly, as an operator does with a corrupt replica."""
    nodes = [node for node in _down_brokers(world) if node.id in world.stopped_cleanly and node.id in focus.replicas]
    node = _pick(world, focus, [node for node in nodes if disks_with(node, focus)])
    if node and not focus.flip:
        _note_lost_replica(world, focus, node)
        run(["rm", "-rf", *(data(disk) / str(focus) for disk in disks_with(node, focus))])
        world.has_damaged_files = True
        world.did("remove a directory", f"{focus} of broker {node.id}")


def lose_node(world: World, focus: Expected) -> None:
    """A stopped broker never returns. The others get a new one when they are all back."""
    nodes = [node for node in _down_brokers(world) if node.id not in world.voters or len(world.voters) == 3]
    node = _pick(world, focus, nodes)
    if not node or world.dead or len(world.brokers) < 2 or not can_lose(world, node, node.disks):
        return
    wipe(world, node, node.disks)
    bury(world, node)
    world.did("a node never returns", f"node {node.id}")


def bury(world: World, node: Server) -> None:
    """Takes a stopped broker out of the history. `converge` replaces it."""
    world.dead = node
    world.nodes.remove(node)
    world.brokers.remove(node)
    world.voters = [number for number in world.voters if number != node.id]


def flip_a_bit(world: World, path: Path, start: int, spared: list[range]) -> bytes | None:
    """Flips one bit of a batch at or above an offset. Returns the batch, or None if the segment has no such batch."""
    segment = bytearray(path.read_bytes())
    spans = []
    position = 0
    for batch in batches(bytes(segment)):
        size = HEADER.size + len(batch.body)
        if batch.first >= start:
            spans.append((position, size))
        position += size
    if not spans:
        return None
    position, size = world.dice.choice(spans)
    # Half of the flips hit the header, where each field has another effect.
    limit = world.dice.choice((HEADER.size, size))
    byte = world.dice.choice([byte for byte in range(limit) if not any(byte in field for field in spared)])
    bit = world.dice.randrange(8)
    segment[position + byte] ^= 1 << bit
    with open(path, "r+b") as file:
        file.write(segment)
    world.has_damaged_files = True
    world.say(f"flip bit {bit} of byte {byte} in the batch at position {position} of {path.relative_to(world.home)}")
    return bytes(segment[position : position + size])


def flip_bit(world: World, focus: Expected) -> None:
    """Flips a bit in a stopped broker's replica of the focus or of an internal topic, while an intact one leads."""
    partition = world.dice.choice([focus, focus, world.internal[OFFSETS], *world.internal.values()])
    node = _pick(world, focus, [node for node in _down_brokers(world) if node.id in partition.replicas])
    if not node or not world.has_quorum() or partition.is_damaged or world.state(partition.key).leader < 0:
        return
    # The manual states that a wrong leader epoch is not detected. A wrong offset can hide in a compacted gap.
    spared = [LEADER_EPOCH, BASE_OFFSET] if partition.is_compacted else [LEADER_EPOCH]
    paths = [path for path, _ in _segments(node, partition)]
    for path in world.dice.sample(paths, len(paths)):
        if batch := flip_a_bit(world, path, partition.start, spared):
            partition.flip = Flip(node.id, batch)
            is_coordinator = partition.topic in (OFFSETS, TRANSACTIONS)
            world.did("flip a bit in a coordinator's log" if is_coordinator else "flip a bit", str(partition))
            return


def _play(world: World, topic: str, moves: dict[Move, int], least: int = 1, most: int = 1) -> None:
    """Makes some of these moves. One that is not possible now does nothing."""
    for _ in range(world.dice.randint(least, most)):
        with world.own_dice():
            move = world.choose(moves)
            # A node may return before the others have noticed its absence.
            if move is not bring_back:
                converge(world)
            # The topic may have been recreated.
            move(world, world.topics[topic].partitions[0])


def choose_topic(world: World, min_replicas: int) -> str:
    """Chooses the topic whose first partition is the focus, and gives that partition enough replicas."""
    name = world.choose({name: 4 if topic.kind == "compacted" else 1 for name, topic in world.topics.items()})
    focus = world.topics[name].partitions[0]
    world.say(f"an incident around {focus}")
    spare = [number for number in world.healthy() if number not in focus.replicas]
    if added := world.dice.sample(spare, len(spare))[: max(0, min_replicas - len(focus.replicas))]:
        online.reassign_to(world, [(focus, [*focus.replicas, *added])], "reassign")
    return name


def end(world: World) -> None:
    """Starts the nodes that are down, together or one after another, and repairs the cluster."""
    down = world.dice.sample(world.down(), len(world.down()))
    for nodes in [down] if down and world.dice.random() < 0.5 else [[node] for node in down]:
        bring_up(world, *nodes)
    converge(world)


# What operators and clients do on any day.
ROUTINE: dict[Move, int] = {write: 1, change_leader: 4, reassign_and_undo: 1, work: 1}
# What goes on while a replica is away.
DURING_ABSENCE: dict[Move, int] = {write: 1, bounce: 4, replace_replica: 4, change_leader: 1, work: 1}
DAMAGE: dict[Move, int] = {lose_disk: 3, lose_directory: 2, lose_node: 2, flip_bit: 2}
OUTAGES: dict[Move, int] = {take_down: 4, take_down_replicas: 1, crash_leader: 2, bounce: 2}
ANY: dict[Move, int] = {**OUTAGES, **DAMAGE, bring_back: 3, write: 3, work: 2}


def absent_replica(world: World) -> None:
    """A replica stops, or its leader crashes with unreplicated records. The others go on, compact and restart."""
    if len(world.brokers) < 2:
        return
    topic = choose_topic(world, world.min_isr + 1)
    _play(world, topic, ROUTINE, 0, 2)
    _play(world, topic, {write_a_little: 1})
    _play(world, topic, {crash_leader: 2, take_down: 1})
    _play(world, topic, {write: 1})
    _play(world, topic, DURING_ABSENCE, 2, 3)
    end(world)


def overlapping_outages(world: World) -> None:
    """Any moves, in any order."""
    if len(world.brokers) < 2:
        return
    topic = choose_topic(world, 2)
    _play(world, topic, {take_down: 3, crash_leader: 1})
    _play(world, topic, ANY, 3, 6)
    end(world)


def damage_after_reassignments(world: World) -> None:
    """Replicas are reassigned and moved. Then some or all of them go down, and are damaged."""
    if len(world.brokers) < 2:
        return
    topic = choose_topic(world, 1)
    _play(world, topic, {reassign_and_undo: 4, replace_replica: 1}, 1, 2)
    _play(world, topic, {write: 1})
    _play(world, topic, {take_down_replicas: 3, take_down: 1})
    _play(world, topic, {**DAMAGE, lose_disk: 16})
    _play(world, topic, DAMAGE, 0, 1)
    end(world)


def flipped_bits(world: World) -> None:
    """A broker returns with flipped bits in some of its logs."""
    if len(world.brokers) < 2:
        return
    topic = choose_topic(world, 2)
    _play(world, topic, {take_down: 1})
    _play(world, topic, {flip_bit: 1}, 1, 3)
    _play(world, topic, {work: 1, bounce: 1, take_down: 1}, 0, 1)
    end(world)


STEPS: dict[Step, int] = {absent_replica: 22, overlapping_outages: 12, damage_after_reassignments: 14, flipped_bits: 9}
