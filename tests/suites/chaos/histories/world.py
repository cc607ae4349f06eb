"""The cluster of one history: its nodes, what the oracle expects of it, and the steps so far."""

from __future__ import annotations

import contextlib
import itertools
import random
import signal
import subprocess
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

from tests.harness.configs import UNSYNCED_BROKER
from tests.harness.isolated.disks import Disk
from tests.harness.isolated.setting import Setting
from tests.harness.isolated.shell import run
from tests.harness.isolated.site import Site
from tests.suites.chaos.demotion import holds_after_backoff
from tests.suites.chaos.probe_requests import Partition, PartitionState, metadata
from tests.suites.chaos.segments import CorruptBatch, read_log

from .levels import Levels
from .oracle import Excuse, Expected, Violation
from .servers import KafkaServer, Server
from .wire import Producer, Refused, log_end, voters

T = TypeVar("T")

# Only a failure waits this long. The time passes more slowly while the machine is overloaded, up to `--max-wait`.
WAIT_SECONDS = 45
POLL_SECONDS = 0.03
MAX_POLL_SECONDS = 2
# The images are sparse. With less than 1 GiB free, a broker would keep no replica that was reassigned.
DISK_MIB = 1536
HOUR_MS = 3_600_000
# The roles of the nodes: `c` is a controller, `b` a broker.
SHAPES = ("cb", "c b", "c b b", "c b b", "c b b", "cb b", "c b b b", "c b b b", "cb cb cb", "cb cb cb", "cb cb cb")
OFFSETS, TRANSACTIONS, REMOTE_METADATA = "__consumer_offsets", "__transaction_state", "__remote_log_metadata"
SETTINGS = {
    "auto.create.topics.enable": "false",
    "auto.leader.rebalance.enable": "false",
    "broker.heartbeat.interval.ms": 500,
    "log.cleaner.backoff.ms": 150,
    "log.cleaner.dedupe.buffer.size": 1 << 21,
    "log.flush.start.offset.checkpoint.interval.ms": 500,
    "log.initial.task.delay.ms": 0,
    "log.retention.check.interval.ms": 300,
    "offsets.topic.num.partitions": 1,
    "remote.log.manager.task.interval.ms": 250,
    "replica.fetch.backoff.ms": 50,
    "replica.fetch.wait.max.ms": 400,
    "rlmm.config.remote.log.metadata.topic.num.partitions": 1,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": 500,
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


@dataclass(frozen=True)
class Options:
    seed: int
    binary: str
    home: Path
    file_system: str
    # The kinds of failure after which the history continues.
    ignored: Collection[str]
    on_kafka: bool
    max_wait_seconds: int
    # `power-cuts`, `tiering`, `networks`, or None for all kinds of outage.
    only: str | None
    setting: Setting
    levels: Levels
    # Whether the brokers sync records before they acknowledge them, as logbus does by default.
    is_synced: bool


class World:
    def __init__(self, options: Options) -> None:
        self.dice = dice = random.Random(options.seed)
        self.options = options
        self.home = options.home
        self.server = KafkaServer if options.on_kafka else Server
        self.began = time.monotonic()
        self.effects: Counter[str] = Counter()
        self.topics: dict[str, Topic] = {}
        # The oracle follows their replicas, but not their records.
        self.internal: dict[str, Expected] = {}
        # The partitions of the transactional applications in a power cut, which check their own records.
        self.temporary: list[Expected] = []
        self.numbers = itertools.count()
        # Brokers with a log directory that has failed.
        self.degraded: set[int] = set()
        # Disks that the operator has taken out of `log.dirs`.
        self.unlisted: set[Disk] = set()
        # Nodes that are down after a clean shutdown.
        self.stopped_cleanly: set[int] = set()
        # The node that was stopped or killed most recently.
        self.last_halted: Server | None = None
        # The broker that never returns. It is no longer in `nodes`, `brokers` or `voters`.
        self.dead: Server | None = None
        self.has_open_transaction = False
        # The last response for a transactional ID that is initialized again after each outage.
        self.transactional_producer: Producer | None = None
        # The partitions whose loss must be reported after the current step.
        self.unreported: list[Expected] = []
        # Whether this outage has done more to a node than to stop or kill it, so that it may have set records aside.
        self.has_damaged_files = False
        # The nodes that this outage has killed, and where their metadata logs ended then.
        self.killed_at: dict[int, int] = {}
        # The IDs of the findings that were accepted, and when their newest entries expire. A finding lasts for days.
        self.accepted_findings: dict[str, int] = {}
        # The `unclean.recovery.timeout.ms` of the nodes that start now, or None for the default.
        self.recovery_timeout_ms: int | None = None
        self._depth = 0
        self._side_draws: Counter[str] = Counter()
        self._configs: dict[int, str] = {}
        self._servers: dict[int, Server] = {}

        shape = "cb cb cb" if options.only in ("power-cuts", "networks") else dice.choice(SHAPES)
        roles = dict(enumerate(shape.split(), start=1))
        self.voters = [number for number, role in roles.items() if "c" in role]
        count = sum("b" in role for role in roles.values())
        self.is_synced = options.is_synced
        # With three replicas and a minimum of two, no power cut has an excuse for a lost record.
        self.has_default_replication = self.is_synced and options.only == "power-cuts"
        self.min_isr = 2 if self.has_default_replication else min(count, dice.choice((1, 1, 2)))
        self.has_tiering = dice.random() < {"power-cuts": 0, "tiering": 1, "networks": 0.5, None: 0.5}[options.only]
        # A single broker that syncs often leaves a power cut little to lose.
        self.syncs_rarely = dice.random() < 0.5
        self.has_dynamic_quorum = dice.random() < 0.6 and options.levels.allows_dynamic_quorum
        # The probability that more than 1 MiB of metadata follows a step.
        self.churn = dice.choice((0, 0, 0.2, 0.5))
        self.bucket = self.home / "bucket"
        self.bucket.mkdir()
        (self.home / "images").mkdir()
        run(["mount", "-t", "tmpfs", "tmpfs", self.home / "images"])
        # The last address is for a broker that replaces a dead one.
        self.site = Site(options.setting, len(roles) + 1, self.home)
        self._settings = {
            **SETTINGS,
            **self.server.settings(self.bucket, options.setting),
            **self.site.quorum_configs(self.voters, self.has_dynamic_quorum),
            **self.site.memory_configs(),
            "min.insync.replicas": self.min_isr,
            "offsets.topic.replication.factor": count,
            "transaction.state.log.min.isr": self.min_isr,
            "transaction.state.log.replication.factor": count,
            "rlmm.config.remote.log.metadata.topic.min.isr": self.min_isr,
            "rlmm.config.remote.log.metadata.topic.replication.factor": count,
            "remote.log.storage.system.enable": str(self.has_tiering).lower(),
            "follower.fetch.last.tiered.offset.enable": dice.choice(("true", "true", "false")),
        }
        if not self.is_synced:
            self._settings.update(UNSYNCED_BROKER)
        self.nodes: list[Server] = []
        self.brokers: list[Server] = []
        for role in roles.values():
            self.add_node(role)
        kind = "dynamic" if self.has_dynamic_quorum else "static"
        configs = f"min.insync.replicas={self.min_isr}, {'synced' if self.is_synced else 'unsynced'}, {options.levels}"
        self.say(f"nodes 1 to {len(roles)} with the roles {shape}, a {kind} quorum, {configs}")

    def add_node(self, role: str) -> Server:
        """Creates a node with the next ID and empty disks."""
        number = len(self._servers) + 1
        settings = {
            **self._settings,
            "process.roles": ",".join("controller" if letter == "c" else "broker" for letter in role),
            **self.site.listener_configs(number, is_broker="b" in role, is_controller="c" in role),
        }
        node = self.server(
            number,
            count=len(self.voters),
            home=str(self.home / f"node-{number}"),
            images=self.home / "images",
            binary=self.options.binary,
            settings=settings,
            mib=DISK_MIB if "b" in role else 64,
            layout="three-disks" if "b" in role else "one-dir",
            file_system=self.options.file_system,
        )
        self._servers[number] = node
        self._configs[number] = Path(node.config).read_text()
        self.nodes.append(node)
        if "b" in role:
            self.brokers.append(node)
        return node

    @contextlib.contextmanager
    def own_dice(self, seed: str | None = None) -> Iterator[None]:
        """Gives a step its own random numbers. How many it draws can depend on timing, and must not affect the next."""
        outer = self.dice
        self.dice = random.Random(seed or outer.getrandbits(64))
        yield
        self.dice = outer

    def side_dice(self, name: str) -> contextlib.AbstractContextManager[None]:
        """Draws from a named stream of the seed, which leaves the random numbers of all other steps unchanged."""
        self._side_draws[name] += 1
        return self.own_dice(f"{name} {self.options.seed} {self._side_draws[name]}")

    def choose(self, weights: Mapping[T, int]) -> T:
        return self.dice.choices(list(weights), list(weights.values()))[0]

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

    def retry(self, what: str, attempt: Callable[[], T]) -> T:
        """Repeats a request or a check until it passes, and otherwise raises its last failure."""
        results: list[T] = []
        failures: list[Exception] = []
        began = time.monotonic()

        def passes() -> bool:
            self.watch()
            try:
                results.append(attempt())
            except (OSError, Refused, Violation) as failure:
                failures[:] = [failure]
                if isinstance(failure, Violation) and failure.kind in self.options.ignored:
                    return True
                waited = time.monotonic() - began
                # Polls become rarer, so that a long wait costs little CPU time.
                time.sleep(min(MAX_POLL_SECONDS, waited / 6))
                return waited > self.options.max_wait_seconds
            return True

        holds_after_backoff(passes, WAIT_SECONDS, POLL_SECONDS, self.nodes)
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
            if violation.kind not in self.options.ignored:
                raise
            self.say(f"IGNORED: {violation}")

    def linger(self, seconds: float) -> None:
        """Leaves the nodes alone, so that their timers can fire."""
        time.sleep(seconds)
        self.watch()

    def watch(self) -> None:
        for node in self.nodes:
            if node.expected_up and not node.runs():
                raise Violation("crash", f"node {node.id} exited with {node.process.returncode}\n{node.log_tail(5)}")

    def partitions(self) -> list[Expected]:
        return [partition for topic in self.topics.values() for partition in topic.partitions]

    def all_partitions(self) -> list[Expected]:
        return [*self.partitions(), *self.temporary, *self.internal.values()]

    def running(self) -> list[Server]:
        return [node for node in self.brokers if node.expected_up]

    def healthy(self) -> list[int]:
        return [node.id for node in self.running() if node.id not in self.degraded]

    def any_broker(self) -> int:
        return int(self.running()[0].id)

    def node(self, number: int) -> Server:
        return self._servers[number]

    def down(self) -> list[Server]:
        return [node for node in self.nodes if not node.expected_up]

    def has_quorum(self) -> bool:
        return 2 * sum(self.node(number).expected_up for number in self.voters) > len(self.voters)

    def has_quorum_without(self, node: Server) -> bool:
        others = [number for number in self.voters if number != node.id and self.node(number).expected_up]
        return 2 * len(others) > len(self.voters)

    def states(self) -> dict[Partition, PartitionState]:
        return self.retry("Metadata", lambda: metadata(self.any_broker())) if self.running() else {}

    def state(self, key: Partition) -> PartitionState:
        return self.states().get(key, PartitionState(-1, [], []))

    def leader(self, key: Partition) -> int:
        if (leader := self.state(key).leader) < 0:
            raise Violation("stuck", f"{key[0]}-{key[1]} has no leader")
        return leader

    def available(self, partitions: Collection[Expected] | None = None) -> list[Expected]:
        """Returns the partitions that accept writes, have no damage, and that no reassignment is waiting for."""
        states = self.states()
        return [
            partition
            for partition in (self.partitions() if partitions is None else partitions)
            if (state := states.get(partition.key))
            and not partition.is_damaged
            and state.leader > 0
            and state.replicas == partition.replicas
            and len(state.isr) >= min(self.min_isr, len(state.replicas))
            and not self.awaits_remote_metadata(partition)
        ]

    def awaits_remote_metadata(self, partition: Expected) -> bool:
        """Returns whether a new leader refuses requests until it can read `__remote_log_metadata`, as documented."""
        if partition.topic not in self.topics or self.topics[partition.topic].kind != "tiered":
            return False
        leader = self.state(partition.key).leader
        remote_metadata = self.state((REMOTE_METADATA, 0))
        if leader < 0 or (remote_metadata.leader > 0 and len(remote_metadata.isr) >= self.min_isr):
            return False
        try:
            log_end(leader, partition.key)
        except (OSError, Refused):
            return True
        return False

    def settle(self, partitions: Collection[Expected] | None = None) -> None:
        """Waits until all brokers report the assigned replicas, a leader and a full ISR, by default everywhere."""

        def check() -> None:
            views = [metadata(node.id) for node in self.running()]
            assigned = {p.key: p.replicas for p in (self.all_partitions() if partitions is None else partitions)}
            if partitions is None:
                assigned = {key: state.replicas for view in views for key, state in view.items()} | assigned
            for (key, replicas), view in itertools.product(assigned.items(), views):
                state = view.get(key)
                if not state or state != views[0].get(key) or state.replicas != replicas or state.leader < 0:
                    raise Violation("stuck", f"{key[0]}-{key[1]} should be led on {replicas}, but is {state}")
                if not set(replicas) & set(self.healthy()) <= set(state.isr):
                    raise Violation("stuck", f"{key[0]}-{key[1]} stays out of sync: {state}")

        self.retry("the cluster settles", check)

    def launch(self, node: Server) -> None:
        """Starts a node, and does not wait for it."""
        drawn = {name: self.dice.choice(values) for name, values in INTERVALS.items()}
        if self.syncs_rarely:
            drawn["log.flush.offset.checkpoint.interval.ms"] = 60_000
        lines = "".join(f"{name}={value}\n" for name, value in drawn.items())
        lines += f"log.dirs={','.join(str(data(disk)) for disk in node.log_disks if disk not in self.unlisted)}\n"
        if self.recovery_timeout_ms:
            lines += f"unclean.recovery.timeout.ms={self.recovery_timeout_ms}\n"
        Path(node.config).write_text(self._configs[node.id] + lines)
        with open(node.log_path, "a") as log:
            log.write(f"--- start at {time.monotonic() - self.began:.1f}s with {drawn}\n")
        self.stopped_cleanly.discard(node.id)
        node.start()

    def start(self, *nodes: Server) -> None:
        """Starts nodes. If there is a quorum, it waits until they and those that lacked one before are ready."""
        for node in nodes:
            self.launch(node)
        for node in self.nodes:
            if node.expected_up and self.has_quorum():
                self.wait(f"node {node.id} is ready", node.is_ready)

    def format(self, node: Server, quorum: str = "--no-initial-controllers") -> None:
        """Formats a stopped node's empty disks, and lists all of them in `log.dirs`."""
        self.unlisted.difference_update(node.disks)
        Path(node.config).write_text(self._configs[node.id])
        done = node.try_format(quorum, "--ignore-formatted", *self.options.levels.format_options())
        if done.returncode != 0:
            raise Violation("stuck", f"node {node.id} cannot be formatted: {done.stdout}{done.stderr}")

    def stop(self, node: Server) -> None:
        has_failed_disk = any(disk.has_failed for disk in node.disks)
        node.expected_up = False
        node.signal(signal.SIGTERM)
        self.wait(f"node {node.id} has shut down", lambda: not node.runs())
        if (code := node.process.returncode) == node.clean_exit_code:
            self.stopped_cleanly.add(node.id)
        elif not has_failed_disk:
            raise Violation("crash", f"node {node.id} ended its shutdown with {code}\n{node.log_tail(5)}")

        if not self.options.levels.has_elr:
            self._excuse_unserved_partitions(node, Excuse.ALL_REPLICAS_STOPPED)

    def _excuse_unserved_partitions(self, halted: Server, excuse: Excuse) -> None:
        """If a node was the last running replica, no broker can prove that the next leader has every record."""
        serving = {other.id for other in self.running() if other.is_ready()}
        for partition in self.all_partitions():
            if halted.id in partition.replicas and not serving.intersection(partition.replicas):
                partition.excuses.add(excuse)

    def kill(self, node: Server) -> None:
        node.kill()
        self._excuse_unserved_partitions(node, Excuse.ALL_REPLICAS_KILLED)
        for partition in self.all_partitions():
            end = _replica_end(node, partition)
            if any(_replica_end(self.node(number), partition) < end for number in partition.replicas):
                partition.killed_while_ahead.add(node.id)
        self.killed_at.setdefault(node.id, _end_on_disk(metadata_log(node)))

    def end_excuses(self) -> None:
        self.has_damaged_files = False
        self.killed_at.clear()
        for partition in self.all_partitions():
            partition.excuses.clear()
            partition.killed_while_ahead.clear()

    def pause(self, node: Server) -> None:
        node.signal(signal.SIGSTOP)
        self.wait(f"node {node.id} is paused", lambda: node.state() == "T")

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
        command = [self.options.binary, *words, "--bootstrap-server", servers]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)

    def change_voter(self, node: Server, is_voter: bool) -> None:
        """Adds a node to a dynamic quorum, or removes it."""
        words = ["add", "--config", node.config] if is_voter else ["remove", str(node.id)]

        def attempt() -> None:
            if (node.id in voters(self.any_broker())) != is_voter:
                done = self.tool("quorum", *words, "--execute")
                if done.returncode != 0:
                    raise Violation("stuck", f"`quorum {words[0]}` fails for node {node.id}: {done.stderr}")

        self.retry("DescribeQuorum", attempt)
        self.say(f"{words[0]} voter {node.id}")

    def interrupt_addition(self, only_voter: Server, new_voter: Server) -> None:
        """Kills the only voter as soon as it has appended a second one, and starts it again."""
        end = _end_on_disk(metadata_log(only_voter))
        with ThreadPoolExecutor(1) as pool:
            adding = pool.submit(self.tool, "quorum", "add", "--config", new_voter.config, "--execute")
            while _end_on_disk(metadata_log(only_voter)) <= end:
                if adding.done():
                    return
                time.sleep(0.002)

            only_voter.kill()
            self.did("kill the only voter while it adds another", f"node {only_voter.id}")
            self.start(only_voter)

    def close(self, keep_disks: bool) -> None:
        for node in self._servers.values():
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


def metadata_log(node: Server) -> Path:
    return data(node.disks[0]) / "__cluster_metadata-0"


def disks_with(node: Server, name: object) -> list[Disk]:
    """Returns the working disks that have the live directory of a partition."""
    return [disk for disk in node.log_disks if not disk.has_failed and (data(disk) / str(name)).is_dir()]


def _end_on_disk(directory: Path) -> int:
    """Returns the offset after the last batch of a log, or 0 if the log is empty or corrupt."""
    try:
        return max((batch.last + 1 for batch in read_log(directory)), default=0)
    except CorruptBatch:
        return 0


def _replica_end(node: Server, partition: Expected) -> int:
    return max((_end_on_disk(data(disk) / str(partition)) for disk in disks_with(node, partition)), default=0)
