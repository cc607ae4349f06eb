"""Rolls clusters with `logbus brokers restart` under load. No client may fail, and two nodes may never be down."""

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path += [str(Path(__file__).resolve().parents[1] / name) for name in ("launcher", "migration")]

from confluent_kafka.admin import AdminClient
from kafka_launcher import Cluster, Node
from load import TOPICS, WAIT_SECONDS, Load
from supervisor import Supervisor

BROKERS = [1, 2, 3]
CONFIGS = {"min.insync.replicas": "2", "auto.leader.rebalance.enable": "false"}
DELAY_SECONDS = 5


def log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


class LogbusCluster(Cluster):
    """Three logbus brokers, which are also the controllers unless there are `dedicated` ones."""

    def __init__(self, logbus: str, dedicated: int = 0) -> None:
        super().__init__("4.4.0", len(BROKERS) + dedicated, configs=CONFIGS)
        self.logbus = logbus
        voters = ",".join(f"{n.id}@{n.controller_address}" for n in self.nodes.values() if n.id not in BROKERS)
        for node in self.nodes.values() if dedicated else ():
            node.configs["controller.quorum.voters"] = voters
            if node.id in BROKERS:
                node.configs |= {"process.roles": "broker", "listeners": f"CLIENTS://{node.address}"}
            else:
                node.configs |= {"process.roles": "controller", "listeners": f"CONTROLLER://{node.controller_address}"}
                del node.configs["advertised.listeners"], node.configs["inter.broker.listener.name"]

    def start(self) -> None:
        for node in self.nodes.values():
            node.write_config()
            command = [self.logbus, "storage", "format", "-c", str(node.config_file), "-t", "TG9nYnVzUmVzdGFydFRlcw"]
            assert self.processes.start(command, node.log_file).wait() == 0, node.log_tail()
            node.start(logbus=self.logbus)
        self.wait_until_ready()

    def running_nodes(self) -> list[Node]:
        return [node for node in super().running_nodes() if node.id in BROKERS]

    @property
    def bootstrap(self) -> str:
        return ",".join(self.nodes[n].address for n in BROKERS)


CLUSTERS: dict[str, Callable[[str], Cluster]] = {
    "logbus": LogbusCluster,
    "logbus-dedicated-controllers": lambda logbus: LogbusCluster(logbus, dedicated=3),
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
    nodes = ["--all"] if list(cluster.nodes) == BROKERS else [str(n) for n in cluster.nodes]
    restart = ["brokers", "restart", *nodes, "--execute", "--start-over", "--with"]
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
