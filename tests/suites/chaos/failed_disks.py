"""Disks that fail under a running broker, and later return without their unsynced data."""

from __future__ import annotations

from typing import TYPE_CHECKING

from tests.harness.waits import holds_within
from tests.suites.chaos.progress import BOUND_SECONDS, QUIET_TOPIC, expect_out_of_isr
from tests.suites.chaos.red import Red

if TYPE_CHECKING:
    from tests.harness.isolated.disks import Disk
    from tests.harness.isolated.nodes import Node
    from tests.suites.chaos.run import Run


def expect_exit(node: Node) -> None:
    if not holds_within(lambda: not node.runs(), BOUND_SECONDS):
        raise Red(f"node {node.id} keeps running without a disk that it needs\n{node.log_tail()}")
    if node.process.returncode != 1:
        raise Red(f"node {node.id} exited with {node.process.returncode} instead of 1\n{node.log_tail()}")


def _fail_one_of(run: Run, disks: list[tuple[Node, Disk]]) -> bool:
    if not disks:
        return False
    run.wait_until_in_sync()
    node, disk = run.dice.choice(disks)
    run.note_target(node)
    # This gives every quiet replica an unsynced record. The pause lets the followers learn the high watermark.
    run.probe.check("before a disk failed")
    run.pause(1, 2)
    survives = node.survives_without(disk)
    offline = [key for lost in ([disk] if survives else node.log_disks) for key in lost.partitions()]
    node.expected_up = survives
    disk.fail()
    if disk not in node.log_disks:
        run.cluster.change_metadata(QUIET_TOPIC)
    if not survives:
        expect_exit(node)
    expect_out_of_isr(run.cluster, node.id, offline, run.dice.uniform(3, 6))
    run.wait_for_progress(f"a disk of node {node.id} had failed")
    run.watch()
    if node.stop() is None:
        raise Red(f"node {node.id} does not shut down with a failed disk\n{node.log_tail()}")
    run.brief.begin_anew(node)
    disk.mount_again()
    run.start(node)
    return any(topic == QUIET_TOPIC for topic, _ in offline)


def failed_disk(run: Run) -> bool:
    """Fails one of a node's two log directories. The broker must keep running."""
    return _fail_one_of(run, [(node, disk) for node in run.nodes for disk in node.disks if node.survives_without(disk)])


def failed_last_disk(run: Run) -> bool:
    """Fails a node's only log directory, while its metadata directory works. The broker must exit."""
    return _fail_one_of(run, [(node, node.disks[1]) for node in run.nodes if node.layout == "separate-metadata"])


def failed_metadata_disk(run: Run) -> bool:
    """Fails the disk with a node's metadata log. The broker must exit."""
    return _fail_one_of(run, [(node, node.disks[0]) for node in run.nodes])
