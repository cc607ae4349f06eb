from confluent_kafka.admin import AclOperation, ResourceType

from tests.harness import wait_until
from tests.suites.incidents.clients import Reader
from tests.suites.incidents.incident import LAG_LIMIT_S, Cause, Expectation, Incident, Score, Source


class MissingGroupAcl(Incident):
    """A release changes an application's group ID, and the ACL still names the old one. The consumer cannot join."""

    title = "A consumer has no ACL for its group"
    source = Source("confluentinc/examples issue 175", "https://github.com/confluentinc/examples/issues/175")
    causes = (
        Cause(
            "producer-refused:accounts-reader", error="GROUP_AUTHORIZATION_FAILED", user="app", resource="accounts-v2"
        ),
    )
    # The old group has no consumer.
    true_reasons = ("no-members",)
    develops_in_s = LAG_LIMIT_S + 20
    on_kafka = Expectation(
        Score.SYMPTOM, "Apache Kafka's API does not report denied requests, so only the old group shows."
    )
    ends_with_command = True
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("postings", 3)
        self.stage.writer("postings")
        old_release = self.stage.reader("accounts", "postings")
        wait_until("the group commits", lambda: len(self.stage.committed("accounts", "postings")) == 3)
        old_release.stop()

        # `stage.reader` would create the ACL.
        self.stage.touch("accounts-v2")
        self.stage.groups.append("accounts-v2")
        config = self.stage.client_config("accounts-reader", {"group.id": "accounts-v2"})
        self.reader = self.stage.start(Reader(config, ["postings"], work_s=0))

    def has_effect(self) -> bool:
        return "GROUP_AUTHORIZATION_FAILED" in self.reader.errors and not self.reader.processed

    def repair(self) -> None:
        self.stage.allow(ResourceType.GROUP, "accounts-v2", AclOperation.READ)

    def is_over(self) -> bool:
        return self.reader.delay_s() < 5
