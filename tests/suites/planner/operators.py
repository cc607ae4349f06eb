"""The people and the daemon that act on the cluster in `executions.py`. Each has a state directory of their own."""

import os
import signal
import subprocess
import time
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from tests.harness import AdminDaemon, Cluster, rest, wait_until

COMMAND_TIMEOUT_S = 150


@dataclass
class Run:
    """A command that reassigns replicas, and goes on while the history takes further steps."""

    words: str
    process: subprocess.Popen[bytes]
    log: Path
    is_reaped: bool = False

    def output(self) -> str:
        return self.log.read_text(errors="replace")

    def is_running(self) -> bool:
        return self.process.poll() is None

    def has_started_moves(self) -> bool:
        return "to undo:" in self.output() or "resuming" in self.output()

    def wait_until_decided(self) -> bool:
        """Waits until the command has started its first moves or has exited. Returns whether it has started any."""
        wait_until(
            f"`{self.words}` starts or exits",
            lambda: not self.is_running() or self.has_started_moves(),
            COMMAND_TIMEOUT_S,
            0.02,
        )
        return self.has_started_moves()

    def end(self, how: signal.Signals) -> None:
        self.process.send_signal(how)
        self.process.wait(COMMAND_TIMEOUT_S)


@dataclass
class Operator:
    """A user on a machine of their own."""

    name: str
    logbus: str
    cluster: Cluster
    runs: list[Run] = field(default_factory=list)

    def _command(self, words: str) -> tuple[list[str], dict[str, str]]:
        bootstrap = ",".join(node.address for node in self.cluster.running_nodes())
        environment = {"USER": self.name, "XDG_STATE_HOME": str(self.cluster.home / self.name)}
        return [self.logbus, *words.split(), "-b", bootstrap], os.environ | environment

    def run(self, words: str) -> subprocess.CompletedProcess[str]:
        command, environment = self._command(words)
        return subprocess.run(
            command, env=environment, capture_output=True, text=True, check=False, timeout=COMMAND_TIMEOUT_S
        )

    def start(self, words: str) -> Run:
        command, environment = self._command(words)
        log = self.cluster.home / f"{self.name}-{time.monotonic_ns()}.log"
        with log.open("wb") as output:
            process = subprocess.Popen(
                command,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                # A shell ignores SIGINT in background jobs, and their children inherit that.
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),  # noqa: PLW1509
            )
        self.runs.append(Run(words, process, log))
        return self.runs[-1]


class Console:
    """The web console of an admin daemon."""

    def __init__(self, daemon: AdminDaemon) -> None:
        self.daemon = daemon
        self.outputs = ""

    def _post(self, step: str, body: object) -> tuple[int, Any]:
        return rest.request(self.daemon.address, f"/api/clusters/test/actions/{step}", body)

    def act(self, action: dict[str, object]) -> bool:
        """Previews and confirms an action. Returns whether the console reports success."""
        status, preview = self._post("preview", action)
        if status != 200 or not preview["token"]:
            return False
        status, result = self._post("run", {"token": preview["token"]})
        self.outputs += str(result)
        return status == 200

    def restart(self, how: signal.Signals) -> None:
        if how == signal.SIGKILL:
            self.daemon.kill()
        else:
            self.daemon.stop()
        self.daemon.start()
        self.daemon.wait_until_ready()
