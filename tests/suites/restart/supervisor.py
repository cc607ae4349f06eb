"""Restarts nodes when a hook requests it, and checks without logbus's tools that two are never down together."""

import shlex
import socket
import threading
import time
from pathlib import Path
from typing import Self

from tests.harness import Cluster, Node


def is_up(node: Node) -> bool:
    """Returns whether the node's process runs and listens."""
    process = node.process
    address = node.controller_address if node.configs.get("process.roles") == "controller" else node.address
    try:
        socket.create_connection(("127.0.0.1", int(address.split(":")[1])), timeout=30).close()
    except OSError:
        return False
    return process is not None and process.poll() is None


class Supervisor:
    """Plays the service manager. Like a real one, it does not keep restarts of different nodes apart."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.requests = cluster.home / "requests"
        self.requests.mkdir()
        self.restarted: list[int] = []
        self.problems: set[str] = set()
        self._stopping: set[int] = set()
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._done.set()
        self._thread.join()

    def instant_hook(self) -> str:
        """Returns a command that exits when the new process has been started, as `systemctl restart` does."""
        return f"{self.delayed_hook(0)}; while [ -e $ID.0.new ] || [ -e $ID.0.taken ]; do sleep 0.1; done"

    def delayed_hook(self, seconds: int) -> str:
        """Returns a command that exits at once, long before the node stops."""
        return f"cd {shlex.quote(str(self.requests))} && : >$ID.{seconds}.new"

    def _watch(self) -> None:
        while not self._done.wait(0.1):
            for request in self.requests.glob("*.new"):
                taken = request.rename(request.with_suffix(".taken"))
                threading.Thread(target=self._restart, args=[taken], daemon=True).start()
            down = [node.id for node in self.cluster.nodes.values() if node.id in self._stopping or not is_up(node)]
            if len(down) > 1:
                self.problems.add(f"nodes {down} were down together")

    def _restart(self, request: Path) -> None:
        node_id, delay = map(int, request.stem.split("."))
        time.sleep(delay)
        node = self.cluster.nodes[node_id]
        # Sampling alone could miss a short overlap.
        if down := [n.id for n in self.cluster.nodes.values() if n.id in self._stopping or not is_up(n)]:
            self.problems.add(f"node {node_id} was stopped while {down} were down")
        self._stopping.add(node_id)
        node.stop()
        self.restarted.append(node_id)
        node.start()
        self._stopping.remove(node_id)
        request.unlink()
