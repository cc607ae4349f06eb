from tests.harness import wait_until
from tests.suites.incidents.incident import LAG_LIMIT_S, Cause, Incident, Source


class ConsumersDown(Incident):
    """Both instances of an application exit, and nothing starts them again. The producer keeps writing."""

    title = "The consumer application is down"
    source = Source("Netdata's guide", "https://www.netdata.cloud/guides/kafka/kafka-consumer-group-empty-stuck/")
    # Which of the two it gets depends on whether logbus knows that the group is a service.
    causes = (Cause("group-stopped:onboarding", "group-undeclared:onboarding", topic="signups"),)
    true_reasons = ("no-members",)
    develops_in_s = LAG_LIMIT_S + 20
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("signups", 4)
        self.writer = self.stage.writer("signups")
        self.start_application()
        wait_until("both consumers work", lambda: all(len(reader.assignment) == 2 for reader in self.readers))
        wait_until("the group commits", lambda: len(self.stage.committed("onboarding", "signups")) == 4)
        self.stage.stop(self.readers)

    def start_application(self) -> None:
        self.readers = [self.stage.reader("onboarding", "signups") for _ in range(2)]

    def has_effect(self) -> bool:
        return self.writer.is_healthy() and self.stage.lag("onboarding", "signups") > 50

    def repair(self) -> None:
        self.start_application()

    def is_over(self) -> bool:
        return all(reader.delay_s() < 5 for reader in self.readers) and self.stage.lag("onboarding", "signups") < 20
