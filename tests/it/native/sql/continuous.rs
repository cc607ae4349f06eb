//! What continuous queries store, refuse and write.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

use logbus_client::{ClientConfig, Cluster, CommittedOffset, Topics};
use logbus_model::ErrorCode;
use logbus_wire::messages::end_txn::EndTxnRequest;
use serde_json::json;

use super::{Cli, shop};
use crate::support::faults::{proxied_broker, rewrite_responses};
use crate::support::harness::wait_until;

/// Produces a record, and then so many others that it is not in the sample.
fn bury(cli: &Cli, topic: &str, record: &str) {
    cli.done(&format!("produce {topic}"), record);
    cli.done(&format!("produce {topic}"), &"{\"p\":1}\n".repeat(120));
}

#[test]
fn a_named_query_keeps_its_columns_when_the_sample_changes() {
    let (_broker, cli) = shop();
    cli.done("topics create events", "");
    bury(&cli, "events", "{\"p\":1}");
    cli.done("produce events", r#"{"p":0.5,"error":"first"}"#);
    let insert = "INSERT INTO out SELECT p / 2 AS half, error FROM events WHERE error IS NOT NULL";
    let mut expected = vec![json!([{"half": 0.25, "error": "first"}])];
    let first = cli.start("errors", insert);
    cli.wait_for_rows("SELECT value FROM out", &json!(expected));
    drop(first);

    bury(&cli, "events", r#"{"p":5,"error":"second"}"#);
    assert!(cli.sql("SELECT error FROM events").err.contains("no such column"));
    let second = cli.start("errors", insert);
    expected.push(json!([{"half": 2.5, "error": "second"}]));
    cli.wait_for_rows("SELECT value FROM out", &json!(expected));
    drop(second);

    bury(&cli, "events", r#"{"p":7,"error":"third","code":503}"#);
    cli.done("produce events", r#"{"code":200}"#);
    let _changed = cli.start("errors", &insert.replace("AS half,", "AS half, code,"));
    expected.push(json!([{"half": 3.5, "code": 503, "error": "third"}]));
    cli.wait_for_rows("SELECT value FROM out", &json!(expected));
}

#[test]
fn a_query_continues_after_its_coordinator_fails_a_commit() {
    let has_failed = AtomicBool::new(false);
    let fail_once = rewrite_responses::<EndTxnRequest>(move |response| {
        if !has_failed.swap(true, Relaxed) {
            response.error_code = ErrorCode::UnknownServerError.code();
        }
    });
    let settings = ["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
    let (_broker, address) = proxied_broker(&settings, vec![fail_once]);
    let cli = Cli(address);
    cli.done("topics create events", "");
    cli.done("topics create out", "");
    cli.done("produce events", "first");
    let running = cli.start("copy", "INSERT INTO out SELECT value FROM events");
    assert!(wait_until(|| running.err.lock().unwrap().contains("retrying")), "{:?}", running.err);
    cli.done("produce events", "second");
    cli.wait_for_rows("SELECT value FROM out", &json!([["first"], ["second"]]));
}

#[test]
fn five_hundred_columns_are_stored_and_a_star_has_later_fields() {
    let (_broker, cli) = shop();
    cli.done("topics create wide", "");
    cli.done("topics create whole", "");
    let names: Vec<String> = (0..499).map(|number| format!("aFieldWithALongName{number}")).collect();
    let wide = format!("{{\"{}\":1}}", names.join("\":1,\""));
    bury(&cli, "wide", "{\"p\":1}");
    cli.done("produce wide", &wide);
    let insert = format!("INSERT INTO out SELECT {} FROM wide WHERE p IS NULL", names.join(", "));
    let start = || [cli.start("named", &insert), cli.start("star", "INSERT INTO whole SELECT * FROM wide")];
    let first = start();
    cli.wait_for_rows("SELECT (SELECT count(*) FROM out), count(*) FROM whole", &json!([[1, 122]]));
    drop(first);

    bury(&cli, "wide", &wide.replace(":1}", ":2,\"later\":3}"));
    let _second = start();
    cli.wait_for_rows("SELECT aFieldWithALongName498 FROM out", &json!([[1], [2]]));
    cli.wait_for_rows("SELECT value ->> 'later' FROM whole WHERE value LIKE '%later%'", &json!([[3]]));
}

#[test]
fn relative_times_keep_the_value_of_the_first_start() {
    let (_broker, cli) = shop();
    cli.done("topics create events", "");
    cli.done("produce events", "first");
    let insert = "INSERT INTO out SELECT ago('1h') AS a, epoch_ms('-2h') AS b FROM events WHERE timestamp > ago('1h')";
    let first = cli.start("times", insert);
    cli.wait_for_rows("SELECT count(*) FROM out", &json!([[1]]));
    drop(first);

    let since = cli.rows("SELECT a FROM out")[0][0].as_i64().unwrap();
    cli.produce("events", &[(0, since, "", Some("too old")), (0, since + 1, "", Some("old enough"))]);
    let _second = cli.start("times", insert);
    cli.wait_for_rows("SELECT count(*), count(DISTINCT value) FROM out", &json!([[2, 1]]));
}

#[test]
fn a_checkpoint_of_release_70414f0_resumes_and_then_keeps_its_time_column() {
    let (broker, cli) = shop();
    cli.done("topics create events", "");
    cli.done("produce events", "{\"t\":1000,\"u\":1}\n{\"t\":2000}\n{\"t\":1500}\n{\"t\":2500}\n{\"t\":3000}\n");
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let cluster = Cluster::new(ClientConfig::new(vec![broker.bootstrap()]));
        let id = cluster.metadata(Topics::Named(&["events".to_owned()])).await.unwrap().topics["events"].id;
        let stored = r#"{"query":{"topic_id":"ID","target":"out","window_ms":1000},"read_to":3,"closed_until":2000}"#;
        let offset = CommittedOffset { offset: 1, leader_epoch: -1, metadata: stored.replace("ID", &id.to_string()) };
        let codes = cluster.commit_saved("logbus-sql-old", &[(("events".to_owned(), 0), offset)]).await.unwrap();
        assert!(codes.values().all(|code| code.is_ok()), "{codes:?}");
    });
    let insert = "INSERT INTO out SELECT window_start AS start, count(*) AS n FROM tumble('events', '1s', time => 't', grace => '0s') GROUP BY 1";
    let running = cli.start("old", insert);
    cli.wait_for_rows("SELECT value FROM out", &json!([[{"start": 2000, "n": 2}]]));

    let changed = cli.run(&["sql", "--name", "old", &insert.replace("'t'", "'u'")], "");
    assert!(changed.code == 1 && changed.err.contains("event time from another column"), "{}", changed.err);
    assert_eq!(*running.err.lock().unwrap(), "", "the late record was counted by the earlier run");
}

#[test]
fn a_tombstone_stays_one_unless_its_row_has_a_field() {
    let (_broker, cli) = shop();
    cli.done("topics create flags", "");
    cli.produce("orders", &[(0, 5_000, "b", Some("{}"))]);
    let from = "FROM orders WHERE key = 'b'";
    let _amounts = cli.start("amounts", &format!("INSERT INTO out SELECT key, amount {from}"));
    let _flags = cli.start("flags", &format!("INSERT INTO flags SELECT key, value IS NULL AS gone {from}"));
    cli.wait_for_rows("SELECT value FROM out", &json!([[{"amount": 2.5}], [null], [{"amount": null}]]));
    cli.wait_for_rows("SELECT value ->> 'gone' FROM flags", &json!([[0], [1], [0]]));
}

#[test]
fn rows_that_combine_windows_are_refused() {
    let (_broker, cli) = shop();
    let follow = |select: &str| {
        let statement = select.replace('@', "tumble('orders', '1s', grace => '0s')") + " LIMIT 1";
        cli.run(&["sql", "--follow", "--from-beginning", "--idle-timeout", "0s", &statement, "-o", "name"], "")
    };
    for select in [
        "SELECT window_start / 3600000, count(*) FROM @ WHERE key = 'a' GROUP BY 1",
        "SELECT count(*) FROM @ GROUP BY window_end / 2000 HAVING count(*) > 1",
        "SELECT window_start, key, count(*) FROM @ GROUP BY 2",
        "SELECT sum(n) FROM (SELECT count(*) AS n FROM @ GROUP BY window_start)",
        "WITH w AS (SELECT key FROM @ GROUP BY window_start, key) SELECT DISTINCT key FROM w",
    ] {
        let ran = follow(select);
        assert!(ran.code == 1 && ran.err.contains("combine rows of several windows"), "{select}\n{}", ran.err);
    }
    for select in [
        "SELECT window_start / 1000, count(*) FROM @ GROUP BY 1",
        "SELECT 1, iso_time(window_start), max(value ->> 'amount') FROM @ WHERE key = 'a' GROUP BY 2",
        "SELECT count(*) > 0 FROM (SELECT window_start FROM @ GROUP BY window_start, key) GROUP BY window_start",
    ] {
        let ran = follow(select);
        assert_eq!((ran.code, ran.out.as_str()), (0, "1\n"), "{select}\n{}", ran.err);
    }
}

#[test]
fn a_lower_bound_of_offset_zero_starts_at_the_first_record() {
    let (_broker, cli) = shop();
    let statement = "SELECT key FROM \"shop.payments\" WHERE offset >= 0 LIMIT 1";
    assert_eq!(cli.run(&["sql", "--follow", statement, "-o", "name"], "").out, "a\n");
}
