"""The part that all group workloads share: a feed of flights, and members that are stopped, killed and replaced."""

import random
import re
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from tests.harness import run
from tests.harness.waits import holds_within
from tests.suites.groups.feed import Feed
from tests.suites.groups.members import Member

TIMEOUT_SECONDS = 90
LOCK_SECONDS = 4
DELIVERY_LIMIT = 5
PARTITIONS = 6
# The exit code of a static member that got UNRELEASED_INSTANCE_ID.
EXIT_UNRELEASED = 75
UNRELEASED_BACKOFF_SECONDS = 3


def broker_config(session_seconds: int = 10) -> dict[str, str]:
    """Returns the broker config that the workloads need."""
    config = {
        "group.share.record.lock.duration.ms": LOCK_SECONDS * 1000,
        "group.share.min.record.lock.duration.ms": LOCK_SECONDS * 1000,
        "group.share.delivery.count.limit": DELIVERY_LIMIT,
        "group.streams.num.standby.replicas": 1,
        "group.streams.initial.rebalance.delay.ms": 0,
        "share.coordinator.state.topic.num.partitions": 3,
    }
    for protocol in ("consumer", "share", "streams"):
        for prefix in (f"group.{protocol}", f"group.{protocol}.min"):
            config[f"{prefix}.session.timeout.ms"] = session_seconds * 1000
            config[f"{prefix}.heartbeat.interval.ms"] = 500
    return {name: str(value) for name, value in config.items()}


class Failure(Exception):
    """A problem after which a workload cannot continue."""


@dataclass
class Environment:
    logbus: str
    bootstrap: str
    replicas: int
    directory: Path
    # Records per second for each workload.
    rate: float

    def tool(self, *arguments: str, stdin: str = "") -> str:
        return run(self.logbus, *arguments, "--bootstrap-server", self.bootstrap, stdin=stdin)

    def create_topic(self, topic: str, partitions: int, *configs: str) -> None:
        options = [
            word for config in (f"min.insync.replicas={min(2, self.replicas)}", *configs) for word in ("-c", config)
        ]
        self.tool("topics", "create", topic, "-p", str(partitions), "-r", str(self.replicas), *options)

    def configure_group(self, group: str, *configs: str) -> None:
        self.tool("kafka-configs", "--alter", "--group", group, "--add-config", ",".join(configs))

    def read(self, topic: str, template: str) -> list[str]:
        """Returns a line for each committed record of a topic."""
        whole_topic = ["--from", "earliest", "--until", "end", "--read-committed", "--quiet"]
        return self.tool("consume", topic, *whole_topic, "-f", template).splitlines()


def summarize(what: str, cases: Iterable[object]) -> Iterator[str]:
    """Reports many cases of one problem in one line."""
    if found := list(cases):
        yield f"{what}: {len(found)}, such as {'; '.join(map(str, found[:3]))}"


class Workload(ABC):
    """One group that reads a topic of the same name. Each client has one member at a time."""

    clients: tuple[str, ...]
    # The type that ListGroups must return.
    group_type: str
    # The kind of event that shows a member at work.
    work_event: str

    def __init__(self, environment: Environment, group: str) -> None:
        self.environment, self.group = environment, group
        self.feed = Feed(environment.bootstrap, environment.rate)
        self.running: dict[str, Member] = {}
        # All members so far, including those that have exited.
        self.members: list[Member] = []
        self.kills = 0
        self._killed_clients: set[str] = set()

    @abstractmethod
    def command(self, client: str) -> list[str]:
        """Returns the command that runs a member."""

    @abstractmethod
    def backlog(self) -> list[object]:
        """Returns what the group has yet to process."""

    @abstractmethod
    def verify(self) -> Iterator[str]:
        """Reports the problems in the events of all members, after the group has caught up."""

    def prepare(self) -> None:
        self.add_topic(self.group)

    def add_topic(self, topic: str) -> None:
        self.environment.create_topic(topic, PARTITIONS)
        self.feed.partitions += [(topic, partition) for partition in range(PARTITIONS)]

    def start(self) -> None:
        self.prepare()
        for client in self.clients:
            self.start_member(client)
        self.feed.resume()

    def warm_up(self) -> None:
        """Waits until the group works, and tests what needs a healthy cluster."""
        self.wait_for_members()
        self.expect_type(self.group_type)

    def start_member(self, client: str) -> None:
        name = f"{self.group}.{client}.{len(self.members)}"
        self.running[client] = Member(name, self.command(client), self.environment.directory)
        self.members.append(self.running[client])

    def restart_member(self, client: str) -> None:
        """Lets a member leave the group, and starts another one."""
        member = self.running[client]
        member.stop()
        self.wait(f"{member.name} to exit", member.has_exited)
        if member.process.returncode != 0:
            raise Failure(member.describe_exit())
        self.start_member(client)

    def kill_member(self, dice: random.Random) -> None:
        """Kills a member that has started to work, if there is one, and starts another one."""
        if working := [client for client, member in self.running.items() if member.events(self.work_event)]:
            client = dice.choice(working)
            self.running[client].kill()
            self.kills += 1
            self._killed_clients.add(client)
            self.start_member(client)

    def supervise(self) -> None:
        """Fails if a member has exited on its own, except a static one whose killed predecessor is still in the group."""
        for client, member in self.running.items():
            if member.has_exited() and not member.is_stopping:
                if member.process.returncode != EXIT_UNRELEASED or client not in self._killed_clients:
                    raise Failure(member.describe_exit())
                time.sleep(UNRELEASED_BACKOFF_SECONDS)
                self.start_member(client)

    def holds_in_time(self, condition: Callable[[], object]) -> bool:
        def check() -> object:
            self.supervise()
            return condition()

        return holds_within(check, TIMEOUT_SECONDS, pause=0.5)

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        if not self.holds_in_time(condition):
            raise Failure(f"{self.group}: timed out waiting for {what}; client errors: {self.client_errors()}")

    def wait_for_members(self) -> None:
        """Waits until every member has processed a record from now on."""
        now = time.monotonic_ns()
        for client in self.clients:

            def is_working(client: str = client) -> bool:
                return any(event.nanos > now for event in self.running[client].events(self.work_event))

            self.wait(f"the {client} member to process a record", is_working)

    def expect_type(self, expected: str) -> None:
        row = re.compile(rf"^{self.group} +{expected} ", re.MULTILINE)
        self.wait(f"group type {expected}", lambda: row.search(self.environment.tool("kafka-groups", "--list")))

    def progress(self) -> int:
        return sum(len(member.events(self.work_event)) for member in self.members)

    def client_errors(self) -> dict[str, int]:
        return dict(Counter(" ".join(event.fields[:12]) for member in self.members for event in member.events("error")))

    def catch_up(self) -> None:
        """Pauses the feed, and waits until the group has processed all of it."""
        self.feed.pause()
        self.wait("the producer to flush", self.feed.is_flushed)
        if not self.holds_in_time(lambda: not self.backlog()):
            raise Failure("".join(summarize(f"{self.group}: lost or stuck", self.backlog())))

    def finish(self) -> list[str]:
        """Lets the group catch up, stops its members, and returns all problems."""
        self.wait_for_members()
        self.catch_up()
        for member in self.running.values():
            member.stop()
        self.wait("the members to exit", lambda: all(member.has_exited() for member in self.running.values()))
        problems = [member.describe_exit() for member in self.running.values() if member.process.returncode != 0]
        return [f"{self.group}: {problem}" for problem in (*problems, *self.feed.errors[:3], *self.verify())]

    def summary(self) -> str:
        counts = f"{len(self.feed.acked)} flights, {len(self.members)} members, {self.kills} killed"
        return f"{self.group}: {counts}, client errors: {self.client_errors() or 'none'}"

    def close(self) -> None:
        self.feed.pause()
        for member in self.members:
            member.kill()
