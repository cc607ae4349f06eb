"""The cluster of one history: its nodes, what the oracle expects of it, and the steps so far."""

from __future__ import annotations

import contextlib
import itertools
import random
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from tests.harness.isolated.disks import Disk
from tests.harness.isolated.network import Network, address
from tests.harness.isolated.nodes import CONTROLLER, KAFKA, Node
from tests.harness.isolated.shell import run
from tests.harness.waits import holds_within
from tests.suites.chaos.probe_requests import Partition, PartitionState, metadata

from .oracle import Expected, Violation
from .wire import Refused

T = TypeVar("T")

WAIT_SECONDS = 20
POLL_SECONDS = 0.04
CLUSTER_ID = "aGlzdG9yeS1vZi1hbi1vcA"
HOUR_MS = 3_600_000
# The roles of the nodes: `c` is a controller, `b` a broker.
SHAPES = ("cb", "cb", "c b", "c b b", "c b b", "c b b", "cb b", "c b b b", "cb cb cb")
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": 150,
    "broker.session.timeout.ms": 6000,
    "controller.quorum.election.timeout.ms": 600,
    "log.cleaner.backoff.ms": 100,
    "log.cleaner.dedupe.buffer.size": 1 << 21,
    "log.flush.start.offset.checkpoint.interval.ms": 500,
    "log.initial.task.delay.ms": 0,
    "log.retention.check.interval.ms": 200,
    "logbus.remote.storage.request.timeout.ms": 3000,
    "remote.log.manager.task.interval.ms": 100,
    "replica.fetch.backoff.ms": 50,
    "replica.fetch.wait.max.ms": 200,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
    "transaction.state.log.num.partitions": 1,
}
# Each start draws these again, so a node can have no snapshot or checkpoint, a current one, or an old one.
INTERVALS: dict[str, tuple[int, ...]] = {
    "metadata.log.max.snapshot.interval.ms": (200, HOUR_MS, HOUR_MS),
    "metadata.log.max.record.bytes.between.snapshots": (1 << 20, 20 << 20, 20 << 20, 20 << 20),
    "log.flush.offset.checkpoint.interval.ms": (200, 60_000),
    "replica.high.watermark.checkpoint.interval.ms": (200, 5000),
    "log.segment.delete.delay.ms": (50, 60_000),
}


@dataclass
class Topic:
    name: str
    # `plain`, `compacted` or `tiered`.
    kind: str
    # The start of every value, which differs between the incarnations of a name.
    stamp: bytes
    partitions: list[Expected]


class World:
    def __init__(self, seed: int, binary: str, home: Path, file_system: str, ignored: Collection[str]) -> None:
        self.dice = dice = random.Random(seed)
        self.binary, self.home, self.ignored = binary, home, ignored
        self.began = time.monotonic()
        self.effects: Counter[str] = Counter()
        self.topics: dict[str, Topic] = {}
        self.numbers = itertools.count()
        # Brokers with a log directory that has failed.
        self.degraded: set[int] = set()
        # Disks that the operator has taken out of `log.dirs`.
        self.unlisted: set[Disk] = set()
        self.has_open_transaction = False
        # The partitions whose loss must be reported after the current step.
        self.unreported: list[Expected] = []
        self.may_report_loss = False
        self._depth = 0

        shape = dice.choice(SHAPES)
        roles = dict(enumerate(shape.split(), start=1))
        self.voters = [number for number, role in roles.items() if "c" in role]
        count = sum("b" in role for role in roles.values())
        self.min_isr = min(count, dice.choice((1, 1, 2)))
        self.has_tiering, self.is_synced = dice.random() < 0.5, dice.random() < 0.5
        # The probability that more than 1 MiB of metadata follows a step.
        self.churn = dice.choice((0, 0.3, 0.7))
        self.bucket, images = home / "bucket", home / "images"
        self.bucket.mkdir()
        images.mkdir()
        run(["mount", "-t", "tmpfs", "tmpfs", images])
        Network(len(roles))
        common = {
            **SETTINGS,
            "controller.quorum.voters": ",".join(f"{n}@{address(n)}:{CONTROLLER}" for n in self.voters),
            "min.insync.replicas": self.min_isr,
            "transaction.state.log.min.isr": self.min_isr,
            "transaction.state.log.replication.factor": count,
            "rlmm.config.remote.log.metadata.topic.min.isr": self.min_isr,
            "rlmm.config.remote.log.metadata.topic.replication.factor": count,
            "remote.log.storage.system.enable": str(self.has_tiering).lower(),
            "logbus.remote.storage.url": self.bucket.as_uri(),
        }
        self.nodes: list[Node] = []
        for number, role in roles.items():
            listeners = {
                "c": f"CONTROLLER://{address(number)}:{CONTROLLER}",
                "b": f"PLAINTEXT://{address(number)}:{KAFKA}",
            }
            own = {
                "process.roles": ",".join("controller" if letter == "c" else "broker" for letter in role),
                "listeners": ",".join(listeners[letter] for letter in role),
            }
            layout = "three-disks" if "b" in role else "one-dir"
            place = str(home / f"node-{number}")
            node = Node(
                number, len(roles), place, images, binary, {**common, **own}, 64, layout, file_system=file_system
            )
            self.nodes.append(node)
        self.brokers = [node for node in self.nodes if "b" in roles[node.id]]
        self._configs = {node.id: Path(node.config).read_text() for node in self.nodes}
        synced = ", flush.messages=1" if self.is_synced else ""
        self.say(f"nodes 1 to {len(roles)} with the roles {shape}, min.insync.replicas={self.min_isr}{synced}")

    def say(self, text: str) -> None:
        print(f"{time.monotonic() - self.began:6.1f}s  {'  ' * self._depth}{text}", flush=True)

    def did(self, effect: str, text: str = "") -> None:
        """Counts a step that has taken effect."""
        self.effects[effect] += 1
        self.say(f"{effect}: {text}" if text else effect)

    @contextlib.contextmanager
    def indented(self) -> Iterator[None]:
        self._depth += 1
        yield
        self._depth -= 1

    def retry(self, what: str, attempt: Callable[[], T], seconds: float = WAIT_SECONDS) -> T:
        """Repeats a request or a check until it passes, and otherwise raises its last failure."""
        results: list[T] = []
        failures: list[Exception] = []

        def passes() -> bool:
            self.watch()
            try:
                results.append(attempt())
            except (OSError, Refused, Violation) as failure:
                failures[:] = [failure]
                return isinstance(failure, Violation) and failure.kind in self.ignored
            return True

        holds_within(passes, seconds, pause=POLL_SECONDS)
        if results:
            return results[0]
        raise failures[0] if isinstance(failures[0], Violation) else Violation("stuck", f"{what}: {failures[0]}")

    def wait(self, what: str, holds: Callable[[], object]) -> None:
        def check() -> None:
            if not holds():
                raise Violation("stuck", f"timed out waiting until {what}")

        self.retry(what, check)

    @contextlib.contextmanager
    def unless_ignored(self) -> Iterator[None]:
        try:
            yield
        except Violation as violation:
            if violation.kind not in self.ignored:
                raise

    def watch(self) -> None:
        for node in self.nodes:
            if node.expected_up and not node.runs():
                raise Violation("crash", f"node {node.id} exited with {node.process.returncode}\n{node.log_tail(5)}")

    def partitions(self) -> list[Expected]:
        return [partition for topic in self.topics.values() for partition in topic.partitions]

    def running(self) -> list[Node]:
        return [node for node in self.brokers if node.expected_up]

    def healthy(self) -> list[int]:
        return [node.id for node in self.running() if node.id not in self.degraded]

    def any_broker(self) -> int:
        return int(self.running()[0].id)

    def node(self, number: int) -> Node:
        return self.nodes[number - 1]

    def has_quorum_without(self, node: Node) -> bool:
        return node.id not in self.voters or len(self.voters) >= 3

    def state(self, key: Partition) -> PartitionState:
        return metadata(self.any_broker()).get(key, PartitionState(-1, [], []))

    def leader(self, key: Partition) -> int:
        if (leader := self.state(key).leader) < 0:
            raise Violation("stuck", f"{key[0]}-{key[1]} has no leader")
        return leader

    def available(self) -> list[Expected]:
        """Returns the partitions that accept writes, and that no reassignment is waiting for."""
        states = metadata(self.any_broker()) if self.running() else {}
        return [
            partition
            for partition in self.partitions()
            if (state := states.get(partition.key))
            and state.leader > 0
            and state.replicas == partition.replicas
            and len(state.isr) >= min(self.min_isr, len(state.replicas))
        ]

    def settle(self, partitions: Collection[Expected] | None = None) -> None:
        """Waits until all brokers report the assigned replicas, a leader and a full ISR, by default everywhere."""

        def check() -> None:
            views = [metadata(node.id) for node in self.running()]
            assigned = {p.key: p.replicas for p in (self.partitions() if partitions is None else partitions)}
            if partitions is None:
                assigned = {key: state.replicas for view in views for key, state in view.items()} | assigned
            for (key, replicas), view in itertools.product(assigned.items(), views):
                state = view.get(key)
                if not state or state != views[0].get(key) or state.replicas != replicas or state.leader < 0:
                    raise Violation("stuck", f"{key[0]}-{key[1]} should be led on {replicas}, but is {state}")
                if not set(replicas) & set(self.healthy()) <= set(state.isr):
                    raise Violation("stuck", f"{key[0]}-{key[1]} stays out of sync: {state}")

        self.retry("the cluster settles", check)

    def start(self, *nodes: Node) -> None:
        for node in nodes:
            drawn = {name: self.dice.choice(values) for name, values in INTERVALS.items()}
            lines = "".join(f"{name}={value}\n" for name, value in drawn.items())
            lines += f"log.dirs={','.join(str(data(disk)) for disk in node.log_disks if disk not in self.unlisted)}\n"
            Path(node.config).write_text(self._configs[node.id] + lines)
            with open(node.log_path, "a") as log:
                log.write(f"--- start at {time.monotonic() - self.began:.1f}s with {drawn}\n")
            node.start()
        for node in nodes:
            self.wait(f"node {node.id} is ready", node.is_ready)

    def format(self, node: Node) -> None:
        """Formats a stopped node's empty disks, and lists all of them in `log.dirs`."""
        self.unlisted.difference_update(node.disks)
        Path(node.config).write_text(self._configs[node.id])
        node.format(CLUSTER_ID)

    def stop(self, node: Node) -> None:
        has_failed_disk = any(disk.has_failed for disk in node.disks)
        if (code := node.stop()) is None or (code != 0 and not has_failed_disk):
            raise Violation("crash", f"node {node.id} ended its shutdown with {code}\n{node.log_tail(5)}")

    def stop_all(self) -> None:
        """Stops the brokers one after another, and then the controllers."""
        order = self.dice.sample(self.nodes, len(self.nodes))
        order.sort(key=lambda node: node.id in self.voters)
        for node in order:
            if len(self.voters) > 1 and node is order[-2]:
                # The last voter has no quorum, and would wait for one.
                order[-1].expected_up = False
                order[-1].signal(signal.SIGTERM)
            self.stop(node)

    def tool(self, *words: str) -> subprocess.CompletedProcess[str]:
        servers = ",".join(node.bootstrap for node in self.running())
        command = [self.binary, *words, "--bootstrap-server", servers]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def close(self, keep_disks: bool) -> None:
        for node in self.nodes:
            if node.runs():
                node.kill()
            for disk in node.disks:
                if keep_disks:
                    if disk.has_failed:
                        disk.mount_again()
                    run(["cp", "-a", "--sparse=always", disk.path, f"{disk.path}-kept"])
                disk.close()


def data(disk: Disk) -> Path:
    """Returns the log directory on a disk."""
    return Path(disk.path, "data")


def disks_with(node: Node, name: object) -> list[Disk]:
    """Returns the working disks that have the live directory of a partition."""
    return [disk for disk in node.log_disks if not disk.has_failed and (data(disk) / str(name)).is_dir()]
