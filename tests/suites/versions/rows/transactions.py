"""`transactions`, `producers` and `explain lso`."""

from ..check import Check, pick
from ..features import TRANSACTION_APIS, TRANSACTION_DURATION_FILTER, TRANSACTION_PATTERN_FILTER, Feature
from ..oracle import Record
from ..table import Access, row
from ..world import OPEN_TRANSACTION, OPEN_TRANSACTION_START, SCRATCH_PREFIX


def open_transaction(c: Check) -> str:
    """Creates a topic with one record, which is in an open transaction whose ID is the topic's name."""
    topic = c.new_topic()
    c.oracle.open_transaction(topic, topic, [Record(0, None, "pending")])
    return topic


def check_aborted(c: Check, topic: str) -> None:
    c.eventually(lambda: c.oracle.stable_offsets(topic), [2], "a last stable offset after the abort marker:")


@row("transactions list")
def list_transactions(c: Check) -> None:
    listed = c.json("transactions list --state Ongoing", needs=TRANSACTION_APIS)
    fixtures = [found for found in listed if not found["transactional_id"].startswith(SCRATCH_PREFIX)]
    c.equal(pick(fixtures, "transactional_id", "state"), [(OPEN_TRANSACTION, "Ongoing")])


def check_filter(c: Check, feature: Feature, matching: str, other: str) -> None:
    """A broker that lacks the filter would list everything, so logbus has to fail or to filter by itself."""
    output = c.run(f"transactions list {other}", exit=0 if c.has(feature) else (0, 1))
    c.holds(OPEN_TRANSACTION not in output.out, "the filter to apply")
    if output.code == 0:
        c.matches(c.run(f"transactions list {matching}").out, OPEN_TRANSACTION)
    else:
        c.matches(output.err, rf"needs? Kafka ({feature.since}|{TRANSACTION_APIS.since}) or later")


@row("transactions list")
def filter_transactions(c: Check) -> None:
    check_filter(c, TRANSACTION_DURATION_FILTER, "--longer-than 1ms", "--longer-than 1d")
    check_filter(c, TRANSACTION_PATTERN_FILTER, "--pattern 'app-pay.*'", "--pattern 'other.*'")


@row("transactions describe")
def describe_transaction(c: Check) -> None:
    described = c.json(f"transactions describe {OPEN_TRANSACTION}", needs=TRANSACTION_APIS)
    c.equal(pick(described, "state", "timeout_ms", "partitions"), [("Ongoing", 86_400_000, ["app-payments-0"])])


@row("transactions find-hanging")
def open_transaction_is_not_hanging(c: Check) -> None:
    command = "transactions find-hanging --topic app-payments --older-than 1ms"
    if c.has(TRANSACTION_APIS):
        c.equal(c.json(command), [])
    else:
        c.matches(c.run(command, exit=(1, 4)).err, TRANSACTION_APIS.error_pattern(c.cluster))


@row("transactions abort", access=Access.WRITE)
def abort_transaction_by_id(c: Check) -> None:
    topic = open_transaction(c)
    c.run(f"transactions abort {topic} --yes", needs=TRANSACTION_APIS, warns=True)
    check_aborted(c, topic)


@row("transactions abort", access=Access.WRITE)
def abort_transaction_by_offset(c: Check) -> None:
    topic = open_transaction(c)
    c.run(f"transactions abort {topic}:0 --start-offset 0 --yes", cluster_acl=True, warns=True)
    check_aborted(c, topic)


@row("producers list")
def list_producers(c: Check) -> None:
    c.equal(
        pick(c.json("producers list app-payments"), "transaction_start", "last_sequence"), [(OPEN_TRANSACTION_START, 2)]
    )


@row("explain lso")
def explain_lso(c: Check) -> None:
    (held,) = c.json("explain lso app-payments", exit=0 if c.has(TRANSACTION_APIS) else 4)
    c.equal((held["stable_offset"], held["end_offset"]), (OPEN_TRANSACTION_START, OPEN_TRANSACTION_START + 3))
    c.equal(held["producer"]["transaction_start"], OPEN_TRANSACTION_START)
    if c.has(TRANSACTION_APIS):
        c.equal(held["transaction"]["transactional_id"], OPEN_TRANSACTION)
