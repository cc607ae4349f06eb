from tests.harness import wait_until
from tests.suites.incidents.incident import LAG_NOTICED_S, Incident, Source, lag_cause

TIMEOUTS = {"session.timeout.ms": 6000, "max.poll.interval.ms": 6000}


class RebalanceStorm(Incident):
    """Processing takes 8 seconds, and `max.poll.interval.ms` allows 6. The members leave and join again and again."""

    title = "A rebalance storm"
    source = Source("Netdata's guide to Kafka")
    causes = (lag_cause("thumbnails", "rebalances"),)
    develops_in_s = LAG_NOTICED_S

    def set_up(self) -> None:
        self.stage.create_topic("uploads", 3)
        self.readers = [self.stage.reader("thumbnails", "uploads", configs=TIMEOUTS) for _ in range(2)]
        self.stage.writer("uploads", rate=3)
        wait_until("the group commits", lambda: len(self.stage.committed("thumbnails", "uploads")) == 3, pause=1)
        for reader in self.readers:
            reader.work_s = 8

    def has_effect(self) -> bool:
        return all(reader.errors.count("_MAX_POLL_EXCEEDED") >= 3 for reader in self.readers)

    def repair(self) -> None:
        for reader in self.readers:
            reader.work_s = 0

    def is_over(self) -> bool:
        return all(reader.delay_s() < 5 for reader in self.readers)
