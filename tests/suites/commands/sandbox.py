"""Runs command lines from the docs as they are written, on a new cluster at the default addresses.

The program moves into its own network namespace, which has only loopback. No command can reach another server.
"""

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from tests.harness import LogbusCluster, isolate, run

from . import shell

MARK = "COMMANDS_SUITE_NAMESPACE"
BROKER, ADMIN = "127.0.0.1:9092", "127.0.0.1:8082"


class Sandbox(NamedTuple):
    directory: Path
    variables: dict[str, str]

    def run(self, line: str, *, has_terminal: bool, timeout_s: float) -> shell.Result:
        """Nothing is typed on the terminal."""
        command = ["bash", "-o", "pipefail", "-c", line]
        if has_terminal:
            return shell.run_on_terminal(command, self.directory, self.variables, None, timeout_s)
        # A new session has no /dev/tty. `timeout` kills its whole group, including itself.
        detached = ["setsid", "timeout", "--signal=KILL", str(timeout_s), *command]
        result = shell.run(detached, self.directory, self.variables)
        return result._replace(code=shell.HANGS) if result.code == -9 else result


def enter_namespace() -> None:
    """Starts this program again in a new network namespace, unless it runs in one."""
    if MARK not in os.environ:
        command = ["unshare", "--map-root-user", "--net", sys.executable, *sys.orig_argv[1:]]
        os.execvpe(command[0], command, os.environ | {MARK: "1"})
    run("ip", "link", "set", "lo", "up")


@contextmanager
def start(logbus: Path, broker: Path, nodes: int, setup: Sequence[str] = ()) -> Iterator[Sandbox]:
    """Runs the cluster and the lines of `setup` with `broker`, so that each `logbus` meets the same state."""
    cluster = LogbusCluster(broker, nodes, configs={"group.initial.rebalance.delay.ms": "0"})
    first = cluster.nodes[1]
    first.configs = {name: value.replace(first.address, BROKER) for name, value in first.configs.items()}
    first.address, first.configs["logbus.admin.listener"] = BROKER, ADMIN
    with cluster:
        home = cluster.home / "user"
        (home / "bin").mkdir(parents=True)
        isolate(home)
        sandbox = Sandbox(home, {"HOME": str(home), "PATH": f"{home}/bin:{os.environ['PATH']}"})
        (home / "bin/logbus").symlink_to(broker)
        for line in setup:
            result = sandbox.run(line, has_terminal=False, timeout_s=60)
            if result.code != 0:
                raise RuntimeError(f"{line} exited with {result.code}:\n{result.text}")
        (home / "bin/logbus").unlink()
        (home / "bin/logbus").symlink_to(logbus)
        yield sandbox
