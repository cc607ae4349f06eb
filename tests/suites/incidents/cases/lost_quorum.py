from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

from tests.harness import SUPER_USER, wait_until
from tests.suites.incidents.incident import Cause, Incident, Source
from tests.suites.incidents.stage import wait_for_all


class LostQuorum(Incident):
    """Two of the three nodes crash together. The third still serves metadata, but no controller can update it."""

    title = "The KRaft quorum loses its majority"
    source = Source("Netdata's guide", "https://www.netdata.cloud/guides/kafka/kafka-kraft-quorum-no-leader/")
    fix = "Start the voters again."
    causes = (Cause("no-controller"), Cause("broker-down:2"), Cause("broker-down:3"))
    brokers = (1, 2, 3)
    develops_in_s = 20
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("trips", 3)
        self.writer = self.stage.writer("trips")
        wait_until("the cluster works", self.is_over)
        self.stage.nodes[2].kill()
        self.stage.nodes[3].kill()

    def can_create_topic(self) -> bool:
        admin = AdminClient(self.stage.site.client_config(SUPER_USER))
        topic = NewTopic("trips-archive", 1, 1)
        try:
            wait_for_all(admin.create_topics([topic], validate_only=True, request_timeout=4))
        except KafkaException:
            return False
        return True

    def has_effect(self) -> bool:
        has_dead_leader = self.stage.partitions("trips")[1].leader != 1
        return bool(self.writer.errors()) and has_dead_leader and not self.can_create_topic()

    def repair(self) -> None:
        self.start_nodes()

    def is_over(self) -> bool:
        return self.writer.is_healthy() and self.can_create_topic()

    def clean_up(self) -> None:
        self.start_nodes()

    def start_nodes(self) -> None:
        for node in self.stage.nodes.values():
            if not node.running:
                node.start()
