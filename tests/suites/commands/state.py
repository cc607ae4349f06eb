"""Reads the state of a cluster with hand-encoded requests, which share no code with logbus and cache nothing."""

import base64
import itertools
import struct
from collections.abc import Iterable, Iterator
from functools import partial
from typing import Any, NamedTuple

from tests.harness import SUPER_USER, Cluster, wait_until, wire
from tests.harness.wire import Response, string

LIST_OFFSETS, OFFSET_FETCH, LIST_GROUPS, DESCRIBE_ACLS, DESCRIBE_CONFIGS, DESCRIBE_LOG_DIRS = 2, 9, 16, 29, 32, 35
DESCRIBE_TOKENS, LIST_REASSIGNMENTS, DESCRIBE_QUOTAS, ALTER_QUOTAS, DESCRIBE_SCRAM = 41, 46, 48, 49, 50
INCREMENTAL_ALTER_CONFIGS, DESCRIBE_QUORUM, DESCRIBE_TRANSACTIONS = 44, 55, 65
COORDINATOR_LOAD_IN_PROGRESS = 14
TOPIC, BROKER, GROUP = 2, 4, 32
# The sources of a topic's, a broker's and a group's own configs, and of the default for all brokers.
OWN_SOURCES = {(TOPIC, False): 1, (BROKER, False): 2, (BROKER, True): 3, (GROUP, False): 8}
NULL, NULL_ARRAY = struct.pack(">h", -1), struct.pack(">i", -1)
BARRIER = "barrier"
# Stands for the value of a sensitive config, which no broker returns.
SECRET = "(secret)"


class Key(NamedTuple):
    kind: str
    # The name under which a command reports the resource.
    name: str
    detail: Any = None


State = dict[Key, Any]
Facts = Iterator[tuple[Key, Any]]


class NotReadyError(Exception):
    """A leader or a coordinator is still loading, or a replica is still moving."""


def array(items: Iterable[bytes]) -> bytes:
    items = list(items)
    return struct.pack(">i", len(items)) + b"".join(items)


def int64(response: Response) -> int:
    return int.from_bytes(response.take(8), "big", signed=True)


def each(response: Response) -> range:
    return range(response.int32())


def each_compact(response: Response) -> range:
    """Like all compact lengths here, this one must be below 127."""
    return range(response.take(1)[0] - 1)


def compact_string(response: Response) -> str:
    return response.take(len(each_compact(response))).decode()


def check(error: int) -> None:
    if error:
        raise NotReadyError(f"error code {error}")


class Inspector:
    def __init__(self, cluster: Cluster) -> None:
        self._brokers = {node.id: wire.connect(node.address, user=SUPER_USER) for node in cluster.brokers}
        self._barriers = itertools.count(10**9)

    def state(self) -> State:
        """Returns the state, once every broker has applied all earlier changes."""
        state, errors = {}, []

        def read() -> bool:
            try:
                self._wait_for_brokers()
                state.update(self._read())
            except NotReadyError as error:
                errors.append(error)
            return bool(state)

        try:
            wait_until("the cluster is at rest", read, seconds=60, pause=0.05)
        except AssertionError as error:
            raise error from errors[-1]
        return state

    def set_quota(self, entity: Iterable[tuple[str, str | None]], name: str, value: float | None) -> None:
        parts = array(string(kind) + (NULL if named is None else string(named)) for kind, named in entity)
        change = array([string(name) + struct.pack(">d?", value or 0, value is None)])
        response = self._send(1, ALTER_QUOTAS, 0, array([parts + change]) + b"\0")
        response.take(8)
        check(response.int16())

    def delete_broker_config(self, broker: str, config: str) -> None:
        """An empty name selects the default for all brokers."""
        resource = bytes([BROKER]) + string(broker) + array([string(config) + b"\1" + NULL])
        response = self._send(int(broker or 1), INCREMENTAL_ALTER_CONFIGS, 0, array([resource]) + b"\0")
        response.take(8)
        check(response.int16())

    def _send(self, broker: int, key: int, version: int, body: bytes = b"") -> Response:
        return Response(wire.exchange(self._brokers[broker], key, version, body))

    def _wait_for_brokers(self) -> None:
        """Brokers apply the metadata log in order, so a new quota is a barrier."""
        value = next(self._barriers)
        self.set_quota([("client-id", BARRIER)], "producer_byte_rate", value)
        for broker in self._brokers:
            wait_until(f"broker {broker} has the barrier", partial(self._has_quota, broker, value), pause=0.002)

    def _has_quota(self, broker: int, value: int) -> bool:
        return value in dict(self._quotas(broker)).values()

    def _read(self) -> State:
        reassignments = self._send(1, LIST_REASSIGNMENTS, 0, b"\0" + struct.pack(">i", 10_000) + b"\0\0")
        reassignments.take(7)
        compact_string(reassignments)
        check(len(each_compact(reassignments)))
        topics = wire.metadata(self._brokers[1]).topics
        quotas = ((key, value) for key, value in self._quotas(1) if key.name != BARRIER)
        facts = [self._topics(topics), quotas, self._acls(), self._users(), self._tokens(), self._features()]
        facts += [self._configs(1, TOPIC, topics), self._configs(1, BROKER, [""]), self._voters()]
        for broker in self._brokers:
            facts += [self._groups(broker), self._configs(broker, BROKER, [str(broker)]), self._log_dirs(broker)]
            facts += [self._transaction(broker)]
        state = dict(itertools.chain(*facts))
        return state | dict(self._configs(1, GROUP, ["billing", "audit"]))

    def _topics(self, topics: dict[str, dict[int, wire.PartitionState]]) -> Facts:
        led: dict[int, list[tuple[str, int]]] = {broker: [] for broker in self._brokers}
        for name, partitions in topics.items():
            yield Key("partitions", name), len(partitions)
            for index, partition in partitions.items():
                check(partition.error or len(partition.replicas) - len(partition.isr))
                led[partition.leader].append((name, index))
                yield Key("replicas", name, index), partition.replicas
                yield Key("leader", name, index), partition.leader
        for (broker, all_led), (kind, time) in itertools.product(led.items(), (("start", -2), ("end", -1))):
            by_topic = itertools.groupby(all_led, key=lambda at: at[0])
            wanted = array(string(t) + array(struct.pack(">iq", at[1], time) for at in ats) for t, ats in by_topic)
            response = self._send(broker, LIST_OFFSETS, 1, struct.pack(">i", -1) + wanted)
            for _ in each(response):
                name = response.string()
                for _ in each(response):
                    index, error, _time, offset = response.int32(), response.int16(), int64(response), int64(response)
                    check(error)
                    # The coordinators append to their topics all the time.
                    if kind == "start" or not name.startswith("__"):
                        yield Key(kind, name, index), offset
                    elif name == "__logbus_groups":
                        yield Key("declarations", name, index), offset

    def _configs(self, broker: int, kind: int, names: Iterable[str]) -> Facts:
        resources = array(bytes([kind]) + string(name) + NULL_ARRAY for name in names)
        response = self._send(broker, DESCRIBE_CONFIGS, 1, resources + b"\0")
        response.take(4)
        for _ in each(response):
            # Kafka 3.9 may have no group configs.
            error, _message, _kind, name = response.int16(), response.string(), response.take(1), response.string()
            check(0 if kind == GROUP else error)
            for _ in each(response):
                config, value, flags, _synonyms = response.string(), response.string(), response.take(3), each(response)
                if flags[1] == OWN_SOURCES[kind, name == ""]:
                    yield Key("config", name, (kind, config)), SECRET if flags[2] else value

    def _groups(self, broker: int) -> Facts:
        listed = self._send(broker, LIST_GROUPS, 0)
        check(listed.int16())
        for group, _protocol in listed.array(lambda: (listed.string(), listed.string())):
            yield Key("group", group), True
            response = self._send(broker, OFFSET_FETCH, 2, string(group) + NULL_ARRAY)
            for _ in each(response):
                topic = response.string()
                for _ in each(response):
                    index, offset, _metadata = response.int32(), int64(response), response.string()
                    check(response.int16())
                    yield Key("offset", group, (topic, index)), offset
            check(response.int16())

    def _log_dirs(self, broker: int) -> Facts:
        response = self._send(broker, DESCRIBE_LOG_DIRS, 1, NULL_ARRAY)
        response.take(4)
        for _ in each(response):
            _error, directory = response.int16(), response.string()
            for _ in each(response):
                topic = response.string()
                for _ in each(response):
                    index, _size_and_lag, is_future = response.int32(), response.take(16), response.take(1)[0]
                    check(is_future)
                    # logbus creates the directory of a partition with its first record.
                    kind = "directory" if topic in ("orders", "table") else "lazy directory"
                    yield Key(kind, topic, (index, broker)), directory

    def _quotas(self, broker: int) -> Facts:
        response = self._send(broker, DESCRIBE_QUOTAS, 0, array([]) + b"\0")
        response.take(6)
        response.string()
        for _ in each(response):
            entity = []
            for _ in each(response):
                kind, length = response.string(), response.int16()
                entity.append((kind, None if length < 0 else response.take(length).decode()))
            for _ in each(response):
                key = Key("quota", entity[0][1] or "", (tuple(sorted(entity)), response.string()))
                yield key, struct.unpack(">d", response.take(8))[0]

    def _acls(self) -> Facts:
        response = self._send(1, DESCRIBE_ACLS, 1, b"\1" + NULL + b"\1" + NULL + NULL + b"\1\1")
        response.take(6)
        response.string()
        for _ in each(response):
            pattern = response.take(1)[0], response.string(), response.take(1)[0]
            for _ in each(response):
                principal, host, codes = response.string(), response.string(), response.take(2)
                yield Key("acl", principal, (*pattern, host, *codes)), True

    def _users(self) -> Facts:
        response = self._send(1, DESCRIBE_SCRAM, 0, b"\0\0\0")
        response.take(7)
        compact_string(response)
        for _ in each_compact(response):
            user, _error, _message = compact_string(response), response.int16(), compact_string(response)
            for _ in each_compact(response):
                mechanism, iterations, _tags = response.take(1)[0], response.int32(), response.take(1)
                yield Key("credential", user, mechanism), iterations
            response.take(1)

    def _tokens(self) -> Facts:
        response = self._send(1, DESCRIBE_TOKENS, 1, NULL_ARRAY)
        response.int16()
        for _ in each(response):
            _owner, times, _id = (response.string(), response.string()), response.take(24), response.string()
            yield Key("token", "", base64.b64encode(response.take(response.int32())).decode()), times
            response.array(lambda: (response.string(), response.string()))

    def _voters(self) -> Facts:
        response = self._send(1, DESCRIBE_QUORUM, 0, b"\0\2\x13__cluster_metadata\2" + bytes(7))
        response.take(1)
        check(response.int16())
        _topics, _name, _partitions_and_index = response.take(1), compact_string(response), response.take(5)
        check(response.int16())
        response.take(16)
        for _ in each_compact(response):
            voter, _end_offset_and_tags = response.int32(), response.take(9)
            yield Key("voter", str(voter)), True

    def _transaction(self, broker: int) -> Facts:
        """Yields the epoch of the fixtures' producer, if the broker is its coordinator. An abort increases it."""
        response = self._send(broker, DESCRIBE_TRANSACTIONS, 0, b"\0\2\6payer\0")
        response.take(6)
        error, name, state = response.int16(), compact_string(response), compact_string(response)
        check(error == COORDINATOR_LOAD_IN_PROGRESS or state.startswith("Prepare"))
        response.take(20)
        if not error:
            yield Key("transaction", name), response.int16()

    def _features(self) -> Facts:
        response = self._send(1, wire.API_VERSIONS, 3, b"\0\2t\x021\0")
        response.take(2)
        response.take(7 * len(each_compact(response)) + 4)
        for _ in range(response.take(1)[0]):
            tag, size = response.take(2)
            field = response.take(size if size < 128 else size - 128 + 128 * response.take(1)[0])
            if tag == 2:
                yield Key("features", ""), sorted(field)
