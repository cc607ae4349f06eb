"""Child processes that cannot outlive the test, and ports for them."""

import os
import random
import signal
import socket
import subprocess
from collections.abc import Mapping, Sequence
from pathlib import Path

# No test may request credentials from the instance metadata service of the machine that runs it.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

# Below Linux's ephemeral range, so that no outgoing connection takes the port of a stopped server.
PORTS = range(20000, 32000)
# A port looks free until its server listens. Holding its UDP twin keeps every test process from choosing it again.
_claims: dict[int, socket.socket] = {}


def free_port(udp: bool = False) -> int:
    """Returns a free TCP port on loopback. With `udp`, the UDP port with this number is free too."""
    while True:
        port = random.SystemRandom().choice(PORTS)
        if port in _claims:
            continue
        claim = socket.socket(type=socket.SOCK_DGRAM)
        try:
            claim.bind(("127.0.0.1", port))
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            claim.close()
            continue
        _claims[port] = claim
        if udp:
            claim.close()
        return port


def free_address() -> str:
    return f"127.0.0.1:{free_port()}"


class Processes:
    """A process group whose leader kills the group when its stdin closes, which also happens if Python is killed."""

    def __init__(self) -> None:
        self._leader = subprocess.Popen(["sh", "-c", "read _; kill -KILL 0"], stdin=subprocess.PIPE, process_group=0)
        self._children: list[subprocess.Popen[bytes]] = []

    def start(self, command: Sequence[str], log: Path, env: Mapping[str, str] | None = None) -> subprocess.Popen[bytes]:
        """Starts `command`, and appends its stdout and stderr to `log`."""
        with open(log, "ab") as output:
            child = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=output, env=env, process_group=self._leader.pid
            )
        self._children.append(child)
        return child

    def close(self) -> None:
        """Kills all processes, and waits until they have exited."""
        for child in self._children:
            child.send_signal(signal.SIGKILL)
        for child in self._children:
            child.wait()
        if self._leader.returncode is None:
            self._leader.communicate()
