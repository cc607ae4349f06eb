"""The commands about brokers, the metadata quorum, features and migration."""

from ..check import Check, one, pick
from ..features import DISK_SIZES, KRAFT
from ..table import BOTH_USERS_UP_AND_DOWN, Situation, row
from ..world import STOPPED_BROKER


def replicas_on(c: Check, broker: int) -> list[tuple[str, int]]:
    topics = c.oracle.topics()
    return [(name, n) for name in c.visible(topics) for n, p in enumerate(topics[name]) if broker in p.replicas]


def node_files(c: Check) -> str:
    return " ".join(str(node.config_file) for node in c.cluster.nodes.values())


@row("cluster id")
def cluster_id(c: Check) -> None:
    c.equal(c.run("cluster id").out.strip(), c.world.cluster_id)


@row("cluster describe")
def describe_cluster(c: Check) -> None:
    found = c.json("cluster describe")
    c.equal(found["cluster_id"], c.world.cluster_id)
    live = [node for node in found["nodes"] if not node["fenced"]]
    c.equal(pick(live, "id", "port"), [(node.id, node.port) for node in c.cluster.running_nodes()])


@row("cluster describe", "brokers list")
def controller_is_not_a_random_broker(c: Check) -> None:
    """KRaft brokers name a random broker as the controller. Only the quorum, which needs an ACL, has the real one."""
    allowed = {c.cluster.metadata().controller if c.cluster.zookeeper else c.oracle.quorum()[0]}
    if c.limited and not c.cluster.zookeeper:
        allowed |= {-1}
    for command in ("brokers list", "cluster describe") * 4:
        controller = c.json(command)["controller"]
        c.holds((-1 if controller is None else controller) in allowed, f"a controller in {allowed}")


@row("brokers list", situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def list_brokers(c: Check) -> None:
    brokers = c.json("brokers list")["brokers"]
    c.equal(pick(brokers, "id", "fenced"), [(n, n not in c.live_brokers) for n in c.cluster.nodes])
    c.equal(pick(brokers, "id", "replicas"), [(n, len(replicas_on(c, n))) for n in c.cluster.nodes])
    size = one(brokers, id=1)["bytes"]
    c.holds(size is None if c.limited else size > c.world.segment_bytes(1, "app-flights"), "a size, if it is known")


@row("brokers describe")
def describe_broker(c: Check) -> None:
    broker = c.json(f"brokers describe {STOPPED_BROKER}")
    c.equal((broker["fenced"], broker["replicas"]), (c.down, len(replicas_on(c, STOPPED_BROKER))))
    if c.down:
        c.holds(
            ("app-flights", 0) in pick(broker["out_of_sync_replicas"], "topic", "partition"),
            "app-flights-0 out of sync",
        )
    else:
        c.equal((broker["port"], broker["out_of_sync_replicas"]), (c.cluster.nodes[STOPPED_BROKER].port, []))


@row("brokers load")
def broker_load_is_estimated(c: Check) -> None:
    found = c.json("brokers load --sample 100ms", cluster_acl=True)["brokers"]
    c.equal(pick(found, "broker_id", "is_estimated"), [(n, True) for n in c.live_brokers])


@row("clients list")
def clients_are_inferred(c: Check) -> None:
    found = c.json("clients list --topic app-payments --sample 100ms")
    c.equal((found["is_measured"], pick(found["clients"], "kind")), (False, ["producer"]))


@row("brokers api-versions")
def api_versions(c: Check) -> None:
    found = {api["key"]: (api["min"], api["max"]) for api in c.json("brokers api-versions 1") if api["max"] is not None}
    c.equal(found, c.oracle.api_versions(1))


@row("brokers log-dirs")
def broker_log_dirs(c: Check) -> None:
    dirs = c.json("brokers log-dirs 1", cluster_acl=True)
    c.equal(pick(dirs, "path"), c.cluster.nodes[1].configs["log.dirs"].split(","))
    replica = one((replica for found in dirs for replica in found["replicas"]), topic="app-flights", partition=0)
    c.equal(replica["size"], c.world.segment_bytes(1, "app-flights"))
    total = dirs[0]["total_bytes"]
    c.holds(total > 0 if c.has(DISK_SIZES) else total is None, "the disk's size if it is known, or else null")


@row("brokers can-restart", situations=BOTH_USERS_UP_AND_DOWN, smoke=True)
def can_restart(c: Check) -> None:
    for broker, topic in {1: "other-ledger", 2: "app-shared"}.items():
        at_risk = c.visible([topic] if c.down else [])
        code = 5 if at_risk else 4 if c.limited else 0
        verdict = c.json(f"brokers can-restart {broker}", exit=code)
        c.equal(verdict["can_restart"], code == 0)
        c.equal(pick((r for r in verdict["reasons"] if r["reason"] == "last-in-sync"), "topic"), at_risk)


@row("brokers restart")
def restart_needs_a_new_process(c: Check) -> None:
    command = f"brokers restart {STOPPED_BROKER} --with true --allow-downtime --execute --start-over --step-timeout 5s"
    if c.limited:
        c.matches(c.run(command, exit=1).err, "cannot tell whether a restart is safe")
        return
    report = c.json(command, exit=4 if c.down else 1)
    c.equal((report["failure"]["cause"], report["warnings"]), ("not-recovered" if c.down else "not-restarted", []))


@row("quorum describe")
def describe_quorum(c: Check) -> None:
    quorum = c.json("quorum describe", needs=KRAFT, cluster_acl=True)
    c.equal((quorum["leader_id"], pick(quorum["voters"], "id")), c.oracle.quorum())


@row("quorum add")
def add_existing_voter_is_refused(c: Check) -> None:
    output = c.run(f"quorum add -c {c.cluster.nodes[2].config_file} --execute", exit=1)
    c.matches(output.err, r"(?i)already|static|kraft|node\.id|authoriz")


@row("quorum remove")
def remove_voter_of_static_quorum_is_refused(c: Check) -> None:
    output = c.run("quorum remove 3 --execute", needs=KRAFT, cluster_acl=True, exit=1)
    c.matches(output.err, "controller 3|static")
    c.equal(c.oracle.quorum()[1], [1, 2, 3])


@row("features describe")
def describe_features(c: Check) -> None:
    features = c.json("features describe")["features"]
    expected = {name: level for name, level in c.oracle.feature_levels().items() if level}
    c.equal({feature["name"]: feature["finalized"] for feature in features if feature["finalized"]}, expected)


@row("features upgrade")
def upgrade_features_to_own_release(c: Check) -> None:
    before, release = c.oracle.feature_levels(), c.cluster.release.version.rpartition(".")[0]
    upgrade = f"features upgrade --release {'3.9' if c.cluster.zookeeper else release}"

    # The controller refuses to raise kraft.version while a voter is down. Kafka 4.1 added that upgrade, and also
    # refuses it while a voter has not reported that it supports it.
    may_be_refused = c.down or c.cluster.release.at_least("4.1")
    refusal = r"kraft\.version" if c.down else r"kraft\.version.*not all of the voters support it"

    # The quorum is static, and its conversion cannot be undone.
    output = c.run(upgrade, needs=KRAFT, cluster_acl=True, warns=True, exit=(0, 1) if may_be_refused else 0)
    c.matches(output.text, refusal if output.code else r"metadata\.version")
    c.equal(c.oracle.feature_levels(), before)


@row("features downgrade")
def preview_of_feature_downgrade_changes_nothing(c: Check) -> None:
    before = c.oracle.feature_levels()
    output = c.run(
        "features downgrade group.version=0",
        needs=KRAFT,
        cluster_acl=True,
        exit=0 if "group.version" in before else (0, 1),
    )
    c.matches(output.text, r"group\.version")
    c.equal(c.oracle.feature_levels(), before)


@row("migrate check")
def check_migration(c: Check) -> None:
    if c.cluster.zookeeper:
        c.matches(c.run("migrate check", exit=(1, 5)).text, "ZooKeeper", "KRaft", "copy")
    elif c.limited:
        c.matches(c.run("migrate check", exit=5).err, "view is partial")
    else:
        # The files lack `logbus.quorum.handover.enable`.
        findings = c.json(f"migrate check {node_files(c)}", exit=5)["findings"]
        failed = {finding["check"] for finding in findings if finding["health"] == "failed"}
        c.equal(failed - {"quorum"}, {"handover", "nodes"} if c.down else {"handover"}, "failed checks")


@row("migrate plan")
def plan_migration(c: Check) -> None:
    if c.cluster.zookeeper:
        c.matches(c.run("migrate plan", exit=(1, 5)).text, "ZooKeeper", "KRaft", "copy")
    elif c.limited:
        c.matches(c.run("migrate plan", exit=5).err, "view is partial")
    else:
        c.equal(pick(c.json("migrate plan", exit=(0, 5))["steps"], "node"), [1, 2, 3])


@row("migrate status")
def migration_status(c: Check) -> None:
    if c.cluster.zookeeper or c.limited:
        c.matches(c.run("migrate status", exit=5).err, "ZooKeeper.*KRaft" if c.cluster.zookeeper else "view is partial")
        return
    status = c.json("migrate status", exit=5 if c.down else 0)
    c.equal([one(status["nodes"], id=n)["software"] for n in c.live_brokers], ["kafka"] * len(c.live_brokers))
    c.equal([node["id"] for node in status["nodes"] if node["problems"]], [STOPPED_BROKER] if c.down else [])


@row("doctor")
def doctor(c: Check) -> None:
    steps = c.json("doctor --topic app-flights --group app-billing", exit=(0, 5) if c.down else 0)["steps"]
    for step in steps:
        if step["health"] == "failed" or (step["health"] == "warning" and not c.down and step["step"] != "permissions"):
            c.holds(c.down and str(STOPPED_BROKER) in step["subject"] + step["detail"], f"no complaint, got {step}")
    c.holds(any("app-flights" in step["subject"] for step in steps), "a step that reads the topic")


@row("doctor", situations=[Situation.LIMITED_USER])
def doctor_finds_missing_acl(c: Check) -> None:
    c.refusal(c.run("doctor --topic other-ledger", exit=5).text)
