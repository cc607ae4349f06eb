"""A share group that leaves records unfinished, so that its state has gaps and delivery counts to carry over."""

from contextlib import closing
from typing import Any

from confluent_kafka import AcknowledgeType

from tests.harness.waits import holds_within
from tests.suites.groups import rdkafka_share
from tests.suites.groups.workload import TIMEOUT_SECONDS, Environment, Failure

GROUP = "unfinished"
RECORDS = 10


class UnfinishedRecords:
    def __init__(self, environment: Environment) -> None:
        self.environment = environment
        self.offsets = list(range(RECORDS))
        self.deliveries = 0
        environment.create_topic(GROUP, 1)
        environment.configure_group(GROUP, "share.auto.offset.reset=earliest")
        environment.tool("produce", GROUP, stdin="".join(f"{offset}\n" for offset in self.offsets))

    def deliver(self) -> None:
        """Expects each unfinished record with the next delivery count, accepts two of them, and releases the others."""
        self.deliveries += 1
        accepted = (self.offsets[0], self.offsets[3])
        with closing(rdkafka_share.connect(self.environment.bootstrap, GROUP, GROUP)) as consumer:
            messages: list[Any] = []

            def has_messages() -> bool:
                messages.extend(consumer.poll(1))
                return bool(messages)

            holds_within(has_messages, TIMEOUT_SECONDS, pause=0)
            found = [(message.offset(), message.delivery_count()) for message in messages]
            if found != (expected := [(offset, self.deliveries) for offset in self.offsets]):
                raise Failure(f"{GROUP}: expected the offsets and delivery counts {expected}, but got {found}")
            for message in messages:
                is_accepted = message.offset() in accepted
                consumer.acknowledge(message, AcknowledgeType.ACCEPT if is_accepted else AcknowledgeType.RELEASE)
            if list((results := consumer.commit_sync()).values()) != [None]:
                raise Failure(f"{GROUP}: the acknowledgements failed: {results}")
        self.offsets = [offset for offset in self.offsets if offset not in accepted]
