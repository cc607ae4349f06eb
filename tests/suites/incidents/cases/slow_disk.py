from tests.harness import wait_until
from tests.harness.isolated.slow_writes import SlowWrites
from tests.suites.incidents.incident import Cause, Incident, Source, immune


class SlowDisk(Incident):
    """Each write to broker 3's disk takes half a second. All replicas stay in sync, so every partition is slow."""

    title = "One slow disk slows every producer"
    source = Source("A report by Allegro, and guides")
    causes = (Cause("slow-broker:3"),)
    brokers = (3,)
    develops_in_s = 10
    on_logbus = immune("The cluster demotes the broker within seconds, and `health` names its disk.")

    def set_up(self) -> None:
        self.stage.create_topic("offers", 3)
        self.writer = self.stage.writer("offers", rate=10, configs={"message.timeout.ms": 30_000})
        wait_until("the producer is fast", self.is_over)

        node = self.stage.nodes[3]
        self.disk = self.stage.stack.enter_context(SlowWrites(node.pid, node.data_dir, seconds=0.5))

    def has_effect(self) -> bool:
        slow = {delivery.partition for delivery in self.writer.recent(5) if delivery.latency_s > 0.45}
        return slow == {0, 1, 2} and self.writer.median_latency_s() > 0.45

    def repair(self) -> None:
        self.disk.stop()

    def is_over(self) -> bool:
        return self.writer.is_healthy() and self.writer.median_latency_s(3) < 0.25
