"""Checks the default replication with Apache Kafka: as the cluster of `topics create`, and as a broker beside logbus."""

import argparse
import os
import sys

from tests.harness import ROOT, Cluster
from tests.suites.migration.operator_tools import CheckFailedError, Operator, expect, expect_in, log

RELEASE = "4.4.0"


def check_topics_create(operator: Operator) -> None:
    expect_in("output", operator.run("topics", "create", "safe"), "replication factor 3")
    expect_described(operator, "safe", "min.insync.replicas=2")

    operator.run("copy", "safe", "copied", "--create-topics")
    expect_described(operator, "copied", "ReplicationFactor: 3")

    operator.run("kafka-topics", "--create", "--topic", "plain")
    expect_described(operator, "plain", "ReplicationFactor: 1")

    operator.cluster.nodes[3].stop()
    created = operator.run("topics", "create", "during-restart")
    expect("one replica during a restart", "replication factor 1" in created, False)


def expect_described(operator: Operator, topic: str, part: str) -> None:
    operator.eventually(lambda: expect_in(topic, operator.run("kafka-topics", "--describe", "--topic", topic), part))


def check_kafka_leader(operator: Operator) -> None:
    """A Kafka broker enforces the minimum that a logbus controller chose."""
    nodes = operator.cluster.nodes
    operator.run("topics", "create", "orders", "--assignment", "1:2:3")
    nodes[1].stop()
    nodes[1].start(release=RELEASE)
    operator.cluster.wait_until_ready()
    operator.eventually(lambda: expect("partitions out of sync", operator.data("isr"), []))

    nodes[2].stop()
    operator.run("produce", "orders", stdin="two in sync\n")
    nodes[3].stop()
    code, _, errors = operator.attempt("produce", "orders", "-X", "delivery.timeout.ms=5000", stdin="one in sync\n")
    expect("exit code is 0", code == 0, False)
    expect_in("error", errors, "min.insync.replicas")
    operator.check_logs()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus")
    logbus = os.path.abspath(parser.parse_args().logbus)
    try:
        with Cluster(RELEASE) as cluster:
            check_topics_create(Operator(logbus, cluster))
        with Cluster(RELEASE, logbus=logbus, controllers=1) as cluster:
            check_kafka_leader(Operator(logbus, cluster))
    except CheckFailedError as error:
        print(f"FAIL: {error}")
        return 1
    log("passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
