"""Causes incidents on Apache Kafka with Connect. Each must give one alert and one resolution, both at a webhook and
through Alertmanager, and a clean rolling restart must give none."""

import argparse
import json
import os
import shutil
import subprocess
import sys
import threading
import time
import urllib.request
from collections.abc import Callable
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

from confluent_kafka import Consumer, KafkaException, Producer

from tests.harness import Cluster, free_port, waits
from tests.harness.connect import ConnectWorker

ALERTMANAGER = "prometheus-alertmanager"
WAIT_SECONDS = 600
# These findings describe the machine that runs the test.
OF_THE_MACHINE = ["slow-requests", "disk-full"]
# Each group consumes the topic of the same name. Only broker 3 has a replica of `lone`.
GROUPS = ["billing", "lone"]
HEARTBEATS = {
    "connector.class": "org.apache.kafka.connect.mirror.MirrorHeartbeatConnector",
    "source.cluster.alias": "a",
    "target.cluster.alias": "b",
    "heartbeats.topic.replication.factor": "3",
    "key.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
    "value.converter": "org.apache.kafka.connect.converters.ByteArrayConverter",
}
# The records are bytes, so extracting a field fails the task.
BROKEN = {
    "transforms": "field",
    "transforms.field.type": "org.apache.kafka.connect.transforms.ExtractField$Value",
    "transforms.field.field": "missing",
}


def log(text: str) -> None:
    print(f"{time.strftime('%H:%M:%S')} {text}", flush=True)


def http(url: str, body: object = None, method: str = "GET") -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(url, data, {"Content-Type": "application/json"}, method=method)
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=120) as response:
        return json.loads(response.read() or "null")


def wait_for(what: str, condition: Callable[[], object]) -> None:
    """Polls a condition. A failed request counts as false."""

    def holds() -> object:
        try:
            return condition()
        except OSError:
            return False

    waits.wait_until(what, holds, WAIT_SECONDS, pause=1)


class Webhook(ThreadingHTTPServer):
    """Records each message as `STATUS ID`, for the daemon and for Alertmanager separately."""

    def __init__(self) -> None:
        messages: dict[str, list[str]] = {"/daemon": [], "/alertmanager": []}

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                for alert in body.get("alerts", [body]):
                    labels = alert.get("labels", {})
                    finding = alert.get("id") or f"{labels['alertname']}:{labels.get('subject')}"
                    messages[self.path].append(f"{alert['status']} {finding}")
                    log(f"  {self.path}: {alert['status']} {finding} {alert.get('summary', '')}")
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_: object) -> None:
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.messages, self.url = messages, f"http://127.0.0.1:{self.server_port}"
        self.expected: list[str] = []
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def expect(self, *more: str) -> None:
        """Waits for further messages, and checks that there have been no others."""
        self.expected += more
        wait_for(f"{more} arrive", lambda: all(len(each) >= len(self.expected) for each in self.messages.values()))
        for path, received in self.messages.items():
            assert sorted(received) == sorted(self.expected), f"{path} received {received}"


class Traffic:
    """Produces to each group's topic, and consumes it. A stalled group keeps its member, but does not commit."""

    def __init__(self, bootstrap: str) -> None:
        self.stalled: set[str] = set()
        self._done = threading.Event()
        self._threads = [threading.Thread(target=self._run, args=[bootstrap, name], daemon=True) for name in GROUPS]
        for thread in self._threads:
            thread.start()

    def close(self) -> None:
        self._done.set()
        for thread in self._threads:
            thread.join(30)

    def _run(self, bootstrap: str, name: str) -> None:
        common: dict[str, Any] = {"bootstrap.servers": bootstrap, "log_level": 0}
        producer = Producer(common)
        consumer = Consumer(common | {"group.id": name, "enable.auto.commit": False, "auto.offset.reset": "earliest"})
        consumer.subscribe([name])
        while not self._done.wait(0.5):
            producer.produce(name, b"record")
            producer.poll(0)
            if consumer.consume(1000, 0.1) and name not in self.stalled:
                try:
                    consumer.commit(asynchronous=False)
                except KafkaException as error:
                    log(f"  group {name} could not commit: {error}")
        consumer.close()


class Daemon:
    """`logbus admin`, with its state in the cluster's directory."""

    def __init__(self, logbus: str, cluster: Cluster, config: dict[str, Any]) -> None:
        self._cluster, address, file = cluster, f"127.0.0.1:{free_port()}", cluster.home / "admin.yaml"
        file.write_text(json.dumps({"listen": address, "data_dir": "admin", **config}))
        self._command, self._url = [logbus, "admin", "--config", str(file)], f"http://{address}"
        self._start()

    def _start(self) -> None:
        self._process = self._cluster.processes.start(self._command, self._cluster.home / "admin.log")
        wait_for("the daemon serves", self.report)

    def restart(self) -> None:
        log("restarting the daemon")
        self._process.terminate()
        assert self._process.wait(60) == 0
        self._start()

    def report(self) -> Any:
        return http(f"{self._url}/api/clusters/prod/alerts")["report"]

    def wait_for_states(self, states: list[str]) -> None:
        wait_for(f"the alerts are {states}", lambda: [each["state"] for each in self.report()["alerts"]] == states)


def start_alertmanager(cluster: Cluster, webhook: Webhook) -> str:
    address, file = f"127.0.0.1:{free_port()}", cluster.home / "alertmanager.yml"
    route = {"receiver": "hook", "group_by": ["..."], "group_wait": "0s", "group_interval": "1s"}
    receiver = {"name": "hook", "webhook_configs": [{"url": f"{webhook.url}/alertmanager"}]}
    file.write_text(json.dumps({"route": route, "receivers": [receiver]}))
    options = [f"--config.file={file}", f"--storage.path={cluster.home / 'alertmanager'}"]
    options += [f"--web.listen-address={address}", "--cluster.listen-address="]
    cluster.processes.start([ALERTMANAGER, *options], cluster.home / "alertmanager.log")
    wait_for("Alertmanager serves", lambda: http(f"http://{address}/api/v2/status"))
    return f"http://{address}"


def run(logbus: str, delay: int, cluster: Cluster, stack: ExitStack) -> None:
    def tool(*args: str) -> bool:
        command = [logbus, *args, "--timeout", "60s", "-b", cluster.bootstrap]
        return (
            subprocess.run(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, check=False).returncode == 0
        )

    def is_in_sync() -> bool:
        topics = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 0}).list_topics(timeout=60).topics
        partitions = [partition for topic in topics.values() for partition in topic.partitions.values()]
        return all(p.leader >= 0 and len(p.isrs) == len(p.replicas) for p in partitions)

    assert tool("topics", "create", "billing", "-p", "3", "-r", "3")
    assert tool("topics", "create", "lone", "--assignment", "3")
    replicated = {f"{kind}.storage.replication.factor": "3" for kind in ("config", "offset", "status")}
    small = {"offset.storage.partitions": "1", "status.storage.partitions": "1"}
    connect = stack.enter_context(ConnectWorker(cluster.bootstrap, cluster.home, replicated | small, heap="256m"))
    connector, config = (
        f"{connect.url}/connectors/beats",
        HEARTBEATS | {"target.cluster.bootstrap.servers": cluster.bootstrap},
    )
    http(f"{connector}/config", config, "PUT")
    traffic, webhook = Traffic(cluster.bootstrap), stack.enter_context(Webhook())
    stack.callback(traffic.close)
    stack.callback(webhook.shutdown)
    receivers = [
        {"name": "hook", "url": f"{webhook.url}/daemon", "ignore": OF_THE_MACHINE},
        {"name": "am", "type": "alertmanager", "url": start_alertmanager(cluster, webhook), "ignore": OF_THE_MACHINE},
    ]
    clusters = [{"name": "prod", "bootstrap_servers": cluster.bootstrap, "connect_url": connect.url}]
    clusters[0]["max_lag_time"] = f"{delay}s"
    daemon = Daemon(logbus, cluster, {"clusters": clusters, "alerts": {"delay": f"{delay}s", "receivers": receivers}})

    log("a stalled group and a failed connector")
    wait_for("the groups have committed", lambda: all(tool("lag", name, "--max", "20") for name in GROUPS))
    traffic.stalled.add("billing")
    http(f"{connector}/config", config | BROKEN, "PUT")
    webhook.expect("firing group-stalled:billing", "firing connector-failed:beats")
    daemon.restart()
    daemon.wait_for_states(["firing", "firing"])
    traffic.stalled.clear()
    http(f"{connector}/config", config, "PUT")
    webhook.expect("resolved group-stalled:billing", "resolved connector-failed:beats")

    log("a rolling restart")
    for node in cluster.nodes.values():
        started = time.monotonic()
        node.stop()
        node.start()
        cluster.wait_until_ready()
        wait_for("all replicas are in sync", is_in_sync)
        log(f"  broker {node.id} took {time.monotonic() - started:.0f} s")
    daemon.wait_for_states([])
    webhook.expect()

    log("a killed broker")
    cluster.nodes[3].kill()
    webhook.expect("firing broker-down:3")
    daemon.restart()
    daemon.wait_for_states(["firing"])
    cluster.nodes[3].start()
    webhook.expect("resolved broker-down:3")
    daemon.wait_for_states([])
    wait_for("the queues are empty", lambda: not any(each["queued"] for each in daemon.report()["receivers"]))
    webhook.expect()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, type=os.path.abspath, help="the logbus binary")
    parser.add_argument("--delay", type=int, default=120, help="the alert delay in seconds (default: 120)")
    args = parser.parse_args()
    if not shutil.which(ALERTMANAGER):
        sys.exit(f"{ALERTMANAGER} is missing: run `make setup`")
    log("starting Kafka and Connect")
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster("4.4.0", configs={"min.insync.replicas": "2"}))
        try:
            run(args.logbus, args.delay, cluster, stack)
        except BaseException:
            for file in cluster.home.glob("a*.log"):
                log(f"{file.name}:\n{file.read_text(errors='replace')[-3000:]}")
            raise
    log("passed")


if __name__ == "__main__":
    main()
