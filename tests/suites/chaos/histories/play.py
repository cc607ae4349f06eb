"""Plays the history of one seed."""

from __future__ import annotations

import functools
import random

from tests.harness.isolated.setting import DRAWN_PARTS, STRESSES
from tests.harness.isolated.site import DROPPED, FORWARDED, QUERIES

from . import (
    buckets,
    checks,
    incidents,
    networks,
    online,
    outages,
    power_cuts,
    replacements,
    stresses,
    transactions,
    wire,
)
from .levels import ALL_LEVELS
from .oracle import Expected
from .world import OFFSETS, REMOTE_METADATA, TRANSACTIONS, World, disks_with

# A run of many histories fails unless each of these has taken effect, and each of those of its mode.
EFFECTS = (
    "create a plain topic",
    "create a compacted topic",
    "create a tiered topic",
    "write",
    "commit",
    "abort",
    "commit offsets",
    "a producer outlives its topic",
    "compaction",
    "tombstone",
    "tombstone cleaned",
    "local segment offloaded",
    "DeleteRecords",
    "delete a topic",
    "change a config",
    "enable tiering",
    "1 MiB of metadata",
    "reassign",
    "drain",
    "drain a stopped broker",
    "undo",
    "undo while the broker is down",
    "elect",
    "move between disks",
    "interrupt a move, source intact",
    "interrupt a move, source unavailable",
    "interrupt a move, source gone",
    "stop",
    "kill",
    "stop all",
    "kill all",
    "power cut of all",
    "start one after another",
    "a replica returns in time",
    "a node stays dead after a power cut",
    "leaders are elected without a stopped broker",
    *transactions.EFFECTS,
    "replicas keep different local segments",
    "delete objects",
    "lose the bucket",
    "missing object uploaded again",
    "disable tiering",
    "restore a disk from before an upload",
    "link a directory",
    "remove a directory",
    "fail a disk",
    "start without a disk",
    "a failed disk returns",
    "replace a disk",
    "remove a disk from log.dirs",
    "restore an older disk",
    "restore a node's older metadata",
    "roll back the cluster's metadata",
    "unclean election",
    "elect a stale replica",
    "put a directory back",
    "unreplicated write",
    "unreplicated commit",
    "outages overlap",
    "replace a disk while another node is down",
    "flip a bit",
    "flip a bit in a coordinator's log",
    "flip a bit in a metadata log",
    "flipped bit repaired",
    "wipe a metadata log",
    "wipe a broker",
    "wipe a voter",
    "kill the only voter while it adds another",
    "format a voter with --standalone",
    "a node never returns",
    "replace a dead broker",
    "a host vanishes",
    "a node gets a new address",
    "stay idle behind the firewall",
    "the firewall forgets all connections",
    *stresses.EFFECTS,
    *(f"setting {part}" for part in DRAWN_PARTS),
    *map(str, ALL_LEVELS),
    FORWARDED,
    DROPPED,
    QUERIES,
    "availability checked",
    "replica checked",
    "retry checked",
    "group offset checked",
    "loss report checked",
)
SYNCED_EFFECTS = (power_cuts.NO_OUTAGE, *transactions.SYNCED_EFFECTS)
UNSYNCED_EFFECTS = (
    "replicas keep different tails",
    "wait for a replica reported",
    "the wait for a replica times out",
    "automatic unclean election",
    "go on without a replica",
    "a late replica is set aside",
    "flip a bit in the longest log",
)
# The steps of each value of `--only`.
SELECTIONS = {"power-cuts": power_cuts.STEPS, "tiering": buckets.STEPS, "networks": networks.STEPS}
DAMAGING_STEPS = {**outages.DAMAGING_STEPS, **replacements.STEPS, **power_cuts.STEPS}
STEPS = {**outages.HARMLESS_STEPS, **DAMAGING_STEPS, **incidents.STEPS, **buckets.STEPS}
# Before 3.7, the controller cannot notice that a disk is lost, as docs/broker/migration.md states.
STEPS_WITH_INTACT_DISKS = {**outages.HARMLESS_STEPS, **power_cuts.STEPS, incidents.absent_replica: 22}


def start_cluster(world: World) -> None:
    """Formats and starts the nodes as docs/broker/deployment.md describes."""
    for node in world.nodes:
        is_first_voter = world.has_dynamic_quorum and node.id == world.voters[0]
        world.format(node, "--standalone" if is_first_voter else "--no-initial-controllers")
    world.start(*world.nodes)
    if not world.has_dynamic_quorum:
        return

    first, *others = (world.node(number) for number in world.voters)
    if others:
        world.interrupt_addition(first, others[0])
    for node in others:
        world.change_voter(node, is_voter=True)


def follow_internal_topic(world: World, name: str) -> None:
    world.wait(f"{name} exists", lambda: world.state((name, 0)).replicas)
    world.internal[name] = Expected(name, 0, world.state((name, 0)).replicas, is_compacted=name != REMOTE_METADATA)
    if name != REMOTE_METADATA:
        configs = {"internal.segment.bytes": online.SEGMENT_BYTES, "min.cleanable.dirty.ratio": 0.01}
        online.set_configs(world, name, configs)


def set_up(world: World) -> None:
    start_cluster(world)
    world.retry("FindCoordinator", lambda: wire.coordinator(world.any_broker(), wire.GROUP, "any"))
    world.retry("FindCoordinator", lambda: wire.coordinator(world.any_broker(), wire.TRANSACTION, "any"))
    follow_internal_topic(world, OFFSETS)
    follow_internal_topic(world, TRANSACTIONS)
    for name, kind in [("orders", "plain"), ("users", "compacted"), ("archive", "tiered")][: 2 + world.has_tiering]:
        with world.own_dice():
            online.create_topic(world, name, kind)
    if world.has_tiering:
        follow_internal_topic(world, REMOTE_METADATA)
    world.settle()
    for step in (online.transact, online.offload, online.commit_offsets, checks.check_transactional_id):
        with world.own_dice():
            step(world)
    if len(world.brokers) == 1:
        # No step takes the first disk from a single broker, so the internal topics lose nothing.
        node = world.brokers[0]
        for partition in world.internal.values():
            if disks_with(node, partition) != node.log_disks[:1]:
                online.move_to(world, node, partition.key, node.log_disks[0])


def play_outage(world: World, steps: dict[online.Step, int]) -> None:
    before = world.effects.total()
    # A step that does not apply to this cluster does nothing.
    while world.effects.total() == before:
        step = world.choose(steps)
        with world.own_dice():
            step(world)
    world.has_damaged_files |= step in DAMAGING_STEPS


def play_and_check(world: World, title: str, steps: dict[online.Step, int]) -> None:
    world.settle()
    log_sizes = {node.id: node.log_size() for node in world.nodes}
    world.say(f"--- {title}")
    with world.own_dice():
        play_outage(world, steps)
    checks.check_everything(world)
    checks.check_health(world, log_sizes)
    world.end_excuses()


def play_stress(world: World, stress: str) -> None:
    """Has its own random numbers, so that a seed selects the same other outages with and without it."""
    with world.own_dice(f"{stress} {world.options.seed}"):
        for outage in stresses.OUTAGES:
            if outage.stress == stress and outage.applies(world):
                play_and_check(world, stress, {functools.partial(stresses.inject, outage=outage): 1})


def play(world: World, outage_count: int) -> None:
    """Raises `Violation` at the first check that fails."""
    options = world.options
    # The network's outage has its own random numbers, so that a seed selects the same other outages in every setting.
    has_network_outage = not options.setting.is_plain and not options.only
    positions = random.Random(f"position {options.seed}")
    network_outage_before = positions.randint(1, max(1, outage_count))
    stress_before = {stress: positions.randint(1, max(1, outage_count)) for stress in STRESSES}

    steps = STEPS if options.levels.tracks_log_dirs else STEPS_WITH_INTACT_DISKS

    set_up(world)
    for number in range(1, outage_count + 1):
        if has_network_outage and number == network_outage_before:
            with world.own_dice(f"network {options.seed}"):
                play_and_check(world, "outage of the network", networks.STEPS)
        for stress in options.setting.stresses:
            if number == stress_before[stress]:
                play_stress(world, stress)
        online.meanwhile(world, 0, 2)
        play_and_check(world, f"outage {number}", SELECTIONS[options.only] if options.only else steps)
    with world.side_dice("repair"):
        can_spare_a_broker = len(world.brokers) == 3 and not world.dead
        if can_spare_a_broker and options.only in (None, "power-cuts") and world.dice.random() < 0.5:
            play_and_check(world, "crash during a repair", {outages.crash_during_repair: 1})
    outages.let_every_replica_lead(world)
    checks.check_bucket_is_trimmed(world)
    world.settle()
    checks.check_health(world, {})
