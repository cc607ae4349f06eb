"""`health`, `isr`, `wait`, `report` and `top`."""

import re
import shlex
import subprocess
from typing import Any

import confluent_kafka as ck

from ..check import Check, one, pick
from ..daemon import environment
from ..features import DISK_SIZES
from ..oracle import TIMEOUT_S
from ..table import BOTH_USERS_UP_AND_DOWN, Access, Situation, row
from ..world import ORDER_BYTES, STOPPED_BROKER, USER_WITHOUT_ACLS
from .brokers import replicas_on
from .groups import billing_lags

# The machine's disk and load, and the fixtures' lag and open transaction, must not affect the verdict.
LIMITS = "--sample 0 --disk 100 --p99 1m --transaction 1d --lag-warn 100000"


def under_replicated(c: Check) -> list[tuple[str, int]]:
    """Returns the visible partitions that have a leader and lack a replica."""
    return [at for at in replicas_on(c, STOPPED_BROKER) if at[0] != "other-solo"] if c.down else []


@row("health", situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def health(c: Check) -> None:
    code = 5 if c.down else 4 if c.limited else 0
    checks = {check["check"]: check for check in c.json(f"health {LIMITS}", exit=code)}
    if c.limited:
        c.equal(checks["offline log directories"]["level"], "unknown")
    else:
        c.equal(checks["offline partitions"]["value"], 1 if c.down else 0)
    c.equal(checks["fenced brokers"]["value"] or 0, 1 if c.down else 0, "fenced brokers")
    c.equal(checks["under-replicated partitions"]["level"] == "fail", c.down)
    if c.down:
        c.matches(checks["fenced brokers"]["detail"], rf"\b{STOPPED_BROKER}\b")
    if not c.has(DISK_SIZES):
        c.equal([check["level"] for name, check in checks.items() if "disk" in name], ["unknown"])
    text = c.run(f"health {LIMITS}", exit=code).text
    if c.limited:
        c.matches(text, "(?i)partial")


@row("health", situations=[Situation.LIMITED_USER])
def health_does_not_pass_without_acls(c: Check) -> None:
    c.run(f"health {LIMITS} --strict", user=USER_WITHOUT_ACLS, exit=4)


@row("health", situations=[Situation.ZOOKEEPER_DOWN])
def health_without_zookeeper(c: Check) -> None:
    checks = c.json(f"health {LIMITS}", exit=5)
    c.equal(one(checks, check="missing active controller")["level"], "fail")


@row("health", access=Access.EXCLUSIVE, situations=[Situation.SUPER_USER])
def health_with_min_isr_above_replica_count(c: Check) -> None:
    """Newer releases cap `min.insync.replicas` at the replica count, so a write shows which rule applies."""
    topic = c.new_topic(replicas=[1], configs={"min.insync.replicas": "2"})
    c.cleanup.callback(c.oracle.delete_topics, [topic])
    errors = []
    producer = ck.Producer(c.oracle.config() | {"acks": "all", "retries": 0})
    producer.produce(topic, "value", on_delivery=lambda error, _: errors.append(error and error.name()))
    producer.flush(TIMEOUT_S)
    c.holds(errors in ([None], ["NOT_ENOUGH_REPLICAS"]), f"a write to succeed or to lack replicas, got {errors}")
    check = one(c.json(f"health {LIMITS}", exit=(0, 5)), check="partitions under min ISR")
    c.equal(check["value"], 1 if errors[0] else 0)


@row("isr", situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def isr(c: Check) -> None:
    found = c.json("isr app-flights")
    c.equal(pick(found, "partition", "replica"), [(n, STOPPED_BROKER) for n in range(3) if c.down])
    c.equal([sorted(replica["isr"]) for replica in found], [[1, 2]] * len(found))
    everywhere = [at for at in pick(c.json("isr"), "topic", "partition") if at[0] != "other-solo"]
    c.equal(everywhere, under_replicated(c))


@row("wait")
def wait(c: Check) -> None:
    def check(condition: str, holds: bool) -> None:
        c.run(f"wait --until {condition} --timeout {'20s' if holds else '2s'}", exit=0 if holds else 5)

    check("topic-ready app-flights", True)
    check("group-stable app-live", True)
    check("group-empty app-billing", True)
    check(f"lag-below={sum(billing_lags(c))} app-billing", True)
    check("brokers=3", not c.down)
    check("in-sync app-flights", not c.down)


@row("wait", situations=[Situation.LIMITED_USER_BROKER_DOWN])
def wait_gives_no_go_ahead_on_a_partial_view(c: Check) -> None:
    c.run("wait --until can-restart=1 --timeout 2s", exit=1)


@row("report stale")
def report_stale(c: Check) -> None:
    """app-shared has only old records, but another team's group, which the limited user cannot see, consumes it."""
    is_partial = c.limited or c.down
    output = c.run("report stale --older-than 1h --script stale.sh", exit=4 if is_partial else 0)
    c.equal("such as other-solo" in output.err, c.down and not c.limited, "an error about the offline topic:")
    script = c.home / "stale.sh"
    commands = [line for line in script.read_text().splitlines() if not line.startswith("#")] if script.exists() else []
    deleted = {name for line in commands if "delete" in line for name in re.findall(r"(?:app|other)-\w+", line)}
    # A restore may have written the old timestamps, so the script has the idle topics as comments.
    c.equal(deleted, set(), "deletions")
    if not c.limited:
        solo = [] if c.down else ["(?m)^#.*other-solo"]
        c.matches(script.read_text(), "(?m)^#.*app-flights", "(?m)^#.*other-ledger", *solo)


@row("report capacity")
def report_capacity(c: Check) -> None:
    (orders,) = c.json("report capacity app-orders")["topics"]
    c.holds(orders["records_per_second"] > 0, "a record rate")
    if c.limited and orders["record_bytes"] is None:
        c.equal(orders["needs"]["bytes_in_per_second"], None, "an unknown rate")
    else:
        c.holds(ORDER_BYTES <= orders["record_bytes"] < ORDER_BYTES * 1.2, f"records of about {ORDER_BYTES} bytes")
        c.holds(orders["needs"]["bytes_in_per_second"] > 0, "a byte rate")
    c.equal(orders["disk_bytes"] is None, c.limited, "an unknown size")


def check_snapshot(c: Check, snapshot: Any) -> None:
    """Checks the document of `top` and of the daemon's `picture` route."""
    flights = one(snapshot["topics"], topic_name="app-flights")
    c.equal((flights["partitions"], flights["records"]), (3, len(c.world.flights)))
    c.equal(flights["bytes"] is None, c.limited, "an unknown size")
    c.equal(one(snapshot["groups"], consumer_group_id="app-billing")["lag"], sum(billing_lags(c)), "lag")
    c.equal(pick(snapshot["groups"], "consumer_group_id"), c.visible(c.oracle.groups()))
    c.equal(pick(snapshot["brokers"], "broker_id"), [1, 2, 3])
    c.equal(one(snapshot["brokers"], broker_id=STOPPED_BROKER)["level"] == "fail", c.down, "a bad broker 3")
    c.equal(snapshot["totals"]["offline_partitions"], len(c.visible(["other-solo"] if c.down else [])))


@row("top", situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def top_once(c: Check) -> None:
    check_snapshot(c, c.json("top --once", exit=5 if c.down else 0))


@row("top")
def top_in_a_terminal(c: Check) -> None:
    def tmux(*words: str) -> str:
        command = ["tmux", "-S", str(c.home / "tmux"), "-f", "/dev/null", *words]
        return subprocess.run(command, env=environment(c.home), capture_output=True, text=True, check=True).stdout

    def press(keys: str, *patterns: str) -> None:
        def check() -> None:
            screen = tmux("capture-pane", "-p")
            c.calls.append((f"top (after the keys {keys})", re.sub(r"\n\s*\n", "\n", screen)))
            c.matches(screen, *patterns)

        tmux("send-keys", *keys.split())
        c.retry(check)

    # The time limit ends the session if the suite is killed.
    top = shlex.join(["timeout", "--foreground", "300", str(c.world.logbus), *c.command_line("top")])
    tmux("new-session", "-d", "-x", "140", "-y", "40", top)
    c.cleanup.callback(tmux, "kill-server")
    lag = f"{sum(billing_lags(c)):,}"
    # The overview has no room for a healthy group once others have stalled.
    press("", r"Groups \([1-9]\d*\)")
    press("4", rf"app-billing +(\S+ +)?Empty +0 +{lag} ")
    press("2", rf"app-flights +3 +3 +{len(c.world.flights):,} .*{'3 under-replicated' if c.down else 'ok'}")
    press("5", *(node.address for node in c.cluster.running_nodes()))
    press("4 / billing Enter Enter", *(rf"app-flights +{n} .* {lag:,} " for n, lag in enumerate(billing_lags(c))))
