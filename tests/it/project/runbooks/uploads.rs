//! The runbook for stalled uploads.

use super::{Operator, begin_and_abandon};
use crate::support::harness::wait_until;
use crate::support::tiered_broker::TieredBroker;
use logbus_model::TimestampMs;

fn an_hour_ago() -> TimestampMs {
    TimestampMs::now() + -3_600_000
}

/// Returns the ID and the cause of each finding of the runbook.
fn causes(tiered: &TieredBroker) -> Vec<String> {
    let report = tiered.json("runbook stalled-uploads");
    let cause = |found: &serde_json::Value| format!("{} {}", found["id"], found["evidence"]["cause"]).replace('"', "");
    report["findings"].as_array().unwrap().iter().map(cause).collect()
}

#[test]
fn closed_segments_are_reported_if_the_metadata_topic_cannot_be_created() {
    let tiered = TieredBroker::with_metadata_replicas(3);
    tiered.create("t");
    tiered.produce("t", 25);
    assert_eq!(causes(&tiered), ["uploads-not-starting metadata-unavailable"]);
}

#[test]
fn closed_segments_are_reported_if_the_metadata_topic_rejects_records() {
    let tiered = TieredBroker::start();
    ["idle", "t"].into_iter().for_each(|topic| tiered.create(topic));
    tiered.produce_at("idle", 10, an_hour_ago());
    let limit = || tiered.run("configs set --topic __remote_log_metadata max.message.bytes=10").code == 0;
    assert!(wait_until(limit));
    tiered.wait_for("idle", "/uploads/state", "ok");
    tiered.produce_at("t", 25, an_hour_ago());
    assert_eq!(causes(&tiered), ["uploads-not-starting not-started"]);
}

#[test]
fn an_open_transaction_is_named_as_the_cause() {
    let tiered = TieredBroker::start();
    tiered.create("t");
    begin_and_abandon(&tiered.client, "t", "checkout");
    tiered.produce_at("t", 25, an_hour_ago());
    tiered.wait_for("t", "/uploads/cause", "open-transaction");
    assert_eq!(causes(&tiered), ["uploads-held-back open-transaction"]);
    assert_eq!(tiered.run("transactions abort checkout --yes").code, 0);
    tiered.wait_for("t", "/uploads/state", "ok");
    assert_eq!(causes(&tiered), [] as [&str; 0]);
}

#[test]
fn stalled_uploads_are_fixed_only_once_the_waiting_segments_are_copied() {
    let tiered = TieredBroker::start();
    let operator = Operator::new(&tiered.broker.bootstrap());
    tiered.create("t");
    let segment = tiered.produce("t", 15) * 10 / 15;
    tiered.wait_for("t", "/tiers/remote_bytes", segment);
    operator.expect("stalled-uploads", &["--repair-with", "exit 9"], 0, "healthy");

    let repair = tiered.break_bucket();
    tiered.produce("t", 10);
    tiered.wait_for("t", "/uploads/cause", "failing");
    let ran = operator.expect("stalled-uploads", &[], 5, "unresolved");
    assert!(ran.out.contains("segment 10 of t-0 has waited"), "{}", ran.out);
    operator.expect("stalled-uploads", &["--repair-with", &repair, "--dry-run"], 5, "preview");
    let ran = operator.expect("stalled-uploads", &["--repair-with", "true", "--step-timeout", "1s"], 4, "unresolved");
    assert!(ran.out.contains("segment 10 of t-0 has no finished copy"), "{}", ran.out);

    operator.expect("stalled-uploads", &["--topic", "t", "--repair-with", &repair], 0, "fixed");
    assert_eq!(tiered.json("topics describe t")[0]["tiers"]["remote_bytes"], 2 * segment);
    assert_eq!(operator.committed_records("t"), 25);
}
