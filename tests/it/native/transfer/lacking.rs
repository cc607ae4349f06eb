//! A restore that lacks records exits with 4, and one bad topic or dead letter does not stop the others.

use logbus_model::TimestampMs;

use super::{Side, Transaction, sides, values};
use crate::support::harness::wait_until;
use crate::support::test_client::batch_of;

const HOUR_MS: i64 = 3_600_000;

/// Writes one record with this age to `t`.
fn produce_aged(side: &Side, hours: i64) {
    let batch = batch_of(format!("{hours}h").as_bytes(), TimestampMs(TimestampMs::now().0 - hours * HOUR_MS));
    assert_eq!(side.client().produce("t", 0, batch).error_code, 0);
}

#[test]
fn a_hole_is_reported_until_it_is_pruned() {
    let (source, destination) = sides([&[], &[]]);
    source.client().create("t", 1, &[]);
    [50, 40].iter().for_each(|hours| produce_aged(&source, *hours));
    source.done("backup create b");
    [30, 20, 10].iter().for_each(|hours| produce_aged(&source, *hours));
    source.done("topics trim t --offset 3 --execute");
    source.expect(4, "backup create b", "the cluster deleted 1 offset");
    source.done("backup create b");
    source.expect(4, "backup list b -o json", r#""complete": false"#);
    source.expect(4, "backup verify b", "the cluster deleted 1 offset of topic t");
    for (code, options) in [(4, ""), (4, " --until -25h"), (0, " --allow-incomplete")] {
        destination.expect(code, &format!("backup restore b --dry-run{options}"), "the backup of t lacks 1 offset");
    }
    destination.done("backup restore b --dry-run --until -45h");
    let restored = destination.expect(4, "backup restore b --execute -o json", "lacks 1 offset");
    assert!(restored.out.contains("shortfalls"), "{}", restored.out);
    assert_eq!(destination.values("t", 0), ["50h", "40h", "20h", "10h"]);

    source.done("backup prune b --keep 35h --ignore-retention --execute");
    source.expect(4, "backup verify b", "the cluster deleted 1 offset of topic t");
    source.done("backup prune b --keep 15h --ignore-retention --execute");
    source.done("backup verify b");
    destination.done("backup restore b --rename t=u --dry-run");
    destination.expect(4, "backup restore b --rename t=u --dry-run --until -15h", "has removed all records of t");
}

#[test]
fn a_restore_into_a_topic_that_compacts_the_records_is_refused() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    source.produce("t -k :", "k:1\nk:2\n");
    source.done("backup create b");
    destination.done("topics create t -c cleanup.policy=compact");

    for (code, options) in [(1, "--dry-run"), (0, "--dry-run --allow-incomplete"), (1, "--execute")] {
        destination.expect(code, &format!("backup restore b {options}"), "keeps only the last record of each key");
    }
    assert!(destination.values("t", 0).is_empty());
    destination.done("backup restore b --rename t=u --execute");
}

#[test]
fn a_restore_says_where_the_backup_ends_and_is_incomplete_after_that_time() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t later");
    produce_aged(&source, 1);
    source.done("backup create b");
    let end_ms = source.json("backup list b")["topics"][1]["complete_as_of_ms"].as_i64().unwrap();
    source.done("backup create b --topic later");

    destination.expect(0, "backup restore b", "The backup is complete up to 20");
    let preview = destination.json(&format!("backup restore b --until @{end_ms} --dry-run"));
    assert_eq!([&preview["complete_as_of_ms"], &preview["topics"][1]["complete_as_of_ms"]], [end_ms; 2]);

    for (code, options) in [(4, "-o table"), (0, "--dry-run --allow-incomplete"), (4, "--execute")] {
        let line = format!("backup restore b --until @{} {options}", end_ms + 1);
        let ran = destination.expect(code, &line, "the backup of topic t is complete only up to 20");
        assert!(ran.out.contains("The backup is complete up to 20"), "{ran:?}");
    }
    assert_eq!(destination.values("t", 0), ["1h"]);
}

#[test]
fn a_restore_beside_the_original_leaves_its_groups_alone() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..3);
    source.commit("idle", "t", 1);
    source.commit("live", "t", 1);
    source.done("backup create b");
    let consumer = source.spawn("consume t -g live");
    consumer.wait(|| source.done("groups list").contains("Stable"));

    source.expect(0, "backup restore b --rename t=old --execute", "2 groups will stay on the original");
    assert_eq!(source.values("old", 0), values(0..3));
    assert_eq!(["idle", "live"].map(|group| source.offset(group, "old")), [None, None]);

    // An earlier log that gets its name back is the original again.
    drop(consumer);
    source.recreate("t", 1);
    source.done("backup create b --topic t");
    // The killed consumer is a member until its session ends, which decides the exit code.
    let plan = source.run("backup restore b --topic t-replaced-1 --rename t-replaced-1=t -o json", "");
    assert!(plan.out.contains(r#""group": "idle""#), "{plan:?}");
}

#[test]
fn a_point_in_time_before_a_topic_was_recreated_needs_its_earlier_log() {
    let (source, destination) = sides([&[], &[]]);
    source.client().create("t", 1, &[]);
    produce_aged(&source, 50);
    source.done("backup create b");
    source.recreate("t", 1);
    produce_aged(&source, 10);
    source.done("backup create b");
    destination.expect(4, "backup restore b --topic t --until -20h --dry-run", "may be in topic t-replaced-1");
    destination.done("backup restore b --topic t --until -5h --dry-run");
    destination.done("backup restore b --until -20h --dry-run");
    destination.done("backup restore b --topic t-replaced-1 --rename t-replaced-1=t --until -20h --execute");
    assert_eq!(destination.values("t", 0), ["50h"]);
}

#[test]
fn a_backup_waits_for_a_transaction_that_hides_committed_records() {
    let (source, destination) = sides([&[], &[]]);
    source.done("topics create t");
    let transaction = Transaction::open(&source, "t", &values(0..1));
    source.fill("t", 1..2);

    let mut backup = source.spawn("backup create b --timeout 5m");
    backup.wait(|| source.path("b/lock").exists());
    transaction.end(true);
    assert_eq!(backup.exit_code(), 0, "{}", backup.err());
    destination.done("backup restore b --execute");
    assert_eq!(destination.values("t", 0), values(0..2));
}

#[test]
fn a_held_back_topic_becomes_stale_when_it_is_deleted_or_recreated() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create t u other");
    ["t", "u"].iter().for_each(|topic| source.fill(topic, 0..1));
    let _open = Transaction::open_in(&source, &["t", "u"], &values(1..2));
    ["t", "u"].iter().for_each(|topic| source.fill(topic, 2..3));
    source.expect(4, "backup create b --timeout 2s", "an open transaction holds back");
    source.done("topics delete t --yes");
    source.recreate("u", 1);
    source.done("backup create b");
    assert!(source.expect(0, "backup verify b", "u-replaced-1 is stale").err.contains(" t"));
}

#[test]
fn a_compacted_topic_starts_over_only_if_the_cleaner_may_have_removed_a_tombstone() {
    let (source, destination) = sides([&[], &[]]);
    let configs = ["cleanup.policy=compact", "segment.ms=1", "min.cleanable.dirty.ratio=0", "delete.retention.ms=1"];
    source.client().create("t", 1, &configs);
    let write = |line: &str| source.produce("t --input-format json", line);
    for line in [r#"{"key":"gone","value":"1"}"#, r#"{"key":"kept","value":"2"}"#] {
        write(line);
        assert!(!source.expect(0, "backup create b", "").err.contains("starts over"));
    }

    write(r#"{"key":"gone","value":null}"#);
    let keys = |side: &Side| side.done("consume t --from-beginning --until end -f json -q");
    assert!(wait_until(|| {
        write(r#"{"key":"roll","value":"3"}"#);
        !keys(&source).contains("gone")
    }));
    // A run for another topic does not hide that this one is behind.
    source.done("topics create other");
    source.done("backup create b --topic other");
    source.expect(0, "backup create b", "so its backup starts over");
    source.done("backup verify b");

    destination.done("backup restore b --exclude other --config cleanup.policy=delete --execute");
    assert_eq!(destination.done("topics list -o name"), "t\n");
    assert!(keys(&destination).contains("kept") && !keys(&destination).contains("gone"));
}

#[test]
fn a_stream_that_cannot_be_written_says_where_it_ends() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create t");
    source.fill("t", 0..3);

    let full = std::fs::File::options().write(true).open("/dev/full").unwrap();
    let ran = source.command("backup create -").stdout(full).output().unwrap();
    assert_eq!(ran.status.code(), Some(4), "{ran:?}");
    assert!(String::from_utf8_lossy(&ran.stderr).contains("the stream ends after 0 records"), "{ran:?}");
}

#[test]
fn a_topic_that_may_not_be_read_does_not_stop_the_backup_of_the_others() {
    let authorizer = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ];
    let (source, destination) = sides([&authorizer, &[]]);
    source.done("topics create a secret z -p 2");
    ["a", "secret", "z"].iter().for_each(|topic| source.fill(topic, 0..3));
    source.done("acls add --allow User:ANONYMOUS --operation describe,describe-configs --topic secret");
    source.expect(4, "backup create b --no-acls", "partition 0 of secret could not be read");
    source.expect(1, "backup create alone --no-acls --topic secret", "cannot fetch secret-0");
    destination.done("backup restore b --exclude secret --dry-run");
    destination.expect(4, "backup restore b --execute", "partition 0 of secret could not be read");
    assert_eq!(["a", "z"].map(|topic| destination.values(topic, 0)), [values(0..3), values(0..3)]);
    source.done("backup create b --no-acls --exclude secret");
    source.done("backup verify b");
}

#[test]
fn a_dead_letter_with_a_bad_origin_remains_and_does_not_stop_the_others() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create dead pay");
    for (origin, input) in [("gone", "1\n2\n"), ("no/name", "3\n"), ("pay", "4\n")] {
        source.produce(&format!("dead -H kafka_dlt-original-topic={origin}"), input);
    }
    let err = source.expect(4, "redrive dead", "cannot send back 2 records: gone: ").err;
    assert!(err.contains("not a valid topic name") && !err.contains("without an origin header"), "{err}");
    source.done("topics create gone rest");
    source.expect(4, "redrive dead", "not a valid topic name");
    source.done("redrive dead rest");
    assert_eq!(["pay", "gone", "rest"].map(|topic| source.values(topic, 0).join(" ")), ["4", "1 2", "3"]);
}
