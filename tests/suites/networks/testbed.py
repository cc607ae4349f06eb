"""The cluster of one case, and the checks that the cases share."""

import contextlib
import time
from collections.abc import Callable
from pathlib import Path

from tests.harness import Node, isolate, wait_until
from tests.harness.isolated.availability import RESUME_SECONDS, create_probe_topic, seconds_until_writable
from tests.harness.isolated.cluster import IsolatedCluster
from tests.harness.isolated.setting import Setting

START_SECONDS = 60
# A JVM gets this much longer to start.
JVM_SECONDS = 120


class Testbed:
    def __init__(self, name: str, cluster: IsolatedCluster, logbus: str) -> None:
        self.cluster = cluster
        self.logbus = logbus
        self._name = name
        self._began = time.monotonic()

    def log(self, text: str) -> None:
        print(f"{self._name}: {time.monotonic() - self._began:5.1f}s  {text}", flush=True)

    def start(self) -> None:
        self.cluster.launch()
        self.require_in_sync("the start", START_SECONDS)
        create_probe_topic(self.logbus, 1)
        self.require_writes("the topic was created")

    def other_node(self) -> Node:
        """Returns a node that is not the active controller."""
        controller = self.cluster.active_controller()
        return next(node for node in self.cluster.brokers if node is not controller)

    def require_writes(self, after: str) -> None:
        # It waits beyond the limit, so that a failure shows the length of the pause.
        max_wait = 3 * RESUME_SECONDS
        seconds = seconds_until_writable(self.cluster.running_ids(), max_wait)
        assert seconds <= max_wait, f"writes still fail {max_wait} s after {after}"
        assert seconds <= RESUME_SECONDS, f"writes paused for {seconds:.1f} s after {after} (limit: {RESUME_SECONDS} s)"
        self.log(f"writes succeed {seconds:.1f} s after {after}")

    def require_in_sync(self, after: str, seconds: float = RESUME_SECONDS) -> None:
        if self.cluster.nodes[1].logbus is None:
            seconds += JVM_SECONDS
        began = time.monotonic()
        wait_until(f"all brokers are in sync after {after}", self.cluster.is_in_sync, seconds)
        self.log(f"all brokers are in sync {time.monotonic() - began:.1f} s after {after}")

    def bring_back(self, node: Node, has_new_address: bool = False) -> None:
        self.cluster.bring_back(node, has_new_address)
        self.require_in_sync(f"{node.name} returned")
        self.require_writes("that")


Steps = Callable[[Testbed], None]


def play(name: str, steps: Steps, setting: Setting, logbus: str, on_kafka: bool, home: Path) -> str | None:
    """Runs a case, and returns its failure, if any."""
    isolate(home)
    with contextlib.closing(IsolatedCluster(setting, logbus=None if on_kafka else logbus, home=home)) as cluster:
        testbed = Testbed(name, cluster, logbus)
        try:
            testbed.start()
            steps(testbed)
        except AssertionError as failure:
            return str(failure)
        finally:
            testbed.log(", ".join(f"{count:,} {what}" for what, count in cluster.site.counts().items()))
        return "\n".join(cluster.crashes()) or None
