"""A Streams group of two instances that counts the flights by destination, exactly once.

    FlightCounts BOOTSTRAP GROUP INPUT_TOPIC OUTPUT_TOPIC STATE_DIRECTORY REPLICATION_FACTOR

The application writes every update of a count, so the committed output of a destination must be 1, 2, 3 and so on, up
to its number of flights. An instance's events are:

    counted              it has updated a count since the last such event
    standbys COUNT       the number of its standby tasks has changed
    error TEXT
"""

import itertools
import json
from collections import Counter, defaultdict
from collections.abc import Iterator

from tests.suites.groups import programs
from tests.suites.groups.feed import flight
from tests.suites.groups.workload import Workload, summarize


class StreamsInstances(Workload):
    clients = ("first", "second")
    group_type = "Streams"
    work_event = "counted"

    @property
    def output_topic(self) -> str:
        return f"{self.group}-output"

    def prepare(self) -> None:
        super().prepare()
        self.environment.create_topic(self.output_topic, 2)

    def command(self, client: str) -> list[str]:
        state = f"{self.environment.directory}/{self.group}.{client}.state"
        arguments = [self.group, self.group, self.output_topic, state, str(self.environment.replicas)]
        return [*programs.java("FlightCounts"), self.environment.bootstrap, *arguments]

    def warm_up(self) -> None:
        super().warm_up()

        def has_standby() -> bool:
            return any(event.fields != ["0"] for member in self.members for event in member.events("standbys"))

        self.wait("a standby task", has_standby)

    def expected_counts(self) -> Counter[str]:
        return Counter(json.loads(flight(key))["dest"] for key in self.feed.acked)

    def updates(self) -> dict[str, list[int]]:
        by_destination = defaultdict(list)
        for line in self.environment.read(self.output_topic, "{key} {value}"):
            destination, count = line.split()
            by_destination[destination].append(int(count))
        return by_destination

    def backlog(self) -> list[object]:
        updates = self.updates()
        return [
            f"{destination} has {len(updates[destination])} of {count} updates"
            for destination, count in self.expected_counts().items()
            if len(updates[destination]) < count
        ]

    def verify(self) -> Iterator[str]:
        counts, wrong = self.expected_counts(), []
        for destination, updates in self.updates().items():
            pairs = itertools.zip_longest(updates, range(1, counts[destination] + 1))
            wrong += [f"{destination} has {found} instead of {count}" for found, count in pairs if found != count][:1]
        yield from summarize("destinations with a wrong count", wrong)
        topics = self.environment.tool("topics", "list", "-o", "name").split()
        internal = [f"{self.group}-destinations-repartition", f"{self.group}-counts-changelog"]
        yield from summarize("missing internal topics", (topic for topic in internal if topic not in topics))
