"""Populates a cluster, and puts back what a command has changed."""

import time

from confluent_kafka import admin as ca

from tests.harness import Cluster
from tests.suites.versions.oracle import Oracle, Record, results

from .deletions import SECOND_TEAM
from .state import BROKER, GROUP, SECRET, Inspector, Key, State

TOPICS = {"orders": [[1, 2], [2, 3]], "table": [[3, 1], [1, 2]], "spare": [[2, 1], [3, 2]], "recent": [[1, 3], [3, 1]]}
SECOND_TEAMS_TOPICS = {f"{SECOND_TEAM}.carts": [[2, 3], [1, 2]]}
# Most records of `recent` are older than its retention, so a longer one keeps them and the undo of that deletes them.
TOPIC_CONFIGS = {
    "orders": {"retention.ms": "-1"},
    "table": {"cleanup.policy": "compact"},
    "recent": {"retention.ms": "3600000"},
}
GROUPS = {"billing": ("orders", [4, 6]), "audit": ("table", [2])}
# No command uses this number, so a new password shows as a change.
ITERATIONS = 5000
CONFIGS = {
    "log.dirs": "{home}/data,{home}/data2",
    "auto.leader.rebalance.enable": "false",
    "delegation.token.secret.key": "test",
    "transaction.max.timeout.ms": "86400000",
    "replica.fetch.wait.max.ms": "50",
    "replica.fetch.backoff.ms": "50",
    "broker.session.timeout.ms": "60000",
    "controller.quorum.fetch.timeout.ms": "30000",
    "super.users": "User:admin;User:ANONYMOUS",
    # A shorter retention must not delete records while a later command runs.
    "log.retention.check.interval.ms": "86400000",
    "log.initial.task.delay.ms": "86400000",
}


class Fixtures:
    def __init__(self, cluster: Cluster) -> None:
        self._oracle, self.inspector = Oracle(cluster), Inspector(cluster)
        self.planted: dict[str, list[Record]] = {}
        self._add_missing({})
        self._original = self.inspector.state()

    def restore(self, state: State) -> State:
        """Reverts the differences from the fixtures, except those that later commands should meet."""
        keys = [key for key in state.keys() | self._original.keys() if state.get(key) != self._original.get(key)]
        topics = {key.name for key in keys if key.kind in ("partitions", "replicas", "start", "end")}
        topics |= {key.name for key in keys if key.kind == "config" and key.detail[0] not in (BROKER, GROUP)}
        topics = {name for name in topics if Key("partitions", name) in state and not name.startswith("__")}
        groups = {key.name for key in keys if key.kind == "offset"} - GROUPS.keys()
        self._oracle.delete_groups(list(groups))
        self._oracle.delete_topics(list(topics - {"payments"}))
        for key in (key for key in keys if key.kind == "quota"):
            entity, name = key.detail
            self.inspector.set_quota(entity, name, self._original.get(key))
        for key in (key for key in keys if key.kind == "credential" and key not in self._original):
            # A new password for it would not show as a change.
            deletion = ca.UserScramCredentialDeletion(key.name, ca.ScramMechanism(key.detail))
            results(self._oracle.admin.alter_user_scram_credentials([deletion]))
        for key in (key for key in keys if state.get(key) == SECRET and key.detail[0] == BROKER):
            # Nor would a new secret.
            self.inspector.delete_broker_config(key.name, key.detail[1])
        for key in (key for key in keys if key.kind == "config" and key.detail == (BROKER, "log.retention.ms")):
            # Records that have already expired would hide a later deletion.
            self.inspector.delete_broker_config(key.name, key.detail[1])
        self._add_missing(self.inspector.state() if topics else state)
        return self.inspector.state()

    def add_credential(self, user: str, mechanism: int) -> None:
        credential = ca.ScramCredentialInfo(ca.ScramMechanism(mechanism), ITERATIONS)
        change = ca.UserScramCredentialUpsertion(user, credential, b"old")
        results(self._oracle.admin.alter_user_scram_credentials([change]))

    def add_topics(self, names: list[str]) -> None:
        """Creates topics with a record from an hour ago."""
        for name in names:
            self._oracle.create_topic(name, [[1, 2]])
            self._oracle.produce(name, [Record(0, "key", "{}", int(time.time() - 3600) * 1000)])

    def reassign(self, topic: str, replicas: list[int]) -> None:
        self._oracle.reassign(topic, replicas)

    def follower(self) -> int:
        """Returns a voter that does not lead the quorum."""
        leader, voters = self._oracle.quorum()
        return max(set(voters) - {leader})

    def _add_topic(self, topic: str, replicas: list[list[int]]) -> None:
        wanted = ca.NewTopic(topic, 2, replica_assignment=replicas, config=TOPIC_CONFIGS.get(topic, {}))
        results(self._oracle.admin.create_topics([wanted]))
        self.inspector.state()
        if topic == "spare":
            return

        # Compaction would delete half of the records of each topic that is not compacted yet.
        keys = 20 if topic == "table" else 10
        now_ms = int(time.time() * 1000)
        self.planted[topic] = [Record(n % 2, f"key-{n % keys}", "{}", now_ms - (20 - n) * 600_000) for n in range(20)]
        self._oracle.produce(topic, self.planted[topic])

    def _add_missing(self, state: State) -> None:
        if Key("partitions", "payments") not in state:
            self._oracle.create_topic("payments", [[1]])
            self._producer = self._oracle.open_transaction("payer", "payments", [Record(0, None, "pending")])
        for topic, replicas in (TOPICS | SECOND_TEAMS_TOPICS).items():
            if Key("partitions", topic) not in state:
                self._add_topic(topic, replicas)
        for group, (topic, offsets) in GROUPS.items():
            if [state.get(Key("offset", group, (topic, index))) for index in range(len(offsets))] != offsets:
                self._oracle.commit(group, topic, offsets)
        for mechanism in (ca.ScramMechanism.SCRAM_SHA_256, ca.ScramMechanism.SCRAM_SHA_512):
            if state.get(Key("credential", "carol", mechanism.value)) != ITERATIONS:
                self.add_credential("carol", mechanism.value)
        if not any(key.kind == "acl" and key.name == "User:carol" for key in state):
            self._oracle.allow("carol", "TOPIC", "orders", "READ")
        if state.get(Key("credential", SECOND_TEAM, ca.ScramMechanism.SCRAM_SHA_512.value)) != ITERATIONS:
            self.add_credential(SECOND_TEAM, ca.ScramMechanism.SCRAM_SHA_512.value)
        if not any(key.kind == "acl" and key.name == f"User:{SECOND_TEAM}" for key in state):
            self._oracle.allow(SECOND_TEAM, "TOPIC", f"{SECOND_TEAM}.", "WRITE", "PREFIXED")
        if not state:
            self.inspector.set_quota([("user", "carol")], "producer_byte_rate", 500_000_000)
