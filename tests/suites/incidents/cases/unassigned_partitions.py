from confluent_kafka.cimpl import NewPartitions

from tests.harness import wait_until
from tests.suites.incidents.incident import LAG_NOTICED_S, Cause, Incident, Source
from tests.suites.incidents.stage import wait_for_all

NEW_PARTITIONS = (3, 4, 5)


class UnassignedPartitions(Incident):
    """A topic grows from three partitions to six. The producer uses the new ones, and the consumer does not notice."""

    title = "Partitions are added, and the group does not consume them"
    source = Source("kafka-go issue 1262", "https://github.com/segmentio/kafka-go/issues/1262")
    causes = (Cause("group-stalled:tracking", reason="unassigned-partition", topic="parcels", partitions=3),)
    develops_in_s = LAG_NOTICED_S
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("parcels", 3)
        self.stage.writer("parcels", rate=6)
        self.start_reader()
        wait_until("the group commits", lambda: len(self.stage.committed("tracking", "parcels")) == 3)
        wait_for_all(self.stage.site.admin.create_partitions([NewPartitions("parcels", 6)]))

    def start_reader(self) -> None:
        # This imitates a client that does not watch for new partitions.
        configs = {"topic.metadata.refresh.interval.ms": 3_600_000}
        self.reader = self.stage.reader("tracking", "parcels", configs=configs)

    def has_effect(self) -> bool:
        end_offsets = self.stage.end_offsets("parcels")
        has_new_records = all(end_offsets.get(partition, 0) > 5 for partition in NEW_PARTITIONS)
        return has_new_records and len(self.reader.assignment) == 3 and self.reader.delay_s() < 5

    def repair(self) -> None:
        self.reader.stop()
        self.start_reader()

    def is_over(self) -> bool:
        read_from_start = {record.partition for record in self.reader.processed if record.offset == 0}
        return read_from_start.issuperset(NEW_PARTITIONS) and self.reader.delay_s() < 5
