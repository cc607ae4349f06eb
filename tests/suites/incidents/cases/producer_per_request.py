import time

from confluent_kafka import Producer

from tests.suites.incidents import protocol
from tests.suites.incidents.clients import Repeater
from tests.suites.incidents.incident import Cause, Incident, Source
from tests.suites.incidents.site import APP_USER

EARLIER_REQUESTS = 3000


class ProducerPerRequest(Incident):
    """A service creates an idempotent producer for each request. The brokers must remember thousands of IDs."""

    # To save time, the test sends the requests of the first 3,000 producers on one connection.

    title = "An application creates a producer for each request"
    source = Source("PagerDuty's postmortem of August 2025")
    causes = (Cause("producer-ids-growing:api-usage"),)

    def set_up(self) -> None:
        self.stage.create_topic("api-usage")
        self.config = self.stage.client_config("api-gateway", {"enable.idempotence": True})
        self.service = self.stage.start(Repeater(self.handle_request, pause_s=0.3))

        # Real clients would need many minutes for these, so one connection sends what they would have sent.
        with self.stage.site.connect(user=APP_USER) as connection:
            protocol.write_as_new_producers(connection, "api-usage", EARLIER_REQUESTS)

    def handle_request(self) -> None:
        producer = Producer(self.config)
        producer.produce("api-usage", "GET /incidents")
        producer.flush(10)

    def count_producers(self) -> int:
        with self.stage.site.connect() as connection:
            return protocol.count_producers(connection, "api-usage")

    def has_effect(self) -> bool:
        return self.count_producers() > EARLIER_REQUESTS + 3

    def repair(self) -> None:
        self.service.stop()
        self.stage.writer("api-usage", configs=self.config)

    def is_over(self) -> bool:
        producers, records = self.count_producers(), self.stage.end_offsets("api-usage")[0]
        time.sleep(3)
        return self.stage.end_offsets("api-usage")[0] > records + 5 and self.count_producers() == producers
