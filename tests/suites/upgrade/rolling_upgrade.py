"""Upgrades a cluster from the previous release one node at a time, and then downgrades it, under load. Needs root.

    combined                 three combined nodes
    tiered                   the same with tiered topics, which each version must upload and read from the bucket
    dedicated-controllers    three brokers and three controllers, with the commands of docs/upgrading.md

Whenever the versions are mixed, all nodes also lose power at once, and every partition must get a leader again.
No acknowledged record, offset commit or transaction may be lost or duplicated, and no client may fail.

One new broker in the ISR is enough for that: it has synced everything, and both releases elect the most complete log.
Brokers of 0.8.0 alone may lose their last minute, so the nodes are only killed while no broker runs the new release.
"""

import argparse
import contextlib
import functools
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

from tests.harness import ROOT, LogbusCluster, Node, holds_within, isolate, run
from tests.harness.power import PowerSupply
from tests.harness.small_disk import use_private_mounts
from tests.suites.migration.load import TOPICS, WAIT_SECONDS, Load
from tests.suites.upgrade import documented_steps, previous_release, tiered

STARTED = time.monotonic()
CONFIGS = {"default.replication.factor": "3", "min.insync.replicas": "2"}
PARTITIONS = 3
# The topic of the transactions that stay open while all nodes change their version.
SPANNING = "spanning"
COMBINED = "combined"
TIERED = "tiered"
DEDICATED = "dedicated-controllers"
SCENARIOS = (COMBINED, TIERED, DEDICATED)


class MixedCluster(LogbusCluster):
    """A cluster that starts with the old binary."""

    def __init__(self, old: str, new: str, **options: Any) -> None:
        super().__init__(old, **options)
        self.new = new
        self.power = PowerSupply(self)


# Changes every node of a cluster to a binary.
Roll = Callable[[MixedCluster, Load, str], None]


def log(text: str) -> None:
    print(f"{time.monotonic() - STARTED:6.1f}s  {text}", flush=True)


def unhealthy_partitions(cluster: LogbusCluster) -> list[str]:
    """Returns the partitions that some broker reports without a leader or with a replica out of sync."""
    return [
        f"{topic}-{index} on broker {node.id}: {state}"
        for node in cluster.running_nodes()
        for topic, partitions in cluster.metadata(node).topics.items()
        for index, state in partitions.items()
        if state.leader < 0 or len(state.isr) < len(state.replicas)
    ]


def wait_for_progress(load: Load) -> None:
    """Waits until every group has read new records of both producers."""

    def counts() -> list[int]:
        reads = [list(read) for read in load.read.values()]
        return [sum(value.startswith(prefix) for value in read) for read in reads for prefix in "pt"]

    before = counts()

    def has_progressed() -> bool:
        return all(now >= earlier + 3 * PARTITIONS for now, earlier in zip(counts(), before, strict=True))

    assert holds_within(lambda: load.problems or has_progressed(), WAIT_SECONDS), "the clients make no progress"
    assert not load.problems, load.problems


def wait_for_recovery(cluster: LogbusCluster, load: Load) -> None:
    """Waits until every partition is healthy and the clients make progress again."""
    cluster.wait_until_ready()
    assert holds_within(lambda: not unhealthy_partitions(cluster), WAIT_SECONDS), unhealthy_partitions(cluster)
    wait_for_progress(load)


def active_controller(cluster: LogbusCluster) -> Node | None:
    command = [cluster.logbus, "quorum", "describe", "-o", "json", *cluster.connection()]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    return cluster.nodes.get(json.loads(done.stdout)["data"]["leader_id"]) if done.returncode == 0 else None


def crash_all(cluster: MixedCluster, load: Load) -> None:
    """Crashes all nodes at once. Two controllers with the same version start first, so that one of them is elected."""
    binaries = {node: documented_steps.running_binary(node) for node in cluster.controllers}
    versions = Counter(binaries.values())
    last, *majority = sorted(cluster.controllers, key=lambda node: versions[binaries[node]])

    cuts_power = any(documented_steps.running_binary(node) == cluster.new for node in cluster.brokers)
    if cuts_power:
        cluster.power.cut()
    else:
        for node in cluster.nodes.values():
            node.send_signal(signal.SIGSTOP)
        for node in cluster.nodes.values():
            node.kill()

    for node in cluster.nodes.values():
        if node is not last:
            node.start()
    assert holds_within(lambda: active_controller(cluster), WAIT_SECONDS, pause=0.5), "no controller is elected"
    last.start()
    wait_for_recovery(cluster, load)
    crash = "power cut" if cuts_power else "kill"
    log(f"recovered from a {crash} of all nodes, under a controller with {binaries[majority[0]]}")


@contextlib.contextmanager
def open_transaction(cluster: LogbusCluster, name: str) -> Iterator[list[str]]:
    """Writes in one transaction before and after the block, and commits it. Returns the values."""
    config = {"transactional.id": name, "transaction.timeout.ms": 900_000, "reconnect.backoff.max.ms": 1000}
    producer = Producer({**cluster.librdkafka_config(), **config, "log_level": 0})
    producer.init_transactions(WAIT_SECONDS)
    producer.begin_transaction()
    values: list[str] = []

    def write() -> None:
        for partition in range(PARTITIONS):
            values.append(f"{name}-{len(values)}")
            producer.produce(SPANNING, values[-1], partition=partition)
        assert producer.flush(WAIT_SECONDS) == 0, f"the transaction {name} cannot write"

    write()
    yield values
    write()
    producer.commit_transaction(WAIT_SECONDS)


def roll_combined(cluster: MixedCluster, load: Load, binary: str, is_tiered: bool = False) -> None:
    if is_tiered:
        check_bucket(cluster, load)

    for node in cluster.brokers:
        node.stop()
        wait_for_progress(load)
        node.start(logbus=binary)
        wait_for_recovery(cluster, load)
        log(f"node {node.id} runs {binary}")
        if is_tiered:
            check_bucket(cluster, load)
        if node is not cluster.brokers[-1]:
            crash_all(cluster, load)


def roll_as_documented(cluster: MixedCluster, load: Load, binary: str) -> None:
    for_all, for_controllers = documented_steps.restart_commands()
    # The operator's tools have the version that the cluster starts with.
    tools = documented_steps.running_binary(cluster.brokers[0])

    def follow(command: str, expected: list[Node]) -> None:
        log(command)
        documented_steps.run_command(cluster, command, tools, binary)
        changed = [node for node in cluster.nodes.values() if documented_steps.running_binary(node) == binary]
        assert changed == expected, f"after `{command}`, the nodes {[node.id for node in changed]} run {binary}"
        wait_for_recovery(cluster, load)
        log(f"the nodes {[node.id for node in changed]} run {binary}")

    everything = [*cluster.brokers, *cluster.controllers]
    if not documented_steps.leaves_out_controllers(tools):
        follow(for_all, everything)
        return

    follow(for_all, cluster.brokers)
    crash_all(cluster, load)
    follow(for_controllers, everything)


def check_bucket(cluster: LogbusCluster, load: Load) -> None:
    """Waits until the records so far are only in the bucket, and reads them. Every node leads some partitions."""
    tiered.elect_preferred_leaders(cluster)
    acknowledged = load.acknowledged.copy()
    tiered.wait_until_only_remote(cluster)

    missing = acknowledged - read_everything(cluster).keys()
    assert not missing, f"the bucket lacks {len(missing)} records, such as {min(missing)}"
    log(f"read {len(acknowledged)} records that are only in the bucket")


def read_everything(cluster: LogbusCluster) -> Counter[str]:
    """Reads the committed records from the beginning. The groups would miss the loss of one that they have read."""
    config = {"group.id": "check", "enable.partition.eof": True, "enable.auto.commit": False, "log_level": 0}
    unread = {(topic, index) for topic in (*TOPICS, SPANNING) for index in range(PARTITIONS)}
    values: Counter[str] = Counter()
    with contextlib.closing(Consumer({**cluster.librdkafka_config(), **config})) as consumer:
        consumer.assign([TopicPartition(topic, index, OFFSET_BEGINNING) for topic, index in unread])
        while unread:
            message = consumer.poll(WAIT_SECONDS)
            assert message is not None, f"cannot read {sorted(unread)} to the end"
            if (error := message.error()) is None:
                values[(message.value() or b"").decode()] += 1
            elif error.code() == KafkaError._PARTITION_EOF:
                unread.discard((message.topic() or "", message.partition() or 0))
            else:
                raise KafkaException(error)
    return values


def upgrade_and_downgrade(cluster: MixedCluster, old: str, new: str, roll: Roll) -> list[str]:
    """Returns the problems."""
    spanning: list[str] = []
    with Load(cluster.librdkafka_config(), log, max_pause_seconds=WAIT_SECONDS) as load:
        for name, binary in {"upgrade": new, "downgrade": old}.items():
            with open_transaction(cluster, name) as values:
                roll(cluster, load, binary)
            spanning += values
        problems = load.finish()
    expected = Counter([*load.acknowledged, *spanning])
    # The markers of the last transactions follow their commits.
    holds_within(lambda: read_everything(cluster) == expected, 5, pause=1)
    stored = read_everything(cluster)
    for what, wrong in {"lack": expected - stored, "have duplicate or aborted": stored - expected}.items():
        if wrong:
            problems.append(f"the topics {what} records: {wrong.total()}, such as {min(wrong)}")
    return [*problems, *cluster.crashes()]


def run_scenario(name: str, old: str, new: str, home: Path) -> list[str]:
    """Returns the problems."""
    topic_options = ["-p", str(PARTITIONS)]
    roll: Roll
    if name == DEDICATED:
        cluster = MixedCluster(old, new, controllers=3, configs=CONFIGS, home=home)
        documented_steps.install(cluster, old)
        roll = roll_as_documented
    elif name == TIERED:
        cluster = MixedCluster(old, new, configs=CONFIGS | tiered.create_bucket(home / "bucket"), home=home)
        topic_options += tiered.TOPIC_OPTIONS
        roll = functools.partial(roll_combined, is_tiered=True)
    else:
        cluster = MixedCluster(old, new, configs=CONFIGS, home=home)
        roll = roll_combined

    with cluster.power, cluster:
        run(old, "topics", "create", *TOPICS, SPANNING, *topic_options, *cluster.connection())
        return upgrade_and_downgrade(cluster, old, new, roll)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus", help="the new binary")
    parser.add_argument(
        "--old",
        help="the previous release's binary (default: LOGBUS_OLD_BIN, or else a cached build from git)",
    )
    parser.add_argument("--scenario", action="append", choices=SCENARIOS, help="may be repeated (default: all)")
    options = parser.parse_args()

    old = os.path.realpath(options.old or previous_release.binary())
    new = os.path.realpath(options.logbus)
    use_private_mounts()
    home = Path(tempfile.mkdtemp(prefix="logbus-upgrade-"))
    isolate(home)
    log(f"from {run(old, '--version').strip()} to {run(new, '--version').strip()} and back, logs in {home}")

    for name in options.scenario or SCENARIOS:
        log(f"{name}: starting")
        if problems := run_scenario(name, old, new, home / name):
            print(*(f"FAIL: {name}: {problem}" for problem in problems), sep="\n")
            return 1
        log(f"{name}: passed")

    shutil.rmtree(home)
    return 0


if __name__ == "__main__":
    sys.exit(main())
