//! `logbus health` and `logbus wait` on a healthy, an unhealthy and a recovered cluster.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use logbus_wire::messages::api_versions::ApiVersionsRequest;
use logbus_wire::messages::list_groups::ListGroupsRequest;
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;
use logbus_wire::messages::offset_fetch::OffsetFetchRequest;
use serde_json::Value;

use crate::support::faults::{proxied_broker, rewrite_responses};
use crate::support::harness::{Broker, CommandResult, command_result, logbus, run_with_stdin};
use crate::support::local_cluster::LocalCluster;

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn check<'a>(checks: &'a [Value], name: &str) -> &'a Value {
    checks.iter().find(|check| check["check"] == name).unwrap_or_else(|| panic!("no check {name}"))
}

fn checks(out: &str) -> Vec<Value> {
    let document: Value = serde_json::from_str(out).unwrap();
    document["data"].as_array().unwrap().clone()
}

#[test]
fn each_check_has_a_value_a_limit_and_a_level() {
    let broker = Broker::start();
    run(&broker, "topics create orders -p 2");
    let lines = "x\n".repeat(1_500);
    assert_eq!(run_with_stdin(&mut logbus(["produce", "orders", "-b", &broker.bootstrap()]), &lines).code, 0);
    // The test machine's disk may be nearly full.
    let healthy = run(&broker, "health --sample 200ms --disk 100 -o wide");
    assert_eq!((healthy.code, healthy.err.as_str()), (0, ""), "{}", healthy.out);
    let fine = healthy.out.lines().any(|line| line.starts_with("ok") && line.contains("under-replicated partitions"));
    assert!(fine, "{}", healthy.out);

    run(&broker, "groups reset-offsets billing --topic orders --to-earliest --create --execute");
    let inactive = run(&broker, "health --sample 200ms --disk 100");
    assert!(inactive.code == 0 && inactive.out.contains("1 group inactive"), "{}", inactive.out);
    let warned = run(&broker, "health --sample 200ms --disk 100 --lag-warn 1000 -o json");
    assert_eq!(warned.code, 0, "a warning is not a failure: {}", warned.err);
    let all = checks(&warned.out);
    let lag = check(&all, "consumer lag");
    assert_eq!((&lag["level"], &lag["value"], &lag["limit"]), (&"warn".into(), &1500.0.into(), &100_000.0.into()));
    assert_eq!((&lag["id"], &lag["detail"]), (&"lag".into(), &"billing on orders".into()));
    assert_eq!(all[0]["check"], "consumer lag", "problems are listed first");
    assert_eq!(check(&all, "ISR changes")["level"], "ok");
    assert_eq!(check(&all, "network")["level"], "unknown");

    let strict = run(&broker, "health --sample 0 --disk 100 --lag-warn 1000 --strict");
    assert_eq!(strict.code, 5);
    let failed = run(&broker, "health --sample 0 --disk 100 --lag 1000");
    assert_eq!(failed.code, 5);
    assert!(failed.out.starts_with("1 finding:\nFAIL  group billing lags"), "{}", failed.out);
    let expected = "error: the cluster is unhealthy: consumer lag\nhint: start the consumers of billing on orders\n";
    assert_eq!(failed.err, expected);

    run(&broker, "configs set --topic orders min.insync.replicas=2");
    let under = run(&broker, "health --sample 0 --disk 100 -o json");
    let found = checks(&under.out);
    assert_eq!(
        (under.code, &check(&found, "partitions under min ISR")["value"]),
        (0, &0.0.into()),
        "min ISR is capped at the replication factor"
    );
}

#[test]
fn wait_returns_when_the_condition_holds_or_explains_the_timeout() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    let late = run(&broker, "wait --until topic-ready late --timeout 5s --interval 50ms");
    assert_eq!(late.code, 5);
    assert!(
        late.err.starts_with("error: timed out waiting for topic-ready after ")
            && late.err.contains(": late does not exist\nhint: ")
    );
    let waiting = logbus(["wait", "--until", "topic-ready", "late", "--interval", "50ms", "-b", &broker.bootstrap()])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    run(&broker, "topics create late");
    let waited = command_result(waiting.wait_with_output().unwrap());
    assert!(waited.code == 0 && waited.out.starts_with("topic-ready after "), "{}{}", waited.out, waited.err);

    assert_eq!(run_with_stdin(&mut logbus(["produce", "late", "-b", &broker.bootstrap()]), "a\nb\nc\n").code, 0);
    run(&broker, "groups reset-offsets g --topic late --to-earliest --create --execute");
    assert_eq!(run(&broker, "wait --until lag-below=2 g --timeout 5s --interval 50ms").code, 5);
    for condition in ["lag-below=3 g", "group-empty g", "brokers=1", "no-moves", "in-sync late", "topic-gone other"] {
        let ran = run(&broker, &format!("wait --until {condition} --quiet"));
        assert_eq!((ran.code, ran.out.as_str()), (0, ""), "{condition}: {}", ran.err);
    }
}

#[test]
fn a_lost_broker_is_a_failure_until_it_is_back() {
    let cluster = LocalCluster::start(3, &[]);
    cluster.tool("topics create clicks -p 3 -r 3");
    cluster.tool("topics create lone --assignment 3");
    cluster.tool("wait --until in-sync");
    for topic in ["clicks", "lone"] {
        cluster.tool(&format!("groups reset-offsets g --topic {topic} --to-earliest --create --execute"));
    }
    cluster.run_ok("kill 3");
    assert_eq!(cluster.try_tool("wait --until recovered=3 --timeout 6s --interval 100ms").code, 5);
    let shrunk = || {
        let ran = cluster.try_tool("health --sample 0 --disk 100 -o json");
        let all = checks(&ran.out);
        let value = |name| check(&all, name)["value"].as_f64().unwrap_or(0.0);
        ran.code == 5 && value("under-replicated partitions") >= 3.0 && value("fenced brokers") == 1.0
    };
    assert!(crate::support::harness::wait_until(shrunk));
    let recovered = cluster.try_tool("wait --until recovered=3 --timeout 5s");
    assert!(recovered.code == 5 && recovered.err.contains("partitions without a leader"), "{}", recovered.err);
    // A leaderless partition appears as a row with an error, and does not hide the others.
    let described = cluster.try_tool("groups describe g -o csv --columns topic,committed,end,lag --no-headers");
    assert_eq!((described.code, described.err.lines().next()), (4, Some("error: group g: lone-0: no leader")));
    let rows: Vec<&str> = described.out.lines().collect();
    assert_eq!(rows, ["clicks,0,0,0", "clicks,0,0,0", "clicks,0,0,0", "lone,0,no leader,"]);
    // The native command and kafka-topics both list exactly the under-replicated partitions.
    cluster.tool("topics create whole --assignment 1:2");
    let lacking = ["clicks 0", "clicks 1", "clicks 2", "lone 0"];
    let native =
        cluster.tool("topics describe clicks lone whole --under-replicated -o csv --columns topic,p --no-headers");
    assert_eq!(native.out.replace(',', " ").lines().collect::<Vec<_>>(), lacking);
    let words = ["kafka-topics", "--describe", "--under-replicated-partitions", "--topic", "(?!__).*"];
    let kafka_topics =
        command_result(logbus(words).args(["--bootstrap-server", cluster.bootstrap()]).output().unwrap());
    let row = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        format!("{} {}", words[1], words[3])
    };
    let mut listed: Vec<String> = kafka_topics.out.lines().map(row).collect();
    listed.sort();
    assert_eq!(listed, lacking, "{}", kafka_topics.out);
    let waited = cluster.try_tool("wait --until in-sync clicks --timeout 5s --interval 100ms");
    assert!(waited.code == 5 && waited.err.contains("clicks: 3 of 3 partitions out of sync"), "{}", waited.err);
    cluster.run_ok("start");
    cluster.tool("wait --until in-sync clicks --timeout 60s");
    cluster.tool("wait --until brokers=3 --timeout 60s");
    cluster.tool("wait --until recovered=3 --timeout 60s");
}

#[test]
fn restart_checks_work_without_describe_quorum() {
    // Pre-KRaft brokers and some managed services do not support DescribeQuorum.
    let older = rewrite_responses::<ApiVersionsRequest>(|response| response.api_keys.retain(|api| api.api_key != 55));
    let (_broker, bootstrap) = proxied_broker(&[], vec![older]);
    let run = |words: &str| {
        command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", &bootstrap).output().unwrap())
    };
    let checked = run("brokers can-restart 1");
    assert_eq!(checked.code, 0, "{}{}", checked.out, checked.err);
    assert!(checked.out.starts_with("yes: broker 1 can be restarted "), "{}", checked.out);
    assert!(checked.out.contains("\n  the metadata quorum was not checked: "), "{}", checked.out);
    assert_eq!(run("wait --until recovered=1 --quiet --timeout 5s").code, 0);
    assert_eq!(run("wait --until recovered=9 --quiet --timeout 5s").code, 5);
}

fn run_at(bootstrap: &str, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", bootstrap).output().unwrap())
}

#[test]
fn groups_that_cannot_be_checked_are_unknown_unless_only_the_cluster_is_checked() {
    const COORDINATOR_LOAD_IN_PROGRESS: i16 = 14;
    let loading = rewrite_responses::<ListGroupsRequest>(|response| {
        response.error_code = COORDINATOR_LOAD_IN_PROGRESS;
        response.groups.clear();
    });
    let (_broker, bootstrap) = proxied_broker(&[], vec![loading]);

    let health = run_at(&bootstrap, "health --disk 100 --timeout 3s");
    assert!(health.code == 4 && health.err.contains("not all groups could be checked"), "{health:?}");
    let waited = run_at(&bootstrap, "wait --until healthy --timeout 3s");
    assert!(waited.code != 0 && waited.out.is_empty(), "{waited:?}");

    let alone = run_at(&bootstrap, "health --disk 100 --cluster-only");
    assert!(alone.code == 0 && alone.out.contains("not checked: consumer groups and connectors"), "{alone:?}");
}

#[test]
fn a_failure_report_is_partial_while_the_reassignments_are_unknown() {
    const UNKNOWN_SERVER_ERROR: i16 = -1;
    let failing =
        rewrite_responses::<ListPartitionReassignmentsRequest>(|response| response.error_code = UNKNOWN_SERVER_ERROR);
    let (_broker, bootstrap) = proxied_broker(&[], vec![failing]);

    let report = run_at(&bootstrap, "report failures -o json");

    let document: Value = serde_json::from_str(&report.out).unwrap();
    assert_eq!(document["shortfalls"][0]["part"], "reassignments", "{report:?}");
    assert_eq!(document["data"]["unknown"][0], document["shortfalls"][0]["fact"], "{report:?}");
}

#[test]
fn cluster_only_fetches_neither_offsets_nor_connectors() {
    let fetches = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&fetches);
    let count = rewrite_responses::<OffsetFetchRequest>(move |_| _ = counter.fetch_add(1, Ordering::Relaxed));
    let (_broker, bootstrap) = proxied_broker(&[], vec![count]);
    run_at(&bootstrap, "topics create orders");
    assert_eq!(
        run_at(&bootstrap, "groups reset-offsets billing --topic orders --to-earliest --create --execute").code,
        0
    );
    fetches.store(0, Ordering::Relaxed);

    // The broker's port speaks no HTTP, so a request for the connectors would fail.
    let alone = run_at(&bootstrap, &format!("health --disk 100 --cluster-only --connect-url http://{bootstrap}"));
    assert_eq!((alone.code, fetches.load(Ordering::Relaxed)), (0, 0), "{alone:?}");
    assert_eq!(run_at(&bootstrap, "wait --until in-sync --cluster-only").code, 2);
}

#[test]
fn a_cluster_that_lacks_optional_apis_is_green_everywhere() {
    // DescribeLogDirs, ListPartitionReassignments, DescribeQuorum and DescribeCluster.
    let lacking = [35, 46, 55, 60];
    let managed = rewrite_responses::<ApiVersionsRequest>(move |response| {
        response.api_keys.retain(|api| !lacking.contains(&api.api_key));
    });
    let (_broker, bootstrap) = proxied_broker(&[], vec![managed]);
    run_at(&bootstrap, "topics create orders");

    let health = run_at(&bootstrap, "health --strict");
    assert!(health.code == 0 && health.out.contains("not checked: "), "{health:?}");
    assert_eq!(run_at(&bootstrap, "wait --until healthy").code, 0);
    let top = run_at(&bootstrap, "top --once");
    assert!(top.code == 0 && top.out.contains("✓ Healthy"), "{top:?}");
}

#[test]
fn strict_health_fails_for_the_lag_of_a_stopped_group() {
    let broker = Broker::with(&["offsets.topic.num.partitions=1"]);
    run(&broker, "topics create orders -p 1");
    let lines = "x\n".repeat(1_500);
    assert_eq!(run_with_stdin(&mut logbus(["produce", "orders", "-b", &broker.bootstrap()]), &lines).code, 0);

    run(&broker, "groups reset-offsets billing --topic orders --to-earliest --create --execute");
    for sample in ["0", "200ms"] {
        let failed = run(&broker, &format!("health --strict --sample {sample} --disk 100 -o name"));
        assert_eq!((failed.code, failed.out.as_str()), (5, "consumer lag\n"));
    }

    run(&broker, "groups reset-offsets billing --topic orders --to-offset 1400 --execute");
    assert_eq!(run(&broker, "health --strict --sample 0 --disk 100").code, 0);
}
