"""The two kinds of node that a history can run on: logbus and Apache Kafka."""

from __future__ import annotations

import functools
import signal
import subprocess
from pathlib import Path

from tests.harness.isolated.network import namespace
from tests.harness.isolated.nodes import Node
from tests.harness.isolated.setting import Setting
from tests.harness.jars import LATEST_RELEASE, Release
from tests.harness.java import java
from tests.harness.node import NO_VERIFICATION

CLUSTER_ID = "aGlzdG9yeS1vZi1hbi1vcA"
RELEASE = Release(LATEST_RELEASE)
# The jars that have LocalTieredStorage in that release.
TIERED_STORAGE_FIXTURES = [f"org.apache.kafka:kafka-{name}:{{}}:test-fixtures" for name in ("storage", "clients")]


@functools.cache
def kafka_class_path() -> str:
    """Fetches the jars that are missing, so the first call must be made outside the namespaces."""
    return RELEASE.class_path(TIERED_STORAGE_FIXTURES)


class Server(Node):
    """A node that runs logbus."""

    clean_exit_code = 0

    @staticmethod
    def settings(bucket: Path, setting: Setting) -> dict[str, object]:
        """Returns the configs that differ between the two kinds of node."""
        return {
            "broker.session.timeout.ms": setting.extend_timeout(6000, default_ms=9000),
            "logbus.remote.storage.request.timeout.ms": 3000,
            "logbus.remote.storage.url": bucket.as_uri(),
        }

    @staticmethod
    def uploaded_segments(bucket: Path, topic: str, index: int) -> list[Path]:
        """Returns the segment files of a partition's complete uploads."""
        manifests = bucket.glob(f"{topic}-*/{index}/*.rsm-manifest")
        return [manifest.with_suffix(".log") for manifest in manifests if manifest.with_suffix(".indexes").exists()]

    def storage_tool(self) -> list[str]:
        return [self.binary, "kafka-storage"]

    def try_format(self, *options: str) -> subprocess.CompletedProcess[str]:
        command = [*self.storage_tool(), "format", "--cluster-id", CLUSTER_ID, "--config", self.config, *options]
        return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


class KafkaServer(Server):
    """A node that runs Apache Kafka. The operator's commands still come from the logbus binary."""

    clean_exit_code = 128 + signal.SIGTERM
    _log_start = 0

    @staticmethod
    def settings(bucket: Path, setting: Setting) -> dict[str, object]:
        return {
            # A JVM that is starting needs longer timeouts.
            "broker.session.timeout.ms": 12_000,
            "controller.quorum.fetch.timeout.ms": 5000,
            "initial.broker.registration.timeout.ms": 3_600_000,
            "log.index.size.max.bytes": 65_536,
            "remote.log.metadata.manager.listener.name": "PLAINTEXT",
            "remote.log.storage.manager.class.name": "org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
            "rsm.config.dir": bucket,
        }

    @staticmethod
    def uploaded_segments(bucket: Path, topic: str, index: int) -> list[Path]:
        return list(bucket.glob(f"*/{topic}-{index}-*/*.log"))

    def _java(self) -> list[str]:
        return [*java(RELEASE, kafka_class_path(), Path(self.home), "INFO", "400m"), NO_VERIFICATION]

    def storage_tool(self) -> list[str]:
        return [*self._java(), "kafka.tools.StorageTool"]

    def start(self) -> None:
        command = ["nsenter", f"--net={namespace(self.id)}", *self._java(), "kafka.Kafka", self.config]
        with open(self.log_path, "ab") as log:
            self._log_start = log.tell()
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.expected_up = True

    def is_ready(self) -> bool:
        return "Kafka Server started" in self.log_since(self._log_start)
