"""Runs the scenarios of the simulation in `logbus-alerts` with real consumers on Apache Kafka, all at the same time.

Each incident must give one start and one end, and each healthy consumer none. `logbus lag` must agree at once.
"""

import argparse
import itertools
import json
import os
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from tests.harness import Cluster
from tests.suites.alerts.incidents import OF_THE_MACHINE, Daemon, log, wait_for

DELAY_SECONDS = 15
DAY_MS = 86_400_000


class Receivers(ThreadingHTTPServer):
    """Records `STATUS ID` by receiver, and the times of Slack's requests."""

    def __init__(self):
        messages, slack_times = {"/all": [], "/team": []}, []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                if self.path == "/slack":
                    slack_times.append(time.monotonic())
                else:
                    messages[self.path].append(f"{body['status']} {body['id']}")
                    log(f"  {self.path}: {body['summary']}")
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_):
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.messages, self.slack_times, self.url = messages, slack_times, f"http://127.0.0.1:{self.server_port}"
        self.expected = {path: [] for path in messages}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def expect(self, message, path="/all"):
        self.expected[path].append(message)
        count = self.expected[path].count(message)
        wait_for(f"{path} gets {message}", lambda: self.messages[path].count(message) >= count)


class Application:
    """Produces to partition 0 of a topic, and consumes it in a group of the same name."""

    def __init__(self, config, name, *, records=5, commit_seconds=1, age_ms=0, assigns=False, reset="earliest", group=None):
        self.name, self.is_hung, self.is_quiet, self.limit, self.position = name, False, False, None, None
        self.partitions, self._done = [0], threading.Event()
        self._settings = records, commit_seconds, age_ms
        self.producer = Producer(config)
        own = {"group.id": group or name, "enable.auto.commit": False, "auto.offset.reset": reset}
        self._config, self._assigns, self._consumer, self.is_down = config | own, assigns, None, False

    def start(self, stack):
        thread = threading.Thread(target=self._run, daemon=True)
        thread.start()
        stack.callback(thread.join, 30)
        stack.callback(self._done.set)
        return self

    def _run(self):
        (records, commit_seconds, age_ms), committed_at = self._settings, time.monotonic()
        while not self._done.wait(0.5):
            for partition, _ in itertools.product([] if self.is_quiet else self.partitions, range(records)):
                timestamp = int(time.time() * 1000) - age_ms
                self.producer.produce(self.name, b"x", partition=partition, timestamp=timestamp)
            self.producer.poll(0)
            self._follow_process()
            if self._consumer is None:
                continue
            if self.position is not None:
                self._consumer.seek(TopicPartition(self.name, 0, self.position))
                self.position = None
            # A hung consumer keeps its membership, because its heartbeats continue.
            if not self.is_hung or not self._consumer.assignment():
                self._consumer.consume(self.limit or 100_000, 0.05)
            if not self.is_hung and time.monotonic() - committed_at >= commit_seconds:
                committed_at = time.monotonic()
                self._commit()
        self.is_down = True
        self._follow_process()

    def _follow_process(self):
        if self.is_down and self._consumer is not None:
            self._consumer.close()
            self._consumer = None
        elif not self.is_down and self._consumer is None:
            self._consumer = Consumer(self._config)
            if self._assigns:
                self._consumer.assign([TopicPartition(self.name, 0, 0)])
            else:
                self._consumer.subscribe([self.name])

    def _commit(self):
        # librdkafka's own choice of offsets never moves back.
        positions = [place for place in self._consumer.position(self._consumer.assignment()) if place.offset >= 0]
        try:
            if positions:
                self._consumer.commit(offsets=positions, asynchronous=False)
        except KafkaException as error:
            log(f"  group {self.name} could not commit: {error}")


class Scenarios:
    """Each public method is one scenario, with a topic and a group of its name."""

    def __init__(self, logbus, cluster, receivers, stack):
        self._logbus, self._cluster, self._receivers, self._stack = logbus, cluster, receivers, stack
        self._config = cluster.librdkafka_config() | {"log_level": 0}
        self._expect = receivers.expect

    def _tool(self, *words, check=True, text=None):
        connection = ["-b", self._cluster.bootstrap, "--command-config", str(self._cluster.client_file())]
        done = subprocess.run([self._logbus, *words, *connection], capture_output=True, text=True, input=text, check=False)
        assert done.returncode == 0 or not check, f"{words}: {done.stderr}"
        return done

    def _condition(self, name, topic=None):
        rows = json.loads(self._tool("lag", name, "--topic", topic or name, "-o", "json", check=False).stdout or "{}")
        return next((row["condition"] for row in rows.get("data", [])), None)

    def _application(self, name, assignment="1", **options):
        self._tool("topics", "create", name, "--assignment", assignment)
        return Application(self._config, name, **options)

    def _running(self, application):
        application.start(self._stack)
        wait_for(f"{application.name} keeps up", lambda: self._condition(application.name) == "ok")
        # The daemon learns the commit interval.
        time.sleep(20)
        return application

    def _stall(self, application):
        application.is_hung = True
        self._expect(f"firing group-stalled:{application.name}")
        assert self._condition(application.name) == "stalled"
        application.is_hung = False
        self._expect(f"resolved group-stalled:{application.name}")

    def sink(self):
        """Has over 100,000 uncommitted records most of the time."""
        self._running(self._application("sink", records=3_000, commit_seconds=40))

    def flink(self):
        self._running(self._application("flink", commit_seconds=20, assigns=True))

    def backfill(self):
        self._running(self._application("backfill", age_ms=DAY_MS))

    def moved(self):
        self._tool("topics", "create", "old", "--assignment", "1")
        self._tool("produce", "old", text="x\n" * 10)
        self._tool("groups", "reset-offsets", "moved", "--topic", "old", "--to-earliest", "--execute")
        application = self._running(self._application("moved"))
        assert self._condition("moved", "old") == "unsubscribed"
        self._stall(application)
        self._stall(application)

    def latest(self):
        application = self._application("latest", assignment="1,1", reset="latest")
        self._tool("produce", "latest", "-p", "1", text="x\n" * 20)
        self._stall(self._running(application))
        self._stall(application)

    def first(self):
        application = self._application("first")
        application.is_hung = True
        application.start(self._stack)
        self._expect("firing group-stalled:first")
        assert self._condition("first") == "stalled"
        assert self._tool("wait", "--until", "healthy", "--timeout", "15s", check=False).returncode == 5
        application.is_down = True
        time.sleep(4 * DELAY_SECONDS)
        assert self._condition("first") == "stopped"
        checks = json.loads(self._tool("health", "--lag", "100", "-o", "json", check=False).stdout)["data"]
        assert "high-lag:first" in [finding["id"] for check in checks for finding in check["findings"]], checks
        assert "resolved group-stalled:first" not in self._receivers.messages["/all"]
        application.is_down = application.is_hung = False
        self._expect("resolved group-stalled:first")

    def split(self):
        """Each member reads a topic of its own."""
        self._running(self._application("split"))
        application = self._application("refunds", group="split")
        application.start(self._stack)
        wait_for("split reads refunds", lambda: self._condition("split", "refunds") == "ok")
        time.sleep(20)
        application.is_down = True
        self._expect("firing group-stopped:split")
        assert self._condition("split", "refunds") == "stopped"
        application.is_down = False
        self._expect("resolved group-stopped:split")

    def grown(self):
        """Its consumer does not refresh its metadata for five minutes, unless it is restarted."""
        application = self._running(self._application("grown"))
        self._tool("topics", "alter", "grown", "-p", "2")
        application.producer.list_topics("grown", timeout=30)
        application.partitions = [0, 1]
        self._expect("firing group-stalled:grown")
        application.is_down = True
        time.sleep(2)
        application.is_down = False
        self._expect("resolved group-stalled:grown")

    def short(self):
        self._tool("topics", "create", "short", "--assignment", "1", "-c", "retention.ms=60000")
        application = self._running(Application(self._config, "short"))
        application.is_hung = True
        time.sleep(5)
        application.is_quiet = True
        self._expect("firing group-stalled:short")
        self._expect("firing unread-deleted:short")
        time.sleep(2 * DELAY_SECONDS)
        assert self._condition("short") == "stalled"

    def replay(self):
        application = self._running(self._application("replay"))
        # The replay has to outlast the alert's delay.
        time.sleep(60)
        application.position, application.limit = 0, 7
        self._expect("firing group-rewound:replay")
        application.limit = None
        self._expect("resolved group-rewound:replay")

    def crashed(self):
        application = self._running(self._application("crashed"))
        application.is_down = True
        self._expect("firing group-stopped:crashed")
        assert self._condition("crashed") == "stopped"
        application.is_down = False
        self._expect("resolved group-stopped:crashed")

    def slow(self):
        application = self._running(self._application("slow"))
        application.limit = 2
        self._expect("firing group-falling-behind:slow")
        assert self._condition("slow") == "falling-behind"
        application.limit = None
        self._expect("resolved group-falling-behind:slow")

    def held(self):
        self._running(self._application("held"))
        producer = Producer(self._config | {"transactional.id": "open", "transaction.timeout.ms": 600_000})
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce("held", b"x")
        producer.flush(60)
        self._expect("firing group-held-back:held")
        assert self._condition("held") == "held-back"
        producer.commit_transaction(60)
        self._expect("resolved group-held-back:held")

    def lose_sight(self):
        """Runs alone, because it hides a group from the daemon."""
        self._tool("acls", "add", "--deny", "User:monitor", "--group", "flink")
        self._expect("firing groups-hidden")
        self._tool("acls", "remove", "--denying", "--group", "flink", "--yes")
        self._expect("resolved groups-hidden")

    def go_offline(self):
        """Runs alone, because it stops a broker."""
        self._running(self._application("billing", assignment="1,2"))
        self._cluster.nodes[2].kill()
        self._expect("firing broker-down:2")
        self._expect("firing group-stalled:billing", "/team")
        self._cluster.nodes[2].start()
        self._expect("resolved broker-down:2")
        self._expect("resolved group-stalled:billing", "/team")

    def grant(self):
        for resource in (["--cluster"], ["--topic", "*"], ["--group", "*"], ["--transactional-id", "*"]):
            self._tool("acls", "add", "--allow", "User:monitor", *resource)


TOGETHER = ["sink", "flink", "backfill", "moved", "latest", "first", "split", "grown", "short", "replay", "crashed"]
TOGETHER += ["slow", "held"]


def run(logbus, cluster, stack):
    receivers = stack.enter_context(Receivers())
    stack.callback(receivers.shutdown)
    scenarios = Scenarios(logbus, cluster, receivers, stack)
    scenarios.grant()
    ignore = [*OF_THE_MACHINE, "long-transaction", "unread-expiring", "leader-imbalance"]
    common = {"severity": "warn", "ignore": ignore}
    routes = [
        common | {"name": "all", "url": f"{receivers.url}/all"},
        common | {"name": "team", "url": f"{receivers.url}/team", "names": ["billing"]},
        common | {"name": "slack", "url": f"{receivers.url}/slack", "type": "slack"},
    ]
    watched = {"name": "prod", "bootstrap_servers": cluster.bootstrap, "command_config": str(cluster.client_file("monitor"))}
    Daemon(logbus, cluster, {"clusters": [watched], "alerts": {"delay": f"{DELAY_SECONDS}s", "receivers": routes}})
    with ThreadPoolExecutor(len(TOGETHER)) as pool:
        for name, result in [(name, pool.submit(getattr(scenarios, name))) for name in TOGETHER]:
            result.result()
            log(f"{name} passed")
    scenarios.lose_sight()
    scenarios.go_offline()
    for path, received in receivers.messages.items():
        assert sorted(received) == sorted(receivers.expected[path]), f"{path} received {received}"
    assert min(b - a for a, b in itertools.pairwise(receivers.slack_times)) >= 1


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, type=os.path.abspath, help="the logbus binary")
    args = parser.parse_args()
    configs = {"log.retention.check.interval.ms": "2000", "log.initial.task.delay.ms": "0"}
    with ExitStack() as stack:
        cluster = stack.enter_context(Cluster("4.4.0", nodes=2, controllers=1, users=["monitor"], configs=configs))
        run(args.logbus, cluster, stack)
    log("passed")


if __name__ == "__main__":
    main()
