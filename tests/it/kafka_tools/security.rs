//! ACL and transaction commands, run against an Apache Kafka with an authorizer and a transaction coordinator.

use serde_json::Value;

use crate::support::apache_kafka::{ApacheKafka, java};
use crate::support::harness::{CommandResult, command_result, logbus, run_with_stdin};

const AUTHORIZER: &[&str] =
    &["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"];

fn kafka(test: &str) -> Option<ApacheKafka> {
    ApacheKafka::start_in(test, tempfile::tempdir().unwrap(), AUTHORIZER)
}

fn run(kafka: &ApacheKafka, command_line: &str) -> CommandResult {
    let args: Vec<&str> = command_line.split(' ').collect();
    command_result(logbus(args).env("LOGBUS_BOOTSTRAP_SERVER", kafka.bootstrap()).output().unwrap())
}

fn run_ok(kafka: &ApacheKafka, command_line: &str) -> String {
    let result = run(kafka, command_line);
    assert_eq!(result.code, 0, "{command_line}\n{}{}", result.out, result.err);
    result.out
}

fn json(kafka: &ApacheKafka, command_line: &str) -> Value {
    let document: Value = serde_json::from_str(&run_ok(kafka, &format!("{command_line} -o json"))).unwrap();
    assert_eq!(document["schema"], 1);
    document["data"].clone()
}

#[test]
fn native_and_kafka_named_tools_add_list_and_remove_acls() {
    let Some(kafka) = kafka("native_and_kafka_named_tools_add_list_and_remove_acls") else { return };
    assert_eq!(
        run_ok(&kafka, "acls add --topic clicks --allow User:alice --operation read --dry-run"),
        "would add allow User:alice Read on topic clicks\nNothing was changed: leave out --dry-run to add.\n"
    );
    assert_eq!(run_ok(&kafka, "acls list -o name"), "");
    assert_eq!(
        run_ok(&kafka, "acls add --topic clicks --allow User:alice --operation read,describe"),
        "added allow User:alice Read on topic clicks\nadded allow User:alice Describe on topic clicks\n"
    );
    run_ok(&kafka, "acls add --topic clicks --producer --allow User:bob");
    run_ok(&kafka, "acls add --topic cl --prefixed --deny User:eve --host 10.0.0.1");
    let listed = json(&kafka, "acls list --topic clicks");
    assert_eq!(listed.as_array().unwrap().len(), 5);
    let applying = json(&kafka, "acls list --topic clicks --applying --principal User:eve");
    assert_eq!(applying[0]["resource_name"], "cl");
    assert_eq!(applying[0]["permission"], "DENY");

    let server = format!("--bootstrap-server {}", kafka.bootstrap());
    assert_eq!(
        run_ok(&kafka, &format!("kafka-acls {server} --list --topic clicks --principal User:alice")),
        "ACLs for principal `User:alice`\n\
         Current ACLs for resource `ResourcePattern(resourceType=TOPIC, name=clicks, patternType=LITERAL)`:\n\
         \t(principal=User:alice, host=*, operation=READ, permissionType=ALLOW)\n\
         \t(principal=User:alice, host=*, operation=DESCRIBE, permissionType=ALLOW)\n\n"
    );
    // The prompt reads standard input, and anything other than y means no.
    let remove_with_input = |answer: &str| {
        let command_line =
            format!("kafka-acls {server} --remove --topic clicks --allow-principal User:alice --operation read");
        let prompted = run_with_stdin(&mut logbus(command_line.split(' ')), answer);
        assert_eq!(prompted.code, i32::from(answer.is_empty()), "{}{}", prompted.out, prompted.err);
        assert!(
            prompted.out.starts_with("Are you sure you want to remove ACLs: \n \t(principal=User:alice,"),
            "{}",
            prompted.out
        );
        json(&kafka, "acls list --topic clicks").as_array().unwrap().len()
    };
    assert_eq!((remove_with_input("n\n"), remove_with_input(""), remove_with_input("Y\n")), (5, 5, 4));

    let shown = run_ok(&kafka, "acls remove --topic clicks --principal User:bob");
    assert!(shown.ends_with("Nothing was changed: add --execute to remove.\n"), "{shown}");
    assert_eq!(run_ok(&kafka, "acls remove --topic clicks --principal User:bob --yes").lines().count(), 3);
    assert_eq!(json(&kafka, "acls list --topic clicks").as_array().unwrap().len(), 1);
    let wrong = run(&kafka, "acls add --topic clicks --allow User:alice --operation idempotent-write");
    assert_eq!(
        (wrong.code, wrong.err.starts_with("error: a topic does not support the operation idempotent-write")),
        (2, true)
    );
}

/// Runs `plan`, `apply` and `export` on the ACL section of a manifest.
#[test]
fn manifest_acls_are_applied_once_exported_unchanged_and_deleted_only_by_prune() {
    let Some(kafka) = kafka("manifest_acls") else { return };
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(dir.path().join(name), text).unwrap();
        dir.path().join(name).display().to_string()
    };
    run_ok(&kafka, "acls add --topic others --allow User:zoe --operation read");
    let file = write(
        "cluster.yaml",
        "acls:\n  User:alice:\n    - {allow: consume, topic: clicks, group: billing}\n    \
         - {allow: write, topic: team.*, host: 10.0.0.1}\n  User:eve: [{deny: all, cluster: true}]\n",
    );
    let plan = run(&kafka, &format!("plan -f {file}"));
    assert!(plan.code == 5 && plan.out.ends_with("5 to create, 0 to change, 0 to delete\n"), "{}", plan.out);
    assert!(run_ok(&kafka, &format!("apply -f {file}")).ends_with("applied 5 of 5 changes\n"));
    assert_eq!(run_ok(&kafka, &format!("apply -f {file}")), "No changes are needed.\n");
    assert_eq!(
        run_ok(&kafka, "export --only acls").split_once("acls:\n").unwrap().1,
        "  \"User:alice\":
    - allow: read describe
      topic: clicks
    - allow: write
      topic: team.*
      host: \"10.0.0.1\"
    - allow: read
      group: billing
  \"User:eve\":
    - deny: all
      cluster: true
  \"User:zoe\":
    - allow: read
      topic: others
"
    );
    let exported = write("exported.yaml", &run_ok(&kafka, "export"));
    assert_eq!(run_ok(&kafka, &format!("plan -f {exported} --prune")), "No changes are needed.\n");

    run_ok(&kafka, "acls remove --group billing --principal User:alice --yes");
    let drift = run(&kafka, &format!("plan -f {file} -o csv"));
    assert_eq!(
        (drift.code, drift.out.lines().nth(1)),
        (5, Some("+ create,acl,User:alice,read on group billing,,allow,"))
    );
    let shown = run_ok(&kafka, &format!("apply -f {file} --prune"));
    assert!(shown.ends_with("Nothing was changed: add --execute to delete 1 of these.\n"), "{shown}");
    run_ok(&kafka, &format!("apply -f {file} --prune --yes"));
    let left = json(&kafka, "acls list");
    assert_eq!(left.as_array().unwrap().len(), 5);
    assert!(!left.to_string().contains("User:zoe"), "{left}");
}

#[test]
#[ignore = "slow: make test-full"]
fn transactions_are_listed_described_and_aborted() {
    let Some(kafka) = kafka("transactions_are_listed_described_and_aborted") else { return };
    run_ok(&kafka, "topics create clicks");
    let sent = java(kafka.class_path())
        .args(["org.apache.kafka.tools.ProducerPerformance", "--topic", "clicks", "--num-records", "10"])
        .args(["--throughput", "-1", "--record-size", "10", "--transactional-id", "one"])
        .args(["--producer-props", &format!("bootstrap.servers={}", kafka.bootstrap())])
        .output()
        .unwrap();
    assert!(sent.status.success(), "{}", String::from_utf8_lossy(&sent.stderr));
    let listed = json(&kafka, "transactions list");
    assert_eq!((&listed[0]["transactional_id"], listed.as_array().unwrap().len()), (&"one".into(), 1));
    assert_eq!(json(&kafka, "transactions list --state Ongoing").as_array().unwrap().len(), 0);
    let described = json(&kafka, "transactions describe one");
    assert_eq!(described[0]["producer_id"], listed[0]["producer_id"]);
    let producers = json(&kafka, "producers list clicks");
    assert_eq!(producers[0]["producer_id"], listed[0]["producer_id"]);
    assert_eq!(producers[0]["transaction_start"], Value::Null);
    assert!(
        run_ok(&kafka, "transactions find-hanging --topic clicks")
            .starts_with("No hanging transactions older than 15m")
    );

    let epoch = |v: &Value| v[0]["producer_epoch"].as_i64().unwrap();
    let shown = run_ok(&kafka, "transactions abort --transactional-id one");
    assert!(shown.starts_with("would terminate the transaction of one "), "{shown}");
    assert_eq!(epoch(&json(&kafka, "transactions describe one")), epoch(&described));
    run_ok(&kafka, "transactions abort --transactional-id one --yes");
    assert!(epoch(&json(&kafka, "transactions describe one")) > epoch(&described), "the old producer is fenced");
    let missing = run(&kafka, "transactions abort clicks:0 --start-offset 3 --yes");
    assert_eq!(missing.code, 1);
    assert!(missing.err.starts_with("error: clicks-0: no open transaction starts at offset 3"), "{}", missing.err);
    assert_eq!(run(&kafka, "transactions describe two").code, 1);
}
