"""Situations for the commands that have nothing to change in the fixtures, or that generated arguments rarely suit."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

# These commands cannot change the state that the walk reads, which is that of a healthy cluster at rest.
CANNOT_CHANGE = {
    "brokers restart": "it only runs the user's command, which restarts a process",
    "runbook broker-restart": "it only runs the user's command, which restarts a process",
    "runbook consumer-lag": "it only runs the user's command, which starts consumers",
    "runbook lost-controller": "it only runs the user's command, which starts a stopped controller",
    "runbook migrate": "it only runs the user's commands, which replace the software of a node",
    "runbook stalled-uploads": "it only runs the user's command, which repairs the access to a bucket",
    "runbook under-replicated-partitions": "it needs a stopped broker, and the state is read from all brokers",
    "failback": "it needs a second cluster, to which a standby has failed over",
    "recover": "it needs a second cluster, to which a standby has failed over",
    "partitions reassign resume": "it needs an interrupted reassignment, and the state is read only when none runs",
    "partitions reassign throttle": "it needs a running reassignment, and the state is read only when none runs",
    "partitions reassign cancel": "it needs a running reassignment, and the state is read only when none runs",
}


@dataclass(frozen=True)
class Scene:
    """Each scene gets a new cluster, with a dynamic quorum and two replicas of the internal topics."""

    arguments: str
    # The command lines that run first.
    setup: Sequence[str] = ()
    # The replicas of partition 0 of some topics. The leader stays if it is one of them.
    replicas: Mapping[str, list[int]] = field(default_factory=dict)


DOWNGRADE = "features downgrade {feature}={low} --execute"
CROWD = [f"partitions reassign move {topic} --onto 1,2 --execute" for topic in ("orders", "table", "spare")]
STANDBY = "copy orders standby --create-topics --translate-offsets --state progress"
SCENES = {
    "backup restore": Scene("backup --topic orders --rename orders=restored --no-groups --no-acls"),
    "brokers decommission": Scene("3 --throttle 900MB"),
    "brokers demote": Scene("3"),
    "brokers drain": Scene("3 --throttle 900MB"),
    "brokers rebalance": Scene("--leaders --replicas --throttle 900MB", CROWD),
    "configs unset": Scene("--topic table cleanup.policy"),
    "copy": Scene("orders spare"),
    "failover": Scene("standby", [STANDBY]),
    "features downgrade": Scene("{feature}={low}"),
    "features upgrade": Scene("{feature}={high}", [DOWNGRADE]),
    "groups undo-reset": Scene("billing", ["groups reset-offsets billing --topic orders --to-latest --execute"]),
    "partitions elect": Scene("orders:0", replicas={"orders": [2, 1]}),
    "partitions move-dir": Scene(
        "orders:0 --broker 1 --to {home}/data2",
        ["partitions move-dir orders:0 --broker 1 --to {home}/data"],
        replicas={"orders": [1, 2]},
    ),
    "quorum add": Scene("--config {follower_config}", ["quorum remove {follower} --execute"]),
    "quorum remove": Scene("{follower}"),
    "quotas unset": Scene("--user carol producer_byte_rate"),
    "redrive": Scene("orders spare"),
    "runbook disk-full": Scene("--limit 1 --trim orders --keep 1h --step-timeout 2s"),
    "runbook hanging-transaction": Scene("--open --older-than 1ms"),
    "runbook offset-reset": Scene("billing --topic orders --to-earliest"),
    "runbook skewed-partitions": Scene("--throttle 900MB", CROWD),
    "transactions abort": Scene("payer"),
}
CONFIGS = {"offsets.topic.replication.factor": "2", "transaction.state.log.replication.factor": "2"}


def feature(is_kafka: bool) -> dict[str, str]:
    """Returns a feature that can be downgraded, with its levels. Kafka 3.9 has no `group.version`."""
    if is_kafka:
        return {"feature": "metadata.version", "low": "3.8-IV0", "high": "3.9-IV0"}
    return {"feature": "group.version", "low": "0", "high": "1"}
