//! The audit log: which principal did which operation on which resource, and whether it was allowed.

use std::collections::BTreeSet;

use logbus_wire::messages::delete_groups::DeleteGroupsRequest;
use serde_json::{Value, json};

use super::logins::raw_connection::RawConnection;
use super::secured_node::{ADMIN, ALICE, SecuredNode};
use crate::support::harness::{command_result, logbus, run_with_stdin};

#[test]
fn the_audit_log_records_principal_operation_and_outcome() {
    let node = SecuredNode::start(&["logbus.audit.events=denied,allowed,changes,logins"], &[]);
    let done = |user, words: &str, input: &str| {
        let ran = node.run_as(user, words, input);
        assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    };
    done(ADMIN, "topics create orders --partitions 2 --config retention.ms=1000", "");
    done(ADMIN, "acls add --topic orders --allow User:alice --operation write", "");
    done(ADMIN, "acls add --topic orders --deny User:alice --operation read", "");
    (0..3).for_each(|_| done(ALICE, "produce orders", "one\n"));
    for words in ["consume orders --from-beginning -n 1", "topics delete orders --yes"] {
        assert_ne!(node.run_as(ALICE, words, "").code, 0, "{words}");
    }
    assert_ne!(node.run_as(("alice", "guess"), "topics list", "").code, 0);
    assert_ne!(node.run_as(("hunter2", "guess"), "topics list", "").code, 0);

    let created = &node.wait_for_events(&[("event", "change"), ("api", "CreateTopics")])[0];
    let changes = json!({"partitions": 2, "replication_factor": 1, "configs": {"retention.ms": "1000"}});
    assert_eq!((&created["principal"], &created["outcome"]), (&json!("User:admin"), &json!("done")));
    assert_eq!(
        (&created["resource_type"], &created["resource_name"], &created["changes"]),
        (&json!("TOPIC"), &json!("orders"), &changes)
    );
    assert_eq!((&created["host"], &created["listener"]), (&json!("127.0.0.1"), &json!("SASL_PLAINTEXT")));
    assert!(created["client_id"].is_string(), "{created}");
    let entries = node.wait_for_events(&[("event", "change"), ("api", "CreateAcls")]);
    assert_eq!(entries[0]["changes"]["entry"]["principal"], "User:alice");

    // Writes from three connections of the same principal produce one event.
    let wrote = node.wait_for_events(&[("outcome", "allowed"), ("operation", "WRITE"), ("resource_name", "orders")]);
    assert_eq!(wrote.len(), 1, "{wrote:?}");
    assert_eq!((&wrote[0]["principal"], &wrote[0]["api"]), (&json!("User:alice"), &json!("Produce")));
    assert_eq!(wrote[0]["entry"]["permission"], "ALLOW");

    let read = &node.wait_for_events(&[("outcome", "denied"), ("operation", "READ"), ("resource_name", "orders")])[0];
    assert_eq!((&read["principal"], &read["entry"]["permission"]), (&json!("User:alice"), &json!("DENY")));
    let deleted = &node.wait_for_events(&[("outcome", "denied"), ("api", "DeleteTopics")])[0];
    assert_eq!((&deleted["operation"], &deleted["entry"]), (&json!("DELETE"), &Value::Null));
    assert_eq!(deleted["reason"], "no ACL allows it");

    let logins = node.wait_for_events(&[("event", "login"), ("outcome", "denied"), ("mechanism", "PLAIN")]);
    let users: BTreeSet<String> = logins.iter().map(|login| login["principal"].to_string()).collect();
    // An unknown user name is not recorded, because it may be a password typed in the wrong field.
    assert_eq!(users, BTreeSet::from(["null".to_owned(), "\"User:alice\"".to_owned()]));
    assert!(
        !node.wait_for_events(&[("event", "login"), ("outcome", "allowed"), ("principal", "User:alice")]).is_empty()
    );

    let text = std::fs::read_to_string(node.path("audit.json")).unwrap();
    assert!(!text.contains("hunter2") && !text.contains("guess") && !text.contains("-secret"), "{text}");
    let shapes: BTreeSet<Vec<String>> =
        node.audit_events().iter().map(|line| line.as_object().unwrap().keys().cloned().collect()).collect();
    assert_eq!(shapes.len(), 1, "{shapes:?}");
}

#[test]
fn repeated_denials_are_rate_limited_and_the_rest_are_counted() {
    let mut node = SecuredNode::start(&["logbus.audit.lines.per.minute=5"], &[]);
    let mut alice = RawConnection::connect(node.sasl);
    assert_eq!(alice.plain(ALICE.0, ALICE.1).error_code, 0);
    let request = DeleteGroupsRequest { groups_names: vec!["billing".to_owned()] };
    for _ in 0..50 {
        assert_eq!(alice.send(&request, 2).unwrap().results[0].error_code, 30);
    }
    node.stop();
    let events = node.audit_events();
    let with_outcome = |outcome: &str| {
        let is_match = |line: &&Value| line["event"] == "access" && line["outcome"] == outcome;
        events.iter().filter(is_match).cloned().collect::<Vec<_>>()
    };
    let (written, counted) = (with_outcome("denied"), with_outcome("left-out"));
    let left_out: u64 = counted.iter().filter_map(|line| line["left_out"].as_u64()).sum();
    // The limit may have been reset by the start of a new minute.
    assert!((5..50).contains(&written.len()) && written.len() as u64 + left_out == 50, "{events:#?}");
}

#[test]
fn an_auto_created_topic_is_audited() {
    let node = SecuredNode::start(&[], &[]);
    // Kafka's tool takes the same connection options, except for `-b`.
    let native = node.as_user(ADMIN, "--topic fresh");
    let mut producer = logbus(["kafka-console-producer"]);
    producer.args(native.get_args().map(|word| if word == "-b" { "--bootstrap-server".as_ref() } else { word }));
    assert_eq!(run_with_stdin(&mut producer, "value\n").code, 0);

    let created = &node.wait_for_events(&[("event", "change"), ("resource_name", "fresh")])[0];
    let fields = ["principal", "api", "operation", "outcome"].map(|field| created[field].as_str().unwrap());
    assert_eq!(fields, ["User:admin", "Metadata", "CREATE", "done"]);
}

#[test]
fn without_an_audit_file_denials_go_to_the_broker_log() {
    let node = SecuredNode::start(&["logbus.audit.file="], &[]);
    assert_ne!(node.run_as(ALICE, "topics create mine", "").code, 0);
    let expected = "denied: create on topic mine: the resource has no ACLs";
    assert!(crate::support::harness::wait_until(|| node.log().contains(expected)), "{}", node.log());
    assert!(node.log().contains("principal=User:alice"));
}

#[test]
fn an_unwritable_audit_file_fails_startup_and_names_the_setting() {
    let home = tempfile::tempdir().unwrap();
    let mut broker = logbus(["broker", "--listener", "127.0.0.1:0", "--admin-listener", "none", "--data-dir"]);
    broker.arg(home.path().join("data")).args(["--override", "logbus.audit.file=/nowhere/audit.json"]);
    let refused = command_result(broker.output().unwrap());
    assert_ne!(refused.code, 0);
    assert!(refused.err.contains("cannot write to logbus.audit.file=/nowhere/audit.json"), "{}", refused.err);
}
