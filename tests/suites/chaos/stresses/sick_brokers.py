"""Brokers that run, but slowly. One of them must delay no client for long. If all are slow or busy, none may leave."""

from __future__ import annotations

import contextlib
import math
import re
import time
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass

from tests.harness.isolated.disks import Disk
from tests.harness.isolated.nodes import Node
from tests.harness.isolated.saturation import TOPIC_CONFIGS, Saturation
from tests.harness.isolated.sickness import LOSS, PacketLoss, Sickness, Throttle
from tests.harness.isolated.slow_writes import STALL, SlowSyncs
from tests.suites.chaos.histories import wire
from tests.suites.chaos.probe_requests import Partition, metadata
from tests.suites.chaos.red import Red

from .stage import Stage
from .traffic import Traffic, durations

TOPIC, BUSY_TOPIC = "ailing", "busy"
PARTITIONS = 6
SYNC_SECONDS = 2
# A packet between two nodes passes the links of both.
LOSS_ON_ALL = 1 - math.sqrt(1 - LOSS)
# The time that the cluster has to get rid of a sick broker. It grows on an overloaded machine, up to the maximum.
GRACE_SECONDS, MAX_GRACE_SECONDS = 10, 40
WINDOW_SECONDS = 5
# The 90th percentile may be twice what it was, and this much more. A lost packet or a pause costs at least 200 ms.
SLACK_SECONDS = 0.1
ALL_SICK_SECONDS = 15
# The brokers do not recover at the same moment, which must not make the last one leave.
AFTERMATH_SECONDS = 5
# Many small writes keep the CPUs busy, and do not fill a disk.
BUSY_VALUE_SIZES = (4096,) * 8


@dataclass(frozen=True)
class Fault:
    name: str
    inject: Callable[[Node], Sickness]
    # Whether it can, by chance, hold up heartbeats for a whole session.
    can_expire_sessions: bool = False


def slow_syncs(is_hung: bool, disk: Disk | None = None) -> Fault:
    """Affects one disk, or else all disks of a node."""

    def inject(node: Node) -> Sickness:
        paths = [affected.path for affected in ([disk] if disk else node.disks)]
        return SlowSyncs(node.process.pid, *paths, seconds=STALL if is_hung else SYNC_SECONDS)

    name = "hung syncs" if is_hung else "slow syncs"
    return Fault(f"{name} of the disk {disk.name}" if disk else name, inject)


def throttled_process() -> Fault:
    return Fault("a throttled process", lambda node: Throttle(node.process.pid))


def packet_loss(stage: Stage, loss: float = LOSS) -> Fault:
    return Fault("packet loss", lambda node: PacketLoss(stage.site.network, node.id, loss), can_expire_sessions=True)


def _open_topic(stage: Stage, min_isr: int) -> None:
    stage.open_topic(TOPIC, stage.spread(PARTITIONS), {"min.insync.replicas": min_isr})
    stage.retry("cannot commit an offset", lambda: wire.commit_offset(stage.ids[0], "steady-0", (TOPIC, 0), 1))


def _measure_window(traffic: Traffic) -> tuple[float, int]:
    """Returns the 90th percentile of the next writes, and the number of offset commits that fail meanwhile."""
    since = time.monotonic()
    time.sleep(WINDOW_SECONDS)
    until = time.monotonic()

    writes = durations(traffic.writes, since, until)
    commits = durations(traffic.commits, since, until)
    return writes[len(writes) * 9 // 10] if writes else math.inf, commits.count(math.inf)


def _require_prompt_clients(stage: Stage, traffic: Traffic, usual: float, checks_commits: bool, when: str) -> None:
    """Call it as soon as the fault has begun."""
    began = time.monotonic()
    time.sleep(GRACE_SECONDS)

    while True:
        waited = time.monotonic() - began
        latency, failed_commits = _measure_window(traffic)
        outcome = (
            f"{waited:.0f} s {when}, the p90 of acks=all is {latency:.3f} s ({usual:.3f} s before), "
            f"and {failed_commits} offset commits fail"
        )
        if latency <= 2 * usual + SLACK_SECONDS and not (checks_commits and failed_commits):
            stage.say(outcome)
            return

        outcome += f". The medians are {traffic.describe_partitions(began + waited)}"
        if time.monotonic() - began > min(MAX_GRACE_SECONDS, GRACE_SECONDS * traffic.mean_overload):
            raise Red(outcome)
        stage.say(f"the machine is overloaded, so this is measured again: {outcome}")


def _require_no_departure(traffic: Traffic, is_forbidden: Callable[[Partition, int], bool], when: str) -> None:
    for (partition, broker), state in traffic.departures.items():
        if is_forbidden(partition, broker):
            raise Red(f"broker {broker} left the ISR of {partition[0]}-{partition[1]} {when}: {state}")


def _can_commit_without(stage: Stage, node: Node, min_isr: int) -> bool:
    """An operator's reassignment can leave a coordinator's partition with no replica to spare."""
    states = [state for (topic, _), state in metadata(stage.ids[0]).items() if topic == "__consumer_offsets"]
    return all(node.id not in state.replicas or len(set(state.replicas) & set(stage.ids)) > min_isr for state in states)


def _sicken(stage: Stage, node: Node, fault: Fault, min_isr: int, unaffected: Collection[Partition]) -> bool:
    healthy = [broker for broker in stage.ids if broker != node.id]
    checks_commits = _can_commit_without(stage, node, min_isr)
    when = f"after node {node.id} got {fault.name}"

    with Traffic(TOPIC, PARTITIONS, healthy) as traffic:
        usual, _ = _measure_window(traffic)
        if usual == math.inf:
            raise Red(f"acks=all writes to {TOPIC} fail on a healthy cluster")

        with fault.inject(node) as sickness:
            _require_prompt_clients(stage, traffic, usual, checks_commits, when)

    _require_no_departure(traffic, lambda partition, broker: broker in healthy or partition in unaffected, when)

    stage.wait_for_full_isrs(f"after node {node.id} recovered from {fault.name}")
    stage.delete_topics()
    return sickness.took_effect


def sicken_one(stage: Stage, node: Node, fault: Fault, min_isr: int) -> bool:
    """Needs three brokers. `min_isr` is that of `__consumer_offsets`."""
    _open_topic(stage, min_isr=2)
    return _sicken(stage, node, fault, min_isr, unaffected=())


def sicken_one_disk(
    stage: Stage, node: Node, disks: Sequence[Disk], is_hung: bool, min_isr: int, tracks_log_dirs: bool = True
) -> bool:
    """Slows down the first of two log directories, which must not have the metadata log. The other keeps its ISRs."""
    slow, fast = disks
    _open_topic(stage, min_isr=2)

    # The node leads one partition on each disk, and follows two.
    placement = {(TOPIC, index): slow if index < PARTITIONS // 2 else fast for index in range(PARTITIONS)}
    for partition, disk in placement.items():
        stage.place(node, partition, disk)
    stage.wait_for_full_isrs("after replicas moved between disks")

    unaffected = [partition for partition, disk in placement.items() if disk is fast and tracks_log_dirs]
    return _sicken(stage, node, slow_syncs(is_hung, slow), min_isr, unaffected)


def _only_expired(stage: Stage, log_sizes: Sequence[int]) -> set[int]:
    """Returns the brokers whose session has expired since the logs had these sizes, or none if one was demoted.

    The fence can be too short for a poll of the metadata to see it.
    """
    logs = "".join(node.log_since(size) for node, size in zip(stage.nodes, log_sizes, strict=True))
    if "broker demoted" in logs:
        return set()
    return set(map(int, re.findall(r"broker fenced: its session expired.* broker=(\d+)", logs)))


def _keep_isrs(stage: Stage, sicknesses: Sequence[Sickness], when: str, can_expire_sessions: bool = False) -> bool:
    log_sizes = [node.log_size() for node in stage.nodes]
    with Traffic(TOPIC, PARTITIONS, stage.ids) as traffic:
        with contextlib.ExitStack() as stack:
            for sickness in sicknesses:
                stack.enter_context(sickness)
            time.sleep(ALL_SICK_SECONDS)
        time.sleep(AFTERMATH_SECONDS)

    expired = _only_expired(stage, log_sizes) if can_expire_sessions else set()
    _require_no_departure(traffic, lambda _, broker: broker in stage.ids and broker not in expired, when)
    stage.say(f"only the expired sessions of {expired} change an ISR {when}" if expired else f"every ISR stays whole {when}")

    stage.delete_topics()
    return all(sickness.took_effect for sickness in sicknesses)


def sicken_all(stage: Stage, fault: Fault) -> bool:
    # With this minimum, nothing but the comparison with its peers keeps a broker in the ISR.
    _open_topic(stage, min_isr=1)
    sicknesses = [fault.inject(node) for node in stage.brokers]
    return _keep_isrs(stage, sicknesses, f"while all brokers have {fault.name}", fault.can_expire_sessions)


def saturate(stage: Stage) -> bool:
    _open_topic(stage, min_isr=1)
    stage.open_topic(BUSY_TOPIC, stage.spread(PARTITIONS), TOPIC_CONFIGS)

    states = metadata(stage.ids[0])
    leaders = {index: states[BUSY_TOPIC, index].leader for index in range(PARTITIONS)}
    return _keep_isrs(stage, [Saturation(BUSY_TOPIC, leaders, BUSY_VALUE_SIZES)], "under heavy load")
