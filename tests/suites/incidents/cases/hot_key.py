from tests.suites.incidents.incident import LAG_NOTICED_S, Incident, Source, lag_cause


class HotKey(Incident):
    """Four of five records have the same key. The consumer of that partition falls behind, and the other two are idle."""

    title = "A hot key overloads one consumer"
    source = Source("A recurring cause in postmortems")
    fix = "In the producer, choose a key that spreads the records. More consumers do not help."
    causes = (lag_cause("scoring", "hot-partition"),)
    develops_in_s = LAG_NOTICED_S

    def set_up(self) -> None:
        self.stage.create_topic("activity", 3)
        for _ in range(3):
            self.stage.reader("scoring", "activity", work_s=0.2)
        self.writer = self.stage.writer("activity", rate=11)
        self.writer.key = lambda number: "big-tenant" if number % 5 else f"tenant-{number}"

    def has_effect(self) -> bool:
        *others, hottest = sorted(self.stage.lags("scoring", "activity").values())
        return hottest > 150 and max(others) < 10

    def repair(self) -> None:
        self.writer.key = lambda number: f"session-{number}"

    def is_over(self) -> bool:
        return self.stage.is_catching_up("scoring", "activity")
