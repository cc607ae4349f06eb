from tests.harness import wait_until
from tests.suites.incidents.clients import Reader
from tests.suites.incidents.incident import Cause, Incident, Source


def partitions_of_orders(reader: Reader) -> int:
    """Returns the number of partitions from which a consumer has recently got orders."""
    return len({record.partition for record in reader.recent(4) if record.topic == "orders"})


class SharedGroupId(Incident):
    """A second application copies the group ID `billing`, and also reads another topic. Each gets half of the orders."""

    title = "Two applications share a group ID"
    source = Source("A variation of kafkajs issue 699")
    causes = (Cause("group-subscriptions-differ:billing"),)
    develops_in_s = 30

    def set_up(self) -> None:
        self.stage.create_topic("orders", 4)
        self.stage.create_topic("refunds")
        self.stage.writer("orders", rate=4)
        self.stage.writer("refunds", rate=1)
        self.billing = self.stage.reader("billing", "orders")
        wait_until("billing gets all orders", lambda: partitions_of_orders(self.billing) == 4)
        self.fraud = self.stage.reader("billing", "orders", "refunds", configs={"client.id": "fraud-check"})

    def has_effect(self) -> bool:
        return partitions_of_orders(self.billing) == 2 and partitions_of_orders(self.fraud) == 2

    def repair(self) -> None:
        self.fraud.stop()
        self.fraud = self.stage.reader("fraud-check", "orders", "refunds", configs={"client.id": "fraud-check"})

    def is_over(self) -> bool:
        return partitions_of_orders(self.billing) == 4 and partitions_of_orders(self.fraud) == 4
