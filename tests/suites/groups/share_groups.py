"""A share group with a Java and a librdkafka member, and a dead-letter topic.

    MEMBER BOOTSTRAP GROUP TOPIC

A member acknowledges a record according to its key modulo 97: it rejects 1, always releases 2, releases
3 to 5 on their first delivery, and accepts the others. The Java member also renews the lock of one record until the
lock would have expired; librdkafka cannot renew. After each poll, a member commits its acknowledgements. Its events are:

    delivered PARTITION OFFSET KEY DELIVERY_COUNT accept|release|reject|renew
    confirmed PARTITION        the broker has confirmed the acknowledgements since the last `polled`
    unknown TEXT               the Java client got no response, so the acknowledgements may have taken effect
    polled                     the end of a commit
    error TEXT
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from tests.suites.groups import programs
from tests.suites.groups.feed import flight
from tests.suites.groups.members import Member
from tests.suites.groups.workload import DELIVERY_LIMIT, LOCK_SECONDS, Workload, summarize

# The remainder of the keys that members reject.
REJECTED = 1


@dataclass
class Delivery:
    member: str
    nanos: int
    partition: int
    offset: int
    key: int
    count: int
    action: str
    # The time in which the member could not see the records that it had already fetched: its previous commit, and the
    # renewals that led to it.
    blocked: range
    confirmed_at: int | None = None


def deliveries(member: Member) -> list[Delivery]:
    found: list[Delivery] = []
    poll_start = 0
    blocked = range(0)
    for nanos, kind, fields in member.events():
        if kind == "delivered":
            partition, offset, key, count = map(int, fields[:4])
            found.append(Delivery(member.name, nanos, partition, offset, key, count, fields[4], blocked))
        elif kind == "confirmed":
            for delivery in found[poll_start:]:
                if delivery.partition == int(fields[0]):
                    delivery.confirmed_at = nanos
        elif kind == "polled":
            poll_start = len(found)
            blocked = range(blocked_since(found) if found else nanos, nanos)
    return found


def blocked_since(found: list[Delivery]) -> int:
    """Returns when the last record was first delivered. While the Java client renews a record, it returns no other."""
    first = len(found) - 1
    while first > 0 and found[first - 1].action == "renew" and found[first - 1].key == found[first].key:
        first -= 1
    return found[first].nanos


def redeliveries(history: list[Delivery]) -> Iterator[tuple[Delivery, Delivery]]:
    """Finds the deliveries of one record that contradict a confirmed acknowledgement.

    A member may see a record late, after its lock has expired and another member has processed it. That delivery is
    valid if its count is not higher and the broker refuses its acknowledgement. Like Kafka, a broker confirms it if the
    start offset has passed the record. That is accepted only for an earlier delivery, to a member that was blocked meanwhile.
    """
    for first in history:
        if first.confirmed_at is None or first.action == "renew":
            continue
        for second in history:
            if second.nanos <= first.nanos:
                continue
            if second.count < first.count and first.nanos in second.blocked:
                continue
            if first.action == "release":
                if second.confirmed_at and second.count == first.count:
                    yield first, second
            elif (second.confirmed_at and second.action in ("accept", "reject")) or second.count > first.count:
                yield first, second


class ShareConsumers(Workload):
    clients = ("java", "librdkafka")
    group_type = "Share"
    work_event = "delivered"

    @property
    def dead_letter_topic(self) -> str:
        return f"dlq.{self.group}"

    def prepare(self) -> None:
        super().prepare()
        self.environment.create_topic(self.dead_letter_topic, 1, "errors.deadletterqueue.group.enable=true")
        self.environment.configure_group(
            self.group,
            "share.auto.offset.reset=earliest",
            f"errors.deadletterqueue.topic.name={self.dead_letter_topic}",
            "errors.deadletterqueue.copy.record.enable=true",
        )

    def command(self, client: str) -> list[str]:
        program = programs.java("ShareWorker") if client == "java" else programs.python("rdkafka_share")
        return [*program, self.environment.bootstrap, self.group, self.group]

    def summary(self) -> str:
        unknown = sum(len(member.events("unknown")) for member in self.members)
        return f"{super().summary()}, acknowledgements with an unknown outcome: {unknown}"

    def histories(self) -> dict[int, list[Delivery]]:
        """Returns the deliveries of each key."""
        by_key = defaultdict(list)
        for member in self.members:
            for delivery in deliveries(member):
                by_key[delivery.key].append(delivery)
        return by_key

    def has_outlived_a_lock(self) -> bool:
        return any(
            renewal.action == "renew"
            and last.action == "accept"
            and last.confirmed_at
            and last.count == renewal.count
            and last.nanos - renewal.nanos > LOCK_SECONDS * 1e9
            for history in self.histories().values()
            for renewal in history
            for last in history
        )

    def warm_up(self) -> None:
        super().warm_up()
        self.wait("a renewed record to be accepted after its first lock would have expired", self.has_outlived_a_lock)

    def dead_letters(self) -> list[tuple[tuple[str, int, int], dict[str, str], str | None]]:
        """Returns the source, the headers and the value of each record in the dead-letter topic."""
        letters = []
        for record in map(json.loads, self.environment.read(self.dead_letter_topic, "json")):
            headers = {header["name"].removeprefix("__dlq.errors."): header["value"] for header in record["headers"]}
            source = (headers["topic"], int(headers["partition"]), int(headers["offset"]))
            letters.append((source, headers, record["value"]))
        return letters

    def backlog(self) -> list[object]:
        """Returns the records that are neither accepted nor in the dead-letter topic, or else the partitions with lag."""
        histories, dead = self.histories(), {source for source, _, _ in self.dead_letters()}
        unfinished: list[object] = [
            (source, histories[key])
            for key, source in self.feed.acked.items()
            if source not in dead and not any(delivery.action == "accept" for delivery in histories[key])
        ]
        if unfinished:
            return unfinished
        table = self.environment.tool("kafka-share-groups", "--describe", "--group", self.group)
        lags = dict(re.findall(rf"^{self.group} +{self.group} +(\d+) +\S+ +(\S+)", table, re.MULTILINE))
        return [
            f"partition {index} has lag {lag}"
            for _, index in self.feed.partitions
            if (lag := lags.get(str(index))) != "0"
        ]

    def verify(self) -> Iterator[str]:
        histories = self.histories()
        everything = [delivery for history in histories.values() for delivery in history]
        yield from summarize(
            "records that were delivered again after a confirmed acknowledgement",
            (pair for history in histories.values() for pair in redeliveries(history)),
        )
        yield from summarize(
            "records that were delivered but not produced",
            (one for one in everything if self.feed.acked.get(one.key) != (self.group, one.partition, one.offset)),
        )
        yield from summarize(
            "invalid delivery counts", (one for one in everything if not 0 < one.count <= DELIVERY_LIMIT)
        )
        confirmed = {(one.member.split(".")[1], one.action) for one in everything if one.confirmed_at}
        expected = {(client, action) for client in self.clients for action in ("accept", "release", "reject")}
        yield from summarize("acknowledgements that were never confirmed", expected - confirmed)
        yield from summarize("wrong dead letters", self.wrong_dead_letters(histories))

    def wrong_dead_letters(self, histories: dict[int, list[Delivery]]) -> Iterator[str]:
        keys = {source: key for key, source in self.feed.acked.items()}
        for source, headers, value in self.dead_letters():
            key = keys.get(source)
            if key is None or headers["group"] != self.group or value != flight(key):
                yield f"{headers} with value {value} is not a copy of its source"
            elif any(delivery.action == "accept" and delivery.confirmed_at for delivery in histories[key]):
                yield f"{headers} was accepted: {histories[key]}"
            elif key % 97 != REJECTED and int(headers["delivery.count"]) < DELIVERY_LIMIT:
                yield f"{headers} was neither rejected nor at the delivery limit: {histories[key]}"
