"""Moves a secured Apache Kafka cluster to logbus and back with `logbus runbook migrate`, under load.

No acknowledged record may be lost or doubled, no client may fail, and no producer may pause for more than 5 seconds.
Before each step, the mixed cluster must serve tokens, reassignments and DescribeQuorum through every broker.
"""

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from tests.harness import ROOT, LogbusCluster, Node, wait_until
from tests.suites.migration.load import GROUPS, TOPICS, Load

STARTED = time.monotonic()
# The number of dedicated controllers.
LAYOUTS = {"combined": 0, "dedicated": 3}
CONFIGS = {
    "delegation.token.secret.key": "test",
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "logbus.quorum.handover.enable": "true",
}


class SecuredCluster(LogbusCluster):
    """A cluster with SASL_SSL and ACLs, which logbus formats and Apache Kafka starts."""

    def __init__(self, logbus: str, home: Path, layout: str) -> None:
        super().__init__(logbus, controllers=LAYOUTS[layout], users=["app"], tls=True, configs=CONFIGS, home=home)
        self.moves = 0

    def start(self) -> None:
        self.format()
        for node in self.nodes.values():
            self.start_node(node, "kafka")
        self.wait_until_stable()

    def start_node(self, node: Node, software: str) -> None:
        node.logbus = self.logbus if software == "logbus" else None
        node.start()

    def files(self) -> list[str]:
        return [str(node.config_file) for node in dict.fromkeys([*self.controllers, *self.brokers])]

    def run(self, *words: str, through: Node | None = None, stdin: str = "") -> str:
        """Runs a logbus command as the super user, and returns its output."""
        end = words.index("--") if "--" in words else len(words)
        command = [self.logbus, *words[:end], *self.connection(through=through), *words[end:]]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, cwd=self.home, check=False)
        if done.returncode != 0:
            where = f" through node {through.id}" if through else ""
            raise RuntimeError(f"{' '.join(words)}{where} exited with {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

    def wait_until_stable(self) -> None:
        def lists_all_nodes() -> bool:
            try:
                rows = self.run("migrate", "status", "--no-headers", *self.files()).splitlines()
            except RuntimeError:
                return False
            return len(rows) == len(self.nodes) and sum("broker" in row for row in rows) == len(self.brokers)

        self.wait_until_ready()
        wait_until("`migrate status` lists all nodes", lists_all_nodes, seconds=240, pause=2)


def software_of(node: Node) -> str:
    return "logbus" if node.logbus else "kafka"


def log(text: str) -> None:
    print(f"{time.monotonic() - STARTED:6.1f}s  {text}", flush=True)


def check_mixed_cluster(cluster: SecuredCluster) -> None:
    """Uses the requests that a broker forwards to the controller, on each broker in turn."""
    brokers = cluster.brokers
    for broker in brokers:
        cluster.run("quorum", "describe", through=broker)
        created = json.loads(cluster.run("tokens", "create", "-o", "json", through=broker))
        hmac = created["data"][0]["hmac"]
        # Apache Kafka responds before the token has reached the caches of its nodes.
        time.sleep(1)
        cluster.run("tokens", "renew", "--", hmac, through=broker)
        cluster.run("tokens", "expire", "--execute", "--", hmac, through=broker)
    # A partition with records moves to the next broker.
    cluster.moves += 1
    target = brokers[cluster.moves % len(brokers)].id
    plan = cluster.home / "move.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "moved", "partition": 0, "replicas": [target]}]}))
    cluster.run("kafka-reassign-partitions", "--execute", "--reassignment-json-file", str(plan))
    cluster.run("wait", "--until", "no-moves", "--timeout", "60s")


def serve_hooks(cluster: SecuredCluster, problems: list[str]) -> HTTPServer:
    """Serves /stop/ID/SOFTWARE and /start/ID/SOFTWARE, so that this process remains the parent of the nodes."""

    class Hooks(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            _, action, node, software = self.path.split("/")
            server = cluster.nodes[int(node)]
            try:
                if action == "stop":
                    check_mixed_cluster(cluster)
            except (RuntimeError, KeyError) as error:
                problems.append(f"before node {node}: {error!r}")
            log(f"{action} {software} on node {node}")
            if action == "stop":
                server.stop()
            else:
                cluster.start_node(server, software)
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    hooks = HTTPServer(("127.0.0.1", 0), Hooks)
    threading.Thread(target=hooks.serve_forever, daemon=True).start()
    return hooks


def check_refusal(cluster: SecuredCluster, voter: Node) -> list[str]:
    """Starts logbus on a voter without the handover config. It must exit, and Kafka must start there again."""
    voter.stop()
    refused = subprocess.run(
        [cluster.logbus, "broker", "--config", voter.config_file, "--override", "logbus.quorum.handover.enable=false"],
        capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip
    voter.start()
    cluster.wait_until_stable()
    is_refused = refused.returncode == 1 and "cannot share a quorum" in refused.stderr
    return [] if is_refused else [f"a logbus voter beside Kafka's exited with {refused.returncode}: {refused.stderr}"]


def migrate(cluster: SecuredCluster, to: str, port: int) -> list[str]:
    def hook(action: str) -> str:
        return f"curl -fsS --noproxy 127.0.0.1 http://127.0.0.1:{port}/{action}/$ID/$SOFTWARE"

    runbook = [cluster.logbus, "runbook", "migrate", "--to", to, "--step-timeout", "2m", "--execute"]
    hooks = ["--stop-with", hook("stop"), "--start-with", hook("start")]
    code = subprocess.call([*runbook, *cluster.connection(), *hooks, *cluster.files()])
    if code != 0:
        return [f"runbook migrate --to {to} exited with {code}"]
    return [f"node {node.id} runs {software_of(node)}" for node in cluster.nodes.values() if software_of(node) != to]


def run(cluster: SecuredCluster) -> list[str]:
    cluster.run("topics", "create", *TOPICS, "-p", "3")
    cluster.run("topics", "create", "moved", "--replication-factor", "1", "-p", "1")
    cluster.run("produce", "moved", stdin="one\ntwo\n")
    for topic in TOPICS:
        cluster.run("acls", "add", "--topic", topic, "--allow", "User:app", "--operation", "all")
    for group in GROUPS:
        cluster.run("acls", "add", "--group", group, "--allow", "User:app", "--operation", "read")
    cluster.run("acls", "add", "--transactional-id", "app", "--allow", "User:app", "--operation", "all")
    problems = check_refusal(cluster, cluster.controllers[0])
    hooks = serve_hooks(cluster, problems)
    with Load(cluster.librdkafka_config("app"), log) as load:
        print(cluster.run("migrate", "check", *cluster.files()), flush=True)
        for to in ("logbus", "kafka"):
            problems += migrate(cluster, to, hooks.server_port)
            if problems:
                break
            print(cluster.run("migrate", "status", *cluster.files()), flush=True)
        problems += load.finish()
    if cluster.run("consume", "moved", "--from-beginning", "--until", "end").split() != ["one", "two"]:
        problems.append("the reassigned partition lost its records")
    return problems


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", default=f"{ROOT}/target/release/logbus")
    parser.add_argument("--layout", choices=LAYOUTS, action="append", help="may be repeated (default: all)")
    options = parser.parse_args()
    for layout in options.layout or LAYOUTS:
        home = Path(tempfile.mkdtemp(prefix=f"logbus-migration-{layout}-"))
        log(f"{layout} controllers, logs in {home}")
        with SecuredCluster(os.path.abspath(options.logbus), home, layout) as cluster:
            problems = run(cluster)
        if problems:
            print(*(f"FAIL: {problem}" for problem in problems), sep="\n")
            return 1
        log(f"{layout}: passed")
        shutil.rmtree(home)
    return 0


if __name__ == "__main__":
    sys.exit(main())
