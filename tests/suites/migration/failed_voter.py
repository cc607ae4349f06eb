"""Kills the leader of the metadata quorum before and during a migration.

Apache Kafka must take over a metadata log that has uncommitted records after a snapshot. When the remaining voters run
different software, the tools must report that, and the runbook's way out must keep all topics.
"""

import argparse
import os
import shutil
import struct
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.harness import ROOT, Cluster, Node
from tests.suites.migration.operator_tools import CheckFailedError, Operator, expect, expect_in, log

RELEASE = "4.4.0"
SNAPSHOT_INTERVAL = "metadata.log.max.snapshot.interval.ms"
CONFIGS = {
    "logbus.quorum.handover.enable": "true",
    "metadata.max.retention.bytes": "0",
    # A leader accepts records for about this long after it has lost its followers.
    "controller.quorum.election.timeout.ms": "3000",
    SNAPSHOT_INTERVAL: "15000",
}


def metadata_files(node: Node, extension: str) -> list[Path]:
    return sorted((node.data_dir / "__cluster_metadata-0").glob(f"*.{extension}"))


def batch_epochs(node: Node) -> dict[int, int]:
    """Returns the leader epoch of each batch in the metadata log, by base offset."""
    epochs = {}
    for segment in metadata_files(node, "log"):
        data, position = segment.read_bytes(), 0
        while position + 16 <= len(data):
            offset, length, epoch = struct.unpack_from(">qii", data, position)
            epochs[offset] = epoch
            position += 12 + length
    return epochs


def wait_for_snapshot(operator: Operator, node: Node) -> None:
    before = set(metadata_files(node, "checkpoint"))

    def check() -> None:
        now = set(metadata_files(node, "checkpoint"))
        expect("a new snapshot has replaced the old one", bool(now) and not now & before, True)

    operator.eventually(check)


def leader(operator: Operator) -> Node:
    return operator.cluster.nodes[operator.data("quorum", "describe")["leader_id"]]


def start(operator: Operator, node: Node, software: str) -> None:
    log(f"starting {software} on node {node.id}")
    if software == "logbus":
        node.start(logbus=operator.logbus)
    else:
        node.start(release=RELEASE)


def create_topic(operator: Operator, name: str) -> None:
    operator.eventually(lambda: operator.run("topics", "create", name, "--if-not-exists", "--replication-factor", "2"))


def hand_back_an_uncommitted_tail(operator: Operator, is_upgrade: bool) -> None:
    node = leader(operator)
    others = [other for other in operator.cluster.nodes.values() if other is not node]
    create_topic(operator, "first")
    wait_for_snapshot(operator, node)
    create_topic(operator, "second")
    # The leader fences their brokers, and cannot commit that.
    for other in others:
        other.kill()
    wait_for_snapshot(operator, node)
    node.kill()
    base, snapshot_end = (int(metadata_files(node, kind)[0].name[:20]) for kind in ("log", "checkpoint"))
    expect("the snapshot lies inside a segment", base < snapshot_end, True)
    tail_epoch = batch_epochs(node).get(snapshot_end)
    expect("records follow the snapshot", tail_epoch is not None, True)
    for each in operator.cluster.nodes.values():
        # With a newer snapshot, the leader would send that, and Kafka would not truncate.
        each.configs[SNAPSHOT_INTERVAL] = "0"
    if is_upgrade:
        start(operator, node, "logbus")
        epochs = node.data_dir / "__cluster_metadata-0/leader-epoch-checkpoint"
        operator.eventually(lambda: expect_in("the leader epochs", epochs.read_text(), f" {base}\n"))
        node.stop()
    for other in others:
        start(operator, other, "logbus")
    create_topic(operator, "third")
    operator.start(node.id, "kafka")
    expect("Kafka has replaced the tail", batch_epochs(node)[snapshot_end] != tail_epoch, True)


def lose_the_leader(operator: Operator, recover_with: str) -> Node:
    """Kills the leader of a mixed quorum, recovers without it, and returns it."""
    dead = leader(operator)
    dead.kill()
    expected = [f"node {n.id} runs {'logbus' if n.logbus else 'Kafka'}" for n in operator.cluster.running_nodes()]
    expected += [f"node {dead.id} was not reached", "must run the same software"]

    def check(*command: str) -> None:
        done = subprocess.run([*command, *operator.cluster.connection()], capture_output=True, text=True, check=False)
        expect(f"{command} fails", done.returncode != 0, True)
        for part in expected:
            expect_in(str(command), done.stderr, part)
        log(f"exit code {done.returncode}\n{done.stdout}{done.stderr}")

    operator.eventually(lambda: check(operator.logbus, "quorum", "describe"))
    check(operator.logbus, "migrate", "status")
    check(operator.logbus, "runbook", "migrate", "--to", recover_with, *operator.files())
    for node in operator.cluster.running_nodes():
        if bool(node.logbus) != (recover_with == "logbus"):
            node.kill()
            start(operator, node, recover_with)
    create_topic(operator, f"on-{recover_with}")
    return dead


def run(operator: Operator, is_upgrade: bool) -> None:
    hand_back_an_uncommitted_tail(operator, is_upgrade)
    operator.start(lose_the_leader(operator, recover_with="kafka").id, "logbus")
    operator.start(lose_the_leader(operator, recover_with="logbus").id, "logbus")
    topics = sorted(operator.run("topics", "list", "-o", "name").split())
    expect("topics", topics, ["first", "on-kafka", "on-logbus", "second", "third"])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus")
    parser.add_argument("--upgrade-from", metavar="BINARY", help="an earlier logbus, which writes the first log")
    options = parser.parse_args()
    home = Path(tempfile.mkdtemp(prefix="logbus-migration-"))
    log(f"logs in {home}")
    cluster = Cluster(RELEASE, configs=CONFIGS, home=home)
    for node in cluster.nodes.values():
        node.logbus = os.path.abspath(options.upgrade_from or options.logbus)
    try:
        with cluster:
            run(Operator(os.path.abspath(options.logbus), cluster), is_upgrade=bool(options.upgrade_from))
    except CheckFailedError as error:
        print(f"FAIL: {error}")
        return 1
    log("passed")
    shutil.rmtree(home)
    return 0


if __name__ == "__main__":
    sys.exit(main())
