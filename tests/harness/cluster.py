"""Configures, starts and cleans up a cluster."""

import base64
import shutil
import socket
import subprocess
import tempfile
import time
import uuid
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Self

from . import probe
from .errors import LaunchError
from .jars import Release
from .java import java, tool_class
from .node import NO_VERIFICATION, Node, Server, ZooKeeper, write_properties
from .processes import Processes

SUPER_USER = "admin"
START_TIMEOUT_S = 300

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
    # Otherwise all nodes that run logbus would share one port.
    "logbus.admin.listener": "",
}

# The option with which a tool takes client properties, if it is not `--command-config`.
CLIENT_CONFIG_OPTIONS = {"kafka-console-consumer": "--consumer.config", "kafka-console-producer": "--producer.config"}
OFFLINE_TOOLS = ("kafka-dump-log", "kafka-storage")


def login(user: str) -> str:
    return f'org.apache.kafka.common.security.plain.PlainLoginModule required username="{user}" password="{user}"'


class Cluster:
    """A cluster whose nodes have the IDs 1 to `nodes`. Entering it starts it, and leaving it kills it.

    `users` turns on SASL PLAIN and an authorizer. `configs` override the launcher's broker configs, and `{id}` and
    `{home}` in a value become the node's ID and directory. `format_args` go to `kafka-storage format`. The files are in
    `home`, or else in a temporary directory that is removed at the end.
    """

    def __init__(
        self,
        release: str,
        nodes: int = 3,
        *,
        zookeeper: bool | None = None,
        users: Sequence[str] | None = None,
        configs: Mapping[str, str] | None = None,
        extra_jars: Sequence[str] = (),
        format_args: Sequence[str] = (),
        home: Path | None = None,
    ) -> None:
        self.release = Release(release)
        if zookeeper is None:
            zookeeper = not self.release.at_least("3.9")
        if zookeeper and self.release.at_least("4.0"):
            raise LaunchError(f"Kafka {release} cannot run with ZooKeeper: use a release before 4.0")
        self.release.class_path(extra_jars)
        self.users = [] if users is None else list(dict.fromkeys([SUPER_USER, *users]))
        self._temporary = home is None
        self.home = Path(tempfile.mkdtemp(prefix=f"kafka-{release}-")) if home is None else home.resolve()
        self.home.mkdir(parents=True, exist_ok=True)
        self._format_args = format_args
        self.processes = Processes()
        self.zookeeper = ZooKeeper(self.release, self.home, self.processes) if zookeeper else None
        self.nodes = {n: Node(n, self.release, extra_jars, self.home, self.processes) for n in range(1, nodes + 1)}
        for node in self.nodes.values():
            node.configs = (
                CHEAP_BROKER | self._replication_configs() | self._mode_configs(node) | self._security_configs()
            )
            for name, value in (configs or {}).items():
                node.configs[name] = value.replace("{id}", str(node.id)).replace("{home}", str(node.home))
        for user in self.users or [SUPER_USER]:
            write_properties(self.client_file(user), self._client_properties(user))

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        """Starts the cluster for the first time, and waits until it is ready."""
        if self.zookeeper is not None:
            self.zookeeper.start()
            address = ("127.0.0.1", self.zookeeper.port)
            self._wait("ZooKeeper to listen", lambda: socket.create_connection(address, timeout=5).close())
        else:
            self._format()
        for node in self.nodes.values():
            node.start()
        self.wait_until_ready()

    def close(self) -> None:
        self.processes.close()
        if self._temporary:
            shutil.rmtree(self.home, ignore_errors=True)

    def wait_until_ready(self) -> None:
        """Waits until every running node serves clients, and lists exactly the running nodes as live brokers."""

        def check() -> None:
            running = {node.id for node in self.running_nodes()}
            for node in self.running_nodes():
                metadata = self.metadata(node)
                if metadata.brokers != running or metadata.controller not in running:
                    raise ConnectionError(f"{node.name} reports {metadata}")

        self._wait("the brokers to be ready", check)

    def running_nodes(self) -> list[Node]:
        return [node for node in self.nodes.values() if node.running]

    def metadata(self, node: Node | None = None) -> probe.Metadata:
        """Returns a broker's view of the cluster. In KRaft mode, its `controller` is a random broker."""
        return probe.metadata((node or self.running_nodes()[0]).port, SUPER_USER if self.users else None)

    @property
    def bootstrap(self) -> str:
        """The addresses of all nodes, including stopped ones."""
        return ",".join(node.address for node in self.nodes.values())

    def client_file(self, user: str = SUPER_USER) -> Path:
        """Returns the path of a properties file for Java clients and logbus."""
        return self.home / f"{user}.properties"

    def connection(self, user: str = SUPER_USER, through: Node | None = None) -> list[str]:
        """Returns the options with which logbus and Kafka's admin tools connect."""
        bootstrap = through.address if through else self.bootstrap
        return ["--bootstrap-server", bootstrap, "--command-config", str(self.client_file(user))]

    def librdkafka_config(self, user: str = SUPER_USER) -> dict[str, str]:
        """Returns the configs for confluent-kafka and for kcat's `-X`."""
        config = {"bootstrap.servers": self.bootstrap}
        if self.users:
            config |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
            config |= {"sasl.username": user, "sasl.password": user}
        return config

    def tool(
        self,
        name: str,
        *args: str,
        user: str = SUPER_USER,
        release: str | None = None,
        stdin: str = "",
        check: bool = True,
    ) -> subprocess.CompletedProcess[str]:
        """Runs one of Kafka's own tools, from `release` or else from the release that the cluster started with.

        A name such as `kafka-topics` gets the connection options. A class name gets only `args`.
        """
        chosen = Release(release) if release else self.release
        command = [*java(chosen, chosen.class_path(), self.home, "WARN", "256m"), tool_class(chosen, name)]
        if "." not in name and name not in OFFLINE_TOOLS:
            option = CLIENT_CONFIG_OPTIONS.get(name, "--command-config")
            command += ["--bootstrap-server", self.bootstrap, option, str(self.client_file(user))]
        done = subprocess.run(
            [*command, *args], input=stdin, capture_output=True, text=True, timeout=START_TIMEOUT_S, check=False
        )
        if check and done.returncode != 0:
            raise LaunchError(f"{name} {' '.join(args)} exited with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done

    def _wait(self, what: str, check: Callable[[], None]) -> None:
        """Repeats `check` while it raises `OSError`."""
        deadline = time.monotonic() + START_TIMEOUT_S
        servers: list[Server] = [*self.nodes.values(), *([self.zookeeper] if self.zookeeper else [])]
        while True:
            for server in servers:
                server.check_alive()
            try:
                return check()
            except OSError as error:
                if time.monotonic() > deadline:
                    logs = "".join(f"\n{server.name}:\n{server.log_tail()}" for server in servers if server.running)
                    raise LaunchError(f"waited {START_TIMEOUT_S} s for {what}: {error}{logs}") from None
            time.sleep(0.2)

    def _format(self) -> None:
        # The first byte is fixed, because a tool would take an ID that starts with `-` for an option.
        cluster_id = base64.urlsafe_b64encode(b"L" + uuid.uuid4().bytes[1:]).decode().rstrip("=")
        formatters = []
        for node in self.nodes.values():
            node.write_config()
            command = [*node.java(), NO_VERIFICATION, tool_class(self.release, "kafka-storage"), "format"]
            command += ["-t", cluster_id, "-c", str(node.config_file), *self._format_args]
            formatters.append((node, self.processes.start(command, node.log_file)))
        for node, formatter in formatters:
            if formatter.wait(START_TIMEOUT_S) != 0:
                raise LaunchError(f"cannot format {node.data_dir}:\n{node.log_tail()}")

    def _replication_configs(self) -> dict[str, str]:
        factor = min(len(self.nodes), 3)
        logs = ("transaction.state.log", "share.coordinator.state.topic")
        configs = {f"{topic}.replication.factor": str(factor) for topic in ("offsets.topic", *logs)}
        return configs | {f"{topic}.min.isr": str(factor // 2 + 1 if factor > 2 else 1) for topic in logs}

    def _mode_configs(self, node: Node) -> dict[str, str]:
        protocol = "SASL_PLAINTEXT" if self.users else "PLAINTEXT"
        configs = {
            "log.dirs": str(node.data_dir),
            "listeners": f"CLIENTS://{node.address}",
            "advertised.listeners": f"CLIENTS://{node.address}",
            "inter.broker.listener.name": "CLIENTS",
            "listener.security.protocol.map": f"CLIENTS:{protocol}",
        }
        if self.zookeeper is not None:
            return configs | {
                "broker.id": str(node.id),
                "zookeeper.connect": self.zookeeper.address,
                "zookeeper.connection.timeout.ms": "60000",
            }
        return configs | {
            "node.id": str(node.id),
            "process.roles": "broker,controller",
            "listeners": f"CLIENTS://{node.address},CONTROLLER://{node.controller_address}",
            "listener.security.protocol.map": f"CLIENTS:{protocol},CONTROLLER:{protocol}",
            "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{n.id}@{n.controller_address}" for n in self.nodes.values()),
            "initial.broker.registration.timeout.ms": str(START_TIMEOUT_S * 1000),
        }

    def _security_configs(self) -> dict[str, str]:
        if not self.users:
            return {}
        jaas = login(SUPER_USER) + "".join(f' user_{user}="{user}"' for user in self.users) + ";"
        configs = {
            "sasl.enabled.mechanisms": "PLAIN",
            "sasl.mechanism.inter.broker.protocol": "PLAIN",
            "listener.name.clients.plain.sasl.jaas.config": jaas,
            "super.users": f"User:{SUPER_USER}",
        }
        if self.zookeeper is not None:
            return configs | {"authorizer.class.name": "kafka.security.authorizer.AclAuthorizer"}
        return configs | {
            "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "sasl.mechanism.controller.protocol": "PLAIN",
            "listener.name.controller.plain.sasl.jaas.config": jaas,
        }

    def _client_properties(self, user: str) -> dict[str, str]:
        if not self.users:
            return {"security.protocol": "PLAINTEXT"}
        return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": f"{login(user)};"}
