"""The Kafka-named admin tools."""

import json
import re

from tests.harness import free_port

from ..check import Check, one, pick
from ..features import CLIENT_METRICS, KRAFT, REPLICATION_FACTOR_GUARD, TRANSACTION_APIS
from ..table import Access, Situation, row
from ..world import BILLING_OFFSETS, CAROL, CAROL_BYTE_RATE, IDLE_GROUPS, OPEN_TRANSACTION, OPEN_TRANSACTION_START
from .groups import billing_lags, consumer_groups_among
from .reassignments import check_elected, plan_file, topic_with_wrong_leader
from .topics import NOON


def profile(c: Check) -> dict[str, str]:
    """Returns an environment that gives the user's credentials to a tool that has no option for them."""
    properties = c.file("user.properties", f"bootstrap.servers={c.bootstrap}\n{c.config_file.read_text()}")
    c.run(f"profiles import {properties}", connect=False, warns=True)
    return {"LOGBUS_PROFILE": "user"}


@row("kafka-topics", "kafka-run-class")
def kafka_topics_describe(c: Check) -> None:
    c.equal(c.run("kafka-topics --list").out.split(), c.visible(c.oracle.topics()))
    described = c.run("kafka-topics --describe --topic app-flights").out
    for n, partition in enumerate(c.oracle.topics()["app-flights"]):
        replicas = ",".join(map(str, partition.replicas))
        c.matches(described, rf"Partition: {n}\s+Leader: {partition.leader}\s+Replicas: {replicas}\s")
    connection = f"--bootstrap-server {c.bootstrap} --command-config {c.config_file}"
    by_class = c.run(f"kafka-run-class kafka.admin.TopicCommand {connection} --list", connect=False)
    c.equal(by_class.out.split(), c.visible(c.oracle.topics()))


@row("kafka-topics", access=Access.WRITE, smoke=True)
def kafka_topics_life_cycle(c: Check) -> None:
    topic = c.new_name()
    c.run(f"kafka-topics --create --topic {topic} --partitions 1 --replication-factor 2")
    c.oracle.wait_for_topic(topic)
    c.run(f"kafka-topics --alter --topic {topic} --partitions 2")
    c.eventually(lambda: [len(replicas) for replicas in c.oracle.replicas(topic)], [2, 2])
    c.run(f"kafka-topics --delete --topic {topic}")
    c.eventually(lambda: c.oracle.replicas(topic), [])


@row("kafka-configs", access=Access.WRITE)
def kafka_configs_of_topic(c: Check) -> None:
    topic = c.new_topic()
    c.run(f"kafka-configs --alter --topic {topic} --add-config retention.ms=7200000")
    c.eventually(lambda: c.oracle.config_value("topic", topic, "retention.ms"), "7200000")
    c.retry(lambda: c.matches(c.run(f"kafka-configs --describe --topic {topic}").out, "retention.ms=7200000"))


@row("kafka-configs")
def kafka_configs_of_users(c: Check) -> None:
    output = c.run("kafka-configs --describe --entity-type users", cluster_acl=True).out
    c.matches(output, f"'{CAROL}' are producer_byte_rate={CAROL_BYTE_RATE}", f"'{CAROL}' are SCRAM-SHA-512")


@row("kafka-acls", access=Access.WRITE)
def kafka_acls(c: Check) -> None:
    user = c.new_name()
    acl = f"--allow-principal User:{user} --operation Read --topic {user}"
    c.run(f"kafka-acls --add {acl}", cluster_acl=True)
    c.eventually(lambda: c.oracle.acls(user), [(user, "READ")])
    c.retry(lambda: c.matches(c.run(f"kafka-acls --list --topic {user}").out, f"principal=User:{user}.*operation=READ"))
    c.run(f"kafka-acls --remove --force {acl}")
    c.eventually(lambda: c.oracle.acls(user), [])


@row("kafka-consumer-groups")
def kafka_consumer_groups_describe(c: Check) -> None:
    c.equal(sorted(c.run("kafka-consumer-groups --list").out.split()), c.visible(c.oracle.groups()))
    described = c.run("kafka-consumer-groups --describe --group app-billing").out
    for n, (committed, lag) in enumerate(zip(BILLING_OFFSETS, billing_lags(c), strict=True)):
        c.matches(described, rf"app-flights +{n} +{committed} +{committed + lag} +{lag} ")


@row("kafka-consumer-groups", access=Access.WRITE)
def kafka_consumer_groups_reset(c: Check) -> None:
    group, time = c.new_group([1, 2, 3]), NOON.replace("Z", ".000Z")
    c.run(f"kafka-consumer-groups --reset-offsets --group {group} --topic app-flights --to-datetime {time} --execute")
    c.equal(c.oracle.committed(group, "app-flights"), c.world.flight_offsets_at(NOON))
    c.run(f"kafka-consumer-groups --delete --group {group}")
    c.holds(group not in c.oracle.groups(), "the group to be gone")


@row("kafka-groups")
def kafka_groups(c: Check) -> None:
    c.equal(pick(c.json("kafka-groups --list"), "group"), c.visible(c.oracle.groups()))


@row("kafka-share-groups", "kafka-streams-groups")
def other_group_tools_list_no_consumer_group(c: Check) -> None:
    for tool in ("kafka-share-groups", "kafka-streams-groups"):
        c.equal(consumer_groups_among(c, f"{tool} --list"), [])


@row("kafka-share-groups", "kafka-streams-groups", access=Access.EXCLUSIVE)
def other_group_tools_delete_no_consumer_group(c: Check) -> None:
    def restore() -> None:
        # Repeated commits would make an idle group look like a running job.
        for group in IDLE_GROUPS.keys() - c.oracle.groups():
            c.oracle.commit(group, *IDLE_GROUPS[group])

    c.cleanup.callback(restore)
    for tool in ("kafka-share-groups", "kafka-streams-groups"):
        c.run(f"{tool} --delete --all-groups", exit=(0, 1, 4), warns=True)
        c.run(f"{tool} --delete --group app-billing", exit=1)
        c.holds(IDLE_GROUPS.keys() <= c.oracle.groups(), "the consumer groups to remain")


@row("kafka-streams-application-reset", access=Access.WRITE)
def kafka_streams_application_reset(c: Check) -> None:
    application = c.new_group([1, 2, 3])
    changelog = f"{application}-store-changelog"
    c.oracle.create_topic(changelog, [[1, 2]])
    c.run(f"kafka-streams-application-reset --application-id {application} --input-topics app-flights")
    c.equal(c.oracle.committed(application, "app-flights"), [0, 0, 0])
    c.eventually(lambda: c.oracle.replicas(changelog), [])


@row("kafka-get-offsets")
def kafka_get_offsets(c: Check) -> None:
    expected = [f"app-flights:{n}:{count}" for n, count in enumerate(c.world.flight_counts)]
    c.equal(c.run("kafka-get-offsets --topic app-flights").out.split(), expected)


@row("kafka-delete-records", access=Access.WRITE)
def kafka_delete_records(c: Check) -> None:
    topic = c.new_topic(["a", "b", "c"])
    offsets = c.file("offsets.json", {"version": 1, "partitions": [{"topic": topic, "partition": 0, "offset": 2}]})
    c.run(f"kafka-delete-records --offset-json-file {offsets}")
    c.equal(c.oracle.start_offsets(topic), [2])


@row("kafka-leader-election", access=Access.WRITE)
def kafka_leader_election(c: Check) -> None:
    topic = topic_with_wrong_leader(c)
    c.run(f"kafka-leader-election --election-type preferred --topic {topic} --partition 0", cluster_acl=True)
    check_elected(c, topic)


@row("kafka-preferred-replica-election", access=Access.WRITE)
def kafka_preferred_replica_election(c: Check) -> None:
    topic = topic_with_wrong_leader(c)
    partitions = c.file("partitions.json", {"partitions": [{"topic": topic, "partition": 0}]})
    options = f"--bootstrap-server {c.bootstrap} --admin.config {c.config_file} --path-to-json-file {partitions}"
    c.run(f"kafka-preferred-replica-election {options}", connect=False, cluster_acl=True, warns=True)
    check_elected(c, topic)


@row("kafka-reassign-partitions", access=Access.WRITE)
def kafka_reassign_partitions(c: Check) -> None:
    topic = c.new_topic(["a"], replicas=[1])
    reassign = f"kafka-reassign-partitions --reassignment-json-file {plan_file(c, topic, [2])}"
    c.run(f"{reassign} --execute --additional", cluster_acl=True)
    c.eventually(lambda: c.oracle.replicas(topic), [[2]])
    c.retry(lambda: c.matches(c.run(f"{reassign} --verify --preserve-throttles").out, f"{topic}-0 is completed"))


@row("kafka-reassign-partitions", access=Access.WRITE, situations=[Situation.SUPER_USER])
def replication_factor_guard_is_never_dropped(c: Check) -> None:
    topic = c.new_topic()
    reassign = f"kafka-reassign-partitions --reassignment-json-file {plan_file(c, topic, [1])} --execute --additional"
    output = c.run(f"{reassign} --disallow-replication-factor-change", exit=1).text
    has_guard = c.has(REPLICATION_FACTOR_GUARD)
    c.matches(output, "(?i)replication factor" if has_guard else REPLICATION_FACTOR_GUARD.error_pattern(c.cluster))
    c.equal(c.oracle.replicas(topic), [[1, 2]])


@row("kafka-log-dirs")
def kafka_log_dirs(c: Check) -> None:
    output = c.run("kafka-log-dirs --describe --broker-list 1 --topic-list app-flights", cluster_acl=True).out
    (broker,) = json.loads(output.splitlines()[-1])["brokers"]
    replica = one((p for found in broker["logDirs"] for p in found["partitions"]), partition="app-flights-0")
    c.equal(replica["size"], c.world.segment_bytes(1, "app-flights"))


@row("kafka-dump-log")
def kafka_dump_log(c: Check) -> None:
    (segment,) = c.world.partition_dir(1, "app-flights").glob("*.log")
    output = c.run(f"kafka-dump-log --files {segment} --print-data-log", connect=False).out
    c.equal(re.findall(r"payload: (.*)", output), [flight.value for flight in c.world.flights_in(0)])


@row("kafka-broker-api-versions")
def kafka_broker_api_versions(c: Check) -> None:
    output = c.run("kafka-broker-api-versions").out
    c.equal(sorted(int(n) for n in re.findall(r"\(id: (\d+) .*-> \($", output, re.MULTILINE)), c.live_brokers)
    low, high = c.oracle.api_versions(1)[3]
    c.matches(output, rf"Metadata\(3\): {low} to {high} ")


@row("kafka-cluster")
def kafka_cluster(c: Check) -> None:
    connection = f"--bootstrap-server {c.bootstrap} --command-config {c.config_file}"
    c.matches(c.run(f"kafka-cluster cluster-id {connection}", connect=False).out, c.world.cluster_id)
    endpoints = c.json(f"kafka-cluster list-endpoints {connection}", connect=False)
    c.equal(pick(endpoints, "id", "port"), [(node.id, node.port) for node in c.cluster.running_nodes()])


@row("kafka-features")
def kafka_features(c: Check) -> None:
    features = c.json("kafka-features describe")["features"]
    expected = {name: level for name, level in c.oracle.feature_levels().items() if level}
    c.equal({feature["name"]: feature["finalized"] for feature in features if feature["finalized"]}, expected)


@row("kafka-metadata-quorum")
def kafka_metadata_quorum(c: Check) -> None:
    output = c.run("kafka-metadata-quorum describe --status", needs=KRAFT, cluster_acl=True).out
    c.matches(output, rf"LeaderId:\s+{c.oracle.quorum()[0]}\n", rf"ClusterId:\s+{c.world.cluster_id}\n")


@row("kafka-client-metrics", access=Access.WRITE)
def kafka_client_metrics(c: Check) -> None:
    name = c.new_name()
    alter = f"kafka-client-metrics --alter --name {name} --interval 70000 --match client_id={name}"
    c.run(alter, needs=CLIENT_METRICS, cluster_acl=True)
    c.retry(lambda: c.matches(c.run(f"kafka-client-metrics --describe --name {name}").out, "interval.ms=70000"))


@row("kafka-delegation-tokens", access=Access.WRITE)
def kafka_delegation_tokens(c: Check) -> None:
    (token,) = c.json("kafka-delegation-tokens --create --max-life-time-period 3600000")
    c.equal((token["owner"], token["max_ms"] - token["issued_ms"]), (f"User:{c.user}", 3_600_000))
    c.retry(lambda: one(c.json("kafka-delegation-tokens --describe"), token_id=token["token_id"]))


@row("kafka-transactions")
def kafka_transactions(c: Check) -> None:
    producers = c.json("kafka-transactions describe-producers --topic app-payments --partition 0")
    c.equal(pick(producers, "transaction_start"), [OPEN_TRANSACTION_START])
    listed = c.json("kafka-transactions list", needs=TRANSACTION_APIS)
    one(listed, transactional_id=OPEN_TRANSACTION, state="Ongoing", producer_id=producers[0]["producer_id"])


@row("connect-internal-topics", access=Access.WRITE)
def connect_internal_topics(c: Check) -> None:
    name = c.new_name()
    worker = f"bootstrap.servers={c.bootstrap}\ngroup.id={name}\n{c.config_file.read_text()}"
    worker += "offset.storage.partitions=2\nstatus.storage.partitions=2\n"
    for kind in ("key", "value"):
        worker += f"{kind}.converter=org.apache.kafka.connect.json.JsonConverter\n"
    for store in ("config", "offset", "status"):
        worker += f"{store}.storage.topic={name}-{store}\n{store}.storage.replication.factor=2\n"
    c.run(f"connect-internal-topics create --worker-config {c.file('worker.properties', worker)}", connect=False)
    c.eventually(lambda: [len(c.oracle.replicas(f"{name}-{s}")) for s in ("config", "offset", "status")], [1, 2, 2])
    c.equal(c.oracle.config_value("topic", f"{name}-offset", "cleanup.policy"), "compact")


@row("zookeeper-shell")
def zookeeper_shell(c: Check) -> None:
    env = profile(c)
    c.matches(
        c.run(f"zookeeper-shell {c.bootstrap} ls /brokers/ids", connect=False, env=env).out,
        re.escape(str(c.live_brokers)),
    )
    is_denied = not c.cluster.zookeeper
    output = c.run(f"zookeeper-shell {c.bootstrap} get /controller", connect=False, env=env, cluster_acl=is_denied).out
    controller = c.cluster.metadata().controller if c.cluster.zookeeper else c.oracle.quorum()[0]
    c.matches(output, f'"brokerid":{controller}')


@row("zookeeper-shell", situations=[Situation.SUPER_USER])
def zookeeper_shell_does_not_claim_to_reach_zookeeper(c: Check) -> None:
    """Without ZooKeeper, the address is a port on which nothing listens."""
    address = c.cluster.zookeeper.address if c.cluster.zookeeper else f"127.0.0.1:{free_port()}"
    output = c.run(f"zookeeper-shell {address} ls /brokers/ids", connect=False, exit=(1, 3))
    c.holds("SyncConnected" not in output.text, "no claim of a connection")
    if c.cluster.zookeeper:
        c.matches(output.text, "broker")
