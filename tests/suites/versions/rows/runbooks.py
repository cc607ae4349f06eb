"""`runbook`. What an old cluster does not report, or ACLs hide, must not become a verdict."""

from ..check import Check, pick
from ..features import DISK_SIZES, KRAFT, TRANSACTION_APIS
from ..table import BOTH_USERS_UP_AND_DOWN, Access, row
from ..world import OPEN_TRANSACTION, STOPPED_BROKER
from .transactions import check_aborted, open_transaction


def expect(c: Check, command: str, outcome: str, *patterns: str) -> None:
    report = c.json(f"runbook {command}", exit=0 if outcome in ("healthy", "fixed") else 5)
    c.equal((report["outcome"], report["changed"]), (outcome, outcome == "fixed"))
    c.matches("\n".join([*pick(report["lines"], "text"), report["summary"]]), *patterns)


@row("runbook under-replicated-partitions", situations=BOTH_USERS_UP_AND_DOWN)
def under_replicated_runbook(c: Check) -> None:
    if c.down:
        expect(c, "under-replicated-partitions", "unresolved", f"start broker {STOPPED_BROKER}")
    else:
        expect(c, "under-replicated-partitions", "unknown" if c.limited else "healthy")


@row("runbook consumer-lag")
def consumer_lag_runbook(c: Check) -> None:
    expect(c, "consumer-lag app-billing --sample 0s", "unresolved", "app-billing lags by 2,400 records")
    expect(c, "consumer-lag app-billing --sample 0s --max 2400", "healthy")
    if c.limited:
        expect(c, "consumer-lag --sample 0s --max 2400", "unknown")


@row("runbook disk-full", smoke=True)
def disk_full_runbook(c: Check) -> None:
    is_known = c.has(DISK_SIZES) and not c.limited
    expect(c, "disk-full --limit 0", "unresolved" if is_known else "unknown")
    expect(c, "disk-full --limit 100", "healthy" if is_known and not c.down else "unknown")


@row("runbook broker-restart", situations=BOTH_USERS_UP_AND_DOWN)
def broker_restart_runbook(c: Check) -> None:
    expect(c, "broker-restart 1", "unknown" if c.limited else "unresolved" if c.down else "healthy")
    if c.limited:
        expect(c, "broker-restart 1 --restart-with false --execute", "unknown")


@row("runbook lost-controller", smoke=True)
def lost_controller_runbook(c: Check) -> None:
    if c.limited or not c.has(KRAFT):
        expect(c, "lost-controller --start-with false --execute", "unknown", "cannot tell")
    else:
        is_degraded = c.down and STOPPED_BROKER in c.oracle.quorum()[1]
        c.retry(lambda: expect(c, "lost-controller", "unresolved" if is_degraded else "healthy"))


@row("runbook hanging-transaction", smoke=True)
def hanging_transaction_runbook(c: Check) -> None:
    if c.has(TRANSACTION_APIS):
        expect(c, "hanging-transaction --older-than 1ms", "unresolved", OPEN_TRANSACTION)
    is_known = c.has(TRANSACTION_APIS) and not c.limited and not c.down
    expect(c, "hanging-transaction --older-than 1d", "healthy" if is_known else "unknown")


@row("runbook hanging-transaction", access=Access.WRITE)
def runbook_aborts_open_transaction(c: Check) -> None:
    topic = open_transaction(c)
    command = f"hanging-transaction --topic {topic} --older-than 1ms --open --execute"
    expect(c, command, "fixed" if c.has(TRANSACTION_APIS) else "unknown")
    if c.has(TRANSACTION_APIS):
        check_aborted(c, topic)


@row("runbook offset-reset", access=Access.WRITE)
def offset_reset_runbook(c: Check) -> None:
    command = f"offset-reset {c.new_name()} --topic app-orders --to-earliest --create"
    expect(c, command, "preview", "has no offset")
    expect(c, f"{command} --execute", "fixed")
    expect(c, command, "healthy")


@row("runbook skewed-partitions")
def skewed_partitions_runbook(c: Check) -> None:
    if c.down or c.limited:
        expect(c, "skewed-partitions", "unresolved" if c.down else "unknown")
    else:
        moves = c.json("partitions reassign plan --balance --leaders", exit=(0, 5))["moves"]
        c.equal("unbalanced" in c.run("runbook skewed-partitions", exit=5 if moves else (0, 5)).out, bool(moves))


@row("runbook stalled-uploads")
def stalled_uploads_runbook(c: Check) -> None:
    """These clusters have no tiered topic. tests/suites/versions/storage has one that does."""
    expect(c, "stalled-uploads", "unknown" if c.limited else "healthy")


@row("runbook migrate")
def migrate_runbook(c: Check) -> None:
    is_possible = c.run("migrate plan", exit=(0, 5)).code == 0
    expect(c, "migrate --to logbus", "preview" if is_possible else "unresolved")
