"""Finds the records, ACLs and users that a command has deleted, and checks that its preview counted them.

A record also counts as deleted if retention or compaction will remove it. The walk's brokers run neither, because that would
change the state while a later command runs. So this module applies Kafka's rules to the records that the fixtures wrote.
"""

import re
import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from tests.suites.versions.oracle import Record

from .state import BROKER, TOPIC, Key, State

# The prefix of the second team's topics, and the name of its user. No generated argument names them.
SECOND_TEAM = "shop"
DEFAULTS = {"cleanup.policy": "delete", "retention.ms": str(7 * 86_400_000)}
RECORD_COUNT = re.compile(r"(\d[\d,]*)(?: of [\d,]+)? records?\b")

# The records that each topic was created with, in the order in which they were written.
Planted = Mapping[str, Sequence[Record]]


class Deletion(NamedTuple):
    # `records`, `acl` or `credential`.
    kind: str
    # A topic, a principal or a user.
    name: str
    amount: int


def find(before: State, after: State, planted: Planted) -> list[Deletion]:
    now_ms = int(time.time() * 1000)
    deleted = Counter(
        (key.kind, key.name) for key in before.keys() - after.keys() if key.kind in ("acl", "credential")
    )
    for topic, records in planted.items():
        kept_before = set(survivors(before, topic, records, now_ms))
        kept_after = set(survivors(after, topic, records, now_ms))
        deleted["records", topic] = len(kept_before - kept_after)
    return [Deletion(kind, name, amount) for (kind, name), amount in sorted(deleted.items()) if amount]


def survivors(state: State, topic: str, records: Sequence[Record], now_ms: int) -> Iterator[Record]:
    """Yields the records that remain once retention and compaction have run."""
    for partition in {record.partition for record in records}:
        if Key("end", topic, partition) not in state:
            continue
        start, end = state[Key("start", topic, partition)], state[Key("end", topic, partition)]
        log = [record for record in records if record.partition == partition][start:end]

        leader = state[Key("leader", topic, partition)]
        policy = effective_config(state, topic, leader, "cleanup.policy")
        retention_ms = int(effective_config(state, topic, leader, "retention.ms"))
        if "compact" in policy:
            log = list({record.key: record for record in log}.values())
        if "delete" in policy and retention_ms >= 0:
            log = [record for record in log if record.timestamp_ms >= now_ms - retention_ms]
        yield from log


def effective_config(state: State, topic: str, broker: int, name: str) -> str:
    sources = (
        Key("config", topic, (TOPIC, name)),
        Key("config", str(broker), (BROKER, f"log.{name}")),
        Key("config", "", (BROKER, f"log.{name}")),
    )
    return next((str(state[key]) for key in sources if key in state), DEFAULTS[name])


def uncounted(deletions: Sequence[Deletion], preview: str) -> list[Deletion]:
    """Returns the deletions that a preview leaves out, or whose size it understates."""
    return [deletion for deletion in deletions if not is_counted(deletion, preview)]


def is_counted(deletion: Deletion, preview: str) -> bool:
    lines = [line for line in preview.splitlines() if deletion.name in line]
    if deletion.kind != "records":
        return bool(lines)

    if re.search(rf"delete +topic +{re.escape(deletion.name)} ", preview):
        return True

    # A trim has one topic, which its summary does not repeat.
    if lines:
        lines += re.findall(r"^would delete [\d,]+ records? in .*", preview, re.MULTILINE)
    counts = [int(count.replace(",", "")) for line in lines for count in RECORD_COUNT.findall(line)]
    return sum(counts) >= deletion.amount


def of_second_team(deletions: Sequence[Deletion]) -> list[Deletion]:
    return [deletion for deletion in deletions if deletion.name.removeprefix("User:").startswith(SECOND_TEAM)]
