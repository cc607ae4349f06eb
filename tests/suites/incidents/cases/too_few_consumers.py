from tests.suites.incidents.incident import LAG_NOTICED_S, Incident, Source, lag_cause


class TooFewConsumers(Incident):
    """One consumer reads three partitions. It processes 5 records a second, and 12 arrive."""

    title = "A group has too few consumers"
    source = Source("A recurring cause in postmortems")
    causes = (lag_cause("mailer", "too-few-consumers"),)
    develops_in_s = LAG_NOTICED_S

    def set_up(self) -> None:
        self.stage.create_topic("emails", 3)
        self.stage.reader("mailer", "emails", work_s=0.2)
        self.stage.writer("emails", rate=12)

    def has_effect(self) -> bool:
        return min(self.stage.lags("mailer", "emails").values()) > 40

    def repair(self) -> None:
        for _ in range(2):
            self.stage.reader("mailer", "emails", work_s=0.2)

    def is_over(self) -> bool:
        return self.stage.is_catching_up("mailer", "emails")
