//! Records mean the same in the destination.

use super::{Side, sides};
use crate::support::http::{get, request};

fn register(side: &Side, subject: &str, fields: &[&str]) {
    let fields: Vec<String> =
        fields.iter().map(|name| format!(r#"{{"name":"{name}","type":"int","default":0}}"#)).collect();
    let schema = format!(r#"{{"type":"record","name":"Entry","fields":[{}]}}"#, fields.join(","));
    std::fs::write(side.path("schema.avsc"), schema).unwrap();
    side.done(&format!("schemas register {subject} -f schema.avsc --schema-registry @R"));
}

fn decoded(side: &Side, topic: &str) -> String {
    side.run(&format!("consume {topic} --from-beginning --until end -q --schema-registry @R"), "").out
}

const ENTRY: &str = "{\"debit\":100,\"credit\":1}\n";

#[test]
fn a_conflicting_id_is_refused_or_rewritten() {
    let (source, destination) = sides([&[], &[]]);
    register(&source, "t-value", &["debit", "credit"]);
    register(&destination, "other-value", &["credit", "debit"]);
    source.done("topics create t");
    // This key starts like a record with schema ID 1.
    source.produce("t -k = --key-format long --schema-registry @R", &format!("16777216={ENTRY}"));
    source.commit("app", "t", 0);
    source.expect(1, "copy t t @TO --create-topics @SCHEMAS", "ID 1 (version 1 of t-value) belongs to another schema");
    assert_eq!(destination.done("topics list -o name").replace("_schemas\n", ""), "");
    source.expect(1, "copy t blind @TO --create-topics", "the records of t have schema IDs");
    assert!(!destination.done("topics list -o name").contains("blind"));
    source.done("copy t blind @TO --create-topics --no-schemas");
    source.expect(1, "redrive t blind @TO", "the records of t have schema IDs");
    source.expect(5, "copy t blind @TO --verify --no-groups @SCHEMAS", "belongs to another schema");

    let copy = "copy t t @TO --create-topics --group g --translate-offsets=app @SCHEMAS --rewrite-schema-ids";
    source.done(copy);
    source.done(copy);
    assert_eq!(decoded(&destination, "t"), ENTRY);
    assert_eq!(destination.done("consume t --from-beginning --until end -q --key-format long -f {key}"), "16777216\n");
    source.done(&format!("{copy} --verify"));
}

#[test]
fn a_standby_imports_a_schema_before_its_first_record() {
    let (source, destination) = sides([&[], &[]]);
    register(&source, "unrelated-value", &["x"]);
    register(&source, "t-value", &["debit"]);
    source.done("topics create t");
    source.produce("t --schema-registry @R", "{\"debit\":1}\n");
    let standby = source.spawn("copy t t @TO --create-topics --follow @SCHEMAS");
    standby.wait(|| decoded(&destination, "t") == "{\"debit\":1}\n");
    register(&source, "t-value", &["debit", "credit"]);
    source.produce("t --schema-registry @R", ENTRY);
    standby.wait(|| destination.values("t", 0).len() > 1 && decoded(&destination, "t").ends_with(ENTRY));
    assert_eq!(destination.done("schemas list -o name --schema-registry @R"), "t-value\n");
}

#[test]
fn a_backup_keeps_the_schemas_of_the_records_that_it_keeps() {
    let (source, destination) = sides([&[], &[]]);
    register(&source, "t-value", &["debit", "credit"]);
    source.done("topics create t kept");
    source.produce("t --schema-registry @R", ENTRY);
    source.done("backup create b --schema-registry @R");
    source.done("topics delete t --yes");
    source.done("schemas delete t-value --yes --schema-registry @R");
    source.done("schemas delete t-value --permanent --yes --schema-registry @R");
    register(&source, "t-value", &["other"]);
    source.done("backup create b --schema-registry @R");
    destination.done("backup restore b --execute --schema-registry @R");
    assert_eq!(decoded(&destination, "t"), ENTRY);
    source.expect(0, "backup verify b", "");
}

#[test]
fn a_schema_of_another_subject_is_found_by_the_guid_in_a_header() {
    for options in ["", " --rewrite-schema-ids"] {
        let (source, destination) = sides([&[], &[]]);
        register(&source, "other-value", &["debit", "credit"]);
        let guid =
            get(&source.broker, "/subjects/other-value/versions/1").json()["guid"].as_str().unwrap().replace('-', "");
        source.done("topics create t");
        let header = format!(r#"{{"name":"__value_schema_id","value_hex":"01{guid}"}}"#);
        source.produce("t --input-format json", &format!(r#"{{"value_hex":"c80102","headers":[{header}]}}"#));
        source.done(&format!("copy t t @TO --create-topics @SCHEMAS{options}"));
        assert_eq!(decoded(&destination, "t"), ENTRY);
    }
}

#[test]
fn an_id_is_looked_up_in_its_own_context() {
    for options in ["", " --rewrite-schema-ids"] {
        let (source, destination) = sides([&[], &[]]);
        register(&source, "a-value", &["credit", "debit"]);
        register(&source, ":.eu:b-value", &["debit", "credit"]);
        if !options.is_empty() {
            register(&destination, "other-value", &["x"]);
        }
        source.done("topics create a b");
        source.fill("b", 0..1);
        source.produce("a --input-format json", r#"{"value_hex":"000000000102c801"}"#);
        source.produce("b --input-format json", r#"{"value_hex":"0000000001c80102"}"#);
        source.done(&format!("copy * * @TO --create-topics @SCHEMAS{options}"));
        assert_eq!(
            ["a", "b"].map(|topic| decoded(&destination, topic)),
            ["a", "b"].map(|topic| decoded(&source, topic))
        );
        assert!(decoded(&destination, "b").ends_with(ENTRY));
        source.expect(1, "copy b blind @TO --create-topics", "the records of b have schema IDs");
    }
}

#[test]
fn a_record_is_not_copied_if_only_a_referenced_schema_differs() {
    let (source, destination) = sides([&[], &[]]);
    for (side, fields) in [(&source, ["debit", "credit"]), (&destination, ["credit", "debit"])] {
        register(side, "entry", &fields);
        let schema = r#"{"type":"record","name":"Outer","fields":[{"name":"entry","type":"Entry"}]}"#;
        let body =
            serde_json::json!({"schema": schema, "references": [{"name": "Entry", "subject": "entry", "version": 1}]});
        assert_eq!(request(&side.broker, "POST", "/subjects/t-value/versions", &body.to_string()).json()["id"], 2);
    }
    source.done("topics create t");
    source.produce("t --input-format json", r#"{"value_hex":"0000000002c80102"}"#);
    source.expect(1, "copy * * @TO --create-topics @SCHEMAS", "belongs to another schema");
    assert_eq!(decoded(&destination, "t"), "");
}
