//! Checking, registering and deleting schemas.

use serde_json::{Value, json};

use super::{AUTHORIZER, Console, assert_says, paste};
use crate::support::admin_daemon::AdminDaemon;
use crate::support::harness::Broker;
use crate::support::http::{get, send_to};

fn schema(fields: &str) -> Value {
    let text = format!(r#"{{"type": "record", "name": "Order", "fields": [{fields}]}}"#);
    json!({"subject": "orders-value", "schema_type": "AVRO", "schema": text})
}

fn register(fields: &str) -> Value {
    let mut action = schema(fields);
    action["type"] = json!("register_schema");
    action
}

fn delete(version: Option<i32>, permanent: bool) -> Value {
    json!({"type": "delete_schemas", "subject": "orders-value", "version": version, "permanent": permanent})
}

const NOTE: &str = r#"{"name": "note", "type": "string", "default": ""}"#;
const TOTAL: &str = r#"{"name": "total", "type": "long"}"#;

/// Takes a subject through its life. `broker` serves the registry.
fn evolve(console: &Console, broker: &Broker) {
    let versions = |query: &str| get(broker, &format!("/subjects/orders-value/versions{query}")).json();
    let api = |method, path: &str, body: &Value| {
        let path = format!("/api/clusters/{}/{path}", console.cluster);
        send_to(&console.authority, method, &path, &body.to_string(), &console.headers).unwrap().json()
    };
    assert!(console.refusal(&register("{"), 400).contains("invalid AVRO schema"));
    console.refusal(&delete(None, false), 404);
    let (first, rival) = (console.preview(&register("")), console.preview(&register(NOTE)));
    assert_says(&console.run(&first), "lines", "Registered as version 1");
    console.assert_stale(&rival, "the latest version of subject orders-value changed");
    assert!(console.preview(&register(""))["token"].is_null());

    let check = api("POST", "subject/check", &schema(TOTAL));
    assert_says(&check, "reasons", "total");
    assert!(check["comparison"]["diff"].as_str().unwrap().contains("\"total\""), "{check}");
    let incompatible = console.preview(&register(TOTAL));
    assert!(incompatible["token"].is_null());
    assert_says(&incompatible, "warnings", "total");
    assert_eq!(api("POST", "subject/check", &schema(NOTE))["reasons"], json!([]));

    let whole = console.preview(&delete(None, false));
    console.apply(&register(NOTE));
    console.assert_stale(&whole, "the versions of subject orders-value changed");
    paste(&console.preview(&delete(Some(1), false)));
    assert_eq!((versions(""), versions("?deleted=true")), (json!([2]), json!([1, 2])));
    assert_says(&console.preview(&delete(Some(1), false)), "warnings", "already soft-deleted");
    console.apply(&delete(Some(1), true));
    assert_eq!(versions("?deleted=true"), json!([2]));
    console.apply(&delete(None, false));
    assert_eq!(api("GET", "deleted-subjects", &Value::Null), json!(["orders-value"]));
    let permanent = console.preview(&delete(None, true));
    assert_eq!(permanent["confirm_with"], "orders-value");
    console.run(&permanent);
    assert_eq!(get(broker, "/subjects?deleted=true").json(), json!([]));
}

#[test]
fn a_subject_evolves_in_the_built_in_registry() {
    let broker = Broker::start();
    evolve(&Console::new(broker.admin().trim_start_matches("http://"), "local"), &broker);
}

#[test]
fn a_subject_evolves_in_an_external_registry() {
    let broker = Broker::start();
    let daemon =
        AdminDaemon::start(&["--name", "prod", "-b", &broker.bootstrap(), "--schema-registry", &broker.admin()]);
    evolve(&Console::new(daemon.authority(), "prod"), &broker);
}

#[test]
fn an_edited_record_is_sent_again_with_its_own_schema() {
    let broker = Broker::start();
    let console = Console::new(broker.admin().trim_start_matches("http://"), "local");
    let resend = |offset: i64, value: Value| json!({"type": "resend_record", "topic": "orders", "partition": 0, "offset": offset, "value": value});
    console.apply(&json!({"type": "create_topic", "topic": "orders", "partitions": 1}));
    console.apply(&register(TOTAL));
    console.apply(&json!({"type": "produce", "topic": "orders", "value": r#"{"total": 1}"#}));
    console.apply(&register(&format!("{TOTAL}, {NOTE}")));

    console.apply(&resend(0, Value::Null));
    console.apply(&resend(0, json!(r#"{"total": 2}"#)));
    assert!(console.refusal(&resend(0, json!("2")), 400).contains("does not fit schema 1"));
    assert!(console.refusal(&resend(9, Value::Null), 400).contains("offset"));
    let page = get(&broker, "/api/clusters/local/topics/orders/records?from=earliest").json();
    let value = |record: &Value| (record["value"]["data"].clone(), record["value"]["schema"]["id"].clone());
    let expected = [1, 1, 2].map(|total| (json!(format!(r#"{{"total":{total}}}"#)), json!(1)));
    assert_eq!(Vec::from_iter(page["records"].as_array().unwrap().iter().map(value)), expected);

    // A dead letter that has lost its schema gets the latest one of its origin.
    console.apply(&json!({"type": "create_topic", "topic": "dlq", "partitions": 1}));
    let headers = json!([{"name": "kafka_dlt-original-topic", "value": "orders"}]);
    console.apply(&json!({"type": "produce", "topic": "dlq", "value": r#"{"total": "#, "headers": headers}));
    let repair = |value: &str| json!({"type": "resend_record", "topic": "dlq", "partition": 0, "offset": 0, "to": "orders", "value": value});
    assert!(console.refusal(&repair("still broken"), 400).contains("does not fit the schema of orders-value"));
    console.apply(&repair(r#"{"total": 3}"#));
    let page = get(&broker, "/api/clusters/local/topics/orders/records?from=3").json();
    assert_eq!(page["records"][0]["value"]["schema"]["id"], 2, "{page}");
}

#[test]
fn a_protected_subject_is_not_deleted() {
    let (broker, home) = (Broker::start(), tempfile::tempdir().unwrap());
    let file = home.path().join("client.properties");
    std::fs::write(&file, "logbus.protect=orders").unwrap();
    let args = ["--name", "prod", "-b", &broker.bootstrap(), "--serve-schema-registry", "--command-config"];
    let daemon = AdminDaemon::start(&[&args[..], &[file.to_str().unwrap()]].concat());
    let console = Console::new(daemon.authority(), "prod");
    console.apply(&register(""));
    assert!(console.refusal(&delete(None, false), 403).contains("protected"));
}

#[test]
fn a_kafka_principal_needs_write_on_the_topic_for_an_external_registry() {
    let registry = Broker::start();
    let url = format!("logbus.admin.schema.registry.url={}", registry.admin());
    let broker = Broker::with(&[AUTHORIZER, "allow.everyone.if.no.acl.found=true", &url]);
    let console = Console::new(broker.admin().trim_start_matches("http://"), "local");
    console.apply(&register(""));
    let preview = console.preview(&register(NOTE));
    console.apply(&json!({
        "type": "create_acl", "principal": "User:ANONYMOUS", "host": "*", "resource_type": "TOPIC",
        "resource_name": "_schemas", "pattern_type": "LITERAL", "operation": "DESCRIBE", "permission": "ALLOW",
    }));
    assert!(console.refusal(&delete(None, true), 403).contains("Write on the topic _schemas"));
    assert_eq!(console.try_run(&preview).status, 403);
    assert_eq!(get(&registry, "/subjects/orders-value/versions").json(), json!([1]));
}
