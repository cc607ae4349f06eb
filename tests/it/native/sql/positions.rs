//! A named query resumes only in the log that it has read, and into the topic that has its results.

use std::ops::Range;
use std::path::Path;

use logbus_client::{ClientConfig, Cluster, CommittedOffset, Topics};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{Cli, Running, shop};
use crate::support::harness::{Broker, signal_term, wait_for_exit, wait_until};

const INSERT: &str = "INSERT INTO out SELECT n FROM t";
const GROUP: &str = "logbus-sql-q";

/// Starts a broker whose topic `t` has ten records.
fn start() -> (Broker, Cli) {
    let (broker, cli) = shop();
    cli.done("topics create t", "");
    fill(&cli, 0..10);
    (broker, cli)
}

fn fill(cli: &Cli, numbers: Range<u32>) {
    cli.done("produce t", &numbers.map(|n| json!({"n": n}).to_string()).collect::<Vec<_>>().join("\n"));
}

/// Starts the query, and waits until its target has this many records.
fn run_until(cli: &Cli, count: u32) -> Running {
    let running = cli.start("q", INSERT);
    cli.wait_for_rows("SELECT count(*) FROM out", &json!([[count]]));
    running
}

#[track_caller]
fn expect_failure(mut running: Running, message: &str) {
    assert_eq!(wait_for_exit(&mut running.child).and_then(|status| status.code()), Some(1), "{:?}", running.err);
    assert!(wait_until(|| running.err.lock().unwrap().contains(message)), "{:?}", running.err);
}

fn copy_files(from: &Path, to: &Path) {
    for file in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

fn save_log(broker: &Broker) -> TempDir {
    let saved = tempfile::tempdir().unwrap();
    copy_files(&broker.data().join("t-0"), saved.path());
    saved
}

/// Restarts the broker, which starts a new leader epoch. With a saved log, that has the effect of an unclean election.
fn elect(broker: &mut Broker, cli: &Cli, saved: Option<&TempDir>) {
    broker.kill();
    if let Some(saved) = saved {
        let log = broker.data().join("t-0");
        std::fs::remove_dir_all(&log).unwrap();
        std::fs::create_dir(&log).unwrap();
        copy_files(saved.path(), &log);
    }
    broker.restart();
    assert!(wait_until(|| cli.sql("SELECT count(*) FROM t, out").code == 0));
}

fn with_cluster<T>(cli: &Cli, call: impl AsyncFnOnce(Cluster) -> T) -> T {
    let connect = || Cluster::new(ClientConfig::new(vec![cli.0.clone()]));
    tokio::runtime::Runtime::new().unwrap().block_on(async { call(connect()).await })
}

fn stored_metadata(cli: &Cli) -> Value {
    let committed = with_cluster(cli, async |cluster| cluster.committed(GROUP, None).await.unwrap());
    serde_json::from_str(&committed[&("t".to_owned(), 0)].as_ref().unwrap().metadata).unwrap()
}

#[test]
fn a_named_query_stops_at_a_log_that_was_truncated_and_has_grown_again() {
    let (mut broker, cli) = start();
    let saved = save_log(&broker);
    fill(&cli, 10..15);
    drop(run_until(&cli, 15));
    elect(&mut broker, &cli, None);
    fill(&cli, 15..20);
    drop(run_until(&cli, 20));

    elect(&mut broker, &cli, Some(&saved));
    fill(&cli, 100..115);
    expect_failure(cli.start("q", INSERT), "t-0 was truncated to offset 10");
    assert_eq!(cli.rows("SELECT count(*) FROM out"), json!([[20]]));

    cli.done("groups reset-offsets logbus-sql-q --topic t --to-offset 10 --execute", "");
    drop(run_until(&cli, 35));
}

#[test]
fn a_running_query_stops_at_a_truncation_that_it_did_not_see() {
    let (mut broker, cli) = start();
    let saved = save_log(&broker);
    fill(&cli, 10..20);
    let running = run_until(&cli, 20);
    let signal = |signal| kill_process(Pid::from_child(&running.child), signal).unwrap();
    signal(Signal::STOP);
    elect(&mut broker, &cli, Some(&saved));
    fill(&cli, 100..115);
    signal(Signal::CONT);
    expect_failure(running, "t-0 was truncated to offset 10");
}

#[test]
fn a_checkpoint_of_release_c217c047_resumes_and_gets_an_epoch_without_new_records() {
    let (mut broker, cli) = start();
    let saved = save_log(&broker);
    fill(&cli, 10..20);
    with_cluster(&cli, async |cluster| {
        let id = cluster.metadata(Topics::Named(&["t".to_owned()])).await.unwrap().topics["t"].id;
        let stored = r#"{"query":{"topic_id":"@","target":"out","window_ms":null},"read_to":20,"closed_until":null,"definition":{"revision":1,"statement":"6NzwK0t0q9Y=","columns":{"INTEGER":["n"]}}}"#;
        let offset = CommittedOffset { offset: 20, leader_epoch: -1, metadata: stored.replace('@', &id.to_string()) };
        let codes = cluster.commit_saved(GROUP, &[(("t".to_owned(), 0), offset)]).await.unwrap();
        assert!(codes.values().all(|code| code.is_ok()), "{codes:?}");
    });
    let running = cli.start("q", INSERT);
    assert!(wait_until(|| stored_metadata(&cli)["read"] == json!({"offset": 20, "leader_epoch": 0})));
    fill(&cli, 20..21);
    cli.wait_for_rows("SELECT value FROM out", &json!([[{"n": 20}]]));
    drop(running);

    elect(&mut broker, &cli, Some(&saved));
    fill(&cli, 100..115);
    expect_failure(cli.start("q", INSERT), "t-0 was truncated to offset 10");
}

#[test]
fn a_translated_query_resumes_in_a_cluster_with_other_epochs_and_topic_ids() {
    let ((mut broker, source), (_other, destination)) = (start(), shop());
    elect(&mut broker, &source, None);
    fill(&source, 10..20);
    drop(run_until(&source, 20));
    assert!(stored_metadata(&source)["read"]["leader_epoch"].as_i64() > Some(0));
    fill(&source, 20..25);
    source.done(&format!("copy t t --to-bootstrap-server {} --create-topics --translate-offsets", destination.0), "");
    let _running = run_until(&destination, 5);
    assert_eq!(destination.rows("SELECT min(n), max(n) FROM out"), json!([[20, 24]]));
}

#[test]
fn a_named_query_stops_if_its_target_was_recreated() {
    let (_broker, cli) = start();
    let recreate = || {
        cli.done("topics delete out --yes", "");
        cli.done("topics create out", "");
    };
    drop(run_until(&cli, 10));
    recreate();
    fill(&cli, 10..20);
    expect_failure(cli.start("q", INSERT), "a target that has since been deleted and created again");
    assert_eq!(cli.rows("SELECT count(*) FROM out"), json!([[0]]));

    cli.done("groups delete logbus-sql-q --yes", "");
    let running = run_until(&cli, 20);
    recreate();
    expect_failure(running, "a target that has since been deleted and created again");
}

#[test]
fn a_named_query_without_offsets_refuses_a_target_that_has_records() {
    let (_broker, cli) = start();
    let first = run_until(&cli, 10);
    signal_term(first.child.id());
    assert!(wait_until(|| first.err.lock().unwrap().contains("the same command resumes")));

    cli.done("groups delete logbus-sql-q --yes", "");
    expect_failure(cli.start("q", INSERT), "has no offsets, but records were already written to out");
    assert_eq!(cli.rows("SELECT count(*) FROM out"), json!([[10]]));

    let _appending = cli.spawn(&["--name", "q", INSERT, "--append"]);
    cli.wait_for_rows("SELECT count(*) FROM out", &json!([[20]]));
}
