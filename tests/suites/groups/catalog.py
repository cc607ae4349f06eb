"""The group workloads by name."""

from consumer_groups import Consumers, RegexConsumers, StaticConsumers
from share_groups import ShareConsumers
from streams_groups import StreamsInstances
from workload import Environment, Workload

WORKLOADS: dict[str, type[Workload]] = {
    "consumer": Consumers,
    "regex": RegexConsumers,
    "static": StaticConsumers,
    "share": ShareConsumers,
    "streams": StreamsInstances,
}


def create(name: str, environment: Environment) -> Workload:
    return WORKLOADS[name](environment, f"flights-{name}")
