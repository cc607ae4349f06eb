//! What `failback` checks in the active cluster, and what it leaves in the old one.

use logbus_model::TimestampMs;

use super::failover::{STANDBY, register, with_stopped_standby};
use super::{Side, Transaction, sides, values};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::batch_of;

/// Returns the preview of a fail back with these arguments.
fn failback(old: &Side, arguments: &str) -> String {
    format!("failback {arguments} --from-bootstrap-server {}", old.other.0)
}

/// Runs a standby until it has copied and noted these topics, and fails over.
fn fail_over_without_recovery(old: &Side, active: &Side, topics: &[&str]) {
    let has_arrived = |topic: &&str| {
        active.offset("logbus-standby", topic).is_some() && active.values(topic, 0) == old.values(topic, 0)
    };
    old.spawn(STANDBY).wait(|| topics.iter().all(has_arrived));
    active.run("failover --execute", "");
}

/// Writes a record with the key `a`.
fn produce_at(side: &Side, topic: &str, value: &str, timestamp: i64) {
    let record = format!(r#"{{"key":"a","value":"{value}","timestamp":{timestamp}}}"#);
    side.produce(&format!("{topic} --input-format json --allow-partial"), &record);
}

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

    let err = old.expect(1, &format!("{failback} --execute"), "a fail back now could lose records").err;
    for text in [
        "aged has records that",
        "compacted has records that cleanup.policy=compact deletes",
        "trimmed has 3 records that the other cluster lacks",
        "keyed has 1 key whose latest record the other cluster lacks",
    ] {
        assert!(err.contains(text) && !err.contains("whole"), "{text}: {err}");
    }
    assert_eq!(old.values("trimmed", 0).len(), 4);
    old.expect(0, &format!("{failback} --discard aged,compacted,trimmed,keyed --execute"), "trimmed has 3 records");
    assert_eq!(old.values("trimmed", 0), values(0..0));
    assert_eq!(old.config("aged", "retention.ms"), "-1");
}

#[test]
fn a_fail_back_gives_up_the_records_that_the_topics_own_size_limit_would_have_deleted() {
    // The test deletes the oldest records itself, as retention would.
    let (old, active) = sides([&["log.retention.check.interval.ms=3600000"]; 2]);
    old.done("topics create partly wholly -c retention.bytes=1");
    old.done("topics create roomy -c retention.bytes=1GiB");
    for topic in ["partly", "wholly", "roomy"] {
        old.fill(topic, 0..4);
    }
    let failback = fail_over(&old, &active, "wholly");

    for (topic, start) in [("partly", 2), ("wholly", 5), ("roomy", 2)] {
        active.fill(topic, 4..8);
        active.done(&format!("topics trim {topic} --offset {start} --execute"));
    }

    let err = old.expect(1, &failback, "roomy has 2 records that the other cluster lacks").err;
    assert!(!err.contains("partly") && !err.contains("wholly"), "{err}");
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
        let text = if code == 0 { "would create topic t again" } else { "the other cluster lacks" };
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

#[test]
fn a_fail_back_needs_no_recovery_if_the_active_cluster_has_every_record_or_a_newer_one() {
    let (old, active) = sides([&[], &[]]);
    let now_ms = TimestampMs::now().0;
    old.done("topics create prices -c cleanup.policy=compact");
    old.done("topics create t");
    old.fill("t", 0..3);
    fail_over_without_recovery(&old, &active, &["prices", "t"]);

    produce_at(&old, "prices", "never copied", now_ms - 2_000);
    old.expect(1, &failback(&old, "*"), "prices has 1 key whose latest record the other cluster lacks");
    produce_at(&active, "prices", "newer", now_ms - 1_000);
    old.expect(0, &failback(&old, "* --execute"), "created topic prices again");
}

#[test]
fn a_fail_back_finds_uncopied_records_that_look_copied_or_expired() {
    let (old, active) = sides([&[], &[]]);
    let now_ms = TimestampMs::now().0;
    let topics = ["twin", "replayed", "late", "open", "app-repartition"];
    old.done("topics create twin replayed open");
    old.done("topics create late -c cleanup.policy=compact");
    old.done("topics create app-repartition -c retention.ms=-1");
    topics.iter().for_each(|topic| produce_at(&old, topic, "first", now_ms));
    fail_over_without_recovery(&old, &active, &topics);

    produce_at(&old, "twin", "first", now_ms);
    produce_at(&old, "replayed", "second", now_ms - 30 * 86_400_000);
    produce_at(&old, "late", "second", now_ms - 1_000);
    produce_at(&old, "app-repartition", "second", now_ms);
    let transaction = Transaction::open(&old, "open", &values(0..1));
    old.expect(1, &failback(&old, "open"), "open has an open transaction");
    transaction.end(true);

    let err = old.expect(1, &failback(&old, "* --execute"), "could lose records").err;
    topics.iter().for_each(|topic| assert!(err.contains(&format!("{topic} has 1 ")), "{topic}: {err}"));

    // Kafka Streams processes the recovered record, and deletes it.
    old.done("recover @TO --state s --overwrite late --execute");
    active.done("topics trim app-repartition --all --execute");
    old.done(&failback(&old, "* --execute"));
}

#[test]
fn a_fail_back_keeps_an_old_key_that_the_active_cluster_will_expire_after_compaction() {
    let (old, active) = sides([&[], &[]]);
    old.done("topics create t -c cleanup.policy=compact");
    old.produce("t -k :", "recent:1\n");
    produce_at(&old, "t", "old", TimestampMs::now().0 - 30 * 86_400_000);
    fail_over_without_recovery(&old, &active, &["t"]);

    active.done("configs set --topic t cleanup.policy=compact,delete --yes");
    old.expect(1, &failback(&old, "t --execute"), "t has records that retention.ms=604800000 deletes");
}

#[test]
fn a_fail_back_keeps_the_configs_of_the_old_cluster_and_reports_those_that_keep_less() {
    let (old, active) = sides([&[], &[]]);
    old.done("topics create t -c retention.ms=7776000000");
    fail_over_without_recovery(&old, &active, &["t"]);
    old.done("configs set --topic t retention.ms=604800000 --yes");

    let warning = "topic t keeps retention.ms=604800000 (the other cluster has 7776000000)";
    old.expect(0, &failback(&old, "t --execute"), warning);
    assert_eq!(old.config("t", "retention.ms"), "604800000");
}

#[test]
fn a_planned_cutover_is_reversed_without_a_fence() {
    let (old, active) = with_stopped_standby();
    old.expect(1, &failback(&old, "t --execute"), "the standby of t has neither failed over nor finished");
    old.done("copy * * @TO --state s --translate-offsets");
    active.fill("t", 10..12);

    let refusal = "no topic of this cluster has failed over";
    active.expect(1, &failback(&active, "t --discard t --execute"), refusal);
    old.expect(1, "failback t --execute", refusal);
    old.done(&failback(&old, "t --execute"));

    // This copy has no standby, so it leaves no note.
    active.done("copy t t @TO --state back --translate-offsets");
    old.expect(1, &failback(&old, "t --execute"), refusal);
    active.done(&failback(&active, "t --execute"));
    assert_eq!((old.values("t", 0), active.values("t", 0)), (values(0..12), Vec::new()));
}

#[test]
fn a_failover_and_a_fail_back_touch_only_the_topics_of_their_copy() {
    let (old, active) = sides([&[], &[]]);
    old.done("topics create shop.orders pay.cards");
    active.done("topics create dr.own");
    for (team, topic) in [("shop", "shop.orders"), ("pay", "pay.cards")] {
        old.fill(topic, 0..3);
        let standby = old.spawn(&format!("copy {team}.* dr.{team}.* @TO --state {team} --create-topics --follow"));
        standby.wait(|| active.run(&format!("failover dr.{topic}"), "").code == 0);
    }

    let fenced = active.expect(0, "failover dr.* --exclude dr.pay.* --execute", "Fenced the standby of 1 topic");
    assert!(fenced.err.contains("left out dr.own"), "{}", fenced.err);
    active.expect(0, "failover dr.pay.* --execute", "Fenced the standby of 1 topic");

    old.done(&failback(&old, "* dr.* --exclude pay.* --execute"));
    assert_eq!((old.values("shop.orders", 0), old.values("pay.cards", 0)), (Vec::new(), values(0..3)));
}

#[test]
fn a_standby_by_key_fails_over_and_back() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    destination.done("topics create t -p 4");
    source.produce("t -k :", "a:1\nb:2\nc:3\nd:4\n");
    let standby = source.spawn("copy t t @TO --by-key --state s --create-topics --follow --sync-interval 100ms");
    standby.wait_for("caught up");
    standby.wait(|| destination.run("failover", "").code == 0);
    drop(standby);
    destination.done("failover --execute");

    source.produce("t -k :", "a:5\nb:6\nc:7\nd:8\n");
    source.expect(1, "recover t @TO --state s --execute", "add --by-key");
    source.done("recover t @TO --state s --by-key --execute");
    let partition_of = |value: u32| (0..4).find(|index| destination.values("t", *index).contains(&value.to_string()));
    assert_eq!([5, 6, 7, 8].map(partition_of), [1, 2, 3, 4].map(partition_of));
    source.done(&format!("failback --from-bootstrap-server {}", source.other.0));
}
