from confluent_kafka.admin import ConfigResource, ResourceType

from tests.suites.incidents.incident import Cause, Incident, Source
from tests.suites.incidents.stage import wait_for_all

DAY_S = 86_400


class SchemasNotCompacted(Incident):
    """`_schemas` was created with the default `cleanup.policy`. Its schemas are six days old, and expire after seven."""

    title = "The Schema Registry's topic is not compacted"
    source = Source("Recurring questions in the Schema Registry's issue tracker")
    causes = (Cause("state-topic-not-compacted:_schemas"),)
    ends_with_command = True
    is_from_trial = True

    def set_up(self) -> None:
        self.stage.create_topic("_schemas")
        self.stage.write("_schemas", 40, age_s=6 * DAY_S)

    def cleanup_policy(self) -> str:
        [configs] = wait_for_all(
            self.stage.site.admin.describe_configs([ConfigResource(ResourceType.TOPIC, "_schemas")])
        )
        return configs["cleanup.policy"].value

    def has_effect(self) -> bool:
        return self.cleanup_policy() == "delete"

    def repair(self) -> None:
        self.stage.set_configs("_schemas", {"cleanup.policy": "compact"})

    def is_over(self) -> bool:
        return self.cleanup_policy() == "compact"
