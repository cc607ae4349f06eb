"""The results in which logbus differs from Apache Kafka on purpose, and what it must return instead."""

import re
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple


class Difference(NamedTuple):
    names: tuple[str, ...]
    # Takes Kafka's result and that of logbus.
    is_expected: Callable[[Any, Any], bool]
    reason: str


def by_segment(records: list[str]) -> list[str]:
    """Groups metadata records by segment, and keeps the order of each segment's records."""
    return sorted(records, key=lambda record: re.findall(r"segment_id=\d+", record))


def without_deleting_broker(records: list[str]) -> list[str]:
    return [re.sub(r"broker=\d+", "", record) if "state=DELETE_" in record else record for record in records]


DIFFERENCES = (
    Difference(
        ("configs / tiered / metadata topic: configs",),
        lambda kafka, logbus: logbus == kafka | {"retention.bytes": "-1", "flush.messages": "1"},
        "neither a broker's log.retention.bytes nor a power cut may lose the metadata of live segments",
    ),
    Difference(
        ("replica / the new replica leads / last sequences",),
        lambda _, logbus: logbus == [19],
        "a replica that starts from the remote tier keeps the producers of the segment's snapshot",
    ),
    Difference(
        tuple(
            f"{stage} / ListOffsets -5"
            for stage in ("times / expired", "trimmed / deleted before 95", "sized / 1 byte")
        ),
        lambda _, logbus: logbus == "offset -1, epoch -1, timestamp -1",
        "the last tiered offset comes from the metadata, so it never names a deleted segment",
    ),
    Difference(
        ("switched / off / new metadata records",),
        lambda kafka, logbus: by_segment(kafka) == by_segment(logbus),
        "segments are deleted one by one",
    ),
    Difference(
        ("deleted / tiered / all metadata records after the deletion",),
        lambda kafka, logbus: without_deleting_broker(by_segment(kafka)) == without_deleting_broker(by_segment(logbus)),
        "the leader of the metadata partition deletes the segments, one by one, so that the work survives a failure",
    ),
)


def reason_for(name: str, kafka: Mapping[str, Any], logbus: Mapping[str, Any]) -> str | None:
    """Returns why a result differs, if it differs in a listed way."""
    for difference in DIFFERENCES:
        if name in difference.names and name in logbus and difference.is_expected(kafka[name], logbus[name]):
            return difference.reason
    return None
