"""Runs the commands of docs/upgrading.md as they are written. A script stands in for ssh and the Debian package."""

import os
import re
import shlex
import subprocess
import tempfile
from pathlib import Path

from tests.harness import ROOT, LogbusCluster, Node
from tests.suites.restart.supervisor import Supervisor

PAGE = ROOT / "docs/upgrading.md"
# All nodes have the same host, so the script finds its node by the ID in its environment.
FAKE_SSH = """#!/bin/sh
set -e
[ "$*" = "127.0.0.1 sudo apt install ./logbus_VERSION_amd64.deb" ] || {{ echo "unexpected: ssh $*" >&2; exit 255; }}
ln -sfn {binary} {home}/node-$ID/logbus
{restart}
"""


def restart_commands() -> list[str]:
    """Returns the page's command for all nodes, and then its command for the controllers that 0.8.0 leaves out."""
    commands = re.findall(r"^logbus brokers restart .*$", PAGE.read_text(), re.MULTILINE)
    assert len(commands) == 2, f"{PAGE} must have one restart for all nodes and one for controllers: {commands}"
    return commands


def leaves_out_controllers(tools: str) -> bool:
    """Returns whether `brokers restart --all` of this binary restarts only the brokers."""
    version = subprocess.run([tools, "--version"], capture_output=True, text=True, check=True).stdout
    return "0.8.0" in version.split()


def steps_from(version: str) -> str:
    """Returns the page's section on the upgrade from a version, on one line."""
    section = PAGE.read_text().partition(f"\n## From {version} to ")[2].partition("\n## ")[0]
    return " ".join(section.split())


def install(cluster: LogbusCluster, binary: str) -> None:
    """Gives each node a link to the binary, which the page's commands replace. Call it before the cluster starts."""
    for node in cluster.nodes.values():
        link = node.home / "logbus"
        link.symlink_to(binary)
        node.logbus = str(link)


def running_binary(node: Node) -> str:
    return os.readlink(f"/proc/{node.pid}/exe")


def run_command(cluster: LogbusCluster, command: str, tools: str, binary: str) -> None:
    """Runs a command in which `logbus` is `tools`, and the package has `binary`. Two nodes may never be down."""
    with tempfile.TemporaryDirectory(dir=cluster.home) as programs, Supervisor(cluster) as supervisor:
        Path(programs, "logbus").symlink_to(tools)
        ssh = Path(programs, "ssh")
        home = shlex.quote(str(cluster.home))
        ssh.write_text(FAKE_SSH.format(binary=shlex.quote(binary), home=home, restart=supervisor.instant_hook()))
        ssh.chmod(0o755)

        path = f"{programs}:{os.environ['PATH']}"
        environment = {**os.environ, "PATH": path, "LOGBUS_BOOTSTRAP_SERVER": cluster.bootstrap}
        subprocess.run(["sh", "-c", command], env=environment, stdin=subprocess.DEVNULL, check=True)

    supervisor.requests.rmdir()
    assert not supervisor.problems, supervisor.problems
