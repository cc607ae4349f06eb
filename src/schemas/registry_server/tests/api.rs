//! The behaviour of the REST API.

use serde_json::{Value, json};

use super::{Single, record, with};
use crate::parser::MAX_REFERENCE_DEPTH;
use crate::{Access, access};

const NONE: &Value = &Value::Null;

fn referring(name: &str, target: &str, version: i32) -> Value {
    let schema = json!({ "type": "record", "name": name, "fields": [{ "name": "f", "type": target }] });
    json!({ "schema": schema.to_string(), "references": [{ "name": target, "subject": target, "version": version }] })
}

#[test]
fn classifies_requests() {
    let cases = [
        ("GET", "/", None),
        ("GET", "/subjectsx", None),
        ("GET", "/v1/topics", None),
        ("GET", "/v1/metadata/id", Some(Access::Read)),
        ("GET", "/associations/resources/-/t", Some(Access::Read)),
        ("POST", "/subjects/s", Some(Access::Read)),
        ("POST", "/subjects/s%2Fversions", Some(Access::Read)),
        ("POST", "/compatibility/subjects/s/versions/latest", Some(Access::Read)),
        ("POST", "/subjects/s/versions/", Some(Access::Register)),
        ("POST", "/contexts/.c/subjects/s/%76ersions", Some(Access::Register)),
        ("PUT", "/config", Some(Access::Administer)),
        ("DELETE", "/subjects/s", Some(Access::Administer)),
        ("PATCH", "/subjects/s", Some(Access::Administer)),
    ];
    for (method, path, expected) in cases {
        assert_eq!(access(method, path), expected, "{method} {path}");
    }
}

#[test]
fn bad_requests_get_their_codes_and_write_nothing() {
    let mut r = Single::new();
    r.register("s", &record("R", &[]));
    let cases = [
        ("GET /associations/resources/-/t", json!({}), 404),
        ("GET /schemas/ids/x", json!({}), 404),
        ("PUT /subjects/s", json!({}), 405),
        ("GET /subjects/%ff/versions", json!({}), 400),
        ("GET /subjects?limit=x", json!({}), 400),
        ("GET /subjects/t/versions/1", json!({}), 40401),
        ("GET /subjects/s/versions/2", json!({}), 40402),
        ("GET /subjects/s/versions/0", json!({}), 42202),
        ("GET /schemas/ids/2", json!({}), 40403),
        ("POST /subjects/s", record("Other", &[]), 40403),
        ("GET /config/s", json!({}), 40408),
        ("GET /mode/s", json!({}), 40409),
        ("POST /subjects/s/versions", json!([]), 422),
        ("POST /subjects/s/versions", json!({}), 42201),
        ("POST /subjects/s/versions", json!({ "schema": "{" }), 42201),
        ("POST /subjects/s/versions", json!({ "schema": "{}", "schemaType": "XML" }), 42201),
        ("POST /subjects/s/versions", json!({ "schema": " ".repeat((4 << 20) + 1) }), 42209),
        ("POST /subjects/s/versions", with(record("R", &["a_"]), json!({ "version": 3 })), 42201),
        ("POST /subjects/s/versions", with(record("R", &["a_"]), json!({ "id": 3 })), 42205),
        ("POST /subjects/a%00/versions", record("R", &[]), 42208),
        ("POST /subjects/:.c:/versions", record("R", &[]), 42208),
        ("PUT /config", json!({ "compatibility": "SIDEWAYS" }), 42203),
        ("PUT /config", json!({ "compatibilityLevel": "FULL" }), 42203),
        ("PUT /config", json!({ "normalize": "yes" }), 422),
        ("PUT /mode", json!({ "mode": "OFF" }), 42204),
    ];
    let end = r.log.end;
    for (line, body, code) in cases {
        r.fails(line, &body, code);
    }
    assert_eq!(r.send_bytes("POST /subjects/s", b"{\"schema\"").status, 400);
    assert_eq!(r.log.end, end);
}

#[test]
fn a_known_schema_keeps_its_id_in_every_subject() {
    let mut r = Single::new();
    assert_eq!(r.register("a", &json!({ "schema": r#"{"type":"string"}"# })), (1, 1));
    assert_eq!(r.register("a", &json!({ "schema": r#""string""#, "id": -1, "version": 0 })), (1, 1));
    assert_eq!(r.register("b%2Fc", &json!({ "schema": r#""string""# })), (1, 1));
    assert_eq!(r.register("j", &json!({ "schema": r#"{"type":"string"}"#, "schemaType": "JSON" })), (2, 1));
    assert_eq!(r.get("/schemas/ids/1/subjects"), json!(["a", "b/c"]));
    assert_eq!(r.get("/schemas/ids/1/versions?offset=1"), json!([{ "subject": "b/c", "version": 1 }]));
    // The MD5 digest of the stored text.
    let guid = "095d71cf-1255-6b9d-5e33-0ad575b3df5d";
    assert_eq!(r.get(&format!("/schemas/guids/{guid}")), json!({ "guid": guid, "schema": r#""string""# }));
    assert_eq!(r.send_bytes("GET /subjects/a/versions/-1/schema", b"").body, br#""string""#);
}

#[test]
fn normalization_is_requested_or_configured() {
    let mut r = Single::new();
    let schema = |text: &str| json!({ "schema": text, "schemaType": "JSON" });
    let (one, other) = (schema(r#"{"type":"string","title":"T"}"#), schema(r#"{"title":"T","type":"string"}"#));
    r.register("s", &one);
    r.fails("POST /subjects/s?normalize=False", &other, 40403);
    assert_eq!(r.ok("POST /subjects/s?normalize=True", &other)["id"], 1);
    r.ok("PUT /config", &json!({ "normalize": true }));
    assert_eq!(r.register("s", &other), (1, 1));
}

#[test]
fn protobuf_is_the_same_schema_as_text_and_as_a_descriptor() {
    let mut r = Single::new();
    let schema = |text: &Value| json!({ "schema": text, "schemaType": "PROTOBUF" });
    r.register("s", &schema(&json!(r#"syntax = "proto3"; message M { int32 a = 1; }"#)));
    let descriptor = r.get("/schemas/ids/1?format=serialized")["schema"].clone();
    assert!(logbus_model::base64_decode(descriptor.as_str().unwrap()).is_some());
    assert_eq!(r.register("t", &schema(&descriptor)), (1, 1));
    r.ok("PUT /mode/i", &json!({ "mode": "IMPORT" }));
    r.register("i", &with(schema(&descriptor), json!({ "id": 5 })));
    assert_eq!(r.get("/schemas/ids/5"), r.get("/schemas/ids/1"));
}

#[test]
fn each_level_checks_its_directions_and_versions() {
    // Version 1 has the field `old`, and version 2 has none.
    let candidates = [record("R", &["new"]), record("R", &["new_"]), record("R", &["old"])];
    let cases = [
        ("NONE", [true, true, true]),
        ("BACKWARD", [false, true, false]),
        ("BACKWARD_TRANSITIVE", [false, true, false]),
        ("FORWARD", [true, true, true]),
        ("FORWARD_TRANSITIVE", [false, false, true]),
        ("FULL", [false, true, false]),
        ("FULL_TRANSITIVE", [false, false, false]),
    ];
    let mut r = Single::new();
    r.register("s", &record("R", &["old"]));
    r.register("s", &record("R", &[]));
    for (level, expected) in cases {
        r.ok("PUT /config/s", &json!({ "compatibility": level }));
        let found =
            candidates.each_ref().map(|c| r.ok("POST /compatibility/subjects/s/versions", c)["is_compatible"] == true);
        assert_eq!(found, expected, "{level}");
    }
    let message = r.fails("POST /subjects/s/versions", &candidates[1], 409);
    assert!(message.contains("old") && message.contains("the reader is version 1"), "{message}");
    let checked = r.ok("POST /compatibility/subjects/s/versions/2?verbose=true", &candidates[1]);
    assert_eq!(checked, json!({ "is_compatible": true, "messages": [] }));
}

#[test]
fn a_hard_delete_needs_a_soft_delete_first() {
    let mut r = Single::new();
    r.register("s", &record("R", &[]));
    r.register("s", &record("R", &["a_"]));
    r.ok("PUT /config/s", &json!({ "compatibility": "FULL" }));
    r.fails("DELETE /subjects/s/versions/2?permanent=true", NONE, 40407);
    assert_eq!(r.delete("/subjects/s/versions/latest"), 2);
    r.fails("DELETE /subjects/s/versions/2", NONE, 40406);
    assert_eq!(r.get("/subjects/s/versions"), json!([1]));
    assert_eq!(r.get("/subjects/s/versions/2?deleted=true")["deleted"], true);
    r.get("/schemas/ids/2");
    r.fails("DELETE /subjects/s?permanent=true", NONE, 40405);
    assert_eq!(r.delete("/subjects/s"), json!([1]));
    r.fails("DELETE /subjects/s", NONE, 40404);
    assert_eq!(r.delete("/subjects/s?permanent=true"), json!([1, 2]));
    r.fails("GET /schemas/ids/2", NONE, 40403);
    r.fails("GET /config/s", NONE, 40408);
}

#[test]
fn references_are_pinned_and_protect_their_targets() {
    let mut r = Single::new();
    assert!(r.fails("POST /subjects/B/versions", &referring("B", "A", 1), 42201).contains("subject 'A'"));
    r.register("A", &record("A", &[]));
    r.register("B", &referring("B", "A", -1));
    assert_eq!(r.get("/schemas/ids/2")["references"][0]["version"], 1);
    assert_eq!(r.get("/subjects/A/versions/1/referencedby"), json!([2]));
    r.fails("DELETE /subjects/A", NONE, 42206);
    r.delete("/subjects/B");
    r.delete("/subjects/A");
    r.fails("DELETE /subjects/A?permanent=true", NONE, 42206);
    assert!(r.get("/schemas/ids/2?format=resolved")["schema"].as_str().unwrap().contains(r#""name":"A""#));
}

#[test]
fn chains_of_references_are_bounded() {
    let mut r = Single::new();
    let link = |n: usize| {
        let references = json!([{ "name": format!("s{n}"), "subject": format!("s{n}"), "version": 1 }]);
        json!({ "schema": "{}", "schemaType": "JSON", "references": references })
    };
    r.register("s0", &json!({ "schema": "{}", "schemaType": "JSON" }));
    for n in 0..MAX_REFERENCE_DEPTH {
        r.register(&format!("s{}", n + 1), &link(n));
    }
    assert!(r.fails("POST /subjects/t/versions", &link(MAX_REFERENCE_DEPTH), 42201).contains("nested more than"));
}

#[test]
fn import_takes_ids_versions_and_texts_as_given() {
    let mut r = Single::new();
    r.register("s", &record("R", &[]));
    r.fails("PUT /mode", &json!({ "mode": "IMPORT" }), 42205);
    r.ok("PUT /mode?force=true", &json!({ "mode": "IMPORT" }));
    r.fails("POST /subjects/t/versions", &record("T", &[]), 42205);
    r.fails("POST /subjects/t/versions", &with(record("T", &[]), json!({ "id": 1 })), 42205);
    let imported = json!({ "schema": r#"{"type": "int"}"#, "id": 40, "version": 7 });
    assert_eq!([r.register("s", &imported), r.register("s", &imported)], [(40, 7); 2]);
    assert_eq!(r.get("/schemas/ids/40")["schema"], imported["schema"]);
    r.delete("/mode");
    assert_eq!(r.register("t", &record("T", &[])), (41, 1));
}

#[test]
fn read_only_mode_allows_only_known_schemas() {
    let mut r = Single::new();
    r.register("s", &record("R", &[]));
    r.ok("PUT /mode", &json!({ "mode": "READONLY" }));
    assert_eq!(r.register("s", &record("R", &[])), (1, 1));
    r.fails("POST /subjects/s/versions", &record("R", &["a_"]), 42205);
    r.fails("DELETE /subjects/s", NONE, 42205);
    r.fails("PUT /config/s", &json!({ "compatibility": "NONE" }), 42205);
    r.ok("PUT /mode/s", &json!({ "mode": "READWRITE" }));
    r.register("s", &record("R", &["a_"]));
    r.ok("PUT /mode", &json!({ "mode": "READONLY_OVERRIDE" }));
    r.fails("DELETE /subjects/s", NONE, 42205);
}

#[test]
fn contexts_have_their_own_ids_references_and_settings() {
    let mut r = Single::new();
    r.register("s", &record("Default", &[]));
    assert_eq!(r.register(":.c:A", &record("A", &[])), (1, 1));
    assert_eq!(r.ok("POST /contexts/.c/subjects/B/versions", &referring("B", "A", 1))["id"], 2);
    assert_eq!(r.get("/contexts"), json!([".", ".c"]));
    assert_eq!(r.get("/subjects"), json!([":.c:A", ":.c:B", "s"]));
    assert_eq!(r.get("/subjects?subjectPrefix="), json!(["s"]));
    assert_eq!(r.get("/contexts/c/subjects?subjectPrefix=B"), json!([":.c:B"]));
    for target in ["/contexts/.c/schemas/ids/1", "/schemas/ids/1?subject=:.c:", "/schemas/ids/1?subject=A"] {
        assert_eq!(r.get(target)["schema"], record("A", &[])["schema"], "{target}");
    }
    assert_eq!(r.get("/schemas/ids/1?subject=other")["schema"], record("Default", &[])["schema"]);
    r.ok("PUT /contexts/.c/config", &json!({ "compatibility": "NONE" }));
    assert_eq!(r.get("/config/:.c:A?defaultToGlobal=true")["compatibilityLevel"], "NONE");
    assert_eq!(r.get("/config")["compatibilityLevel"], "BACKWARD");
    r.fails("DELETE /contexts/.c", NONE, 42211);
}

#[test]
fn an_alias_stands_for_its_subject() {
    let mut r = Single::new();
    r.ok("PUT /config/short", &json!({ "alias": "long" }));
    r.register("short", &record("R", &[]));
    assert_eq!(r.get("/subjects"), json!(["long"]));
    assert_eq!(r.get("/subjects/short/versions/latest")["subject"], "long");
}

#[test]
fn contracts_are_stored_inherited_and_merged_with_the_config() {
    let mut r = Single::new();
    r.ok("PUT /config", &json!({ "defaultMetadata": { "properties": { "owner": "nobody", "tier": "1" } } }));
    let rules = json!({ "domainRules": [{ "name": "positive", "kind": "CONDITION", "type": "CEL", "expr": "a > 0" }] });
    let first = with(record("R", &[]), json!({ "metadata": { "properties": { "owner": "ann" } }, "ruleSet": rules }));
    assert_eq!([r.register("s", &first), r.register("s", &first)], [(1, 1); 2]);
    assert_eq!(r.register("s", &record("R", &["a_"])), (2, 2));
    assert_eq!(r.register("s", &json!({ "metadata": { "properties": { "owner": "bob" } } })), (3, 3));
    r.restart();
    let found = r.get("/subjects/s/metadata?key=owner&value=ann");
    assert_eq!((&found["version"], &found["ruleSet"]), (&json!(2), &rules));
    assert_eq!(found["metadata"], json!({ "properties": { "owner": "ann", "tier": "1" } }));
    assert_eq!(r.get("/schemas?latestOnly=true")[0]["schema"], found["schema"]);
}
