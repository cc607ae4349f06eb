"""The deployments that bench/pairs.py compares: one node or three, with or without TLS."""

import enum
import os
from typing import Any

import brokers
import clusters

import machine

STORES = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "tests/data/fixtures/tls")
TLS = {
    "ssl.keystore.location": f"{STORES}/broker.p12",
    "ssl.keystore.password": "changeit",
    "ssl.key.password": "changeit",
    "ssl.keystore.type": "PKCS12",
    "ssl.enabled.protocols": "TLSv1.3",
    "ssl.cipher.suites": "TLS_AES_128_GCM_SHA256",
}
TRUST = {"ssl.truststore.location": f"{STORES}/ca.pem", "ssl.truststore.type": "PEM"}
USER, PASSWORD = "bench", "bench-secret"
LOGIN = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{USER}" password="{PASSWORD}"'
SASL = {
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "inter.broker.listener.name": "SASL_SSL",
    "listener.name.sasl_ssl.plain.sasl.jaas.config": f'{LOGIN} user_{USER}="{PASSWORD}";',
}
PROTOCOLS = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_SSL:SASL_SSL"
# Deletes the files of a run's topic at once, and not in the middle of a later run.
NO_DELAY = {"log.segment.delete.delay.ms": "100", "log.initial.task.delay.ms": "100"}
# At the default of five minutes, the sustained row would fill the disk first.
RETENTION = {"log.retention.check.interval.ms": "10000"}


class Deployment(enum.Enum):
    """Secured deployments keep a plaintext listener, through which the scripts manage topics."""

    ONE_NODE = "one node"
    ONE_NODE_TLS = "one node with TLS"
    NEW_NODE = "a new node for each run"
    THREE_NODES = "three nodes"
    THREE_NODES_SASL_SSL = "three nodes with SASL_SSL"

    @property
    def nodes(self) -> int:
        return clusters.NODES if self in (Deployment.THREE_NODES, Deployment.THREE_NODES_SASL_SSL) else 1


class Floor(brokers.Process):
    """Stands in for a broker in the rows that are compared with raw I/O."""

    def start(self, seconds: float = 0) -> float:
        return 0

    def create(self, topic: str, partitions: int = 1, **configs: object) -> None:
        pass

    def delete(self, topic: str) -> None:
        pass


class TlsLogbus(brokers.Logbus):
    """One node with a second listener, over TLS."""

    def prepare(self) -> None:
        self.client_address = f"127.0.0.1:{machine.free_port()}"
        self.settings |= TLS | {"listeners": f"PLAINTEXT://{self.address},SSL://{self.client_address}"}

    def command(self) -> list[str]:
        command: list[str] = super().command()
        at = command.index("--listener")
        return command[:at] + command[at + 2 :]


class TlsKafka(brokers.Kafka):
    """One node with a second listener, over TLS."""

    def prepare(self) -> None:
        self.client_address = f"127.0.0.1:{machine.free_port()}"
        self.settings |= TLS | {"listener.security.protocol.map": PROTOCOLS}
        super().prepare()
        with open(self.properties, encoding="utf-8") as file:
            lines = file.read().splitlines()
        with open(self.properties, "w", encoding="utf-8") as file:
            for line in lines:
                is_listeners = line.startswith(("listeners=", "advertised.listeners="))
                print(f"{line},SSL://{self.client_address}" if is_listeners else line, file=file)


def secure(cluster: clusters.Cluster) -> None:
    """Adds a SASL_SSL listener to each node, for clients and for replication."""
    for node in cluster.nodes:
        node.client_address = f"127.0.0.1:{machine.free_port()}"
        listeners = f"PLAINTEXT://{node.address},SASL_SSL://{node.client_address},CONTROLLER://{node.controller}"
        node.settings |= TLS | TRUST | SASL | {"listeners": listeners, "listener.security.protocol.map": PROTOCOLS}
    cluster.client_address = cluster.nodes[0].client_address
    protocol = {"security.protocol": "SASL_SSL", "sasl.mechanism": "PLAIN"}
    cluster.java_security = protocol | TRUST | {"sasl.jaas.config": f"{LOGIN};"}
    login = {"sasl.username": USER, "sasl.password": PASSWORD}
    cluster.librdkafka_security = protocol | login | {"ssl.ca.location": f"{STORES}/ca.pem"}


# The class for each contestant of a deployment. Three JVMs on a small machine always get the tuned configuration.
CLUSTERS = {"logbus": clusters.LogbusCluster, "kafka": clusters.KafkaCluster, "kafka-tuned": clusters.KafkaCluster}
CLASSES: dict[Deployment, dict[str, Any]] = {
    Deployment.ONE_NODE: {
        "logbus": brokers.Logbus,
        "kafka": brokers.Kafka,
        "kafka-tuned": brokers.KafkaTuned,
        "null": brokers.NullBroker,
        "floor": Floor,
    },
    Deployment.ONE_NODE_TLS: {"logbus": TlsLogbus, "kafka": TlsKafka},
    Deployment.NEW_NODE: {"logbus": brokers.Logbus, "kafka": brokers.Kafka, "kafka-tuned": brokers.KafkaTuned},
    Deployment.THREE_NODES: CLUSTERS,
    Deployment.THREE_NODES_SASL_SSL: CLUSTERS,
}


def kind(contestant: str) -> str:
    """Any contestant without a name of its own is the path of a logbus binary."""
    name = contestant.split(",")[0]
    return name if name in CLASSES[Deployment.ONE_NODE].keys() - {"logbus"} else "logbus"


def supports(deployment: Deployment, contestant: str) -> bool:
    return kind(contestant) in CLASSES[deployment]


def build(deployment: Deployment, contestant: str, tools: brokers.Tools, directory: str) -> brokers.Process:
    """Returns the broker or cluster. It starts when it is entered as a context."""
    name, *overrides = contestant.split(",")
    if kind(contestant) == "logbus":
        tools = brokers.Tools(name, tools.jars, tools.rdkafka, tools.group_commit)
    settings = NO_DELAY | RETENTION | dict(override.split("=", 1) for override in overrides)
    broker: brokers.Process = CLASSES[deployment][kind(contestant)](tools, directory, settings)
    if isinstance(broker, clusters.Cluster) and deployment is Deployment.THREE_NODES_SASL_SSL:
        secure(broker)
    return broker


def log_dirs(broker: brokers.Process) -> list[str]:
    return [node.data for node in broker.nodes] if isinstance(broker, clusters.Cluster) else [broker.data]
