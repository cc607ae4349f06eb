"""Configs, quotas and manifests."""

import json

from tests.harness import SUPER_USER

from ..check import Check, one, pick
from ..features import CLIENT_METRICS, GROUP_CONFIGS
from ..table import Access, row
from ..world import CAROL, CAROL_BYTE_RATE, TOPICS

# A dynamic broker config that affects no other row.
BROKER_CONFIG, BROKER_DEFAULT = "log.cleaner.backoff.ms", "15000"


def byte_rates(c: Check, user: str) -> list[float]:
    """Reads quotas with logbus. `list_quotas` checks that command against a quota that Kafka's tool has set."""
    found = [quotas for quotas in c.json("quotas list", user=SUPER_USER) if quotas["entity"][0]["name"] == user]
    return [quota["value"] for quotas in found for quota in quotas["values"]]


@row("configs describe")
def describe_topic_configs(c: Check) -> None:
    configs = c.json("configs describe --topic app-flights --all")
    for name in ("retention.ms", "segment.bytes"):
        c.equal(one(configs, name=name)["value"], c.oracle.config_value("topic", "app-flights", name))


@row("configs describe")
def describe_broker_configs(c: Check) -> None:
    configs = c.json("configs describe --broker 2 --all", cluster_acl=True)
    c.equal(one(configs, name="log.dirs")["value"], c.cluster.nodes[2].configs["log.dirs"])


@row("configs set", "configs unset", access=Access.WRITE)
def change_topic_config(c: Check) -> None:
    topic = c.new_topic(["a", "b"])
    c.matches(c.run(f"configs set --topic {topic} retention.ms=1 --dry-run", warns=True).text, "2 of 2 records")
    c.run(f"configs set --topic {topic} retention.ms=999999999 max.message.bytes=2000000")
    c.eventually(lambda: c.oracle.config_value("topic", topic, "retention.ms"), "999999999")
    c.wait_for_brokers()
    c.run(f"configs unset --topic {topic} max.message.bytes")
    c.eventually(lambda: c.oracle.config_value("topic", topic, "max.message.bytes"), "1048588")
    # The limited user cannot read the broker's retention, which may be shorter.
    c.run(f"configs unset --topic {topic} retention.ms{' --execute' if c.limited else ''}", warns=c.limited)
    c.eventually(lambda: c.oracle.config_value("topic", topic, "retention.ms"), "604800000")


@row("configs set", access=Access.EXCLUSIVE)
def change_broker_config(c: Check) -> None:
    c.run(f"configs set --broker 2 {BROKER_CONFIG}=16000", cluster_acl=True)
    c.eventually(lambda: c.oracle.config_value("broker", 2, BROKER_CONFIG), "16000")
    c.run(f"configs unset --broker 2 {BROKER_CONFIG}")
    c.eventually(lambda: c.oracle.config_value("broker", 2, BROKER_CONFIG), BROKER_DEFAULT)


@row("configs set", access=Access.WRITE)
def change_group_config(c: Check) -> None:
    group = c.new_name()
    c.run(f"configs set --group {group} consumer.session.timeout.ms=50000", needs=GROUP_CONFIGS)
    c.eventually(lambda: c.oracle.config_value("group", group, "consumer.session.timeout.ms"), "50000")


@row("metrics subscriptions", access=Access.WRITE)
def list_metrics_subscriptions(c: Check) -> None:
    name = c.new_name()
    if c.has(CLIENT_METRICS):
        c.run(f"configs set --client-metrics {name} interval.ms=70000 match=client_id={name}", user=SUPER_USER)
    subscriptions = "metrics subscriptions"
    c.retry(lambda: one(c.json(subscriptions, needs=CLIENT_METRICS, cluster_acl=True), name=name, interval_ms="70000"))


@row("quotas list")
def list_quotas(c: Check) -> None:
    quotas = one(c.json("quotas list", cluster_acl=True), entity=[{"type": "user", "name": CAROL}])
    c.equal(pick(quotas["values"], "name", "value"), [("producer_byte_rate", CAROL_BYTE_RATE)])


@row("quotas describe")
def describe_quotas(c: Check) -> None:
    (quotas,) = c.json(f"quotas describe --user {CAROL}", cluster_acl=True)
    c.equal(pick(quotas["values"], "name", "value"), [("producer_byte_rate", CAROL_BYTE_RATE)])


@row("quotas set", access=Access.WRITE)
def set_quota(c: Check) -> None:
    user = c.new_name()
    c.run(f"quotas set --user {user} consumer_byte_rate=4096", cluster_acl=True)
    c.eventually(lambda: byte_rates(c, user), [4096])


@row("quotas unset", access=Access.WRITE)
def unset_quota(c: Check) -> None:
    user = c.new_name()
    c.run(f"quotas set --user {user} consumer_byte_rate=4096", user=SUPER_USER)
    c.wait_for_brokers()
    c.eventually(lambda: byte_rates(c, user), [4096])
    c.run(f"quotas unset --user {user} consumer_byte_rate", cluster_acl=True)
    c.eventually(lambda: byte_rates(c, user), [])


@row("explain throttle")
def explain_throttle(c: Check) -> None:
    quotas = c.json(f"explain throttle reports --user {CAROL}", cluster_acl=True)["quotas"]
    c.equal([limit["value"] for quota in quotas for limit in quota["limits"]], [CAROL_BYTE_RATE])


@row("export", "plan")
def exported_manifest_matches_cluster(c: Check) -> None:
    manifest = c.run("export").out
    c.equal([topic for topic in sorted(TOPICS) if f"  {topic}:\n" in manifest], c.visible(TOPICS))
    c.equal([str(value) in manifest for value in (CAROL, CAROL_BYTE_RATE, "User:app")], [not c.limited] * 3)
    c.file("cluster.yaml", manifest)
    c.equal(c.json("plan -f cluster.yaml"), [])


@row("export", "plan", access=Access.WRITE)
def exported_configs_of_older_releases_are_accepted(c: Check) -> None:
    name = (
        "message.timestamp.after.max.ms" if c.cluster.release.at_least("4.0") else "message.timestamp.difference.max.ms"
    )
    manifest = c.run(f"export --topic {c.new_topic(configs={name: '86400000'})}").out
    c.matches(manifest, name)
    c.equal(c.json("plan -f -", stdin=manifest), [])


@row("plan", "apply", access=Access.WRITE)
def apply_manifest(c: Check) -> None:
    old, new = c.new_topic(), c.new_name()
    topic = {"partitions": 2, "replication_factor": 2, "configs": {"max.message.bytes": 2000000}}
    manifest = json.dumps({"topics": {old: topic, new: topic}})
    c.equal(set(pick(c.json("plan -f -", stdin=manifest, exit=5), "name")), {old, new})
    c.run("apply -f - --execute", stdin=manifest, warns="adding partitions|partitions cannot be removed")
    c.eventually(lambda: [len(c.oracle.replicas(name)) for name in (old, new)], [2, 2], "partition counts")
    c.eventually(
        lambda: [c.oracle.config_value("topic", name, "max.message.bytes") for name in (old, new)], ["2000000"] * 2
    )


@row("undo", access=Access.EXCLUSIVE)
def undo_config_change(c: Check) -> None:
    topic = c.new_topic(configs={"max.message.bytes": "2000000"})
    c.run(f"configs set --topic {topic} max.message.bytes=3000000")
    c.run("undo last --yes")
    c.eventually(lambda: c.oracle.config_value("topic", topic, "max.message.bytes"), "2000000")
