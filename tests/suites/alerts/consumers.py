"""Runs a fleet of real consumers among 200 busy groups, all at the same time.

Each broken consumer must page once, and no other. `health` must not pass while one pages. The daemon, `lag` and
`health` reach the cluster through a link with a round trip of 120 ms.

With `--defaults`, logbus and the consumers have their default limits, and a run takes about 45 minutes.
"""

import argparse
import itertools
import json
import os
import re
import subprocess
import threading
import time
import traceback
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import ExitStack
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from confluent_kafka import OFFSET_BEGINNING, Consumer, Producer, TopicPartition

from tests.harness import Cluster, busy_groups, waits
from tests.harness.link import Link
from tests.suites.alerts.incidents import OF_THE_MACHINE, Daemon, log
from tests.suites.alerts.laptop import Laptop

DAY_MS = 86_400_000
TICK_SECONDS = 0.5
ROUND_TRIP_MS = 120
# The busy groups commit this often within a limit, which is close to 200,000 records.
BUSY_COMMITS_PER_LIMIT = 45


@dataclass
class Limits:
    """The settings that differ between a run with the defaults and a quick one, in seconds."""

    lag: int
    delay: int
    max_poll_interval: int
    is_default: bool

    def lag_policy(self) -> dict[str, str]:
        """Returns the settings of the daemon and of the operator."""
        common = "" if self.is_default else f"{self.lag}s,"
        return {"logbus.lag.max.time": f"{common}urgent={self.lag}s", "logbus.groups.services": "first"}


DEFAULTS = Limits(lag=900, delay=120, max_poll_interval=300, is_default=True)
QUICK = Limits(lag=90, delay=15, max_poll_interval=100, is_default=False)


class Receivers(ThreadingHTTPServer):
    """Records `STATUS ID` by receiver, the text of each page, and the times of Slack's requests."""

    def __init__(self, max_wait):
        messages, slack_times = {"/pager": [], "/team": [], "/warnings": []}, []
        texts = {}

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                if self.path == "/slack":
                    slack_times.append(time.monotonic())
                else:
                    texts[body["status"], body["id"]] = f"{body['cause']} {body['effects']} {body['next']}"
                    messages[self.path].append(f"{body['status']} {body['id']}")
                    log(f"  {self.path}: {body['summary']} {body['effects']}")
                self.send_response(200)
                self.end_headers()

            def log_message(self, *_):
                pass

        super().__init__(("127.0.0.1", 0), Handler)
        self.messages, self.slack_times, self.url = messages, slack_times, f"http://127.0.0.1:{self.server_port}"
        self.texts = texts
        self.expected, self._max_wait = {path: [] for path in messages}, max_wait
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def expect(self, status, subject, path="/pager"):
        """Waits for one more message about a subject, and returns the ID of its finding."""

        def received():
            return [each for each in self.messages[path] if each.startswith(status) and each.endswith(subject)]

        waits.wait_until(f"{path} gets {status} for {subject}", received, self._max_wait, pause=1)
        self.expected[path].append(received()[0])
        return received()[0].split()[1]


class Application:
    """Produces to a topic, and consumes it in a group of the same name. Its attributes can be changed while it runs."""

    def __init__(self, producer, config, name, *, rate=4, capacity=10_000, age_ms=0, assigns=False):
        self.name, self.rate, self.capacity, self.partitions = name, rate, capacity, [0]
        self.is_hung, self.is_down, self.paused = False, False, []
        # The records that it has jumped over, if it reads one partition.
        self.skipped, self._position = 0, None
        self._producer, self._config, self._age_ms, self._assigns = producer, config, age_ms, assigns
        self._consumer, self._done = None, threading.Event()

    def start(self, stack):
        thread = threading.Thread(target=self._run, daemon=True)
        thread.start()
        stack.callback(thread.join, 30)
        stack.callback(self._done.set)
        return self

    def produce(self, records, partition=0):
        for _ in range(records):
            self._producer.produce(self.name, b"x", partition=partition, timestamp=int(time.time() * 1000) - self._age_ms)

    def _run(self):
        last, to_produce, to_consume = time.monotonic(), 0.0, 0.0
        while not self._done.wait(TICK_SECONDS):
            elapsed, last = time.monotonic() - last, time.monotonic()
            whole, to_produce = divmod(to_produce + self.rate * elapsed, 1)
            for partition in self.partitions:
                self.produce(int(whole), partition)
            self._producer.poll(0)
            self._follow_process()
            whole, to_consume = divmod(to_consume + self.capacity * elapsed, 1)
            # A hung consumer keeps its membership until `max.poll.interval.ms`, because its heartbeats continue.
            if self._consumer is not None and self.is_hung:
                self._hang()
            elif self._consumer is not None and whole > 0:
                self._follow_pauses()
                self._count_skipped(self._consumer.consume(min(int(whole), 100_000), 0))
        self.is_down = True
        self._follow_process()

    def _count_skipped(self, messages):
        for offset in [message.offset() for message in messages if not message.error()]:
            if self._position is not None:
                self.skipped += max(0, offset - self._position)
            self._position = offset + 1

    def _hang(self):
        """A consumer that has just started first joins its group."""
        if not self._has_joined:
            self._consumer.poll(0)

    def _on_assign(self, consumer, partitions):
        self._has_joined = True
        if self.is_hung:
            consumer.assign(partitions)
            consumer.pause(partitions)

    def _follow_pauses(self):
        assigned = self._consumer.assignment()
        if self.paused != self._paused and assigned:
            self._consumer.resume(assigned)
            self._consumer.pause([place for place in assigned if place.partition in self.paused])
            self._paused = list(self.paused)

    def _follow_process(self):
        if self.is_down and self._consumer is not None:
            self._consumer.close()
            self._consumer = None
        elif not self.is_down and self._consumer is None:
            self._consumer, self._has_joined, self._paused = Consumer(self._config), False, []
            if self._assigns:
                # As Flink does, it knows its position, and does not ask a coordinator that may still be loading.
                self._consumer.assign([TopicPartition(self.name, 0, OFFSET_BEGINNING)])
            else:
                self._consumer.subscribe([self.name], on_assign=self._on_assign)

    def restart(self, seconds=2):
        self.is_down = True
        time.sleep(seconds)
        self.is_down = False


class Fleet:
    """Each name in UNTIDY and BROKEN is a method, with a topic and a group of that name."""

    def __init__(self, logbus, cluster, limits, receivers, laptop, stack):
        self._logbus, self._cluster, self._limits, self._stack = logbus, cluster, limits, stack
        self._config = cluster.librdkafka_config() | {"log_level": 0}
        self._producer = Producer(self._config | {"queue.buffering.max.messages": 1_000_000, "batch.num.messages": 100})
        self._laptop, self._texts, self._pages_received = laptop, receivers.texts, receivers.messages["/pager"]
        self._limit, self._expect = limits.lag, receivers.expect
        self._client_file = cluster.home / "operator.properties"
        own_limit = "" if limits.is_default else f"logbus.lag.max.time={limits.lag}s\n"
        self._client_file.write_text(f"{cluster.client_file().read_text()}\n{own_limit}")

    def _tool(self, *words, check=True, text=None):
        connection = ["-b", self._cluster.bootstrap, "--command-config", str(self._client_file), "--timeout", "60s"]
        done = subprocess.run([self._logbus, *words, *connection], capture_output=True, text=True, input=text, check=False)
        assert done.returncode == 0 or not check, f"{words}: {done.stderr}"
        return done

    def _verdict(self, name, topic=None):
        return self._laptop.verdict(name, topic or name)

    def _application(self, name, assignment="1", group=None, config=None, **options):
        self._tool("topics", "create", name, "--assignment", assignment)
        own = {"group.id": group or name, "auto.offset.reset": "earliest"}
        if not self._limits.is_default:
            own |= {"max.poll.interval.ms": self._limits.max_poll_interval * 1000, "auto.commit.interval.ms": 1000}
        return Application(self._producer, self._config | own | (config or {}), name, **options)

    def _service(self, application):
        application.start(self._stack)
        time.sleep(self._limit + 40)
        return application

    def _stays(self, name, *conditions):
        time.sleep(self._limit + 40)
        condition, levels = self._verdict(name)
        assert condition in conditions and not levels, (name, condition, levels)

    def _pages(self, name, kinds, repair, topic=None):
        """Waits for the page, checks that `health` and `lag` agree, and waits for the end after the repair."""
        finding = self._expect("firing", f":{name}")
        assert finding.split(":")[0] in kinds, finding
        self._check_health_reports(name)
        condition, levels = self._verdict(name, topic)
        assert "fail" in levels, (name, condition, levels)
        repair()
        self._expect("resolved", finding)

    def _only_warns(self, name: str) -> None:
        """Checks an undeclared group without members, once it is beyond its limit."""
        self._never_pages(name)
        verdict = self._verdict(name)
        assert verdict == ("inactive", ["warn"]), (name, verdict)

    def _never_pages(self, name: str) -> None:
        time.sleep(self._limit + self._limits.delay + 40)
        pages = [message for message in self._pages_received if message.endswith(f":{name}")]
        assert not pages, pages

    def _check_health_reports(self, name: str) -> None:
        self._laptop.check_health_reports(name, ignored=[other for other in UNTIDY + BROKEN if other != name])

    def sink(self):
        interval = {"auto.commit.interval.ms": self._limit * 1000 // 15}
        self._application("sink", rate=100, config=interval).start(self._stack)
        self._stays("sink", "ok")

    def flink(self):
        interval = {"auto.commit.interval.ms": self._limit * 1000 // 3}
        report = {"on_commit": lambda error, offsets: log(f"  flink commits: {error or offsets[0].offset}")}
        self._service(self._application("flink", assigns=True, config=interval | report))
        self._stays("flink", "ok")

    def backfill(self):
        self._application("backfill", age_ms=2 * DAY_MS).start(self._stack)
        self._stays("backfill", "ok")

    def future(self):
        self._application("future", age_ms=-1_800_000).start(self._stack)
        self._stays("future", "ok")

    def latest(self):
        application = self._application("latest", assignment="1,1", config={"auto.offset.reset": "latest"})
        self._tool("produce", "latest", "-p", "1", text="x\n" * 2_000)
        application.start(self._stack)
        self._stays("latest", "ok")
        self._tool("lag", "latest", "--max", "1000", "--max-time", "5m")
        self._tool("wait", "--until", "lag-below=1000", "latest")

    def moved(self):
        self._tool("topics", "create", "old", "--assignment", "1")
        self._tool("produce", "old", text="x\n" * 10)
        self._tool("groups", "reset-offsets", "moved", "--topic", "old", "--to-earliest", "--create", "--execute")
        self._service(self._application("moved"))
        assert self._verdict("moved", "old") == ("unsubscribed", [])

    def burst(self):
        application = self._service(self._application("burst", capacity=20))
        application.rate = 30
        time.sleep(self._limit * 4 / 15)
        application.rate = 4
        self._stays("burst", "ok")

    def nightly(self):
        application = self._application("nightly").start(self._stack)
        time.sleep(self._limit / 3)
        application.is_down = True
        time.sleep(5)
        application.produce(120_000)
        self._only_warns("nightly")

    def debugging(self):
        application = self._application("debugging", capacity=1).start(self._stack)
        time.sleep(20)
        application.is_down = True
        self._only_warns("debugging")

    def cron(self):
        application = self._application("cron").start(self._stack)
        for _ in range(6):
            time.sleep(max(12, self._limit / 30))
            application.restart(self._limit / 3)

    def deployed(self):
        self._service(self._application("deployed")).restart(self._limit * 2 / 3)

    def draining(self):
        """Needs over twice the default limit for a backlog, and is restarted meanwhile."""
        application = self._application("draining", capacity=48)
        application.produce(44 * 5 * self._limit // 2)
        self._service(application)
        for _ in range(4):
            application.restart()
            time.sleep(self._limit / 20)
        assert self._verdict("draining") == ("catching-up", [])

    def script(self) -> None:
        """Subscribes without ever committing, for no longer than its limit, and does not come back."""
        application = self._application("script", config={"enable.auto.commit": False}).start(self._stack)
        time.sleep(min(330, self._limit))
        application.is_down = True
        self._never_pages("script")

    def rolled(self) -> None:
        """A rolling deployment moves it to another topic. The old topic still gets records."""
        old = self._service(self._application("legacy", group="rolled"))
        self._application("rolled").start(self._stack)
        time.sleep(20)
        old.is_down = True
        self._never_pages("rolled")
        assert self._verdict("rolled", "legacy") == ("unsubscribed", [])

    def crashed(self):
        application = self._service(self._application("crashed"))
        application.is_down = True
        self._pages("crashed", ["group-stopped"], application.restart)

    def wide(self) -> None:
        """Its own commits push the start of its run out of a short history."""
        application = self._application("wide", assignment=",".join(["1"] * 60), rate=1)
        application.partitions = list(range(60))
        self._service(application).is_down = True
        self._pages("wide", ["group-stopped"], application.restart)

    def evicted(self):
        application = self._service(self._application("evicted", config={"auto.commit.interval.ms": self._limit * 60}))
        application.is_hung = True
        self._pages("evicted", ["group-stopped", "group-stalled"], lambda: self._revive(application))

    def first(self):
        """Hangs on its first record, and is evicted. Only its declaration as a service sets it apart from `script`."""
        application = self._application("first")
        application.is_hung = True
        application.start(self._stack)
        finding = self._expect("firing", ":first")
        self._check_health_reports("first")
        self._revive(application)
        self._expect("resolved", finding)

    def looping(self):
        application, is_repaired = self._service(self._application("looping")), threading.Event()
        application.is_hung = True

        def loop():
            while not is_repaired.wait(10):
                application.restart(self._limit / 15)
            self._revive(application)

        threading.Thread(target=loop, daemon=True).start()
        self._pages("looping", ["group-stopped", "group-stalled", "group-rebalancing"], is_repaired.set)

    def paused(self):
        application = self._application("paused", assignment="1,1")
        application.partitions = [0, 1]
        self._service(application).paused = [1]
        self._pages("paused", ["group-stalled"], lambda: setattr(application, "paused", []))

    def split(self):
        """Each member reads a topic of its own, and one of them crashes."""
        self._application("split").start(self._stack)
        # If the other member joined first, this one could be its replacement, as in `rolled`.
        time.sleep(20)
        application = self._service(self._application("refunds", group="split"))
        application.is_down = True
        self._pages("split", ["group-stopped"], application.restart, topic="refunds")

    def slow(self, name="slow", capacity=50):
        application = self._application(name, rate=100, capacity=capacity)
        application.produce(110 * self._limit)
        application.start(self._stack)
        self._pages(name, ["high-lag"], lambda: setattr(application, "capacity", 10_000))

    def creeping(self):
        self.slow("creeping", capacity=97)

    def crawling(self) -> None:
        """Its backlog shrinks, but would take hundreds of limits to drain."""
        application = self._application("crawling", rate=0, capacity=45 / self._limit)
        application.produce(20_000)
        application.start(self._stack)
        self._pages("crawling", ["high-lag"], lambda: setattr(application, "capacity", 10_000))

    def urgent(self) -> None:
        """Drains its backlog almost as fast as `draining`, but has a limit of its own."""
        application = self._application("urgent", capacity=48)
        application.produce(44 * 3 * self._limit)
        application.start(self._stack)
        self._pages("urgent", ["high-lag"], lambda: setattr(application, "capacity", 10_000))

    def starved(self) -> None:
        """Has paused one partition while it works through a long backlog in another."""
        application = self._application("starved", assignment="1,1", capacity=40)
        application.partitions = [0, 1]
        application.start(self._stack)
        time.sleep(20)
        application.paused = [1]
        application.produce(36 * 20 * self._limit)

        def repair() -> None:
            application.paused = []
            application.capacity = 10_000

        self._pages("starved", ["group-stalled", "high-lag"], repair)

    def jumped(self) -> None:
        """A deletion overtakes it, so it jumps to the log end. Most of what it has skipped is still in the topic."""
        no_prefetch = {"queued.min.messages": 1, "max.partition.fetch.bytes": 1_000, "fetch.queue.backoff.ms": 100}
        application = self._application("jumped", capacity=10, config=no_prefetch | {"auto.offset.reset": "latest"})
        application.start(self._stack)
        time.sleep(30)
        application.produce(10_000)
        # For 30 seconds, the daemon takes a new backlog for a burst that the consumer may have read already.
        time.sleep(45)
        self._tool("topics", "trim", "jumped", "--offset", "2000", "--yes")

        finding = self._expect("firing", "unread-deleted:jumped")
        text = self._texts["firing", finding]
        counts = [int(number.replace(",", "")) for number in re.findall(r"\d[\d,]*", text)]
        assert application.skipped > 8_000, application.skipped
        # The consumer reads on between two polls of the daemon, so the count cannot be exact.
        assert any(0.95 < count / application.skipped < 1.05 for count in counts), (application.skipped, text)
        assert "reset-offsets" in text, text
        self._expect("resolved", finding)

    def trimmed(self):
        """Loses records while it catches up."""
        application = self._application("trimmed", rate=5, capacity=30)
        application.produce(20_000)
        application.start(self._stack)
        time.sleep(40)
        self._tool("topics", "trim", "trimmed", "--offset", "12000", "--yes")
        # It catches up within its limit, so that the loss is its only failure.
        time.sleep(20)
        application.capacity = 10_000
        finding = self._expect("firing", "unread-deleted:trimmed")
        self._expect("resolved", finding)

    def held(self):
        """Kafka aborts a transaction after 15 minutes, so the broker of this test allows longer ones."""
        self._application("held").start(self._stack)
        time.sleep(30)
        producer = Producer(self._config | {"transactional.id": "open", "transaction.timeout.ms": 3_600_000})
        producer.init_transactions(60)
        producer.begin_transaction()
        producer.produce("held", b"x")
        producer.flush(60)
        self._pages("held", ["group-held-back"], lambda: producer.commit_transaction(60))

    def _revive(self, application):
        application.is_down = True
        time.sleep(2)
        application.is_hung = application.is_down = False

    def lose_sight(self):
        """Runs alone, because it hides a group from the daemon."""
        self._tool("acls", "add", "--deny", "User:monitor", "--group", "flink")
        self._expect("firing", "groups-hidden", "/warnings")
        self._tool("acls", "remove", "--denying", "--group", "flink", "--yes")
        self._expect("resolved", "groups-hidden", "/warnings")

    def go_offline(self):
        """Runs alone, because it stops a broker."""
        self._application("billing", assignment="1,2").start(self._stack)
        time.sleep(20)
        self._cluster.nodes[2].kill()
        self._expect("firing", "broker-down:2")
        self._expect("firing", "group-stalled:billing", "/team")
        self._cluster.nodes[2].start()
        self._expect("resolved", "broker-down:2")
        self._expect("resolved", "group-stalled:billing", "/team")

    def grant(self):
        for resource in (["--cluster"], ["--topic", "*"], ["--group", "*"], ["--transactional-id", "*"]):
            self._tool("acls", "add", "--allow", "User:monitor", *resource)


UNTIDY = ["sink", "flink", "backfill", "future", "latest", "moved", "burst", "nightly", "debugging", "cron", "deployed"]
UNTIDY += ["draining", "script", "rolled"]
BROKEN = ["crashed", "evicted", "first", "looping", "paused", "split", "slow", "creeping", "trimmed", "held"]
BROKEN += ["wide", "crawling", "urgent", "starved", "jumped"]
# A limit that the operator has set holds even while a backlog drains, and a quick run sets one for all groups.
NEEDS_DEFAULT_LIMIT = ["draining"]


def failures_of(checks: dict[str, Callable[[], object]]) -> list[str]:
    """Runs the checks at the same time, and returns the names of those that fail."""
    failures = []
    with ThreadPoolExecutor(len(checks)) as pool:
        names = {pool.submit(check): name for name, check in checks.items()}
        for done in as_completed(names):
            if error := done.exception():
                failures.append(names[done])
                log(f"FAILED {names[done]}: {''.join(traceback.format_exception(error))}")
            else:
                log(f"passed {names[done]}")
    return failures


def run(logbus, cluster, limits, only, stack):
    link = stack.enter_context(Link(cluster, ROUND_TRIP_MS))
    failures = failures_of({"latency": Laptop(logbus, link, cluster.home, {}).check_latency_passes})

    busy = stack.enter_context(busy_groups.BusyGroups(logbus, cluster, limits.lag / BUSY_COMMITS_PER_LIMIT))
    laptop = Laptop(logbus, link, cluster.home, limits.lag_policy())
    receivers = stack.enter_context(Receivers(max_wait=2 * limits.lag + 800))
    stack.callback(receivers.shutdown)
    fleet = Fleet(logbus, cluster, limits, receivers, laptop, stack)
    fleet.grant()

    common = {"ignore": [*OF_THE_MACHINE, "long-transaction", "leader-imbalance"]}
    routes = [
        common | {"name": "pager", "url": f"{receivers.url}/pager"},
        common | {"name": "team", "url": f"{receivers.url}/team", "names": ["billing"]},
        common | {"name": "warnings", "url": f"{receivers.url}/warnings", "severity": "warn"},
        common | {"name": "slack", "url": f"{receivers.url}/slack", "type": "slack"},
    ]
    client_file = cluster.home / "daemon.properties"
    client_file.write_text(link.properties("monitor"))
    policy = limits.lag_policy()
    watched = {"name": "prod", "bootstrap_servers": link.bootstrap, "command_config": str(client_file)}
    watched |= {"max_lag_time": policy["logbus.lag.max.time"], "service_groups": [policy["logbus.groups.services"]]}
    alerts = {"receivers": routes}
    if not limits.is_default:
        alerts["delay"] = f"{limits.delay}s"
    Daemon(logbus, cluster, {"clusters": [watched], "alerts": alerts})

    consumers = only or [name for name in UNTIDY + BROKEN if limits.is_default or name not in NEEDS_DEFAULT_LIMIT]
    failures += failures_of({name: getattr(fleet, name) for name in consumers})
    failures += failures_of({"busy": lambda: laptop.check_health_passes(ignored=UNTIDY + BROKEN)})
    log(f"the busy groups have made {busy.commits:,} commits")
    assert not failures, failures
    assert busy.commits > busy_groups.HISTORY_BUDGET

    if not limits.is_default and not only:
        fleet.lose_sight()
        fleet.go_offline()
    for path in ["/pager", "/team"]:
        assert sorted(receivers.messages[path]) == sorted(receivers.expected[path]), receivers.messages[path]
    assert all(b - a >= 1 for a, b in itertools.pairwise(receivers.slack_times))
    assert receivers.slack_times or not receivers.messages["/pager"]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--logbus", required=True, type=os.path.abspath, help="the logbus binary")
    parser.add_argument("--defaults", action="store_true", help="use the default limits")
    parser.add_argument("--broker", choices=["logbus", "kafka"], default="kafka", help="what the cluster runs")
    parser.add_argument("--only", nargs="+", choices=UNTIDY + BROKEN, metavar="NAME", help="run only these consumers")
    args = parser.parse_args()

    configs = busy_groups.BROKER_CONFIGS | {"transaction.max.timeout.ms": "3600000"}
    broker = args.logbus if args.broker == "logbus" else None
    cluster = Cluster("4.4.0", nodes=2, logbus=broker, controllers=1, users=["monitor"], configs=configs)
    with ExitStack() as stack:
        stack.enter_context(cluster)
        run(args.logbus, cluster, DEFAULTS if args.defaults else QUICK, args.only, stack)
    log("passed")


if __name__ == "__main__":
    main()
