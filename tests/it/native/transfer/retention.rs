//! Commands that write old records count those that the destination's retention deletes.

use logbus_model::TimestampMs;

use super::{Side, sides};
use crate::support::harness::CommandResult;
use crate::support::test_client::batch_of;

const DAY_MS: i64 = 86_400_000;
/// Keeps a broker from deleting what a test wants to read.
const NO_RETENTION_CHECKS: &[&str] = &["log.initial.task.delay.ms=3600000"];

/// Writes one record for each age, in days.
fn produce_aged(side: &Side, topic: &str, ages: &[i64]) {
    for days in ages {
        let batch = batch_of(format!("{days}d").as_bytes(), TimestampMs(TimestampMs::now().0 - days * DAY_MS));
        assert_eq!(side.client().produce(topic, 0, batch).error_code, 0);
    }
}

/// Returns the arguments of each command in the hint of an error. None of them may have a space.
pub(super) fn suggested_commands(ran: &CommandResult) -> Vec<String> {
    let hint = ran.err.lines().find(|line| line.starts_with("hint: ")).unwrap_or_else(|| panic!("{ran:?}"));
    hint.split('`').filter_map(|part| part.strip_prefix("logbus ")).map(|line| line.replace('\'', "")).collect()
}

#[test]
fn a_restore_of_which_nothing_would_remain_is_refused_with_a_command_that_keeps_it() {
    let (source, destination) = sides([NO_RETENTION_CHECKS, &[]]);
    source.done("topics create t -c retention.ms=7d");
    produce_aged(&source, "t", &[20, 15, 1]);
    source.done("backup create b");
    destination.done("topics create existing -c retention.ms=7d");

    for target in ["new", "existing"] {
        let line = format!("backup restore b --rename t={target} --until -10d -b {}", source.other.0);
        destination.expect(1, &line, "the cluster would delete restored records");
        destination.expect(0, &format!("{line} --allow-incomplete"), "may at once delete 2 records");
        let refused = destination.expect(1, &format!("{line} --execute"), "may at once delete 2 records");
        assert_eq!(destination.done("topics list -o name").contains("new"), target == "existing");
        assert!(destination.values(target, 0).is_empty());

        // These run with the other cluster as their default, so they must name their own.
        for command in suggested_commands(&refused) {
            assert!(!source.expect(0, &command, "").err.contains("may at once delete"));
        }
        assert_eq!(destination.values(target, 0), ["20d", "15d"]);
        assert_eq!(destination.config(target, "retention.ms"), "-1");
    }
}

#[test]
fn a_restore_is_refused_for_each_topic_that_loses_all_or_more_than_its_source() {
    let (source, destination) = sides([NO_RETENTION_CHECKS, NO_RETENTION_CHECKS]);
    source.done("topics create old idle gone mixed short -c retention.ms=7d");
    source.done("topics create large -c retention.bytes=1");
    ["old", "idle", "gone"].iter().for_each(|topic| produce_aged(&source, topic, &[20]));
    produce_aged(&source, "mixed", &[20, 15, 1]);
    produce_aged(&source, "short", &[5, 1]);
    produce_aged(&source, "large", &[20, 2, 1]);
    source.done("backup create b");
    source.done("topics trim idle --all --execute");
    source.done("topics delete gone --execute");
    source.done("backup create b");
    destination.done("topics create mixed -c retention.ms=16d");
    destination.done("topics create short -c retention.ms=3d");

    let refused = destination.expect(1, "backup restore b --execute", "topic old may at once delete 1 record");
    let is_named = |topic| refused.err.contains(&format!("topic {topic} may"));
    assert_eq!(
        ["short", "idle", "gone", "mixed", "large"].map(is_named),
        [true, false, false, false, false],
        "{refused:?}"
    );
    assert_eq!(destination.done("topics list -o name"), "mixed\nshort\n");

    let line = "backup restore b --exclude old,short";
    let preview = destination.expect(0, line, "topic mixed may at once delete 1 record older");
    assert!(preview.err.contains("topic large may at once delete 1 record beyond its retention.bytes"), "{preview:?}");

    let restored = destination.json(&format!("{line} --execute"));
    let expired = Vec::from_iter(restored["topics"].as_array().unwrap().iter().map(|topic| &topic["expired"]));
    assert_eq!(expired, [1, 1, 2, 1]);
    assert_eq!(destination.values("mixed", 0), ["20d", "15d", "1d"]);
}

#[test]
fn a_copy_is_refused_if_the_destination_would_delete_records_that_the_source_keeps() {
    let (source, destination) = sides([NO_RETENTION_CHECKS, NO_RETENTION_CHECKS]);
    source.done("topics create t late -c retention.ms=30d");
    produce_aged(&source, "t", &[40, 20, 1]);
    produce_aged(&source, "late", &[1, 20]);
    destination.done("topics create t recent late -c retention.ms=7d");
    destination.done("topics create longer -c retention.ms=25d");
    destination.done("topics create compacted -c cleanup.policy=compact");

    for options in ["--dry-run", "--state s", "--follow"] {
        source.expect(1, &format!("copy t t @TO {options}"), "topic t may at once delete 2 records");
    }
    source.expect(1, "copy t compacted @TO", "keeps only the last record of each key");
    assert!(destination.values("t", 0).is_empty());

    source.done("copy t longer @TO");
    source.done("copy t recent @TO --since -2d");
    source.expect(4, "copy late late @TO", "topic late may at once delete 1 record");
    source.expect(0, "copy t t @TO --state s --allow-partial", "; 2 older than the destination's retention");
    produce_aged(&source, "t", &[0]);
    assert_eq!(source.json("copy t t @TO --state s")["copied"], 1, "records that were copied earlier do not count");
}

#[test]
fn a_redrive_that_would_lose_a_record_is_refused_with_a_command_that_keeps_it() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create dead -c retention.ms=-1");
    source.done("topics create orders -c retention.ms=3d");
    let letter = |days: i64| {
        let header = serde_json::json!({"name": "kafka_dlt-original-topic", "value": "orders"});
        let timestamp = TimestampMs::now().0 - days * DAY_MS;
        format!("{}\n", serde_json::json!({"value": format!("{days}d"), "timestamp": timestamp, "headers": [header]}))
    };
    source.produce("dead --input-format json", &[0, 4, 5].map(letter).concat());

    source.expect(1, "redrive dead --dry-run", "topic orders may at once delete 2 records");
    let refused = source.expect(1, "redrive dead", "topic orders may at once delete 2 records");
    assert!(source.values("orders", 0).is_empty());
    assert_eq!(source.json("redrive dead --since -1d")["copied"], 1);

    for command in suggested_commands(&refused) {
        source.done(&command);
    }
    source.done("redrive dead");
    assert_eq!(source.values("orders", 0), ["0d", "4d", "5d"]);
    assert_eq!(source.config("orders", "retention.ms"), (9 * DAY_MS).to_string());
}

#[test]
fn a_redrive_refuses_a_record_that_is_about_to_expire() {
    let (source, _) = sides([&[], &[]]);
    source.done("topics create dead -c retention.ms=-1");
    source.done("topics create orders -c retention.ms=3d");
    let header = serde_json::json!({"name": "kafka_dlt-original-topic", "value": "orders"});
    let timestamp = TimestampMs::now().0 - 3 * DAY_MS + 1_800_000;
    let letter = serde_json::json!({"value": "late", "timestamp": timestamp, "headers": [header]});
    source.produce("dead --input-format json", &letter.to_string());

    source.expect(1, "redrive dead", "topic orders may at once delete 1 record");
}

#[test]
fn a_copy_and_a_replay_count_their_expired_records() {
    let (source, destination) = sides([&["log.retention.ms=-1"], &[]]);
    source.done("topics create t");
    produce_aged(&source, "t", &[20, 15, 1]);
    destination.done("topics create copied replayed");

    source.expect(0, "copy t copied @TO --allow-partial --dry-run", "; 2 older than the destination's retention");
    assert_eq!(source.json("copy t copied @TO --allow-partial")["expired"], 2);

    let dump = source.done("consume t --from-beginning --until end -f json -q");
    let replayed = destination.run("produce replayed --input-format json --allow-partial -o json", &dump);
    assert!(replayed.code == 0 && replayed.err.contains("; 2 older than the topic's retention"), "{replayed:?}");
    assert!(replayed.out.contains(r#""expired": 2"#), "{replayed:?}");
}
