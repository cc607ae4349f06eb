"""The deployments that `pairs` compares: one node or three, with or without TLS."""

import contextlib
import enum

from benches.compare.support import brokers
from tests.harness import TLS, Server
from tests.harness.configs import KEY_STORE, TRUST_STORE, Security, login

BROKER_TLS = KEY_STORE | {"ssl.enabled.protocols": "TLSv1.3", "ssl.cipher.suites": "TLS_AES_128_GCM_SHA256"}
CA_FILE = str(TLS / "ca.pem")
USER = "bench"
SASL = {
    "sasl.enabled.mechanisms": "PLAIN",
    "sasl.mechanism.inter.broker.protocol": "PLAIN",
    "inter.broker.listener.name": "SASL_SSL",
    "listener.name.sasl_ssl.plain.sasl.jaas.config": f'{login(USER)} user_{USER}="{USER}";',
}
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


class TlsLogbus(brokers.Logbus):
    """One node with a second listener, over TLS."""

    listeners = ("SSL",)

    def prepare(self, cleanup: contextlib.ExitStack) -> list[Server]:
        self.configs = BROKER_TLS | self.configs
        nodes = super().prepare(cleanup)
        self.client_address = self.server.addresses["SSL"]
        return nodes


class TlsKafka(brokers.Kafka):
    """One node with a second listener, over TLS."""

    defaults = brokers.KAFKA_SHIPPED | BROKER_TLS

    def add_listeners(self) -> None:
        self.client_address = self.cluster.nodes[1].add_listener("SSL", "SSL")


class Secured(brokers.Formatted):
    """Nodes with a SASL_SSL listener, for clients and for replication."""

    def add_listeners(self) -> None:
        for node in self.cluster.brokers:
            node.configs |= BROKER_TLS | TRUST_STORE | SASL
            address = node.add_listener("SASL_SSL", "SASL_SSL")
            self.client_address = self.client_address or address
        security = Security([USER], tls=True)
        self.java_security, self.librdkafka_security = security.java_configs(USER), security.librdkafka_configs(USER)


class SecuredLogbusCluster(Secured, brokers.LogbusCluster):
    pass


class SecuredKafkaCluster(Secured, brokers.KafkaCluster):
    pass


REAL_BROKERS: dict[str, type[brokers.Broker]] = {
    "logbus": brokers.Logbus,
    "kafka": brokers.Kafka,
    "kafka-tuned": brokers.KafkaTuned,
}
# The class for each contestant of a deployment. Three JVMs on a small machine always get the tuned configuration.
CLASSES: dict[Deployment, dict[str, type[brokers.Broker]]] = {
    Deployment.ONE_NODE: REAL_BROKERS | {"null": brokers.NullBroker, "floor": brokers.Floor},
    Deployment.ONE_NODE_TLS: {"logbus": TlsLogbus, "kafka": TlsKafka},
    Deployment.NEW_NODE: REAL_BROKERS,
    Deployment.THREE_NODES: {
        "logbus": brokers.LogbusCluster,
        "kafka": brokers.KafkaCluster,
        "kafka-tuned": brokers.KafkaCluster,
        "floor": brokers.Floor,
    },
    Deployment.THREE_NODES_SASL_SSL: {
        "logbus": SecuredLogbusCluster,
        "kafka": SecuredKafkaCluster,
        "kafka-tuned": SecuredKafkaCluster,
    },
}


def kind(contestant: str) -> str:
    """Any contestant without a name of its own is the path of a logbus binary."""
    name = contestant.split(",")[0]
    return name if name in CLASSES[Deployment.ONE_NODE] else "logbus"


def supports(deployment: Deployment, contestant: str) -> bool:
    return kind(contestant) in CLASSES[deployment]


def build(deployment: Deployment, contestant: str, tools: brokers.Tools, directory: str) -> brokers.Broker:
    """Returns the broker or cluster. It starts when it is entered as a context."""
    name, *overrides = contestant.split(",")
    if kind(contestant) == "logbus":
        tools = brokers.Tools(name, tools.jars, tools.rdkafka, tools.group_commit)
    configs = NO_DELAY | RETENTION | dict(override.split("=", 1) for override in overrides)
    return CLASSES[deployment][kind(contestant)](tools, directory, configs)
