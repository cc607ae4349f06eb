"""`topics` and `offsets`."""

from ..check import Check, one, pick
from ..features import MAX_TIMESTAMP
from ..table import BOTH_USERS_UP_AND_DOWN, Access, Situation, row
from ..world import TOPICS

NOON = "2013-01-02T17:00:00Z"


@row("topics list", situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def list_topics(c: Check) -> None:
    listed = c.json("topics list")
    c.equal(pick(listed, "name"), c.visible(name for name in c.oracle.topics() if not name.startswith("__")))
    flights = one(listed, name="app-flights")
    c.equal(pick([flights], "partitions", "replication_factor", "records"), [(3, 3, len(c.world.flights))])
    c.equal(flights["under_replicated"], 3 if c.down else 0)
    size = sum(c.world.segment_bytes(1, "app-flights", partition) for partition in range(3))
    c.equal(flights["bytes"], None if c.limited else size, "size")


@row("topics describe", situations=BOTH_USERS_UP_AND_DOWN)
def describe_topic(c: Check) -> None:
    (topic,) = c.json("topics describe app-flights")
    actual = [(p["leader"], p["replicas"], sorted(p["isr"])) for p in topic["partitions"]]
    c.equal(actual, [(p.leader, p.replicas, p.isr) for p in c.oracle.topics()["app-flights"]])
    c.equal([extent["end"] for extent in topic["extents"]], c.world.flight_counts)
    c.equal(one(topic["configs"], name="retention.ms")["value"], "-1")
    c.equal({extent["bytes"] is None for extent in topic["extents"]}, {c.limited}, "unknown sizes")
    c.equal(pick(c.json("topics describe --unavailable"), "topic"), c.visible(["other-solo"] if c.down else []))


@row("topics describe", situations=[Situation.LIMITED_USER])
def describe_foreign_topic_is_denied(c: Check) -> None:
    c.run("topics describe other-ledger", cluster_acl=True)


@row("topics create", access=Access.WRITE, situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def create_topic(c: Check) -> None:
    topic = c.new_name()
    c.run(f"topics create {topic} -p 4 -r 2 -c retention.ms=3600000")
    c.eventually(lambda: [len(replicas) for replicas in c.oracle.replicas(topic)], [2] * 4, "replication factors")
    c.equal(c.oracle.config_value("topic", topic, "retention.ms"), "3600000")


@row("topics create", situations=[Situation.LIMITED_USER])
def create_foreign_topic_is_denied(c: Check) -> None:
    c.run("topics create other-new", cluster_acl=True)


@row("topics alter", access=Access.WRITE)
def alter_topic(c: Check) -> None:
    topic = c.new_topic()
    c.run(f"topics alter {topic} --partitions 3 --execute", warns=True)
    c.run(f"topics alter {topic} --config max.message.bytes=2000000")
    c.eventually(lambda: len(c.oracle.replicas(topic)), 3, "partition count")
    c.eventually(lambda: c.oracle.config_value("topic", topic, "max.message.bytes"), "2000000")


@row("topics delete", access=Access.WRITE)
def delete_topic(c: Check) -> None:
    topic = c.new_topic(["a", "b", "c"])
    preview = c.run(f"topics delete {topic}", warns=True).text
    c.matches(preview, topic, r"\b3\b")
    c.holds(" 0 B" not in preview, "no size of 0 B")
    c.equal(c.oracle.end_offsets(topic), [3], "end offsets after the preview")
    c.run(f"topics delete {topic} --yes", warns=True)
    c.eventually(lambda: c.oracle.replicas(topic), [])


@row("topics trim", access=Access.WRITE)
def trim_topic(c: Check) -> None:
    topic = c.new_topic(["a", "b", "c"])
    c.run(f"topics trim {topic} --offset 2 --yes", warns="deleted permanently|not all groups could be checked")
    c.equal(c.oracle.start_offsets(topic), [2])


@row("topics skew")
def topic_skew(c: Check) -> None:
    skew = c.json("topics skew app-flights")
    c.equal([share["records"] for share in skew["partitions"]], c.world.flight_counts)
    keys = [flight.key for flight in c.world.flights]
    c.equal(skew["keys"][0]["records"], max(keys.count(key) for key in set(keys)), "records of the hottest key")


@row("offsets get")
def get_offsets(c: Check) -> None:
    def offsets(arguments: str) -> list[int]:
        return [found["offset"] for found in c.json(f"offsets get {arguments}")]

    c.equal(offsets("app-flights"), c.world.flight_counts)
    c.equal(offsets("app-flights --at earliest"), [0] * len(TOPICS["app-flights"]))
    c.equal(offsets(f"app-flights --at {NOON}"), c.world.flight_offsets_at(NOON))
    c.equal(offsets("app-payments --read-committed"), c.oracle.stable_offsets("app-payments"))


@row("offsets get")
def get_offset_of_max_timestamp(c: Check) -> None:
    (found,) = c.json("offsets get app-flights -p 0 --at max-timestamp", needs=MAX_TIMESTAMP)
    c.equal(found["timestamp_ms"], max(flight.timestamp_ms for flight in c.world.flights_in(0)))
