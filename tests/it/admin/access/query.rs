//! SQL statements over REST: the caller's rights, field masks and limits.

use std::io::Write as _;
use std::net::TcpStream;

use serde_json::{Value, json};

use super::{Client, ROLES, Reply, Setup, basic};
use crate::support::harness::{Broker, logbus, run_with_stdin, wait_until};
use crate::support::test_client::TestClient;

const PATH: &str = "/v3/clusters/prod/query";
const ENDLESS: &str = "WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers)";

/// Starts a read-only daemon with masks, and returns it with a client that may read records.
fn start() -> (Broker, Setup, Client) {
    let broker = Broker::start();
    let bootstrap = broker.bootstrap();
    TestClient::connect(&bootstrap).create("orders", 1, &[]);
    let mut file = tempfile::NamedTempFile::new().unwrap();
    let value = r#"{"id":9007199254740993,"pin":"secret","card":{"pin":"secret"}}"#;
    writeln!(file, "{{\"pin\":\"secret\"}}|{value}").unwrap();
    let mut produce = logbus(["produce", "orders", "-k", "|", "-H", "pin=secret", "-b", &bootstrap]);
    assert!(produce.stdin(file.reopen().unwrap()).output().unwrap().status.success());
    let properties = "{logbus.mask.fields: pin, logbus.read.only: 'true'}";
    let cluster = format!("{{name: prod, bootstrap_servers: '{bootstrap}', properties: {properties}}}");
    // A slow disk would reach the time limit before the default limit for temporary files.
    let setup = Setup::with(&format!("clusters: [{cluster}]\nqueries: {{max_disk: 32MiB}}\n{ROLES}"));
    let reader = setup.client(&basic("reader"));
    reader.wait_for_cluster();
    (broker, setup, reader)
}

fn run(client: &Client, statement: &str) -> Reply {
    client.post(PATH, &json!({"statement": statement}))
}

fn rows(client: &Client, statement: &str) -> Value {
    let reply = run(client, statement);
    assert_eq!(reply.status, 200, "{statement}: {}", reply.body);
    reply.json()["rows"].take()
}

#[test]
fn a_query_sees_only_masked_records_and_changes_nothing() {
    let (_broker, setup, reader) = start();
    let result = run(&reader, "SELECT id, pin, value ->> '$.card.pin' AS path, key, headers FROM orders").json();
    let hidden = json!({"pin": "[hidden]"});
    assert_eq!(result["columns"][0], json!({"name": "id", "type": "INTEGER"}));
    assert_eq!(result["rows"], json!([[9_007_199_254_740_993_i64, "[hidden]", "[hidden]", hidden, hidden]]));
    assert_eq!((&result["is_truncated"], &result["summary"]["scanned_records"]), (&json!(false), &json!(1)));
    for table in ["orders", "latest('orders')", "tumble('orders', '1m')"] {
        for column in ["key", "value", "headers", "pin", "card", "value ->> 'pin'", "CAST(value AS BLOB)"] {
            let count = |text| format!("count(*) FILTER (WHERE instr({column}, '{text}'))");
            let statement = format!("SELECT {}, {} FROM {table}", count("secret"), count("hidden"));
            assert_eq!(rows(&reader, &statement), json!([[0, 1]]), "{statement}");
        }
    }
    assert_eq!(rows(&reader, r#"SELECT 1 FROM orders WHERE pin = 'secret' OR key = '{"pin":"secret"}'"#), json!([]));

    let file = setup.path("attached.db");
    for statement in [
        &format!("ATTACH '{}' AS other", file.display()),
        &format!("SELECT 1; ATTACH '{}' AS other", file.display()),
        &format!("VACUUM INTO '{}'", file.display()),
        &format!("SELECT load_extension('{}')", file.display()),
        "PRAGMA hard_heap_limit = 1",
        "SELECT * FROM pragma_database_list",
        "SELECT * FROM pragma_table_info('orders')",
        "CREATE TABLE other (a)",
        "INSERT INTO orders SELECT * FROM orders",
        "WITH one AS (SELECT 1) DELETE FROM orders",
    ] {
        let reply = run(&reader, statement);
        assert_eq!(reply.status, 400, "{statement}: {}", reply.body);
    }
    assert!(!file.exists());
    assert_eq!(rows(&reader, "SELECT count(*) FROM orders"), json!([[1]]));
    let partial = "SELECT CAST('12 kg' AS INTEGER)";
    assert_eq!(run(&reader, partial).status, 422);
    let allowed = reader.post(PATH, &json!({"statement": partial, "allow_partial": true})).json();
    assert_eq!(allowed["summary"]["missing"].as_array().map(Vec::len), Some(1), "{allowed}");
    assert!(run(&reader, "SELECT * FROM missing").json()["hint"].as_str().unwrap().contains("SHOW TOPICS"));

    assert_eq!(["viewer", "admin"].map(|user| run(&setup.client(&basic(user)), "SHOW TOPICS").status), [403; 2]);
    setup.audited(&json!({"event": "read", "user": "admin", "outcome": "denied"}));
    setup.audited(&json!({"event": "read", "user": "reader", "outcome": "done"}));
    assert!(!setup.audit_text().contains("SELECT"), "a statement can quote records");
}

#[test]
fn a_runaway_query_ends_at_a_limit_and_the_daemon_keeps_serving() {
    let (_broker, _setup, reader) = start();
    let endless = format!("{ENDLESS} SELECT count(*) FROM numbers");
    let assert_exceeds = |request: Value, limit: &str| {
        let reply = reader.post(PATH, &request);
        assert!(reply.status == 422 && reply.body.contains(limit), "{request}: {}", reply.body);
    };
    assert_exceeds(json!({"statement": endless, "timeout_ms": 50}), "time limit");
    let sort_limit = if logbus_platform::IS_PORTABLE { "memory limit" } else { "for temporary files" };
    for (select, limit) in [
        ("group_concat(hex(zeroblob(500000))) FROM (SELECT n FROM numbers LIMIT 9)", "MiB"),
        ("randomblob(9), zeroblob(4e6) FROM numbers ORDER BY 1", sort_limit),
    ] {
        assert_exceeds(json!({"statement": format!("{ENDLESS} SELECT {select}")}), limit);
    }
    assert_exceeds(json!({"statement": "SELECT instr(hex(zeroblob(2e5)), hex(zeroblob(1e5)) || '1')"}), "too large");
    let guarded = reader.post(PATH, &json!({"statement": "SELECT instr('ab', 'b'), 'Ab' LIKE 'a_', trim('xax', 'x')"}));
    assert_eq!(guarded.json()["rows"], json!([[2, 1, "a"]]));
    let first = reader.post(PATH, &json!({"statement": format!("{ENDLESS} SELECT n FROM numbers"), "max_rows": 2}));
    assert_eq!((&first.json()["rows"], &first.json()["is_truncated"]), (&json!([[1], [2]]), &json!(true)));

    // Deep nesting must not overflow the stack.
    let chain: Vec<_> = (1..=1200).map(|n| format!("t{n} AS(SELECT*FROM t{})", n - 1)).collect();
    let nested = run(&reader, &format!("WITH t0 AS(SELECT 1),{} SELECT*FROM t1200", chain.join(",")));
    assert!(!nested.body.contains("longer than") && nested.status < 500, "{}", nested.body);
    assert_eq!(rows(&reader, "SELECT count(*) FROM orders"), json!([[1]]));
}

#[test]
#[ignore = "slow: make test-full"]
fn queries_beyond_the_limit_are_refused_until_clients_disconnect() {
    let (_broker, _setup, reader) = start();
    let body = json!({"statement": format!("{ENDLESS} SELECT count(*) FROM numbers")}).to_string();
    let head = format!("POST {PATH} HTTP/1.1\r\nHost: {}\r\n{}", reader.authority, reader.headers);
    let send = |_| {
        let mut stream = TcpStream::connect(&reader.authority).unwrap();
        write!(stream, "{head}Content-Type: application/json\r\nContent-Length: {}\r\n\r\n{body}", body.len()).unwrap();
        stream
    };
    let connections: Vec<_> = (0..4).map(send).collect();
    assert!(wait_until(|| run(&reader, "SELECT 1").status == 429));
    drop(connections);
    assert_eq!(rows(&reader, "SELECT count(*) FROM orders"), json!([[1]]));
}

#[test]
fn the_limits_are_settings_and_count_patterns_and_percentiles() {
    let broker = Broker::start();
    let daemon = |queries: &str| {
        let setup = Setup::start(&broker.bootstrap(), &format!("queries: {queries}\n{ROLES}"));
        let reader = setup.client(&basic("reader"));
        reader.wait_for_cluster();
        (setup, reader)
    };
    let assert_fails = |reader: &Client, statement: &str, status, text: &str| {
        let reply = run(reader, statement);
        assert!(reply.status == status && reply.body.contains(text), "{statement}: {}", reply.body);
    };
    assert_fails(&daemon("{enabled: false}").1, "SELECT 1", 403, "turned off");
    assert_fails(&daemon("{timeout: 50ms}").1, &format!("{ENDLESS} SELECT count(*) FROM numbers"), 422, "of 50");

    let (_setup, reader) = daemon("{max_memory: 8MiB, max_scan: 1000, max_running: 1}");
    TestClient::connect(&broker.bootstrap()).create("orders", 1, &[]);
    assert_eq!(
        run_with_stdin(&mut logbus(["produce", "orders", "-b", &broker.bootstrap()]), &"x".repeat(2000)).code,
        0
    );
    let patterns: Vec<_> = (0..100).map(|n| format!(r"'a' REGEXP '\w{{10}}{n}'")).collect();
    for (statement, limit) in [
        ("SELECT count(*) FROM orders", "scan limit"),
        (&format!("SELECT {}", patterns.join(", ")), "memory limit"),
        (&format!("{ENDLESS} SELECT median(n) FROM numbers"), "memory limit"),
        ("SELECT 'a' REGEXP hex(zeroblob(3000))", "longer than"),
        ("SELECT hex(zeroblob(1e5)) REGEXP '[01]{2000}x'", "too large"),
    ] {
        assert_fails(&reader, statement, 422, limit);
    }
    assert_eq!(
        rows(&reader, &format!("SELECT {}, median(3)", patterns[0])),
        json!([[0, 3.0]]),
        "the memory is free again"
    );

    for option in ["--query-timeout=26s", "--query-max-memory=0", "--query-max-scan=x", "--query-max-running=0"] {
        let ran = run_with_stdin(&mut logbus(["admin", option, "--listen=127.0.0.1:0", "-b", &broker.bootstrap()]), "");
        assert!(ran.code == 2 && ran.err.contains("invalid --query-"), "{option}: {}", ran.err);
    }
}
