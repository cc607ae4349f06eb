"""One partition of each internal topic is below min ISR. Its coordinator must keep serving the other partitions."""

from __future__ import annotations

import base64
import struct
import time
from typing import TYPE_CHECKING

from confluent_kafka import Producer, TopicCollection
from confluent_kafka.admin import NewTopic

from tests.harness.waits import holds_within
from tests.suites.chaos.group_load import share_member
from tests.suites.chaos.moves import reassign
from tests.suites.chaos.probe_requests import Partition
from tests.suites.chaos.progress import OFFSETS_TOPIC, TRANSACTIONS_TOPIC, coordinator_partition
from tests.suites.chaos.red import Red

if TYPE_CHECKING:
    from tests.suites.chaos.run import Run

SHARE_STATE_TOPIC = "__share_group_state"
SETUP_SECONDS = 90
# A share partition's leader retries a write for 15 seconds, and behaves differently afterwards.
HOLD_SECONDS = 30
DELIVERY_SECONDS = 10
# About a third of them have their share state in the unavailable partition.
TOPICS = 90


class ShareGroup:
    """A share group with one member, which accepts every record of some topics of one partition."""

    def __init__(self, run: Run, name: str, topics: list[str]) -> None:
        self.topics = topics
        run.cluster.tool("kafka-configs", "--alter", "--group", name, "--add-config", "share.auto.offset.reset=earliest")
        self.member = share_member(run.cluster.bootstrap, name, topics, run.home)
        self._keys: set[str] = set()

    def feed(self, producer: Producer) -> None:
        for topic in self.topics:
            # The member accepts keys that are multiples of 97.
            key = str(97 * len(self._keys))
            self._keys.add(key)
            producer.produce(topic, b"", key.encode(), partition=0)

    def has_received_all(self) -> bool:
        if self.member.has_exited():
            raise Red(self.member.describe_exit())
        return self._keys <= {event.fields[2] for event in self.member.events("delivered")}


def _create_topics(run: Run, prefix: str, replicas: list[int]) -> dict[str, str]:
    """Creates topics of one partition, and returns their IDs by name."""
    names = [f"{prefix}-{number}" for number in range(TOPICS)]
    admin = run.cluster.admin
    for created in admin.create_topics([NewTopic(name, 1, replica_assignment=[replicas]) for name in names]).values():
        created.result()
    run.wait_until_in_sync()
    ids = {}
    for name, described in admin.describe_topics(TopicCollection(names)).items():
        uuid = described.result().topic_id
        raw = struct.pack(">qq", uuid.get_most_significant_bits(), uuid.get_least_significant_bits())
        ids[name] = base64.urlsafe_b64encode(raw).decode().rstrip("=")
    return ids


def _expect_delivery(producer: Producer, groups: list[ShareGroup], seconds: float, when: str) -> None:
    for group in groups:
        group.feed(producer)
    producer.poll(0)
    for group in groups:
        if not holds_within(group.has_received_all, seconds):
            raise Red(f"share group {group.member.name} does not receive its records in {seconds} s {when}")


def _place(run: Run, replicas: dict[Partition, list[int]]) -> None:
    reassign(run.cluster, replicas, wait=True)
    run.wait_until_in_sync()
    run.cluster.elect_preferred(replicas)


def below_min_isr(run: Run) -> bool:
    run.wait_until_in_sync()
    # The share partitions' leader is not their coordinator, so that their state requests cross the network.
    leader, coordinator, stopped = run.dice.sample(run.nodes, 3)
    run.note_target(stopped)
    name = f"min-isr-{run.injected.total()}"
    topics = _create_topics(run, name, [leader.id, coordinator.id, stopped.id])
    count = int(run.settings["share.coordinator.state.topic.num.partitions"])

    def state_partition(group: str, topic: str) -> int:
        return coordinator_partition(f"{name}-{group}:{topics[topic]}:0", count)

    stalled = ShareGroup(run, f"{name}-stalled", [topic for topic in topics if state_partition("stalled", topic) == 0])
    others = [topic for topic in topics if topic not in stalled.topics and state_partition("healthy", topic) != 0]
    healthy = ShareGroup(run, f"{name}-healthy", others[:3])
    try:
        producer = Producer(run.cluster.producer_config)
        _expect_delivery(producer, [stalled, healthy], SETUP_SECONDS, "on a healthy cluster")
        internal = (OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC)
        before = {key: state.replicas for key, state in run.cluster.states().items() if key[0] in internal}
        unavailable = _choose_unavailable(run, list(before), [stalled.member.name, healthy.member.name])
        placement = {(SHARE_STATE_TOPIC, index): [coordinator.id, leader.id, stopped.id] for index in range(count)}
        placement |= {key: [coordinator.id, stopped.id] for key in unavailable}
        _place(run, placement)
        _expect_delivery(producer, [stalled, healthy], SETUP_SECONDS, "after its coordinator moved")

        stopped.stop()
        when = "while other internal partitions are below min ISR"
        run.probe.check(when, unavailable)
        deadline = time.monotonic() + HOLD_SECONDS
        while time.monotonic() < deadline:
            stalled.feed(producer)
            _expect_delivery(producer, [healthy], DELIVERY_SECONDS, when)
            # Longer than the lease of a share partition's leader, so that each delivery needs the coordinator.
            time.sleep(1.5)
        run.probe.check(when, unavailable)
        states = run.cluster.states(coordinator)
        hit = all(states[key].isr == [coordinator.id] for key in unavailable) and not stalled.has_received_all()

        run.start(stopped)
        _place(run, {key: before[key] for key in placement})
        _expect_delivery(producer, [stalled, healthy], SETUP_SECONDS, "after the ISR recovered")
        producer.flush(SETUP_SECONDS)
    finally:
        stalled.member.kill()
        healthy.member.kill()
    for deleted in run.cluster.admin.delete_topics(list(topics)).values():
        deleted.result()
    return hit


def _choose_unavailable(run: Run, partitions: list[Partition], groups: list[str]) -> list[Partition]:
    """Chooses one partition of each internal topic. The groups that the run checks keep their group coordinator."""
    count = sum(topic == OFFSETS_TOPIC for topic, _ in partitions)
    used = {coordinator_partition(group, count) for group in (*groups, *run.groups.progress())}
    chosen = [(OFFSETS_TOPIC, min(set(range(count)) - used)), (TRANSACTIONS_TOPIC, 0), (SHARE_STATE_TOPIC, 0)]
    return [key for key in chosen if key in partitions]
