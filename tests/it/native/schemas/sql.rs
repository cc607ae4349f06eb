//! `logbus sql` on records with schemas.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};

use super::Sandbox;
use crate::support::harness::{collect, logbus, wait_until};
use crate::support::http::send_to;

const SALE: &str = r#"{"type":"record","name":"Sale","fields":[{"name":"paid","type":"boolean"},
    {"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}},
    {"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}"#;

#[test]
fn logical_types_are_typed_columns_and_survive_an_insert() {
    let sandbox = Sandbox::with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    sandbox.write("sale.avsc", SALE);
    for topic in ["sales", "large"] {
        sandbox.out(&format!("topics create {topic}"));
        sandbox.out(&format!("schemas register {topic}-value -f sale.avsc"));
    }
    let large = r#"{"paid":true,"at":"2026-12-01T10:00:00.123456Z","price":"100.00"}"#;
    sandbox.feed(0, "produce sales --schema-registry @R", &format!("{}\n{large}\n", large.replace("100.00", "20.50")));
    let query = |statement| sandbox.feed(0, "sql --schema-registry @R -o json", statement).out;
    assert_eq!(
        query("SELECT paid, at, price FROM sales ORDER BY price LIMIT 1"),
        "{\"paid\":true,\"at\":1796119200123,\"price\":20.5}\n"
    );

    let insert = "INSERT INTO large SELECT price > 0 AS paid, at, price FROM sales WHERE price > 30";
    let (bootstrap, registry) = (sandbox.broker.bootstrap(), sandbox.broker.admin());
    let mut command = logbus(["sql", "--name", "large", insert, "-b", &bootstrap, "--schema-registry", &registry]);
    let mut running = command.stdin(Stdio::null()).spawn().unwrap();
    wait_until(|| !query("SELECT value FROM large").is_empty());
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!(query("SELECT value FROM large"), format!("{{\"value\":{large}}}\n"));
    assert!(sandbox.feed(1, "sql", "SELECT price FROM sales").err.contains("--schema-registry"));
}

/// Starts a proxy for the registry. Returns its URL, and the status with which it fails unless that is 200.
fn unreliable_registry(sandbox: &Sandbox) -> (String, Arc<AtomicU16>) {
    let (listener, status) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(AtomicU16::new(200)));
    let proxy = (format!("http://{}", listener.local_addr().unwrap()), Arc::clone(&status));
    let target = sandbox.broker.admin().replace("http://", "");
    std::thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let head: Vec<_> =
                BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).collect();
            let Some(path) = head.first().and_then(|line| line.split(' ').nth(1)) else { continue };
            let (status, body) = match status.load(Relaxed) {
                200 => {
                    let response = send_to(&target, "GET", path, "", &format!("Host: {target}\r\n")).unwrap();
                    (response.status, response.body)
                }
                status => (status, format!(r#"{{"error_code":{status},"message":"not now"}}"#)),
            };
            let _ = write!(
                stream,
                "HTTP/1.1 {status} -\r\nConnection: close\r\nContent-Length: {}\r\n\r\n{body}",
                body.len()
            );
        }
    });
    proxy
}

#[test]
fn a_named_query_waits_for_a_failing_registry_and_writes_each_row_once() {
    let sandbox = Sandbox::with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    sandbox.add_orders();
    sandbox.out("topics create out");
    let ((url, status), bootstrap) = (unreliable_registry(&sandbox), sandbox.broker.bootstrap());
    let insert = "INSERT INTO out SELECT id FROM orders WHERE id > 28";
    let mut command = logbus(["sql", "--name", "q", insert, "-b", &bootstrap, "--schema-registry", &url]);
    let mut running = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let err = collect(running.stderr.take().unwrap());
    let written = || sandbox.feed(0, "sql -o name", "SELECT value ->> 'id' FROM out ORDER BY 1").out;
    wait_until(|| written() == "29\n");

    status.store(502, Relaxed);
    sandbox.out("schemas register orders-value -f v2.avsc");
    sandbox.feed(0, "produce orders --schema-registry @R", "{\"id\":30,\"to\":\"a\"}\n{\"id\":31,\"to\":\"b\"}\n");
    let has_warned = wait_until(|| err.lock().unwrap().contains("waiting for the Schema Registry"));
    status.store(200, Relaxed);
    wait_until(|| written().lines().count() >= 3);
    running.kill().unwrap();
    running.wait().unwrap();
    assert_eq!((has_warned, written().as_str()), (true, "29\n30\n31\n"), "{}", err.lock().unwrap());
}

#[test]
fn a_failing_registry_fails_only_the_queries_that_need_it() {
    let sandbox = Sandbox::new();
    sandbox.add_orders();
    let (url, status) = unreliable_registry(&sandbox);
    let (sql, filter) =
        (format!("sql -o name --schema-registry {url}"), "SELECT count(*) FROM orders WHERE value ->> 'id' > 9");
    sandbox.feed(0, "produce orders", "\0\0\0\0\x63unknown schema\n");
    assert_eq!(sandbox.feed(4, &sql, filter).out, "20\n");
    status.store(502, Relaxed);
    for statement in [filter, "SELECT id FROM orders"] {
        let ran = sandbox.feed(3, &sql, statement);
        assert!(ran.out.is_empty() && ran.err.contains("Schema Registry"), "{}{}", ran.out, ran.err);
    }
    assert!(sandbox.feed(4, &format!("{sql} --allow-partial"), filter).err.contains("the result is partial"));
    assert_eq!(sandbox.feed(0, &sql, "SELECT count(key) FROM orders").out, "30\n");
}

#[test]
fn a_named_query_resumes_during_an_outage_and_its_star_loses_no_new_field() {
    let sandbox = Sandbox::with(&["offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"]);
    sandbox.add_orders();
    sandbox.out("topics create out");
    sandbox.out("schemas register out-value -f v1.avsc");
    let ((url, status), bootstrap) = (unreliable_registry(&sandbox), sandbox.broker.bootstrap());
    let start = || {
        let insert = "INSERT INTO out SELECT * FROM orders WHERE id > 28";
        let mut command = logbus(["sql", "--name", "q", insert, "-b", &bootstrap, "--schema-registry", &url]);
        let mut running = command.stdin(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        (collect(running.stderr.take().unwrap()), running)
    };
    let written = || sandbox.feed(0, "sql -o name --schema-registry @R", "SELECT value FROM out").out;
    let (err, mut first) = start();
    wait_until(|| !written().is_empty());
    sandbox.out("schemas register orders-value -f v2.avsc");
    sandbox.feed(0, "produce orders --schema-registry @R", "{\"id\":30,\"to\":\"a\",\"note\":\"new\"}\n");
    let has_stopped = wait_until(|| err.lock().unwrap().contains("does not match its schema"));
    first.kill().unwrap();
    first.wait().unwrap();
    assert!(has_stopped, "the target's schema lacks the field: {}", written());

    sandbox.out("schemas register out-value -f v2.avsc");
    status.store(502, Relaxed);
    let (err, mut second) = start();
    let has_waited = wait_until(|| err.lock().unwrap().contains("retrying"));
    status.store(200, Relaxed);
    wait_until(|| written().lines().count() >= 2);
    second.kill().unwrap();
    second.wait().unwrap();
    let expected = "{\"id\":29,\"to\":\"Lima\"}\n{\"id\":30,\"to\":\"a\",\"note\":\"new\"}\n";
    assert_eq!((has_waited, written().as_str()), (true, expected), "{}", err.lock().unwrap());
}
