"""Plays the history of one seed."""

from __future__ import annotations

from tests.suites.chaos.probe_requests import metadata

from . import checks, online, outages, wire
from .world import World, disks_with

# A run of many histories fails unless each of these has taken effect.
EFFECTS = (
    "create a plain topic",
    "create a compacted topic",
    "create a tiered topic",
    "write",
    "commit",
    "abort",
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
    "replica checked",
    "loss report checked",
)


def set_up(world: World) -> None:
    for node in world.nodes:
        world.format(node)
    world.start(*world.nodes)
    online.create_topic(world, "orders", "plain")
    online.create_topic(world, "users", "compacted")
    if world.has_tiering:
        online.create_topic(world, "archive", "tiered")
        world.wait(
            "the remote log metadata exists", lambda: ("__remote_log_metadata", 0) in metadata(world.any_broker())
        )
    world.retry("FindCoordinator", lambda: wire.transaction_coordinator(world.any_broker(), "any"))
    world.settle()
    online.transact(world)
    online.offload(world)
    if len(world.brokers) == 1:
        # No step takes the first disk from a single broker, so the oracle need not know the internal topics.
        node = world.brokers[0]
        for topic, index in metadata(node.id):
            if topic.startswith("__") and disks_with(node, f"{topic}-{index}") != node.log_disks[:1]:
                online.move_to(world, node, (topic, index), node.log_disks[0])


def play(world: World, outage_count: int) -> None:
    """Raises `Violation` at the first check that fails."""
    set_up(world)
    for _ in range(outage_count):
        online.meanwhile(world, 0, 2)
        world.settle()
        log_sizes = {node.id: node.log_size() for node in world.nodes}
        before = world.effects.total()
        # A step that does not apply to this cluster does nothing.
        while world.effects.total() == before:
            world.dice.choices(list(outages.STEPS), list(outages.STEPS.values()))[0](world)
        checks.check_everything(world)
        checks.check_losses_are_reported(world, log_sizes)
    outages.let_every_replica_lead(world)
    checks.check_bucket_is_trimmed(world)
    checks.check_no_loss_is_reported(world)
