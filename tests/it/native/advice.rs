//! Verdicts and advice of `lag`, `health` and `explain`: each needs evidence, and none loses data.

use std::process::Stdio;
use std::time::Duration;

use logbus_client::{ClientConfig, Cluster, Consumer, ConsumerConfig};
use logbus_model::TimestampMs;
use serde_json::Value;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::http::send_to;
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of};

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(logbus(words.split(' ')).env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap()).output().unwrap())
}

fn data(ran: &CommandResult) -> Value {
    serde_json::from_str::<Value>(&ran.out).unwrap_or_else(|_| panic!("{}{}", ran.out, ran.err))["data"].take()
}

fn check(health: &CommandResult, name: &str) -> Value {
    let found = data(health).as_array().unwrap().iter().find(|check| check["check"] == name).cloned();
    found.unwrap_or_else(|| panic!("no check {name}: {}", health.out))
}

/// Starts a broker with a topic `t` whose ten records are an hour old.
fn with_backlog() -> Broker {
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    let talk = TestClient::connect(&broker.bootstrap());
    talk.create("t", 1, &[]);
    for _ in 0..10 {
        assert_eq!(talk.produce("t", 0, batch_of(b"x", TimestampMs::now() + -3_600_000)).error_code, 0);
    }
    broker
}

fn with_client<F: Future<Output = ()>>(broker: &Broker, work: impl FnOnce(Cluster) -> F) {
    let config = ClientConfig::new(vec![broker.bootstrap()]);
    tokio::runtime::Runtime::new().unwrap().block_on(async { work(Cluster::new(config)).await });
}

/// Commits for group `g` without joining it, as a consumer that uses `assign()` does.
fn commit(broker: &Broker, partition: i32, offset: i64) {
    with_client(broker, |cluster| async move {
        let codes = cluster.commit_offsets("g", &[(("t".to_owned(), partition), offset)]).await.unwrap();
        assert!(codes.values().all(|code| code.is_ok()), "{codes:?}");
    });
}

/// Joins group `g` for topic `t`, and leaves it without a commit.
pub fn join_and_leave(broker: &Broker) {
    with_client(broker, |cluster| async move {
        let config = ConsumerConfig { group: Some("g".into()), auto_commit: None, ..ConsumerConfig::default() };
        let mut consumer = Consumer::subscribe(cluster, config, vec!["t".into()]).unwrap();
        while consumer.positions().next().is_none() {
            consumer.poll(Duration::from_millis(20)).await.unwrap();
        }
        consumer.close().await.unwrap();
    });
}

#[test]
fn a_group_without_members_is_stopped_only_on_evidence() {
    let broker = with_backlog();
    let condition = || data(&run(&broker, "lag g --sample 100ms -o json"))[0]["partitions"][0]["condition"].take();
    let has_no_consumer = || matches!(condition().as_str().unwrap(), "inactive" | "between-runs" | "stopped");
    commit(&broker, 0, 1);
    assert!(has_no_consumer(), "a single commit is an offset reset");
    commit(&broker, 0, 2);
    assert!(!has_no_consumer(), "a job that is processing old records has committed again");
    join_and_leave(&broker);
    assert!(has_no_consumer(), "its last member left after the last commit");
}

#[test]
fn a_rebalance_loop_is_named_although_the_group_is_empty_and_has_no_offsets() {
    let broker = with_backlog();
    (0..4).for_each(|_| join_and_leave(&broker));
    let row = data(&run(&broker, "lag --sample 0s -o json"))[0].take();
    assert_eq!((&row["lag"], &row["condition"]), (&10.into(), &"rebalancing".into()), "{row}");
    assert!(run(&broker, "lag --sample 0s").out.contains("members rejoined 3 times"));
    let found = check(&run(&broker, "health --sample 10ms -o json"), "groups in a rebalance loop");
    assert_eq!(found["level"], "warn");
    assert!(found["next"].as_str().unwrap().starts_with("check its log"), "no record is to blame: {found}");
}

#[test]
fn a_group_that_keeps_restarting_is_explained_with_the_record_that_it_is_stuck_at() {
    let broker = with_backlog();
    (0..=2).for_each(|offset| commit(&broker, 0, offset));
    (0..4).for_each(|_| join_and_leave(&broker));
    // The record is blamed once a commit is overdue.
    assert_eq!(run(&broker, "groups declare g --service --limit 1s").code, 0);
    let explain = || data(&run(&broker, "explain group g --sample 0s -o json"));
    assert!(wait_until(|| explain()["reason"] == "blocking-record"), "{}", explain());

    let explained = explain();
    let rebalances = explained["rebalances"].as_array().unwrap();
    let reasons: Vec<_> =
        rebalances.iter().flat_map(|each| each["left"].as_array().unwrap()).map(|left| &left["reason"]).collect();
    assert!(rebalances.len() == 8 && reasons == ["closed"; 4], "{explained}");
    let stuck = &explained["stuck_partitions"][0];
    assert_eq!((&stuck["offset"], &stuck["value"]), (&2.into(), &"x".into()), "{explained}");
    let skip = "then skip it with `logbus groups reset-offsets g --topic t:0 --to-offset 3 --evict`";
    assert_eq!(explained["next"], format!("check that the consumer's log names offset 2, {skip}"));
    assert!(run(&broker, "explain group g --sample 0s").out.contains("It rebalanced 8 times in"));
}

#[test]
fn transaction_markers_do_not_count_against_a_limit() {
    let broker = Broker::start();
    TestClient::connect(&broker.bootstrap()).create("t", 1, &[]);
    let load = "--topic t --num-records 3 --record-size 10 --throughput -1 --transactional-id x";
    let produced = run(&broker, &format!("kafka-producer-perf-test {load} --bootstrap-server {}", broker.bootstrap()));
    assert_eq!(produced.code, 0, "{}", produced.err);
    commit(&broker, 0, 3);
    assert!(wait_until(|| data(&run(&broker, "lag g --sample 0s -o json"))[0]["lag"] == 1), "the marker is written");
    let limited = run(&broker, "lag g --sample 0s --max 0");
    assert!(
        limited.code == 0 && limited.out.contains("ok; only markers or aborted records are left"),
        "{}",
        limited.out
    );
    assert_eq!(run(&broker, "wait --until lag-below=0 g --timeout 20s").code, 0);
    assert_eq!(check(&run(&broker, "health --sample 0s --lag 0 -o json"), "consumer lag")["level"], "ok");
    commit(&broker, 0, 2);
    assert_eq!(run(&broker, "lag g --sample 0s --max 0").code, 5);
}

#[test]
fn a_running_transaction_is_not_recommended_for_abort_and_the_preview_names_the_loss() {
    let broker = Broker::start();
    TestClient::connect(&broker.bootstrap()).create("t", 1, &[]);
    let load = "kafka-producer-perf-test --topic t --num-records 100000 --record-size 10 --throughput 50 \
                --transactional-id sink --transaction-duration-ms 600000 --bootstrap-server";
    let mut producer = logbus(load.split(' ')).arg(broker.bootstrap()).stdout(Stdio::null()).spawn().unwrap();
    let is_open = wait_until(|| run(&broker, "explain lso t").out.contains("Ongoing"));
    producer.kill().unwrap();
    producer.wait().unwrap();
    assert!(is_open);

    let explained = run(&broker, "explain lso t");
    assert!(explained.err.contains("are normal") && !explained.err.contains("abort"), "{}", explained.err);
    let by_id = run(&broker, "transactions abort --transactional-id sink").err;
    assert!(by_id.contains("loses all records of this transaction, in t-0") && by_id.contains("fenced"), "{by_id}");
    let by_offset = run(&broker, "transactions abort t:0 --start-offset 0").err;
    assert!(by_offset.contains("not hanging: sink is Ongoing"), "{by_offset}");
}

#[test]
fn a_lag_with_an_offline_partition_is_unknown_and_never_a_partial_sum() {
    let cluster = LocalCluster::with_options("--nodes 2 --controllers 1", &["offsets.topic.replication.factor=1"]);
    cluster.tool("topics create t -p 2 -r 1");
    let survivor = (0..2).find(|partition| cluster.leader("t", *partition) == 1).unwrap();
    let talk = TestClient::connect(cluster.bootstrap().split(',').next().unwrap());
    assert!(wait_until(|| talk.produce("t", survivor as i32, batch_of(b"x", TimestampMs::now())).error_code == 0));
    let is_on_survivor = |group: &String| {
        cluster.tool(&format!("groups reset-offsets {group} --topic t --to-earliest --create --execute"));
        data(&cluster.tool(&format!("groups describe {group} -o json")))[0]["coordinator"] == 1
    };
    let group = (0..50).map(|n| format!("g{n}")).find(is_on_survivor).unwrap();
    let admin = cluster.status()[0]["admin"].as_str().unwrap().trim_start_matches("http://").to_owned();
    cluster.run_ok("kill 2");

    let shown = cluster.try_tool(&format!("lag {group} --sample 0s"));
    assert!(shown.code == 4 && shown.out.contains("≥ 1"), "{}{}", shown.out, shown.err);
    let row = data(&cluster.try_tool(&format!("lag {group} --sample 0s -o json")))[0].take();
    assert_eq!((&row["lag"], &row["min_unread"], &row["unknown_partitions"]), (&Value::Null, &1.into(), &1.into()));
    assert!(cluster.try_tool(&format!("groups describe {group}")).out.contains("lag at least 1"));
    let health = cluster.try_tool("health --sample 0s -o json");
    assert_eq!(check(&health, "consumer lag")["value"], Value::Null);
    assert_eq!(check(&health, "offline partitions")["level"], "fail");
    let page = send_to(&admin, "GET", "/metrics", "", "").unwrap().body;
    assert!(page.contains("\nlogbus_group_lag_unknown 1\n") && !page.contains("logbus_group_lag_records{"), "{page}");
}
