from tests.harness import wait_until
from tests.suites.incidents.incident import LAG_NOTICED_S, Incident, Source, lag_cause


class ConsumerQuota(Incident):
    """A consumer's user and client ID have a quota of 3 kB a second, and 10 kB arrive. The consumer gets no error."""

    title = "A quota slows a consumer"
    source = Source("Netdata's guide to Kafka")
    causes = (lag_cause("reporting", "quota"),)
    develops_in_s = LAG_NOTICED_S
    ends_with_command = True

    def set_up(self) -> None:
        # Each broker applies the quota separately, so the topic has one partition.
        self.stage.create_topic("sales")
        self.reader = self.stage.reader("reporting", "sales", configs={"max.partition.fetch.bytes": 10_000})
        self.stage.writer("sales", rate=10, size=1000)
        wait_until("the consumer keeps up", lambda: self.reader.delay_s() < 2)
        self.stage.set_quota("reporting-reader", "consumer_byte_rate", 3000)

    def has_effect(self) -> bool:
        return self.stage.lag("reporting", "sales") > 200

    def repair(self) -> None:
        self.stage.set_quota("reporting-reader", "consumer_byte_rate", None)

    def is_over(self) -> bool:
        return self.stage.is_catching_up("reporting", "sales")
