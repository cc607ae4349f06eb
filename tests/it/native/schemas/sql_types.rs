//! The types in `logbus sql`: a query gives the right rows, or an error that names the conversion.

use std::process::Stdio;

use super::Sandbox;
use crate::support::harness::{collect, logbus, wait_until};

impl Sandbox {
    fn load(&self, topic: &str, options: &str, lines: &[&str]) {
        self.out(&format!("topics create {topic} -c retention.ms=-1"));
        self.feed(0, format!("produce {topic} {options}").trim_end(), &(lines.join("\n") + "\n"));
    }

    fn register(&self, subject: &str, schema: &str) {
        self.write("schema.avsc", schema);
        self.out(&format!("schemas register {subject} -f schema.avsc"));
    }

    /// Checks the rows of queries, as CSV with `|` between the rows. None may draw a warning.
    #[track_caller]
    fn expect_rows(&self, cases: &[(&str, &str)]) {
        for (statement, expected) in cases {
            let ran = self.feed(0, "sql --schema-registry @R -o csv", statement);
            let rows = ran.out.lines().skip(1).collect::<Vec<_>>().join("|");
            assert_eq!((rows.as_str(), ran.err.as_str()), (*expected, ""), "{statement}");
        }
    }

    #[track_caller]
    fn expect_messages(&self, code: i32, cases: &[(&str, &str)]) {
        for (statement, message) in cases {
            let err = self.feed(code, "sql --schema-registry @R -o csv", statement).err;
            assert!(err.contains(message), "{statement}\n{err}");
        }
    }
}

#[test]
fn text_is_converted_where_its_meaning_is_clear_and_refused_elsewhere() {
    let sandbox = Sandbox::new();
    let record = |retries, value: &str| {
        format!(r#"{{"key":"{retries}","headers":[{{"name":"retries","value":"{retries}"}}],"value":{value}}}"#)
    };
    let records = [
        record(0, r#"{"created":"2020-01-01T00:00:00Z","n":9,"code":5,"ok":true,"ms":1}"#),
        record(3, r#"{"created":"2020-01-01T01:00:00+02:00","n":"10","code":"n/a","ok":false,"ms":2}"#),
        record(10, r#"{"created":"2999-01-01T00:00:00Z","n":200,"code":7,"ok":true,"ms":3}"#),
    ];
    sandbox.load("t", "--input-format json", &records.each_ref().map(String::as_str));
    sandbox.expect_rows(&[
        ("SELECT offset FROM t WHERE created > ago('1h')", "2"),
        ("SELECT offset FROM t WHERE created < '2020-01-01'", "1"),
        ("SELECT offset FROM t WHERE created >= '2021'", "2"),
        ("SELECT offset FROM t WHERE CAST(created AS TIMESTAMP) BETWEEN '2020-01-01' AND timestamp", "0"),
        ("SELECT offset FROM t ORDER BY created", "1|0|2"),
        ("SELECT offset FROM t WHERE headers ->> 'retries' > 2", "1|2"),
        ("SELECT offset FROM t WHERE headers ->> 'retries' IN (3, 4) AND key = 3", "1"),
        ("SELECT CASE headers ->> 'retries' WHEN 10 THEN 'last' END FROM t WHERE ok = 'true' AND offset > 0", "last"),
        ("SELECT offset FROM t WHERE (key, n) IN (SELECT 3, 10)", "1"),
        ("SELECT key, max(n), sum(n), count(*) FROM t WHERE n < 100", "3,10,19,2"),
        ("SELECT * FROM (SELECT n FROM t UNION ALL SELECT 50) ORDER BY 1", "9|10|50|200"),
        ("SELECT n FROM t UNION ALL SELECT 50 ORDER BY n DESC LIMIT 3", "200|50|10"),
        ("SELECT rank() OVER (ORDER BY n) FROM t ORDER BY offset", "1|2|3"),
        ("SELECT count(*) FROM latest('t') WHERE timestamp > datetime('now', '-1 day')", "3"),
        ("SELECT count(*) FROM t GROUP BY key HAVING max(timestamp) < '2020-01-01'", ""),
        ("SELECT DISTINCT date(timestamp) > '2020-01-01', epoch_ms('1970-01-01 02:00:01' || ' +0200') FROM t", "1,1000"),
        ("SELECT offset FROM t WHERE to_number(code) > 5 OR code = 'n/a'", "1|2"),
        ("WITH c AS MATERIALIZED (SELECT value ->> 'n' AS m FROM t) SELECT t.offset FROM t JOIN c ON c.m = t.key", "2"),
        ("SELECT \"sum(n)\" FROM (SELECT sum(n) FROM t)", "219"),
        ("WITH RECURSIVE r(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM r WHERE i < 3 ORDER BY 1) SELECT max(i) FROM r", "3"),
        ("EXPLAIN SELECT 1 FROM t WHERE timestamp > '2999-01-01' OR offset > '1'", "t,0,0,3,stream,"),
        ("EXPLAIN SELECT 1 FROM t WHERE timestamp > '2020-01-01' AND offset > '1'", "t,0,2,3,stream,"),
    ]);
    sandbox.expect_messages(
        1,
        &[
            ("SELECT 1 FROM t WHERE code > 5", "code has the text 'n/a', but is used as a number"),
            ("SELECT sum(code) FROM t", "to_number(code)"),
            ("SELECT max(code) FROM t", "cannot be ordered with numbers"),
            ("SELECT 1 FROM t ORDER BY code", "CAST(… AS TEXT)"),
            ("SELECT 1 FROM t WHERE created > 5", "epoch_ms(created)"),
            ("SELECT 1 FROM t WHERE ms > '2020-01-01'", "epoch_ms('2020-01-01')"),
            ("SELECT date(ms * 1700000000000) FROM t", "iso_time("),
            ("SELECT 1 FROM t a JOIN (SELECT code AS n FROM t) USING (n)", "ON a.n = b.n"),
        ],
    );
    sandbox.expect_messages(0, &[("SELECT 1 FROM t WHERE code = 5", "'n/a', which equals no number")]);
}

#[test]
fn typed_values_keep_their_type_at_any_depth_and_through_unions() {
    let sandbox = Sandbox::new();
    sandbox.register("t-key", r#""long""#);
    sandbox.register(
        "t-value",
        r#"{"type":"record","name":"Change","fields":[
            {"name":"day","type":{"type":"int","logicalType":"date"}},
            {"name":"n","type":["null","int","long"]},
            {"name":"card","type":[{"type":"record","name":"Credit","fields":[{"name":"number","type":"string"}]},
                {"type":"record","name":"Debit","fields":[{"name":"number","type":"string"}]}]},
            {"name":"after","type":{"type":"record","name":"Row","fields":[
                {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":38,"scale":2}},
                {"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}}]}"#,
    );
    let line = |key, n, card, price| {
        let after = format!(r#"{{"price":"{price}","at":"2020-01-01T00:00:00.00000{n}Z"}}"#);
        format!(
            r#"{key}={{"day":"2020-01-0{n}","n":{{"long":{n}}},"card":{{"{card}":{{"number":"4111"}}}},"after":{after}}}"#
        )
    };
    let lines = [line(9, 1, "Credit", "9.50"), line(10, 2, "Debit", "20.00"), line(200, 3, "Debit", "150.00")];
    sandbox.load("t", "-k = --schema-registry @R", &lines.each_ref().map(String::as_str));
    sandbox.expect_rows(&[
        ("SELECT key FROM t WHERE key > 50", "200"),
        ("SELECT max(key), sum(n), sum(value ->> 'n') FROM t", "200,6,6"),
        ("SELECT key FROM t WHERE after ->> 'price' > 100", "200"),
        ("SELECT key FROM t WHERE value ->> '$.after.price' = '20'", "10"),
        ("SELECT max(after ->> 'price'), sum(value -> 'after' ->> 'price') FROM t", "150.00,179.5"),
        (
            "WITH c AS MATERIALIZED (SELECT after AS a FROM latest('t')) SELECT a ->> 'price' p FROM c ORDER BY p",
            "9.50|20.00|150.00",
        ),
        ("SELECT count(*) FROM t WHERE after ->> 'at' > ago('1d') OR day > ago('1d')", "0"),
        ("SELECT key FROM t WHERE after ->> 'at' = '2020-01-01 02:00:00.000002+02:00'", "10"),
        (
            "SELECT count(card ->> 'number'), count(value ->> 'card.number'), count(card ->> '$.Debit.number') FROM t",
            "3,3,2",
        ),
    ]);
    sandbox.expect_messages(1, &[("SELECT 1 FROM t WHERE day > 20200101", "epoch_ms(day)")]);
}

#[test]
fn long_numbers_keep_their_digits() {
    let sandbox = Sandbox::with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    let lines = [
        r#"{"id":1234567890123456789,"m":12345678901234567.89,"to":{"ok":true}}"#,
        r#"{"id":18446744073709551615,"m":12345678901234567.88,"to":{"ok":false}}"#,
        r#"{"id":1234567890123456790,"m":1.5,"to":{"ok":true}}"#,
        r#"{"id":18446744073709551614,"m":-12345678901234567.87,"to":{"ok":true}}"#,
    ];
    sandbox.load("t", "", &lines);
    sandbox.expect_rows(&[
        (
            "SELECT count(DISTINCT id), count(DISTINCT m), min(id), max(m) FROM t",
            "4,4,1234567890123456789,12345678901234567.89",
        ),
        ("SELECT offset FROM t WHERE id IN (1234567890123456790, 18446744073709551614)", "2|3"),
        ("SELECT offset FROM t WHERE value ->> 'id' > 18446744073709551614", "1"),
        ("SELECT offset FROM t ORDER BY m", "3|2|1|0"),
        ("SELECT count(*) FROM t a JOIN t b USING (id)", "4"),
        ("SELECT json_array(id), substr(id, -3) FROM t WHERE offset = 1", "[18446744073709551615],615"),
    ]);
    sandbox.expect_messages(
        1,
        &[("SELECT id % 10 FROM t", "does not fit"), ("SELECT CAST(id AS INTEGER) FROM t", "does not fit")],
    );
    sandbox.expect_messages(0, &[("SELECT sum(m) FROM t", "was rounded")]);

    sandbox.out("topics create out");
    let insert = "INSERT INTO out SELECT id, m, \"to\" ->> 'ok' AS a, \"to\" -> 'ok' AS b FROM t WHERE offset = 1";
    let mut running = logbus(["sql", "--name", "q", insert, "-b", &sandbox.broker.bootstrap()]).spawn().unwrap();
    let written = || sandbox.feed(0, "sql -o name", "SELECT value FROM out").out;
    wait_until(|| !written().is_empty());
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(written(), "{\"id\":18446744073709551615,\"m\":12345678901234567.88,\"a\":false,\"b\":false}\n");
}

#[test]
fn an_insert_reports_a_time_that_it_cuts_to_milliseconds() {
    let sandbox = Sandbox::with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    let schema = r#"{"type":"record","name":"A","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}"#;
    sandbox.register("t-value", schema);
    sandbox.register("out-value", &schema.replace("micros", "millis"));
    sandbox.load("t", "--schema-registry @R", &[r#"{"at":"1970-01-01T00:00:01.234567Z"}"#]);
    sandbox.out("topics create out");
    let (bootstrap, registry) = (sandbox.broker.bootstrap(), sandbox.broker.admin());
    let words =
        ["sql", "--name", "q", "INSERT INTO out SELECT at FROM t", "-b", &bootstrap, "--schema-registry", &registry];
    let mut running = logbus(words).stderr(Stdio::piped()).spawn().unwrap();
    let err = collect(running.stderr.take().unwrap());
    let written = || sandbox.feed(0, "sql -o name --schema-registry @R", "SELECT at + 0 FROM out").out;
    wait_until(|| !written().is_empty() && err.lock().unwrap().contains("cut a time"));
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(written(), "1234\n");
    assert!(err.lock().unwrap().contains("cut a time to milliseconds"));
}

#[test]
fn older_avro_records_get_the_defaults_and_aliases_of_the_newest_schema() {
    let sandbox = Sandbox::new();
    sandbox.register("t-value", r#"{"type":"record","name":"A","fields":[{"name":"sum","type":"int"}]}"#);
    sandbox.load("t", "--schema-registry @R", &[r#"{"sum":1}"#]);
    sandbox.register(
        "t-value",
        r#"{"type":"record","name":"A","fields":[{"name":"total","type":"long","aliases":["sum"]},
            {"name":"cur","type":"string","default":"EUR"}]}"#,
    );
    sandbox.feed(0, "produce t --schema-registry @R", "{\"total\":2}\n{\"total\":4,\"cur\":\"USD\"}\n");
    sandbox.expect_rows(&[("SELECT cur, sum(total) FROM t GROUP BY 1", "EUR,3|USD,4")]);
}

#[test]
fn a_field_that_the_sample_lacks_does_not_select_an_outer_column() {
    let sandbox = Sandbox::new();
    sandbox.load("orders", "", &[r#"{"order_id":1,"n":2}"#, r#"{"order_id":2,"n":3}"#]);
    sandbox.load("events", "", &[r#"{"type":"view","m":2}"#; 150]);
    sandbox.feed(0, "produce events", "{\"type\":\"refund\",\"order_id\":2}\n");
    sandbox.feed(0, "produce events", &"{\"type\":\"view\"}\n".repeat(150));
    let refunds = "SELECT order_id FROM orders WHERE order_id IN (SELECT order_id FROM events WHERE type = 'refund')";
    sandbox.expect_messages(1, &[(refunds, "events-0 at offset 150 has a field of that name")]);
    sandbox.expect_rows(&[
        (&refunds.replace("order_id FROM events", "value ->> 'order_id' FROM events"), "2"),
        ("SELECT order_id FROM orders WHERE EXISTS (SELECT 1 FROM events WHERE m = n)", "1"),
    ]);
}

#[test]
fn the_deepest_expressions_that_sqlite_accepts_give_a_result_or_an_error() {
    let sandbox = Sandbox::new();
    sandbox.load("t", "", &[r#"{"n":1}"#]);
    sandbox.expect_rows(&[(&format!("SELECT n{} FROM t", " + n".repeat(900)), "901")]);
    let doubling = (0..40).fold("n".to_owned(), |inner, _| format!("nullif({inner}, 0)"));
    sandbox.expect_messages(1, &[(&format!("SELECT {doubling} FROM t"), "nested too deeply")]);
}
