"""The servers of a cluster: Kafka nodes and ZooKeeper."""

import signal
import socket
import subprocess
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from .configs import write_properties
from .errors import LaunchError
from .jars import Release
from .java import java
from .processes import Processes, free_port

START_TIMEOUT_S = 300
STOP_TIMEOUT_S = 120
# Verification of Kafka's classes takes a large part of a server's startup. The JVM warns about this option, so the
# tools do not get it.
NO_VERIFICATION = "-Xverify:none"


class Server:
    """A process with a directory and a port, which it keeps across restarts."""

    def __init__(self, name: str, home: Path, processes: Processes) -> None:
        self.name = name
        self.home = home / name
        self.home.mkdir(parents=True, exist_ok=True)
        self.data_dir = self.home / "data"
        self.config_file = self.home / "server.properties"
        self.log_file = self.home / "server.log"
        self.port = free_port()
        self.address = f"127.0.0.1:{self.port}"
        self.process: subprocess.Popen[bytes] | None = None
        # The words that precede the server's command, such as those of a profiler.
        self.wrapper: Sequence[str] = ()
        self._processes = processes

    @property
    def running(self) -> bool:
        """Whether the server was started and has not been stopped. `check_alive` notices a crash."""
        return self.process is not None

    @property
    def pid(self) -> int:
        if self.process is None:
            raise LaunchError(f"{self.name} is not running")
        return self.process.pid

    def start(self) -> None:
        """Starts the process. Does not wait."""
        raise NotImplementedError

    def check_ready(self) -> None:
        """Raises `OSError` unless the server is ready."""
        socket.create_connection(("127.0.0.1", self.port), timeout=5).close()

    def wait_until_ready(self, pause: float = 0.05) -> None:
        wait_for_servers(f"{self.name} to be ready", self.check_ready, [self], pause)

    def check_alive(self) -> None:
        if self.process is not None and self.process.poll() is not None:
            raise LaunchError(f"{self.name} exited with {self.process.returncode}. Its log ends:\n{self.log_tail()}")

    def crashes(self) -> list[str]:
        """Reports an exit that nothing asked for, and the panics in the log."""
        lines = self.log_file.read_text(errors="replace").splitlines() if self.log_file.exists() else []
        found = [f"{self.name}: {line.strip()}" for line in lines if "panicked at" in line]
        try:
            self.check_alive()
        except LaunchError as error:
            found.append(str(error))
        return found

    def log_tail(self) -> str:
        return "\n".join(self.log_file.read_text(errors="replace").splitlines()[-30:])

    def send_signal(self, number: signal.Signals) -> None:
        if self.process is not None:
            self.process.send_signal(number)

    def stop(self) -> None:
        """Shuts the server down cleanly, and waits until it has exited."""
        self._end(signal.SIGTERM)

    def kill(self) -> None:
        self._end(signal.SIGKILL)

    def _launch(self, command: Sequence[str]) -> None:
        if self.running:
            raise LaunchError(f"{self.name} is already running: stop it first")
        self.process = self._processes.start([*self.wrapper, *command], self.log_file)

    def _end(self, how: signal.Signals) -> None:
        if self.process is None:
            return
        self.process.send_signal(how)
        try:
            self.process.wait(STOP_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            raise LaunchError(
                f"{self.name} did not stop in {STOP_TIMEOUT_S} s. Its log ends:\n{self.log_tail()}"
            ) from None
        self.process = None


def wait_for_servers(what: str, check: Callable[[], None], servers: Sequence[Server], pause: float = 0.1) -> None:
    """Repeats `check` while it raises `OSError`. Fails at once if one of the servers exits."""
    deadline = time.monotonic() + START_TIMEOUT_S
    while True:
        for server in servers:
            server.check_alive()
        try:
            return check()
        except OSError as error:
            if time.monotonic() > deadline:
                logs = "".join(f"\n{server.name}:\n{server.log_tail()}" for server in servers if server.running)
                raise LaunchError(f"waited {START_TIMEOUT_S} s for {what}: {error}{logs}") from None
        time.sleep(pause)


class ZooKeeper(Server):
    def __init__(self, release: Release, home: Path, processes: Processes) -> None:
        super().__init__("zookeeper", home, processes)
        self.release = release

    def start(self) -> None:
        configs = {
            "dataDir": str(self.data_dir),
            "clientPort": str(self.port),
            "clientPortAddress": "127.0.0.1",
            "admin.enableServer": "false",
            "forceSync": "no",
            "preAllocSize": "1024",
            # A session timeout must be between 2 and 20 ticks.
            "tickTime": "1000",
        }
        write_properties(self.config_file, configs)
        jvm = java(self.release, self.release.class_path(), self.home, "WARN", "128m")
        self._launch([*jvm, NO_VERIFICATION, "org.apache.zookeeper.server.ZooKeeperServerMain", str(self.config_file)])


class Node(Server):
    """A broker, a controller or both. Changes to `configs` apply at the next start."""

    def __init__(
        self, node_id: int, release: Release, extra_jars: Sequence[str], home: Path, processes: Processes
    ) -> None:
        super().__init__(f"node-{node_id}", home, processes)
        self.id = node_id
        self.controller_port = free_port()
        self.controller_address = f"127.0.0.1:{self.controller_port}"
        self.admin_address = ""
        self.configs: dict[str, str] = {}
        self.release = release
        self.logbus: str | None = None
        self.jvm: Sequence[str] = ()
        self.log_level = "WARN"
        self._extra_jars = extra_jars

    def start(self, release: str | None = None, logbus: str | Path | None = None) -> None:
        """Starts the given Kafka release or logbus binary, or else the software that ran last. Does not wait."""
        if release is not None:
            self.release, self.logbus = Release(release), None
        if logbus is not None:
            self.logbus = str(logbus)
        self.write_config()
        if self.logbus is not None:
            self._launch([self.logbus, "broker", "--config", str(self.config_file)])
        else:
            self._launch([*self._java(), "kafka.Kafka", str(self.config_file)])

    def write_config(self) -> None:
        write_properties(self.config_file, self.configs)

    def add_listener(self, name: str, protocol: str) -> str:
        """Adds a listener to a broker's configs, and returns its address."""
        address = f"127.0.0.1:{free_port()}"
        self.configs["listeners"] += f",{name}://{address}"
        self.configs["advertised.listeners"] += f",{name}://{address}"
        self.configs["listener.security.protocol.map"] += f",{name}:{protocol}"
        return address

    def storage_tool(self) -> list[str]:
        return [self.logbus, "kafka-storage"] if self.logbus else [*self._java(), "kafka.tools.StorageTool"]

    def _java(self) -> list[str]:
        if self.jvm:
            return list(self.jvm)
        class_path = self.release.class_path(self._extra_jars)
        return [*java(self.release, class_path, self.home, self.log_level, "400m"), NO_VERIFICATION]

    def denials(self, user: str) -> list[str]:
        """Returns the lines in which Kafka's authorizer has logged that it denied a request of `user`."""
        lines = self.log_file.read_text(errors="replace").splitlines()
        return [line for line in lines if f"Principal = User:{user} is Denied" in line]
