"""What one incident creates on a site, and the ways to inspect it without logbus."""

import time
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack, closing
from typing import Any, TypeVar

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    OffsetSpec,
    ResourcePatternType,
    ResourceType,
)
from confluent_kafka.cimpl import NewTopic

from tests.harness import run, wait_until, wire
from tests.suites.incidents import protocol
from tests.suites.incidents.clients import Background, Reader, Writer
from tests.suites.incidents.site import APP_USER, Site

REQUEST_TIMEOUT_S = 20
# The leaders are brokers 1, 2 and 3 in turn.
REPLICAS = ([1, 2, 3], [2, 3, 1], [3, 1, 2])

B = TypeVar("B", bound=Background)


class Stage:
    """Creates an incident's resources, and removes them at the end. Its clients authenticate as the user `app`."""

    def __init__(self, site: Site, incident: str) -> None:
        self.site = site
        self.nodes = site.cluster.nodes
        # Closed when the incident has ended.
        self.stack = ExitStack()
        self.topics: list[str] = []
        self.groups: list[str] = []
        self._incident = incident
        self._clients: list[Background] = []
        self._clients_with_quotas: list[str] = []
        self._lags: dict[str, list[tuple[float, int]]] = {}

    def close(self) -> None:
        """Stops the clients."""
        self.stop(self._clients)
        self.stack.close()

    def remove_resources(self) -> None:
        """Deletes the topics, which also deletes the groups' offsets."""
        if self.topics:
            wait_for_all(self.site.admin.delete_topics(self.topics, request_timeout=REQUEST_TIMEOUT_S))

    def touch(self, name: str) -> None:
        """Records that a topic, group, client ID or transactional ID is a part of this incident."""
        owner = self.site.owners.setdefault(name, self._incident)
        if owner != self._incident:
            raise ValueError(f"{owner} already uses the name {name}: choose another one")

    # Topics, ACLs, configs and quotas

    def create_topic(
        self,
        topic: str,
        partitions: int = 1,
        configs: Mapping[str, object] | None = None,
        replicas: Sequence[Sequence[int]] = REPLICAS,
    ) -> None:
        """Creates a topic that `app` may write and read. Its partitions get the lists in `replicas` in turn."""
        self.touch(topic)
        self.topics.append(topic)
        self.allow(ResourceType.TOPIC, topic, AclOperation.WRITE, AclOperation.READ)

        assignment = [list(replicas[index % len(replicas)]) for index in range(partitions)]
        settings = {name: str(value) for name, value in (configs or {}).items()}
        new_topic = NewTopic(topic, partitions, replica_assignment=assignment, config=settings)
        wait_for_all(self.site.admin.create_topics([new_topic], request_timeout=REQUEST_TIMEOUT_S))

        def is_known_everywhere() -> bool:
            cluster = self.site.cluster
            return all(cluster.metadata(node, [topic]).has_leaders(topic) for node in cluster.running_nodes())

        wait_until(f"{topic} has leaders", is_known_everywhere)

    def allow(self, kind: ResourceType, name: str, *operations: AclOperation) -> None:
        literal, allow = ResourcePatternType.LITERAL, AclPermissionType.ALLOW
        acls = [AclBinding(kind, name, literal, f"User:{APP_USER}", "*", each, allow) for each in operations]
        wait_for_all(self.site.admin.create_acls(acls, request_timeout=REQUEST_TIMEOUT_S))

    def revoke(self, kind: ResourceType, name: str, operation: AclOperation) -> None:
        wait_for_all(self.site.admin.delete_acls([acl_filter(kind, name, operation)]))

    def set_configs(self, resource: str | int, configs: Mapping[str, object]) -> None:
        """Changes the configs of a topic, or of the broker with this ID. `None` removes one."""
        entries = [
            ConfigEntry(name, "", incremental_operation=AlterConfigOpType.DELETE)
            if value is None
            else ConfigEntry(name, str(value), incremental_operation=AlterConfigOpType.SET)
            for name, value in configs.items()
        ]
        kind = ResourceType.BROKER if isinstance(resource, int) else ResourceType.TOPIC
        change = ConfigResource(kind, str(resource), incremental_configs=entries)
        wait_for_all(self.site.admin.incremental_alter_configs([change], request_timeout=REQUEST_TIMEOUT_S))

    def set_quota(self, client_id: str, name: str, value: float | None) -> None:
        """Sets a quota for a client ID of the user `app`. `None` removes it."""
        self._clients_with_quotas.append(client_id)
        with self.site.connect() as connection:
            protocol.set_quota(connection, APP_USER, client_id, name, value)

    def delete_records(self, topic: str, before: int, partition: int = 0) -> None:
        wait_for_all(self.site.admin.delete_records([TopicPartition(topic, partition, before)]))

    def logbus(self, *args: str) -> str:
        """Runs logbus, for a change that confluent-kafka cannot make. Never use it for a check."""
        return run(self.site.logbus, *args, *self.site.connection)

    # Clients

    def start(self, client: B) -> B:
        """Starts a client, and stops it when the incident has ended."""
        self._clients.append(client)
        client.start()
        return client

    def stop(self, clients: Sequence[Background]) -> None:
        for client in clients:
            client.stopping.set()
        for client in clients:
            client.stop()

    def client_config(self, client_id: str, configs: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Returns the configs for a client of confluent-kafka."""
        self.touch(client_id)
        return self.site.client_config() | {"client.id": client_id} | dict(configs or {})

    def writer(self, topic: str, rate: float = 5, size: int = 100, configs: Mapping[str, Any] | None = None) -> Writer:
        """Starts a producer with the client ID `TOPIC-writer`, unless `configs` has another."""
        client_id = (configs or {}).get("client.id", f"{topic}-writer")
        return self.start(Writer(self.client_config(client_id, configs), topic, rate, size))

    def reader(self, group: str, *topics: str, work_s: float = 0, configs: Mapping[str, Any] | None = None) -> Reader:
        """Starts a member of a group with the client ID `GROUP-reader`, unless `configs` has another."""
        if group not in self.groups:
            self.touch(group)
            self.groups.append(group)
            self.allow(ResourceType.GROUP, group, AclOperation.READ)
            # The ACL must reach the coordinator.
            time.sleep(1)

        client_id = (configs or {}).get("client.id", f"{group}-reader")
        return self.start(Reader(self.client_config(client_id, configs) | {"group.id": group}, topics, work_s))

    def write(self, topic: str, records: int, size: int = 100, keys: int = 100, age_s: float = 0) -> None:
        """Writes records that were created `age_s` ago, and waits until they are acknowledged."""
        errors: list[KafkaError] = []

        def report(error: KafkaError | None, _: Message) -> None:
            if error:
                errors.append(error)

        producer = Producer(self.client_config(f"{topic}-loader", {"batch.size": 100_000}))
        timestamp = int((time.time() - age_s) * 1000)
        for number in range(records):
            producer.produce(topic, b"x" * size, f"key-{number % keys}", timestamp=timestamp, on_delivery=report)
        if producer.flush(120) or errors:
            raise RuntimeError(f"cannot write to {topic}: {errors[:1] or 'timed out'}")

    # What clients can see

    def partitions(self, topic: str) -> dict[int, wire.PartitionState]:
        """Returns the leader, the replicas and the ISR of each partition, as the first running broker reports them."""
        return self.site.cluster.metadata(topics=[topic]).topics[topic]

    def start_offsets(self, topic: str) -> dict[int, int]:
        return self._list_offsets(topic, OffsetSpec.earliest())

    def end_offsets(self, topic: str) -> dict[int, int]:
        return self._list_offsets(topic, OffsetSpec.latest())

    def committed(self, group: str, topic: str) -> dict[int, int]:
        """Returns the committed offset of each partition that has one."""
        # librdkafka's admin client can crash while Kafka creates `__consumer_offsets`.
        with self.site.connect(self.site.cluster.running_nodes()[0].id) as connection:
            coordinator = protocol.find_coordinator(connection, group)
        if coordinator is None:
            return {}
        with self.site.connect(coordinator) as connection:
            return protocol.committed_offsets(connection, group).get(topic, {})

    def wait_for_commits(self, group: str, topic: str) -> None:
        """Waits until a group has shown its commit interval, as one in production has."""
        totals = {0}

        def has_committed_often() -> bool:
            totals.add(sum(self.committed(group, topic).values()))
            return len(totals) > 5

        wait_until("the group commits", has_committed_often)

    def lags(self, group: str, topic: str) -> dict[int, int]:
        committed = self.committed(group, topic)
        return {index: end - committed.get(index, 0) for index, end in self.end_offsets(topic).items()}

    def lag(self, group: str, topic: str) -> int:
        return sum(self.lags(group, topic).values())

    def is_catching_up(self, group: str, topic: str) -> bool:
        """Returns whether the lag is small, or clearly below what it was at an earlier call."""
        if not self.committed(group, topic):
            return False
        now, lag = time.monotonic(), self.lag(group, topic)
        samples = self._lags.setdefault(group, [])
        samples.append((now, lag))
        return lag < 20 or any(now - at > 5 and earlier - lag > 30 for at, earlier in samples)

    def record_age_s(self, topic: str, offset: int) -> float:
        """Returns the age of a record in partition 0, or 0 if it cannot be read."""
        config = self.client_config(f"{topic}-inspector", {"group.id": "unused", "enable.auto.commit": False})
        with closing(Consumer(config | self.site.client_config("admin"))) as consumer:
            consumer.assign([TopicPartition(topic, 0, offset)])
            message = consumer.poll(REQUEST_TIMEOUT_S)
            return time.time() - message.timestamp()[1] / 1000 if message and not message.error() else 0

    def snapshot(self) -> dict[str, object]:
        """Returns the replicas, configs, ACLs and quotas of the incident's resources, which a preview must not change."""
        admin = self.site.admin
        state: dict[str, object] = {}
        for topic in self.topics:
            state[f"replicas of {topic}"] = {index: each.replicas for index, each in self.partitions(topic).items()}
            [configs] = wait_for_all(admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic)]))
            state[f"configs of {topic}"] = {name: entry.value for name, entry in configs.items()}
            acls = admin.describe_acls(acl_filter(ResourceType.TOPIC, topic, AclOperation.ANY)).result()
            state[f"ACLs of {topic}"] = sorted(map(repr, acls))

        for group in self.groups:
            acls = admin.describe_acls(acl_filter(ResourceType.GROUP, group, AclOperation.ANY)).result()
            state[f"ACLs of group {group}"] = sorted(map(repr, acls))

        for client_id in self._clients_with_quotas:
            with self.site.connect() as connection:
                state[f"quotas of {client_id}"] = protocol.describe_quotas(connection, client_id)

        if all(client.stopping.is_set() for client in self._clients if isinstance(client, Reader)):
            for group in self.groups:
                state[f"offsets of {group}"] = [self.committed(group, topic) for topic in self.topics]
        return state

    def _list_offsets(self, topic: str, spec: OffsetSpec) -> dict[int, int]:
        # This also refreshes the client's metadata, which may lack new partitions.
        partitions = self.site.admin.list_topics(topic, timeout=REQUEST_TIMEOUT_S).topics[topic].partitions
        request = {TopicPartition(topic, index): spec for index in partitions}
        response = self.site.admin.list_offsets(request, request_timeout=REQUEST_TIMEOUT_S)
        return {partition.partition: future.result().offset for partition, future in response.items()}


def acl_filter(kind: ResourceType, name: str, operation: AclOperation) -> AclBindingFilter:
    principal = f"User:{APP_USER}"
    return AclBindingFilter(kind, name, ResourcePatternType.LITERAL, principal, "*", operation, AclPermissionType.ANY)


def wait_for_all(futures: Mapping[Any, Any]) -> Iterable[Any]:
    """Returns the results of an admin request, or raises its first error."""
    return [future.result() for future in futures.values()]
