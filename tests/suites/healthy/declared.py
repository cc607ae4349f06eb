"""Phase 2: healthy groups that look like failures. Each must be quiet after the command that its finding prints.

Each function in `AMBIGUOUS` starts an application, and returns when that has been ambiguous for longer than the limit.
"""

import shlex
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from confluent_kafka import TopicPartition

from tests.harness import wait_until
from tests.suites.healthy.applications import run_job, start_spring
from tests.suites.healthy.monitoring import Daemon, Finding, Tools
from tests.suites.healthy.site import ALERT_DELAY_S, HOUR_S, LIMIT_S, Site
from tests.suites.healthy.undeclared import check_exit_code, join

# Covers a poll of the daemon and a run of `health` on a busy machine.
MARGIN_S = 60


@dataclass(frozen=True)
class Planted:
    group: str
    # The option of `groups declare` that states the truth about the group.
    option: str


def read_slowly(site: Site, name: str, partitions: int, records: int, rate: float) -> None:
    """Reads so many records of each partition, one partition after the other, as a member of the group."""
    everything = [TopicPartition(name, index) for index in range(partitions)]
    with site.consumer(name) as consumer:
        consumer.subscribe([name])
        while not consumer.assignment():
            consumer.poll(0.5)

        for index in range(partitions):
            consumer.pause(everything)
            consumer.resume([everything[index]])
            for _ in range(records):
                while consumer.poll(1) is None:
                    site.sleep(0)
                site.sleep(1 / rate)


def long_job(site: Site) -> Planted:
    """Needs longer than the limit for the records of last night, and leaves today's for its next run."""
    name = "long-job"
    records = int(LIMIT_S + MARGIN_S + site.dice(name).uniform(0, 60))
    site.create_topic(name, partitions=1)
    site.produce(name, records, age_s=6 * HOUR_S)
    site.start_traffic(name, rate=0.2)

    read_slowly(site, name, partitions=1, records=records, rate=1)
    return Planted(name, "--job")


def backfill(site: Site) -> Planted:
    """Needs over two hours for three partitions of old records."""
    name = "backfill"
    records = site.dice(name).randint(18_000, 24_000)
    site.create_topic(name, partitions=3)
    site.produce(name, 3 * records, age_s=48 * HOUR_S)
    site.start_traffic(name, rate=0.2)

    site.spawn(name, lambda: read_slowly(site, name, partitions=3, records=records, rate=6))
    site.wait_for_commit(name, name)
    site.sleep(LIMIT_S + ALERT_DELAY_S + MARGIN_S)
    return Planted(name, "--job")


def long_retry_delay(site: Site) -> Planted:
    retry = start_spring(site, "invoices", delay_s=30 * 60)
    site.sleep(LIMIT_S + ALERT_DELAY_S + MARGIN_S)
    return Planted(retry, "--limit")


def retired_service(site: Site) -> Planted:
    """Runs for longer than the limit, and is then shut down for good. Its topic still gets records."""
    name = "retired"
    site.create_topic(name)
    site.start_traffic(name)

    run_job(site, name, LIMIT_S + MARGIN_S + site.dice(name).uniform(0, 60))
    return Planted(name, "--ignore")


AMBIGUOUS: list[Callable[[Site], Planted]] = [long_job, backfill, long_retry_delay, retired_service]


def findings_about(tools: Tools, group: str) -> list[Finding]:
    return [finding for finding in tools.health().findings if finding.subject == group]


def paste(tools: Tools, command: str) -> None:
    """Runs a printed command for real, in a shell in which `logbus` is the binary under test."""
    line = f"{command.removesuffix(' --dry-run')} -b {tools.bootstrap}"
    tools.site.record.note(f"$ {line}")
    script = f'logbus() {{ {shlex.quote(tools.site.logbus)} "$@"; }}\n{line}'
    done = subprocess.run(
        ["sh", "-c", script], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120, check=False
    )
    assert done.returncode == 0, f"`{line}` exits with {done.returncode}: {done.stderr}"


def declare(tools: Tools, daemon: Daemon, planted: Planted) -> None:
    site = tools.site
    group = planted.group
    open_alerts = partial(daemon.webhook.open_alerts, group)
    wait_until(f"the daemon sends an alert about {group}", open_alerts, LIMIT_S + ALERT_DELAY_S + MARGIN_S, pause=1)
    site.record.note(f"open alerts: {', '.join(f'{alert.level} {alert.id}' for alert in open_alerts())}")

    findings: list[Finding] = []

    def is_reported() -> bool:
        findings.extend(findings_about(tools, group))
        return bool(findings)

    wait_until(f"health reports {group}", is_reported, LIMIT_S + MARGIN_S, pause=15)
    site.record.count("ambiguous groups with a finding and an alert")
    commands = [each for finding in findings for each in finding.declare_commands() if planted.option in each.split()]
    assert commands, f"no finding has a `groups declare` command with {planted.option}: {findings[0]}"

    paste(tools, commands[0])
    # Longer than the alert delay, so that an alert that returns is seen.
    end = time.monotonic() + ALERT_DELAY_S + MARGIN_S
    while time.monotonic() < end:
        remaining = findings_about(tools, group)
        assert not remaining, f"health still reports it after `{commands[0]}`: {remaining[0]}"
        site.sleep(20)
    assert not open_alerts(), f"the alert is still open after `{commands[0]}`: {open_alerts()[0]}"


def play(tools: Tools, daemon: Daemon, application: Callable[[Site], Planted]) -> None:
    record = tools.site.record
    planted = application(tools.site)
    record.note(f"{application.__name__} has taken effect")
    record.count(f"application: {application.__name__}")

    check = "declared: a group is quiet after the printed command"
    try:
        declare(tools, daemon, planted)
    except AssertionError as error:
        record.outcome(check, False)
        record.fault(f"declared: {planted.group} cannot be made quiet", str(error))
    else:
        record.outcome(check, True)


def run_declared(site: Site) -> None:
    tools = Tools(site, "declared", site.cluster.bootstrap)
    with Daemon(tools) as daemon:
        join([site.spawn(each.__name__, partial(play, tools, daemon, each)) for each in AMBIGUOUS])
        for crash in daemon.crashes():
            site.record.fault("declared: the daemon crashed", crash)

    health = tools.health()
    check_exit_code(tools, "health", health.exit_code, health.stderr)
    site.check_services()
