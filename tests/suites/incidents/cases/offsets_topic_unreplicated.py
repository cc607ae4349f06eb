from tests.harness import wait_until
from tests.suites.incidents.incident import Cause, Incident, Source

TOPIC = "__consumer_offsets"


class OffsetsTopicUnreplicated(Incident):
    """A cluster has kept `offsets.topic.replication.factor=1`. If one broker stops, a third of the groups stop too."""

    # The test stops no broker, because the warning must come first.

    title = "`__consumer_offsets` has one replica"
    source = Source("librdkafka issue 2136")
    causes = (Cause(f"internal-topic-at-risk:{TOPIC}"),)
    # The topic also has fewer replicas than the cluster's `min.insync.replicas`.
    symptoms = ("under-min-isr",)
    broker_configs = {"offsets.topic.replication.factor": "1"}  # noqa: RUF012
    ends_with_command = True

    def set_up(self) -> None:
        self.stage.touch(TOPIC)
        self.stage.topics.append(TOPIC)
        self.stage.create_topic("bookings", 3)
        self.stage.reader("invoicing", "bookings")
        self.stage.writer("bookings")
        wait_until("the group commits", lambda: len(self.stage.committed("invoicing", "bookings")) == 3, pause=1)

    def has_effect(self) -> bool:
        return {len(state.replicas) for state in self.stage.partitions(TOPIC).values()} == {1}

    def repair(self) -> None:
        self.stage.logbus("topics", "alter", TOPIC, "--replication-factor", "3", "--execute")

    def is_over(self) -> bool:
        is_replicated = {len(state.isr) for state in self.stage.partitions(TOPIC).values()} == {3}
        return is_replicated and self.stage.lag("invoicing", "bookings") < 20
