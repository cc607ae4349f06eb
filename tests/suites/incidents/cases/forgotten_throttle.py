import time

from tests.suites.incidents.incident import Cause, Incident, Source

REPLICAS = {"leader.replication.throttled.replicas": "*", "follower.replication.throttled.replicas": "*"}
RATES = ("leader.replication.throttled.rate", "follower.replication.throttled.rate")


class ForgottenThrottle(Incident):
    """A reassignment has left a throttle of 10 kB a second. After its next restart, broker 3 cannot catch up."""

    title = "A forgotten throttle keeps a broker out of sync"
    source = Source("KIP-73, and guides to reassignments")
    causes = (Cause("replicas-lagging:3", reason="throttled"),)
    brokers = (3,)
    ends_with_command = True

    def set_up(self) -> None:
        self.stage.create_topic("clicks", configs=REPLICAS)
        self.set_rates(10_000)
        self.stage.writer("clicks")

        self.stage.nodes[3].stop()
        self.stage.write("clicks", 4000, size=10_000)
        self.stage.nodes[3].start()
        self.stage.site.cluster.wait_until_ready()
        self.started_at = time.monotonic()

    def set_rates(self, rate: int | None) -> None:
        for broker in self.stage.nodes:
            self.stage.set_configs(broker, dict.fromkeys(RATES, rate))

    def has_effect(self) -> bool:
        # Without the throttle, the broker needs about a second.
        return time.monotonic() - self.started_at > 6 and not self.is_over()

    def repair(self) -> None:
        self.set_rates(None)

    def is_over(self) -> bool:
        return 3 in self.stage.partitions("clicks")[0].isr

    def clean_up(self) -> None:
        self.set_rates(None)
