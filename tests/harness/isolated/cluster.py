"""A KRaft cluster of logbus or Apache Kafka on the network of a setting."""

from collections.abc import Sequence
from pathlib import Path
from typing import Any

from .. import wire
from ..cluster import Cluster
from ..configs import write_properties
from ..node import Node
from ..waits import wait_until
from .network import address, namespace
from .nodes import KAFKA
from .setting import Setting
from .site import Site


class IsolatedCluster(Cluster):
    """Takes the options of `Cluster`, except for those of listeners and ZooKeeper. The nodes have default configs.

    Create it in a function that `call_isolated` runs. The inherited methods use the direct listeners, which have no
    delay. A client that should be subject to the setting uses those that start with `remote`.
    """

    def __init__(self, setting: Setting, cheap: bool = False, **options: Any) -> None:
        self.setting = setting
        super().__init__(
            zookeeper=False, users=None, tls=False, admin=False, listener="PLAINTEXT", cheap=cheap, **options
        )
        write_properties(self.remote_client_file, self.site.java_configs())

    @property
    def remote_bootstrap(self) -> str:
        return ",".join(self.site.remote_endpoint(node.id) for node in self.brokers)

    @property
    def remote_client_file(self) -> Path:
        return self.home / "remote.properties"

    def remote_connection(self) -> list[str]:
        return ["--bootstrap-server", self.remote_bootstrap, "--command-config", str(self.remote_client_file)]

    def running_ids(self) -> list[int]:
        return [node.id for node in self.running_nodes()]

    def vanish(self, node: Node) -> None:
        """Ends a node together with its host, so that no peer gets a reset."""
        self.site.network.unplug(node.id)
        node.kill()

    def bring_back(self, node: Node, has_new_address: bool = False) -> None:
        """Starts a node that was killed or has vanished, on a new host. Does not wait."""
        if has_new_address:
            self.site.move_host(node.id)
        else:
            self.site.network.replace_host(node.id)
        node.start()

    def active_controller(self) -> Node:
        leader = -1

        def is_known() -> bool:
            nonlocal leader
            try:
                with wire.connect(self.running_nodes()[0].address, timeout=5) as connection:
                    leader = wire.quorum_leader(connection)
            except OSError:
                return False
            return leader in self.nodes

        wait_until("the quorum has a leader", is_known, seconds=60)
        return self.nodes[leader]

    def is_in_sync(self) -> bool:
        """Returns whether every broker lists all brokers, and a leader and a full ISR for every partition."""
        for node in self.nodes.values():
            node.check_alive()
        try:
            views = [self.metadata(node) for node in self.brokers]
        except OSError:
            return False
        if any(len(view.brokers) < len(self.brokers) for view in views):
            return False
        states = [state for view in views for topic in view.topics.values() for state in topic.values()]
        return all(state.leader >= 0 and len(state.isr) == len(state.replicas) for state in states)

    def _create_nodes(self, count: int, extra_jars: Sequence[str]) -> dict[int, Node]:
        self.site = Site(self.setting, count, self.home)
        nodes = super()._create_nodes(count, extra_jars)
        for node in nodes.values():
            node.address = f"{address(node.id)}:{KAFKA}"
            node.controller_address = self.site.controller_endpoint(node.id)
            node.wrapper = ["nsenter", f"--net={namespace(node.id)}"]
        return nodes

    def _node_configs(self, node: Node) -> dict[str, str]:
        configs = super()._node_configs(node)
        configs.pop("advertised.listeners", None)
        return configs | self.site.listener_configs(node.id, node in self.brokers, node in self.controllers)
