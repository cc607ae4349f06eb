"""The command lines of `benches/run round-trips`."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Row:
    """A command line, without its bootstrap server. `{n}` becomes a number that differs in each run."""

    line: str
    # The most round trips that the command may take.
    limit: int | None = None
    # Whether it covers all topics or groups, so that its round trips could grow with their number.
    is_listing: bool = False
    # A command that runs first, and is not counted.
    setup: str | None = None
    stdin: str = ""


def listing(line: str, limit: int | None = None) -> Row:
    return Row(line, limit, is_listing=True)


CREATE_TOPIC = "topics create scratch-{n} -p 3"
CREATE_GROUP = "groups reset-offsets scratch-{n} --topic topic-0 --to-earliest --create --execute"

KAFKA_TOOLS = [
    listing("kafka-consumer-groups --describe --all-groups", 15),
    listing("kafka-consumer-groups --describe --all-groups --state", 10),
    listing("kafka-consumer-groups --describe --all-groups --members"),
    Row("kafka-consumer-groups --reset-offsets --group group-0 --all-topics --to-earliest --dry-run"),
    listing("kafka-consumer-groups --list"),
    Row("kafka-consumer-groups --describe --group group-0"),
    listing("kafka-configs --describe --entity-type topics", 8),
    listing("kafka-configs --describe --entity-type brokers --all"),
    listing("kafka-topics --list"),
    listing("kafka-topics --describe"),
    Row("kafka-topics --create --topic scratch-{n}"),
    listing("kafka-get-offsets"),
    listing("kafka-log-dirs --describe"),
    listing("kafka-groups --list"),
    listing("kafka-acls --list"),
    listing("kafka-reassign-partitions --list"),
    listing("kafka-leader-election --election-type preferred --all-topic-partitions"),
    listing("kafka-transactions list"),
    Row("kafka-broker-api-versions"),
    Row("kafka-cluster cluster-id"),
    Row("kafka-features describe"),
    Row("kafka-metadata-quorum describe --status"),
    Row("kafka-console-consumer --topic topic-0 --partition 0 --offset earliest --max-messages 1"),
]

TOPICS = [
    listing("topics list"),
    Row("topics describe topic-0", 8),
    Row("topics skew topic-0"),
    Row("topics create scratch-{n}"),
    Row("topics alter scratch-{n} -p 6 --yes", setup=CREATE_TOPIC),
    Row("topics trim scratch-{n} --all --execute", setup=CREATE_TOPIC),
    Row("topics delete scratch-{n} --yes", setup=CREATE_TOPIC),
    Row("offsets get topic-0"),
    Row("configs describe --topic topic-0"),
    Row("configs set --topic scratch-{n} retention.ms=999999999", setup=CREATE_TOPIC),
    Row("configs unset --topic scratch-{n} retention.ms", setup=f"{CREATE_TOPIC} -c retention.ms=99999"),
    listing("export"),
]

RECORDS = [
    Row("produce scratch-{n}", setup=CREATE_TOPIC, stdin="a record\n"),
    Row("consume topic-0 --from-beginning -n 1"),
    Row("consume topic-0 --from -1 --until end"),
    Row("sql 'SELECT count(*) FROM \"topic-0\"'"),
    Row("copy topic-0 scratch-{n}", setup=CREATE_TOPIC),
    Row("backup create backup-{n} --topic topic-0"),
]

GROUPS = [
    listing("groups list"),
    Row("groups describe group-0"),
    listing("lag", 12),
    Row("lag group-0"),
    Row("explain group group-0"),
    Row("groups reset-offsets scratch-{n} --topic topic-0 --to-latest", setup=CREATE_GROUP),
    Row("groups reset-offsets scratch-{n} --topic topic-0 --to-latest --execute", 20, setup=CREATE_GROUP),
    Row("undo last --execute", setup="groups reset-offsets group-1 --topic topic-1 --to-earliest --execute"),
    Row("groups clone group-0 scratch-{n} --execute"),
    Row("groups delete-offsets scratch-{n} --topic topic-0 --yes", setup=CREATE_GROUP),
    Row("groups delete scratch-{n} --yes", setup=CREATE_GROUP),
]

CLUSTER = [
    listing("top --once", 12),
    listing("health --disk 100", 20),
    listing("wait --until in-sync"),
    listing("isr"),
    Row("doctor"),
    Row("cluster describe"),
    Row("cluster id"),
    listing("brokers list"),
    listing("brokers describe 1"),
    Row("brokers api-versions"),
    listing("brokers load"),
    listing("brokers log-dirs"),
    listing("brokers can-restart 1"),
    listing("brokers rebalance"),
    listing("brokers demote 1"),
    Row("brokers throttle"),
    listing("clients list"),
    Row("quorum describe"),
    Row("features describe"),
    listing("partitions elect --all"),
    listing("partitions reassign plan --balance"),
    listing("partitions reassign status"),
    listing("report stale"),
    listing("report capacity"),
    listing("report failures"),
    listing("transactions list"),
    listing("transactions find-hanging"),
    listing("explain lso"),
    Row("producers list topic-0"),
    listing("migrate check --to kafka"),
    listing("runbook consumer-lag"),
    listing("runbook under-replicated-partitions"),
]

SECURITY = [
    listing("acls list"),
    Row("acls explain --principal User:app --operation read --topic topic-0"),
    Row("acls add --group scratch-{n} --allow User:app --operation read"),
    Row("acls remove --group scratch-{n} --yes", setup="acls add --group scratch-{n} --allow User:app --operation read"),
    listing("quotas list"),
    Row("quotas set --user scratch-{n} producer_byte_rate=1MiB"),
    listing("users list"),
]

ROWS = [*TOPICS, *RECORDS, *GROUPS, *CLUSTER, *SECURITY, *KAFKA_TOOLS]
