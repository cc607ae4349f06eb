"""Phase 1: nothing is declared, and every frontend must be green on every path to the cluster."""

import json
import statistics
import threading
import time
from collections.abc import Callable, Iterable
from functools import partial

from tests.harness import wire
from tests.harness.distant_cluster import DistantListener, Traffic
from tests.harness.link import Link
from tests.harness.managed import EVENT_HUBS, MSK_SERVERLESS, ManagedService
from tests.suites.healthy.applications import ORDINARY
from tests.suites.healthy.monitoring import Daemon, Finding, Tools
from tests.suites.healthy.site import ALERT_DELAY_S, LIMIT_S, Site

MAX_ROUND_TRIPS = 30
# Other programs write to the disk of the machine that runs the test.
OF_THE_MACHINE = ("disk-filling",)
ABANDONED_WARNINGS = "warnings with a command, about groups without members"


def check_findings(site: Site, source: str, findings: Iterable[Finding]) -> bool:
    """Returns whether all findings are expected warnings, and records the others as faults."""
    are_expected = True
    for finding in findings:
        is_warning = finding.level == "warn"
        if finding.is_harmful():
            site.record.fault(f"{source} gives harmful advice in {finding.id}", str(finding))
            are_expected = False
        elif is_warning and finding.subject in site.abandoned_groups and finding.declare_commands():
            site.record.count(ABANDONED_WARNINGS)
        elif is_warning and finding.subject in site.retry_groups and finding.kind == "group-falling-behind":
            site.record.count("warnings that a retry group falls behind")
        elif finding.kind not in OF_THE_MACHINE:
            # One line stands for all busy groups.
            name = f"{finding.kind}:busy-*" if finding.subject.startswith("busy-") else finding.id
            site.record.fault(f"{source} reports {finding.level} {name}", str(finding))
            are_expected = False
    return are_expected


def check_exit_code(tools: Tools, command: str, exit_code: int, output: str) -> None:
    tools.site.record.outcome(f"{tools.name}: {command} exits with 0", exit_code == 0)
    if exit_code != 0:
        tools.site.record.fault(f"{tools.name}: {command} exits with {exit_code}", output.partition("\nhint:")[0])


def check_health(tools: Tools) -> None:
    health = tools.health()
    failures = [check["detail"] for check in health.checks if check["level"] == "fail"]
    check_exit_code(tools, "health", health.exit_code, "; ".join([*failures, health.stderr]))
    check_findings(tools.site, f"{tools.name}: health", health.findings)
    for check in health.checks:
        if check["level"] in ("warn", "fail") and not check["findings"]:
            what = f"{tools.name}: health reports {check['level']} for {check['check']}, without a finding"
            tools.site.record.fault(what, check["detail"])


def check_wait(tools: Tools) -> None:
    done = tools.run("wait", "--until", "healthy", "--timeout", "30s", "--interval", "5s")
    check_exit_code(tools, "wait", done.returncode, done.stderr)


def check_top(tools: Tools) -> None:
    done = tools.run("top", "--once", "-o", "json")
    check_exit_code(tools, "top", done.returncode, done.stderr)
    if done.stdout:
        check_findings(tools.site, f"{tools.name}: top", map(Finding.of, json.loads(done.stdout)["data"]["findings"]))


def check_rest(tools: Tools, daemon: Daemon) -> None:
    status, body = daemon.health()
    level = body["level"] if status == 200 else f"HTTP {status}"
    is_green = level in ("ok", "warn")
    tools.site.record.outcome(f"{tools.name}: REST is ok or warn", is_green)
    if not is_green:
        details = [check["detail"] for check in body["checks"] if check["level"] == level] if status == 200 else body
        tools.site.record.fault(f"{tools.name}: REST is {level}", str(details))
    if status == 200:
        check_findings(tools.site, f"{tools.name}: REST", map(Finding.of, body["findings"]))


def repeat_until(site: Site, end: float, name: str, checks: list[Callable[[], None]]) -> None:
    """Runs the checks in rounds, the last of which starts at the end."""
    dice = site.dice(f"checks of {name}")
    while True:
        is_last = time.monotonic() >= end
        for check in checks:
            check()
        if is_last:
            return
        site.sleep(max(0, min(dice.uniform(20, 60), end - time.monotonic())))


def watch(tools: Tools, end: float) -> None:
    """Runs a daemon and all tools on one path."""
    site = tools.site
    with Daemon(tools) as daemon:
        checks = [partial(check, tools) for check in (check_health, check_wait, check_top)]
        repeat_until(site, end, tools.name, [*checks, partial(check_rest, tools, daemon)])
        for crash in daemon.crashes():
            site.record.fault(f"{tools.name}: the daemon crashed", crash)

    alerts = daemon.webhook.started_alerts()
    are_expected = check_findings(site, f"{tools.name}: an alert", alerts)
    site.record.outcome(f"{tools.name}: the daemon sends only expected warnings", are_expected)


def count_round_trips(site: Site, distant: DistantListener, end: float) -> None:
    """A busy machine serializes some concurrent requests, so the median counts."""
    tools = Tools(site, "distant", distant.bootstrap)
    runs: list[Traffic] = []

    def check() -> None:
        with distant.counting() as traffic:
            check_health(tools)
        runs.append(traffic)

    repeat_until(site, end, tools.name, [check])
    counts = [traffic.round_trips for traffic in runs]
    median = statistics.median_low(counts)
    site.record.note(f"health takes {median} round trips (from {min(counts)} to {max(counts)})")
    site.record.outcome(f"distant: health takes at most {MAX_ROUND_TRIPS} round trips", median <= MAX_ROUND_TRIPS)
    if median > MAX_ROUND_TRIPS:
        rounds = [dict(keys) for keys in runs[counts.index(median)].by_round().values()]
        site.record.fault(f"health takes {median} round trips", f"the requests of each round, by API key: {rounds}")


def start_applications(site: Site) -> None:
    def start(application: Callable[[Site], None]) -> None:
        site.sleep(site.dice(f"start of {application.__name__}").uniform(0, 15))
        application(site)
        site.record.note(f"{application.__name__} has taken effect")
        site.record.count(f"application: {application.__name__}")

    join([site.spawn(application.__name__, partial(start, application)) for application in ORDINARY])


def join(threads: list[threading.Thread]) -> None:
    for thread in threads:
        thread.join()


def require(site: Site, what: str, times: int) -> None:
    site.record.count(what, times)
    if site.record.exercised[what] == 0:
        site.record.fault(f"the run had no {what}")


def run_undeclared(site: Site, distant: DistantListener, seconds: float) -> None:
    start_applications(site)

    dice = site.dice("link")
    link = site.stack.enter_context(Link(site.cluster, round_trip_ms=dice.choice([2, 10, 40])))
    link.lose_packets(dice.uniform(0.01, 0.03), dice)
    event_hubs = site.stack.enter_context(ManagedService(site.cluster, EVENT_HUBS))
    serverless = site.stack.enter_context(ManagedService(site.cluster, MSK_SERVERLESS))
    paths = [
        Tools(site, "direct", site.cluster.bootstrap),
        Tools(site, "lossy", link.bootstrap, link.properties()),
        Tools(site, "event-hubs", event_hubs.bootstrap, event_hubs.properties()),
        Tools(site, "msk-serverless", serverless.bootstrap, serverless.properties()),
    ]

    site.record.note(f"checking the undeclared cluster for {seconds / 60:g} minutes")
    end = time.monotonic() + seconds
    threads = [site.spawn(f"the checks of {tools.name}", partial(watch, tools, end)) for tools in paths]
    join([*threads, site.spawn("the count of round trips", partial(count_round_trips, site, distant, end))])

    site.check_services()
    require(site, "retransmissions", link.retransmissions)
    require(site, "Metadata responses of Event Hubs", event_hubs.rewritten[wire.METADATA])
    require(site, "ApiVersions responses of MSK Serverless", serverless.rewritten[wire.API_VERSIONS])
    if seconds >= LIMIT_S + ALERT_DELAY_S:
        require(site, ABANDONED_WARNINGS, 0)
    for key in event_hubs.rejected + serverless.rejected:
        site.record.fault(f"a tool sent a request with API key {key}, which the service does not offer")
