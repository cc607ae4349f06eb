"""Consumer groups with a Java, a librdkafka and a franz-go member.

    MEMBER BOOTSTRAP GROUP classic|consumer TOPIC|^REGEX INSTANCE_ID|-

After each poll, and before it gives up partitions, a member commits all that it has read. Its events are:

    assigned|revoked|lost TOPIC PARTITION
    read TOPIC PARTITION OFFSET KEY
    committing, and then committed if the commit succeeded
    error TEXT
"""

import itertools
import time
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from tests.suites.groups import programs
from tests.suites.groups.members import Member
from tests.suites.groups.workload import PARTITIONS, Environment, Failure, Workload, summarize

Partition = tuple[str, int]

# After a slow or lost response, librdkafka 2.17 can report its previous assignment while it already takes the next one.
# The coordinator then gives those partitions to another member, as Apache Kafka's does. The next heartbeats correct that.
STALE_REPORT_NANOS = 5 * 10**9


@dataclass
class Ownership:
    """A period in which a member owned a partition.

    It ends with the start of the member's last successful commit, because a member that the coordinator has removed
    only finds out later.
    """

    member: str
    partition: Partition
    start: int
    end: int | None = None
    first_offset: int | None = None
    next_offset: int = 0
    committed_offset: int = 0
    # When the member was told that it no longer has the partition.
    released: int | None = None

    def may_follow_stale_report(self) -> bool:
        is_brief = self.released is not None and self.released - self.start < STALE_REPORT_NANOS
        return is_brief and ".librdkafka." in self.member


def ownerships(member: Member) -> list[Ownership]:
    periods: list[Ownership] = []
    owned: dict[Partition, Ownership] = {}
    commit_started = 0
    for nanos, kind, fields in member.events():
        if kind == "committing":
            commit_started = nanos
        elif kind == "committed":
            for period in owned.values():
                if period.start < commit_started:
                    period.end, period.committed_offset = commit_started, period.next_offset
        elif kind != "error":
            partition = (fields[0], int(fields[1]))
            if kind == "assigned":
                periods.append(Ownership(member.name, partition, nanos))
                owned[partition] = periods[-1]
            elif kind in ("revoked", "lost"):
                if partition in owned:
                    owned.pop(partition).released = nanos
            elif partition in owned:
                period, offset = owned[partition], int(fields[2])
                period.first_offset = offset if period.first_offset is None else period.first_offset
                period.next_offset = offset + 1
    return periods


def assignment(member: Member) -> set[Partition]:
    """Returns the partitions that a member has now."""
    last = {(fields[0], int(fields[1])): kind for _, kind, fields in member.events("assigned", "revoked", "lost")}
    return {partition for partition, kind in last.items() if kind == "assigned"}


def ownership_problems(periods: list[Ownership], excuses_stale_reports: bool) -> Iterator[str]:
    by_partition = defaultdict(list)
    for period in sorted(periods, key=lambda period: period.start):
        if period.end is not None:
            by_partition[period.partition].append(period)
    overlaps, rewinds = [], []
    for earlier, later in (pair for owners in by_partition.values() for pair in itertools.combinations(owners, 2)):
        if earlier.end is not None and later.start < earlier.end:
            if excuses_stale_reports and (earlier.may_follow_stale_report() or later.may_follow_stale_report()):
                print(f"excused: librdkafka briefly shared a partition: {earlier}, {later}", flush=True)
            else:
                overlaps.append((earlier, later))
        elif later.first_offset is not None and later.first_offset < earlier.committed_offset:
            rewinds.append((earlier, later))
    yield from summarize("partitions with two owners", overlaps)
    yield from summarize("owners that started before the committed offset", rewinds)


class Consumers(Workload):
    """Dynamic members that subscribe to a topic by name."""

    clients = ("java", "librdkafka", "franz")
    group_type = "Consumer"
    work_event = "read"
    is_static = False

    def __init__(self, environment: Environment, group: str) -> None:
        super().__init__(environment, group)
        self.subscription = group
        # The group.protocol of each client's next member.
        self.protocols = dict.fromkeys(self.clients, self.group_type.lower())

    def command(self, client: str) -> list[str]:
        program = {
            "java": programs.java("GroupConsumer"),
            "librdkafka": programs.python("rdkafka_consumer"),
            "franz": programs.franz("member"),
        }[client]
        instance = client if self.is_static else "-"
        return [*program, self.environment.bootstrap, self.group, self.protocols[client], self.subscription, instance]

    def wait_until_balanced(self) -> None:
        def is_balanced() -> bool:
            shares = [assignment(member) for member in self.running.values()]
            is_even = max(map(len, shares)) - min(map(len, shares)) <= 1
            return is_even and sorted(itertools.chain(*shares)) == sorted(self.feed.partitions)

        self.wait("a balanced assignment of all partitions", is_balanced)

    def warm_up(self) -> None:
        super().warm_up()
        self.wait_until_balanced()

    def reads(self) -> set[tuple[int, tuple[str, int, int]]]:
        events = (event.fields for member in self.members for event in member.events("read"))
        return {(int(key), (topic, int(partition), int(offset))) for topic, partition, offset, key in events}

    def backlog(self) -> list[object]:
        return [*sorted(self.feed.acked.items() - self.reads())]

    def verify(self) -> Iterator[str]:
        yield from summarize("records that were read but not produced", self.reads() - self.feed.acked.items())
        periods = [period for member in self.members for period in ownerships(member)]
        yield from ownership_problems(periods, excuses_stale_reports=self.group_type == "Consumer")
        yield from (f"{client} never committed" for client in self.clients if not self.has_committed(client))

    def has_committed(self, client: str) -> bool:
        return any(member.events("committed") for member in self.members if f".{client}." in member.name)


class ClassicConsumers(Consumers):
    group_type = "Classic"


class RegexConsumers(Consumers):
    """Members that subscribe to a regular expression, which must match the whole name, and a topic created later."""

    def prepare(self) -> None:
        self.subscription = f"^{self.group}-[0-9]+"
        self.add_topic(f"{self.group}-1")
        self.environment.create_topic(f"{self.group}-1-unmatched", PARTITIONS)

    def warm_up(self) -> None:
        super().warm_up()
        self.add_topic(f"{self.group}-2")
        self.wait_until_balanced()


class StaticConsumers(Consumers):
    """Static members, which keep their partitions across a restart."""

    is_static = True

    def prepare(self) -> None:
        super().prepare()
        # Long enough for a JVM to start on a busy machine.
        self.environment.configure_group(self.group, "consumer.session.timeout.ms=60000")

    def warm_up(self) -> None:
        super().warm_up()
        for client in self.clients:
            before, restarted = assignment(self.running[client]), time.monotonic_ns()
            self.restart_member(client)
            self.wait_for_members()
            if (after := assignment(self.running[client])) != before:
                raise Failure(f"the static {client} member had {sorted(before)}, and {sorted(after)} after its restart")
            for other in self.running.values():
                changes = [event for event in other.events("assigned", "revoked", "lost") if event.nanos > restarted]
                if changes and other is not self.running[client]:
                    raise Failure(f"the restart of the static {client} member affected {other.name}: {changes}")
        reset = ["--alter", "--group", self.group, "--delete-config", "consumer.session.timeout.ms"]
        self.environment.tool("kafka-configs", *reset)
