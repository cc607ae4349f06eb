"""A mixed cluster: every node runs Apache Kafka as broker and controller, except the last, which is a logbus broker."""

from __future__ import annotations

import signal
import subprocess
from typing import TYPE_CHECKING

from tests.harness.isolated.network import address, namespace
from tests.harness.isolated.nodes import KAFKA, Node
from tests.harness.isolated.site import Site
from tests.harness.paths import KAFKA_JARS
from tests.suites.chaos.process_faults import kill
from tests.suites.chaos.protocol import active_controller

if TYPE_CHECKING:
    from tests.suites.chaos.run import Run

# Apache Kafka halts on a full or failed disk, so those faults are left out.
SHARED_FAULTS = [
    "kill -9 leader",
    "kill -9 controller",
    "SIGSTOP",
    "cut both ways",
    "cut one way",
    "rolling restart",
    "moves",
]
READY_SECONDS = 180


class KafkaNode(Node):
    """A node that runs Apache Kafka."""

    class_path = f"{KAFKA_JARS}/*"

    def start(self) -> None:
        java = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dlog4j2.level=WARN"]
        command = ["nsenter", f"--net={namespace(self.id)}", *java, "-cp", self.class_path, "kafka.Kafka", self.config]
        with open(self.log_path, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.expected_up = True

    def is_ready(self) -> bool:
        return active_controller(address(self.id), KAFKA) is not None

    def wait_until_ready(self, seconds: float = READY_SECONDS) -> bool:
        return bool(super().wait_until_ready(seconds))

    def stop(self) -> int | None:
        code: int | None = super().stop()
        return 0 if code == 128 + signal.SIGTERM else code


def configure_canary(nodes: list[Node], site: Site) -> None:
    """Takes the last node out of the quorum. Later lines of a config file win."""
    *voters, canary = nodes
    quorum = ",".join(f"{node.id}@{site.controller_endpoint(node.id)}" for node in voters)
    for node in nodes:
        with open(node.config, "a") as config:
            config.write(f"controller.quorum.voters={quorum}\nlog.cleaner.dedupe.buffer.size=8388608\n")
            # Kafka keeps the index files of active segments at their full size.
            config.write("log.index.size.max.bytes=65536\n")
            if node is canary:
                listeners = site.listener_configs(node.id, is_controller=False)["listeners"]
                config.write(f"process.roles=broker\nlisteners={listeners}\n")


def kill_canary(run: Run) -> bool:
    return bool(kill(run, run.note_target(run.nodes[-1])))


def pause_canary(run: Run) -> bool:
    """Stops the logbus broker for longer than its session, so that Kafka's controller fences it."""
    node = run.note_target(run.nodes[-1])
    node.signal(signal.SIGSTOP)
    run.pause(10, 20)
    is_stopped = node.state() == "T"
    node.signal(signal.SIGCONT)
    return bool(is_stopped)


CANARY_FAULTS = {"kill -9 canary": kill_canary, "SIGSTOP canary": pause_canary}
