use std::sync::Arc;

use super::*;
use crate::collect::configs::{Configs, TopicConfig};
use crate::collect::fixtures;
use crate::collect::topics::Covered;
use crate::survey::Survey;
use crate::{CheckId, Snapshot};
use logbus_model::ErrorCode;
use logbus_ops::log_dirs::Replica;
use logbus_wire::messages::describe_load::{ClientLoad, Load, TopicLoad};

const GIB: i64 = 1 << 30;
const MIB: i64 = 1 << 20;

/// Returns a disk of 100 GiB that is so many percent full, with replicas of these sizes.
fn dir(used_percent: i64, replicas: &[(&str, i32, i64)]) -> Vec<LogDirDescription> {
    let replica = |&(topic, partition, size): &(&str, i32, i64)| Replica {
        topic: topic.to_owned(),
        partition,
        size,
        offset_lag: 0,
        is_future: false,
        is_uncleanable: false,
    };
    vec![LogDirDescription {
        path: "/data".to_owned(),
        error: ErrorCode::None,
        total_bytes: Some(100 * GIB),
        usable_bytes: Some((100 - used_percent) * GIB),
        replicas: replicas.iter().map(replica).collect(),
    }]
}

/// Returns three brokers. Broker 1 is 90% full with these replicas, which broker 2 has too. Broker 3 has none.
fn cluster(replicas: &[(&str, i32, i64)], third_used_percent: i64, overrides: &str) -> Collected {
    let mut inspection = fixtures::inspection(3, &[("logs", &[&[1, 2], &[2, 1]]), ("new", &[&[1, 2]])]);
    inspection.facts.log_dirs = [(1, dir(90, replicas)), (2, dir(50, &[])), (3, dir(third_used_percent, &[]))].into();

    let mut configs = Covered::<Configs>::default();
    configs.value.topics.extend(["logs", "new"].map(|topic| (topic.to_owned(), TopicConfig::with(overrides))));
    let mut collected = Collected::new(inspection);
    collected.topics.configs = Some(Arc::new(configs));
    collected
}

fn with_writer(mut collected: Collected, topic: &str, bytes_per_second: i64) -> Collected {
    let topics =
        vec![TopicLoad { name: topic.to_owned(), recent_bytes_in: bytes_per_second * 10, recent_bytes_out: 0 }];
    let writer = ClientLoad { client_id: "importer".to_owned(), topics, ..ClientLoad::default() };
    collected.loads.measured.loads.insert(1, Load { window_ms: 10_000, ..Load::default() });
    collected.loads.writers.insert(1, vec![writer]);
    collected
}

fn full_disk(collected: &Collected) -> Disk {
    explain(collected, 85.0, &mut Memory::default()).remove(0)
}

fn fix_of(collected: &Collected) -> Option<String> {
    full_disk(collected).fix.map(|fix| fix.command().to_string())
}

const LOGS: [(&str, i32, i64); 2] = [("logs", 0, 30 * GIB), ("logs", 1, 20 * GIB)];

#[test]
fn a_topic_that_grows_fast_is_named_with_its_client_and_otherwise_the_largest() {
    let named = |rate| {
        let collected = cluster(&[("logs", 0, 60 * GIB), ("new", 0, 6 * GIB)], 90, "");
        let DiskContent { topic, client, .. } = full_disk(&with_writer(collected, "new", rate)).content;
        (topic.unwrap(), client)
    };

    assert_eq!(named(4 * MIB), ("new".to_owned(), Some("importer".to_owned())));
    assert_eq!(named(1_000), ("logs".to_owned(), None));
}

#[test]
fn a_poller_sees_the_growth_on_any_broker() {
    let mut memory = Memory::default();
    let mut content_at = |now_ms, new_bytes| {
        let mut collected = cluster(&[("logs", 0, 60 * GIB), ("new", 0, new_bytes)], 90, "");
        collected.inspection.facts.now_ms = now_ms;
        explain(&collected, 85.0, &mut memory).remove(0).content
    };

    assert_eq!(content_at(0, 6 * GIB).topic.as_deref(), Some("logs"));
    let content = content_at(15_000, 6 * GIB + 60 * MIB);
    assert_eq!((content.topic.as_deref(), content.bytes_per_second), (Some("new"), Some(4 * MIB)));
}

#[test]
fn a_topic_that_the_metadata_hides_is_not_named() {
    let disk = full_disk(&cluster(&[("secret", 0, 80 * GIB), ("logs", 0, MIB)], 10, ""));
    assert_eq!((disk.content.topic.as_deref(), disk.fix), (Some("logs"), None));
}

#[test]
fn partitions_move_to_a_broker_that_has_space_and_lacks_them() {
    let moved = |partition| Some(format!("logbus partitions reassign move logs:{partition} --onto 2,3"));
    assert_eq!(fix_of(&cluster(&LOGS, 10, "")), moved(0));
    assert_eq!(fix_of(&cluster(&LOGS, 55, "")), moved(1));

    let mut same_rack = cluster(&LOGS, 10, "cleanup.policy=compact");
    for (broker, rack) in same_rack.inspection.metadata.brokers.values_mut().zip(["a", "b", "b"]) {
        broker.rack = Some(rack.to_owned());
    }
    assert_eq!(fix_of(&same_rack), None);
}

#[test]
fn without_space_elsewhere_a_size_limit_frees_the_excess_in_whole_segments() {
    let fix = full_disk(&cluster(&LOGS, 80, "")).fix;
    assert_eq!(
        fix,
        Some(Fix::LimitTopicSize { topic: "logs".to_owned(), retention_bytes: 19 * GIB, segment_bytes: None })
    );
}

#[test]
fn a_segment_that_defeats_the_limit_is_made_smaller_if_new_records_can_roll_it() {
    let one_segment = || cluster(&[("new", 0, 8 * GIB - MIB)], 80, "segment.bytes=8589934592");

    assert_eq!(fix_of(&one_segment()), None);
    assert_eq!(
        fix_of(&with_writer(one_segment(), "new", MIB)).unwrap(),
        "logbus configs set --topic new retention.bytes=858783744 segment.bytes=213909504 --dry-run"
    );
}

#[test]
fn no_records_are_deleted_of_state_or_for_little_space() {
    for overrides in ["cleanup.policy=compact,delete", "remote.storage.enable=true", "retention.bytes=1000000000"] {
        assert_eq!(fix_of(&cluster(&LOGS, 80, overrides)), None, "{overrides}");
    }
    assert_eq!(fix_of(&cluster(&[("logs", 0, 500 * MIB)], 80, "segment.bytes=1048576")), None);
}

#[test]
fn no_second_limit_is_offered_while_the_deleted_files_are_still_on_the_disk() {
    let shrunk = [("logs", 0, 19 * GIB), ("logs", 1, 19 * GIB)];
    assert_eq!(fix_of(&cluster(&shrunk, 80, &format!("retention.bytes={}", 19 * GIB))), None);

    // A poller may still have the old configs.
    let mut memory = Memory::default();
    assert!(explain(&cluster(&LOGS, 80, ""), 85.0, &mut memory)[0].fix.is_some());
    assert_eq!(explain(&cluster(&shrunk, 80, ""), 85.0, &mut memory)[0].fix, None);
    assert!(memory.needs_new_configs);
}

#[test]
fn stored_surveys_with_and_without_the_content_give_their_finding() {
    let finding = |disk: &str| {
        let survey: Survey = serde_json::from_str(&format!(r#"{{"disks":[{disk}]}}"#)).unwrap();
        let evaluation = Snapshot { survey: Some(Arc::new(survey)), ..Snapshot::default() }.evaluate();
        evaluation.of_check(CheckId::Disk).next().unwrap().clone()
    };

    let old = finding(r#"{"broker":4,"offline_dirs":0,"used_percent":91.0}"#);
    assert_eq!(old.to_string(), "the disk of broker 4 is 91% full");

    let new = finding(
        r#"{"broker":4,"used_percent":91.0,
            "content":{"log_dir":"/data","topic":"t","topic_bytes":1073741824,"bytes_per_second":1048576,"client":"c"},
            "fix":{"type":"move_partitions","topic":"t","partitions":[0],"onto":[5]}}"#,
    );
    assert_eq!(new.effects, ["topic t has 1.0 GiB on it and grows by 1.0 MB/s (written by client c)"]);
    assert!(matches!(new.next.fix(), Some(Fix::MovePartitions { .. })));
    assert_eq!(serde_json::to_value(&new.evidence).unwrap()["client"], "c");
}

#[test]
fn a_topic_that_is_smaller_than_the_excess_has_not_filled_the_disk() {
    let collected = cluster(&[("logs", 0, 80 * GIB), ("new", 0, 3 * GIB)], 90, "");
    let disk = full_disk(&with_writer(collected, "new", 10 * MIB));
    assert_eq!((disk.content.topic.as_deref(), disk.content.other_bytes), (Some("logs"), None));
}

#[test]
fn other_files_are_named_and_no_deletion_is_offered_that_cannot_end_the_finding() {
    let collected = cluster(&[("new", 0, 3 * GIB)], 90, "segment.bytes=1048576");
    let disk = full_disk(&with_writer(collected, "new", MIB));
    assert_eq!((disk.content.other_bytes, disk.fix), (Some(87 * GIB), None));
}
