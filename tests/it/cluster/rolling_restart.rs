//! `logbus brokers restart` and `wait --until restarted`. `tests/suites/restart` rolls Apache Kafka too.

use std::process::{Child, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::support::harness::{Broker, CommandResult, collect, command_result, logbus, logbus_bin, wait_until};
use crate::support::local_cluster::LocalCluster;

fn tool(bootstrap: &str, words: &str) -> Command {
    let mut command = logbus(words.split_whitespace());
    command.args(["-b", bootstrap]);
    command
}

fn restart(bootstrap: &str, words: &str, hook: &str) -> Command {
    let mut command = tool(bootstrap, &format!("brokers restart {words} -o json"));
    command.args(["--with", hook]);
    command
}

#[track_caller]
fn expect(mut command: Command, code: i32, message: &str) -> CommandResult {
    let result = command_result(command.output().unwrap());
    assert!(result.code == code && result.err.contains(message), "{}\n{}{}", result.code, result.out, result.err);
    result
}

/// Starts a command, and waits until it has printed `message`.
fn spawn_until(mut command: Command, message: &str) -> Child {
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let err = collect(child.stderr.take().unwrap());
    assert!(wait_until(|| err.lock().unwrap().contains(message)), "{}", err.lock().unwrap());
    child
}

/// Returns one field of each broker in the report.
fn column(result: &CommandResult, field: &str) -> Vec<Value> {
    let document: Value = serde_json::from_str(&result.out).unwrap();
    document["data"]["brokers"].as_array().unwrap().iter().map(|step| step[field].clone()).collect()
}

fn cluster(settings: &[&str]) -> LocalCluster {
    let cluster = LocalCluster::start(3, settings);
    cluster.tool("topics create orders -p 6 -r 3 --config min.insync.replicas=2");
    cluster.wait_until_in_sync();
    cluster
}

/// Returns a shell command that runs `logbus cluster VERB NODE`.
fn control(cluster: &LocalCluster, verb: &str, node: &str) -> String {
    format!("{} cluster {verb} {node} --dir {}", logbus_bin().display(), cluster.directory().display())
}

fn bounce(cluster: &LocalCluster, node: &str) -> String {
    format!("{} && {}", control(cluster, "stop", node), control(cluster, "start", node))
}

fn pids(cluster: &LocalCluster) -> Vec<Value> {
    cluster.status().iter().map(|node| node["pid"].clone()).collect()
}

#[test]
fn every_broker_is_restarted_through_one_bootstrap_server() {
    let cluster = cluster(&[]);
    let (before, load) = (pids(&cluster), cluster.load("orders", 0));
    let bootstrap = cluster.bootstrap().split(',').next().unwrap();
    let hook = format!("[ $HOST = 127.0.0.1 ] && {}", bounce(&cluster, "$ID"));
    expect(restart(bootstrap, "--all", &hook), 0, "");
    assert_eq!(pids(&cluster), before, "a preview restarts nothing");

    let done = expect(restart(bootstrap, "--all --execute", &hook), 0, "leaders restored");
    assert_eq!(column(&done, "proof"), ["new-process"; 3]);
    assert_eq!(column(&done, "active_controller")[..2], [false; 2]);
    assert!(pids(&cluster).iter().all(|pid| !before.contains(pid)));
    let is_preferred = |p: &logbus_client::Partition| p.leader == p.replicas[0];
    assert!(wait_until(|| cluster.metadata().is_some_and(|m| m.topics["orders"].partitions.iter().all(is_preferred))));
    let records = load.stop().records;
    assert_eq!(cluster.read("orders", 0), (0..records).collect::<Vec<_>>());
    expect(restart(bootstrap, "--all --execute --resume", &hook), 1, "no unfinished restart");
}

#[test]
fn a_hook_that_fails_hangs_or_does_nothing_fails_the_run() {
    let broker = Broker::start();
    let run = |words: &str, hook, message| {
        let words = format!("1 --execute --allow-downtime {words}");
        expect(restart(&broker.bootstrap(), &words, hook), 1, message)
    };
    run("", "exit 255", "error: broker 1: the command failed with exit code 255");
    run("", "true", "error: an earlier restart of this cluster is unfinished");
    run("--resume --step-timeout 2s", "true", "error: broker 1 shows no new process");
    run("--retry --step-timeout 1s", "exec sleep 600", "error: broker 1: the command did not exit");
    run("--start-over", "exit 7", "exit code 7");
}

#[test]
fn no_hook_runs_for_a_read_only_profile_a_single_replica_or_hidden_topics() {
    let broker = Broker::with(&AUTHORIZER);
    let (bootstrap, directory) = (broker.bootstrap(), tempfile::tempdir().unwrap());
    let (ran, profile) = (directory.path().join("ran"), directory.path().join("read-only.properties"));
    let hook = format!("touch {}", ran.display());
    std::fs::write(&profile, "logbus.read.only=true\n").unwrap();
    let read_only = format!("1 --execute --allow-downtime --command-config {}", profile.display());
    expect(restart(&bootstrap, &read_only, &hook), 1, "read-only");

    expect(tool(&bootstrap, "topics create lone -p 1"), 0, "");
    expect(restart(&bootstrap, "1 --execute", &hook), 5, "would be offline (this is the only replica): lone-0");

    expect(tool(&bootstrap, "acls add --topic * --allow User:other"), 0, "");
    assert!(wait_until(|| !expect(tool(&bootstrap, "topics list -o name"), 0, "").out.contains("lone")));
    expect(restart(&bootstrap, "1 --execute --allow-downtime", &hook), 1, "cannot tell whether a restart is safe");
    assert!(!ran.exists());
}

const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
];

#[test]
fn a_user_who_may_not_elect_gets_a_partial_success() {
    // Several voters would have to be super users, and the client shares their principal.
    let cluster = LocalCluster::with_options("--nodes 2 --controllers 1", &AUTHORIZER);
    cluster.tool("topics create orders -p 2 -r 2 --config min.insync.replicas=1");
    cluster.tool("acls add --cluster --allow User:*");
    cluster.tool("acls add --cluster --deny User:* --operation alter");
    let done = expect(restart(cluster.bootstrap(), "2 --execute", &bounce(&cluster, "$ID")), 4, "were not restored");
    assert_eq!(column(&done, "state"), ["restarted"]);
}

#[test]
fn a_resumed_run_waits_for_a_pending_hook_and_proves_a_restart_that_it_did_not_see() {
    let cluster = cluster(&[]);
    let command = |words: &str, hook: &str| restart(cluster.bootstrap(), &format!("1 2 --execute {words}"), hook);
    let first = spawn_until(command("", "true"), "waiting for the old process to stop");
    expect(command("--resume", "exit 9"), 1, "another restart of this cluster is running");
    kill_process(Pid::from_child(&first), Signal::INT).unwrap();
    let interrupted = command_result(first.wait_with_output().unwrap());
    assert_eq!(interrupted.code, 4);
    assert_eq!(column(&interrupted, "state"), ["unfinished", "pending"]);
    expect(command("--resume --step-timeout 1s", "exit 9"), 1, "shows no new process");

    let id = &column(&interrupted, "id")[0];
    cluster.run_ok(&format!("kill {id}"));
    cluster.run_ok(&format!("start {id}"));
    let resumed = expect(command("--resume", &format!("[ $ID != {id} ] && {}", bounce(&cluster, "$ID"))), 0, "");
    assert_eq!(column(&resumed, "proof"), ["new-process"; 2]);
}

#[test]
fn a_hook_that_stops_the_wrong_broker_fails_and_that_broker_blocks_the_others() {
    let cluster = cluster(&[]);
    let command = |words: &str, hook: &str| restart(cluster.bootstrap(), &format!("{words} -y --start-over"), hook);
    expect(command("1", &control(&cluster, "stop", "3")), 4, "broker 3 went down during the restart of broker 1");

    let cause =
        "6 partitions would fall below min ISR 2 (broker 3 is out of sync): orders-0, orders-1, orders-2 and 3 more";
    assert!(wait_until(|| cluster.try_tool("brokers can-restart 1").out.contains(cause)));
    expect(tool(cluster.bootstrap(), "wait --until can-restart=1 --timeout 3s"), 5, cause);
    expect(command("1 --step-timeout 1s --allow-downtime", "exit 9"), 5, cause);
    assert_eq!(column(&expect(restart(cluster.bootstrap(), "--all --start-over", "true"), 0, ""), "id")[0], 3);
    assert_eq!(column(&expect(command("3", &control(&cluster, "start", "$ID")), 0, ""), "proof"), ["was-down"]);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_broker_that_is_fenced_and_returns_has_not_restarted() {
    let cluster = cluster(&[]);
    let id = cluster.controller() % 3 + 1;
    let command = |words: &str| restart(cluster.bootstrap(), &format!("{id} --execute {words}"), "true");
    let running = spawn_until(command("--step-timeout 40s"), "waiting for the old process to stop");
    cluster.run_ok(&format!("pause {id}"));
    assert!(wait_until(|| cluster.metadata().is_some_and(|metadata| !metadata.brokers.contains_key(&id))));
    cluster.run_ok(&format!("resume {id}"));
    cluster.wait_until_in_sync();
    assert_eq!(column(&command_result(running.wait_with_output().unwrap()), "proof"), [Value::Null]);
    expect(command("--resume --step-timeout 1s"), 1, "shows no new process");
}

#[test]
fn without_fetch_sessions_a_closed_port_is_the_proof() {
    let cluster = cluster(&["max.incremental.fetch.session.cache.slots=0"]);
    let hook = bounce(&cluster, "$ID").replace("&&", "&& sleep 2 &&");
    let done = expect(restart(cluster.bootstrap(), "2 --execute", &hook), 0, "no free fetch session");
    assert_eq!(column(&done, "proof"), ["port-reopened"]);
}

#[test]
fn wait_until_restarted_needs_a_new_process_and_not_a_dropped_connection() {
    let mut broker = Broker::with(&["connections.max.idle.ms=500"]);
    let bootstrap = broker.bootstrap();
    expect(tool(&bootstrap, "wait --until recovered=1"), 0, "does not prove a restart");
    expect(tool(&bootstrap, "wait --until restarted=1 --interval 2s --timeout 4s"), 5, "timed out waiting");
    let mut waiting =
        spawn_until(tool(&bootstrap, "wait --until restarted=1 --timeout 2m"), "waiting for a new process");
    broker.terminate();
    broker.restart();
    assert!(waiting.wait().unwrap().success());
}
