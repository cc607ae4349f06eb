"""The faults that the stresses of a setting add to a chaos run."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import TYPE_CHECKING

from tests.suites.chaos.silent_faults import vanish
from tests.suites.chaos.stresses import sick_brokers
from tests.suites.chaos.stresses.heavy_writes import lose_host_under_heavy_writes
from tests.suites.chaos.stresses.no_new_connections import create_partitions_without_new_connections
from tests.suites.chaos.stresses.slow_disk import slow_down_disk
from tests.suites.chaos.stresses.stage import Stage

if TYPE_CHECKING:
    from tests.suites.chaos.run import Run

MIN_ISR = 2


def _stage(run: Run) -> Stage:
    run.wait_until_in_sync()
    return Stage(run.site, run.nodes, run.nodes, run.say)


def heavy_writes(run: Run) -> bool:
    stage = _stage(run)
    # Without the controller, the short replica lag time of a run would end the writes' wait before the fence does.
    node = run.note_target(run.cluster.follower(run.dice))
    if node is None:
        return False

    def bring_back() -> None:
        run.network.replace_host(node.id)
        run.start(node)

    return lose_host_under_heavy_writes(stage, node.id, lambda: vanish(run, node), bring_back)


def slow_writes(run: Run) -> bool:
    """Slows down a log directory that does not share its disk with the metadata log."""
    candidates = [(node, disk) for node in run.nodes for disk in node.log_disks if disk is not node.disks[0]]
    if not candidates:
        return False

    stage = _stage(run)
    node, slow = run.dice.choice(candidates)
    run.note_target(node)
    fast = next((disk for disk in node.log_disks if disk is not slow), None)
    return slow_down_disk(stage, node, slow, fast)


def no_new_connections(run: Run) -> bool:
    return create_partitions_without_new_connections(_stage(run))


def _sicken_one(run: Run, stage: Stage, fault: sick_brokers.Fault) -> bool:
    # The nodes take turns, because each relapse doubles the time until a broker returns.
    node = run.note_target(min(run.dice.sample(run.nodes, len(run.nodes)), key=lambda node: run.sickened[node.id]))
    run.sickened[node.id] += 1
    return sick_brokers.sicken_one(stage, node, fault, MIN_ISR)


def slow_syncs(run: Run, is_hung: bool = False) -> bool:
    return _sicken_one(run, _stage(run), sick_brokers.slow_syncs(is_hung))


def slow_syncs_of_one_disk(run: Run) -> bool:
    candidates = [node for node in run.nodes if len(node.log_disks) == 2]
    if not candidates:
        return False

    node = run.note_target(run.dice.choice(candidates))
    run.sickened[node.id] += 1
    # The first disk has the metadata log.
    return sick_brokers.sicken_one_disk(_stage(run), node, node.log_disks[::-1], run.dice.random() < 0.5, MIN_ISR)


def slow_syncs_on_all(run: Run) -> bool:
    return sick_brokers.sicken_all(_stage(run), sick_brokers.slow_syncs(is_hung=run.dice.random() < 0.5))


def throttled(run: Run) -> bool:
    return _sicken_one(run, _stage(run), sick_brokers.throttled_process())


def throttled_on_all(run: Run) -> bool:
    return sick_brokers.sicken_all(_stage(run), sick_brokers.throttled_process())


def packet_loss(run: Run) -> bool:
    stage = _stage(run)
    return _sicken_one(run, stage, sick_brokers.packet_loss(stage))


def packet_loss_on_all(run: Run) -> bool:
    stage = _stage(run)
    return sick_brokers.sicken_all(stage, sick_brokers.packet_loss(stage, sick_brokers.LOSS_ON_ALL))


def heavy_load(run: Run) -> bool:
    return sick_brokers.saturate(_stage(run))


STRESS_FAULTS: dict[str, Callable[[Run], bool]] = {
    "heavy writes": heavy_writes,
    "slow writes": slow_writes,
    "no new connections": no_new_connections,
    "slow syncs": slow_syncs,
    "hung syncs": functools.partial(slow_syncs, is_hung=True),
    "slow syncs of one disk": slow_syncs_of_one_disk,
    "slow syncs on all": slow_syncs_on_all,
    "throttled": throttled,
    "throttled on all": throttled_on_all,
    "packet loss": packet_loss,
    "packet loss on all": packet_loss_on_all,
    "heavy load": heavy_load,
}
