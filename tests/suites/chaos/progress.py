"""Checks of single partitions. A client's total keeps growing while one of its partitions is stalled."""

from __future__ import annotations

import contextlib
import functools
import itertools
import time
from collections import Counter
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from confluent_kafka import KafkaError, Message, Producer

from tests.harness.isolated.network import address
from tests.harness.isolated.nodes import KAFKA
from tests.harness.waits import holds_within
from tests.suites.chaos.probe_requests import Partition, commit_offset, init_producer_id
from tests.suites.chaos.protocol import fetch
from tests.suites.chaos.red import Red

if TYPE_CHECKING:
    from tests.suites.chaos.cluster_view import Cluster
    from tests.suites.chaos.events import Recorder

# Only the probe writes to this topic, so it has no traffic during a fault.
QUIET_TOPIC = "quiet"
QUIET_PARTITIONS = 24
OFFSETS_TOPIC, TRANSACTIONS_TOPIC = "__consumer_offsets", "__transaction_state"
# Enough for a controller election and a broker session, and below the default `replica.lag.time.max.ms`.
BOUND_SECONDS = 25
CONCURRENT_WRITES = 50
# No other producer has these values.
FIRST_VALUE = 7 * 10**15


def coordinator_partition(key: str, partitions: int) -> int:
    """Returns the partition of an internal topic that stores a key: `Utils.abs(key.hashCode()) % partitions`."""
    code = functools.reduce(lambda code, letter: (31 * code + ord(letter)) % 2**32, key, 0)
    return min(code, 2**32 - code) % 2**31 % partitions


@functools.cache
def key_in(partition: int, partitions: int) -> str:
    """Returns a group ID or transactional ID that this partition stores."""
    keys = (f"probe-{number}" for number in itertools.count())
    return next(key for key in keys if coordinator_partition(key, partitions) == partition)


def expect_out_of_isr(cluster: Cluster, broker: int, offline: Collection[Partition], seconds: float) -> None:
    """Requires a broker's offline replicas to leave the ISR in time, and to stay out for `seconds`."""
    # Always the same broker, because another one may have older metadata.
    witness = next(node for node in cluster.nodes if node.id != broker)

    def in_isr() -> list[Partition]:
        if not (states := cluster.states(witness)):
            raise Red(f"node {witness.id} returns no metadata after a disk of node {broker} failed")
        return [key for key in offline if key in states and broker in states[key].isr]

    if not holds_within(lambda: not in_isr(), BOUND_SECONDS):
        raise Red(f"replicas on the failed disk of node {broker} stay in the ISR, such as {in_isr()[:5]}")
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        if returned := in_isr():
            raise Red(f"replicas on the failed disk of node {broker} returned to the ISR, such as {returned[:5]}")
        time.sleep(0.1)


class Probe:
    """Writes and reads one record in each partition, and writes to each partition of two coordinators."""

    def __init__(self, cluster: Cluster, topics: dict[str, int], recorder: Recorder) -> None:
        self.cluster, self.recorder = cluster, recorder
        self.partitions = [(topic, index) for topic, count in topics.items() for index in range(count)]
        # The duration of each check, and its occasion.
        self.checks: list[tuple[float, str]] = []
        self._values = itertools.count(FIRST_VALUE)

    def check(self, when: str, unavailable: Collection[Partition] = ()) -> None:
        """Requires every partition to be served in time, except the `unavailable` internal ones."""
        began = time.monotonic()
        producer = Producer({**self.cluster.producer_config, "message.timeout.ms": 0})
        unread: dict[Partition, int] = {}
        # The reason why each partition has not been served yet.
        waiting = dict.fromkeys(self.partitions, "no acknowledgement")
        served_coordinators = set(unavailable)
        for sequence, key in enumerate(self.partitions):
            self._send(producer, sequence, key, unread)

        def is_served() -> bool:
            producer.poll(0)
            leaders = {key: state.leader for key, state in self.cluster.states().items()}
            waiting.update(dict.fromkeys(unread, "the record cannot be read"))
            for key in self._read(unread, leaders):
                del unread[key], waiting[key]
            for key, error in self._write_to_coordinators(leaders, served_coordinators).items():
                if error:
                    waiting[key] = error
                else:
                    served_coordinators.add(key)
                    waiting.pop(key, None)
            return not waiting

        if not holds_within(is_served, BOUND_SECONDS):
            producer.purge()
            examples = dict(list(waiting.items())[:5])
            raise Red(f"{len(waiting)} healthy partitions are not served in {BOUND_SECONDS} s {when}: {examples}")
        self.checks.append((time.monotonic() - began, when))

    def _send(self, producer: Producer, sequence: int, key: Partition, offsets: dict[Partition, int]) -> None:
        client, value = f"probe.{len(self.checks)}", next(self._values)

        def delivered(error: KafkaError | None, message: Message) -> None:
            if error:
                self.recorder.note("unknown", client=client, seq=sequence)
            elif (offset := message.offset()) is not None:
                self.recorder.note("acked", client=client, seq=sequence, offset=offset)
                offsets[key] = offset

        self.recorder.note("send", client=client, seq=sequence, topic=key[0], partition=key[1], value=value)
        producer.produce(key[0], f"{value}:".encode(), partition=key[1], on_delivery=delivered)

    @staticmethod
    def _read(offsets: dict[Partition, int], leaders: dict[Partition, int]) -> list[Partition]:
        """Returns the partitions whose leader serves the record at the given offset."""
        read = []
        for leader in {leaders.get(key, -1) for key in offsets} - {-1}:
            wanted = {key: offset for key, offset in offsets.items() if leaders.get(key) == leader}
            with contextlib.suppress(OSError):
                reached = fetch(address(leader), KAFKA, wanted)
                read += [key for key, end in reached.items() if end is not None and end > wanted[key]]
        return read

    @staticmethod
    def _write_to_coordinators(leaders: dict[Partition, int], skipped: set[Partition]) -> dict[Partition, str | None]:
        """Returns the error of each write, if there is one."""
        counts = Counter(topic for topic, _ in leaders)

        def write(partition: Partition) -> str | None:
            topic, index = partition
            leader, key = leaders[partition], key_in(index, counts[topic])
            if leader < 0:
                return "no leader"
            try:
                is_group = topic == OFFSETS_TOPIC
                code = commit_offset(leader, key, QUIET_TOPIC) if is_group else init_producer_id(leader, key)
            except OSError as error:
                return f"node {leader}: {error}"
            return f"node {leader} returns error code {code}" if code else None

        partitions = [key for key in leaders.keys() - skipped if key[0] in (OFFSETS_TOPIC, TRANSACTIONS_TOPIC)]
        with ThreadPoolExecutor(CONCURRENT_WRITES) as pool:
            return dict(zip(partitions, pool.map(write, partitions), strict=True))
