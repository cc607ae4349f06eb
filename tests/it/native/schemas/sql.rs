//! `logbus sql` on records with schemas.

use std::process::Stdio;

use super::Sandbox;
use crate::support::harness::{logbus, wait_until};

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
    let large = r#"{"paid":true,"at":"2026-12-01T10:00:00.123000Z","price":"100.00"}"#;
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
