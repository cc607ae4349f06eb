"""The commands that read and write records."""

import json
from collections import Counter
from typing import Any

from ..check import Check, one, pick
from ..oracle import Record
from ..table import BOTH_USERS_UP_AND_DOWN, Access, Situation, row
from ..world import BILLING_OFFSETS, ORDERS_PER_PARTITION, TOPICS


@row("produce", access=Access.WRITE, situations=BOTH_USERS_UP_AND_DOWN)
def produce(c: Check) -> None:
    topic = c.new_topic()
    c.run(f"produce {topic} -k : -z zstd", stdin="k1:v1\nk2:v2\n")
    c.equal([(record.key, record.value) for record in c.oracle.records(topic)], [("k1", "v1"), ("k2", "v2")])


@row("consume", situations=BOTH_USERS_UP_AND_DOWN)
def consume(c: Check) -> None:
    found = c.run("consume app-flights --from-beginning --until end -f '{partition} {key} {value}'").out.splitlines()
    c.equal(sorted(found), sorted(f"{flight.partition} {flight.key} {flight.value}" for flight in c.world.flights))
    committed = c.run("consume app-payments --from-beginning --until end --read-committed", warns=True)
    c.equal(committed.out, "paid\npaid\n")
    c.matches(committed.text, "an open transaction holds back 3 offsets")


@row("consume", access=Access.WRITE)
def consume_in_group(c: Check) -> None:
    topic, group = c.new_topic(["a", "b", "c"]), c.new_name()
    c.equal(c.run(f"consume {topic} --group {group} --from-beginning -n 2").out, "a\nb\n")
    c.equal(c.oracle.committed(group, topic), [2])


@row("consume", situations=[Situation.LIMITED_USER])
def consume_foreign_topic_is_denied(c: Check) -> None:
    c.run("consume other-ledger --from-beginning --until end", cluster_acl=True)


@row("consume", "copy", "kafka-console-consumer", access=Access.WRITE, situations=[Situation.SUPER_USER])
def read_old_message_formats(c: Check) -> None:
    """From Kafka 3.0 on, brokers ignore `message.format.version`, so only the current format is read there."""
    values = [f"value-{n}" for n in range(5)]
    for version in ("0.9.0", "0.10.2"):
        configs = {} if c.cluster.release.at_least("3.0") else {"message.format.version": version}
        topic, copy = c.new_topic(values, configs=configs), c.new_topic()
        c.equal(c.run(f"consume {topic} --from-beginning --until end").out.split(), values)
        c.equal(
            c.run(f"kafka-console-consumer --topic {topic} --partition 0 --offset 0 --max-messages 5").out.split(),
            values,
        )
        c.run(f"copy {topic} {copy}")
        c.equal(c.oracle.values(copy), values)


@row("sql", situations=BOTH_USERS_UP_AND_DOWN)
def query_topic(c: Check) -> None:
    found = c.run("""sql 'SELECT origin, count(*) FROM "app-flights" GROUP BY 1 ORDER BY 1' -o csv --no-headers""")
    origins = Counter(json.loads(flight.value)["origin"] for flight in c.world.flights)
    c.equal(found.out.split(), [f"{origin},{count}" for origin, count in sorted(origins.items())])


@row("sql")
def query_cluster_state(c: Check) -> None:
    def query(statement: str) -> list[str]:
        # The limited user gets the visible rows, as a partial result.
        return c.run(f'sql "{statement}" -o csv --no-headers', exit=4 if c.limited else 0).out.split()

    lag = len(c.world.flights) - sum(BILLING_OFFSETS)
    c.equal(query("SELECT sum(lag) FROM groups() WHERE group_id = 'app-billing'"), [str(lag)])
    c.equal(query("SELECT count(*) FROM partitions() WHERE topic = 'app-flights'"), ["3"])
    c.holds("-1" in query("SELECT value FROM configs() WHERE name = 'retention.ms'"), "app-flights' retention.ms")


@row("copy", access=Access.WRITE)
def copy_with_offsets(c: Check) -> None:
    copy, group = c.new_name(), c.new_group(BILLING_OFFSETS)
    c.run(f"copy app-flights {copy} --create-topics --translate-offsets={group}")
    c.equal(c.oracle.records(copy), c.world.flights)
    c.equal(c.oracle.committed(group, copy), BILLING_OFFSETS)


@row("failover", access=Access.WRITE)
def failover(c: Check) -> None:
    """The limited user may not read the group logbus-standby."""
    topic = c.new_topic()
    c.matches(c.run(f"failover {topic}", exit=4, cluster_acl=True).text, "Nothing was changed")


@row("recover", "failback", access=Access.WRITE)
def recover_and_fail_back(c: Check) -> None:
    """Both refuse topics that have not failed over."""
    topic, other = c.new_topic(), c.new_topic()
    c.matches(c.run(f"recover {topic} {other} --state progress", exit=1).text, "has not failed over")
    c.run("failback", exit=1)


@row("redrive", access=Access.WRITE)
def redrive(c: Check) -> None:
    origin, dead_letters = c.new_topic(), c.new_topic()
    c.oracle.produce(dead_letters, [Record(0, "key", "failed", headers=(("kafka_dlt-original-topic", origin),))])
    for warns in ("no saved progress", ""):
        c.run(f"redrive {dead_letters} --group {dead_letters}", warns=warns)
        c.equal(c.oracle.values(origin), ["failed"])


def is_about_access(warning: str) -> bool:
    return "ACL" in warning or "this principal may describe" in warning


@row("backup create", "backup restore", access=Access.WRITE)
def back_up_and_restore(c: Check) -> None:
    topic, group, restored = (
        c.new_topic(["a", "b", "c"], configs={"retention.ms": "7200000"}),
        c.new_name(),
        c.new_name(),
    )
    c.oracle.commit(group, topic, [2])
    report = c.json(f"backup create nightly --topic {topic} --no-schemas", warns=True)
    warnings = [warning for warning in report["warnings"] if "share groups" not in warning]
    c.equal([warning for warning in warnings if not (c.limited and is_about_access(warning))], [], "warnings")
    c.equal(report["acls"] is None, c.limited, "unknown ACLs:")
    c.equal(pick(report["topics"], "topic", "records", "groups"), [(topic, 3, [group])])
    c.run(f"backup restore nightly --rename {topic}={restored} --execute")
    c.equal(c.oracle.records(restored), c.oracle.records(topic))
    c.eventually(lambda: c.oracle.config_value("topic", restored, "retention.ms"), "7200000")
    c.equal(c.oracle.committed(group, restored), [], "offsets beside the original")


@row("dump-log", smoke=True)
def dump_log(c: Check) -> None:
    lines = c.run(f"dump-log {c.world.partition_dir(1, 'app-flights')} -p -o json", connect=False).json_lines()
    records = [(line["offset"], line["key"], line["timestamp"]) for line in lines if line["kind"] == "record"]
    c.equal(records, [(n, flight.key, flight.timestamp_ms) for n, flight in enumerate(c.world.flights_in(0))])


@row("dump-log", situations=[Situation.SUPER_USER])
def dump_internal_topics(c: Check) -> None:
    names = {"__consumer_offsets": "app-billing", "__transaction_state": "app-payer"}
    if not c.cluster.zookeeper:
        names["__cluster_metadata"] = "app-flights"
    for topic, name in names.items():
        directories = " ".join(str(path) for path in c.cluster.nodes[1].home.glob(f"data*/{topic}-*"))
        c.matches(c.run(f"dump-log {directories} -p", connect=False).out, name)


def bench(c: Check, arguments: str) -> Any:
    """Runs a benchmark that supports only PLAINTEXT. The anonymous user has the limited user's ACLs."""
    return c.json(f"bench {arguments} -b {c.world.plaintext_address}", connect=False)


@row("bench produce", access=Access.WRITE)
def bench_produce(c: Check) -> None:
    topic = c.new_topic()
    c.equal(bench(c, f"produce {topic} -n 200 -s 10 --batch-records 50")["records"], 200)
    c.equal(c.oracle.end_offsets(topic), [200])


@row("bench consume")
def bench_consume(c: Check) -> None:
    c.equal(bench(c, "consume app-orders")["records"], ORDERS_PER_PARTITION * len(TOPICS["app-orders"]))


@row("bench latency", access=Access.WRITE)
def bench_latency(c: Check) -> None:
    topic = c.new_topic()
    report = bench(c, f"latency {topic} --duration 500ms --rate 20")
    c.holds(report["sent"] > 0, "some records to be sent")
    c.equal([report["sent"], report["received"]], c.oracle.end_offsets(topic) * 2)


@row("bench connections")
def bench_connections(c: Check) -> None:
    c.equal(bench(c, "connections 5 --hold 0s")["connections"], 5)


@row("bench partitions", access=Access.WRITE)
def bench_partitions(c: Check) -> None:
    prefix = c.new_name()
    report = c.json(f"bench partitions 4 --topics 2 --prefix {prefix} --hold 0s --keep")
    one([report], partitions=4, topics=2)
    c.eventually(lambda: [len(c.oracle.replicas(f"{prefix}{n}")) for n in range(2)], [2, 2], "partition counts")
