"""Gives a cluster of Apache Kafka a policy that refuses some topic configs. logbus brokers have no policies."""

from collections.abc import Iterable

from .cluster import Cluster
from .java import java
from .paths import ROOT
from .programs import java_classes

# Amazon documents that MSK Express protects these.
MANAGED_CONFIGS = ("min.insync.replicas", "unclean.leader.election.enable")


def refuse_topic_configs(cluster: Cluster, names: Iterable[str] = MANAGED_CONFIGS) -> None:
    """Makes the cluster refuse to create or alter a topic with these configs. Call it before the cluster starts."""
    classes = java_classes(ROOT / "tests/harness/clients/java/TopicPolicy.java")
    configs = {
        "create.topic.policy.class.name": "TopicPolicy",
        "alter.config.policy.class.name": "TopicPolicy",
        "test.policy.refused.configs": ",".join(names),
    }
    for node in cluster.nodes.values():
        node.home.mkdir(parents=True, exist_ok=True)
        node.jvm = java(cluster.release, f"{cluster.release.class_path()}:{classes}", node.home, node.log_level, "400m")
        node.configs |= configs
