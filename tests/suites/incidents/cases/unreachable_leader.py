from tests.harness import Failure, wait_until
from tests.suites.incidents.incident import Cause, Incident, Source


class UnreachableLeader(Incident):
    """No packet reaches broker 1's replication listener. Its partitions lose both followers, and refuse `acks=all`."""

    title = "Followers cannot reach one leader"
    source = Source("Conduktor's blog")
    causes = (Cause("replication-blocked:1"),)
    brokers = (1,)

    def set_up(self) -> None:
        self.stage.create_topic("trades", 3)
        self.writer = self.stage.writer("trades")
        wait_until("the producer works", self.writer.is_healthy)
        self.stage.site.replication_proxies[1].failure = Failure.HANG

    def has_effect(self) -> bool:
        return self.stage.partitions("trades")[0].isr == [1] and self.writer.failing_partitions() == {0}

    def repair(self) -> None:
        self.stage.site.replication_proxies[1].failure = None

    def is_over(self) -> bool:
        return self.writer.is_healthy()

    def clean_up(self) -> None:
        self.repair()
