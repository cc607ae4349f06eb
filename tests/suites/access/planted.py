"""Plants resources with unique markers through the Kafka protocol, and detects changes to them."""

import base64
import json
import secrets
from collections.abc import Mapping, Sequence
from concurrent.futures import Future
from contextlib import closing
from dataclasses import dataclass, field
from typing import Any

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    AclBindingFilter,
    AclOperation,
    AclPermissionType,
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewTopic,
    OffsetSpec,
    ResourcePatternType,
    ResourceType,
)

from tests.harness import wait_until
from tests.suites.access.plans import Authorizer

SCHEMAS, SUBJECT = "_schemas", "payments-value"
# Only `alice` has ACLs on the first topic. The second has none.
GUARDED, UNGUARDED = "the topic with ACLs", "the topic without ACLs"
RECORD_OF_GUARDED, SCHEMA = f"a record of {GUARDED}", "the schema"
SECRETS = ("a password", "the dynamic password", "a token's HMAC", "a bearer token")
RECORDS = (RECORD_OF_GUARDED, f"a record of {UNGUARDED}")
NAMES = (f"the name of {GUARDED}", f"the name of {UNGUARDED}", "the group's name")
TIMEOUT = 60
QUIET = {"log_level": 0, "reconnect.backoff.max.ms": 200, "retry.backoff.ms": 50}
ANY: Any = None
ALL_ACLS = AclBindingFilter(
    ResourceType.ANY, ANY, ResourcePatternType.ANY, ANY, ANY, AclOperation.ANY, AclPermissionType.ANY
)


def unique(prefix: str) -> str:
    return f"{prefix}{secrets.token_hex(6)}"


@dataclass
class Markers:
    """The planted texts, each with a description of what it reveals."""

    labels: dict[str, str] = field(default_factory=dict)

    def new(self, prefix: str, label: str) -> str:
        text = unique(prefix)
        self.labels[text] = label
        return text

    def found_in(self, data: bytes, known: str = "") -> set[str]:
        """Ignores the markers in `known`, because a response may repeat its request."""
        return {
            label
            for text, label in self.labels.items()
            if text not in known and (text.encode() in data or base64.b64encode(text.encode())[:-4] in data)
        }


@dataclass(frozen=True)
class Resources:
    topics: dict[str, str]
    records: dict[str, str]
    group: str
    # The principal of an ACL on a topic that does not exist.
    principal: str
    # A name for the topics and users that an outsider creates.
    fresh: str

    @staticmethod
    def new(markers: Markers) -> Resources:
        topics = {role: markers.new("topic", f"the name of {role}") for role in (GUARDED, UNGUARDED)}
        records = {role: markers.new("record", f"a record of {role}") for role in topics}
        group, principal = markers.new("group", "the group's name"), markers.new("principal", "an ACL")
        return Resources(topics, records, group, principal, unique("fresh"))


def results(futures: Mapping[Any, Future[Any]]) -> list[Any]:
    return [future.result(TIMEOUT) for future in futures.values()]


def admin_client(configs: dict[str, Any]) -> AdminClient:
    admin = AdminClient(configs | QUIET)
    # This fetches an OAUTHBEARER token.
    admin.poll(0)
    return admin


def allow(kind: ResourceType, name: str, user: str, operation: AclOperation) -> AclBinding:
    return AclBinding(kind, name, ResourcePatternType.LITERAL, f"User:{user}", "*", operation, AclPermissionType.ALLOW)


def set_config(admin: AdminClient, kind: ResourceType, name: str, key: str, value: str) -> None:
    entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
    results(admin.incremental_alter_configs([ConfigResource(kind, name, incremental_configs=[entry])]))


def commit(admin: AdminClient, group: str, topics: list[str], offset: int) -> None:
    request = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, offset) for topic in topics])
    for partition in results(admin.alter_consumer_group_offsets([request]))[0].topic_partitions:
        if partition.error:
            raise KafkaException(partition.error)


def produce(configs: dict[str, Any], records: Sequence[tuple[str, str, str | None]]) -> None:
    """Writes each topic, key and value to partition 0."""
    errors: list[KafkaError | None] = []
    producer = Producer(configs | QUIET | {"linger.ms": 0, "message.timeout.ms": TIMEOUT * 1000})
    for topic, key, value in records:
        producer.produce(topic, value, key, partition=0, on_delivery=lambda error, _: errors.append(error))
    producer.flush()
    if error := next(filter(None, errors), None):
        raise KafkaException(error)


def read(configs: dict[str, Any], topic: str) -> bytes:
    """Returns the values in partition 0."""
    options = {"group.id": "reader", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 10}
    values = []
    with closing(Consumer(configs | QUIET | options)) as consumer:
        consumer.assign([TopicPartition(topic, 0, 0)])
        while (record := consumer.poll(TIMEOUT)) is not None:
            error = record.error()
            if error is None:
                values.append(record.value() or b"")
            elif error.code() == KafkaError._PARTITION_EOF:
                return b"\n".join(values)
            elif error.code() != KafkaError.GROUP_AUTHORIZATION_FAILED:
                raise KafkaException(error)
    raise TimeoutError(f"the consumer did not reach the end of {topic}")


def create_topics(admin: AdminClient, topics: list[NewTopic]) -> None:
    def have_leaders() -> bool:
        known = admin.list_topics(timeout=TIMEOUT).topics
        return all(topic.topic in known and known[topic.topic].partitions[0].leader >= 0 for topic in topics)

    results(admin.create_topics(topics))
    wait_until("the topics have leaders", have_leaders, pause=0.05)


def plant_once(configs: dict[str, Any], nodes: int, authorizer: Authorizer, schema_marker: str, password: str) -> None:
    """Plants a schema in Confluent's record format, and a password in a dynamic config."""
    admin = admin_client(configs)
    if SCHEMAS not in admin.list_topics(timeout=TIMEOUT).topics:
        create_topics(admin, [NewTopic(SCHEMAS, 1, nodes, config={"cleanup.policy": "compact"})])

    schema = json.dumps({"type": "record", "name": schema_marker, "fields": []})
    key = {"keytype": "SCHEMA", "subject": SUBJECT, "version": 1, "magic": 1}
    value = {"subject": SUBJECT, "version": 1, "id": 1000, "schema": schema, "deleted": False}
    produce(configs, [(SCHEMAS, json.dumps(key), json.dumps(value))])

    login = f'org.apache.kafka.common.security.plain.PlainLoginModule required user_later="{password}";'
    set_config(admin, ResourceType.BROKER, "1", "listener.name.later.plain.sasl.jaas.config", login)

    # With allow.everyone.if.no.acl.found, she needs no ACLs, and they would close these resources to the outsiders.
    if authorizer == Authorizer.STRICT:
        describe_cluster = allow(ResourceType.BROKER, "kafka-cluster", "alice", AclOperation.DESCRIBE)
        read_schemas = allow(ResourceType.TOPIC, SCHEMAS, "alice", AclOperation.READ)
        results(admin.create_acls([describe_cluster, read_schemas]))


def plant(configs: dict[str, Any], nodes: int, has_authorizer: bool, resources: Resources) -> None:
    admin = admin_client(configs)
    topics = list(resources.topics.values())
    create_topics(admin, [NewTopic(topic, 1, nodes) for topic in topics])
    produce(configs, [(topic, "key", resources.records[role]) for role, topic in resources.topics.items()] * 2)

    def has_committed() -> bool:
        try:
            commit(admin, resources.group, topics, 2)
        except KafkaException, TimeoutError:
            # The coordinator is still loading.
            return False
        return True

    wait_until("the group has offsets", has_committed)
    set_config(admin, ResourceType.BROKER, "1", "log.retention.ms", "999000000")
    if has_authorizer:
        guard = allow(ResourceType.TOPIC, resources.topics[GUARDED], "alice", AclOperation.READ)
        unrelated = allow(ResourceType.TOPIC, "elsewhere", resources.principal, AclOperation.READ)
        results(admin.create_acls([guard, unrelated]))


def snapshot(configs: dict[str, Any], has_authorizer: bool, resources: Resources) -> dict[str, object]:
    """Returns the state of the resources. Each key names the change that alters its value."""
    admin = admin_client(configs)
    known = admin.list_topics(timeout=TIMEOUT).topics

    def config(kind: ResourceType, name: str, key: str) -> str:
        return results(admin.describe_configs([ConfigResource(kind, name)]))[0][key].value

    def end(topic: str) -> int:
        return results(admin.list_offsets({TopicPartition(topic, 0): OffsetSpec.latest()}))[0].offset

    offsets = results(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(resources.group)]))[0]
    committed = {partition.topic: partition.offset for partition in offsets.topic_partitions}
    scram_users: Any = admin.describe_user_scram_credentials()
    state: dict[str, object] = {
        "create a topic": resources.fresh in known,
        "change a broker config": config(ResourceType.BROKER, "1", "log.retention.ms"),
        "change a SCRAM user": sorted(scram_users.result(TIMEOUT)),
        "change the schemas": end(SCHEMAS),
    }
    if has_authorizer:
        state["change an ACL"] = sorted(map(str, admin.describe_acls(ALL_ACLS).result(TIMEOUT)))

    for role, topic in resources.topics.items():
        state[f"delete {role}"] = topic in known
        if topic in known:
            state[f"add partitions to {role}"] = len(known[topic].partitions)
            state[f"change a config of {role}"] = config_override(admin, topic)
            state[f"write to {role}"] = end(topic)
            state[f"change the group's offset for {role}"] = committed.get(topic)
    return state


def config_override(admin: AdminClient, topic: str) -> str | None:
    entry = results(admin.describe_configs([ConfigResource(ResourceType.TOPIC, topic)]))[0]["retention.ms"]
    dynamic_topic_config = 1
    return entry.value if entry.source == dynamic_topic_config else None


def changes(before: Mapping[str, object], after: Mapping[str, object]) -> set[str]:
    return {change for change in before.keys() & after.keys() if before[change] != after[change]}
