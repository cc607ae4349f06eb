//! The records of `_schemas`: what this registry writes, and what it takes over.

use serde_json::{Value, json};

use super::{Single, record, with};

fn key(subject: &str, version: i32) -> String {
    format!(r#"{{"keytype":"SCHEMA","subject":"{subject}","version":{version},"magic":1}}"#)
}

fn value(subject: &str, version: i32, id: i32, schema: &str) -> String {
    json!({ "subject": subject, "version": version, "id": id, "schema": schema, "deleted": false }).to_string()
}

fn written(registry: &Single) -> Vec<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let records = registry.log.records();
    records.map(|(_, key, value)| format!("{} {}", text(key), value.as_deref().map_or("null".into(), text))).collect()
}

#[test]
fn writes_confluents_format_with_a_checkpoint_after_each_request() {
    let mut r = Single::new();
    r.ok("PUT /config", &json!({ "compatibility": "full" }));
    r.register(":.c:s", &json!({ "schema": r#"{"type": "int"}"# }));
    r.delete("/subjects/:.c:s");
    r.delete("/subjects/:.c:s?permanent=true");
    assert_eq!(
        written(&r),
        [
            r#"{"keytype":"CONFIG","magic":0} {"compatibilityLevel":"FULL"}"#,
            r#"{"keytype":"NOOP", "magic":0} {"highestIds":{}}"#,
            r#"{"keytype":"CONTEXT","tenant":"default","context":".c","magic":0} {"tenant":"default","context":".c"}"#,
            r#"{"keytype":"SCHEMA","subject":":.c:s","version":1,"magic":1} {"subject":":.c:s","version":1,"id":1,"schema":"\"int\"","deleted":false}"#,
            r#"{"keytype":"NOOP", "magic":0} {"highestIds":{}}"#,
            r#"{"keytype":"DELETE_SUBJECT","subject":":.c:s","magic":0} {"subject":":.c:s","version":1}"#,
            r#"{"keytype":"NOOP", "magic":0} {"highestIds":{}}"#,
            r#"{"keytype":"SCHEMA","subject":":.c:s","version":1,"magic":1} null"#,
            r#"{"keytype":"NOOP", "magic":0} {"highestIds":{".c":1}}"#,
        ]
    );
}

#[test]
fn the_highest_id_survives_hard_deletes_compaction_and_other_registries_no_ops() {
    let mut r = Single::new();
    r.register("s", &record("A", &[]));
    r.delete("/subjects/s");
    r.delete("/subjects/s?permanent=true");
    r.register(":.other:s", &record("A", &[]));
    r.log.push(r#"{"keytype":"NOOP","magic":0}"#, None);
    r.restart();
    assert_eq!(r.register("s", &record("B", &[])), (2, 1));
}

#[test]
fn an_idle_node_notices_a_tombstone_that_compaction_removed() {
    let mut r = Single::new();
    r.log.push(&key("s", 1), Some(&value("s", 1, 1, r#""int""#)));
    assert_eq!(r.get("/subjects"), json!(["s"]));
    r.log.push(&key("s", 1), None);
    r.log.compact(i64::MAX);
    assert_eq!(r.get("/subjects"), json!([]));
}

#[test]
fn a_replica_notices_that_the_end_of_the_log_was_replaced() {
    let mut r = Single::new();
    let mut other = Single::new();
    r.register("s", &record("A", &[]));
    other.register("s", &record("B", &[]));
    let replica = &r.node.replica;
    assert!(replica.is_continued_by(&r.log.fetch(replica.position - 1)));
    assert!(!replica.is_continued_by(&other.log.fetch(replica.position - 1)));
}

#[test]
fn a_taken_over_schema_keeps_its_text_and_is_recognized() {
    let mut r = Single::new();
    let text = r#"{"fields": [], "name": "R", "type": "record"}"#;
    r.log.push(&key("s", 4), Some(&value("s", 4, 70, text)));
    assert_eq!(r.register("s", &record("R", &[])), (70, 4));
    assert_eq!(r.ok("POST /subjects/s", &record("R", &[]))["schema"], text);
    assert_eq!(r.register("t", &json!({ "schema": text })), (70, 1));
    r.delete("/subjects/s");
    assert_eq!(r.register("s", &record("R", &[])), (70, 5));
    r.restart();
    assert_eq!(r.get("/subjects/s/versions/5")["schema"], text);
    assert_eq!(r.register("s", &record("R", &["a_"])), (71, 6));
}

#[test]
fn deletes_keep_unknown_fields_and_remove_every_encoding_of_a_key() {
    let mut r = Single::new();
    let stored = with(serde_json::from_str(&value("s", 1, 1, r#""int""#)).unwrap(), json!({ "future": [1] }));
    r.log.push(
        r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1,"seq":0,"node":2}"#,
        Some(&stored.to_string()),
    );
    r.log.push(r#"{"subject":"s","version":1,"magic":1,"keytype":"SCHEMA"}"#, Some(&stored.to_string()));
    r.log.push(r#"{"subject":null,"magic":0,"keytype":"CONFIG"}"#, Some(r#"{"compatibilityLevel":"NONE"}"#));
    assert_eq!(r.get("/config"), json!({ "compatibilityLevel": "NONE" }));
    r.delete("/subjects/s/versions/1");
    assert!(written(&r)[3].ends_with(r#""deleted":true,"future":[1]}"#));
    r.delete("/subjects/s/versions/1?permanent=true");
    r.delete("/config");
    r.restart();
    assert_eq!(written(&r), [r#"{"keytype":"NOOP", "magic":0} {"highestIds":{".":1}}"#]);
}

#[test]
fn skipped_records_keep_their_ids_reserved() {
    let cases = [
        (key("s", 1), r#"{"subject":"s","version":1, "id": 9, "schema":"\"in"#.to_owned(), 2),
        (key("s", 1), r#"{"id":9,"schema":"<a/>","schemaType":"XML"}"#.to_owned(), 2),
        ("not json".to_owned(), value("s", 1, 9, r#"{"id":500}"#), 1),
        (r#"{"keytype":"SCHEMA","subject":"s","version":1,"magic":1,"seq":7}"#.to_owned(), value("s", 1, 9, "1"), 1),
    ];
    for (key, value, next_version) in cases {
        let mut r = Single::new();
        r.log.push(&key, Some(&value));
        assert_eq!(r.get("/subjects?deleted=true"), json!([]), "{value}");
        assert_eq!(r.register("s", &record("R", &[])), (10, next_version), "{value}");
    }
}

#[test]
fn a_record_cannot_give_a_known_id_to_another_schema() {
    let mut r = Single::new();
    r.log.push(&key("s", 1), Some(&value("s", 1, 1, r#""int""#)));
    r.log.push(&key("t", 1), Some(&value("t", 1, 1, r#""long""#)));
    assert_eq!(r.get("/subjects"), json!(["s"]));
    assert_eq!(r.get("/schemas/ids/1")["schema"], r#""int""#);
}

#[test]
fn applies_subject_deletes_and_clears_of_other_registries() {
    let mut r = Single::new();
    for (subject, version) in [("s", 1), ("s", 2), ("t", 1)] {
        r.log.push(&key(subject, version), Some(&value(subject, version, version, &format!("{version}"))));
    }
    r.log.push(r#"{"keytype":"DELETE_SUBJECT","subject":"s","magic":0}"#, Some(r#"{"subject":"s","version":1}"#));
    r.log.push(r#"{"keytype":"DELETE_SUBJECT","subject":"t","magic":0,"seq":4}"#, Some(r#"{"subject":"t"}"#));
    r.log.push(r#"{"keytype":"CLEAR_SUBJECT","subject":"s","magic":0}"#, Some(r#"{"subject":"s"}"#));
    assert_eq!(r.get("/subjects/s/versions?deleted=true"), json!([2]));
    assert_eq!(r.get("/subjects?deletedOnly=true"), json!(["t"]));
    assert!(r.fails("POST /subjects/s/versions", &record("R", &[]), 409).contains("version 2 cannot be parsed"));
}

#[test]
fn ids_do_not_wrap_around() {
    let mut r = Single::new();
    r.log.push(&key("s", i32::MAX), Some(&value("s", i32::MAX, i32::MAX, r#""int""#)));
    assert!(r.fails("POST /subjects/t/versions", &record("R", &[]), 50001).contains("no schema ids left"));
    assert!(r.fails("POST /subjects/s/versions", &record("R", &[]), 50001).contains("no version numbers left"));
    r.fails("GET /subjects/t/versions", &Value::Null, 40401);
}
