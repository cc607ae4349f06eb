from tests.harness import wait_until
from tests.suites.incidents.incident import Cause, Incident, Source, no_evidence


class ProducerQuota(Incident):
    """A producer's user and client ID get a quota of 1 kB a second, and it writes 10 kB. Its records time out."""

    title = "A quota stops a producer"
    source = Source("Netdata's guide to Kafka")
    causes = (Cause("producer-throttled:telemetry-writer"),)
    develops_in_s = 30
    on_kafka = no_evidence("Apache Kafka shows the quota, but only its JMX metrics show that a producer is delayed.")
    ends_with_command = True

    def set_up(self) -> None:
        self.stage.create_topic("telemetry")
        # With small batches, one request cannot earn a delay of minutes.
        configs = {"batch.size": 2000, "max.in.flight": 1}
        self.writer = self.stage.writer("telemetry", rate=10, size=1000, configs=configs)
        wait_until("the producer works", self.writer.is_healthy)
        self.stage.set_quota("telemetry-writer", "producer_byte_rate", 1000)

    def has_effect(self) -> bool:
        return self.writer.errors().count("_MSG_TIMED_OUT") > 20

    def repair(self) -> None:
        self.stage.set_quota("telemetry-writer", "producer_byte_rate", None)

    def is_over(self) -> bool:
        return self.writer.is_healthy()
