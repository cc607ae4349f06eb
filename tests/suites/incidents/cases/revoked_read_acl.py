from confluent_kafka.admin import AclOperation, ResourceType

from tests.harness import wait_until
from tests.suites.incidents.incident import LAG_NOTICED_S, Cause, Incident, Source

GROUP_KINDS = ("group-stalled", "group-stopped", "group-undeclared", "high-lag")


class RevokedReadAcl(Incident):
    """A clean-up of ACLs removes a running consumer's Read on its topic. It may still read its group."""

    title = "A consumer loses the Read ACL on its topic"
    source = Source("Recurring questions in the clients' issue trackers")
    # A logbus broker reports the denials themselves.
    causes = (Cause("producer-refused:auditing-reader", *(f"{kind}:auditing" for kind in GROUP_KINDS), mentions="User:app"),)
    true_reasons = ("missing-acl",)
    develops_in_s = LAG_NOTICED_S
    ends_with_command = True
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("journal", 2)
        self.stage.writer("journal", rate=2)
        self.reader = self.stage.reader("auditing", "journal")
        wait_until("the group commits", lambda: len(self.stage.committed("auditing", "journal")) == 2)

        self.stage.revoke(ResourceType.TOPIC, "journal", AclOperation.READ)

    def has_effect(self) -> bool:
        return not self.reader.recent(10) and self.stage.lag("auditing", "journal") > 20

    def repair(self) -> None:
        self.stage.allow(ResourceType.TOPIC, "journal", AclOperation.READ)

    def is_over(self) -> bool:
        return self.reader.delay_s() < 5
