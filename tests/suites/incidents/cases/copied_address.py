from tests.suites.incidents.incident import Cause, Incident, Source


class CopiedAddress(Incident):
    """Broker 3 has a copy of broker 1's config, and advertises that broker's address. A third of all writes fail."""

    title = "A broker advertises another broker's address"
    source = Source("A variation of Parse.ly's report of 2015")
    causes = (Cause("wrong-address:3", responding_broker=1),)
    brokers = (3,)

    def set_up(self) -> None:
        self.stage.create_topic("sessions", 3)
        self.stage.site.advertise(3, self.stage.nodes[1].address)
        self.writer = self.stage.writer("sessions")

    def has_effect(self) -> bool:
        return self.writer.failing_partitions() == {2}

    def repair(self) -> None:
        self.stage.site.advertise(3, self.stage.nodes[3].address)

    def is_over(self) -> bool:
        return self.writer.is_healthy()

    def clean_up(self) -> None:
        self.repair()
