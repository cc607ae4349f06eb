"""Runs a cluster, and applies the commands on stdin to it."""

import math
import os
import random
import subprocess
import sys
from typing import Any

from ..errors import LaunchError
from ..waits import WaitError, wait_until
from .availability import create_probe_topic, seconds_until_writable
from .cluster import IsolatedCluster
from .setting import Setting

COMMANDS = """\
  ready                     wait until all brokers are in sync
  status                    print the active controller, and the counts of packets and DNS queries
  writes                    print the time until acks=all writes succeed; use it once before the first fault
  stop N, kill N, vanish N  end node N cleanly, with SIGKILL, or together with its host
  start N, move N           start it again, with the same address or with a new one (needs dns=MS)
  forget                    make the firewall forget all connections
  dns MS                    change the duration of a lookup
  ! COMMAND                 run a shell command, such as `! $LOGBUS health $REMOTE`; $DIRECT bypasses the setting
N is an ID, `controller`, `other` for a node that is not the active controller, or `last` for the previous N."""
MAX_WAIT_SECONDS = 120


class Prompt:
    def __init__(self, cluster: IsolatedCluster, tools: str) -> None:
        self._cluster = cluster
        self._tools = tools
        self._node = cluster.nodes[1]
        self._has_topic = False

    def execute(self, line: str) -> None:
        cluster = self._cluster
        site = cluster.site
        match line.split():
            case []:
                pass
            case ["!", *_]:
                self._run_shell(line.strip().removeprefix("!"))
            case ["ready"]:
                wait_until("all brokers are in sync", cluster.is_in_sync, MAX_WAIT_SECONDS)
                print("all brokers are in sync")
            case ["status"]:
                print(site.counts())
                print(f"the active controller is {cluster.active_controller().name}")
            case ["writes"]:
                self._measure_writes()
            case ["forget"] if site.router:
                site.router.forget_connections()
            case ["dns", milliseconds] if site.name_server:
                site.name_server.lookup_ms = int(milliseconds)
            case ["stop" | "kill" | "vanish" | "start" as action, name]:
                self._change_node(action, name)
            case ["move", name] if site.name_server:
                self._change_node("move", name)
            case _:
                print(f"this command is unknown, or needs another setting:\n{COMMANDS}")

    def _change_node(self, action: str, name: str) -> None:
        self._select(name)
        node = self._node
        if action == "stop":
            node.stop()
        elif action == "kill":
            node.kill()
        elif action == "vanish":
            self._cluster.vanish(node)
        elif node.running:
            raise LaunchError(f"{node.name} is already running")
        else:
            self._cluster.bring_back(node, has_new_address=action == "move")
        print(f"{action} {node.name}")

    def _select(self, name: str) -> None:
        if name == "controller":
            self._node = self._cluster.active_controller()
        elif name == "other":
            controller = self._cluster.active_controller()
            self._node = random.choice([node for node in self._cluster.running_nodes() if node is not controller])
        elif name.isdecimal() and int(name) in self._cluster.nodes:
            self._node = self._cluster.nodes[int(name)]
        elif name != "last":
            raise ValueError(f"there is no node {name}")

    def _measure_writes(self) -> None:
        brokers = self._cluster.running_ids()
        if not self._has_topic:
            create_probe_topic(self._tools, brokers[0])
            self._has_topic = True
        seconds = seconds_until_writable(brokers, MAX_WAIT_SECONDS)
        print("writes still fail" if math.isinf(seconds) else f"writes succeed after {seconds:.2f} s")

    def _run_shell(self, command: str) -> None:
        variables = {
            "LOGBUS": self._tools,
            "REMOTE": " ".join(self._cluster.remote_connection()),
            "DIRECT": " ".join(self._cluster.connection()),
        }
        subprocess.call(command, shell=True, env=os.environ | variables, cwd=self._cluster.home)


def serve(setting: Setting, tools: str, options: dict[str, Any]) -> None:
    """Does not wait for the nodes, so that a cluster that never becomes ready can be inspected too."""
    cluster = IsolatedCluster(setting, **options)
    try:
        cluster.launch()
        print(f"The nodes are starting with the setting {setting}. Their files are in {cluster.home}", flush=True)
        if sys.stdin.isatty():
            print(COMMANDS)
        prompt = Prompt(cluster, tools)
        for line in sys.stdin:
            try:
                prompt.execute(line)
            except (RuntimeError, WaitError, LookupError, ValueError) as error:
                print(f"`{line.strip()}` failed: {error}")
            sys.stdout.flush()
    finally:
        cluster.close()
