//! Masks, through every route that returns or tests the content of records.

mod generate;

use logbus_model::base64_encode;
use serde_json::{Value, json};

use self::generate::SLOT;
use super::Sandbox;
use crate::support::http::{cluster, get, request};
use crate::support::mutation::{SeededRng, fuzz_rounds};

/// Each topic has two records that differ only in these secrets, so nothing may tell the records apart.
const SECRETS: [&str; 2] = ["hunter2", "sesame7"];

#[test]
fn a_secret_at_a_masked_path_is_in_no_response_and_cannot_be_tested_for() {
    let sandbox = Sandbox::with(&["logbus.admin.mask.fields=card.number"]);
    let (broker, mut rng) = (&sandbox.broker, SeededRng(0x5eed_ca4d));
    let cluster = cluster(broker);
    for (round, format) in (0..fuzz_rounds(18)).zip(["AVRO", "PROTOBUF", "JSONSCHEMA"].into_iter().cycle()) {
        let (topic, case) = (format!("t{round}"), generate::case(format, &mut rng));
        let context = format!("round {round}: {} with {}", case.schema, case.value);
        let call = |path: &str, body: Option<Value>| {
            let response =
                body.map_or_else(|| get(broker, path), |body| request(broker, "POST", path, &body.to_string()));
            let has_secret = SECRETS.iter().any(|secret| response.body.contains(secret));
            assert!(response.status < 300 && !has_secret, "{context}\n{path}: {}", response.body);
            response.json()
        };
        sandbox.out(&format!("topics create {topic} -p 1"));
        for secret in SECRETS {
            let data: Value = serde_json::from_str(&case.value.to_string().replace(SLOT, secret)).unwrap();
            let content = json!({"type": format, "schema": case.schema, "data": data});
            let header = base64_encode(json!({"card": {"number": secret}}).to_string().as_bytes());
            let record = json!({"key": content, "value": content, "headers": [{"name": "h", "value": header}]});
            call(&format!("{cluster}/topics/{topic}/records"), Some(record));
        }
        let (secret, path) = (SECRETS[0], &case.path);
        let unmasked =
            sandbox.out(&format!("consume {topic} --schema-registry @R -f {{offset}} --field {path}={secret}"));
        assert_eq!(unmasked, "0\n", "{context}");

        let browser = format!("/api/clusters/local/topics/{topic}/records");
        let listed = call(&format!("{cluster}/topics/{topic}/partitions/0/records"), None);
        for records in [&listed["data"], &call(&browser, None)["records"]] {
            for part in ["key", "value", "headers"] {
                assert!(records[0][part].to_string().contains("[hidden]"), "{context}\n{records}");
                assert_eq!(records[0][part], records[1][part], "{context}");
            }
        }
        for search in [SLOT.to_owned(), format!("grep:{SLOT}"), format!("field:{path}={SLOT}")] {
            let [right, wrong] = [secret, "unknown"]
                .map(|guess| call(&format!("{browser}?search={}", search.replace(SLOT, guess)), None));
            assert_eq!((&right["records"], &right["warnings"]), (&json!([]), &wrong["warnings"]), "{context}");
            assert_eq!(right["missing"], wrong["missing"], "{context}");
        }
        let query =
            |statement: String| call(&format!("{cluster}/query"), Some(json!({"statement": statement})))["rows"].take();
        let rows = query(format!("SELECT key, value, headers, body FROM {topic}"));
        assert!(rows[0].is_array() && rows[0] == rows[1], "{context}\n{rows}");
        let tests = ["key", "value", "headers", "body"].map(|column| format!("instr({column}, '{secret}')"));
        assert_eq!(query(format!("SELECT 1 FROM {topic} WHERE {}", tests.join(" OR "))), json!([]), "{context}");
    }
}

#[test]
fn a_mask_that_cannot_be_parsed_stops_the_start() {
    let sandbox = Sandbox::new();
    sandbox.write("client.properties", "logbus.mask.fields=ssn;pin");
    sandbox.write(
        "admin.yaml",
        &format!(
            "clusters: [{{name: a, bootstrap_servers: '{}', properties: {{logbus.mask.fields: ssn;pin}}}}]",
            sandbox.broker.bootstrap()
        ),
    );
    for (code, command) in [
        (2, "profiles create prod -b @B --mask ssn;pin"),
        (2, "admin -b @B --command-config client.properties --listen 127.0.0.1:0"),
        (2, "admin --config admin.yaml --listen 127.0.0.1:0"),
        (
            1,
            "broker --data-dir data --listener 127.0.0.1:0 --admin-listener none --override logbus.admin.mask.fields=ssn;pin",
        ),
    ] {
        let error = sandbox.exits(code, command).err;
        assert!(error.contains("mask.fields: cannot parse `ssn;pin`"), "{command}: {error}");
    }
}
