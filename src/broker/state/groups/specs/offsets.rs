//! Tests of offset commit validation, visibility, deletion and expiry.

use super::*;

#[test]
fn commits_are_checked_against_the_group() {
    let mut w = harness();
    assert_eq!(w.commit("a", 3, "t", 1), ErrorCode::GroupIdNotFound);
    let (a, _) = w.join_dynamic("a");
    w.advance(3_000);
    assert_eq!(w.commit(&a, 1, "t", 1), ErrorCode::RebalanceInProgress, "the member has no assignment yet");
    w.sync(&a, 1, &[]);
    assert_eq!(w.commit(&a, 1, "t", 1), ErrorCode::None);
    assert_eq!(w.commit(&a, 0, "t", 1), ErrorCode::IllegalGeneration);
    assert_eq!(w.commit("b", 1, "t", 1), ErrorCode::UnknownMemberId);
    assert_eq!(w.commit("", -1, "t", 1), ErrorCode::UnknownMemberId, "only members may commit to a non-empty group");
}

#[test]
fn a_consumer_without_group_management_makes_a_simple_group() {
    let mut w = harness();
    assert_eq!(w.commit("", -1, "t", 42), ErrorCode::None);
    assert_eq!((w.state(), w.committed("t")), (GroupState::Empty, Some(42)));
    assert_eq!(&*w.shard.list().next().unwrap().protocol_type, "");
    w.fail_over();
    assert_eq!((w.state(), w.committed("t")), (GroupState::Empty, Some(42)));
}

#[test]
fn offset_is_visible_only_after_commit() {
    let mut w = harness();
    w.immediate = false;
    let to = w.send(Command::Commit(commit_request("", -1, "t", 42)));
    assert!(w.is_pending(to));
    assert_eq!(w.committed("t"), None);
    w.commit_next();
    assert_eq!(w.committed("t"), Some(42));
}

#[test]
fn a_commit_that_cannot_be_written_changes_nothing() {
    let mut w = harness();
    w.commit("", -1, "t", 1);
    w.immediate = false;
    for (log, client) in [
        (ErrorCode::NotEnoughReplicas, ErrorCode::CoordinatorNotAvailable),
        (ErrorCode::NotLeaderOrFollower, ErrorCode::NotCoordinator),
        (ErrorCode::MessageTooLarge, ErrorCode::InvalidCommitOffsetSize),
    ] {
        let to = w.send(Command::Commit(commit_request("", -1, "t", 2)));
        w.fail_next(log);
        assert_eq!(w.responses[&to], GroupResponse::Commit(vec![client]));
    }
    assert_eq!(w.committed("t"), Some(1));
}

#[test]
fn oversized_metadata_fails_only_its_partition() {
    let mut w = Harness::new(GroupConfig { offset_metadata_max: 4, ..GroupConfig::default() });
    let mut commit = commit_request("", -1, "t", 1);
    let mut big = commit.offsets[0].clone();
    (big.metadata, big.partition) = ("notes".into(), 1);
    commit.offsets.push(big);
    let to = w.send(Command::Commit(commit));
    assert_eq!(w.responses[&to], GroupResponse::Commit(vec![ErrorCode::None, ErrorCode::OffsetMetadataTooLarge]));
}

#[test]
fn a_commit_keeps_the_session_alive() {
    let mut w = harness();
    let a = w.stable("a");
    for n in 0..5 {
        w.advance(9_000);
        assert_eq!(w.commit(&a, 1, "t", n), ErrorCode::None);
    }
}

fn delete_offset(w: &mut Harness, topic: &str) -> Result<Vec<ErrorCode>, ErrorCode> {
    let partitions = vec![(Arc::from(topic), 0)];
    let to = w.send(Command::DeleteOffsets(DeleteOffsets { group: GROUP.into(), partitions }));
    match &w.responses[&to] {
        GroupResponse::DeleteOffsets(response) => response.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn offsets_of_subscribed_topics_cannot_be_deleted() {
    let mut w = harness();
    assert_eq!(delete_offset(&mut w, "t"), Err(ErrorCode::GroupIdNotFound));
    let a = w.stable("a");
    w.commit(&a, 1, "t", 1);
    w.commit(&a, 1, "u", 1);
    assert_eq!(delete_offset(&mut w, "t"), Ok(vec![ErrorCode::GroupSubscribedToTopic]));
    assert_eq!(delete_offset(&mut w, "u"), Ok(vec![ErrorCode::None]));
    assert_eq!((w.committed("t"), w.committed("u")), (Some(1), None));
}

#[test]
fn offset_delete_covers_commits_in_flight() {
    let mut w = harness();
    w.commit("", -1, "other", 1);
    w.immediate = false;
    w.send(Command::Commit(commit_request("", -1, "t", 42)));
    let partitions = vec![(Arc::from("t"), 0)];
    w.send(Command::DeleteOffsets(DeleteOffsets { group: GROUP.into(), partitions }));
    w.commit_next();
    w.commit_next();
    assert_eq!(w.committed("t"), None);
}

#[test]
fn deletes_only_empty_groups_with_their_offsets() {
    let mut w = harness();
    assert_eq!(w.delete_group(), ErrorCode::GroupIdNotFound);
    let a = w.stable("a");
    w.commit(&a, 1, "t", 1);
    assert_eq!(w.delete_group(), ErrorCode::NonEmptyGroup);
    w.leave(&[(&a, None)]);
    assert_eq!(w.delete_group(), ErrorCode::None);
    assert_eq!((w.shard.group_count(), w.committed("t")), (0, None));
    w.fail_over();
    assert_eq!((w.shard.group_count(), w.committed("t")), (0, None));
}

#[test]
fn join_during_deletion_keeps_the_group() {
    let mut w = harness();
    w.commit("", -1, "t", 1);
    w.immediate = false;
    w.send(Command::DeleteGroups(vec![GROUP.into()]));
    let (_, join) = w.join_dynamic("a");
    w.commit_next();
    w.advance(3_000);
    assert_eq!(w.joined(join).error, ErrorCode::None);
}

#[test]
fn offsets_of_an_empty_group_expire_together_a_week_after_it_emptied() {
    let mut w = harness();
    let a = w.stable("a");
    w.commit(&a, 1, "t", 1);
    let week = 7 * 24 * 3_600_000;
    w.advance(9_000);
    w.leave(&[(&a, None)]);
    w.advance(week - 1_000_000);
    assert_eq!(w.committed("t"), Some(1));
    w.advance(2_000_000);
    assert_eq!((w.committed("t"), w.shard.group_count()), (None, 0));
}

#[test]
fn offsets_of_unsubscribed_topics_expire() {
    let mut w = Harness::new(GroupConfig { offsets_retention_ms: 1_200_000, ..GroupConfig::default() });
    let a = w.stable("a");
    w.commit(&a, 1, "t", 1);
    w.commit(&a, 1, "u", 1);
    for _ in 0..300 {
        w.advance(9_000);
        assert_eq!(w.heartbeat(&a, 1), ErrorCode::None);
    }
    assert_eq!((w.committed("t"), w.committed("u")), (Some(1), None));
}

#[test]
fn simple_consumer_offsets_expire_by_commit_time_or_retention() {
    let mut w = harness();
    w.commit("", -1, "default", 1);
    w.send(Command::Commit(Commit { retention_ms: Some(60_000), ..commit_request("", -1, "short", 1) }));
    w.advance(601_000);
    assert_eq!((w.committed("default"), w.committed("short")), (Some(1), None));
}

#[test]
fn expiry_waits_for_commits_in_flight() {
    let mut w = Harness::new(GroupConfig { offsets_retention_ms: 1_000, ..GroupConfig::default() });
    w.commit("", -1, "t", 1);
    w.immediate = false;
    w.advance(599_000);
    w.send(Command::Commit(commit_request("", -1, "t", 2)));
    w.advance(2_000);
    w.commit_next();
    assert_eq!((w.committed("t"), w.writes.len()), (Some(2), 0));
}

#[test]
fn topic_deletion_deletes_its_offsets() {
    let mut w = harness();
    w.commit("", -1, "t", 1);
    w.commit("", -1, "u", 2);
    let forget = |id| Command::ForgetTopics(Arc::new(HashMap::from([(TopicName::new("t").unwrap(), id)])));
    w.send(forget(Uuid(7)));
    assert_eq!((w.committed("t"), w.committed("u")), (None, Some(2)));
    // A new topic may have the same name and its own offsets. An offset without a topic ID predates the new topic.
    for (topic_id, left) in [(Uuid(7), None), (Uuid(8), Some(3)), (Uuid::ZERO, None)] {
        let mut commit = commit_request("", -1, "t", 3);
        commit.offsets[0].topic_id = topic_id;
        w.send(Command::Commit(commit));
        w.send(forget(Uuid(7)));
        assert_eq!(w.committed("t"), left, "{topic_id}");
    }
}

#[test]
fn simultaneous_timers_fail_independently() {
    let mut w = Harness::new(GroupConfig { offsets_retention_check_interval_ms: 3_000, ..GroupConfig::default() });
    let idle = Commit { group: "idle".into(), retention_ms: Some(1), ..commit_request("", -1, "t", 1) };
    w.send(Command::Commit(idle));
    let (_, join) = w.join_dynamic("a");
    w.immediate = false;
    w.advance(3_000);
    assert_eq!(w.writes.len(), 1, "the tombstones of the idle group");
    w.fail_next(ErrorCode::NotEnoughReplicas);
    assert_eq!(w.joined(join).error, ErrorCode::None);
}

#[test]
fn describe_omits_metadata_unless_stable() {
    let mut w = harness();
    let (_, _) = w.join_dynamic("a");
    let shown = w.shard.describe(GROUP).unwrap();
    assert_eq!((shown.state.name(), &*shown.protocol), ("PreparingRebalance", ""));
    assert!(shown.members[0].metadata.is_empty());
    let mut w = harness();
    w.stable("a");
    let shown = w.shard.describe(GROUP).unwrap();
    assert_eq!((shown.state.name(), &*shown.protocol), ("Stable", "range"));
    assert_eq!((&shown.members[0].metadata, &*shown.members[0].assignment), (&subscription(&["t"]), &b"all"[..]));
    assert_eq!(&*shown.members[0].client_host, "/127.0.0.1");
}

/// Commits `offset` for topic `t` in a transaction of `producer`, and applies the records.
fn commit_in_transaction(w: &mut Harness, producer: i64, offset: i64) {
    let mut out =
        w.shard.handle(Token(u64::MAX), Command::CommitInTransaction(commit_request("", -1, "t", offset)), w.now);
    assert_eq!(out.replies.pop().unwrap().answer, GroupResponse::Commit(vec![ErrorCode::None]));
    for record in out.records {
        assert!(w.shard.apply_in_transaction(ProducerId(producer), record, w.now).is_empty());
    }
}

fn end_transaction(w: &mut Harness, producer: i64, is_committed: bool) {
    assert!(w.shard.end_transaction(ProducerId(producer), is_committed, w.now).is_empty());
}

#[test]
fn transactional_offset_takes_effect_on_commit() {
    let mut w = harness();
    w.commit("", -1, "t", 1);
    for (is_committed, after) in [(false, 1), (true, 5)] {
        commit_in_transaction(&mut w, 7, 5);
        assert!(w.shard.is_unstable(GROUP, "t", 0));
        assert_eq!(w.committed("t"), Some(1));
        end_transaction(&mut w, 7, is_committed);
        assert!(!w.shard.is_unstable(GROUP, "t", 0));
        assert_eq!(w.committed("t"), Some(after));
    }
}

#[test]
fn later_write_wins_regardless_of_marker_order() {
    let mut w = harness();
    commit_in_transaction(&mut w, 1, 10);
    commit_in_transaction(&mut w, 2, 20);
    end_transaction(&mut w, 2, true);
    end_transaction(&mut w, 1, true);
    assert_eq!(w.committed("t"), Some(20));
    commit_in_transaction(&mut w, 1, 30);
    w.commit("", -1, "t", 40);
    end_transaction(&mut w, 1, true);
    assert_eq!(w.committed("t"), Some(40));
}

#[test]
fn group_deletion_removes_pending_offsets() {
    let mut w = harness();
    commit_in_transaction(&mut w, 7, 5);
    assert_eq!(w.delete_group(), ErrorCode::None);
    assert!(!w.shard.is_unstable(GROUP, "t", 0));
    end_transaction(&mut w, 7, true);
    assert_eq!(w.committed("t"), None);
}

#[test]
fn offsets_survive_the_tombstone_that_kafka_writes_when_a_group_changes_its_protocol() {
    let mut w = harness();
    let member = w.stable("a");
    w.commit(&member, 1, "t", 10);
    w.log.push(Record::Group { group: GROUP.into(), value: None });
    w.fail_over();
    assert_eq!((w.committed("t"), w.shard.offsets(GROUP).count()), (Some(10), 1));
    assert_eq!((w.state(), w.shard.list().count()), (GroupState::Empty, 1));
    assert_eq!(w.delete_group(), ErrorCode::None);
    w.fail_over();
    assert_eq!((w.committed("t"), w.shard.list().count()), (None, 0));
}

#[test]
fn transactional_offsets_survive_a_change_of_protocol_before_their_marker() {
    let mut w = harness();
    w.commit("", -1, "t", 10);
    let mut shard = Shard::new(Arc::new(GroupConfig::default()));
    assert!(shard.apply_in_transaction(ProducerId(7), w.log[0].clone(), w.now).is_empty());
    assert!(shard.apply(Record::Group { group: GROUP.into(), value: None }, w.now).is_empty());
    assert!(shard.loaded(w.now).is_empty());
    assert!(shard.end_transaction(ProducerId(7), true, w.now).is_empty());
    w.shard = shard;
    assert_eq!((w.committed("t"), w.state()), (Some(10), GroupState::Empty));
}
