//! A backup says what it lacks and never gets worse, and a restore changes only what it selects.

use super::failover::register;
use super::{Side, Transaction, sides, values};
use crate::support::harness::free_port;
use crate::support::http::request;

const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
];

/// Returns the listing of a backup that is incomplete.
fn listed(side: &Side) -> serde_json::Value {
    let ran = side.expect(4, "backup list b -o json", "the backup is incomplete");
    serde_json::from_str::<serde_json::Value>(&ran.out).unwrap()["data"].take()
}

#[test]
fn a_run_that_cannot_see_groups_or_schemas_keeps_them_and_is_not_green() {
    let (source, destination) = sides([&AUTHORIZER, &[]]);
    source.done("topics create t");
    source.fill("t", 0..5);
    register(&source, "t-value", "int");
    ["own", "other"].iter().for_each(|group| source.commit_directly(group, "t", 2));
    source.done("backup create b --schema-registry @R");
    source.done("acls add --deny User:ANONYMOUS --operation all --group other");
    source.commit_directly("own", "t", 4);
    let line = format!("backup create b --timeout 1s --schema-registry http://127.0.0.1:{}", free_port());
    assert!(source.expect(4, &line, "may not describe all groups").err.contains("cannot read the schemas"));
    source.expect(4, "backup list b -o json", r#""complete": false"#);
    source.done("topics create later");
    source.done("backup create b --topic later --no-groups --no-schemas");
    assert!(source.expect(4, "backup verify b", "may not describe all groups").err.contains("cannot read the schemas"));
    source.expect(0, "backup create b --topic later --no-groups", "schemas are not included");
    destination.expect(
        4,
        "backup restore b --no-acls --schema-registry @R --execute",
        "subject t-value gets 1 version",
    );
    assert_eq!(["own", "other"].map(|group| destination.offset(group, "t")), [Some(4), Some(2)]);
    source.done("backup create b --group own --schema-registry @R");
    source.done("backup verify b");
    assert_eq!(source.json("backup list b")["topics"][1]["groups"], serde_json::json!(["other", "own"]));
}

#[test]
fn a_backup_is_incomplete_while_a_transaction_hides_committed_records() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..10);
    let transaction = Transaction::open(&source, "t", &values(10..11));
    source.done("backup create b");
    source.fill("t", 11..20);
    let written_ms = logbus_model::TimestampMs::now().0;

    for line in ["backup create b --timeout 2s", "backup verify b"] {
        source.expect(4, line, "an open transaction holds back");
    }
    destination.expect(4, "backup restore b", "an open transaction holds back");
    assert!(listed(&source)["topics"][0]["complete_as_of_ms"].as_i64().unwrap() < written_ms);
    transaction.end(true);
    source.done("backup create b");
    source.done("backup verify b");
}

#[test]
fn a_recreated_topic_starts_over_in_the_same_backup_which_keeps_the_earlier_ones() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t other");
    source.fill("t", 0..5);
    source.commit_directly("app", "t", 3);
    source.done("backup create b");
    for round in 1..=2 {
        source.recreate("t", 1);
        ["t", "other"].iter().for_each(|topic| source.fill(topic, round * 10..round * 10 + 2));
        source.expect(0, "backup create b", &format!("t-replaced-{round} keeps the earlier one"));
    }
    source.done("backup verify b");
    destination.expect(0, "backup restore b --topic t", "earlier records in t-replaced-2");
    destination.done("backup restore b --execute");
    let restored = ["t-replaced-1", "t-replaced-2", "t", "other"].map(|topic| destination.values(topic, 0));
    assert_eq!(restored, [values(0..5), values(10..12), values(20..22), [values(10..12), values(20..22)].concat()]);
    assert_eq!(["t-replaced-1", "t"].map(|topic| destination.offset("app", topic)), [Some(3), None]);
}

#[test]
fn a_restore_of_some_topics_adds_only_their_schemas_and_changes_no_level() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create pay dead");
    [("hr-value", "int"), ("tmp-value", "long")].iter().for_each(|(name, kind)| register(&source, name, kind));
    source.produce("dead --input-format json", r#"{"value_hex":"000000000102"}"#);
    let set_levels = |level: &str| {
        for path in ["/config", "/config/hr-value"] {
            request(&source.broker, "PUT", path, &format!(r#"{{"compatibility":"{level}"}}"#));
        }
    };
    set_levels("NONE");
    source.done("backup create b --schema-registry @R");
    set_levels("FULL");
    for permanent in [false, true] {
        request(&source.broker, "DELETE", &format!("/subjects/tmp-value?permanent={permanent}"), "");
    }
    source.done("topics delete pay dead --execute");
    for side in [&source, &destination] {
        side.done("backup restore b --topic pay,dead --schema-registry @R --execute");
        assert_eq!(request(&side.broker, "GET", "/subjects", "").json(), serde_json::json!(["hr-value"]));
    }
    for path in ["/config", "/config/hr-value"] {
        assert_eq!(request(&source.broker, "GET", path, "").json()["compatibilityLevel"], "FULL");
    }
}

#[test]
fn a_hidden_topic_is_named_in_every_document_and_can_be_excluded() {
    let (source, destination) = sides([&AUTHORIZER, &[]]);
    source.done("topics create t secret");
    source.commit_directly("app", "t", 0);
    source.done("acls add --deny User:ANONYMOUS --operation all --topic secret");
    for (code, line) in [
        (0, "topics list"),
        (0, "lag"),
        (0, "groups describe app"),
        (0, "report capacity"),
        (4, "backup create b"),
        (4, "copy * * @TO --create-topics --state s"),
        (4, "copy * * @TO --verify --no-groups"),
    ] {
        let ran = source.expect(code, &format!("{line} -o json"), "may not describe all topics");
        let document: serde_json::Value = serde_json::from_str(&ran.out).unwrap();
        assert_eq!(document["shortfalls"][0]["part"], "topics", "{line}");
    }
    source.expect(0, "export", "may not describe all topics");
    source.done("backup create b --exclude secret");
    source.done("copy * * @TO --create-topics --state s --exclude sec*");
    assert!(!destination.done("topics list -o json").contains("shortfalls"));
}

#[test]
fn a_backup_of_records_with_schema_ids_needs_a_registry_or_no_schemas() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create t");
    register(&source, "t-value", "int");
    source.produce("t --input-format json", r#"{"value_hex":"000000000102"}"#);
    // The second run reads no record.
    for line in ["backup create b", "backup create b", "backup verify b"] {
        source.expect(4, line, "the records of t have schema IDs");
    }
    source.done("backup create b --no-schemas");
    source.done("backup verify b");
}

#[test]
fn a_principal_that_cannot_list_acls_notices_when_it_loses_a_name_that_it_has_saved() {
    let (source, _destination) = sides([&AUTHORIZER, &[]]);
    source.done("topics create t secret");
    source.commit_directly("audit", "t", 0);
    let (backup, copy) = ("backup create b --no-acls --no-schemas", "copy * * @TO --create-topics --state s");
    [backup, copy].iter().for_each(|line| drop(source.done(line)));
    source.done("acls add --deny User:ANONYMOUS --operation all --topic secret --group audit");
    source.done("acls add --deny User:ANONYMOUS --operation describe --cluster --yes");
    assert!(source.expect(4, backup, "may not describe all topics").err.contains("may not describe all groups"));
    assert_eq!(listed(&source)["topics"][1]["groups"], serde_json::json!(["audit"]));
    source.expect(4, copy, "may not describe all topics");
}
