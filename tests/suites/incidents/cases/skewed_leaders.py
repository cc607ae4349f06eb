from collections import Counter
from typing import ClassVar

from tests.harness import wait_until
from tests.suites.incidents.incident import Cause, Incident, Source


class SkewedLeaders(Incident):
    """The brokers are restarted in turn. Afterwards, broker 1 receives two thirds of the writes and broker 3 none."""

    # The traffic is too light to raise latency, so the client's check is the share of writes that each broker receives.

    title = "Leadership stays skewed after a rolling restart"
    source = Source("Netdata's guide", "https://www.netdata.cloud/guides/kafka/kafka-leadership-imbalance/")
    causes = (Cause("leader-imbalance"),)
    brokers = (1, 2, 3)
    broker_configs: ClassVar = {"auto.leader.rebalance.enable": "false"}
    ends_with_command = True
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("impressions", 24)
        self.writer = self.stage.writer("impressions", rate=12)
        wait_until("the writes are balanced", self.is_over)

        for node in self.stage.nodes.values():
            node.stop()
            node.start()
            self.stage.site.cluster.wait_until_ready()
            wait_until("all replicas are in sync", self.is_in_sync)

    def is_in_sync(self) -> bool:
        cluster = self.stage.site.cluster
        views = [cluster.metadata(node).topics["impressions"] for node in cluster.running_nodes()]
        return all(len(state.isr) == 3 for view in views for state in view.values())

    def shares(self) -> list[float]:
        """Returns each broker's share of the recent writes."""
        partitions = self.stage.partitions("impressions")
        deliveries = [delivery for delivery in self.writer.recent(6) if not delivery.error]
        writes = Counter(partitions[delivery.partition].leader for delivery in deliveries)
        return [writes[broker] / max(len(deliveries), 1) for broker in self.brokers]

    def has_effect(self) -> bool:
        shares = self.shares()
        return self.writer.is_healthy() and max(shares) > 0.6 and min(shares) == 0

    def repair(self) -> None:
        self.stage.site.settle()

    def is_over(self) -> bool:
        return self.writer.is_healthy() and min(self.shares()) > 0.25
