#!/usr/bin/env python3
"""Moves a secured Apache Kafka cluster to logbus and back with docs/runbooks/migrate.sh, under load.

No acknowledged record may be lost or doubled, no client may fail, and no producer may pause for more than 5 seconds.
Before each step, the mixed cluster must serve tokens, reassignments and DescribeQuorum through every broker.
Run it with .cache/venv/bin/python.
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

from load import GROUPS, TOPICS, Load
from secured_cluster import LAYOUTS, ROOT, SecuredCluster, Server

STARTED = time.monotonic()


def log(text: str) -> None:
    print(f"{time.monotonic() - STARTED:6.1f}s  {text}", flush=True)


def check_mixed_cluster(cluster: SecuredCluster) -> None:
    """Uses the requests that a broker forwards to the controller, on each broker in turn."""
    brokers = cluster.brokers()
    for broker in brokers:
        cluster.tool("quorum", "describe", through=broker)
        created = json.loads(cluster.tool("tokens", "create", "-o", "json", through=broker))
        hmac = created["data"][0]["hmac"]
        # Apache Kafka responds before the token has reached the caches of its nodes.
        time.sleep(1)
        cluster.tool("tokens", "renew", "--", hmac, through=broker)
        cluster.tool("tokens", "expire", "--", hmac, through=broker)
    # A partition with records moves to the next broker.
    cluster.moves += 1
    target = brokers[cluster.moves % len(brokers)].id
    plan = cluster.home / "move.json"
    plan.write_text(json.dumps({"version": 1, "partitions": [{"topic": "moved", "partition": 0, "replicas": [target]}]}))
    cluster.tool("kafka-reassign-partitions", "--execute", "--reassignment-json-file", str(plan))
    cluster.tool("wait", "--until", "no-moves", "--timeout", "60s")


def serve_hooks(cluster: SecuredCluster, problems: list[str]) -> HTTPServer:
    """Serves /stop/ID/SOFTWARE and /start/ID/SOFTWARE, so that this process remains the parent of the nodes."""

    class Hooks(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            _, action, node, software = self.path.split("/")
            server = cluster.servers[int(node)]
            try:
                if action == "stop":
                    check_mixed_cluster(cluster)
            except (RuntimeError, KeyError) as error:
                problems.append(f"before node {node}: {error!r}")
            log(f"{action} {software} on node {node}")
            if action == "stop":
                server.stop()
            else:
                server.start(software)
            self.send_response(200)
            self.end_headers()

        def log_message(self, *_: object) -> None:
            pass

    hooks = HTTPServer(("127.0.0.1", 0), Hooks)
    threading.Thread(target=hooks.serve_forever, daemon=True).start()
    return hooks


def check_refusal(cluster: SecuredCluster, voter: Server) -> list[str]:
    """Starts logbus on a voter without the handover config. It must exit, and Kafka must start there again."""
    voter.stop()
    refused = subprocess.run(
        [cluster.logbus, "broker", "--config", str(voter.config), "--override", "logbus.quorum.handover.enable=false"],
        capture_output=True, text=True, timeout=60, check=False,
    )  # fmt: skip
    voter.start("kafka")
    cluster.wait_until_stable()
    is_refused = refused.returncode == 1 and "cannot share a quorum" in refused.stderr
    return [] if is_refused else [f"a logbus voter beside Kafka's exited with {refused.returncode}: {refused.stderr}"]


def migrate(cluster: SecuredCluster, to: str, port: int) -> list[str]:
    def hook(action: str) -> str:
        return f"curl -fsS --noproxy 127.0.0.1 http://127.0.0.1:{port}/{action}/$ID/$SOFTWARE"

    script = [f"{ROOT}/docs/runbooks/migrate.sh", "--to", to, "--timeout", "2m", *cluster.connection()]
    hooks = ["--stop-with", hook("stop"), "--start-with", hook("start")]
    code = subprocess.call([*script, *hooks, *cluster.files()], env={**os.environ, "LOGBUS": cluster.logbus})
    if code != 0:
        return [f"migrate.sh --to {to} exited with {code}"]
    return [f"node {server.id} runs {server.software}" for server in cluster.servers.values() if server.software != to]


def run(cluster: SecuredCluster) -> list[str]:
    cluster.start()
    cluster.tool("topics", "create", *TOPICS, "-p", "3")
    cluster.tool("topics", "create", "moved", "--replication-factor", "1", "-p", "1")
    cluster.tool("produce", "moved", stdin="one\ntwo\n")
    for topic in TOPICS:
        cluster.tool("acls", "add", "--topic", topic, "--allow", "User:app", "--operation", "all")
    for group in GROUPS:
        cluster.tool("acls", "add", "--group", group, "--allow", "User:app", "--operation", "read")
    cluster.tool("acls", "add", "--transactional-id", "app", "--allow", "User:app", "--operation", "all")
    problems = check_refusal(cluster, cluster.servers[1])
    hooks = serve_hooks(cluster, problems)
    with Load(cluster.client_config("app"), log) as load:
        print(cluster.tool("migrate", "check", *cluster.files()), flush=True)
        for to in ("logbus", "kafka"):
            problems += migrate(cluster, to, hooks.server_port)
            if problems:
                break
            print(cluster.tool("migrate", "status", *cluster.files()), flush=True)
        problems += load.finish()
    if cluster.tool("consume", "moved", "--from-beginning", "--until", "end").split() != ["one", "two"]:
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
