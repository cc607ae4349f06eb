//! What `failback` checks in the active cluster, and what it leaves in the old one.

use logbus::model::TimestampMs;

use super::failover::{STANDBY, register};
use super::{Side, sides, values};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::batch_of;

/// Copies everything, fails over and recovers. Returns the preview of the fail back.
fn fail_over(old: &Side, active: &Side, topic: &str) -> String {
    old.spawn(STANDBY).wait(|| active.offset("logbus-standby", topic).is_some());
    active.run("failover --execute", "");
    old.done("recover @TO --state s --overwrite * --execute");
    format!("failback --from-bootstrap-server {}", old.other.0)
}

#[test]
fn a_fail_back_keeps_the_records_that_the_active_cluster_has_deleted_or_soon_will() {
    let (old, active) = sides([&[], &[]]);
    old.done("topics create aged compacted trimmed whole -c retention.ms=-1");
    old.done("topics create keyed -c cleanup.policy=compact,delete");
    let month_ago = TimestampMs(TimestampMs::now().0 - 30 * 86_400_000);
    for topic in ["aged", "compacted", "trimmed", "trimmed", "whole"] {
        old.client().produce(topic, 0, batch_of(topic.as_bytes(), month_ago));
    }
    old.fill("trimmed", 0..2);
    old.produce("keyed -k :", "a:1\nb:1\n");
    let failback = fail_over(&old, &active, "whole");
    active.produce("keyed -k :", "a:2\n");
    active.done("topics trim keyed --offset 1 --execute");
    old.expect(0, &failback, "would create topic whole again");

    active.done("configs set --topic aged retention.ms=86400000 --yes");
    active.done("configs set --topic compacted cleanup.policy=compact --yes");
    active.done("topics trim trimmed --offset 3 --execute");
    active.done("topics trim keyed --offset 2 --execute");
    let hint = "set cleanup.policy=delete on topic compacted in the other cluster";
    old.expect(1, &format!("{failback} --discard compacted --execute"), hint);
    active.done("configs set --topic compacted cleanup.policy=delete --yes");

    let err = old.expect(1, &format!("{failback} --execute"), "a fail back now could lose records").err;
    for text in [
        "aged has records that",
        "trimmed has records that the other cluster no longer has",
        "keyed has records that the other cluster no longer has",
    ] {
        assert!(err.contains(text) && !err.contains("whole"), "{text}: {err}");
    }
    assert_eq!(old.values("trimmed", 0).len(), 4);
    old.done(&format!("{failback} --discard aged,trimmed,keyed --execute"));
    assert_eq!(old.values("trimmed", 0), values(0..0));
    assert_eq!(old.config("aged", "retention.ms"), "-1");
}

#[test]
fn a_fail_back_needs_the_latest_record_of_each_key_or_a_newer_one() {
    let (old, active) = sides([&[], &[]]);
    let now_ms = TimestampMs::now().0;
    // Each record has a key, a value as JSON, and its age in seconds.
    let produce = |side: &Side, records: &[(&str, &str, i64)]| {
        let line = |(key, value, age): &(&str, &str, i64)| {
            format!("{{\"key\":\"{key}\",\"value\":{value},\"timestamp\":{}}}\n", now_ms - age * 1000)
        };
        side.produce("t --input-format json", &String::from_iter(records.iter().map(line)));
    };
    let [first, deleted, latest, tombstone] = [("a", "1", 9), ("b", "1", 9), ("a", "2", 5), ("b", "null", 5)];
    old.done("topics create t -c cleanup.policy=compact,delete");
    produce(&old, &[first, deleted, latest, tombstone]);
    let failback = fail_over(&old, &active, "t");

    // The first three are what an unclean election can leave.
    for (code, records) in [
        (1, &[deleted, tombstone][..]),
        (1, &[first, deleted, tombstone]),
        (1, &[first, deleted, latest]),
        (0, &[latest]),
        (0, &[first, deleted, ("a", "3", 1), ("b", "3", 1)]),
    ] {
        active.done("topics trim t --all --execute");
        produce(&active, records);
        let text = if code == 0 { "would create topic t again" } else { "the other cluster no longer has" };
        old.expect(code, &failback, text);
    }
}

#[test]
fn a_topic_comes_back_with_its_replicas_and_configs() {
    let old = LocalCluster::start(2, &["default.replication.factor=1", "offsets.topic.num.partitions=1"]);
    let (active, _) = sides([&[], &[]]);
    old.tool("topics create t --assignment 2:1,1:2 -c min.insync.replicas=2");
    let to = format!("--to-bootstrap-server {} --state {}", active.broker.bootstrap(), active.path("s").display());
    active
        .spawn(&format!("copy t t {to} --create-topics --follow -b {}", old.bootstrap()))
        .wait(|| active.offset("logbus-standby", "t").is_some());
    active.run("failover --execute", "");
    active.fill("t", 0..3);

    old.tool(&format!("failback --from-bootstrap-server {} --execute", active.broker.bootstrap()));
    active.done(&format!("copy t t --to-bootstrap-server {} --state back --create-topics", old.bootstrap()));
    let partitions = old.metadata().unwrap().topics.remove("t").unwrap().partitions;
    assert_eq!(Vec::from_iter(partitions.into_iter().map(|partition| partition.replicas)), [[2, 1], [1, 2]]);
    assert!(old.tool("export --topic t").out.contains("min.insync.replicas"));
    assert_eq!(old.tool("consume t --from-beginning --until end -q").out, "v0\nv1\nv2\n");
}

#[test]
fn a_conflict_of_schema_ids_is_named_without_advice_to_delete_a_live_subject() {
    let (old, active) = sides([&[], &[]]);
    old.done("topics create t");
    let failback = fail_over(&old, &active, "t");
    register(&old, "t-value", "int");
    register(&active, "t-value", "long");
    active.produce("t --input-format json", r#"{"value_hex":"000000000102"}"#);
    let err = old.expect(4, "recover @TO @SCHEMAS --state s --execute", "add --rewrite-schema-ids").err;
    assert!(!err.contains("delete"), "{err}");

    old.done(&format!("{failback} --execute"));
    active.expect(4, "copy * * @TO @SCHEMAS --create-topics --dry-run", "subject t-value is not copied");
}
