"""Runs a Java and a librdkafka client on the remote listeners, and checks their progress."""

import subprocess
import time
from pathlib import Path

from tests.harness import create_topic, holds_within
from tests.harness.paths import PYTHON
from tests.harness.programs import java_program
from tests.suites.networks.testbed import Testbed

HERE = Path(__file__).parent
PARTITIONS = 3
# The clients have their default backoffs and timeouts.
PROGRESS_SECONDS = 60


class Clients:
    def __init__(self, testbed: Testbed) -> None:
        self._testbed = testbed
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        cluster = testbed.cluster
        self._start("java", java_program(HERE / "EchoClient.java"), cluster.site.java_configs())
        self._start("librdkafka", [str(PYTHON), str(HERE / "echo_client.py")], cluster.site.librdkafka_configs())

    def require_progress(self) -> None:
        began = time.monotonic()
        # The first of these rounds may have begun earlier.
        targets = {name: self._rounds(name) + 2 for name in self._processes}

        def stalled() -> list[str]:
            return [name for name, target in targets.items() if self._rounds(name) < target]

        assert holds_within(lambda: not stalled(), PROGRESS_SECONDS), f"these clients are stalled: {stalled()}"
        self._testbed.log(f"both clients have produced, consumed and committed in {time.monotonic() - began:.1f} s")

    def _start(self, name: str, program: list[str], configs: dict[str, str]) -> None:
        cluster = self._testbed.cluster
        address = cluster.brokers[0].address
        create_topic(self._testbed.logbus, address, name, PARTITIONS, {"min.insync.replicas": 2}, replicas=3)
        command = [*program, name, str(PARTITIONS), f"bootstrap.servers={cluster.remote_bootstrap}"]
        command += [f"{key}={value}" for key, value in configs.items()]
        self._processes[name] = cluster.processes.start(command, self._log_file(name))

    def _log_file(self, name: str) -> Path:
        return self._testbed.cluster.home / f"{name}.log"

    def _rounds(self, name: str) -> int:
        code = self._processes[name].poll()
        output = self._log_file(name).read_text()
        assert code is None, f"the {name} client exited with {code}:\n{output[-1500:]}"
        return output.count("completed round")
