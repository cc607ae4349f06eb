"""The steps of an operator's history (history.py) that must lose nothing under load."""

from __future__ import annotations

import contextlib
import functools
import os
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from tests.harness.isolated import shell
from tests.harness.waits import holds_within
from tests.suites.chaos import compacted
from tests.suites.chaos.disk_faults import torn_tail
from tests.suites.chaos.histories import wire
from tests.suites.chaos.moves import MOVED_SECONDS, reassign
from tests.suites.chaos.process_faults import kill, restart_all, rolling_restart

if TYPE_CHECKING:
    from tests.harness.isolated.disks import Disk
    from tests.harness.isolated.nodes import Node
    from tests.suites.chaos.run import Run

# None of these orders a deletion.
TOPIC_CONFIGS = {
    "segment.bytes": (1 << 20, 2 << 20),
    "index.interval.bytes": (256, 4096),
    "retention.bytes": (-1, 1 << 40),
    "max.message.bytes": (1 << 20, 1_000_000),
}
BROKER_CONFIGS = {"num.replica.fetchers": (1, 2), "log.cleaner.threads": (1, 2)}


def _drain_and_undo(run: Run, node: Node) -> bool:
    run.wait_until_in_sync()
    topics = {*run.topics, compacted.TOPIC}
    states = sorted(run.cluster.states().items())
    before = {key: state.replicas for key, state in states if key[0] in topics and node.id in state.replicas}
    reassign(run.cluster, {key: [n for n in ids if n != node.id] for key, ids in before.items()}, wait=True)

    def is_drained() -> bool:
        return not any(key in before for disk in node.log_disks for key in disk.partitions())

    hit = holds_within(is_drained, MOVED_SECONDS)
    reassign(run.cluster, before, wait=True)
    return bool(hit and before)


def drain_undo_restart(run: Run) -> bool:
    """Reassigns the load's partitions away from a node and back, and then restarts that node or all of them."""
    node = run.note_target(run.dice.choice(run.nodes))
    hit = _drain_and_undo(run, node)
    restart = run.dice.choice([restart_all, rolling_restart, functools.partial(kill, node=node)])
    return bool(restart(run) and hit)


def change_configs(run: Run) -> bool:
    """Changes a config of each topic of the load, and one of all brokers."""
    for topic in (*run.topics, compacted.TOPIC):
        name = run.dice.choice(sorted(TOPIC_CONFIGS))
        change = f"{name}={run.dice.choice(TOPIC_CONFIGS[name])}"
        run.cluster.tool("kafka-configs", "--alter", "--topic", topic, "--add-config", change)
    name = run.dice.choice(sorted(BROKER_CONFIGS))
    change = f"{name}={run.dice.choice(BROKER_CONFIGS[name])}"
    brokers = ("--entity-type", "brokers", "--entity-default")
    run.cluster.tool("kafka-configs", "--alter", *brokers, "--add-config", change)
    return bool(
        holds_within(lambda: change in run.cluster.try_tool("kafka-configs", "--describe", *brokers).stdout, 30)
    )


def _some_directories(run: Run, disk: Disk) -> list[Path]:
    names = [f"{topic}-{index}" for topic, index in disk.partitions() if topic in (*run.topics, compacted.TOPIC)]
    return [Path(disk.path, "data", name) for name in run.dice.sample(names, min(5, len(names)))]


def linked_directory(run: Run) -> bool:
    """Stops a node, and replaces some partition directories with symbolic links."""
    run.wait_until_in_sync()
    node = run.note_target(run.dice.choice(run.nodes))
    is_stopped = node.stop() == 0
    linked = [path for disk in node.log_disks for path in _some_directories(run, disk) if not path.is_symlink()]
    for directory in linked:
        # On the same disk, so that the other faults still fail, fill or wipe a replica together with its log directory.
        target = Path(tempfile.mkdtemp(prefix="linked-", dir=directory.parents[1]), directory.name)
        directory.rename(target)
        directory.symlink_to(target)
    shell.run(["sync", "--file-system", *(disk.path for disk in node.log_disks)])
    run.start(node)
    return bool(is_stopped and linked)


def move_between_disks(run: Run) -> bool:
    """Moves some replicas to a node's other log directory. Half of the time, the node is killed meanwhile."""
    if not (nodes := [node for node in run.nodes if len(node.log_disks) > 1]):
        return False
    run.wait_until_in_sync()
    node = run.note_target(run.dice.choice(nodes))
    source, target = run.dice.sample(node.log_disks, 2)
    directories = _some_directories(run, source) or _some_directories(run, target)
    if directories and directories[0].is_relative_to(target.path):
        source, target = target, source

    def have_moved() -> bool:
        remaining = [directory for directory in directories if directory.exists()]
        for topic, index in (directory.name.rsplit("-", 1) for directory in remaining):
            with contextlib.suppress(OSError, wire.Refused):
                wire.move_to_dir(node.id, (topic, int(index)), f"{target.path}/data")
        return not remaining

    have_moved()
    if run.dice.random() < 0.5:
        kill(run, node)
    return bool(directories and holds_within(have_moved, MOVED_SECONDS, pause=0.5))


def set_data_aside(run: Run) -> None:
    """Leaves stray replicas and torn tails for the hand-back. A full or wiped disk has removed earlier ones."""
    _drain_and_undo(run, run.dice.choice(run.nodes))
    torn_tail(run)
    # A stray replica is never synced, so a power cut can leave zeros at its end.
    for disk in (disk for node in run.nodes for disk in node.log_disks):
        for segment in Path(disk.path, "data").glob("*-stray/*.log"):
            with contextlib.suppress(FileNotFoundError), segment.open("r+b") as file:
                file.seek(0, os.SEEK_END)
                file.write(bytes(100))


def missing_set_aside_data(nodes: list[Node]) -> list[str]:
    """Returns the forms of data that no node has set aside, as file name patterns."""
    directories = [Path(disk.path, "data") for node in nodes for disk in node.log_disks]
    patterns = ("*-stray/*.log", "*/logbus-set-aside-*/*.log")
    return [pattern for pattern in patterns if not any(any(directory.glob(pattern)) for directory in directories)]


OPERATOR_FAULTS = {
    "drain, undo, restart": drain_undo_restart,
    "config changes": change_configs,
    "linked directory": linked_directory,
    "move between disks": move_between_disks,
}
