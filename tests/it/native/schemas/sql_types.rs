//! The types in `logbus sql`: a query gives the right rows, or an error that names the conversion.

use std::process::Stdio;

use super::Sandbox;
use crate::support::harness::{collect, logbus, wait_for_output, wait_until};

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
fn times_as_text_are_instants_in_joins_and_set_operations() {
    let sandbox = Sandbox::new();
    sandbox.load("ja", "-k =", &[r#"2026-01-01 09:00={"c":"2026-01-01T09:00:00Z"}"#]);
    sandbox.load("jb", "", &[r#"{"c":"2026-01-01T09:00:00.000Z"}"#]);
    sandbox.expect_rows(&[
        ("SELECT ja.c, jb.c FROM ja JOIN jb ON ja.c = jb.c", "2026-01-01T09:00:00Z,2026-01-01T09:00:00.000Z"),
        ("SELECT count(*) FROM ja JOIN jb USING (c)", "1"),
        ("SELECT count(*) FROM ja JOIN jb ON ja.key = jb.c", "1"),
        ("SELECT count(*) FROM ja JOIN jb ON ja.c <> jb.c", "0"),
        ("SELECT count(*) FROM ja WHERE NOT EXISTS (SELECT 1 FROM jb WHERE jb.c = ja.c)", "0"),
        ("SELECT count(*) FROM jb WHERE NOT EXISTS (SELECT 1 FROM ja WHERE ja.key = jb.c)", "0"),
        ("SELECT count(*) FROM (SELECT max(c) AS c FROM ja) JOIN jb USING (c)", "1"),
        ("SELECT c FROM ja INTERSECT SELECT value ->> 'c' FROM jb", "2026-01-01T09:00:00Z"),
        ("WITH c AS (SELECT value ->> 'c' AS c FROM ja UNION SELECT c FROM jb ORDER BY c) SELECT count(*) FROM c", "1"),
        ("SELECT epoch_ms(c) FROM ja EXCEPT SELECT c FROM jb", ""),
        ("SELECT DISTINCT c FROM (SELECT c FROM ja UNION ALL SELECT c FROM jb)", "2026-01-01T09:00:00Z"),
        ("SELECT DISTINCT * FROM (SELECT trim(c) AS c FROM ja UNION ALL SELECT c FROM jb)", "2026-01-01T09:00:00Z"),
        ("SELECT count(*) FROM ja JOIN jb ON ja.c COLLATE BINARY = jb.c", "0"),
    ]);
}

#[test]
fn other_text_among_times_is_reported_and_leaves_them_instants() {
    let sandbox = Sandbox::new();
    let lines = ["2026-01-01T09:00:00Z", "", "2026-01-01T10:30:00+02:00", "n/a"].map(|c| format!(r#"{{"c":"{c}"}}"#));
    sandbox.load("t", "", &lines.each_ref().map(String::as_str));
    for (statement, expected) in [
        ("SELECT offset FROM t WHERE c > '2026-01-01 08:45'", "0\n"),
        ("SELECT offset FROM t WHERE c BETWEEN '2026-01-01 08:00' AND '2026-01-01 08:45'", "2\n"),
        ("SELECT offset FROM t WHERE c > datetime('now', '+900 years') OR c > date('now', '+900 years')", ""),
        ("SELECT offset FROM t WHERE coalesce(c, '') > '2026-01-01 08:45' AND trim(c) < '2026-01-01 10:00'", "0\n"),
        ("SELECT offset FROM t WHERE value ->> ('c' || '') < '2026-01-01T08:45:00Z'", "2\n"),
        ("SELECT offset FROM t ORDER BY c", "1\n2\n0\n3\n"),
        ("SELECT max(c) FROM t WHERE offset < 3", "2026-01-01T09:00:00Z\n"),
    ] {
        // A comparison with a word is NULL, but a sort has to put the word somewhere.
        let is_sorted = statement.contains("ORDER BY") || statement.contains("max(");
        let ran = sandbox.feed(if is_sorted { 4 } else { 0 }, "sql -o name", statement);
        assert_eq!((ran.out.as_str(), ran.err.contains("which is not a time")), (expected, true), "{statement}");
    }
    sandbox.expect_rows(&[
        ("SELECT offset FROM t WHERE c IN ('2026-01-01 08:30', 'n/a')", "2|3"),
        ("SELECT offset FROM t WHERE c COLLATE BINARY > '2026-01-01T10'", "2|3"),
    ]);
}

#[test]
fn a_time_in_another_unit_is_converted_or_refused() {
    let sandbox = Sandbox::new();
    sandbox.load("t", "-k =", &[r#"10={"created":"2999-01-01T00:00:00Z","dt":"2022-01-11"}"#]);
    let count = |condition| format!("SELECT count(*) FROM t WHERE {condition}");
    for (condition, expected) in [
        ("timestamp > unixepoch('now', '+1 day')", "0"),
        ("timestamp > strftime('%s', 'now') + 3600", "0"),
        ("timestamp BETWEEN julianday('now') - 1 AND CAST(strftime('%s', 'now') AS INTEGER) + 60", "1"),
        ("timestamp - unixepoch() < 1000 AND iso_time(unixepoch(dt)) = dt", "1"),
        ("unixepoch(created) > ago('1d') AND unixepoch(created) > '2998-01-01'", "1"),
        ("timestamp / 1000 > unixepoch() - 3600 AND timestamp / 1000 > ago('1h')", "1"),
        ("timestamp > '1700000000000' AND created > '1700000000000'", "1"),
        ("date(dt, '+1 day') = '2022-01-12' AND timestamp - 1000 < timestamp", "1"),
        ("max(key, 5) = 10 AND min(key, 5) = 5", "1"),
    ] {
        sandbox.expect_rows(&[(&count(condition), expected)]);
    }
    for (condition, message) in [
        ("timestamp > '2030'", "neither a time in ISO 8601 nor 13 digits"),
        ("timestamp < '20270101'", "'2026-11-22'"),
        ("created < '20270101'", "'2026-11-22'"),
        ("timestamp > '2027-01'", "write a whole date"),
        ("timestamp LIKE '2026%'", "iso_time(timestamp)"),
        ("dt + 1", "date(dt, '+1 day')"),
        ("dt > date('2022-01-12') - 2", "'+1 day'"),
    ] {
        sandbox.expect_messages(1, &[(&count(condition), message)]);
    }
    sandbox.expect_messages(4, &[(&count("dt - '2022-01-01' > 3"), "julianday(dt)")]);
}

#[test]
fn a_number_whose_size_shows_another_unit_is_no_time() {
    let sandbox = Sandbox::new();
    let record = r#"{"s":1577836800,"ms":1577836800000,"us":1577836800000000,"days":18262,"none":-1,"never":9223372036854775807,"last":253402300799999}"#;
    sandbox.load("t", "", &[record]);
    let count = |condition: &str| format!("SELECT count(*) FROM t WHERE {condition}");
    for condition in [
        "ms < ago('1h') AND s * 1000 = epoch_ms('2020-01-01') AND us / 1000 = epoch_ms('2020-01-01')",
        "none < timestamp AND never > timestamp AND last > timestamp AND epoch_ms(s) < '1971-01-01'",
        "timestamp - ms > 2592000000 AND ago('0s') - ms > 86400000 AND max(timestamp - ms, 604800000) > 604800000",
        "ms = unixepoch('2020-01-01') * 1000 AND (timestamp / 1000 - s) * 1000 > 604800000",
        "s < unixepoch() AND timestamp - 2592000000 > ms AND timestamp - 1577836800000 > 604800000",
    ] {
        sandbox.expect_rows(&[(&count(condition), "1")]);
    }
    for (field, message) in [("s", "looks like seconds"), ("us", "too large for a time in milliseconds")] {
        for condition in [
            "@ > ago('1h')",
            "@ + 0 BETWEEN epoch_ms('2026-01-01') AND timestamp",
            "@ > ago('1h') - 60 * 1000",
            "coalesce(@, timestamp) > ago('1h')",
            "min(@, timestamp) > 0",
            "@ - timestamp > 0",
            "@ > unixepoch('2026-01-01') * 1000",
            "1000 * unixepoch() > @",
            "CAST(@ AS TIMESTAMP) > '2026-01-01'",
            "timestamp IN (SELECT @ FROM t)",
            "EXISTS (SELECT 1 FROM t b WHERE b.@ = t.timestamp)",
            "EXISTS (SELECT window_start FROM tumble('t', '1m', time => '@') GROUP BY 1 HAVING window_start > 0)",
        ] {
            sandbox.expect_messages(1, &[(&count(&condition.replace('@', field)), message)]);
        }
    }
    sandbox.expect_messages(
        1,
        &[
            (&count("timestamp > 1700000000"), "the statement has the number 1700000000, which looks like seconds"),
            (&count("timestamp - us > 0"), "us / 1000"),
            (&count("us > timestamp - days"), "us / 1000"),
            (&count("epoch_ms(us) > ago('1h')"), "us / 1000"),
            ("SELECT iso_time(us) FROM t", "us / 1000"),
            (&count("us + 1 > timestamp"), "write (us + 1) / 1000"),
            (&count("ms > unixepoch() - 3600"), "too large for a time in seconds"),
        ],
    );
    sandbox.expect_messages(4, &[(&count("days > ago('1h')"), "days * 86400000")]);
}

#[test]
fn text_in_a_condition_is_read_as_true_or_false_or_refused() {
    let sandbox = Sandbox::new();
    sandbox.load("t", "", &[r#"{"ok":"true","word":"yes"}"#, r#"{"ok":"FALSE"}"#, r#"{"ok":"1"}"#, "{}"]);
    sandbox.expect_rows(&[
        ("SELECT offset FROM t WHERE ok", "0|2"),
        ("SELECT offset FROM t WHERE NOT ok", "1"),
        ("SELECT sum(ok IS TRUE), sum(ok IS NOT FALSE), sum(ok AND 1), sum(0 OR ok) FROM t", "2,3,2,2"),
        ("SELECT count(*) FILTER (WHERE ok), sum(iif(ok, 1, 0)), sum(CASE WHEN ok THEN 1 END) FROM t", "2,2,2"),
        ("SELECT count(*) FROM t a JOIN t b ON b.ok", "8"),
        ("SELECT ok FROM t GROUP BY ok HAVING ok", "1|true"),
    ]);
    sandbox
        .expect_messages(1, &[("SELECT 1 FROM t WHERE word", "word has the text 'yes', but is used as a condition")]);
}

#[test]
fn date_functions_read_every_time_and_a_date_in_another_format_is_refused() {
    let sandbox = Sandbox::new();
    sandbox.load("t", "", &[r#"{"at":"2020-01-01T00:00:00+0200","day":"2020-06-01","ms":"1577836800000"}"#]);
    sandbox.expect_rows(&[
        ("SELECT date(at), unixepoch(at), time('2020-01-01 10:00:00 UTC') FROM t", "2019-12-31,1577829600,10:00:00"),
        ("SELECT day > '2020-05', day > '', day COLLATE BINARY > '01/02/2021' FROM t", "1,1,1"),
    ]);
    sandbox.expect_messages(
        1,
        &[
            ("SELECT 1 FROM t WHERE day > '01/02/2021'", "'01/02/2021' is not a time in ISO 8601"),
            ("SELECT 1 FROM t WHERE day BETWEEN '2020-01-01' AND '2020/02/01'", "is not a time in ISO 8601"),
            ("SELECT date(ms) FROM t", "iso_time(ms)"),
        ],
    );
    sandbox.expect_messages(1, &[("SELECT 1 FROM t WHERE day = '06/01/2020'", "is not a time in ISO 8601")]);
}

#[test]
fn microseconds_count_in_sorts_and_against_a_time_that_has_them() {
    let sandbox = Sandbox::new();
    let schema = r#"{"type":"record","name":"A","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}"#;
    sandbox.register("t-value", schema);
    let lines = [3, 1, 2].map(|micros| format!(r#"{{"at":"2020-01-01T00:00:00.47100{micros}Z"}}"#));
    sandbox.load("t", "--schema-registry @R", &lines.each_ref().map(String::as_str));
    sandbox.expect_rows(&[
        ("SELECT offset FROM t ORDER BY at", "1|2|0"),
        ("SELECT offset FROM (SELECT * FROM t ORDER BY at LIMIT 1)", "1"),
        ("SELECT rank() OVER (ORDER BY at DESC) FROM t ORDER BY offset", "1|3|2"),
        ("SELECT offset FROM t WHERE at = '2020-01-01T00:00:00.471002Z'", "2"),
        ("SELECT offset FROM t WHERE at > '2020-01-01T00:00:00.471001Z' AND at = value ->> 'at'", "0|2"),
        ("SELECT count(*) FROM t WHERE at = '2020-01-01T00:00:00.471Z'", "3"),
    ]);
    let derived = "SELECT 1 FROM (SELECT at FROM t) WHERE at = '2020-01-01T00:00:00.471002Z'";
    sandbox.expect_messages(1, &[(derived, "at has whole milliseconds")]);
}

#[test]
fn decimals_are_compared_by_value_and_nan_is_kept() {
    let sandbox = Sandbox::new();
    let decimal = |scale| format!(r#"{{"type":"bytes","logicalType":"decimal","precision":9,"scale":{scale}}}"#);
    let (two, four) = (decimal(2), decimal(4));
    sandbox.register(
        "t-value",
        &format!(
            r#"{{"type":"record","name":"A","fields":[{{"name":"x","type":"double"}},{{"name":"p","type":{two}}},
            {{"name":"n","type":{{"type":"record","name":"N","fields":[{{"name":"p","type":{two}}},{{"name":"q","type":{four}}}]}}}}]}}"#
        ),
    );
    let lines =
        [r#""NaN""#, r#""-Infinity""#, "2"].map(|x| format!(r#"{{"x":{x},"p":"9.5","n":{{"p":"9.5","q":"9.5"}}}}"#));
    sandbox.load("t", "--schema-registry @R", &lines.each_ref().map(String::as_str));
    sandbox.expect_rows(&[
        ("SELECT n ->> 'p' FROM t INTERSECT SELECT n ->> 'q' FROM t", "9.5"),
        ("SELECT p FROM t INTERSECT SELECT n ->> 'p' FROM t", "9.5"),
        ("SELECT DISTINCT p FROM (SELECT p FROM t UNION ALL SELECT n ->> 'q' FROM t)", "9.5"),
        ("SELECT max(x), count(x), count(CAST(x AS REAL)), sum(x > 0) FROM t", "2.0,3,2,1"),
    ]);
    let printed = sandbox.feed(0, "sql --schema-registry @R -o json", "SELECT x FROM t").out;
    assert_eq!(printed, "{\"x\":\"NaN\"}\n{\"x\":\"-Infinity\"}\n{\"x\":2.0}\n");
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
    sandbox.expect_messages(4, &[("SELECT sum(m) FROM t", "was rounded")]);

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
    wait_until(|| !written().is_empty() && err.lock().unwrap().contains("a time was cut"));
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(written(), "1234\n");
    assert!(wait_for_output(&err).contains("a time was cut to milliseconds"));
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

#[test]
fn a_cast_rounds_to_its_scale_and_reports_text_that_is_not_a_number() {
    let sandbox = Sandbox::new();
    sandbox.expect_rows(&[
        ("SELECT CAST(2.567 AS DECIMAL(10,2)), CAST('2.567' AS DECIMAL)", "2.57,2.567"),
        ("SELECT CAST('12345678901234567890' AS DECIMAL(20,0))", "12345678901234567890"),
    ]);
    sandbox.expect_messages(
        4,
        &[("SELECT CAST('1,299.00' AS REAL)", "leading digits"), ("SELECT CAST('12 kg' AS INTEGER)", "leading digits")],
    );
}
