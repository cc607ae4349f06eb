"""The broker and client configs of a cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from .paths import TLS

SUPER_USER = "admin"
STANDARD_AUTHORIZER = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"

# For a fast start on a small machine.
CHEAP_BROKER = {
    "num.network.threads": "2",
    "num.io.threads": "4",
    "background.threads": "2",
    "num.recovery.threads.per.data.dir": "1",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    "group.coordinator.threads": "1",
    "group.initial.rebalance.delay.ms": "0",
    "log.cleaner.dedupe.buffer.size": "4194304",
    "log.index.size.max.bytes": "1048576",
    "initial.broker.registration.timeout.ms": "300000",
}
# Apache Kafka's default: records are acknowledged before they are on disk.
UNSYNCED_BROKER = {"log.flush.interval.messages": str(2**63 - 1)}
KEY_STORE = {
    "ssl.keystore.location": f"{TLS}/broker.p12",
    "ssl.keystore.type": "PKCS12",
    "ssl.keystore.password": "changeit",
}
TRUST_STORE = {"ssl.truststore.location": f"{TLS}/trust.jks", "ssl.truststore.password": "changeit"}


def write_properties(path: Path, properties: Mapping[str, object]) -> None:
    path.write_text("".join(f"{name}={value}\n" for name, value in properties.items()))


def login(user: str) -> str:
    return f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{user}" password="{user}"'


def internal_topic_configs(brokers: int) -> dict[str, str]:
    """Returns the replication of the internal topics that so many brokers allow."""
    factor = min(brokers, 3)
    logs = ("transaction.state.log", "share.coordinator.state.topic")
    configs = {f"{topic}.replication.factor": str(factor) for topic in ("offsets.topic", *logs)}
    return configs | {f"{topic}.min.isr": str(factor // 2 + 1 if factor > 2 else 1) for topic in logs}


@dataclass(frozen=True)
class Security:
    """SASL PLAIN with an authorizer if there are users, and TLS. Each password is the user's name."""

    users: Sequence[str]
    tls: bool

    @property
    def protocol(self) -> str:
        return ("SASL_" if self.users else "") + ("SSL" if self.tls else "PLAINTEXT")

    def broker_configs(self, listener: str, zookeeper: bool) -> dict[str, str]:
        configs = KEY_STORE | TRUST_STORE if self.tls else {}
        if not self.users:
            return configs
        jaas = login(SUPER_USER) + "".join(f' user_{user}="{user}"' for user in self.users) + ";"
        configs |= {
            "sasl.enabled.mechanisms": "PLAIN",
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            f"listener.name.{listener.lower()}.plain.sasl.jaas.config": jaas,
            "super.users": f"User:{SUPER_USER}",
        }
        if zookeeper:
            return configs | {"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer"}
        return configs | {
            "authorizer.class.name": STANDARD_AUTHORIZER,
            "sasl.mechanism.controller.protocol": "PLAIN",
            "listener.name.controller.plain.sasl.jaas.config": jaas,
        }

    def java_configs(self, user: str) -> dict[str, str]:
        configs = {"security.protocol": self.protocol} | (TRUST_STORE if self.tls else {})
        if self.users:
            configs |= {"sasl.mechanism": "PLAIN", "sasl.jaas.config": f"{login(user)};"}
        return configs

    def librdkafka_configs(self, user: str) -> dict[str, str]:
        configs = {"security.protocol": self.protocol} if self.users or self.tls else {}
        if self.tls:
            configs["ssl.ca.location"] = f"{TLS}/ca.pem"
        if self.users:
            configs |= {"sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": user}
        return configs
