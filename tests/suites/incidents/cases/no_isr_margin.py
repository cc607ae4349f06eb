from tests.harness import wait_until
from tests.suites.incidents.incident import Cause, Incident, Source


class NoIsrMargin(Incident):
    """Broker 3 is shut down for maintenance. One topic has only two replicas, so it rejects writes. Another works."""

    title = "min.insync.replicas leaves no margin for maintenance"
    source = Source(
        "Cruise Control issue 1821", "https://github.com/cruise-control-for-kafka/cruise-control/issues/1821"
    )
    fix = "Start the broker or lower min.insync.replicas. Then raise the topic's replication factor."
    causes = (Cause("broker-down:3", topics_without_spare_replica=["meters"]),)
    brokers = (3,)
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("meters", 3, replicas=([1, 2], [2, 3], [3, 1]))
        self.stage.create_topic("alarms", 3)
        # With retries, the producer would report a timeout instead of the broker's error.
        self.writer = self.stage.writer("meters", configs={"retries": 0})
        self.other_writer = self.stage.writer("alarms")
        wait_until("the producers work", self.is_over)
        self.stage.nodes[3].stop()

    def has_effect(self) -> bool:
        return self.writer.errors().count("NOT_ENOUGH_REPLICAS") > 5 and self.other_writer.is_healthy()

    def repair(self) -> None:
        self.start_broker()

    def is_over(self) -> bool:
        return self.writer.is_healthy() and self.other_writer.is_healthy()

    def clean_up(self) -> None:
        self.start_broker()

    def start_broker(self) -> None:
        if not self.stage.nodes[3].running:
            self.stage.nodes[3].start()
