"""Rolls clusters with `logbus brokers restart` under load. No client may fail, and two nodes may never be down."""

import argparse
import json
import os
import subprocess
import time
from collections.abc import Callable
from typing import Any

from confluent_kafka.admin import AdminClient

from tests.harness import Cluster, LogbusCluster
from tests.suites.migration.load import TOPICS, WAIT_SECONDS, Load
from tests.suites.restart.supervisor import Supervisor

BROKERS = [1, 2, 3]
CONFIGS = {"min.insync.replicas": "2", "auto.leader.rebalance.enable": "false"}
DELAY_SECONDS = 5


def log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


CLUSTERS: dict[str, Callable[[str], Cluster]] = {
    "logbus": lambda logbus: LogbusCluster(logbus, configs=CONFIGS),
    "logbus-dedicated-controllers": lambda logbus: LogbusCluster(logbus, controllers=3, configs=CONFIGS),
    "kafka-3.6-zookeeper": lambda _: Cluster("3.6.2", configs=CONFIGS),
    "kafka-4.4": lambda _: Cluster("4.4.0", configs=CONFIGS),
}


def run(logbus: str, cluster: Cluster, *args: str, code: int = 0) -> Any:
    """Runs a command with only broker 1 as its bootstrap server, and returns its JSON data."""
    command = [logbus, *args, "-o", "json", "--timeout", "60s", *cluster.connection(through=cluster.nodes[1])]
    env = {**os.environ, "LOGBUS_UNDO_DIR": str(cluster.home)}
    done = subprocess.run(command, env=env, stdout=subprocess.PIPE, text=True, check=False)
    assert done.returncode == code, f"{args} exited with {done.returncode}: {done.stdout}"
    return json.loads(done.stdout)["data"]


def check_partitions(cluster: Cluster) -> None:
    """Checks with librdkafka that every replica is in sync and every preferred replica leads."""
    admin = AdminClient({"bootstrap.servers": cluster.bootstrap, "log_level": 0})
    for name, topic in admin.list_topics(timeout=60).topics.items():
        for p in topic.partitions.values():
            assert (p.leader, sorted(p.isrs)) == (p.replicas[0], BROKERS), f"{name}-{p.id}: {vars(p)}"


def check_hooks(logbus: str, cluster: Cluster, supervisor: Supervisor) -> None:
    restart = ["brokers", "restart", "--all", "--execute", "--start-over", "--with"]
    for hook, cause in {"exit 255": "hook-failed", "true": "not-restarted"}.items():
        log(f"hook `{hook}`")
        report = run(logbus, cluster, *restart, hook, "--step-timeout", "10s", code=1)
        assert report["failure"]["cause"] == cause, report
        assert all(step["state"] == "pending" for step in report["brokers"][1:]), report
    for name, hook in {"instant": supervisor.instant_hook(), "delayed": supervisor.delayed_hook(DELAY_SECONDS)}.items():
        log(f"{name} hook")
        supervisor.restarted.clear()
        steps = run(logbus, cluster, *restart, hook)["brokers"]
        assert [step["id"] for step in steps] == supervisor.restarted, (steps, supervisor.restarted)
        assert sorted(supervisor.restarted) == list(cluster.nodes), supervisor.restarted
        assert all(step["proof"] == "new-process" for step in steps if step["id"] in BROKERS), steps
        assert not any(step["active_controller"] for step in steps[:-1]), steps
        check_partitions(cluster)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, type=os.path.abspath, help="the logbus binary")
    parser.add_argument("--cluster", action="append", choices=CLUSTERS, help="may be repeated (default: all)")
    args = parser.parse_args()
    for name in args.cluster or CLUSTERS:
        log(f"{name}: starting")
        with CLUSTERS[name](args.logbus) as cluster, Supervisor(cluster) as supervisor:
            for topic in TOPICS:
                run(args.logbus, cluster, "topics", "create", topic, "-p", "3", "-r", "3")
            with Load(cluster.librdkafka_config(), log, ["classic"], max_pause_seconds=WAIT_SECONDS) as load:
                check_hooks(args.logbus, cluster, supervisor)
                problems = [*load.finish(), *supervisor.problems]
            assert load.acknowledged and not problems, problems
        log(f"{name}: passed")


if __name__ == "__main__":
    main()
