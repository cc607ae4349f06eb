import time
from contextlib import closing

from confluent_kafka import Consumer, TopicPartition

from tests.harness import wait_until
from tests.suites.incidents.incident import Cause, Incident, Source


class OffsetsPastEnd(Incident):
    """A topic is deleted and created again, and the application then commits its positions in the old topic.

    The consumer has `auto.offset.reset=error`, so it reports that its offsets are out of range and reads nothing.
    """

    title = "A topic is recreated, and the group's offsets are past its end"
    source = Source("Strimzi issue 9269", "https://github.com/strimzi/strimzi-kafka-operator/issues/9269")
    fix = "Stop the consumers, reset the group's offsets to the earliest offset, and start them again."
    causes = (Cause("group-past-end:pricing", topic="prices", partitions=3),)
    develops_in_s = 35
    ends_with_command = True
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("prices", 3)
        self.stage.write("prices", 6000, size=20)
        old_reader = self.stage.reader("pricing", "prices")
        wait_until("the group has read everything", lambda: self.stage.lag("pricing", "prices") == 0)
        old_reader.stop()
        positions = self.stage.committed("pricing", "prices")

        self.recreate_topic()
        self.commit(positions)
        self.stage.writer("prices")
        self.start_reader()

    def recreate_topic(self) -> None:
        self.stage.remove_resources()
        self.stage.topics.clear()
        # Every broker must have applied the deletion, which also deletes the group's offsets.
        time.sleep(3)
        self.stage.create_topic("prices", 3)

    def commit(self, positions: dict[int, int]) -> None:
        config = self.stage.client_config("pricing-reader", {"group.id": "pricing", "enable.auto.commit": False})
        offsets = [TopicPartition("prices", partition, offset) for partition, offset in positions.items()]
        with closing(Consumer(config)) as consumer:
            consumer.commit(offsets=offsets, asynchronous=False)

    def start_reader(self) -> None:
        self.reader = self.stage.reader("pricing", "prices", configs={"auto.offset.reset": "error"})

    def has_effect(self) -> bool:
        is_out_of_range = "_AUTO_OFFSET_RESET" in self.reader.errors
        return is_out_of_range and not self.reader.processed and self.stage.lag("pricing", "prices") < 0

    def before_command(self) -> None:
        self.reader.stop()

    def after_command(self) -> None:
        self.start_reader()

    def repair(self) -> None:
        self.reader.stop()
        self.commit(self.stage.start_offsets("prices"))
        self.start_reader()

    def is_over(self) -> bool:
        read_from_start = {record.partition for record in self.reader.processed if record.offset == 0}
        return len(read_from_start) == 3 and self.reader.delay_s() < 5
