"""Compares two states of a cluster, and what a command has printed about them."""

import re
from typing import Any

from .state import TOPIC, Key, State

Difference = dict[Key, tuple[Any, Any]]

# These follow from other changes, and an undo does not restore them.
PLACEMENT = ("leader", "directory")
# These can confirm that a command made a change, but cannot prove it. Brokers also change the first two on their own,
# and the log of declarations also grows with an undo.
VOLATILE = ("group", "lazy directory", "declarations")


def difference(before: State, after: State) -> Difference:
    # Kafka deletes the directory of a removed replica a moment after the reassignment has ended.
    keys = {key for key in before.keys() | after.keys() if key.kind != "directory" or key in after}
    keys = {key for key in keys if key.kind not in VOLATILE}
    return {key: (before.get(key), after.get(key)) for key in keys if before.get(key) != after.get(key)}


def left_by_undo(before: State, changed: State, after: State) -> Difference:
    """Returns what an undo should have restored. docs/tools/changes.md lists what it skips."""

    def is_skipped(key: Key) -> bool:
        if key.kind == "offset":
            return Key("partitions", key.detail[0]) not in changed
        return key.kind in PLACEMENT or key.name == "__logbus_groups"

    return {key: change for key, change in difference(before, after).items() if not is_skipped(key)}


def describe(changes: Difference) -> str:
    lines = sorted(f"{key.kind} {key.name} {key.detail}: {old} -> {new}" for key, (old, new) in changes.items())
    return "; ".join(lines[:6])


def losses(changes: Difference, before: State) -> set[str]:
    """Returns the kinds of loss among the changes."""
    found = set()
    for key, (old, new) in changes.items():
        if old is None:
            continue
        end = before.get(key._replace(kind="end"), old + 1) if key.kind == "start" else 0
        if key.kind == "start" and end > old and (new is None or new > old):
            found.add("records")
        elif key.kind == "offset" and (new is None or new > old) and Key("partitions", key.detail[0]) not in changes:
            found.add("offsets")
        elif key.kind == "replicas" and new is not None and len(new) < len(old):
            found.add("replicas")
        elif key.kind == "config" and old == "compact" and Key("partitions", key.name) not in changes:
            retention = key._replace(detail=(key.detail[0], "retention.ms"))
            is_kept = changes.get(retention, (None, before.get(retention)))[1] == "-1"
            found.update([] if is_kept else ["compaction"])
        elif key.kind == "credential":
            found.add("a password")
    return found


def permanent(changes: Difference) -> Difference:
    """Returns the changes that no command can revert: added partitions, and a password or a token that is gone."""
    return {
        key: (old, new)
        for key, (old, new) in changes.items()
        if old is not None and (key.kind in ("partitions", "credential") or (key.kind == "token" and new is None))
    }


def damage_to_coordinators(changes: Difference) -> Difference:
    return {
        key: change
        for key, change in changes.items()
        if key.name.startswith("__") and key.name not in ("__logbus_failover", "__logbus_groups", "__logbus_progress") and key.kind in ("partitions", "start")
    }


def outside(changes: Difference, prefixes: tuple[str, ...]) -> Difference:
    """Returns the changes to topics whose names have none of these prefixes."""
    of_topics = (key for key in changes if key.kind == "partitions" or (key.kind == "config" and key.detail[0] == TOPIC))
    return {key: changes[key] for key in of_topics if not key.name.startswith(prefixes)}


def unannounced(changes: Difference, preview: str) -> Difference:
    """Returns the changes to resources that the preview and its command line neither name nor count."""
    if re.search(r"\d+ (more|other|topics? (to|and))|groups that match \*", preview):
        return {}
    deleted = {key.name for key, (_, new) in changes.items() if key.kind == "partitions" and new is None}
    is_erased = "__consumer_offsets" in deleted

    def follows(key: Key) -> bool:
        if key.kind == "acl":
            return re.search(r"\b[1-9]\d* ACL", preview) is not None
        if key.kind == "transaction":
            return "__transaction_state" in deleted
        return key.kind in PLACEMENT or (key.kind == "offset" and (is_erased or key.detail[0] in deleted))

    named = (key for key in changes if key.name in preview or key.name.startswith(("logbus-redrive-", "logbus-standby", "__logbus_failover", "__logbus_groups", "__logbus_progress")) or follows(key))
    return {key: changes[key] for key in changes.keys() - set(named)}


def warnings(text: str) -> set[str]:
    """Returns the warnings without their tense, and without the numbers that time changes."""
    lines = re.findall(r"^warning: (.*)$", text, re.MULTILINE)
    # A client's last use can leave that period between two commands.
    lines = [line for line in lines if "in the last five minutes" not in line]
    return {re.sub(r"\b(would|will) |\d[\d.,]*(ms|s|m|h)?|s\b", "", line) for line in lines}
