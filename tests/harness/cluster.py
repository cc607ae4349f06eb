"""Configures, starts and cleans up a cluster."""

import base64
import shutil
import signal
import subprocess
import tempfile
import uuid
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from . import wire
from .configs import CHEAP_BROKER, SUPER_USER, Security, internal_topic_configs, write_properties
from .errors import LaunchError
from .jars import LATEST_RELEASE, Release
from .java import java, tool_class
from .node import START_TIMEOUT_S, Node, Server, ZooKeeper, wait_for_servers
from .processes import Processes, free_address

# The option with which a tool takes client properties, if it is not `--command-config`.
CLIENT_CONFIG_OPTIONS = {"kafka-console-consumer": "--consumer.config", "kafka-console-producer": "--producer.config"}
OFFLINE_TOOLS = ("kafka-dump-log", "kafka-storage")


class Cluster:
    """A cluster whose brokers have the IDs 1 to `nodes`. Entering it starts it, and leaving it kills it.

    logbus          The nodes run this binary, and not `release`.
    zookeeper       By default, a release before 3.9 runs with ZooKeeper.
    controllers     The number of dedicated controllers, whose IDs follow the brokers'. With 0, every broker is one.
    dynamic_quorum  Uses a dynamic quorum (KIP-853) instead of `controller.quorum.voters`.
    users           Turns on SASL PLAIN and an authorizer. `admin` is the super user, and the others have no ACLs.
    tls             Turns on TLS for clients, brokers and controllers.
    listener        The name of the listener for clients and replication.
    admin           Turns on the admin listener of logbus nodes, at their `admin_address`.
    cheap           Uses few threads and small internal topics. Otherwise the software's defaults apply.
    configs         Override the broker configs. `{id}` and `{home}` in a value become the node's ID and directory.
    jvm             The command line of Apache Kafka's nodes up to the main class, instead of that of a small JVM.
    format_args     Go to `kafka-storage format`.
    home            Has the files. The default is a temporary directory that is removed at the end.
    """

    def __init__(
        self,
        release: str = LATEST_RELEASE,
        nodes: int = 3,
        *,
        logbus: str | Path | None = None,
        zookeeper: bool | None = None,
        controllers: int = 0,
        dynamic_quorum: bool = False,
        users: Sequence[str] | None = None,
        tls: bool = False,
        listener: str = "CLIENTS",
        admin: bool = False,
        cheap: bool = True,
        configs: Mapping[str, str] | None = None,
        jvm: Sequence[str] = (),
        extra_jars: Sequence[str] = (),
        cluster_id: str | None = None,
        format_args: Sequence[str] = (),
        home: str | Path | None = None,
    ) -> None:
        self.release = Release(release)
        if zookeeper is None:
            zookeeper = logbus is None and not self.release.at_least("3.9")
        if zookeeper and self.release.at_least("4.0"):
            raise LaunchError(f"Kafka {release} cannot run with ZooKeeper: use a release before 4.0")
        if logbus is None and not jvm:
            self.release.class_path(extra_jars)
        self.users = [] if users is None else list(dict.fromkeys([SUPER_USER, *users]))
        self.security = Security(self.users, tls)
        # The first byte is fixed, because a tool would take an ID that starts with `-` for an option.
        self._cluster_id = cluster_id or base64.urlsafe_b64encode(b"L" + uuid.uuid4().bytes[1:]).decode().rstrip("=")
        self._listener, self._dynamic_quorum, self._format_args = listener, dynamic_quorum, format_args
        self._temporary = home is None
        self.home = Path(home or tempfile.mkdtemp(prefix="logbus-" if logbus else f"kafka-{release}-")).resolve()
        self.home.mkdir(parents=True, exist_ok=True)
        self.processes = Processes()
        self.zookeeper = ZooKeeper(self.release, self.home, self.processes) if zookeeper else None
        self.nodes = self._create_nodes(nodes + controllers, extra_jars)
        self.brokers = [node for node in self.nodes.values() if node.id <= nodes]
        dedicated = [node for node in self.nodes.values() if node.id > nodes]
        self.controllers = [] if zookeeper else dedicated or self.brokers
        for node in self.nodes.values():
            node.logbus, node.jvm = None if logbus is None else str(logbus), jvm
            node.admin_address = free_address() if admin else ""
            node.configs = (CHEAP_BROKER if cheap else {}) | internal_topic_configs(nodes) | self._node_configs(node)
            for name, value in (configs or {}).items():
                node.configs[name] = value.replace("{id}", str(node.id)).replace("{home}", str(node.home))
        for user in self.users or [SUPER_USER]:
            write_properties(self.client_file(user), self.security.java_configs(user))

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
        self.launch()
        self.wait_until_ready()

    def launch(self) -> None:
        """Starts the cluster for the first time. Does not wait for the nodes."""
        if self.zookeeper is not None:
            self.zookeeper.start()
            self.zookeeper.wait_until_ready()
        else:
            self.format()
        for node in self.nodes.values():
            node.start()

    def format(self, *nodes: Node) -> None:
        """Formats the directories of these nodes, or of all, with the software that each is set to run."""
        formatters = []
        for node in nodes or self.nodes.values():
            node.write_config()
            command = [*node.storage_tool(), "format", "-t", self._cluster_id, "-c", str(node.config_file)]
            command += [*self._quorum_args(node), *self._format_args]
            formatters.append((node, self.processes.start(command, node.log_file)))
        for node, formatter in formatters:
            if formatter.wait(START_TIMEOUT_S) != 0:
                raise LaunchError(f"cannot format {node.data_dir}:\n{node.log_tail()}")

    def start_empty(self, node: Node) -> None:
        """Starts a stopped node on a newly formatted directory. Does not wait."""
        shutil.rmtree(node.data_dir)
        self.format(node)
        node.start()

    def stop(self) -> None:
        """Shuts all nodes down at once. Kills those that keep waiting for the quorum, which stops with them."""
        for node in self.nodes.values():
            node.send_signal(signal.SIGTERM)
        for node in self.nodes.values():
            try:
                node.stop()
            except LaunchError:
                node.kill()

    def close(self) -> None:
        self.processes.close()
        if self._temporary:
            shutil.rmtree(self.home, ignore_errors=True)

    def wait_until_ready(self) -> None:
        """Waits until every running broker serves clients, and lists exactly the running brokers as live."""

        def check() -> None:
            running = {node.id for node in self.running_nodes()}
            for node in self.running_nodes():
                metadata = self.metadata(node, topics=[])
                if metadata.brokers != running or metadata.controller not in running:
                    raise ConnectionError(f"{node.name} reports {metadata}")

        servers: list[Server] = [*self.nodes.values(), *([self.zookeeper] if self.zookeeper else [])]
        wait_for_servers("the brokers to be ready", check, servers)

    def running_nodes(self) -> list[Node]:
        """Returns the running brokers."""
        return [node for node in self.brokers if node.running]

    def crashes(self) -> list[str]:
        return [crash for node in self.nodes.values() for crash in node.crashes()]

    def metadata(self, node: Node | None = None, topics: Sequence[str] | None = None) -> wire.Metadata:
        """Returns a broker's view of the cluster. In KRaft mode, its `controller` is a random broker."""
        address, user = (node or self.running_nodes()[0]).address, SUPER_USER if self.users else None
        with wire.connect(address, timeout=5, user=user, tls=self.security.tls) as connection:
            return wire.metadata(connection, topics)

    @property
    def bootstrap(self) -> str:
        """The addresses of all brokers, including stopped ones."""
        return ",".join(node.address for node in self.brokers)

    def client_file(self, user: str = SUPER_USER) -> Path:
        """Returns the path of a properties file for Java clients and logbus."""
        return self.home / f"{user}.properties"

    def connection(self, user: str = SUPER_USER, through: Node | None = None) -> list[str]:
        """Returns the options with which logbus and Kafka's admin tools connect."""
        bootstrap = through.address if through else self.bootstrap
        return ["--bootstrap-server", bootstrap, "--command-config", str(self.client_file(user))]

    def librdkafka_config(self, user: str = SUPER_USER) -> dict[str, str]:
        """Returns the configs for confluent-kafka and for kcat's `-X`."""
        return {"bootstrap.servers": self.bootstrap} | self.security.librdkafka_configs(user)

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

    def _create_nodes(self, count: int, extra_jars: Sequence[str]) -> dict[int, Node]:
        return {n: Node(n, self.release, extra_jars, self.home, self.processes) for n in range(1, count + 1)}

    def _node_configs(self, node: Node) -> dict[str, str]:
        clients, protocol = f"{self._listener}://{node.address}", self.security.protocol
        configs = self.security.broker_configs(self._listener, self.zookeeper is not None) | {
            "log.dirs": str(node.data_dir),
            "listeners": clients,
            "inter.broker.listener.name": self._listener,
            "listener.security.protocol.map": f"{self._listener}:{protocol}",
            # Always set, because otherwise all nodes that run logbus would share one port.
            "logbus.admin.listener": node.admin_address,
        }
        if node in self.brokers:
            configs["advertised.listeners"] = clients
        if self.zookeeper is not None:
            return configs | {
                "broker.id": str(node.id),
                "zookeeper.connect": self.zookeeper.address,
                "zookeeper.connection.timeout.ms": "60000",
            }
        roles = {"broker": clients} if node in self.brokers else {}
        if node in self.controllers:
            roles["controller"] = f"CONTROLLER://{node.controller_address}"
        if self._dynamic_quorum:
            configs["controller.quorum.bootstrap.servers"] = ",".join(n.controller_address for n in self.controllers)
        else:
            configs["controller.quorum.voters"] = ",".join(f"{n.id}@{n.controller_address}" for n in self.controllers)
        return configs | {
            "node.id": str(node.id),
            "process.roles": ",".join(roles),
            "listeners": ",".join(roles.values()),
            "listener.security.protocol.map": f"{self._listener}:{protocol},CONTROLLER:{protocol}",
            "controller.listener.names": "CONTROLLER",
        }

    def _quorum_args(self, node: Node) -> list[str]:
        if not self._dynamic_quorum:
            return []
        if node not in self.controllers:
            return ["--no-initial-controllers"]
        if len(self.controllers) == 1:
            return ["--standalone"]
        # The directory IDs are fixed, so that two clusters describe their quorums alike.
        voters = (f"{n.id}@{n.controller_address}:{n.id:A>21}w" for n in self.controllers)
        return ["--initial-controllers", ",".join(voters)]


class LogbusCluster(Cluster):
    """A cluster that runs logbus, with the options of `Cluster`. `tool` still runs Apache Kafka's tools."""

    def __init__(self, logbus: str | Path, nodes: int = 3, **options: Any) -> None:
        super().__init__(nodes=nodes, logbus=logbus, **options)
        self.logbus = str(logbus)
