"""The outages that the stresses of a setting add to a history. They lose no records."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from typing import NamedTuple

from tests.harness.isolated.setting import (
    BUSY,
    HEAVY_WRITES,
    NO_NEW_CONNECTIONS,
    PACKET_LOSS,
    SLOW_DISK,
    SLOW_SYNCS,
    THROTTLED,
)
from tests.suites.chaos.red import Red
from tests.suites.chaos.stresses import sick_brokers
from tests.suites.chaos.stresses.heavy_writes import lose_host_under_heavy_writes
from tests.suites.chaos.stresses.no_new_connections import create_partitions_without_new_connections
from tests.suites.chaos.stresses.slow_disk import slow_down_disk
from tests.suites.chaos.stresses.stage import Stage

from . import networks
from .oracle import Violation
from .servers import Server
from .world import World


class Outage(NamedTuple):
    stress: str
    effect: str
    # Whether the cluster has the nodes for it.
    applies: Callable[[World], bool]
    # Returns whether it took effect.
    play: Callable[[World, Stage], bool]


def _spare_brokers(world: World) -> list[Server]:
    return [node for node in world.brokers if world.has_quorum_without(node)]


def _has_peers(world: World) -> bool:
    return len(world.brokers) > 1


def _can_lose_host(world: World) -> bool:
    return _has_peers(world) and bool(_spare_brokers(world))


def _can_demote(world: World) -> bool:
    """Apache Kafka keeps a sick broker, and `min.insync.replicas=2` keeps one of two."""
    return len(world.brokers) >= 3 and not world.options.on_kafka


def _write_heavily(world: World, stage: Stage) -> bool:
    node = world.dice.choice(_spare_brokers(world))

    def bring_back() -> None:
        networks.require_failover(world, node)
        world.site.network.replace_host(node.id)
        networks.require_return(world, node)

    return lose_host_under_heavy_writes(stage, node.id, lambda: networks.vanish(world, node), bring_back)


def _slow_down_disk(world: World, stage: Stage) -> bool:
    node = world.dice.choice(world.brokers)
    disks = [disk for disk in node.log_disks if disk not in world.unlisted]
    world.dice.shuffle(disks)
    return slow_down_disk(stage, node, disks[0], disks[1] if len(disks) > 1 else None)


def _block_connections(_: World, stage: Stage) -> bool:
    return create_partitions_without_new_connections(stage)


def _slow_syncs(world: World, stage: Stage) -> bool:
    node = world.dice.choice(world.brokers)
    is_hung = world.dice.random() < 0.5
    disks = [disk for disk in node.log_disks if disk not in world.unlisted]
    world.dice.shuffle(disks)

    if len(disks) == 2 and world.dice.random() < 0.5:
        tracks_log_dirs = world.options.levels.tracks_log_dirs
        return sick_brokers.sicken_one_disk(stage, node, disks, is_hung, world.min_isr, tracks_log_dirs)
    return sick_brokers.sicken_one(stage, node, sick_brokers.slow_syncs(is_hung), world.min_isr)


def _slow_syncs_on_all(world: World, stage: Stage) -> bool:
    return sick_brokers.sicken_all(stage, sick_brokers.slow_syncs(is_hung=world.dice.random() < 0.5))


def _throttle(world: World, stage: Stage) -> bool:
    node = world.dice.choice(world.brokers)
    return sick_brokers.sicken_one(stage, node, sick_brokers.throttled_process(), world.min_isr)


def _throttle_all(_: World, stage: Stage) -> bool:
    return sick_brokers.sicken_all(stage, sick_brokers.throttled_process())


def _lose_packets(world: World, stage: Stage) -> bool:
    node = world.dice.choice(world.brokers)
    return sick_brokers.sicken_one(stage, node, sick_brokers.packet_loss(stage), world.min_isr)


def _lose_packets_on_all(_: World, stage: Stage) -> bool:
    return sick_brokers.sicken_all(stage, sick_brokers.packet_loss(stage, sick_brokers.LOSS_ON_ALL))


def _saturate(_: World, stage: Stage) -> bool:
    return sick_brokers.saturate(stage)


OUTAGES = (
    Outage(HEAVY_WRITES, "heavy writes wait for a vanished host", _can_lose_host, _write_heavily),
    Outage(SLOW_DISK, "a disk is slow", lambda _: True, _slow_down_disk),
    Outage(NO_NEW_CONNECTIONS, "partitions are created while new connections fail", _has_peers, _block_connections),
    Outage(SLOW_SYNCS, "one broker's syncs are slow or hang", _can_demote, _slow_syncs),
    Outage(SLOW_SYNCS, "all brokers' syncs are slow or hang", _has_peers, _slow_syncs_on_all),
    Outage(THROTTLED, "one broker is throttled", _can_demote, _throttle),
    Outage(THROTTLED, "all brokers are throttled", _has_peers, _throttle_all),
    Outage(PACKET_LOSS, "one broker loses packets", _can_demote, _lose_packets),
    Outage(PACKET_LOSS, "all brokers lose packets", _has_peers, _lose_packets_on_all),
    Outage(BUSY, "the load saturates the brokers", _has_peers, _saturate),
)
EFFECTS = tuple(outage.effect for outage in OUTAGES)


def _attempt(effect: str) -> str:
    return f"attempt: {effect}"


def missed_effects(effects: Counter[str]) -> list[str]:
    """Returns the effects of the outages that were injected, and never took effect."""
    return [effect for effect in EFFECTS if effects[_attempt(effect)] and not effects[effect]]


def inject(world: World, outage: Outage) -> None:
    stage = Stage(world.site, world.nodes, world.brokers, world.say)
    world.effects[_attempt(outage.effect)] += 1

    try:
        took_effect = outage.play(world, stage)
    except Violation:
        raise
    except Red as failure:
        # A node that has exited is the better explanation.
        world.watch()
        raise Violation("unavailable", str(failure)) from None

    if took_effect:
        world.did(outage.effect)
