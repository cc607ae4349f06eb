//! `logbus sql`. The comparisons with SQLite and DuckDB and the crash tests are in `tests/suites/sql`.

mod continuous;
mod positions;

use std::fmt::Write as _;
use std::process::Stdio;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::support::harness::{
    Broker, CommandResult, KillOnDrop, collect, logbus, run_with_stdin, signal_term, wait_for_exit, wait_for_output,
    wait_until,
};
use crate::support::local_cluster::LocalCluster;

/// Runs commands against these bootstrap servers.
struct Cli(String);

/// A continuous query, which gets SIGKILL when it is dropped.
struct Running {
    child: KillOnDrop,
    err: Arc<Mutex<String>>,
}

impl Cli {
    fn run(&self, words: &[&str], input: &str) -> CommandResult {
        run_with_stdin(logbus(words).args(["-b", &self.0]), input)
    }

    fn done(&self, words: &str, input: &str) {
        let ran = self.run(&words.split(' ').collect::<Vec<_>>(), input);
        assert_eq!(ran.code, 0, "{words}\n{}", ran.err);
    }

    /// Produces records that are given as partition, timestamp, key and value.
    fn produce(&self, topic: &str, records: &[(i32, i64, &str, Option<&str>)]) {
        let lines = records.iter().fold(String::new(), |mut lines, (partition, timestamp, key, value)| {
            let record = json!({"partition": partition, "timestamp": timestamp, "key": key, "value": value});
            writeln!(lines, "{record}").unwrap();
            lines
        });
        self.done(&format!("produce {topic} --input-format json --allow-partial"), &lines);
    }

    fn sql(&self, statement: &str) -> CommandResult {
        self.run(&["sql", statement, "-o", "json"], "")
    }

    /// Returns the rows of a query as arrays.
    fn rows(&self, statement: &str) -> Value {
        self.rows_with_exit(0, statement)
    }

    fn rows_with_exit(&self, code: i32, statement: &str) -> Value {
        let ran = self.sql(statement);
        assert_eq!(ran.code, code, "{statement}\n{}", ran.err);
        let row = |line| {
            serde_json::from_str::<Value>(line).unwrap().as_object().unwrap().values().cloned().collect::<Value>()
        };
        ran.out.lines().map(row).collect()
    }

    fn start(&self, name: &str, statement: &str) -> Running {
        self.spawn(&["--name", name, statement, "--idle-timeout", "1h"])
    }

    fn spawn(&self, arguments: &[&str]) -> Running {
        let mut child = logbus(["sql", "-b", &self.0]).args(arguments).stderr(Stdio::piped()).spawn().unwrap();
        Running { err: collect(child.stderr.take().unwrap()), child: KillOnDrop(child) }
    }

    fn wait_for_rows(&self, statement: &str, expected: &Value) {
        wait_until(|| self.rows(statement) == *expected);
        assert_eq!(self.rows(statement), *expected);
    }
}

fn shop() -> (Broker, Cli) {
    let broker = Broker::with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    let cli = Cli(broker.bootstrap());
    for topic in ["orders -p 2", "shop.payments", "out"] {
        cli.done(&format!("topics create {topic} -c retention.ms=-1"), "");
    }
    let orders = [
        (0, 1_000, "a", Some(r#"{"amount":10,"Key":"=x","to":{"city":"Oslo"}}"#)),
        (0, 3_000, "b", Some(r#"{"amount":2.5}"#)),
        (0, 2_000, "a", Some(r#"{"amount":30}"#)),
        (0, 4_000, "b", None),
        (1, 1_500, "c", Some("{}")),
        (1, 1_800, "a", Some(r#"{"amount":40}"#)),
    ];
    cli.produce("orders", &orders);
    cli.produce("shop.payments", &[(0, 1, "a", Some("paid")), (0, 2, "z", Some("paid"))]);
    (broker, cli)
}

#[test]
fn queries_see_fields_last_values_joins_and_cluster_state() {
    let (_broker, cli) = shop();
    cli.done("consume shop.payments --group billing --from-beginning -n 1", "");
    for (statement, expected) in [
        ("SELECT sum(amount), count(amount), count(value), count(*) FROM orders", json!([[82.5, 4, 5, 6]])),
        (
            "SELECT value_Key, value ->> '$.to.city', \"to\" FROM orders WHERE offset = 0 AND partition = 0",
            json!([["=x", "Oslo", {"city": "Oslo"}]]),
        ),
        ("SELECT offset FROM orders WHERE timestamp >= 2500 AND timestamp < 4000", json!([[1]])),
        ("SELECT key, amount FROM latest('orders') ORDER BY key", json!([["a", 30.0], ["c", null]])),
        (
            "SELECT DISTINCT key FROM orders o WHERE NOT EXISTS (SELECT 1 FROM \"shop.payments\" p WHERE p.key = o.key) ORDER BY 1",
            json!([["b"], ["c"]]),
        ),
        (
            "SELECT count(*), count(o.key), count(p.key) FROM orders o FULL JOIN \"shop.payments\" p ON p.key = o.key AND p.offset = 0",
            json!([[7, 6, 4]]),
        ),
        ("SELECT window_start, count(*) FROM tumble('orders', '2s') GROUP BY 1", json!([[0, 3], [2000, 2], [4000, 1]])),
        ("SELECT group_id, sum(lag) FROM groups() GROUP BY 1", json!([["billing", 1]])),
        ("SELECT sum(end_offset), min(isr) FROM partitions() WHERE topic = 'orders'", json!([[6, [1]]])),
        ("SELECT value FROM configs() WHERE resource = 'out' AND name = 'cleanup.policy'", json!([["delete"]])),
        (
            "EXPLAIN SELECT amount FROM orders WHERE partition IN (0, 7) AND timestamp > 2000 AND offset < 3",
            json!([["orders", 0, 1, 3, "stream", "amount"]]),
        ),
    ] {
        assert_eq!(cli.rows(statement), expected, "{statement}");
    }

    let joined = cli.run(
        &["sql", "SELECT count(*) n FROM orders a JOIN orders b USING (key) JOIN \"shop.payments\" USING (key)"],
        "",
    );
    assert_eq!(joined.out, "N\n9\n");
    assert!(joined.err.starts_with("scanned 8 records "), "each topic is read once: {}", joined.err);
    let script = "\u{feff}SELECT value_Key k, timestamp t, NULL n FROM orders WHERE k NOT NULL;\r\nSELECT missing;";
    let ran = cli.run(&["sql", "-o", "csv"], script);
    assert_eq!((ran.code, ran.out.as_str()), (1, "k,t,n\n'=x,1970-01-01T00:00:01.000Z,\n"), "{}", ran.err);
    assert!(ran.err.contains("error: line 2: no such column: missing"), "{}", ran.err);
}

#[test]
fn a_result_is_partial_if_it_needs_a_field_of_an_undecodable_record() {
    let (_broker, cli) = shop();
    cli.produce("orders", &[(1, 5_000, "d", Some(r#"{"amount":7,"#))]);

    assert_eq!(cli.rows_with_exit(4, "SELECT sum(amount) FROM orders"), json!([[82.5]]));
    assert_eq!(cli.rows_with_exit(4, "SELECT sum(value ->> 'amount') FROM orders"), json!([[82.5]]));
    let err = cli.sql("SELECT amount FROM orders").err;
    assert!(err.contains("1 record could not be decoded") && err.contains("orders-1 at offset 2"), "{err}");

    for statement in ["key FROM orders", "* FROM orders", "sum(amount) FROM orders WHERE json_valid(value)"] {
        let ran = cli.sql(&format!("SELECT {statement}"));
        assert_eq!((ran.code, ran.err.as_str()), (0, ""), "{statement}");
    }
}

#[test]
fn latest_is_partial_while_a_tombstone_misses_the_partition_of_a_value() {
    let (_broker, cli) = shop();
    let keys = "SELECT key FROM latest('orders') ORDER BY 1";
    assert!(cli.sql(keys).err.contains("has 1 key in several partitions"));

    cli.produce("orders", &[(0, 5_000, "c", None)]);
    assert_eq!(cli.rows_with_exit(4, keys), json!([["a"]]));
    cli.produce("orders", &[(1, 5_000, "c", None)]);
    assert_eq!(cli.rows(keys), json!([["a"]]));
}

#[test]
fn a_query_that_is_stopped_says_how_far_it_got() {
    let (_broker, cli) = shop();
    let endless = "WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r) SELECT i FROM r";
    let start = |out: Stdio| {
        let mut child = logbus(["sql", "-b", &cli.0, endless]).stdout(out).stderr(Stdio::piped()).spawn().unwrap();
        Running { err: collect(child.stderr.take().unwrap()), child: KillOnDrop(child) }
    };
    let expect = |mut running: Running, code: i32, message: &str| {
        assert_eq!(wait_for_exit(&mut running.child).unwrap().code(), Some(code), "{:?}", running.err);
        assert!(wait_until(|| running.err.lock().unwrap().contains(message)), "{:?}", running.err);
    };

    let mut signalled = start(Stdio::piped());
    let out = collect(signalled.child.stdout.take().unwrap());
    assert!(wait_until(|| !out.lock().unwrap().is_empty()));
    signal_term(signalled.child.id());
    expect(signalled, 4, "the query was interrupted after");

    let mut closed = start(Stdio::piped());
    drop(closed.child.stdout.take());
    expect(closed, 4, "note: the output was closed");

    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    expect(start(full.into()), 1, "cannot write the result after 0 rows");
}

#[test]
fn a_window_waits_for_records_that_are_slightly_out_of_order() {
    let (_broker, cli) = shop();
    let follow = |tumble: &str| {
        let statement = format!("SELECT count(*) FROM tumble('out', {tumble}) GROUP BY window_start LIMIT 1");
        cli.run(&["sql", "--follow", "--from-beginning", &statement, "-o", "name"], "").out
    };

    cli.produce("out", &[(0, 1, "a", None), (0, 1_001, "b", None), (0, 999, "c", None), (0, 6_000, "d", None)]);
    assert_eq!(follow("'1s'"), "2\n");
}

#[test]
fn statements_that_would_mislead_or_write_are_refused() {
    let (_broker, cli) = shop();
    for (options, statement, message) in [
        ("", "SELECT * FROM Orders", "topic Orders does not exist"),
        ("", "SELECT * FROM shop.payments", "double quotes: \"shop.payments\""),
        ("", "SELECT \"amuont\" FROM orders", "no such column"),
        ("", "SELECT * FROM orders WHERE timestamp > 'noon'", "is used as a time"),
        ("", "WITH t AS (SELECT 1) DELETE FROM \"groups #1\" WHERE 1 IN (SELECT 1 FROM groups())", "not authorized"),
        ("", "INSERT INTO out SELECT * FROM orders", "--name"),
        ("--follow", "SELECT count(*) FROM orders", "aggregate without windows"),
        ("--follow", "SELECT * FROM orders JOIN out USING (key)", "--flink"),
        ("--name=x", "INSERT INTO orders SELECT * FROM orders", "its own output"),
        ("--name=x", "INSERT INTO missing SELECT * FROM orders", "logbus topics create missing"),
    ] {
        let ran = cli.run(&["sql", statement, options][..2 + usize::from(!options.is_empty())], "");
        assert!(
            ran.code == 1 && ran.out.is_empty() && ran.err.contains(message),
            "{statement}\n{}{}",
            ran.out,
            ran.err
        );
    }
}

#[test]
fn a_named_query_resumes_its_open_windows_and_fences_an_older_instance() {
    let (_broker, cli) = shop();
    let insert = "INSERT INTO out SELECT window_start AS start, count(*) AS n FROM tumble('orders', '1s', grace => '1s') GROUP BY 1";
    let output = "SELECT value ->> 'start', value ->> 'n' FROM out";
    let first = cli.start("counts", insert);
    cli.produce("orders", &[(1, 3_000, "d", None)]);
    cli.wait_for_rows(output, &json!([[1000, 3]]));
    drop(first);

    let mut second = cli.start("counts", insert);
    cli.produce("orders", &[(0, 1_999, "late", None), (0, 2_999, "e", None), (1, 4_000, "f", None)]);
    cli.wait_for_rows(output, &json!([[1000, 3], [2000, 2]]));
    let changed = cli.run(&["sql", "--name", "counts", &insert.replace("'1s',", "'2s',")], "");
    assert!(changed.err.contains("had other windows"), "{}", changed.err);

    let mut third = cli.start("counts", insert);
    assert_eq!(wait_for_exit(&mut second.child).unwrap().code(), Some(1));
    let err = wait_for_output(&second.err);
    assert!(err.contains("another instance has taken over") && err.contains("1 record had a closed window"), "{err}");
    cli.produce("orders", &[(0, 9_000, "g", None), (1, 9_000, "h", None)]);
    cli.wait_for_rows(output, &json!([[1000, 3], [2000, 2], [3000, 2], [4000, 2]]));
    signal_term(third.child.id());
    assert_eq!(wait_for_exit(&mut third.child).unwrap().code(), Some(0));

    let followed = cli.run(
        &["sql", "--follow", "SELECT key FROM orders WHERE timestamp >= 9000 AND partition = 1 LIMIT 1", "-o", "name"],
        "",
    );
    assert_eq!(followed.out, "h\n");
}

#[test]
fn an_offline_partition_fails_the_query_or_marks_it_as_partial() {
    let cluster = LocalCluster::start(3, &[]);
    let cli = Cli(cluster.bootstrap().to_owned());
    let (alive, victim) = (cluster.controller(), cluster.controller() % 3 + 1);
    cluster.tool(&format!("topics create t -c retention.ms=-1 --assignment {alive},{victim}"));
    cli.produce("t", &[(0, 1, "a", None), (1, 1, "b", None)]);
    cluster.run_ok(&format!("stop {victim}"));

    let failed = cli.sql("SELECT key FROM t");
    assert_eq!((failed.code, failed.out.as_str()), (3, ""), "{}", failed.err);
    assert!(failed.err.contains("cannot read t-1"), "{}", failed.err);
    let partial = cli.run(&["sql", "SELECT key FROM t", "--allow-partial", "-o", "name"], "");
    assert_eq!((partial.code, partial.out.as_str()), (4, "a\n"));
    assert!(partial.err.contains("is partial:\n  t-1"), "{}", partial.err);
    assert_eq!(cli.rows("SELECT key FROM t WHERE partition = 0"), json!([["a"]]));
}

#[test]
fn an_outer_join_keeps_the_rows_that_fail_a_condition_on_their_position() {
    let (_broker, cli) = shop();
    for condition in ["p.timestamp > 1", "p.offset >= 1", "p.partition = 1"] {
        let on = format!("ON o.key = p.key AND {condition}");
        for tables in [
            format!("\"shop.payments\" p LEFT JOIN orders o {on}"),
            format!("orders o RIGHT JOIN \"shop.payments\" p {on}"),
        ] {
            let statement = format!("SELECT p.key, o.key FROM {tables} ORDER BY 1");
            assert_eq!(cli.rows(&statement), json!([["a", null], ["z", null]]), "{statement}");
        }
    }
    let followed = "SELECT p.key FROM \"shop.payments\" p LEFT JOIN json_each('[1]') ON offset >= 1 LIMIT 1";
    assert_eq!(cli.run(&["sql", "--follow", "--from-beginning", followed, "-o", "name"], "").out, "a\n");
    let limited = "EXPLAIN SELECT 1 FROM orders o LEFT JOIN \"shop.payments\" p ON p.key = o.key AND p.offset >= 1";
    assert_eq!(cli.rows(limited)[2], json!(["shop.payments", 0, 1, 2, "copy", "key"]));
}

#[test]
fn cluster_tables_are_partial_if_acls_hide_a_topic_or_a_group() {
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let broker = Broker::with(&[authorizer, "allow.everyone.if.no.acl.found=true", "offsets.topic.num.partitions=1"]);
    let cli = Cli(broker.bootstrap());
    let codes = || {
        ["brokers", "topics", "partitions", "configs", "groups"]
            .map(|name| cli.sql(&format!("SELECT 1 FROM {name}()")).code)
    };
    cli.done("topics create shop", "");
    cli.done("topics create hr", "");
    assert_eq!(codes(), [0; 5]);
    cli.done("acls add --group audit --allow User:other --operation read", "");
    assert!(wait_until(|| codes() == [0, 0, 0, 0, 4]), "{:?}", codes());
    cli.done("acls add --topic hr --allow User:other --operation read", "");
    assert!(wait_until(|| codes() == [0, 4, 4, 4, 4]), "{:?}", codes());
    let ran = cli.run(&["sql", "SELECT topic FROM topics() WHERE NOT internal", "-o", "name"], "");
    assert!(ran.out == "shop\n" && ran.err.contains("is partial:\n  some topics"), "{}{}", ran.out, ran.err);
    assert_eq!(cli.sql("DESCRIBE topics()").code, 0);
}

#[test]
fn regexp_matches_the_text_of_a_number() {
    let (_broker, cli) = shop();
    let statement =
        r"SELECT 503 REGEXP '^5', 404 NOT REGEXP '^5', 2.0 REGEXP '^2\.0$', NULL REGEXP 'a', 'É' REGEXP '(?i)^(é)\b'";
    assert_eq!(cli.rows(statement), json!([[1, 1, 1, null, 1]]));
    assert_eq!(cli.rows("SELECT amount FROM orders WHERE amount REGEXP '^3'"), json!([[30.0]]));
}

#[test]
fn a_name_of_both_the_record_and_a_field_is_refused() {
    let (_broker, cli) = shop();
    cli.produce("out", &[(0, 1, "a", Some(r#"{"ID":1,"id":2,"value":10,"key":"inner","offset":7,"timestamp":9}"#))]);
    for (statement, hint) in [
        ("\"id\" FROM out", "write value_id for that field, or ID for the field ID"),
        ("avg(value) FROM out", "write value_value for that field, or record_value for the record's value"),
        ("1 FROM out o WHERE o.key = 'inner'", "write value_key"),
        ("1 FROM tumble('out', '1s', time => 'timestamp')", "write value_timestamp"),
    ] {
        let ran = cli.sql(&format!("SELECT {statement}"));
        assert!(ran.code == 1 && ran.err.contains(hint), "{statement}\n{}", ran.err);
    }

    for columns in ["*", "ID AS id", "value ->> 'value'", "json_valid(value)", "value, value_value"] {
        assert_eq!(cli.sql(&format!("SELECT {columns} FROM out LIMIT 1 OFFSET 0")).err, "", "{columns}");
    }
    let both = "SELECT o.record_key, value_key, record_offset FROM out o WHERE record_timestamp = 1";
    assert_eq!(cli.rows(both), json!([["a", "inner", 0]]));
}

#[test]
fn an_event_time_far_in_the_future_is_dropped_and_closes_no_window() {
    let (_broker, cli) = shop();
    cli.done("topics create events", "");
    cli.done("produce events", "{\"t\":1000}\n{\"t\":1700000000000000}\n");
    let insert = "INSERT INTO out SELECT window_start AS start, count(*) AS n FROM tumble('events', '1s', time => 't', grace => '0s') GROUP BY 1";
    let running = cli.start("counts", insert);
    assert!(wait_until(|| running.err.lock().unwrap().contains("max_ahead; the first is events-0 at offset 1")));
    cli.done("produce events", "{\"t\":1500}\n{\"t\":2000}\n{\"t\":3000}\n");
    cli.wait_for_rows("SELECT value ->> 'start', value ->> 'n' FROM out", &json!([[1000, 2], [2000, 1]]));
}

#[test]
fn a_value_of_another_type_than_the_sample_is_the_same_in_every_table() {
    let (_broker, cli) = shop();
    let mut records = vec![(0, 1, "usual", Some(r#"{"zip":5,"name":"a"}"#)); 300];
    records[150] = (0, 1, "odd", Some(r#"{"zip":"01234","name":7}"#));
    records[299].1 = 6_000;
    cli.produce("out", &records[..200]);
    cli.produce("out", &records[200..]);
    assert_eq!(cli.rows("DESCRIBE out")[6], json!(["zip", "INTEGER", "field zip"]));
    for tables in ["out a", "latest('out') a", "out b JOIN out a USING (zip)"] {
        let statement = format!("SELECT a.zip, a.name, a.zip < 2000 FROM {tables} WHERE a.key = 'odd'");
        assert_eq!(cli.rows(&statement), json!([["01234", 7, 1]]), "{statement}");
    }
    assert_eq!(cli.rows("SELECT count(*) FROM latest('out') a JOIN out b USING (zip)"), json!([[300]]));
    let windowed = "SELECT max(zip) z, count(*) n FROM tumble('out', '1s') GROUP BY window_start LIMIT 1";
    assert_eq!(cli.run(&["sql", "--follow", "--from-beginning", windowed, "-o", "csv"], "").out, "z,n\n01234,299\n");
}

#[test]
fn a_lookup_of_a_key_by_a_number_does_not_compare_every_pair() {
    let (_broker, cli) = shop();
    cli.done("topics create customers", "");
    cli.done("produce customers -k :", &(0..50).map(|id| format!("{id:02}:plain\n")).collect::<String>());
    cli.done("produce out", &(0..60).map(|id| format!("{{\"id\":{id}}}\n")).collect::<String>());
    // A shortfall counts the paths that are applied to plain text, and thus the pairs that are compared.
    let on = "c.value ->> o.id IS NULL AND c.key = o.id";
    for (statement, expected) in [
        (format!("SELECT count(c.key) FROM out o LEFT JOIN latest('customers') c ON {on}"), "50\n"),
        (format!("SELECT DISTINCT min(c.key) FROM out o LEFT JOIN latest('customers') c ON {on}"), "00\n"),
        (format!("SELECT count(*) FROM out o JOIN customers c ON {on}"), "50\n"),
        (format!("SELECT count(*) FROM out o FULL JOIN customers c ON {on}"), "60\n"),
        (format!("SELECT count(*) FROM out o WHERE NOT EXISTS (SELECT 1 FROM customers c WHERE {on})"), "10\n"),
    ] {
        let ran = cli.run(&["sql", &statement, "-o", "name"], "");
        assert!(ran.out == expected && ran.err.contains(" 50 path lookups"), "{statement}\n{}{}", ran.out, ran.err);
    }
}
