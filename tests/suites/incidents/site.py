"""The cluster on which incidents happen."""

import socket
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any, Self

from confluent_kafka.admin import AdminClient

from tests.harness import SUPER_USER, Cluster, FaultProxy, Node, free_port, wait_until, wire
from tests.harness.configs import write_properties
from tests.harness.small_disk import SmallDisk
from tests.suites.incidents import protocol

APP_USER = "app"
DISK_BYTES = 1 << 30

CONFIGS = {
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "auto.create.topics.enable": "false",
    # The controller's log is on another disk, so that a disk incident harms only the broker.
    "metadata.log.dir": "{home}/metadata",
}
# These make the brokers act sooner than by default. The manual lists them.
SHORT_TIMERS = {
    "replica.lag.time.max.ms": "10000",
    "log.retention.check.interval.ms": "2000",
    "log.initial.task.delay.ms": "1000",
    "log.cleaner.backoff.ms": "2000",
    "log.segment.delete.delay.ms": "1000",
}


class Site:
    """Three combined nodes with SASL, ACLs and a replication listener. `broker` is `logbus` or `kafka`."""

    def __init__(self, logbus: str, broker: str, home: Path, configs: Mapping[str, str]) -> None:
        self.logbus = logbus
        self.broker = broker
        self.cluster = Cluster(
            logbus=logbus if broker == "logbus" else None,
            users=[APP_USER],
            configs=CONFIGS | SHORT_TIMERS | dict(configs),
            home=home,
        )
        # The followers of a broker fetch through its proxy.
        self.replication_proxies: dict[int, FaultProxy] = {}
        self.disks: dict[int, SmallDisk] = {}
        # The incident that each topic, group and client ID belongs to.
        self.owners: dict[str, str] = {}
        self.command_config = self.cluster.home / "operator.properties"
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            stack.callback(self.cluster.close)
            for node in self.cluster.brokers:
                self.disks[node.id] = stack.enter_context(SmallDisk(node.data_dir, DISK_BYTES))
                self.replication_proxies[node.id] = stack.enter_context(add_replication_listener(node))

            write_properties(self.command_config, self.cluster.security.java_configs(SUPER_USER))
            self.cluster.start()
            self.admin = self._connect_admin()
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        del self.admin
        self._stack.close()

    @property
    def connection(self) -> list[str]:
        """The options with which the operator runs logbus."""
        return ["-b", self.cluster.bootstrap, "--command-config", str(self.command_config)]

    def client_config(self, user: str = APP_USER) -> dict[str, Any]:
        return {**self.cluster.librdkafka_config(user), "log_level": 0}

    def connect(self, broker: int = 1, user: str = SUPER_USER, timeout: float = 30) -> socket.socket:
        """Opens a connection for the functions of `protocol`."""
        return wire.connect(self.cluster.nodes[broker].address, timeout, user=user)

    def restart(self, broker: int) -> None:
        """Restarts a broker with its current `configs`, and waits until it is in sync and leads its partitions."""
        self.cluster.nodes[broker].stop()
        self.cluster.nodes[broker].start()
        self.settle()

    def advertise(self, broker: int, address: str) -> None:
        """Restarts a broker with this address for clients, unless it already has it."""
        configs = self.cluster.nodes[broker].configs
        clients, replication = configs["advertised.listeners"].split(",")
        if clients != f"CLIENTS://{address}":
            configs["advertised.listeners"] = f"CLIENTS://{address},{replication}"
            self.restart(broker)

    def settle(self) -> None:
        """Waits until all replicas are in sync, and the preferred ones lead."""
        self.cluster.wait_until_ready()
        wait_until("all replicas are in sync", lambda: all(len(p.isr) == len(p.replicas) for p in self._partitions()))

        def has_preferred_leaders() -> bool:
            if all(partition.leader == partition.replicas[0] for partition in self._partitions()):
                return True
            # An admin client could send the request to a broker that is not at its address.
            with suppress(OSError), self.connect(self.cluster.running_nodes()[0].id) as connection:
                protocol.elect_preferred_leaders(connection)
            return False

        wait_until("the preferred replicas lead", has_preferred_leaders, pause=0.5)

    def reconnect_admin(self) -> None:
        """Replaces `admin`, which may know wrong addresses after an incident."""
        self.admin = self._connect_admin()

    def _connect_admin(self) -> AdminClient:
        return AdminClient(self.client_config(SUPER_USER) | {"client.id": "suite"})

    def _partitions(self) -> list[wire.PartitionState]:
        return [state for topic in self.cluster.metadata().topics.values() for state in topic.values()]


def add_replication_listener(node: Node) -> FaultProxy:
    """Gives a broker a replication listener, and returns the proxy whose address it advertises for that."""
    port = free_port()
    proxy = FaultProxy(port)
    configs = node.configs
    configs["listeners"] += f",REPLICATION://127.0.0.1:{port}"
    configs["advertised.listeners"] += f",REPLICATION://{proxy.address}"
    configs["listener.security.protocol.map"] += ",REPLICATION:SASL_PLAINTEXT"
    configs["inter.broker.listener.name"] = "REPLICATION"
    configs["listener.name.replication.plain.sasl.jaas.config"] = configs[
        "listener.name.clients.plain.sasl.jaas.config"
    ]
    return proxy
