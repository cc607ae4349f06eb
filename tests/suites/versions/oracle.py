"""Sets up and inspects the cluster as the super user, with clients that share no code with logbus."""

import logging
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import Future
from contextlib import contextmanager
from functools import partial
from typing import Any, NamedTuple

import confluent_kafka as ck
import kafka
from confluent_kafka import admin as ca

from tests.harness import SUPER_USER, Cluster, waits

TIMEOUT_S = 60
# librdkafka may wait for its whole timeout if a group has no coordinator yet, so such requests are short and repeated.
ATTEMPT_S = 3
# The clients log every failed connection to a broker that the suite has stopped.
SILENT = logging.getLogger("kafka")
SILENT.disabled, SILENT.propagate = True, False
SILENT.addHandler(logging.NullHandler())


class Record(NamedTuple):
    partition: int
    key: str | None
    value: str
    timestamp_ms: int = 0
    headers: tuple[tuple[str, str], ...] = ()


class Partition(NamedTuple):
    leader: int | None
    replicas: list[int]
    isr: list[int]


wait_until = partial(waits.wait_until, seconds=TIMEOUT_S, pause=0.1)


def results[T](futures: Mapping[Any, Future[T]]) -> list[T]:
    return [future.result(TIMEOUT_S) for future in futures.values()]


def retried[T](call: Callable[[], T]) -> T:
    """Repeats `call` while Kafka refuses it, as it does while a coordinator loads or a new topic propagates."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return call()
        except ck.KafkaException:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


class Oracle:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.admin = ca.AdminClient(self.config())
        self._python_lock = threading.Lock()

    def config(self, user: str = SUPER_USER) -> dict[str, Any]:
        running = ",".join(node.address for node in self.cluster.running_nodes())
        return {**self.cluster.librdkafka_config(user), "bootstrap.servers": running, "logger": SILENT}

    @contextmanager
    def python_admin(self) -> Iterator[Any]:
        """Connects with kafka-python, which has the APIs that librdkafka lacks."""
        with self._python_lock:
            client = kafka.KafkaAdminClient(
                bootstrap_servers=[node.address for node in self.cluster.running_nodes()],
                security_protocol="SASL_PLAINTEXT",
                sasl_mechanism="PLAIN",
                sasl_plain_username=SUPER_USER,
                sasl_plain_password=SUPER_USER,
            )
            try:
                yield client
            finally:
                client.close()

    def topics(self) -> dict[str, list[Partition]]:
        found = {}
        for name, topic in self.admin.list_topics(timeout=TIMEOUT_S).topics.items():
            partitions = [partition for _, partition in sorted(topic.partitions.items())]
            found[name] = [
                Partition(p.leader if p.leader >= 0 else None, p.replicas, sorted(p.isrs)) for p in partitions
            ]
        return found

    def replicas(self, topic: str) -> list[list[int]]:
        """Returns the replicas of each partition, or nothing if the topic does not exist."""
        return [partition.replicas for partition in self.topics().get(topic, [])]

    def create_topic(self, name: str, replicas: Sequence[list[int]], configs: Mapping[str, str] | None = None) -> None:
        new = ca.NewTopic(name, len(replicas), replica_assignment=list(replicas), config=dict(configs or {}))
        results(self.admin.create_topics([new]))
        self.wait_for_topic(name)

    def wait_for_topic(self, name: str) -> None:
        """Waits until every broker knows the topic, and its leaders serve it."""
        nodes = self.cluster.running_nodes()
        wait_until(f"all brokers know {name}", lambda: all(name in self.cluster.metadata(n).topics for n in nodes))
        self.end_offsets(name)

    def delete_topics(self, names: Sequence[str]) -> None:
        if names:
            results(self.admin.delete_topics(list(names)))

    def end_offsets(self, topic: str) -> list[int]:
        return self._offsets(topic, ca.OffsetSpec.latest(), ck.IsolationLevel.READ_UNCOMMITTED)

    def stable_offsets(self, topic: str) -> list[int]:
        return self._offsets(topic, ca.OffsetSpec.latest(), ck.IsolationLevel.READ_COMMITTED)

    def start_offsets(self, topic: str) -> list[int]:
        return self._offsets(topic, ca.OffsetSpec.earliest(), ck.IsolationLevel.READ_UNCOMMITTED)

    def _offsets(self, topic: str, spec: Any, isolation: ck.IsolationLevel) -> list[int]:
        wait_until(f"topic {topic} exists", lambda: self.replicas(topic))
        wanted = {ck.TopicPartition(topic, n): spec for n in range(len(self.replicas(topic)))}
        found = retried(lambda: results(self.admin.list_offsets(wanted, isolation_level=isolation)))
        return [one.offset for one in found]

    def produce(self, topic: str, records: Iterable[Record], producer: ck.Producer | None = None) -> None:
        if producer is None:
            producer = ck.Producer(self.config() | {"max.in.flight": 1, "batch.size": 50_000})
        errors = []
        for record in records:
            producer.produce(
                topic,
                record.value,
                record.key,
                record.partition,
                on_delivery=lambda error, _: errors.append(error),
                timestamp=record.timestamp_ms,
                headers=list(record.headers),
            )
        if producer.flush(TIMEOUT_S) or any(errors):
            raise RuntimeError(f"cannot produce to {topic}: {next(filter(None, errors), 'timed out')}")

    def open_transaction(self, transactional_id: str, topic: str, records: Sequence[Record]) -> ck.Producer:
        """Writes `records` in a transaction that stays open for a day."""
        config = {"transactional.id": transactional_id, "transaction.timeout.ms": 86_400_000}
        # Its periodic metadata request must not bring back a topic that a command has deleted.
        producer = ck.Producer(self.config() | config | {"allow.auto.create.topics": False})
        producer.init_transactions(TIMEOUT_S)
        producer.list_topics(topic, TIMEOUT_S)
        producer.begin_transaction()
        self.produce(topic, records, producer)
        return producer

    def records(self, topic: str) -> list[Record]:
        """Returns all records of a topic, ordered by partition and offset."""
        partitions = len(self.end_offsets(topic))
        config = {"group.id": "oracle", "enable.auto.commit": False, "enable.partition.eof": True}
        consumer = ck.Consumer(
            self.config() | config | {"fetch.wait.max.ms": 10, "isolation.level": "read_uncommitted"}
        )
        found: list[Record] = []
        finished: set[int] = set()
        try:
            consumer.assign([ck.TopicPartition(topic, n, ck.OFFSET_BEGINNING) for n in range(partitions)])
            while len(finished) < partitions:
                message: Any = consumer.poll(TIMEOUT_S)
                if message is None:
                    raise TimeoutError(f"cannot read {topic} to its end")
                if message.error() is None:
                    key, value = message.key(), message.value().decode("latin-1")
                    found.append(Record(message.partition(), key and key.decode(), value, message.timestamp()[1]))
                elif message.error().code() == ck.KafkaError._PARTITION_EOF:
                    finished.add(message.partition())
                else:
                    raise ck.KafkaException(message.error())
        finally:
            consumer.close()
        return sorted(found, key=lambda record: record.partition)

    def values(self, topic: str) -> list[str]:
        return [record.value for record in self.records(topic)]

    def groups(self) -> set[str]:
        return {group.group_id for group in self.admin.list_consumer_groups().result(TIMEOUT_S).valid}

    def commit(self, group: str, topic: str, offsets: Sequence[int]) -> None:
        partitions = [ck.TopicPartition(topic, n, offset) for n, offset in enumerate(offsets)]
        self._group_offsets("alter_consumer_group_offsets", ck.ConsumerGroupTopicPartitions(group, partitions))

    def committed(self, group: str, topic: str) -> list[int]:
        """Returns the committed offsets of the partitions that have one."""
        found = self._group_offsets("list_consumer_group_offsets", ck.ConsumerGroupTopicPartitions(group))
        partitions = sorted(found, key=lambda partition: partition.partition)
        return [partition.offset for partition in partitions if partition.topic == topic and partition.offset >= 0]

    def _group_offsets(self, method: str, request: ck.ConsumerGroupTopicPartitions) -> list[ck.TopicPartition]:
        def attempt() -> list[ck.TopicPartition]:
            # A new client each time, because librdkafka keeps using a coordinator that has moved.
            admin = ca.AdminClient(self.config())
            (response,) = results(getattr(admin, method)([request], request_timeout=ATTEMPT_S))
            for partition in response.topic_partitions:
                if partition.error is not None:
                    raise ck.KafkaException(partition.error)
            return response.topic_partitions

        return retried(attempt)

    def delete_groups(self, names: Sequence[str]) -> None:
        """Deletes those of the groups that still exist and have no members."""
        for future in self.admin.delete_consumer_groups(list(names)).values() if names else ():
            future.exception(TIMEOUT_S)

    def config_value(self, kind: str, name: str | int, config: str) -> str | None:
        """Returns the effective value of a config. `kind` is `topic`, `broker` or `group`."""
        (entries,) = retried(lambda: results(self.admin.describe_configs([ca.ConfigResource(kind, str(name))])))
        return entries[config].value if config in entries else None

    def set_config(self, kind: str, name: str | int, config: str, value: str | None) -> None:
        """Sets a config, or removes it if `value` is `None`."""
        operation = ca.AlterConfigOpType.DELETE if value is None else ca.AlterConfigOpType.SET
        entry = ca.ConfigEntry(config, value, incremental_operation=operation)
        results(self.admin.incremental_alter_configs([ca.ConfigResource(kind, str(name), incremental_configs=[entry])]))

    def allow(self, user: str, kind: str, name: str, operation: str = "ALL", pattern: str = "LITERAL") -> None:
        binding = ca.AclBinding(kind, name, pattern, f"User:{user}", "*", operation, "ALLOW")
        results(self.admin.create_acls([binding]))

    def acls(self, user: str) -> list[tuple[str, str]]:
        """Returns the resource name and the operation of each ACL of `user`."""
        anything: Any = None
        wanted = ca.AclBindingFilter("ANY", anything, "ANY", f"User:{user}", anything, "ANY", "ANY")
        return sorted((acl.name, acl.operation.name) for acl in self.admin.describe_acls(wanted).result(TIMEOUT_S))

    def set_scram(self, user: str, iterations: int) -> None:
        info = ca.ScramCredentialInfo(ca.ScramMechanism.SCRAM_SHA_512, iterations)
        results(self.admin.alter_user_scram_credentials([ca.UserScramCredentialUpsertion(user, info, b"secret")]))

    def scram_iterations(self, user: str) -> list[int]:
        everyone: Any = self.admin.describe_user_scram_credentials()
        found = everyone.result(TIMEOUT_S)
        return [info.iterations for info in found[user].scram_credential_infos] if user in found else []

    def reassign(self, topic: str, replicas: list[int] | None) -> None:
        """Starts a reassignment of partition 0, or cancels it if `replicas` is `None`."""
        self.reassign_all({(topic, 0): replicas})

    def reassign_all(self, wanted: Mapping[tuple[str, int], list[int] | None]) -> None:
        with self.python_admin() as client:
            errors = client.alter_partition_reassignments({kafka.TopicPartition(*at): to for at, to in wanted.items()})
        # A cancellation may find that the reassignment has ended.
        if failed := {at: error for at, error in errors.items() if error and wanted[at] is not None}:
            raise RuntimeError(f"cannot reassign {failed}")

    def reassigning(self) -> set[str]:
        with self.python_admin() as client:
            return {partition.topic for partition in client.list_partition_reassignments()}

    def feature_levels(self) -> dict[str, int]:
        with self.python_admin() as client:
            features = client.describe_features()
        return {name: levels["finalized"][1] for name, levels in features.items() if "finalized" in levels}

    def quorum(self) -> tuple[int, list[int]]:
        """Returns the leader and the voters."""
        with self.python_admin() as client:
            partition = client.describe_metadata_quorum()["topics"][0]["partitions"][0]
        return partition["leader_id"], sorted(voter["replica_id"] for voter in partition["current_voters"])

    def api_versions(self, broker: int) -> dict[int, tuple[int, int]]:
        with self.python_admin() as client:
            return {
                int(key): (low, high)
                for key, (low, high) in client.get_broker_version_data(broker).api_versions.items()
            }
