"""Faults that end connections without a reset. Writes must resume in time, also while a node is still down."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

from tests.harness.isolated.availability import RESUME_SECONDS, seconds_until_writable
from tests.harness.isolated.setting import (
    BUSY,
    HEAVY_WRITES,
    NO_NEW_CONNECTIONS,
    PACKET_LOSS,
    SLOW_DISK,
    SLOW_SYNCS,
    THROTTLED,
    Setting,
)
from tests.suites.chaos.red import Red

if TYPE_CHECKING:
    from tests.harness.isolated.nodes import Node
    from tests.suites.chaos.run import Run

# With fewer nodes, the loss of one ends the quorum.
MIN_NODES = 3
# The faults of stress_faults.py, and the stress that each needs in the setting.
NEEDED_STRESSES = {
    "heavy writes": HEAVY_WRITES,
    "slow writes": SLOW_DISK,
    "no new connections": NO_NEW_CONNECTIONS,
    **dict.fromkeys(("slow syncs", "hung syncs", "slow syncs of one disk", "slow syncs on all"), SLOW_SYNCS),
    **dict.fromkeys(("throttled", "throttled on all"), THROTTLED),
    **dict.fromkeys(("packet loss", "packet loss on all"), PACKET_LOSS),
    "heavy load": BUSY,
}


def _require_writes(run: Run, after: str) -> None:
    seconds = seconds_until_writable([node.id for node in run.nodes if node.expected_up])
    if seconds > RESUME_SECONDS:
        raise Red(f"acks=all writes do not resume within {RESUME_SECONDS} s after {after}")
    run.say(f"writes resume {seconds:.1f}s after {after}")
    run.write_pauses.append((seconds, after))


def _choose_node(run: Run) -> Node:
    """Chooses a node once the cluster can spare any."""
    run.wait_until_in_sync()
    node: Node = run.note_target(run.dice.choice(run.nodes))
    return node


def vanish(run: Run, node: Node) -> bool:
    """Kills a node unseen by its peers. The clients get a reset, or else the run would wait for their timeouts."""
    others = [other.id for other in run.nodes if other is not node]
    for other in others:
        run.network.cut(node.id, other)
    was_killed = node.kill()
    run.network.unplug(node.id)
    run.network.heal()
    return bool(was_killed and not run.network.reaches(others[0], node.id))


def host_vanishes(run: Run) -> bool:
    node = _choose_node(run)
    hit = vanish(run, node)
    _require_writes(run, f"the host of node {node.id} vanished")
    run.network.replace_host(node.id)
    run.start(node)
    return hit


def new_address(run: Run) -> bool:
    """A host vanishes, and its node returns elsewhere within seconds, as a pod does."""
    node = _choose_node(run)
    hit = vanish(run, node)
    run.pause(0, 3)
    run.site.move_host(node.id)
    node.start()

    began = time.monotonic()
    _require_writes(run, f"node {node.id} returned with a new address")
    run.wait_until_ready(node)
    if (seconds := time.monotonic() - began) > RESUME_SECONDS:
        raise Red(f"node {node.id} needed {seconds:.0f} s to get ready at its new address")
    return hit


def idle_then_kill(run: Run) -> bool:
    """Changes no metadata until the firewall has forgotten the idle connections, which the failover then needs."""
    run.wait_until_in_sync()
    time.sleep(run.site.setting.firewall_idle_seconds + 2)
    # A new controller would open new connections.
    node = run.note_target(run.cluster.follower(run.dice))
    if node is None:
        return False

    hit = node.kill()
    _require_writes(run, f"node {node.id} was killed behind the firewall")
    run.start(node)
    return bool(hit)


def firewall_forgets(run: Run) -> bool:
    """The firewall forgets all connections. A kill then needs those that the writes have not used."""
    router = run.site.router
    node = _choose_node(run)
    dropped = router.counts().dropped
    router.forget_connections()
    _require_writes(run, "the firewall forgot all connections")

    run.wait_until_in_sync()
    node.kill()
    _require_writes(run, f"node {node.id} was killed")
    run.start(node)
    return bool(router.counts().dropped > dropped)


SILENT_FAULTS = {
    "host vanishes": host_vanishes,
    "new address": new_address,
    "idle, kill -9": idle_then_kill,
    "firewall forgets": firewall_forgets,
}


def unmet_need(kind: str, setting: Setting, nodes: int) -> str | None:
    """Returns what a run lacks for a kind of fault, if anything."""
    if (kind in SILENT_FAULTS or kind in NEEDED_STRESSES) and nodes < MIN_NODES:
        return f"at least {MIN_NODES} nodes"
    if kind in NEEDED_STRESSES and NEEDED_STRESSES[kind] not in setting.stresses:
        return f"a --setting with {NEEDED_STRESSES[kind]}"
    if kind == "new address" and not setting.has_names:
        return "a --setting with dns=MS"
    if kind == "idle, kill -9" and setting.firewall_idle_seconds is None:
        return "a --setting with firewall=SECONDS"
    if kind == "firewall forgets" and setting.is_plain:
        return "a --setting other than plain"
    return None
