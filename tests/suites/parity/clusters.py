"""The two clusters on which the tools are compared: Apache Kafka and logbus, configured alike."""

import shutil
from collections.abc import Sequence

from tests.harness import Cluster
from tests.harness.configs import STANDARD_AUTHORIZER

CLUSTER_ID = "5L6g3nShT-eMCtK--X86sw"
CONFIGS = {
    "offsets.topic.replication.factor": "1",
    "offsets.topic.num.partitions": "4",
    "transaction.state.log.replication.factor": "1",
    "transaction.state.log.min.isr": "1",
    "share.coordinator.state.topic.replication.factor": "1",
    "share.coordinator.state.topic.min.isr": "1",
    "group.initial.rebalance.delay.ms": "0",
}
# Lets the tools in.
KAFKA_CONFIGS = {"authorizer.class.name": STANDARD_AUTHORIZER, "super.users": "User:ANONYMOUS"}
# The tools print where each config comes from, and the stored output has the defaults of these.
LEFT_TO_DEFAULTS = ("advertised.listeners", "inter.broker.listener.name", "listener.security.protocol.map")


def new_cluster(home: str, nodes: int, *, logbus: str | None = None, jvm: Sequence[str] = ()) -> Cluster:
    """Returns a cluster that runs `logbus`, or else Apache Kafka in `jvm`."""
    cluster = Cluster(
        nodes=nodes,
        logbus=logbus,
        jvm=jvm,
        dynamic_quorum=True,
        listener="PLAINTEXT",
        cheap=False,
        configs=CONFIGS if logbus else CONFIGS | KAFKA_CONFIGS,
        cluster_id=CLUSTER_ID,
        home=home,
    )
    for node in cluster.nodes.values():
        for name in LEFT_TO_DEFAULTS:
            del node.configs[name]
    return cluster


def copy_metadata_log(cluster: Cluster) -> str | None:
    """Returns a copy of the first segment of the metadata log."""
    node = cluster.nodes[1]
    segments = sorted(node.data_dir.glob("__cluster_metadata-0/*.log"))
    return str(shutil.copy(segments[0], node.home)) if segments else None
