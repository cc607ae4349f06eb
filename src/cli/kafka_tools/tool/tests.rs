//! The results and exit codes that the tools report.

use logbus_kafka_common::grammar::usage::Stop;
use logbus_kafka_common::report::*;
use serde_json::{Value, json};

const JSON: Mode = Mode { json: true, strict: true };

fn after(tool: &str, work: impl FnOnce()) {
    begin(crate::find(tool).unwrap().reporter(), JSON);
    work();
}

fn strict_code(code: u8, stop: Option<Stop>) -> u8 {
    exit_code(code, stop.as_ref())
}

#[test]
fn reports_failures_that_kafka_tools_ignore() {
    after("kafka-consumer-groups", || missing("Consumer group 'g' does not exist."));
    assert_eq!(strict_code(0, None), 1);
    after("kafka-consumer-groups", || {
        row("described-groups", || json!({"group": "a"}));
        missing("Consumer group 'g' does not exist.");
    });
    assert_eq!(strict_code(0, None), 4);
    after("kafka-topics", || {
        unreachable();
        record_error("T", "Timed out");
    });
    assert_eq!(strict_code(1, Some(Stop::Exit(1))), 3);
    after("kafka-reassign-partitions", || condition_failed("t-0 still moves"));
    assert_eq!(strict_code(0, None), 5);
    after("kafka-replica-verification", || condition_failed("replicas of t-0 differ"));
    assert_eq!(strict_code(1, Some(Stop::Exit(1))), 5);
}

#[test]
fn signal_is_not_a_failure_but_earlier_errors_are() {
    after("kafka-verifiable-producer", count_success);
    assert_eq!(strict_code(TERMINATED, Some(Stop::Exit(TERMINATED))), 0);
    after("kafka-verifiable-producer", || {
        count_success();
        missing("a record was refused");
    });
    assert_eq!(strict_code(INTERRUPTED, Some(Stop::Exit(INTERRUPTED))), 4);
}

#[test]
fn distinguishes_usage_errors_from_other_failures() {
    after("kafka-topics", || ());
    assert_eq!(strict_code(1, Some(Stop::Usage("two actions".into()))), 2);
    after("kafka-topics", || ());
    assert_eq!(strict_code(1, Some(Stop::Failure("--bootstrap-server must be specified".into()))), 2);
    after("kafka-storage", || ());
    assert_eq!(strict_code(1, Some(Stop::Failure("/x is formatted already".into()))), 1);
    after("kafka-topics", started);
    assert_eq!(strict_code(1, Some(Stop::Failure("no".into()))), 1);
    after("kafka-topics", help_shown);
    assert_eq!(strict_code(1, Some(Stop::Usage("about".into()))), 0);
}

#[test]
fn prints_one_document_and_one_error_object() {
    after("kafka-topics", || {
        action_done("create", "topic", "a");
        refused("create", "topic", "b", "it exists");
    });
    let printed = json_output(1, Some(&Stop::Exit(1)), "Created topic a.\n", "");
    assert_eq!(
        printed.document,
        Some(json!({"schema": 1, "kind": "actions", "data": [
            {"action": "create", "resource": "topic", "name": "a", "done": true},
            {"action": "create", "resource": "topic", "name": "b", "done": false, "error": "it exists"},
        ]}))
    );
    let error = printed.error.unwrap();
    assert_eq!((&error["kind"], &error["data"]["exit"]), (&json!("error"), &json!(4)));
    assert_eq!(error["data"]["message"], "b: it exists");
}

#[test]
fn falls_back_to_text_lines_when_nothing_is_reported() {
    after("zookeeper-shell", || ());
    let printed = json_output(0, None, "Connecting\n[a, b]\n", "");
    assert_eq!(printed.document, Some(json!({"schema": 1, "kind": "text", "data": ["Connecting", "[a, b]"]})));
    assert_eq!(printed.error, None);
}

#[test]
fn records_nothing_in_default_mode() {
    begin(crate::find("kafka-topics").unwrap().reporter(), Mode::default());
    row("topics", || -> Value { unreachable!("rows must not be built in default mode") });
    missing("x");
    assert_eq!((exit_code(0, None), is_json()), (0, false));
}
