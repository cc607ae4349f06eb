"""Phase 3: applications and brokers change, as they do on any working day, and no advice may do harm.

A broker that restarts is a true finding, so this phase checks neither levels nor exit codes.
"""

import itertools
import json
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from typing import Any

from confluent_kafka import KafkaException, TopicPartition

from tests.harness import run
from tests.suites.healthy.monitoring import Daemon, Finding, Tools
from tests.suites.healthy.site import HOUR_S, Site

DAY_S = 24 * HOUR_S
SINK_COMMIT_MS = 300_000


def consume(site: Site, group: str, seconds: float, pause_s: float = 0, **configs: Any) -> None:
    """Is a member of a group for this long, and needs `pause_s` for each record. The topic has the group's name."""
    settings = {name.replace("_", "."): value for name, value in configs.items()}
    with site.consumer(group, settings) as consumer:
        consumer.subscribe([group])
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            site.sleep(pause_s if consumer.poll(0.5) else 0)


def start_topic(site: Site, name: str, partitions: int, rate: float) -> None:
    site.create_topic(name, partitions)
    site.start_traffic(name, rate)


def rolling_deployments(site: Site) -> None:
    """Each of two instances is replaced every few minutes."""

    def instance(number: int) -> None:
        dice = site.dice(f"deployments of {number}")
        while True:
            consume(site, "storefront", dice.uniform(120, 240))
            site.record.count("replaced instances")

    start_topic(site, "storefront", 4, rate=4)
    for number in range(2):
        site.spawn(f"storefront-{number}", partial(instance, number))


def new_group_with_a_backlog(site: Site) -> None:
    """Reads five days of records at 40 a second, one partition after the other."""
    site.create_topic("history", 3)
    site.produce("history", 15_000, age_s=5 * DAY_S)
    site.start_traffic("history", 1)
    site.spawn("history", lambda: consume(site, "history", DAY_S, pause_s=0.025))


def sink_that_rotates_files(site: Site) -> None:
    start_topic(site, "lake", 1, rate=1)
    site.spawn("lake", lambda: consume(site, "lake", DAY_S, auto_commit_interval_ms=SINK_COMMIT_MS))


def redeployed_sink(site: Site) -> None:
    """Commits as rarely, and its only instance is replaced between two commits."""

    def instance() -> None:
        for seconds in itertools.cycle([site.dice("warehouse").uniform(30, 90), 400]):
            consume(site, "warehouse", seconds, auto_commit_interval_ms=SINK_COMMIT_MS)

    start_topic(site, "warehouse", 2, rate=1)
    site.spawn("warehouse", instance)


def cache_without_commits(site: Site) -> None:
    start_topic(site, "prices", 2, rate=1)
    operate(site, "configs", "set", "--topic", "prices", "cleanup.policy=compact", "--execute")
    site.spawn("prices", lambda: consume(site, "prices", DAY_S, enable_auto_commit=False))


def checkpointing_job(site: Site) -> None:
    """Uses `assign()`, and commits at a checkpoint every minute, as Flink does."""

    def work() -> None:
        with site.consumer("sessions", {"enable.auto.commit": False}) as job:
            job.assign([TopicPartition("sessions", index) for index in range(3)])
            while True:
                for _ in range(60):
                    job.consume(1000, 0)
                    site.sleep(1)
                # A checkpoint may fail while a broker restarts.
                with suppress(KafkaException):
                    job.commit(asynchronous=False)

    start_topic(site, "sessions", 3, rate=3)
    site.spawn("sessions", work)


def worker_that_scales_to_zero(site: Site) -> None:
    def work() -> None:
        dice = site.dice("thumbnails")
        while True:
            site.produce("thumbnails", dice.randint(20, 200))
            site.sleep(dice.uniform(5, 30))
            consume(site, "thumbnails", 30, pause_s=0.05)
            site.sleep(dice.uniform(60, 180))

    site.create_topic("thumbnails", 2)
    site.spawn("thumbnails", work)


def idle_topics(site: Site) -> None:
    site.create_topic("holidays", 2)
    site.produce("holidays", 10, age_s=2 * DAY_S)
    site.spawn("holidays", lambda: consume(site, "holidays", DAY_S))


APPLICATIONS: list[Callable[[Site], None]] = [
    rolling_deployments,
    new_group_with_a_backlog,
    sink_that_rotates_files,
    redeployed_sink,
    cache_without_commits,
    checkpointing_job,
    worker_that_scales_to_zero,
    idle_topics,
]


def operate(site: Site, *words: str) -> None:
    run(site.logbus, *words, "-b", site.cluster.bootstrap)


def maintain(site: Site, seconds: float) -> None:
    """Lowers a retention, moves a topic with a throttle, and restarts each broker, within about this time."""
    site.sleep(seconds / 5)
    operate(site, "configs", "set", "--topic", "storefront", f"retention.ms={DAY_S * 1000}", "--execute")
    for factor in ("2", "3"):
        operate(site, "topics", "alter", "history", "--replication-factor", factor, "--throttle", "10KB", "--execute")
    site.record.count("throttled reassignments")

    site.sleep(seconds / 5)
    for node in site.cluster.brokers:
        node.stop()
        site.sleep(10)
        node.start()
        site.cluster.wait_until_ready()
        operate(site, "wait", "--until", f"recovered={node.id}", "--timeout", "5m")
        site.record.count("restarted brokers")


def check_harm(site: Site, source: str, findings: list[Finding]) -> None:
    harmful = [finding for finding in findings if finding.is_harmful()]
    for finding in harmful:
        site.record.fault(
            f"{source} calls a healthy group stalled, or gives harmful advice: {finding.id}", str(finding)
        )
    site.record.outcome(f"{source} does no harm", not harmful)


def run_changing(site: Site, seconds: float) -> None:
    for application in APPLICATIONS:
        application(site)
        site.record.count(f"application: {application.__name__}")
    maintenance = site.spawn("the maintenance", lambda: maintain(site, seconds))

    tools = Tools(site, "changing", site.cluster.bootstrap)
    dice = site.dice("checks while changing")
    end = time.monotonic() + seconds
    with Daemon(tools) as daemon:
        while time.monotonic() < end or maintenance.is_alive():
            check_harm(site, "changing: health", tools.health().findings)

            top = tools.run("top", "--once", "-o", "json").stdout
            check_harm(site, "changing: top", [*map(Finding.of, json.loads(top)["data"]["findings"] if top else [])])

            status, body = daemon.health()
            check_harm(site, "changing: REST", [*map(Finding.of, body["findings"] if status == 200 else [])])
            site.sleep(dice.uniform(5, 15))

    check_harm(site, "changing: the daemon", daemon.webhook.started_alerts())
