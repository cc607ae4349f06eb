"""The daemon's routes for topics, partitions and records."""

from ..check import Check, one, pick
from ..features import TRANSACTION_APIS
from ..table import Access, Situation, row
from ..world import OPEN_TRANSACTION, OPEN_TRANSACTION_START
from .reassignments import check_elected, topic_with_wrong_leader

TOPIC = "~/topics/{topic_name}"
PARTITION = TOPIC + "/partitions/{partition_id}"


@row("GET ~/topics", f"GET {TOPIC}", smoke=True)
def get_topics(c: Check) -> None:
    listed = [topic for topic in c.http("GET ~/topics")["data"] if not topic["is_internal"]]
    c.equal(pick(listed, "topic_name"), c.visible(name for name in c.oracle.topics() if not name.startswith("__")))
    one([c.http("GET ~/topics/app-flights")], partitions_count=3, replication_factor=3)


@row(f"GET {TOPIC}", situations=[Situation.LIMITED_USER])
def get_foreign_topic_is_denied(c: Check) -> None:
    c.denied("GET ~/topics/other-ledger")
    c.denied("GET ~/topics/other-ledger/partitions/0/records")


@row("POST ~/topics", f"PATCH {TOPIC}", f"DELETE {TOPIC}", access=Access.WRITE)
def topic_life_cycle(c: Check) -> None:
    topic = c.new_name()
    c.http("POST ~/topics", {"topic_name": topic, "partitions_count": 2, "replication_factor": 2}, status=201)
    c.oracle.wait_for_topic(topic)
    c.equal([len(replicas) for replicas in c.oracle.replicas(topic)], [2, 2])
    c.http(f"PATCH ~/topics/{topic}", {"partitions_count": 3})
    c.eventually(lambda: len(c.oracle.replicas(topic)), 3)
    c.http(f"DELETE ~/topics/{topic}", status=204)
    c.eventually(lambda: c.oracle.replicas(topic), [])


@row("GET ~/topics/-/configs", f"GET {TOPIC}/configs", f"GET {TOPIC}/configs/{{name}}")
def get_topic_configs(c: Check) -> None:
    for topics in ("-", "app-flights"):
        one(c.http(f"GET ~/topics/{topics}/configs")["data"], topic_name="app-flights", name="retention.ms", value="-1")
    one([c.http("GET ~/topics/app-flights/configs/retention.ms")], value="-1", source="DYNAMIC_TOPIC_CONFIG")


@row(
    f"PUT {TOPIC}/configs/{{name}}",
    f"DELETE {TOPIC}/configs/{{name}}",
    f"POST {TOPIC}/configs:alter",
    access=Access.WRITE,
)
def put_topic_configs(c: Check) -> None:
    topic = c.new_topic()

    def check(value: str) -> None:
        c.eventually(lambda: c.oracle.config_value("topic", topic, "retention.ms"), value)

    c.http(f"PUT ~/topics/{topic}/configs/retention.ms", {"value": "7200000"}, status=204)
    check("7200000")
    c.http(f"POST ~/topics/{topic}/configs:alter", {"data": [{"name": "retention.ms", "value": "9000000"}]}, status=204)
    check("9000000")
    c.wait_for_brokers()
    # The limited user cannot read the broker's retention, which may be shorter.
    c.http(f"DELETE ~/topics/{topic}/configs/retention.ms{'?execute=true' if c.limited else ''}", status=204)
    check("604800000")


@row(
    f"GET {TOPIC}/partitions",
    f"GET {PARTITION}",
    f"GET {PARTITION}/replicas",
    f"GET {PARTITION}/replicas/{{broker_id}}",
)
def get_partitions(c: Check) -> None:
    base, expected = "GET ~/topics/app-flights/partitions", c.oracle.topics()["app-flights"][2]
    c.equal(pick(c.http(base)["data"], "partition_id"), [0, 1, 2])
    c.matches(c.http(f"{base}/2")["leader"]["related"], f"/replicas/{expected.leader}$")
    replicas = pick(c.http(f"{base}/2/replicas")["data"], "broker_id", "is_leader", "is_in_sync")
    c.equal(replicas, [(n, n == expected.leader, n in c.live_brokers) for n in (1, 2, 3)])
    c.equal(c.http(f"{base}/2/replicas/3")["is_in_sync"], not c.down)


@row(f"GET {PARTITION}/offset", f"GET {PARTITION}/records", f"GET {PARTITION}/records/{{offset}}")
def get_records(c: Check) -> None:
    base, flights = "GET ~/topics/app-flights/partitions/2", c.world.flights_in(2)
    one([c.http(f"{base}/offset")], earliest_offset=0, latest_offset=len(flights))
    c.equal(
        [record["key"]["data"] for record in c.http(f"{base}/records?from=-3")["data"]], [f.key for f in flights[-3:]]
    )
    c.equal(c.http(f"{base}/records/7")["key"]["data"], flights[7].key)


@row(f"POST {TOPIC}/records", f"POST {TOPIC}/records:batch", access=Access.WRITE)
def post_records(c: Check) -> None:
    topic = c.new_topic()
    one(
        [c.http(f"POST ~/topics/{topic}/records", {"value": {"type": "STRING", "data": "a"}})], error_code=200, offset=0
    )
    c.http(f"POST ~/topics/{topic}/records", {"value": {"balance": 120}}, status=400)
    batch = {"entries": [{"id": "1", "value": {"type": "STRING", "data": "b"}}]}
    one(c.http(f"POST ~/topics/{topic}/records:batch", batch, status=207)["successes"], offset=1)
    c.equal(c.oracle.values(topic), ["a", "b"])


@row(f"GET {PARTITION}/last-stable-offset")
def get_last_stable_offset(c: Check) -> None:
    held = c.http("GET ~/topics/app-payments/partitions/0/last-stable-offset", needs=TRANSACTION_APIS)["held_back"]
    c.equal(held["last_stable_offset"], OPEN_TRANSACTION_START)
    c.equal(held["transactional_id"], OPEN_TRANSACTION)


@row(f"POST {PARTITION}:elect", access=Access.WRITE)
def post_election(c: Check) -> None:
    topic = topic_with_wrong_leader(c)
    c.http(f"POST ~/topics/{topic}/partitions/0:elect", {}, cluster_acl=True)
    check_elected(c, topic)


@row("POST ~:elect", access=Access.EXCLUSIVE)
def post_all_elections(c: Check) -> None:
    topic = topic_with_wrong_leader(c)
    one(c.http("POST ~:elect", {}, cluster_acl=True)["data"], topic_name=topic)
    check_elected(c, topic)


@row("POST ~/query")
def post_query(c: Check) -> None:
    result = c.http(
        "POST ~/query", {"statement": 'SELECT count(*) FROM "app-flights" GROUP BY partition ORDER BY partition'}
    )
    c.equal(result["rows"], [[count] for count in c.world.flight_counts])
