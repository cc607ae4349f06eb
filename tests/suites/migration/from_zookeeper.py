"""Takes a broker from ZooKeeper to KRaft with Apache Kafka 3.9, and then to logbus and back.

logbus must refuse the broker until the first migration is finalized. Afterwards it must accept what that migration leaves:
a meta.properties of version 0, and a metadata log with partitions in any order.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.harness import ROOT, Cluster, Node
from tests.suites.migration.operator_tools import CheckFailedError, Operator, expect, expect_in, log

CONTROLLER_ID = 3000
MIGRATION = "zookeeper.metadata.migration.enable"
RECORDS = [str(number) for number in range(100)]


def expect_refusal(operator: Operator, broker: Node, advice: str) -> None:
    """Starts logbus on the files of the stopped broker."""
    command = [operator.logbus, "broker", "--config", str(broker.config_file)]
    refused = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
    expect_in("error of the broker", refused.stderr, advice)
    expect("exit code of the broker", refused.returncode, 1)


def migrate_to_kraft(operator: Operator, broker: Node) -> None:
    """Follows the steps of Kafka's documentation."""
    cluster = operator.cluster
    cluster_id = operator.run("cluster", "id").strip()
    controller = Node(CONTROLLER_ID, cluster.release, (), cluster.home, cluster.processes)
    quorum = {
        "controller.quorum.voters": f"{CONTROLLER_ID}@{controller.controller_address}",
        "controller.listener.names": "CONTROLLER",
        "listener.security.protocol.map": "CLIENTS:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "CLIENTS",
    }
    migrating = {MIGRATION: "true", "zookeeper.connect": broker.configs["zookeeper.connect"]}
    own = {"process.roles": "controller", "node.id": str(CONTROLLER_ID), "log.dirs": str(controller.data_dir)}
    own |= {"listeners": f"CONTROLLER://{controller.controller_address}", "logbus.admin.listener": ""}
    controller.configs, controller.log_level = own | quorum | migrating, "INFO"
    controller.write_config()
    cluster.tool("kafka-storage", "format", "-t", cluster_id, "-c", str(controller.config_file))
    controller.start()
    cluster.nodes[CONTROLLER_ID] = controller

    broker.stop()
    expect_refusal(operator, broker, "logbus copy")
    broker.configs |= quorum | migrating | {"inter.broker.protocol.version": "3.9", "broker.id.generation.enable": "false"}
    broker.start()
    operator.eventually(lambda: expect_in("controller log", controller.log_file.read_text(), "to DUAL_WRITE"))
    log("the metadata is in KRaft")
    broker.stop()
    expect_refusal(operator, broker, "finish the migration")

    for name in (*migrating, "inter.broker.protocol.version", "broker.id"):
        del broker.configs[name]
    broker.configs |= {"process.roles": "broker", "node.id": str(broker.id)}
    broker.start()
    operator.eventually(lambda: expect_in("check", operator.attempt("migrate", "check", *operator.files())[1], "not finalized"))
    controller.stop()
    controller.configs = own | quorum
    controller.start()
    operator.wait_until_stable()
    expect_in("meta.properties", (broker.data_dir / "meta.properties").read_text(), "version=0")


def run(operator: Operator) -> None:
    broker = operator.cluster.nodes[1]
    operator.run("topics", "create", "orders", "-p", "12")
    operator.run("produce", "orders", stdin="\n".join(RECORDS))
    for words in (["status"], ["check"], ["check", str(broker.config_file)]):
        code, _, errors = operator.attempt("migrate", *words)
        expect_in(f"error of migrate {words[0]}", errors, "logbus copy")
        expect(f"exit code of migrate {words[0]}", code, 5)
    migrate_to_kraft(operator, broker)
    for to in ("logbus", "kafka"):
        for node in operator.steps(to):
            operator.cluster.nodes[node].stop()
            operator.start(node, to)
        read = operator.run("consume", "orders", "--from-beginning", "--until", "end")
        expect(f"records on {to}", sorted(read.split()), sorted(RECORDS))
        operator.run("topics", "create", f"created-on-{to}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus")
    options = parser.parse_args()
    home = Path(tempfile.mkdtemp(prefix="logbus-migration-"))
    log(f"logs in {home}")
    try:
        with Cluster("3.9.1", nodes=1, zookeeper=True, home=home) as cluster:
            run(Operator(os.path.abspath(options.logbus), cluster))
    except CheckFailedError as error:
        print(f"FAIL: {error}")
        return 1
    log("passed")
    shutil.rmtree(home)
    return 0


if __name__ == "__main__":
    sys.exit(main())
