"""Features that some of the tested clusters lack, from Apache Kafka's release notes and KIPs."""

from dataclasses import dataclass

from tests.harness import Cluster


@dataclass(frozen=True)
class Feature:
    since: str
    needs_kraft: bool = False
    # An earlier release that has the feature as a preview, which is off by default. An error may name either.
    preview: str | None = None

    def is_in(self, cluster: Cluster) -> bool:
        return cluster.release.at_least(self.since) and not (self.needs_kraft and cluster.zookeeper)

    def error_pattern(self, cluster: Cluster) -> str:
        """Returns a regular expression for the error on a cluster that lacks the feature."""
        version = f"({self.since}|{self.preview})" if self.preview else self.since
        # The second form is the Java client's, which Kafka-named tools keep.
        pattern = f"needs? Kafka {version} or later|introduced in Apache Kafka v{version}"
        return f"{pattern}|KRaft" if self.needs_kraft and cluster.zookeeper else pattern


KRAFT = Feature("3.3", needs_kraft=True)
TRANSACTION_APIS = Feature("3.0")  # KIP-664
MAX_TIMESTAMP = Feature("3.0")  # KIP-734
TOKEN_OWNER = Feature("3.3")  # KIP-373
DISK_SIZES = Feature("3.3")  # KIP-827
CLIENT_METRICS = Feature("3.7", needs_kraft=True)  # KIP-714
GROUP_TYPE_FILTER = Feature("3.8")  # KIP-848
TRANSACTION_DURATION_FILTER = Feature("3.8")  # KIP-994
GROUP_CONFIGS = Feature("4.0")  # KIP-848
TRANSACTION_PATTERN_FILTER = Feature("4.1")  # KIP-1152
REPLICATION_FACTOR_GUARD = Feature("4.1")  # KIP-860
SHARE_GROUPS = Feature("4.2", preview="4.1")  # KIP-932
STREAMS_GROUPS = Feature("4.2", preview="4.1")  # KIP-1071
