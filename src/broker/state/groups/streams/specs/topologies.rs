//! Validation and configuration of topologies.

use super::super::layout::Layout;
use super::super::topology::Topology;
use super::*;
use logbus_wire::messages::streams_group_heartbeat::{self as wire, CopartitionGroup, Subtopology};

/// Returns the status detail of a first join, and the topics to create with their partition counts.
fn configure(topics: &[(&str, i32)], subtopologies: Vec<Subtopology>) -> (String, String) {
    let mut harness = Harness::new(topics);
    let result = harness.try_send(join("a", "p", subtopologies)).unwrap();
    assert_eq!(harness.group().state_name(), "NotReady");
    let topics = result.topics_to_create.iter().map(|topic| format!("{}:{}", topic.name, topic.num_partitions));
    (result.response.status.unwrap().remove(0).status_detail, topics.collect::<Vec<_>>().join(" "))
}

/// Returns a join of `sources` with the repartition topics `r1` and `r2`, which are written from `in1` and `in2`.
fn copartitioned(sources: &[&str], fixed_counts: [i32; 2]) -> Vec<Subtopology> {
    let mut join = subtopology("2", [sources, &["r1", "r2"], &[], &["log"]]);
    join.repartition_source_topics.iter_mut().zip(fixed_counts).for_each(|(topic, count)| topic.partitions = count);
    join.copartition_groups = vec![CopartitionGroup {
        source_topics: (0..).take(sources.len()).collect(),
        repartition_source_topics: vec![0, 1],
        ..CopartitionGroup::default()
    }];
    vec![subtopology("0", [&["in1"], &[], &["r1"], &[]]), subtopology("1", [&["in2"], &[], &["r2"], &[]]), join]
}

#[test]
fn tasks_are_assigned_once_all_topics_exist() {
    let mut harness = Harness::new(&[]);
    assert_eq!(statuses(&harness.send(join("a", "p", word_count()))), [StatusCode::MissingSourceTopics as i8]);
    harness.set_topics(&[("lines", 3)]);
    let result = harness.try_send(heartbeat("a", 2, None)).unwrap();
    assert_eq!(result.response.status.unwrap()[0].status_detail, "Internal topics are missing: counts, words");
    assert!(result.topics_to_create.iter().all(|topic| (topic.num_partitions, topic.replication_factor) == (3, -1)));
    harness.set_topics(&word_count_topics(3));
    assert_eq!(assignment(&harness.send(heartbeat("a", 3, None))).unwrap().len(), 6);
    let described = harness.shard.describe_streams_group(GROUP).unwrap();
    assert_eq!(described.topology.unwrap().subtopologies.unwrap()[1].state_changelog_topics[0].partitions, 3);

    harness.set_topics(&[("lines", 4)]);
    let response = harness.send(heartbeat("a", 4, None));
    assert_eq!(assignment(&response), Some(Tasks::new()));
    assert_eq!(
        response.status.unwrap()[0].status_detail,
        "Existing topic words has different number of partitions: expected 4, found 3"
    );
}

#[test]
fn copartitioned_topics_get_the_same_partition_count() {
    let topics = [("in1", 2), ("in2", 5), ("a", 3), ("b", 4)];
    let configure = |sources, fixed_counts| configure(&topics, copartitioned(sources, fixed_counts));
    assert_eq!(configure(&[], [0, 0]).1, "log:5 r1:5 r2:5");
    assert_eq!(configure(&[], [7, 0]).1, "log:7 r1:7 r2:7");
    assert_eq!(configure(&["a"], [0, 3]).1, "log:3 r1:3 r2:3");
    let differ = "Following topics do not have the same number of partitions:";
    assert_eq!(configure(&["a", "b"], [0, 0]), (format!("{differ} [{{a=3, b=4}}]"), String::new()));
    assert_eq!(configure(&[], [7, 8]).0, format!("{differ} [{{r1=7, r2=8}}]"));
    assert_eq!(
        configure(&["a"], [7, 0]).0,
        "Number of partitions [7] of repartition topic [r1] doesn't match number of partitions [3] of the source topic."
    );
    assert_eq!(
        configure(&["v", "w", "x", "y", "z"], [0, 0]).0,
        "Source topics v, w, x and 2 additional topics are missing."
    );
}

#[test]
fn partition_counts_pass_through_subtopologies_in_any_order() {
    let chain = vec![
        subtopology("0", [&[], &["r2"], &[], &[]]),
        subtopology("1", [&[], &["r1"], &["r2"], &[]]),
        subtopology("2", [&["a", "b"], &[], &["r1"], &[]]),
    ];
    assert_eq!(configure(&[("a", 2), ("b", 6)], chain).1, "r1:6 r2:6");
}

/// Returns a topology that repartitions `wide` into `r1`, and merges that with `narrow` into `r2`.
fn merge_after(unrelated: usize) -> Vec<Subtopology> {
    let mut all = vec![subtopology("0", [&["wide"], &[], &["r1"], &[]])];
    all.extend((1..=unrelated).map(|id| subtopology(&id.to_string(), [&["other"], &[], &[], &[]])));
    all.push(subtopology(&(unrelated + 1).to_string(), [&["narrow"], &["r1"], &["r2"], &[]]));
    all.push(subtopology(&(unrelated + 2).to_string(), [&[], &["r2"], &[], &[]]));
    all
}

#[test]
fn repartition_topics_get_the_partition_counts_that_kafka_computes() {
    let topics = [("wide", 6), ("narrow", 2), ("other", 1), ("in1", 2), ("in2", 5)];
    assert_eq!(configure(&topics, merge_after(0)).1, "r1:6 r2:6");
    assert_eq!(configure(&topics, merge_after(10)).1, "r1:6 r2:2");
    let two_passes = vec![
        subtopology("0", [&[], &["r1"], &["r2"], &[]]),
        subtopology("1", [&["wide"], &[], &["r1"], &[]]),
        subtopology("2", [&["narrow"], &["r2"], &["r3"], &[]]),
        subtopology("3", [&[], &["r3"], &[], &[]]),
    ];
    assert_eq!(configure(&topics, two_passes).1, "r1:6 r2:6 r3:2");
    let mut fixed_elsewhere = copartitioned(&[], [0, 0]);
    fixed_elsewhere.push(subtopology("3", [&[], &["r3"], &[], &[]]));
    fixed_elsewhere[3].repartition_source_topics[0].partitions = 3;
    assert_eq!(configure(&topics, fixed_elsewhere).1, "log:3 r1:3 r2:3 r3:3");
}

#[test]
fn repartition_topics_that_kafka_or_an_earlier_release_created_are_accepted() {
    let topics = |r2| [("wide", 6), ("narrow", 2), ("other", 1), ("r1", 6), ("r2", r2)];
    for r2 in [2, 6] {
        assert!(statuses(&Harness::new(&topics(r2)).send(join("a", "p", merge_after(10)))).is_empty());
    }
    assert!(configure(&topics(3), merge_after(10)).0.ends_with("expected 2, found 3"));
}

#[test]
fn an_older_topology_is_stale_and_a_newer_one_is_rejected() {
    let mut harness = Harness::new(&word_count_topics(1));
    let with_epoch = |member, epoch, subtopologies| Request {
        topology: Some(wire::Topology { epoch, subtopologies }),
        ..join(member, "p", Vec::new())
    };
    let other = || word_count()[..1].to_vec();
    harness.send(with_epoch("a", 5, word_count()));
    assert!(statuses(&harness.send(with_epoch("b", 5, word_count().into_iter().rev().collect()))).is_empty());
    assert_eq!(statuses(&harness.send(with_epoch("c", 4, other()))), [StatusCode::StaleTopology as i8]);
    for request in [with_epoch("d", 5, other()), with_epoch("d", 6, word_count())] {
        assert_eq!(error(&mut harness, request).1, "Topology updates are not supported yet.");
    }
}

#[test]
fn invalid_topologies_create_no_group() {
    let reading = |topic| vec![subtopology("0", [&[topic], &[], &[], &[]])];
    let changed = |change: fn(&mut Subtopology)| {
        let mut subtopologies = word_count();
        change(&mut subtopologies[1]);
        subtopologies
    };
    fn config(bytes: usize) -> KeyValue {
        KeyValue { key: "k".into(), value: "v".repeat(bytes) }
    }
    let cases = [
        (reading("__consumer_offsets"), "Use of Kafka internal topics __consumer_offsets"),
        (reading("a b"), "Topic names a b are not valid"),
        (vec![subtopology("0", [&[], &["r"], &["r"], &[]])], "There may be loops"),
        (word_count()[1..].to_vec(), "never used as a sink topic"),
        (changed(|sub| sub.repartition_source_topics.clear()), "No source topics found for subtopology 1"),
        (changed(|sub| sub.subtopology_id = "0".into()), "Subtopology 0 is defined more than once."),
        (changed(|sub| sub.state_changelog_topics[0].partitions = 3), "must have an undefined partition count"),
        (changed(|sub| sub.repartition_source_topics[0].partitions = -2), "negative partition count"),
        (changed(|sub| sub.state_changelog_topics[0].topic_configs = vec![config(1); 2]), "set more than once"),
        (changed(|sub| sub.state_changelog_topics[0].topic_configs = vec![config(40_000)]), "is longer than"),
        (changed(|sub| sub.state_changelog_topics[0].topic_configs = vec![config(1_000_000)]), "the limit is"),
        (
            changed(|sub| {
                sub.copartition_groups = vec![CopartitionGroup { source_topics: vec![-1], ..Default::default() }]
            }),
            "out of range",
        ),
    ];
    let mut harness = Harness::new(&[]);
    for (subtopologies, expected) in cases {
        let (code, message) = error(&mut harness, join("a", "p", subtopologies));
        assert!(code == ErrorCode::StreamsInvalidTopology && message.contains(expected), "{code}: {message}");
    }
    let regex = changed(|sub| sub.source_topic_regex.push(".*".into()));
    assert_eq!(error(&mut harness, join("a", "p", regex)).0, ErrorCode::InvalidRequest);
    assert_eq!(harness.shard.group_count(), 0);
}

#[test]
fn the_number_of_tasks_is_limited() {
    let topology = Topology::from_request(wire::Topology { epoch: 0, subtopologies: word_count() }).unwrap();
    assert!(Layout::new(&topology, |_| Some(50_000)).is_ok());
    assert_eq!(Layout::new(&topology, |_| Some(50_001)).unwrap_err().code, ErrorCode::StreamsInvalidTopology);
}

#[test]
fn a_negative_topology_epoch_is_not_stored() {
    let mut harness = Harness::new(&word_count_topics(1));
    let topology = Some(wire::Topology { epoch: -1, subtopologies: word_count() });
    let (code, _) = error(&mut harness, Request { topology, ..join("a", "p", Vec::new()) });
    assert_eq!((code, harness.shard.group_count()), (ErrorCode::StreamsInvalidTopology, 0));
}
