"""The group workloads by name."""

from tests.suites.groups.consumer_groups import Consumers, RegexConsumers, StaticConsumers
from tests.suites.groups.share_groups import ShareConsumers
from tests.suites.groups.streams_groups import StreamsInstances
from tests.suites.groups.workload import Environment, Workload

WORKLOADS: dict[str, type[Workload]] = {
    "consumer": Consumers,
    "regex": RegexConsumers,
    "static": StaticConsumers,
    "share": ShareConsumers,
    "streams": StreamsInstances,
}


def create(name: str, environment: Environment) -> Workload:
    return WORKLOADS[name](environment, f"flights-{name}")
