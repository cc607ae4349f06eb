from tests.harness import wait_until
from tests.suites.incidents.clients import Reader
from tests.suites.incidents.incident import LAG_NOTICED_S, Cause, Incident, Source

HOUR_S = 3600


class HungMember(Incident):
    """One of three consumers stops processing records, but it still sends heartbeats and keeps its two partitions."""

    title = "One member stops consuming but stays in the group"
    source = Source(
        "confluent-kafka-python issue 1568", "https://github.com/confluentinc/confluent-kafka-python/issues/1568"
    )
    causes = (Cause("group-stalled:search", reason="hung-member", partitions=2, mentions="search-2"),)
    develops_in_s = LAG_NOTICED_S
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("listings", 6)
        self.stage.writer("listings", rate=9)
        self.others = [self.start_member("search-1"), self.start_member("search-3")]
        self.hung = self.start_member("search-2")
        wait_until("all members work", self.is_over)
        wait_until("the group commits", lambda: len(self.stage.committed("search", "listings")) == 6)
        self.hung.work_s = HOUR_S

    def start_member(self, client_id: str) -> Reader:
        # The reported consumers were never removed from their group.
        configs = {"client.id": client_id, "max.poll.interval.ms": HOUR_S * 1000}
        return self.stage.reader("search", "listings", configs=configs)

    def has_effect(self) -> bool:
        lags = self.stage.lags("search", "listings")
        stalled = {partition for partition, lag in lags.items() if lag > 15}
        assigned = {each.partition for each in self.hung.assignment}
        return len(assigned) == 2 and stalled == assigned and all(reader.delay_s() < 5 for reader in self.others)

    def repair(self) -> None:
        self.hung.stop()
        self.hung = self.start_member("search-2")

    def is_over(self) -> bool:
        return all(len(reader.assignment) == 2 and reader.delay_s() < 5 for reader in [*self.others, self.hung])
