"""A healthy cluster, and the temporary topics and checks that every stress needs."""

from __future__ import annotations

import functools
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tests.harness.isolated.availability import PARTITIONS, RESUME_SECONDS, seconds_until_writable
from tests.harness.isolated.disks import Disk
from tests.harness.isolated.nodes import Node
from tests.harness.isolated.site import Site
from tests.suites.chaos.demotion import holds_after_backoff
from tests.suites.chaos.histories import wire
from tests.suites.chaos.probe_requests import Partition, metadata
from tests.suites.chaos.red import Red

# This limit grows on an overloaded machine.
WAIT_SECONDS = 45
POLL_SECONDS = 0.2
UNKNOWN_TOPIC, TOPIC_EXISTS, INVALID_PARTITIONS = 3, 36, 37


class Stage:
    def __init__(self, site: Site, nodes: Sequence[Node], brokers: Sequence[Node], say: Callable[[str], None]) -> None:
        self.site = site
        self.nodes = nodes
        self.brokers = brokers
        self.say = say
        self.ids: list[int] = [node.id for node in brokers]
        # The number of partitions of each temporary topic.
        self._topics: dict[str, int] = {}

    def spread(self, count: int) -> list[list[int]]:
        """Returns assignments with a replica on every broker. The brokers lead in turn."""
        leaders = [index % len(self.ids) for index in range(count)]
        return [self.ids[leader:] + self.ids[:leader] for leader in leaders]

    def retry(self, what: str, attempt: Callable[[], str | None]) -> None:
        """Repeats a request or a check until it raises no error and returns no problem."""
        problem: str | None = None

        def passes() -> bool:
            nonlocal problem
            try:
                problem = attempt()
            except (OSError, wire.Refused) as error:
                problem = str(error)
            return problem is None

        if not holds_after_backoff(passes, WAIT_SECONDS, POLL_SECONDS, self.nodes):
            raise Red(f"{what}: {problem}")

    def _request(self, what: str, send: Callable[[int], None], done: int) -> None:
        """Sends a request for the controller. The error code `done` means that an earlier attempt has succeeded."""

        def attempt() -> None:
            try:
                # Always the same broker, so that its connection to the controller stays in use.
                send(self.ids[0])
            except wire.Refused as refusal:
                if refusal.code != done:
                    raise

        self.retry(f"cannot {what}", attempt)

    def create_topic(self, name: str, replicas: list[list[int]], configs: Mapping[str, object] | None = None) -> None:
        """Creates a topic, and waits until all brokers know it. By default, it accepts writes with any ISR."""
        configs = {"min.insync.replicas": 1, **(configs or {})}
        create = functools.partial(wire.create_topic, name=name, replicas=replicas, configs=configs)
        self._request(f"create the topic {name}", create, TOPIC_EXISTS)
        self._topics[name] = len(replicas)
        self._wait_until_known(name)

    def add_partitions(self, name: str, replicas: list[list[int]]) -> None:
        self._topics[name] += len(replicas)
        add = functools.partial(wire.add_partitions, name=name, total=self._topics[name], replicas=replicas)
        self._request(f"add partitions to {name}", add, INVALID_PARTITIONS)
        self._wait_until_known(name)

    def _wait_until_known(self, name: str) -> None:
        last = (name, self._topics[name] - 1)

        def check() -> str | None:
            return next((f"broker {broker} lacks it" for broker in self.ids if last not in metadata(broker)), None)

        self.retry(f"{name}-{last[1]} does not appear", check)

    def place(self, node: Node, partition: Partition, target: Disk) -> None:
        """Moves a node's replica to one of its disks."""
        name = f"{partition[0]}-{partition[1]}"

        def move() -> str | None:
            if [disk for disk in node.log_disks if Path(disk.path, "data", name).is_dir()] == [target]:
                return None
            wire.move_to_dir(node.id, partition, f"{target.path}/data")
            return "it stays where it is"

        self.retry(f"cannot move {name} of broker {node.id} to {target.name}", move)

    def delete_topics(self) -> None:
        """Deletes the temporary topics, and waits until no broker has them in its metadata or on a disk."""
        for name in self._topics:
            self._request(f"delete the topic {name}", functools.partial(wire.delete_topic, name=name), UNKNOWN_TOPIC)

        def check() -> str | None:
            for node in self.brokers:
                disks = [disk for disk in node.log_disks if Path(disk.path, "data").is_dir()]
                stored = [key for disk in disks for key in disk.partitions()]
                for topic, index in [*metadata(node.id), *stored]:
                    if topic in self._topics:
                        return f"broker {node.id} has {topic}-{index}"
            return None

        self.retry("a deleted topic stays", check)
        self._topics.clear()

    def _short_isr(self) -> str | None:
        """Describes a partition that lacks a leader or a full ISR according to some broker, if there is one."""
        for broker in self.ids:
            for (topic, index), state in metadata(broker).items():
                if state.leader < 0 or not set(state.replicas).intersection(self.ids) <= set(state.isr):
                    return f"{topic}-{index} is {state}"
        return None

    def wait_for_full_isrs(self, when: str) -> None:
        self.retry(f"the ISRs are not full {when}", self._short_isr)

    def require_full_isrs(self, when: str) -> None:
        """Like `wait_for_full_isrs`, but within a fixed time."""
        deadline = time.monotonic() + RESUME_SECONDS

        def check() -> str | None:
            problem = self._short_isr()
            if problem and time.monotonic() > deadline:
                raise Red(f"the ISRs are not full {when}: {problem}")
            return problem

        self.retry(f"the ISRs are not full {when}", check)

    def require_writes(self, topic: str, when: str, brokers: Sequence[int] | None = None) -> float:
        """Requires a write to each of a topic's first partitions within a fixed time, and returns the time taken."""
        partitions = min(PARTITIONS, self._topics[topic])
        seconds = seconds_until_writable(brokers or self.ids, RESUME_SECONDS, topic, partitions)
        if seconds > RESUME_SECONDS:
            raise Red(f"acks=all writes to {topic} stall for over {RESUME_SECONDS} s {when}")
        return seconds

    def open_topic(self, name: str, replicas: list[list[int]], configs: Mapping[str, object] | None = None) -> None:
        """Creates a topic before a stress begins, and waits until it is replicated. A slow start is no failure."""
        self.create_topic(name, replicas, configs)
        self.wait_for_full_isrs(f"after {name} was created")

        def write(index: int) -> None:
            wire.produce(metadata(self.ids[0])[name, index].leader, (name, index), [(b"first", b"")])

        for index in range(min(PARTITIONS, len(replicas))):
            self.retry(f"cannot write to {name}-{index}", functools.partial(write, index))
