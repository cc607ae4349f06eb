import signal

from tests.harness import wait_until
from tests.suites.incidents.incident import Cause, Incident, Source


class FrozenBroker(Incident):
    """The process of broker 3 stops running, and its connections stay open. Writes stall until it is fenced."""

    title = "A broker dies or freezes"
    source = Source("Parse.ly's report of 2015")
    causes = (Cause("broker-down:3"),)
    brokers = (3,)

    def set_up(self) -> None:
        self.stage.create_topic("pageviews", 3)
        self.writer = self.stage.writer("pageviews")
        wait_until("the producer works", self.writer.is_healthy)
        self.stage.nodes[3].send_signal(signal.SIGSTOP)

    def has_effect(self) -> bool:
        has_stalled = any(delivery.latency_s > 3 for delivery in self.writer.deliveries)
        return has_stalled and all(3 not in state.isr for state in self.stage.partitions("pageviews").values())

    def repair(self) -> None:
        self.stage.nodes[3].send_signal(signal.SIGCONT)

    def is_over(self) -> bool:
        is_in_sync = all(len(state.isr) == 3 for state in self.stage.partitions("pageviews").values())
        return is_in_sync and self.writer.is_healthy()
