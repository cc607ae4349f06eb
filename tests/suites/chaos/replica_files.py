"""Compares the segment files of all replicas. Clients only ever read the leader's."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING

from confluent_kafka.admin import ConfigResource, ResourceType

from tests.harness.waits import holds_within
from tests.suites.chaos.probe_requests import Partition
from tests.suites.chaos.segments import Batch, CorruptBatch, committed, read_log

if TYPE_CHECKING:
    from tests.harness.isolated.nodes import Node
    from tests.suites.chaos.cluster_view import Cluster

AGREE_SECONDS = 60


def _read(node: Node, name: str) -> list[Batch]:
    return [batch for disk in node.log_disks for batch in read_log(Path(disk.path, "data", name))]


def _end(log: list[Batch]) -> int:
    return log[-1].last + 1 if log else 0


def _table(log: list[Batch], end: int) -> set[object]:
    latest = {record.key: record for record in committed(batch for batch in log if batch.last < end)}
    return {record for record in latest.values() if record.value is not None}


def _difference(logs: dict[int, list[Batch]], min_end: int, is_compacted: bool, is_complete: bool) -> str | None:
    """Describes how the logs differ. Each replica compacts and applies retention by itself, and writes may go on."""
    if not is_complete and not is_compacted:
        logs = {number: log for number, log in logs.items() if log}
    if short := [number for number, log in logs.items() if _end(log) < min_end]:
        return f"ends at {_end(logs[short[0]])} on node {short[0]}, and at {min_end} on another"
    if not logs:
        return None
    end = min(_end(log) for log in logs.values())
    if is_compacted:
        contents = {number: _table(log, end) for number, log in logs.items()}
    else:
        start = 0 if is_complete else max(log[0].first for log in logs.values())
        contents = {
            number: {(b.first, b.last, b.leader_epoch, b.crc) for b in log if start <= b.first and b.last < end}
            for number, log in logs.items()
        }
    everything = set[object]().union(*contents.values())
    for number, content in contents.items():
        if missing := everything - content:
            what = "latest values" if is_compacted else "batches"
            return (
                f"lacks {len(missing)} {what} on node {number} that another has, such as {min(map(str, missing)):.200}"
            )
    return None


def compare_replicas(cluster: Cluster, complete: Collection[str]) -> tuple[int, list[str]]:
    """Returns the number of replicas, and their differences. No record of the `complete` topics may have been deleted."""
    states = cluster.states()
    resources = [ConfigResource(ResourceType.TOPIC, name) for name in {topic for topic, _ in states}]
    described = cluster.admin.describe_configs(resources, request_timeout=30)
    compacted = {r.name for r, configs in described.items() if "compact" in configs.result()["cleanup.policy"].value}
    min_ends: dict[Partition, int] = {}
    differences = dict.fromkeys(states, "")

    def agree() -> bool:
        for topic, index in list(differences):
            key, name = (topic, index), f"{topic}-{index}"
            try:
                logs = {node.id: _read(node, name) for node in cluster.nodes if node.id in states[key].replicas}
            except CorruptBatch as error:
                differences[key] = str(error)
                continue
            min_end = min_ends.setdefault(key, max(map(_end, logs.values())))
            if difference := _difference(logs, min_end, topic in compacted, topic in complete):
                differences[key] = f"{name} {difference}"
            else:
                del differences[key]
        return not differences

    holds_within(agree, AGREE_SECONDS, pause=0.5)
    return sum(len(state.replicas) for state in states.values()), list(differences.values())
