//! Committed offsets: who may commit, when they count, and when they go.

use super::*;

#[test]
fn commits_are_checked_against_the_group() {
    let mut w = world();
    assert_eq!(w.commit("a", 3, "t", 1), ErrorCode::GroupIdNotFound);
    let (a, _) = w.join_dynamic("a");
    w.pass(3_000);
    assert_eq!(w.commit(&a, 1, "t", 1), ErrorCode::RebalanceInProgress, "it has no assignment yet");
    w.sync(&a, 1, &[]);
    assert_eq!(w.commit(&a, 1, "t", 1), ErrorCode::None);
    assert_eq!(w.commit(&a, 0, "t", 1), ErrorCode::IllegalGeneration);
    assert_eq!(w.commit("b", 1, "t", 1), ErrorCode::UnknownMemberId);
    assert_eq!(w.commit("", -1, "t", 1), ErrorCode::UnknownMemberId, "members are there to commit");
}

#[test]
fn a_consumer_without_group_management_makes_a_simple_group() {
    let mut w = world();
    assert_eq!(w.commit("", -1, "t", 42), ErrorCode::None);
    assert_eq!((w.state(), w.committed("t")), (GroupState::Empty, Some(42)));
    assert_eq!(&*w.shard.list().next().unwrap().protocol_type, "");
    w.fail_over();
    assert_eq!((w.state(), w.committed("t")), (GroupState::Empty, Some(42)));
}

#[test]
fn a_commit_is_seen_when_the_log_has_it_and_not_before() {
    let mut w = world();
    w.immediate = false;
    let to = w.send(Command::Commit(committer("", -1, "t", 42)));
    assert!(w.waits(to));
    assert_eq!(w.committed("t"), None);
    w.commit_next();
    assert_eq!(w.committed("t"), Some(42));
}

#[test]
fn a_commit_that_cannot_be_written_changes_nothing() {
    let mut w = world();
    w.commit("", -1, "t", 1);
    w.immediate = false;
    for (log, client) in [
        (ErrorCode::NotEnoughReplicas, ErrorCode::CoordinatorNotAvailable),
        (ErrorCode::NotLeaderOrFollower, ErrorCode::NotCoordinator),
        (ErrorCode::MessageTooLarge, ErrorCode::InvalidCommitOffsetSize),
    ] {
        let to = w.send(Command::Commit(committer("", -1, "t", 2)));
        w.fail_next(log);
        assert_eq!(w.answers[&to], Answer::Commit(vec![client]));
    }
    assert_eq!(w.committed("t"), Some(1));
}

#[test]
fn metadata_beyond_the_limit_fails_its_partition_alone() {
    let mut w = World::new(GroupConfig { offset_metadata_max: 4, ..GroupConfig::default() });
    let mut commit = committer("", -1, "t", 1);
    let mut big = commit.offsets[0].clone();
    (big.metadata, big.partition) = ("notes".into(), 1);
    commit.offsets.push(big);
    let to = w.send(Command::Commit(commit));
    assert_eq!(w.answers[&to], Answer::Commit(vec![ErrorCode::None, ErrorCode::OffsetMetadataTooLarge]));
}

#[test]
fn a_commit_keeps_the_session_alive() {
    let mut w = world();
    let a = w.stable("a");
    for n in 0..5 {
        w.pass(9_000);
        assert_eq!(w.commit(&a, 1, "t", n), ErrorCode::None);
    }
}

fn delete_offset(w: &mut World, topic: &str) -> Result<Vec<ErrorCode>, ErrorCode> {
    let partitions = vec![(Arc::from(topic), 0)];
    let to = w.send(Command::DeleteOffsets(DeleteOffsets { group: GROUP.into(), partitions }));
    match &w.answers[&to] {
        Answer::DeleteOffsets(answer) => answer.clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn offsets_of_topics_that_members_read_cannot_be_deleted() {
    let mut w = world();
    assert_eq!(delete_offset(&mut w, "t"), Err(ErrorCode::GroupIdNotFound));
    let a = w.stable("a");
    w.commit(&a, 1, "t", 1);
    w.commit(&a, 1, "u", 1);
    assert_eq!(delete_offset(&mut w, "t"), Ok(vec![ErrorCode::GroupSubscribedToTopic]));
    assert_eq!(delete_offset(&mut w, "u"), Ok(vec![ErrorCode::None]));
    assert_eq!((w.committed("t"), w.committed("u")), (Some(1), None));
}

#[test]
fn a_commit_on_its_way_does_not_outlive_the_deletion_of_its_offset() {
    let mut w = world();
    w.commit("", -1, "other", 1);
    w.immediate = false;
    w.send(Command::Commit(committer("", -1, "t", 42)));
    let partitions = vec![(Arc::from("t"), 0)];
    w.send(Command::DeleteOffsets(DeleteOffsets { group: GROUP.into(), partitions }));
    w.commit_next();
    w.commit_next();
    assert_eq!(w.committed("t"), None);
}

#[test]
fn only_an_empty_group_can_be_deleted_and_its_offsets_go_with_it() {
    let mut w = world();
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
fn whoever_joins_while_the_group_is_being_deleted_keeps_it() {
    let mut w = world();
    w.commit("", -1, "t", 1);
    w.immediate = false;
    w.send(Command::DeleteGroups(vec![GROUP.into()]));
    let (_, join) = w.join_dynamic("a");
    w.commit_next();
    w.pass(3_000);
    assert_eq!(w.joined(join).error, ErrorCode::None);
}

#[test]
fn offsets_of_an_empty_group_expire_together_a_week_after_it_emptied() {
    let mut w = world();
    let a = w.stable("a");
    w.commit(&a, 1, "t", 1);
    let week = 7 * 24 * 3_600_000;
    w.pass(9_000);
    w.leave(&[(&a, None)]);
    w.pass(week - 1_000_000);
    assert_eq!(w.committed("t"), Some(1));
    w.pass(2_000_000);
    assert_eq!((w.committed("t"), w.shard.group_count()), (None, 0));
}

#[test]
fn offsets_of_a_live_group_expire_for_topics_nobody_reads_any_more() {
    let mut w = World::new(GroupConfig { offsets_retention_ms: 1_200_000, ..GroupConfig::default() });
    let a = w.stable("a");
    w.commit(&a, 1, "t", 1);
    w.commit(&a, 1, "u", 1);
    for _ in 0..300 {
        w.pass(9_000);
        assert_eq!(w.beat(&a, 1), ErrorCode::None);
    }
    assert_eq!((w.committed("t"), w.committed("u")), (Some(1), None));
}

#[test]
fn a_simple_consumers_offset_expires_by_its_own_commit_or_by_the_retention_it_asked_for() {
    let mut w = world();
    w.commit("", -1, "default", 1);
    w.send(Command::Commit(Commit { retention_ms: Some(60_000), ..committer("", -1, "short", 1) }));
    w.pass(601_000);
    assert_eq!((w.committed("default"), w.committed("short")), (Some(1), None));
}

#[test]
fn expiry_waits_for_commits_on_their_way() {
    let mut w = World::new(GroupConfig { offsets_retention_ms: 1_000, ..GroupConfig::default() });
    w.commit("", -1, "t", 1);
    w.immediate = false;
    w.pass(599_000);
    w.send(Command::Commit(committer("", -1, "t", 2)));
    w.pass(2_000);
    w.commit_next();
    assert_eq!((w.committed("t"), w.writes.len()), (Some(2), 0));
}

#[test]
fn a_deleted_topic_takes_its_offsets_along() {
    let mut w = world();
    w.commit("", -1, "t", 1);
    w.commit("", -1, "u", 2);
    let forget = |id| Command::ForgetTopics(Arc::new(HashMap::from([(TopicName::new("t").unwrap(), id)])));
    w.send(forget(Uuid(7)));
    assert_eq!((w.committed("t"), w.committed("u")), (None, Some(2)));
    // Another topic may have the name by now, and commits of its own. What has no id was committed before there were two.
    for (topic_id, left) in [(Uuid(7), None), (Uuid(8), Some(3)), (Uuid::ZERO, None)] {
        let mut commit = committer("", -1, "t", 3);
        commit.offsets[0].topic_id = topic_id;
        w.send(Command::Commit(commit));
        w.send(forget(Uuid(7)));
        assert_eq!(w.committed("t"), left, "{topic_id}");
    }
}

#[test]
fn what_is_due_together_does_not_fail_together() {
    let mut w = World::new(GroupConfig { offsets_retention_check_interval_ms: 3_000, ..GroupConfig::default() });
    let idle = Commit { group: "idle".into(), retention_ms: Some(1), ..committer("", -1, "t", 1) };
    w.send(Command::Commit(idle));
    let (_, join) = w.join_dynamic("a");
    w.immediate = false;
    w.pass(3_000);
    assert_eq!(w.writes.len(), 1, "the tombstones of the idle group");
    w.fail_next(ErrorCode::NotEnoughReplicas);
    assert_eq!(w.joined(join).error, ErrorCode::None);
}

#[test]
fn a_group_that_is_not_stable_shows_its_members_without_their_metadata() {
    let mut w = world();
    let (_, _) = w.join_dynamic("a");
    let shown = w.shard.describe(GROUP).unwrap();
    assert_eq!((shown.state.name(), &*shown.protocol), ("PreparingRebalance", ""));
    assert!(shown.members[0].metadata.is_empty());
    let mut w = world();
    w.stable("a");
    let shown = w.shard.describe(GROUP).unwrap();
    assert_eq!((shown.state.name(), &*shown.protocol), ("Stable", "range"));
    assert_eq!((&shown.members[0].metadata, &*shown.members[0].assignment), (&subscription(&["t"]), &b"all"[..]));
    assert_eq!(&*shown.members[0].client_host, "/127.0.0.1");
}

/// Commits offset `offset` of topic `t` in a transaction of `producer`, as the log of `w` has it then.
fn commit_in_transaction(w: &mut World, producer: i64, offset: i64) {
    let mut out = w.shard.handle(Token(u64::MAX), Command::CommitInTransaction(committer("", -1, "t", offset)), w.now);
    assert_eq!(out.replies.pop().unwrap().answer, Answer::Commit(vec![ErrorCode::None]));
    for record in out.records {
        assert!(w.shard.apply_in_transaction(ProducerId(producer), record, w.now).is_empty());
    }
}

fn end_transaction(w: &mut World, producer: i64, is_committed: bool) {
    assert!(w.shard.end_transaction(ProducerId(producer), is_committed, w.now).is_empty());
}

#[test]
fn an_offset_of_a_transaction_counts_once_that_is_committed() {
    let mut w = world();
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
fn of_two_commits_the_one_that_was_written_later_counts_however_they_end() {
    let mut w = world();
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
fn a_group_that_is_deleted_takes_along_what_open_transactions_hold() {
    let mut w = world();
    commit_in_transaction(&mut w, 7, 5);
    assert_eq!(w.delete_group(), ErrorCode::None);
    assert!(!w.shard.is_unstable(GROUP, "t", 0));
    end_transaction(&mut w, 7, true);
    assert_eq!(w.committed("t"), None);
}

#[test]
fn offsets_survive_the_tombstone_that_kafka_writes_when_a_group_changes_its_protocol() {
    let mut w = world();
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
    let mut w = world();
    w.commit("", -1, "t", 10);
    let mut shard = Shard::new(Arc::new(GroupConfig::default()));
    assert!(shard.apply_in_transaction(ProducerId(7), w.log[0].clone(), w.now).is_empty());
    assert!(shard.apply(Record::Group { group: GROUP.into(), value: None }, w.now).is_empty());
    assert!(shard.loaded(w.now).is_empty());
    assert!(shard.end_transaction(ProducerId(7), true, w.now).is_empty());
    w.shard = shard;
    assert_eq!((w.committed("t"), w.state()), (Some(10), GroupState::Empty));
}
