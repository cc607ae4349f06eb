//! Schemas that another registry has accepted, and the rules that apply only to new ones.

use serde_json::{Value, json};

use super::{Single, record, with};
use logbus_schema::{JsonStyle, Schema, SchemaType};

fn inherit(registry: &mut Single, subject: &str, id: i32, body: &Value) {
    let key = json!({ "keytype": "SCHEMA", "subject": subject, "version": 1, "magic": 1 });
    let value = with(body.clone(), json!({ "subject": subject, "version": 1, "id": id }));
    registry.log.push(&key.to_string(), Some(&value.to_string()));
}

fn proto(text: &str) -> Value {
    json!({ "schemaType": "PROTOBUF", "schema": format!("syntax = \"proto3\"; {text}") })
}

fn with_field(field: Value) -> Value {
    json!({ "schema": json!({ "type": "record", "name": "R", "fields": [field] }).to_string() })
}

fn referring(body: Value, name: &str) -> Value {
    with(body, json!({ "references": [{ "name": name, "subject": "s", "version": 1 }] }))
}

#[test]
fn an_avro_schema_with_references_is_found_when_it_is_written_out() {
    let mut r = Single::new();
    r.register("s", &record("shop.Addr", &["zip"]));
    r.register("o", &referring(with_field(json!({ "name": "to", "type": "shop.Addr", "b": 1, "a": 2 })), "shop.Addr"));
    let inlined = |field| {
        let address: Value = serde_json::from_str(record("shop.Addr", &[field])["schema"].as_str().unwrap()).unwrap();
        with_field(json!({ "name": "to", "type": address, "b": 1, "a": 2 }))
    };
    for line in ["POST /subjects/o", "POST /subjects/o?normalize=true", "POST /subjects/o/versions"] {
        assert_eq!(r.ok(line, &inlined("zip"))["id"], 2, "{line}");
    }
    r.fails("POST /subjects/o", &inlined("city"), 40403);
}

#[test]
fn an_inherited_schema_is_usable_although_it_would_be_refused_as_a_new_one() {
    let fixed = proto("message A { int32 a = 1; }");
    for (body, corrected, payload, decoded) in [
        (proto("message A { int32 a = 1 [(pii) = true]; }"), &fixed, &[8, 1][..], r#"{"a":1}"#),
        (proto("option x = 1; message A { option (o) = {a: 1}; int32 a = 1; }"), &fixed, &[8, 1], r#"{"a":1}"#),
        (proto("import \"gone.proto\"; message A { int32 a = 1; }"), &fixed, &[8, 1], r#"{"a":1}"#),
        (
            proto("message A { int32 user_id = 1; int32 userId = 2; }"),
            &fixed,
            &[8, 1, 16, 2],
            r#"{"user_id":1,"userId":2}"#,
        ),
        (record("A", &["first-name"]), &record("A", &[]), &[2], r#"{"first-name":1}"#),
    ] {
        let mut r = Single::new();
        r.fails("POST /subjects/s/versions", &body, 42201);
        inherit(&mut r, "s", 7, &body);
        let text = body["schema"].as_str().unwrap();
        let reformatted = with(body.clone(), json!({ "schema": text.replace('{', "{\n") }));
        assert_eq!(r.ok("POST /subjects/s", &reformatted)["schema"], text);
        assert_eq!((r.register("s", &body), r.register("t", &body)), ((7, 1), (7, 1)));
        r.get("/schemas/ids/7?format=serialized");
        assert_eq!(r.register("s", corrected), (8, 2), "{text}");

        let (kind, user) = match body.get("schemaType") {
            Some(_) => (SchemaType::Protobuf, proto("import \"A\"; message B { A a = 1; }")),
            None => (SchemaType::Avro, with_field(json!({ "name": "a", "type": "A" }))),
        };
        assert_eq!(r.register("u", &referring(user, "A")), (9, 1));
        let schema = Schema::parse_stored(kind, text, &[]).unwrap();
        let mut json = Vec::new();
        schema.decode(payload, &[0], JsonStyle::Readable, &mut json).unwrap();
        assert_eq!(String::from_utf8(json).unwrap(), decoded);
    }
}

#[test]
fn the_descriptor_of_an_inherited_schema_keeps_its_names_and_defined_options() {
    let mut r = Single::new();
    let text = r#"message A { int32 a_b = 1 [(pii) = true, (confluent.field_meta).doc = "kept"]; int32 aB = 2; }"#;
    inherit(&mut r, "s", 1, &proto(text));
    let bytes =
        logbus_model::base64_decode(r.get("/schemas/ids/1?format=serialized")["schema"].as_str().unwrap()).unwrap();
    let descriptor = String::from_utf8_lossy(&bytes);
    assert!(descriptor.contains("kept") && descriptor.contains("\n\x02aB"), "{descriptor:?}");
    r.fails("POST /subjects/s", &proto(&text.replace("true", "false")), 42201);
}

#[test]
fn a_text_that_cannot_be_parsed_is_imported_and_matches_itself() {
    let mut r = Single::new();
    let body = json!({ "schemaType": "PROTOBUF", "schema": "edition = \"2023\"; message A {}" });
    r.ok("PUT /mode/t", &json!({ "mode": "IMPORT" }));
    r.register("t", &with(body.clone(), json!({ "id": 7 })));
    r.delete("/mode/t");
    assert_eq!(r.ok("POST /subjects/t?normalize=true", &body)["schema"], body["schema"]);
    assert_eq!(r.register("t", &body), (7, 1));
    let dangling = referring(with_field(json!({ "name": "a", "type": "A" })), "A");
    inherit(&mut r, "u", 8, &dangling);
    assert_eq!(r.register("u", &dangling), (8, 1));
}

#[test]
fn two_spellings_of_a_schema_share_an_id() {
    let json_schema = |text| json!({ "schemaType": "JSON", "schema": text });
    for (first, second) in [
        (record("R", &[]), json!({ "schema": r#"{"fields":[],"name":"R","type":"record"}"# })),
        (json_schema(r#"{"type":"string","title":"a"}"#), json_schema(r#"{"title":"a","type":"string"}"#)),
        (proto("message A {}"), proto("\nmessage A {\n}\n")),
    ] {
        let mut r = Single::new();
        inherit(&mut r, "s", 1, &first);
        inherit(&mut r, "t", 1, &second);
        assert_eq!(r.get("/subjects/t/versions/1")["schema"], second["schema"]);
        r.ok("PUT /mode/u", &json!({ "mode": "IMPORT" }));
        assert_eq!(r.register("u", &with(second, json!({ "id": 1 }))), (1, 1));
    }
}

#[test]
fn an_unusable_default_is_refused_only_in_a_new_schema() {
    let mut r = Single::new();
    r.register("s", &record("R", &[]));
    let body = with_field(json!({ "name": "b", "type": "string", "default": null }));
    for line in ["POST /subjects/s/versions", "POST /compatibility/subjects/s/versions/latest"] {
        assert!(r.fails(line, &body, 42201).contains("invalid default for field b"));
    }
    r.ok("PUT /config", &json!({ "validateNewSchemas": false }));
    assert_eq!(r.register("s", &body), (2, 2));
    r.delete("/config");
    assert_eq!((r.register("s", &body), r.register("t", &body)), ((2, 2), (2, 1)));
    assert_eq!(r.ok("POST /subjects/s?normalize=true", &body)["id"], 2);
}

#[test]
fn validate_fields_protects_reserved_names() {
    let mut r = Single::new();
    let reserving =
        |names| with(record("R", &[]), json!({ "metadata": { "properties": { "confluent:reserved": names } } }));
    r.ok("PUT /config", &json!({ "validateFields": true, "compatibility": "NONE" }));
    r.register("s", &reserving("a_, b_"));
    assert!(r.fails("POST /subjects/s/versions", &record("R", &["b_"]), 409).contains("field b_ is listed"));
    assert!(r.fails("POST /subjects/s/versions", &reserving("a_"), 409).contains("version 1 reserves b_"));
    r.delete("/config");
    assert_eq!(r.register("s", &record("R", &["b_"])), (2, 2));
}
