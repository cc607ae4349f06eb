//! Every bounded read reports what it left out, and short transactions leave nothing out.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use logbus_client::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use logbus_wire::compression::Codec;
use serde_json::{Value, json};

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, CommandResult, command_result, logbus, wait_until};
use crate::support::http::{cluster, get, request};
use crate::support::test_client::TestClient;

const HELD: &str = "an open transaction holds back 991 offsets of t-0";
const HINT: &str = "`logbus explain lso t` shows the producer";

/// A transactional producer for partition 0 of `t`.
struct Transactions(tokio::runtime::Runtime, Producer);

impl Transactions {
    fn new(bootstrap: &str) -> Transactions {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let config = ProducerConfig { transactional_id: Some("writer".into()), ..ProducerConfig::default() };
        let mut producer = Producer::new(Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()])), config);
        runtime.block_on(producer.init_transactions()).unwrap();
        Transactions(runtime, producer)
    }

    fn open(&mut self) {
        self.1.begin_transaction().unwrap();
        let record = ProducerRecord { topic: "t", partition: Some(0), value: Some(b"txn"), ..Default::default() };
        self.0.block_on(self.1.send(&record)).unwrap();
        self.0.block_on(self.1.flush()).unwrap();
    }

    fn commit(&mut self) {
        self.0.block_on(self.1.commit_transaction()).unwrap();
    }
}

fn fill(bootstrap: &str, topic: &str, numbers: std::ops::Range<u32>) {
    TestClient::connect(bootstrap).produce_all(topic, 0, Codec::Zstd, numbers.map(|n| format!("v{n}").into_bytes()));
}

/// Writes 10 records to `t`, then one in a transaction that stays open, and `behind` plain ones.
fn held_topic(bootstrap: &str, behind: u32) -> Transactions {
    TestClient::connect(bootstrap).create("t", 1, &[]);
    fill(bootstrap, "t", 0..10);
    let mut transactions = Transactions::new(bootstrap);
    transactions.open();
    fill(bootstrap, "t", 10..10 + behind);
    transactions
}

/// Runs a command. The words after ` -- ` are one argument.
fn run(bootstrap: &str, line: &str) -> CommandResult {
    let (words, last) = line.split_once(" -- ").map_or((line, None), |(words, last)| (words, Some(last)));
    command_result(logbus(words.split(' ').chain(last)).env("LOGBUS_BOOTSTRAP_SERVER", bootstrap).output().unwrap())
}

#[track_caller]
fn exits(code: i32, bootstrap: &str, line: &str) -> CommandResult {
    let ran = run(bootstrap, line);
    assert_eq!(ran.code, code, "{line}\n{}{}", ran.out, ran.err);
    ran
}

fn data(ran: &CommandResult) -> Value {
    serde_json::from_str::<Value>(&ran.out).unwrap()["data"].clone()
}

fn page(broker: &Broker, query: &str) -> Value {
    get(broker, &format!("/api/clusters/local/topics/t/records?{query}")).json()
}

fn check_commands_report_an_open_transaction(bootstrap: &str) {
    let _open = held_topic(bootstrap, 990);
    TestClient::connect(bootstrap).create("u", 1, &[]);
    let directory = tempfile::tempdir().unwrap();
    let backup = format!("backup create {} --topic t --timeout 5s", directory.path().join("backup").display());
    std::thread::scope(|scope| {
        for (line, code, out) in [
            ("sql -o name -- SELECT count(*) FROM t", 4, "10\n"),
            ("consume t --grep v999", 4, ""),
            ("consume t --from 9 --idle 100ms", 4, "v9\n"),
            ("consume t --from 9 --until end", 4, "v9\n"),
            ("copy t u --append", 4, "copied 10 records"),
            ("redrive t u", 4, "copied 10 records"),
            (&backup, 4, ""),
        ] {
            scope.spawn(move || {
                let ran = exits(code, bootstrap, line);
                assert!(ran.out.starts_with(out), "{line}: {}", ran.out);
                assert!(ran.err.contains(HELD) && ran.err.contains(HINT), "{line}: {}", ran.err);
            });
        }
        for line in [
            "sql -- SELECT count(*) FROM t WHERE offset < 10",
            "sql -- SELECT * FROM t LIMIT 3",
            "sql -- DESCRIBE t",
            "consume t --read-uncommitted --grep v999",
            "consume t --grep v -n 2",
            "copy t u --append --limit 2",
        ] {
            scope.spawn(move || assert!(!exits(0, bootstrap, line).err.contains("transaction"), "{line}"));
        }
    });
}

#[test]
fn commands_report_the_offsets_behind_an_open_transaction() {
    check_commands_report_an_open_transaction(&Broker::start().bootstrap());
}

#[test]
#[ignore = "slow: make test-full"]
fn commands_report_an_open_transaction_on_apache_kafka() {
    let Some(kafka) = ApacheKafka::start("reads behind an open transaction") else { return };
    check_commands_report_an_open_transaction(&kafka.bootstrap());
}

#[test]
fn the_daemon_reports_the_offsets_behind_an_open_transaction() {
    let broker = Broker::start();
    let _open = held_topic(&broker.bootstrap(), 990);
    let line = json!([format!("{HELD}; {HINT}")]);
    // The second is the link of a group that is blocked by the transaction.
    for query in ["search=v999", "partition=0&from=10"] {
        let page = page(&broker, query);
        assert_eq!((&page["records"], &page["missing"]), (&json!([]), &line), "{query}");
    }
    let newest = page(&broker, "limit=6");
    let older = page(&broker, &format!("cursor={}", newest["cursor"].as_str().unwrap()));
    assert_eq!((&newest["missing"], &older["missing"], &older["has_more"]), (&line, &line, &json!(false)));
    for query in ["from=earliest&limit=6", "search=until:5"] {
        assert_eq!(page(&broker, query)["missing"], json!([]), "{query} ends before the transaction");
    }
    let body = json!({"statement": "SELECT count(*) FROM t", "timeout_ms": 4000, "allow_partial": true}).to_string();
    let result = request(&broker, "POST", &format!("{}/query", cluster(&broker)), &body).json();
    assert_eq!((&result["rows"], &result["summary"]["warnings"]), (&json!([[10]]), &line), "{result}");
    assert_eq!(result["summary"]["missing"].as_array().unwrap().len(), 1);
}

#[test]
fn a_transaction_that_hides_only_its_own_records_is_a_warning_for_a_query() {
    let broker = Broker::start();
    let _open = held_topic(&broker.bootstrap(), 0);
    let ran = exits(0, &broker.bootstrap(), "sql -o name -- SELECT count(*) FROM t");
    assert!(ran.out == "10\n" && ran.err.contains("holds back 1 offset of t-0"), "{}{}", ran.out, ran.err);
}

#[test]
fn short_transactions_hide_nothing_that_was_written_before_the_read() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    let mut transactions = held_topic(&bootstrap, 0);
    let is_over = AtomicBool::new(false);
    let results = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(100));
                transactions.commit();
                transactions.open();
            }
        });
        let reads = scope.spawn(|| {
            let commands = [
                "sql -o name -- SELECT value FROM t WHERE value = 'v10'",
                "consume t --read-committed --grep v11",
                "copy t u --create-topics",
            ];
            for (n, line) in (10..).zip(commands) {
                fill(&bootstrap, "t", n..n + 1);
                let ran = exits(0, &bootstrap, line);
                let out = if n == 12 { exits(0, &bootstrap, "consume u --grep v12").out } else { ran.out };
                assert!(out == format!("v{n}\n") && !ran.err.contains("transaction"), "{line}: {out}{}", ran.err);
            }
            fill(&bootstrap, "t", 13..14);
            page(&broker, "search=v13")
        });
        let page = reads.join();
        is_over.store(true, Ordering::Relaxed);
        page.unwrap()
    });
    assert_eq!((&results["records"][0]["value"]["data"], &results["missing"]), (&json!("v13"), &json!([])));
}

#[test]
fn a_last_copy_commits_no_group_until_it_is_whole() {
    let (old, new, directory) = (Broker::start(), Broker::start(), tempfile::tempdir().unwrap());
    let (from, to) = (old.bootstrap(), new.bootstrap());
    let mut open = held_topic(&from, 990);
    exits(0, &from, "groups reset-offsets g --topic t --to-offset 5 --create --execute");
    let state = directory.path().join("state");
    let copy = format!(
        "copy t t --to-bootstrap-server {to} --create-topics --translate-offsets -o json --state {}",
        state.display()
    );
    let cut = exits(4, &from, &copy);
    assert!(cut.err.starts_with("error: the copy is incomplete, so no group offsets were committed"), "{}", cut.err);
    assert_eq!((&data(&cut)["topics"][0]["copied"], &data(&cut)["topics"][0]["missing"]), (&json!(10), &json!([HELD])));
    assert_eq!(exits(0, &to, "groups list -o name").out, "");
    open.commit();
    assert_eq!(data(&exits(0, &from, &copy))["topics"][0]["copied"], 991);
    assert_eq!(exits(0, &to, "groups list -o name").out, "g\n");
}

#[test]
fn offsets_that_were_deleted_before_a_read_are_reported() {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    ["t", "u"].iter().for_each(|topic| TestClient::connect(&bootstrap).create(topic, 1, &[]));
    fill(&bootstrap, "t", 0..10);
    let (copy, redrive) = ("copy t u --group g", "redrive t u");
    [copy, redrive].iter().for_each(|line| drop(exits(0, &bootstrap, &format!("{line} --limit 2"))));
    exits(0, &bootstrap, "topics trim t --offset 7 --yes");
    let deleted = "the cluster deleted 5 offsets of t-0 before they were read";
    for (line, code) in [(copy, 1), (redrive, 4)] {
        let ran = exits(code, &bootstrap, line);
        assert!(ran.err.contains(deleted), "{line}: {}", ran.err);
    }
    for until in ["--until end", "--until 10", "-n 3"] {
        let ran = exits(4, &bootstrap, &format!("consume t --from 2 {until}"));
        assert!(ran.err.contains(deleted) && ran.out.lines().count() == 3, "{until}: {}{}", ran.out, ran.err);
    }
    assert!(page(&broker, "from=2")["missing"][0].as_str().unwrap().starts_with(deleted));
    // The log starts within a compressed batch.
    assert_eq!(exits(0, &bootstrap, "sql -o name -- SELECT value FROM t").out, "v7\nv8\nv9\n");
}

#[test]
fn every_search_in_the_console_reports_records_that_it_could_not_compare() {
    let broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);
    client.produce_all("t", 0, Codec::None, [br#"{"id":1}"#.to_vec(), b"\xff\xfe\x01".to_vec()]);
    for _ in 0..2 {
        let page = page(&broker, "search=field:id=1");
        assert!(page["missing"][0].as_str().unwrap().starts_with("matches may be missing"), "{page}");
    }
}

#[test]
fn a_resumed_copy_keeps_the_time_that_since_first_meant() {
    let (broker, directory) = (Broker::start(), tempfile::tempdir().unwrap());
    let bootstrap = broker.bootstrap();
    ["t", "u", "v"].iter().for_each(|topic| TestClient::connect(&bootstrap).create(topic, 1, &[]));
    let state = directory.path().join("state");
    let stores = [format!("u --state {}", state.display()), "v --group g".to_owned()];
    let copied = |store: &str, since: &str| {
        data(&exits(0, &bootstrap, &format!("copy t {store} -o json --since {since}")))["copied"].clone()
    };
    stores.iter().for_each(|store| assert_eq!(copied(store, "-1s"), 0));
    fill(&bootstrap, "t", 0..3);
    assert!(wait_until(|| copied("u --dry-run", "-1s") == 0), "the records become older than a second");
    stores.iter().for_each(|store| assert_eq!(copied(store, "-1s"), 3, "{store}"));
    fill(&bootstrap, "t", 3..4);
    assert_eq!(copied(&stores[1], "2100-01-01T00:00:00Z"), 0, "another time replaces the saved one");

    std::fs::write(&state, r#"{"kind":"logbus-copy","from":"t","id":"","next":{"0":2},"ends":[]}"#).unwrap();
    assert_eq!(copied(&stores[0], "-1h"), 2, "a state file without a time still resumes");
}
