//! ACLs, profiles and credentials in the daemon's use of a Schema Registry.

use serde_json::json;

use super::kafka::limited_alice;
use super::{Client, Setup};
use crate::security::secured_node::ADMIN;
use crate::support::harness::{Broker, command_result, logbus, wait_until};

fn embedded(broker: &Broker) -> Client {
    Client { authority: broker.admin().replace("http://", ""), headers: String::new() }
}

fn register(registry: &Client, subject: &str) {
    let reply = registry.post(&format!("/subjects/{subject}/versions"), &json!({"schema": "\"string\""}));
    assert_eq!(reply.status, 200, "{}", reply.body);
}

#[test]
fn a_produce_request_registers_a_schema_only_after_it_is_authorized() {
    let external = Broker::start();
    let registry = embedded(&external);
    register(&registry, "shared");
    let (node, _setup, alice) = limited_alice(&format!("schema_registry: {}", external.admin()));
    let produce = |topic: &str, subject: &str| {
        let record = json!({"value": {"type": "AVRO", "subject": subject, "schema": "\"string\"", "data": "x"}});
        alice.post(&format!("/v3/clusters/prod/topics/{topic}/records"), &record).status
    };
    assert_eq!([produce("mine", "pay-value"), produce("mine", "mine-value"), produce("out", "pay-value")], [403; 3]);
    assert_eq!(registry.get("/subjects").json(), json!(["shared"]));
    assert_eq!([produce("out", "out-value"), produce("out", "shared")], [200; 2]);
    assert_eq!(node.run_as(ADMIN, "acls add --allow User:alice --operation write --topic _schemas", "").code, 0);
    assert!(wait_until(|| produce("out", "pay-value") == 200));
}

#[test]
fn no_request_deletes_the_schemas_of_a_protected_topic() {
    let broker = Broker::start();
    let setup = Setup::with(&format!(
        "clusters: [{{name: prod, bootstrap_servers: '{}', serve_schema_registry: true, \
         properties: {{logbus.protect: orders}}}}]",
        broker.bootstrap()
    ));
    let client = setup.client("");
    for subject in ["orders-value", "orders-key", ":.eu:orders-value", "other-value"] {
        register(&client, subject);
    }
    assert_eq!(client.send("PUT", "/config/short", r#"{"alias": "orders-value"}"#).status, 200);
    assert_eq!(embedded(&broker).send("DELETE", "/subjects/orders-key", "").status, 200);
    for (method, path, body) in [
        ("DELETE", "/subjects/orders-value", ""),
        ("DELETE", "/subjects/orders-value/versions/latest", ""),
        ("DELETE", "/subjects/:.:orders%2Dvalue", ""),
        ("DELETE", "/contexts/.eu/subjects/orders-value", ""),
        ("DELETE", "/subjects/short", ""),
        ("DELETE", "/subjects/orders-key?permanent=true", ""),
        ("PUT", "/mode/orders-key", r#"{"mode": "IMPORT"}"#),
    ] {
        let reply = client.send(method, path, body);
        assert!(reply.status == 403 && reply.body.contains("topic orders is protected"), "{path}: {}", reply.body);
        setup.audited(&json!({"request": format!("{method} {path}"), "outcome": "denied", "cluster": "prod"}));
    }
    assert_eq!(client.get("/subjects/orders-value/versions").json(), json!([1]));
    assert_eq!(client.send("DELETE", "/subjects/other-value", "").status, 200);
}

#[test]
fn suggested_commands_name_the_registry_without_its_credentials() {
    let broker = Broker::start();
    let start = |yaml: &str| {
        Setup::with(&format!("clusters: [{{name: prod, bootstrap_servers: '{}', {yaml}}}]", broker.bootstrap()))
    };
    let external = start(&format!("schema_registry: '{}'", broker.admin().replace("//", "//ann:secret@")));
    let (serving, client) = (start("serve_schema_registry: true"), external.client(""));
    client.wait_for_cluster();
    assert_eq!(client.post("/v3/clusters/prod/topics", &json!({"topic_name": "orders"})).status, 201);
    let schema = json!({"type": "record", "name": "Order", "fields": [{"name": "status", "type": "string"}]});
    let record = json!({"value": {"type": "AVRO", "schema": schema.to_string(), "data": {"status": "paid"}}});
    assert_eq!(client.post("/v3/clusters/prod/topics/orders/records", &record).status, 200);

    for (client, url) in [
        (client, broker.admin()),
        (embedded(&broker), broker.admin()),
        (serving.client(""), serving.daemon.url().to_owned()),
    ] {
        let cluster = client.get("/api/clusters?brief").json()["clusters"][0].clone();
        assert_eq!(cluster["registry_options"], format!(" --schema-registry {url}"));
        let options = ["command_options", "registry_options"].map(|field| cluster[field].as_str().unwrap()).concat();
        let ran = command_result(
            logbus(["sql", "SELECT status FROM orders"]).args(options.split_whitespace()).output().unwrap(),
        );
        assert!(ran.out.contains("paid"), "{}", ran.err);
    }
}
