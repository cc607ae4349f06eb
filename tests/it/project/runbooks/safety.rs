//! A runbook never reports a success that it has not seen, and never loses records that it could keep.

use std::sync::mpsc::{self, Sender, TryRecvError};
use std::time::Duration;

use logbus_client::{ClientConfig, Cluster, Consumer, ConsumerConfig};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::messages::list_partition_reassignments::ListPartitionReassignmentsRequest;

use super::command::{committed, lagging_group};
use super::{Operator, begin_and_abandon, lines, write_in_transaction};
use crate::support::faults::{proxied_broker, rewrite_responses};
use crate::support::harness::{Broker, TinyDisk, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of, code};

/// Joins `billing`, commits one offset and never advances. The member leaves when the result is dropped.
fn stuck_member(operator: &Operator, offset: i64) -> Sender<()> {
    let ((stop, stopped), bootstrap) = (mpsc::channel(), operator.bootstrap.clone());
    std::thread::spawn(move || {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let config = ConsumerConfig { group: Some("billing".into()), auto_commit: None, ..Default::default() };
            let cluster = Cluster::new(ClientConfig::new(vec![bootstrap]));
            let mut member = Consumer::subscribe(cluster, config, vec!["orders".to_owned()]).unwrap();
            let pause = Duration::from_millis(100);
            while member.positions().next().is_none() {
                member.poll(pause).await.unwrap();
            }
            member.commit_at(&[(("orders".to_owned(), 0), offset)]).await.unwrap();
            while stopped.try_recv() == Err(TryRecvError::Empty) && member.poll(pause).await.is_ok() {}
            // The broker may already have stopped.
            let _ = member.close().await;
        });
    });
    assert!(wait_until(|| committed(operator) == offset), "the member did not commit");
    stop
}

/// Returns command lines that reach a hook, which is the next argument.
fn hook_steps() -> [(&'static str, Vec<&'static str>); 4] {
    [
        ("consumer-lag", vec!["idle", "--max", "0", "--sample", "0s", "--start-with"]),
        ("disk-full", vec!["--limit", "0", "--trim", "orders", "--keep", "0s", "--grow-with"]),
        ("broker-restart", vec!["1", "--allow-downtime", "--restart-with"]),
        ("offset-reset", vec!["billing", "--to-latest", "--stop-with"]),
    ]
}

/// Runs each of [`hook_steps`], asserts that none changes the cluster, and returns whether a hook created `ran`.
fn run_hooks(more: &[&str], code: i32, outcome: &str, text: &str) -> bool {
    let (broker, operator) = lagging_group();
    operator.logbus("groups reset-offsets idle --topic orders --to-earliest --create --execute");
    let _member = stuck_member(&operator, 5);
    if more.contains(&"viewer") {
        let profile =
            operator.program("logbus", &["profiles", "create", "viewer", "-b", &broker.bootstrap(), "--read-only"]);
        assert_eq!(profile.code, 0, "{}", profile.err);
    }
    std::thread::scope(|scope| {
        for (runbook, words) in hook_steps() {
            let operator = &operator;
            scope.spawn(move || {
                let ran = operator.expect(runbook, &[&words, more].concat(), code, outcome);
                let output = if outcome == "failed" { &ran.err } else { &ran.out };
                assert!(output.contains(text), "{runbook}: {output}");
            });
        }
    });
    assert_eq!((committed(&operator), operator.committed_records("orders")), (5, 20));
    operator.dir.path().join("ran").exists()
}

#[test]
fn a_full_disk_is_not_trimmed_while_the_reassignments_are_unknown() {
    let failing = rewrite_responses::<ListPartitionReassignmentsRequest>(|response| {
        response.error_code = ErrorCode::UnknownServerError.code();
    });
    let (_broker, bootstrap) = proxied_broker(&[], vec![failing]);
    let operator = Operator::new(&bootstrap);
    operator.logbus("topics create orders -p 1");
    operator.produce("orders", &lines(20));

    let ran = operator.expect("disk-full", &["--limit", "0", "--trim", "orders", "--keep", "0s"], 5, "unresolved");

    assert!(ran.out.contains("no records are deleted while a reassignment may fill the disk"), "{}", ran.out);
    assert_eq!(operator.committed_records("orders"), 20);
}

#[test]
fn a_failed_hook_fails_the_run() {
    assert!(run_hooks(&["touch ran; exit 255"], 1, "failed", "exit code 255"));
}

#[test]
fn a_hook_without_effect_is_not_a_success() {
    assert!(run_hooks(&["touch ran", "--step-timeout", "3s"], 4, "unresolved", "touch ran"));
}

#[test]
fn a_read_only_profile_refuses_before_any_hook() {
    assert!(!run_hooks(&["touch ran", "-C", "viewer"], 1, "failed", "read-only"));
}

#[test]
fn a_dry_run_runs_no_hook() {
    assert!(!run_hooks(&["touch ran", "--dry-run"], 5, "preview", "would: "));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_delayed_restart_is_awaited_and_a_blocked_one_says_why() {
    let cluster = LocalCluster::start(3, &[]);
    let operator = Operator::new(cluster.bootstrap());
    operator.logbus("topics create orders -p 3 -r 3 -c min.insync.replicas=2");
    let node = format!("$ID --dir {}", cluster.directory().display());
    let hook = format!("(sleep 3; logbus cluster stop {node}; sleep 2; logbus cluster start {node}) >/dev/null 2>&1 &");
    for id in 1..=3 {
        let before = cluster.status()[id - 1]["pid"].clone();
        operator.expect("broker-restart", &[&id.to_string(), "--restart-with", &hook], 0, "fixed");
        assert_ne!(cluster.status()[id - 1]["pid"], before);
        assert_eq!(cluster.states(), ["ok"; 3]);
    }
    cluster.run_ok("stop 3");
    let blocked =
        operator.expect("broker-restart", &["1", "--restart-with", "exit 9", "--step-timeout", "2s"], 5, "unresolved");
    assert!(blocked.out.contains("waiting until a restart is safe: broker 3 is down"), "{}", blocked.out);
    operator.expect("under-replicated-partitions", &["--start-with", "exit 9"], 1, "failed");
    operator.expect("under-replicated-partitions", &["--start-with", "true", "--step-timeout", "2s"], 4, "unresolved");
}

#[test]
fn a_reset_without_a_target_skips_no_records() {
    let (_broker, operator) = lagging_group();
    operator.logbus("topics create unread -p 1");
    operator.produce("unread", &lines(5));
    // As after the topic was recreated.
    drop(stuck_member(&operator, 500));
    operator.logbus("wait --until group-empty billing");
    let before = operator.offsets("billing");
    let ran = operator.expect("offset-reset", &["billing", "--topic", "orders", "--topic", "unread"], 5, "unresolved");
    assert!(ran.out.contains("logbus runbook offset-reset billing --topic orders:0 --to-earliest"), "{}", ran.out);
    assert_eq!(operator.offsets("billing"), before);
    let ran = operator.expect("offset-reset", &["billing", "--topic", "orders:0", "--to-earliest"], 0, "fixed");
    assert!(!ran.out.contains("replay") && ran.out.ends_with("reset 1 offset of billing\n"), "{}", ran.out);
    assert_eq!(committed(&operator), 0);
}

#[test]
fn a_reset_of_a_mistyped_group_is_refused() {
    let (_broker, operator) = lagging_group();
    let reset = ["biling", "--topic", "orders", "--to-earliest", "--create"];
    let refused = operator.expect("offset-reset", &reset[..4], 1, "failed");
    assert!(refused.err.contains("did you mean group billing?"), "{}{}", refused.out, refused.err);
    assert!(operator.expect("offset-reset", &reset, 0, "fixed").out.contains("created the new group"));
}

#[test]
fn no_records_are_deleted_once_the_disk_has_grown() {
    let Some(disk) = TinyDisk::mount("a trim after a disk has grown", 16) else { return };
    let cluster = LocalCluster::start(1, &[&format!("log.dirs={}", disk.path().display())]);
    let (operator, client) = (Operator::new(cluster.bootstrap()), TestClient::connect(cluster.bootstrap()));
    client.create("big", 1, &[]);
    for _ in 0..6 {
        assert_eq!(
            code(&client.produce("big", 0, batch_of(&vec![b'x'; 900_000], TimestampMs::now()))),
            ErrorCode::None
        );
    }
    // Like a cloud volume, this one grows after the command has returned.
    let grow = "(sleep 2; mount -o remount,size=256m \"$DIR\") &";
    operator.expect("disk-full", &["--limit", "25", "--grow-with", grow, "--trim", "big", "--keep", "0s"], 0, "fixed");
    assert_eq!(operator.committed_records("big"), 6);
}

#[test]
#[ignore = "slow: make test-full"]
fn a_stalled_group_is_reported_however_small_its_lag() {
    let (_broker, operator) = lagging_group();
    let _member = stuck_member(&operator, 5);
    operator.logbus("groups declare billing --service --limit 2s");
    assert!(wait_until(|| operator.logbus("lag billing --sample 6s").contains("stalled")));
    let ran = operator.expect("consumer-lag", &["billing", "--start-with", "exit 9"], 5, "unresolved");
    assert!(ran.out.contains("does not get past offset 5 of orders-0"), "{}", ran.out);
}

#[test]
fn a_recent_hanging_transaction_is_reported_but_not_aborted() {
    let broker = Broker::with(&["transaction.partition.verification.enable=false"]);
    let (operator, client) = (Operator::new(&broker.bootstrap()), TestClient::connect(&broker.bootstrap()));
    client.create("payments", 1, &[]);
    assert_eq!(write_in_transaction(&client, "payments", "lost", (4_242, 0)), ErrorCode::None);
    operator.produce("payments", &lines(5));
    let ran = operator.expect("hanging-transaction", &[], 5, "unresolved");
    assert!(ran.out.contains("hanging transaction of producer 4242, younger than 15m"), "{}", ran.out);
    let findings = operator.program("logbus", &["runbook", "hanging-transaction", "-o", "name"]);
    assert_eq!(
        (findings.out.as_str(), operator.committed_records("payments")),
        ("hanging-transaction:payments-0\n", 0)
    );
    operator.expect("hanging-transaction", &["--older-than", "0s"], 0, "fixed");
    assert_eq!(operator.committed_records("payments"), 5);
}

#[test]
fn the_running_transactions_of_other_topics_are_left_alone() {
    let broker = Broker::with(&["transaction.state.log.num.partitions=1"]);
    let (operator, client) = (Operator::new(&broker.bootstrap()), TestClient::connect(&broker.bootstrap()));
    for (topic, id) in [("orders", "old job"), ("orders-eu", "flink")] {
        client.create(topic, 1, &[]);
        begin_and_abandon(&client, topic, id);
    }
    operator.expect("hanging-transaction", &["--topic", "orders", "--older-than", "0s", "--open"], 0, "fixed");
    assert_eq!(operator.logbus("transactions list --state Ongoing -o name"), "flink\n");
}

#[test]
fn a_migration_previews_its_steps_and_needs_to_see_the_new_software() {
    let cluster = LocalCluster::start(3, &[]);
    let operator = Operator::new(cluster.bootstrap());
    assert!(wait_until(|| cluster.try_tool("migrate status").code == 0));
    operator.expect("migrate", &["--to", "kafka", "--dry-run"], 5, "preview");
    assert_eq!(operator.run("migrate", &["--to", "kafka"]).code, 2);
    let log = "echo $SOFTWARE >>hooks";
    let words = |stop| ["--to", "kafka", "--stop-with", stop, "--start-with", log, "--step-timeout", "3s"];
    operator.expect("migrate", &words("exit 9"), 1, "failed");
    assert!(operator.expect("migrate", &words(log), 4, "unresolved").out.contains("\nundo: stop Kafka on node "));
    assert_eq!(std::fs::read_to_string(operator.dir.path().join("hooks")).unwrap(), "logbus\nkafka\n");
}

#[test]
fn a_deleted_backlog_is_not_a_fix_and_its_consumers_are_not_started() {
    let (_broker, operator) = lagging_group();
    let trim = [
        "billing",
        "--max",
        "10",
        "--sample",
        "0s",
        "--step-timeout",
        "3s",
        "--start-with",
        "logbus topics trim orders --offset 15 --yes",
    ];
    operator.expect("consumer-lag", &trim, 4, "unresolved");
    let ran =
        operator.expect("consumer-lag", &["billing", "--sample", "0s", "--start-with", "exit 9"], 5, "unresolved");
    assert!(ran.out.contains("logbus runbook offset-reset billing"), "{}", ran.out);
}

#[test]
fn a_reset_stops_consumers_that_are_not_members_unless_it_cannot_succeed() {
    let (_broker, operator) = lagging_group();
    let reset =
        |more: &[&str]| operator.run("offset-reset", &[&["billing", "--to-latest", "--stop-with"], more].concat());
    assert!(reset(&["exit 9"]).err.contains("exit code 9"));
    assert!(reset(&["exit 9", "--backup", "/dev/null/undo"]).err.contains("cannot write the undo file"));
    // An empty variable must not turn --dry-run into the command.
    assert_eq!(reset(&["--dry-run"]).code, 2);
    assert_eq!(committed(&operator), 0);
}

#[test]
fn a_runbook_restarts_no_broker_during_another_restart() {
    let (_broker, operator) = lagging_group();
    let inner = "logbus runbook broker-restart 1 --allow-downtime --restart-with 'exit 9' --execute";
    let outer = format!("logbus brokers restart 1 --allow-downtime --execute --with \"{inner}\"");
    let ran = operator.program("sh", &["-c", &outer]);
    assert!(ran.err.contains("another restart of this cluster is running"), "{ran:?}");
}
