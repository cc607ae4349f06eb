"""Reassignments, elections, throttles and moves between log directories."""

import threading
from pathlib import Path

from ..check import Check, one, pick
from ..features import DISK_SIZES
from ..oracle import wait_until
from ..table import Access, Situation, row
from .configs import BROKER_CONFIG, BROKER_DEFAULT

FOLLOWER_RATE = "follower.replication.throttled.rate"
FOLLOWER_REPLICAS = "follower.replication.throttled.replicas"


def space_warning(c: Check) -> str:
    return "" if c.has(DISK_SIZES) else "the free space of broker .* is unknown"


def plan_file(c: Check, topic: str, replicas: list[int]) -> Path:
    return c.file("plan.json", {"version": 1, "partitions": [{"topic": topic, "partition": 0, "replicas": replicas}]})


def stalled_reassignment(c: Check) -> str:
    """Returns a topic whose replica moves from broker 1 to broker 2, too slowly to finish. Needs exclusive access."""
    topic = c.new_topic(["x" * 10_000] * 100, replicas=[1])
    # With ZooKeeper, brokers ignore this config if it is set when the topic is created.
    c.oracle.set_config("topic", topic, FOLLOWER_REPLICAS, "*")
    c.oracle.set_config("broker", 2, FOLLOWER_RATE, "1")
    c.cleanup.callback(wait_until, "the reassignment ends", lambda: topic not in c.oracle.reassigning())
    c.cleanup.callback(c.oracle.set_config, "broker", 2, FOLLOWER_RATE, None)
    c.cleanup.callback(c.oracle.reassign, topic, None)
    # A broker applies config changes in order, and does not report the rate, so another config serves as a marker.
    for value in ("19000", None):
        c.oracle.set_config("broker", 2, BROKER_CONFIG, value)
        c.eventually(lambda: c.oracle.config_value("broker", 2, BROKER_CONFIG), value or BROKER_DEFAULT)
    c.oracle.reassign(topic, [2])
    c.wait_for_brokers()
    c.eventually(lambda: sorted(c.oracle.replicas(topic)[0]), [1, 2])
    return topic


def topic_with_wrong_leader(c: Check) -> str:
    """Returns a topic that broker 1 leads, although broker 2 is preferred."""
    topic = c.new_topic()
    c.oracle.reassign(topic, [2, 1])
    c.wait_for_brokers()
    c.eventually(lambda: c.oracle.replicas(topic), [[2, 1]])
    c.equal(c.oracle.topics()[topic][0].leader, 1, "leader before the election")
    return topic


def check_elected(c: Check, topic: str) -> None:
    c.eventually(lambda: c.oracle.topics()[topic][0].leader, 2, "leader")


@row("partitions elect", access=Access.WRITE)
def elect_preferred_leader(c: Check) -> None:
    topic = topic_with_wrong_leader(c)
    c.run(f"partitions elect {topic}:0", cluster_acl=True)
    check_elected(c, topic)


@row("partitions move-dir", access=Access.WRITE)
def move_to_other_log_dir(c: Check) -> None:
    topic = c.new_topic(["a"])
    (other,) = set(c.cluster.nodes[1].home.glob("data*")) - {c.world.partition_dir(1, topic).parent}
    c.run(f"partitions move-dir {topic}:0 --broker 1 --to {other}", cluster_acl=True)
    c.eventually((other / f"{topic}-0").exists, True, "the replica in the other directory:")


@row("partitions reassign plan", access=Access.WRITE)
def plan_reassignment(c: Check) -> None:
    topic = c.new_topic(["a"], replicas=[1])
    # A plan needs the replicas' sizes.
    plan = c.json(f"partitions reassign plan --topic {topic} --onto 2", exit=5, cluster_acl=True)
    c.equal(pick(plan["moves"], "topic", "from", "to", "bytes"), [(topic, [1], [2], c.world.segment_bytes(1, topic))])


@row("partitions reassign apply", access=Access.EXCLUSIVE)
def apply_reassignment(c: Check) -> None:
    topic = c.new_topic(["a", "b"], replicas=[1])
    plan = plan_file(c, topic, [2])
    c.run(f"partitions reassign apply {plan} --throttle 10MB", cluster_acl=True, warns=space_warning(c))
    c.eventually(lambda: c.oracle.replicas(topic), [[2]])
    c.equal(c.oracle.values(topic), ["a", "b"])
    c.eventually(lambda: c.oracle.config_value("topic", topic, FOLLOWER_REPLICAS), "", "throttled replicas")


@row("partitions reassign move", access=Access.EXCLUSIVE)
def move_chosen_partition(c: Check) -> None:
    topic = c.new_topic(["a", "b"], replicas=[1])
    c.run(f"partitions reassign move {topic}:0 --replicas 2 --execute", cluster_acl=True, warns=space_warning(c))
    c.eventually(lambda: c.oracle.replicas(topic), [[2]])
    c.equal(c.oracle.values(topic), ["a", "b"])


@row("partitions reassign status", access=Access.EXCLUSIVE)
def reassignment_status(c: Check) -> None:
    topic = None if c.limited else stalled_reassignment(c)
    moving = c.json("partitions reassign status --sample 0s", cluster_acl=True)["partitions"]
    c.equal(pick(moving, "topic", "adding", "removing"), [(topic, [2], [1])])


@row("partitions reassign cancel", access=Access.EXCLUSIVE)
def cancel_reassignment(c: Check) -> None:
    topic = "app-flights" if c.limited else stalled_reassignment(c)
    c.run(f"partitions reassign cancel --partition {topic}:0 --yes", cluster_acl=True)
    c.eventually(lambda: c.oracle.replicas(topic), [[1]])


@row("partitions reassign resume", access=Access.EXCLUSIVE, situations=[Situation.SUPER_USER])
def resume_reassignment(c: Check) -> None:
    topic = c.new_topic(["x" * 10_000] * 600, replicas=[1])
    c.run(f"partitions reassign move {topic}:0 --replicas 2 --execute --throttle 1kB --no-wait", warns=space_warning(c))
    c.equal(pick(c.json("partitions reassign status --sample 0s")["plans"], "is_shared", "throttle"), [(True, 1000)])
    c.run("partitions reassign throttle --rate 2kB")
    c.equal(pick(c.json("partitions reassign status --sample 0s")["plans"], "is_shared", "throttle"), [(True, 2000)])
    c.run("partitions reassign resume --throttle 50MB")
    c.eventually(lambda: c.oracle.replicas(topic), [[2]])
    c.eventually(lambda: "__logbus_reassignment" in c.oracle.topics(), False, "the topic with the plan:")


@row("brokers demote", access=Access.EXCLUSIVE, situations=[Situation.SUPER_USER])
def demote(c: Check) -> None:
    c.world.remove_scratch()
    topic = c.new_topic(replicas=[3, 1])
    before = c.oracle.replicas(topic)
    c.matches(c.run("brokers demote 3 --execute", exit=4).err, "left out.*other-solo-0")
    c.eventually(lambda: c.oracle.topics()[topic][0].leader, 1, "leader")
    c.run("undo last --execute")
    c.eventually(lambda: (c.oracle.replicas(topic), c.oracle.topics()[topic][0].leader), (before, 3))


@row("brokers demote")
def demote_unknown_broker(c: Check) -> None:
    c.matches(c.run("brokers demote 99", cluster_acl=True, exit=1).err, "broker 99")


@row("partitions reassign resume")
def resume_without_a_plan(c: Check) -> None:
    c.matches(c.run("partitions reassign resume --dry-run").text, "No reassignment")


@row("partitions reassign throttle", access=Access.EXCLUSIVE)
def throttle_without_a_plan(c: Check) -> None:
    c.matches(c.run("partitions reassign throttle --rate 5MB", cluster_acl=True).text, "nothing was throttled")


@row("brokers drain")
def plan_drain(c: Check) -> None:
    """A broker of this cluster cannot be drained, because some topics have a replica on each."""
    output = c.run("brokers drain 3", cluster_acl=True, exit=1)
    c.matches(output.err, "app-flights|__consumer_offsets|__transaction_state")


@row("brokers drain", "brokers rebalance", access=Access.EXCLUSIVE, situations=[Situation.SUPER_USER])
def drain_and_rebalance(c: Check) -> None:
    def replicas() -> dict[tuple[str, int], list[int]]:
        return {(name, n): p.replicas for name, topic in c.oracle.topics().items() for n, p in enumerate(topic)}

    def assign(wanted: dict[tuple[str, int], list[int]]) -> None:
        c.oracle.reassign_all(wanted)
        wait_until("the reassignment is done", lambda: replicas() == wanted and not c.oracle.reassigning())

    c.world.remove_scratch()
    before = replicas()
    c.cleanup.callback(assign, before)
    assign({at: [1, 2] if len(brokers) == 3 else brokers for at, brokers in before.items()})
    c.wait_for_brokers()
    c.world.remove_scratch()
    factors = {at: len(brokers) for at, brokers in replicas().items()}

    c.run("brokers drain 3 --execute", warns=space_warning(c))
    c.eventually(lambda: [at for at, brokers in replicas().items() if 3 in brokers], [], "replicas on broker 3")
    c.run("brokers rebalance --execute", warns=space_warning(c))
    c.eventually(lambda: {at: len(brokers) for at, brokers in replicas().items()}, factors, "replication factors")
    c.holds(any(3 in brokers for brokers in replicas().values()), "replicas on broker 3 again")
    c.equal(c.oracle.records("app-flights"), c.world.flights)


@row("brokers decommission")
def plan_decommission(c: Check) -> None:
    output = c.run("brokers decommission 3", cluster_acl=True, exit=1)
    c.matches(output.err, "would be lost with broker 3: .*other-solo-0" if c.down else "not enough brokers")


@row("report failures")
def report_failures(c: Check) -> None:
    if c.limited:
        c.matches(c.run("report failures", exit=1).err, "whole cluster")
        return
    partitions = {f"{name}-{n}": p for name, topic in c.oracle.topics().items() for n, p in enumerate(topic)}
    alone = {name for name, partition in partitions.items() if partition.replicas == [1]}
    output = c.json("report failures", exit=5, warns=True)
    (loss,) = (loss for loss in output["losses"] if loss["brokers"] == [1] and not loss["rack"])
    c.holds(alone <= set(loss["offline"]), "the partitions that only broker 1 has")


@row("brokers rebalance")
def plan_rebalance(c: Check) -> None:
    before = c.oracle.topics()
    for move in c.json("brokers rebalance", cluster_acl=True)["moves"]:
        c.equal(move["from"], before[move["topic"]][move["partition"]].replicas)
        c.equal(len(set(move["to"])), len(move["from"]), "replication factor")
        c.holds(set(move["to"]) - set(move["from"]) <= set(c.live_brokers), "new replicas only on live brokers")
    c.equal(c.oracle.topics(), before)


@row("brokers throttle", access=Access.EXCLUSIVE)
def throttle(c: Check) -> None:
    topic = c.new_topic()
    c.run(f"brokers throttle --rate 20000000 --topic {topic}", cluster_acl=True)
    c.eventually(lambda: c.oracle.config_value("topic", topic, FOLLOWER_REPLICAS), "*")
    c.eventually(lambda: c.json("brokers throttle")["brokers"], {str(n): 20_000_000 for n in c.live_brokers})
    c.run("brokers throttle --clear")
    c.eventually(lambda: c.oracle.config_value("topic", topic, FOLLOWER_REPLICAS), "")
    c.eventually(lambda: c.json("brokers throttle")["brokers"], {})


@row("brokers throttle", situations=[Situation.LIMITED_USER])
def throttles_are_not_shown_as_absent(c: Check) -> None:
    c.run("brokers throttle", cluster_acl=True)


@row("brokers throttle", access=Access.EXCLUSIVE, situations=[Situation.SUPER_USER])
def throttle_while_topics_are_deleted(c: Check) -> None:
    doomed = [c.new_topic(replicas=[1]) for _ in range(6)]

    def delete_one_by_one() -> None:
        for topic in doomed:
            c.oracle.delete_topics([topic])

    deleter = threading.Thread(target=delete_one_by_one)
    c.cleanup.callback(c.run, "brokers throttle --clear")
    c.cleanup.callback(deleter.join)
    deleter.start()
    c.run("brokers throttle --rate 20000000")
    c.eventually(lambda: c.oracle.config_value("topic", "app-flights", FOLLOWER_REPLICAS), "*")


@row(
    "GET ~/topics/-/partitions/-/reassignment",
    "GET ~/topics/{topic_name}/partitions/-/reassignment",
    "GET ~/topics/{topic_name}/partitions/{partition_id}/reassignment",
    "DELETE ~/topics/{topic_name}/partitions/{partition_id}/reassignment",
    access=Access.EXCLUSIVE,
)
def reassignment_routes(c: Check) -> None:
    if c.limited:
        for path in ("-/partitions/-", "app-flights/partitions/-", "app-flights/partitions/0"):
            c.denied(f"GET ~/topics/{path}/reassignment")
        c.denied("DELETE ~/topics/app-flights/partitions/0/reassignment")
        return
    topic = stalled_reassignment(c)
    for path in ("-/partitions/-", f"{topic}/partitions/-"):
        one(c.http(f"GET ~/topics/{path}/reassignment")["data"], topic_name=topic, adding_replicas=[2])
    c.equal(c.http(f"GET ~/topics/{topic}/partitions/0/reassignment")["removing_replicas"], [1])
    c.http(f"DELETE ~/topics/{topic}/partitions/0/reassignment", status=204)
    c.eventually(lambda: c.oracle.replicas(topic), [[1]])
