from tests.harness import free_address
from tests.suites.incidents.incident import Cause, Incident, Source


class DeadAddress(Incident):
    """Broker 3 advertises an address to clients at which nothing listens. It stays in sync, and keeps its leaders."""

    title = "A broker advertises a dead address"
    source = Source("Parse.ly's report of 2015")
    causes = (Cause("wrong-address:3", responding_broker=None),)
    brokers = (3,)

    def set_up(self) -> None:
        self.stage.create_topic("visits", 3)
        self.stage.site.advertise(3, free_address())
        self.writer = self.stage.writer("visits")

    def has_effect(self) -> bool:
        return self.writer.failing_partitions() == {2}

    def repair(self) -> None:
        self.stage.site.advertise(3, self.stage.nodes[3].address)

    def is_over(self) -> bool:
        return self.writer.is_healthy()

    def clean_up(self) -> None:
        self.repair()
