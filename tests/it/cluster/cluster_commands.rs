//! `logbus cluster`, which manages the nodes of a local cluster.

use std::collections::BTreeMap;
use std::fs;

use logbus_log::files::MetaProperties;
use serde_json::Value;

use crate::support::harness::wait_until;
use crate::support::local_cluster::LocalCluster;

#[test]
fn creates_kills_pauses_stops_and_restarts_a_local_cluster() {
    let cluster = LocalCluster::start(1, &["log.segment.bytes=1048576"]);
    let settings = fs::read_to_string(cluster.node(1).join("server.properties")).unwrap();
    assert!(settings.contains("process.roles=broker,controller\n") && settings.contains("log.segment.bytes=1048576\n"));
    assert_eq!(cluster.states(), ["ok"]);
    assert_eq!(cluster.controller(), 1);
    cluster.tool("topics create clicks --partitions 1");
    let load = cluster.load("clicks", 0);
    let sent = load.stop();

    let again = cluster.run("start --nodes 1");
    assert_eq!(again.code, 1, "a cluster cannot be created twice");
    assert!(again.err.starts_with("error: a cluster of 1 node already exists in "), "{}", again.err);
    let missing = cluster.run("kill 7");
    assert_eq!((missing.code, missing.err.starts_with("error: there is no node 7: ")), (1, true), "{}", missing.err);

    assert_eq!(cluster.run_ok("pause 1").out, "paused node 1\n");
    assert_eq!(cluster.states(), ["paused"]);
    assert_eq!(cluster.run_ok("resume").out, "resumed node 1\n");
    assert!(wait_until(|| cluster.states() == ["ok"]));
    assert_eq!(cluster.run_ok("kill 1").out, "killed node 1\n");
    assert_eq!(cluster.states(), ["down"]);
    cluster.run_ok("start");
    assert_eq!(cluster.states(), ["ok"]);
    assert_eq!(cluster.read("clicks", 0), (0..sent.records).collect::<Vec<_>>());

    cluster.run_ok("pause 1");
    assert_eq!(cluster.run_ok("stop").out, "stopped node 1\n", "a paused node stops too");
    assert_eq!(cluster.run_ok("stop").out, "node 1 is already down\n");
    let log = fs::read_to_string(cluster.node(1).join("broker.log")).unwrap();
    assert!(log.lines().any(|line| line.ends_with("shutdown completed")), "expected a controlled shutdown:\n{log}");
}

#[test]
fn a_failed_start_prints_the_end_of_the_node_log() {
    let cluster = LocalCluster::start(1, &[]);
    cluster.run_ok("stop");
    let settings = cluster.node(1).join("server.properties");
    let broken = fs::read_to_string(&settings).unwrap() + "log.segment.bytes=1\n";
    fs::write(&settings, broken).unwrap();
    let failed = cluster.run("start");
    assert_eq!(failed.code, 1, "{}", failed.err);
    assert!(failed.err.starts_with("error: ") && failed.err.contains("log.segment.bytes"), "{}", failed.err);
}

/// Runs a native command with `-o json` and returns its `data`.
fn json(cluster: &LocalCluster, words: &str) -> Value {
    let document: Value = serde_json::from_str(&cluster.tool(&format!("{words} -o json")).out).unwrap();
    document["data"].clone()
}

/// Returns the level of `kraft.version` and each voter's directory ID.
fn quorum(cluster: &LocalCluster) -> (i64, BTreeMap<i64, String>) {
    let features = json(cluster, "features describe")["features"].as_array().unwrap().clone();
    let kraft = features.iter().find(|feature| feature["name"] == "kraft.version").unwrap();
    let voters = json(cluster, "quorum describe")["voters"].as_array().unwrap().clone();
    let directory = |voter: &Value| (voter["id"].as_i64().unwrap(), voter["directory_id"].as_str().unwrap().to_owned());
    (kraft["finalized"].as_i64().unwrap(), voters.iter().map(directory).collect())
}

#[test]
#[ignore = "slow: make test-full"]
fn a_static_quorum_upgrades_to_a_dynamic_one_and_no_longer_needs_the_voters_config() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create before --partitions 3");
    assert_eq!(quorum(&cluster).0, 0);
    let upgrade = "features upgrade kraft.version=1";
    assert!(wait_until(|| cluster.try_tool(upgrade).code == 0), "{}", cluster.try_tool(upgrade).err);
    assert_eq!(quorum(&cluster).0, 0, "without --execute nothing changes");
    assert_eq!(cluster.tool(&format!("{upgrade} --execute")).out, "set kraft.version to 1\n");
    let id = |id: i32| MetaProperties::read(&cluster.node(id).join("data")).unwrap().unwrap().directory_id.unwrap();
    let directories: BTreeMap<i64, String> = (1..=3).map(|node| (i64::from(node), id(node).to_string())).collect();
    assert_eq!(quorum(&cluster), (1, directories.clone()));
    assert_eq!(
        cluster.tool(&format!("{upgrade} --execute")).out,
        "kraft.version is already 1\n",
        "the upgrade is idempotent"
    );
    let downgrade = cluster.try_tool("features downgrade kraft.version=0 --execute");
    assert_eq!(downgrade.code, 1, "{}", downgrade.out);
    assert!(downgrade.err.contains("Can't downgrade the version of this feature."), "{}", downgrade.err);

    cluster.run_ok("stop");
    for node in 1..=3 {
        let file = cluster.node(node).join("server.properties");
        let text = fs::read_to_string(&file).unwrap();
        let kept = text.lines().filter(|line| !line.starts_with("controller.quorum.voters=")).collect::<Vec<_>>();
        assert_eq!(kept.len() + 1, text.lines().count());
        fs::write(&file, kept.join("\n") + "\n").unwrap();
    }
    cluster.run_ok("start");
    assert_eq!(cluster.states(), ["ok", "ok", "ok"]);
    assert_eq!(quorum(&cluster), (1, directories));
    cluster.tool("topics create after --partitions 3");
    cluster.wait_until_in_sync();
    let log = cluster.node(1).join("data/__cluster_metadata-0/00000000000000000000.log");
    let dumped =
        crate::support::harness::logbus(["kafka-dump-log", "--cluster-metadata-decoder", "--files"]).arg(log).output();
    let dumped = String::from_utf8(dumped.unwrap().stdout).unwrap();
    let at = |text: &str| dumped.find(text).unwrap_or_else(|| panic!("no {text} in\n{dumped}"));
    assert!(at("KRaftVersion") < at("KRaftVoters"), "{dumped}");
}

#[test]
fn start_prints_the_url_of_the_registry_if_there_is_one() {
    let cluster = LocalCluster::start(1, &[]);
    let printed = cluster.run_ok("start").err;
    let url = printed.lines().find_map(|line| line.strip_prefix("export LOGBUS_SCHEMA_REGISTRY=")).unwrap();
    assert_eq!(url, format!("http://{}", cluster.status()[0]["admin"].as_str().unwrap()));
    let without = LocalCluster::start(1, &["logbus.schema.registry.enable=false"]);
    assert!(!without.run_ok("start").err.contains("REGISTRY"));
}

#[test]
fn the_preview_of_an_upgrade_shows_old_levels_and_warns_of_irreversible_steps() {
    let (cluster, upgrade) = (LocalCluster::start(1, &[]), "features upgrade --release 4.4");
    assert!(wait_until(|| cluster.try_tool(upgrade).code == 0));
    let preview = cluster.tool(upgrade);
    let changes: Vec<&str> = preview.out.lines().filter(|line| line.starts_with("would")).collect();
    assert_eq!(changes, ["would set kraft.version: 0 -> 1"]);
    assert!(preview.out.contains("group.version is already 1\n"), "{}", preview.out);
    assert!(preview.err.starts_with("warning: the upgrade of kraft.version to 1 cannot be undone"), "{}", preview.err);
    assert_eq!(preview.err.matches("warning").count(), 1);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_voter_that_was_removed_while_it_was_down_follows_the_quorum_and_can_be_added_again() {
    let cluster = LocalCluster::start(3, &[]);
    let eventually = |command: &str| assert!(wait_until(|| cluster.try_tool(command).code == 0), "{command}");
    eventually("features upgrade kraft.version=1 --execute");
    for loses_its_disk in [true, false] {
        cluster.run_ok("stop 3");
        eventually("quorum remove 3 --execute");
        if loses_its_disk {
            fs::remove_dir_all(cluster.node(3).join("data")).unwrap();
        }
        // Its config still lists it in controller.quorum.voters. A node is ready only after it has found the leader.
        cluster.run_ok("start 3");
        assert_eq!(quorum(&cluster).1.len(), 2);
        eventually(&format!("quorum add -c {}/server.properties --execute", cluster.node(3).display()));
        assert_eq!(quorum(&cluster).1.len(), 3);
    }
    cluster.run_ok("stop 1");
    eventually("topics create needs-the-vote-of-3 -r 1 --if-not-exists");
}

#[test]
fn the_preview_of_a_voter_change_fails_in_a_static_quorum() {
    let cluster = LocalCluster::start(3, &[]);
    for command in
        ["quorum remove 3".to_owned(), format!("quorum add -c {}/server.properties", cluster.node(3).display())]
    {
        let preview = cluster.try_tool(&command);
        assert!(preview.code == 1 && preview.err.contains("the quorum is static"), "{preview:?}");
    }
}
