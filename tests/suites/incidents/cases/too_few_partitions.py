from tests.suites.incidents.incident import LAG_NOTICED_S, Incident, Source, lag_cause


class TooFewPartitions(Incident):
    """A group that falls behind was scaled to four consumers. Its topic has two partitions, so two get nothing."""

    title = "A group has more consumers than partitions"
    source = Source("confluent-kafka-dotnet issue 975")
    causes = (lag_cause("indexer", "too-few-partitions"),)
    develops_in_s = LAG_NOTICED_S
    ends_with_command = True

    def set_up(self) -> None:
        self.stage.create_topic("documents", 2)
        self.readers = [self.stage.reader("indexer", "documents", work_s=0.2) for _ in range(4)]
        self.stage.writer("documents", rate=16)

    def has_effect(self) -> bool:
        idle = [reader for reader in self.readers if not reader.assignment]
        return len(idle) == 2 and self.stage.lag("indexer", "documents") > 200

    def repair(self) -> None:
        self.stage.logbus("topics", "alter", "documents", "--partitions", "4", "--execute")

    def is_over(self) -> bool:
        is_catching_up = self.stage.is_catching_up("indexer", "documents")
        return is_catching_up and all(reader.recent(5) for reader in self.readers)
