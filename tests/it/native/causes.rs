//! The causes that `health` names for a group without progress, and the fixes that it offers.

use std::time::Duration;

use logbus_client::{ClientConfig, Cluster, Consumer, ConsumerConfig};

use crate::support::harness::{Broker, command_result, logbus, run_with_stdin, wait_until};

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

fn run(broker: &Broker, words: &str) -> String {
    let ran = command_result(logbus(words.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap());
    assert!(matches!(ran.code, 0 | 4 | 5), "{words}\n{}{}", ran.out, ran.err);

    // Long lines are wrapped.
    Vec::from_iter(ran.out.split_whitespace()).join(" ")
}

/// Creates the service `g`, which waits at offset 5 of the ten records in `t`.
fn add_waiting_service(broker: &Broker) {
    run(broker, "topics create t -p 1");
    let sent = run_with_stdin(&mut logbus(["produce", "t", "-b", &broker.bootstrap()]), &"x\n".repeat(10));
    assert_eq!(sent.code, 0, "{}", sent.err);

    run(broker, "groups reset-offsets g --topic t --to-offset 5 --create --execute");
    run(broker, "groups declare g --service --limit 1s");
}

/// Joins the group, and leaves it without progress. It may commit its position again.
async fn crash(bootstrap: String, commits: bool) {
    let cluster = Cluster::new(ClientConfig::new(vec![bootstrap]));
    let config = ConsumerConfig { group: Some("g".into()), auto_commit: None, ..ConsumerConfig::default() };
    let mut member = Consumer::subscribe(cluster, config, vec!["t".to_owned()]).unwrap();

    while member.positions().next().is_none() {
        member.poll(Duration::from_millis(100)).await.unwrap();
    }
    if commits {
        member.commit_at(&[(("t".to_owned(), 0), 5)]).await.unwrap();
    }
    member.close().await.unwrap();
}

/// Returns the first output of `health` that contains a text.
fn health_with(broker: &Broker, text: &str) -> String {
    let mut health = String::new();
    let is_found = wait_until(|| {
        health = run(broker, "health");
        health.contains(text)
    });
    assert!(is_found, "{health}");
    health
}

#[test]
fn a_record_is_blamed_only_after_consumers_have_failed_on_it_and_until_the_offset_moves() {
    let broker = Broker::with(&["group.initial.rebalance.delay.ms=0"]);
    add_waiting_service(&broker);
    let stopped = health_with(&broker, "group g is stopped");
    assert!(!stopped.contains("reset-offsets"), "{stopped}");

    let runtime = tokio::runtime::Runtime::new().unwrap();
    (0..3).for_each(|_| runtime.block_on(crash(broker.bootstrap(), false)));
    let blocked = health_with(&broker, "does not get past offset 5 of t-0");
    assert!(!blocked.contains("reset-offsets"), "it may fail on a later record: {blocked}");

    let has_skip = wait_until(|| {
        runtime.block_on(crash(broker.bootstrap(), true));
        run(&broker, "health").contains("logbus groups reset-offsets g --topic t:0 --to-offset 6")
    });
    assert!(has_skip, "{}", run(&broker, "health"));

    run(&broker, "groups reset-offsets g --topic t:0 --to-offset 6 --execute");
    let skipped = run(&broker, "health");
    assert!(!skipped.contains("does not get past"), "{skipped}");
}

#[test]
fn the_acl_that_a_consumer_lacks_is_named() {
    let broker = Broker::with(&[AUTHORIZER, "super.users=User:ANONYMOUS"]);
    add_waiting_service(&broker);
    run(&broker, "acls add --allow User:ledger --operation read --group g");

    let denied = health_with(&broker, "User:ledger may read the group, but not the topic t");
    assert!(denied.contains("logbus acls add --allow User:ledger --operation read --topic t"), "{denied}");

    run(&broker, "acls add --allow User:ledger --operation read --topic t");
    health_with(&broker, "start the consumers of g");
}
