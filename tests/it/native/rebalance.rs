//! Reassignments on three nodes: balancing, draining and demoting, and what a second terminal can do meanwhile.

mod lost_partitions;
mod throttles;
mod unattended_plans;

use std::io::Write as _;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::support::harness::{command_result, logbus, run_with_stdin, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::syscall_fault::InjectedFault;
use crate::support::terminal::Terminal;

/// Returns a column of `brokers list`.
fn per_broker(cluster: &LocalCluster, field: &str) -> Vec<u64> {
    let document: Value = serde_json::from_str(&cluster.tool("brokers list -o json").out).unwrap();
    document["data"]["brokers"].as_array().unwrap().iter().map(|broker| broker[field].as_u64().unwrap()).collect()
}

#[test]
fn balancing_leaders_elects_them_and_copies_nothing() {
    let cluster = LocalCluster::start(3, &["auto.leader.rebalance.enable=false"]);
    cluster.tool("topics create clicks --assignment 1:2,1:2,1:2,1:2,1:2,1:2 -c min.insync.replicas=2");
    cluster.wait_until_in_sync();
    let ran = cluster.tool("brokers rebalance --leaders --execute");
    assert!(ran.out.contains("0 replicas to copy") && ran.out.contains("3 partitions got a new leader"), "{}", ran.out);
    assert!(ran.err.contains("broker 3 has too few in-sync replicas"), "{}", ran.err);
    assert!(wait_until(|| per_broker(&cluster, "leaders") == [3, 3, 0]));
    assert_eq!(per_broker(&cluster, "replicas"), [6, 6, 0]);

    cluster.tool("brokers rebalance --leaders --replicas --execute");
    assert!(wait_until(|| per_broker(&cluster, "leaders") == [2, 2, 2]));

    let shrinking = cluster.tool("topics alter clicks --replication-factor 1 --dry-run");
    assert!(shrinking.err.contains("min.insync.replicas=2, replication factor 1"), "{}", shrinking.err);
}

#[test]
fn a_drain_from_top_is_throttled_until_it_ends() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create orders --assignment 3");
    let records = format!("{}\n", "x".repeat(1000)).repeat(5_000);
    assert_eq!(run_with_stdin(&mut logbus(["produce", "orders", "-b", cluster.bootstrap()]), &records).code, 0);
    let undo = tempfile::tempdir().unwrap();
    let args = ["top", "-s", "brokers", "--throttle", "1", "-b", cluster.bootstrap()];
    let Some(top) = Terminal::run("draining from top", &args, undo.path()) else { return };
    top.wait_for_text("1 partition in sync");
    top.type_text("G");
    top.wait_for_text("▸ 3");
    top.type_text("ad");
    top.wait_for_text("brokers drain 3 --throttle 1B --execute");
    top.type_text("y");
    top.wait_for_text("draining broker 3");
    let is_throttled = || cluster.tool("configs describe --broker 3").out.contains("leader.replication.throttled.rate");
    assert!(wait_until(is_throttled));

    // Without its list of throttled followers and with a high rate, the copy finishes.
    cluster.tool("configs unset --topic orders follower.replication.throttled.replicas");
    cluster.tool("configs set --broker 3 leader.replication.throttled.rate=1000000000");
    assert!(wait_until(|| !is_throttled()), "top removes the throttle");
    assert!(wait_until(|| per_broker(&cluster, "replicas")[2] == 0));
}

/// Starts three brokers with a topic `orders`, whose partitions have 1.5 MB each and one replica on `broker`.
fn with_orders(broker: i32, partitions: usize) -> LocalCluster {
    let cluster = LocalCluster::start(3, &["log.segment.delete.delay.ms=0"]);
    cluster.tool(&format!("topics create orders --assignment {}", vec![broker.to_string(); partitions].join(",")));
    for partition in 0..partitions {
        let mut produce =
            logbus(["produce", "orders", "--partition", &partition.to_string(), "-b", cluster.bootstrap()]);
        assert_eq!(run_with_stdin(&mut produce, &format!("{}\n", "x".repeat(1000)).repeat(1_500)).code, 0);
    }
    cluster
}

fn data(cluster: &LocalCluster, words: &str) -> Value {
    serde_json::from_str::<Value>(&cluster.try_tool(&format!("{words} -o json")).out).unwrap()["data"].take()
}

fn moving(cluster: &LocalCluster) -> usize {
    data(cluster, "partitions reassign status --sample 0s --keep-throttle")["partitions"].as_array().unwrap().len()
}

#[test]
fn a_drain_keeps_to_free_space_and_cordons_and_a_decommission_unregisters() {
    let cluster = with_orders(3, 2);
    let refused = cluster.try_tool("brokers drain 3 --execute --disk-size 1500kB");
    assert!(refused.code == 1 && refused.err.contains("not enough disk space for orders-"), "{}", refused.err);
    let losses = &data(&cluster, "report failures")["losses"];
    assert_eq!([0, 2].map(|at| losses[at]["offline"].as_array().unwrap().len()), [0, 2]);

    cluster.tool("configs set --broker 2 cordoned.log.dirs=*");
    assert!(wait_until(|| data(&cluster, "brokers list")["cordoned"] == serde_json::json!([2])));
    assert!(wait_until(|| cluster
        .try_tool("topics create pinned --assignment 2 --dry-run")
        .err
        .contains("are cordoned")));
    let drained = cluster.try_tool("brokers decommission 3 --execute");
    assert!(drained.code == 5 && drained.err.contains("stop broker 3"), "{}", drained.err);
    assert_eq!(per_broker(&cluster, "replicas"), [2, 0, 0]);

    cluster.run_ok("stop 3");
    let mut last = cluster.try_tool("brokers decommission 3 --execute");
    assert!(wait_until(|| last.code == 0 || {
        last = cluster.try_tool("brokers decommission 3 --execute");
        false
    }));
    assert!(last.err.contains("node 3 is still a voter"), "{}", last.err);
    assert_eq!(per_broker(&cluster, "replicas"), [2, 0]);
    assert_eq!(data(&cluster, "report failures")["losses"][1]["quorum_survives"], false);
}

#[test]
fn a_cancelled_drain_leaves_a_later_throttle_alone() {
    let cluster = with_orders(3, 2);
    let mut drain = logbus("brokers drain 3 --execute --throttle 1kB -b".split(' ').chain([cluster.bootstrap()]));
    let mut drain = drain.spawn().unwrap();
    assert!(wait_until(|| moving(&cluster) > 0 && data(&cluster, "brokers throttle")["moved_topics"][0] == "orders"));
    cluster.tool("partitions reassign cancel --yes");
    cluster.tool("brokers throttle --rate 1MB");
    assert_eq!(drain.wait().unwrap().code(), Some(1));
    let throttles = data(&cluster, "brokers throttle");
    assert!(throttles["whole_topics"][0] == "orders" && throttles["brokers"]["3"] == 1_000_000, "{throttles}");
}

#[test]
fn a_killed_drain_resumes_and_leaves_no_throttle() {
    let (cluster, state) = (with_orders(3, 4), tempfile::tempdir().unwrap());
    let command = |words: &str| {
        let mut command = logbus(words.split(' ').chain(["-b", cluster.bootstrap()]));
        command.env("XDG_STATE_HOME", state.path());
        command
    };
    let mut killed = command("brokers drain 3 --execute --throttle 1kB --moves-per-broker 1").spawn().unwrap();
    assert!(wait_until(|| moving(&cluster) > 0));
    killed.kill().and_then(|()| killed.wait()).unwrap();
    assert_eq!(moving(&cluster), 1);
    let status = run_with_stdin(&mut command("partitions reassign status --sample 0s"), "");
    assert!(status.err.contains("to resume: logbus partitions reassign resume"), "{}", status.err);
    assert!(status.out.contains("0 of 4 moves finished, 1 moving, 3 not started; throttle 1"), "{}", status.out);
    assert!(run_with_stdin(&mut command("health -o json"), "").out.contains("plan-stopped"));

    let other = run_with_stdin(&mut command("brokers drain 3 --execute --exclude-broker 2"), "");
    assert!(other.code == 1 && other.err.contains("no process runs now"), "{}", other.err);

    let resumed = run_with_stdin(&mut command("brokers drain 3 --execute --throttle 500MB"), "");
    assert!(resumed.code == 0 && resumed.err.contains("resuming"), "{}", resumed.err);
    assert!(wait_until(|| per_broker(&cluster, "replicas") == [2, 2, 0]));
    assert!(wait_until(|| cluster.tool("brokers throttle").out == "No throttle is set.\n"));
}

#[test]
fn a_plan_that_fails_stays_stopped_until_its_moves_are_made_or_cancelled() {
    let (cluster, state) = (with_orders(3, 4), tempfile::tempdir().unwrap());
    let mut drain = logbus("brokers drain 3 --execute --throttle 1kB --moves-per-broker 1".split(' '));
    let mut drain = drain.args(["-b", cluster.bootstrap()]).env("XDG_STATE_HOME", state.path()).spawn().unwrap();
    let status = || data(&cluster, "partitions reassign status --sample 0s");
    assert!(wait_until(|| status()["plans"][0]["moving"] == 1));
    let (file, partition) = (state.path().join("moves.json"), &status()["partitions"][0]["partition"]);
    let moves =
        serde_json::json!({"version": 1, "partitions": [{"topic": "orders", "partition": partition, "replicas": [1]}]});
    std::fs::write(&file, moves.to_string()).unwrap();
    let words =
        ["kafka-reassign-partitions", "--cancel", "--preserve-throttles", "--bootstrap-server", cluster.bootstrap()];
    assert_eq!(run_with_stdin(logbus(words).arg("--reassignment-json-file").arg(&file), "").code, 0);
    assert_eq!(drain.wait().unwrap().code(), Some(1));
    let plan = &status()["plans"][0];
    assert!(plan["is_stopped"] == true && plan["not_started"] == 4 && plan["finished"] == 0, "{plan}");
    assert_eq!(cluster.try_tool("wait --until no-moves --timeout 1s").code, 5);
    assert!(cluster.try_tool("topics alter orders -r 2 --execute").err.contains("no process runs now"));
    assert!(cluster.tool("brokers drain 3 --execute --throttle 500MB").err.contains("resuming"));
    assert!(wait_until(|| per_broker(&cluster, "replicas")[2] == 0));
    cluster.tool("wait --until no-moves");
}

/// Gives a partition of `orders` one replica, as a tool does that knows nothing of plans.
fn reassign_with_another_tool(cluster: &LocalCluster, partition: u64, broker: i32) {
    let file = tempfile::NamedTempFile::new().unwrap();
    let change = serde_json::json!({"topic": "orders", "partition": partition, "replicas": [broker]});
    std::fs::write(&file, serde_json::json!({"version": 1, "partitions": [change]}).to_string()).unwrap();
    let words = ["kafka-reassign-partitions", "--execute", "--additional", "--bootstrap-server", cluster.bootstrap()];
    let ran = run_with_stdin(logbus(words).arg("--reassignment-json-file").arg(file.path()), "");
    assert_eq!(ran.code, 0, "{}", ran.err);
}

#[test]
fn a_resumed_plan_leaves_out_the_move_that_another_tool_has_replaced() {
    const DRAIN: &str = "brokers drain 3 --exclude-broker 2 --execute";
    for resume in ["partitions reassign resume", DRAIN] {
        let (cluster, state) = (with_orders(3, 3), tempfile::tempdir().unwrap());
        let mut drain = logbus(format!("{DRAIN} --throttle 1kB --moves-per-broker 1").split(' '));
        let mut drain = drain.args(["-b", cluster.bootstrap()]).env("XDG_STATE_HOME", state.path()).spawn().unwrap();
        let status = || data(&cluster, "partitions reassign status --sample 0s");
        assert!(wait_until(|| status()["plans"][0]["moving"] == 1));
        let partition = status()["partitions"][0]["partition"].as_u64().unwrap();
        reassign_with_another_tool(&cluster, partition, 2);
        assert_eq!(drain.wait().unwrap().code(), Some(1));
        assert!(wait_until(|| moving(&cluster) == 0));

        let resumed = cluster.try_tool(&format!("{resume} --throttle 500MB"));
        assert!(resumed.code == 1 && resumed.err.contains("1 of 3 partitions did not move as planned"), "{resumed:?}");
        assert!(wait_until(|| per_broker(&cluster, "replicas") == [2, 1, 0]));
        cluster.tool("wait --until no-moves");
    }
}

#[test]
fn a_plan_that_is_out_of_date_before_its_first_move_ends() {
    let (cluster, directory) = (with_orders(3, 2), tempfile::tempdir().unwrap());
    let undo_file = directory.path().join("undo.json");
    let mut drain = logbus("brokers drain 3 --exclude-broker 2 --execute --no-wait".split(' '));
    drain.args(["-b", cluster.bootstrap()]).arg("--undo").arg(&undo_file);
    // The shell waits until strace is attached.
    let mut shell = Command::new("sh");
    shell.args(["-c", "read -r line && exec \"$@\"", "sh"]).arg(drain.get_program()).args(drain.get_args());
    shell.env_clear().envs(drain.get_envs().filter_map(|(name, value)| Some((name, value?))));
    let mut drain = shell.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let Some(fault) = InjectedFault::hang("a plan that is out of date", drain.id(), "fsync", &undo_file) else {
        return drop(drain.wait());
    };
    writeln!(drain.stdin.as_ref().unwrap()).unwrap();
    assert!(wait_until(|| undo_file.exists()));
    reassign_with_another_tool(&cluster, 0, 2);
    assert!(wait_until(|| moving(&cluster) == 0));
    drop(fault);

    let ended = command_result(drain.wait_with_output().unwrap());
    assert!(ended.code == 1 && ended.err.contains("replaced these moves; run the command again"), "{ended:?}");
    assert!(wait_until(|| per_broker(&cluster, "replicas") == [0, 1, 1]));
    cluster.tool("brokers drain 3 --execute");
}

#[test]
fn a_move_that_another_tool_cancels_remains_although_no_process_runs_the_plan() {
    let (cluster, directory) = (with_orders(3, 1), tempfile::tempdir().unwrap());
    cluster.tool("bench produce orders -n 9000 -s 1000");
    cluster.tool("partitions reassign move orders:0 --replicas 1 --execute --throttle 1kB --no-wait");
    let file = directory.path().join("moves.json");
    std::fs::write(&file, r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}"#).unwrap();
    let words =
        ["kafka-reassign-partitions", "--cancel", "--preserve-throttles", "--bootstrap-server", cluster.bootstrap()];
    assert_eq!(run_with_stdin(logbus(words).arg("--reassignment-json-file").arg(&file), "").code, 0);
    let is_stopped =
        || data(&cluster, "partitions reassign status --sample 0s --keep-throttle")["plans"][0]["is_stopped"] == true;
    assert!(wait_until(is_stopped));
    assert_eq!(cluster.try_tool("wait --until no-moves --timeout 1s").code, 5);
    cluster.tool("partitions reassign resume --throttle 500MB");
    assert!(wait_until(|| per_broker(&cluster, "replicas")[2] == 0));
}

#[test]
fn another_machine_sees_a_plan_changes_its_rate_and_cancels_it() {
    let (cluster, state) = (with_orders(3, 4), tempfile::tempdir().unwrap());
    let mut drain = logbus("brokers drain 3 --execute --throttle 1kB --moves-per-broker 1".split(' '));
    drain.args(["-b", cluster.bootstrap()]).env("XDG_STATE_HOME", state.path()).env("USER", "ann");
    let drain = drain.stderr(Stdio::piped()).spawn().unwrap();
    let plan = || data(&cluster, "partitions reassign status --sample 0s")["plans"][0].clone();
    assert!(wait_until(|| plan()["moving"] == 1));
    assert!(plan()["runner"].as_str().unwrap().starts_with("ann@") && plan()["not_started"] == 3, "{}", plan());
    assert!(cluster.try_tool("brokers drain 2 --execute").err.contains("drain broker 3, run by ann@"));
    assert_eq!(cluster.try_tool("wait --until no-moves --timeout 1s").code, 5);

    cluster.tool("partitions reassign throttle --rate 2kB");
    assert!(wait_until(|| data(&cluster, "brokers throttle")["brokers"]["3"] == 2000));
    assert!(cluster.tool("partitions reassign cancel --yes").out.contains("that had not started"));
    let ended = drain.wait_with_output().unwrap();
    assert!(ended.status.code() == Some(1) && String::from_utf8_lossy(&ended.stderr).contains("was cancelled"));
    // A new rate allows one more fetch, which may have completed a move.
    assert!(moving(&cluster) == 0 && per_broker(&cluster, "replicas")[2] > 0);
    assert!(cluster.tool("partitions reassign throttle --rate 2kB").out.contains("nothing was throttled"));
    assert!(wait_until(|| cluster.tool("brokers throttle").out == "No throttle is set.\n"));
}

#[test]
fn the_throttle_of_a_deleted_topic_is_reported_and_removed() {
    let cluster = LocalCluster::start(2, &[]);
    cluster.tool("topics create orders --assignment 2");
    cluster.tool("bench produce orders -n 9000 -s 1000");
    cluster.tool("brokers drain 2 --execute --throttle 1kB --no-wait");
    cluster.tool("topics delete orders --yes");
    assert!(wait_until(|| cluster.try_tool("health -o json").out.contains("throttle-left")));
    cluster.tool("partitions reassign status");
    assert!(wait_until(|| cluster.tool("brokers throttle").out == "No throttle is set.\n"));
}

#[test]
fn a_user_without_access_to_the_plan_topic_moves_replicas_and_learns_what_is_not_shared() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let cluster = LocalCluster::start(2, &[authorizer, "allow.everyone.if.no.acl.found=true"]);
    cluster.tool("topics create orders --assignment 2");
    cluster.tool("bench produce orders -n 9000 -s 1000");
    let change_acls = |words: &str, marker: &str| {
        cluster.tool(&format!("acls {words} --topic __logbus_reassignment"));
        // A broker that replicates a later topic has applied the change.
        cluster.tool(&format!("topics create {marker} --assignment 1:2"));
        cluster.tool(&format!("bench produce {marker} -n 1 --acks all"));
    };
    let start = "partitions reassign move orders:0 --replicas 1 --execute --throttle 1kB --no-wait";
    cluster.tool(start);
    change_acls("add --allow User:ANONYMOUS --operation describe", "first");
    let status = cluster.tool("partitions reassign status --sample 0s");
    assert!(status.err.contains("ACLs deny access to topic __logbus_reassignment"), "{status:?}");
    assert_eq!(cluster.try_tool(start).code, 1);
    change_acls("remove --yes", "second");
    cluster.tool("partitions reassign cancel --yes");

    change_acls("add --allow User:ANONYMOUS --operation describe", "third");
    assert!(cluster.tool(start).err.contains("other machines cannot see, cancel or resume this plan"));
    assert_eq!(data(&cluster, "partitions reassign status --sample 0s")["plans"][0]["is_shared"], false);
    cluster.tool("partitions reassign cancel --yes");
    assert!(wait_until(|| cluster.tool("brokers throttle").out == "No throttle is set.\n"));
}

#[test]
fn a_demotion_is_undone_and_its_plan_needs_no_topic_deletion() {
    let cluster = LocalCluster::start(3, &["auto.leader.rebalance.enable=false", "delete.topic.enable=false"]);
    let state = tempfile::tempdir().unwrap();
    let run = |words: &str| {
        let mut command = logbus(words.split(' ').chain(["-b", cluster.bootstrap()]));
        let result = run_with_stdin(command.env("XDG_STATE_HOME", state.path()), "");
        assert_eq!(result.code, 0, "{result:?}");
    };
    let leaders = || Vec::from_iter((0..4).map(|partition| cluster.leader("clicks", partition)));
    cluster.tool("topics create clicks --assignment 3:1:2,3:2:1,1:3:2,2:1:3");
    cluster.wait_until_in_sync();
    run("brokers demote 3 --execute");
    assert!(wait_until(|| leaders() == [1, 2, 1, 2]), "{:?}", leaders());
    run("wait --until no-moves");
    run("undo last --execute");
    assert!(wait_until(|| leaders() == [3, 3, 1, 2]), "{:?}", leaders());
}

#[test]
fn a_drain_of_a_stopped_broker_leaves_out_its_offline_partitions() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create orders --assignment 3:1");
    cluster.tool("topics create single --assignment 3 -c unclean.leader.election.enable=true");
    cluster.tool("topics create other --assignment 2");
    cluster.wait_until_in_sync();
    cluster.run_ok("stop 3");
    assert!(wait_until(|| data(&cluster, "brokers drain 3")["left_out"][0]["partitions"][0] == "single-0"));
    // A plan that does not need the offline partition is complete.
    cluster.tool("brokers drain 2");

    let drained = cluster.try_tool("brokers drain 3 --execute");
    assert!(drained.code == 4 && drained.err.contains("no leader to copy from: single-0"), "{drained:?}");
    assert!(drained.out.contains("moved: 1 partition") && moving(&cluster) == 0, "{drained:?}");
}

#[test]
fn inherited_throttles_and_short_partitions_are_reported() {
    let cluster = LocalCluster::start(2, &[]);
    cluster.tool("configs set --all-brokers follower.replication.throttled.rate=2000");
    assert!(wait_until(|| data(&cluster, "brokers throttle")["default_rate"] == 2000));
    cluster.tool("brokers throttle --clear");
    assert!(wait_until(|| cluster.tool("brokers throttle").out == "No throttle is set.\n"));

    cluster.tool("topics create short -p 2 -r 2");
    cluster.tool("partitions reassign move short:1 --replicas 1 --execute");
    assert!(wait_until(|| cluster.tool("topics list").out.contains(" 1-2 ")));
    assert!(cluster.try_tool("health -o json").out.contains("fewer-replicas"));
}
