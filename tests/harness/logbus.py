"""A cluster whose nodes run logbus from the start."""

import shutil
from collections.abc import Mapping
from pathlib import Path

from .cluster import START_TIMEOUT_S, Cluster
from .errors import LaunchError
from .node import Node

CLUSTER_ID = "TG9nYnVzVGVzdENsdXN0ZQ"


class LogbusCluster(Cluster):
    """Nodes that are brokers and controllers. `tool` runs the tools of Apache Kafka 4.4."""

    def __init__(
        self, logbus: str, nodes: int = 3, *, configs: Mapping[str, str] | None = None, home: Path | None = None
    ) -> None:
        super().__init__("4.4.0", nodes, configs=configs, home=home)
        self.logbus = logbus

    def start(self) -> None:
        for node in self.nodes.values():
            self.start_empty(node)
        self.wait_until_ready()

    def start_empty(self, node: Node) -> None:
        """Starts a stopped node on a newly formatted directory. Does not wait."""
        if node.data_dir.exists():
            shutil.rmtree(node.data_dir)
        node.write_config()
        command = [self.logbus, "storage", "format", "-c", str(node.config_file), "-t", CLUSTER_ID]
        if self.processes.start(command, node.log_file).wait(START_TIMEOUT_S) != 0:
            raise LaunchError(f"cannot format {node.data_dir}:\n{node.log_tail()}")
        node.start(logbus=self.logbus)
