//! Tests of the group coordinator on an in-memory log.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use super::*;
use crate::runtime::coordinators::coordinator::MemoryLog;
use logbus_model::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, TimestampMs, TopicName, Uuid};
use logbus_state::groups::{
    Command, Commit, GroupConfig, GroupResponse, Heartbeat, Join, JoinResult, Leave, Leaving, PartitionCommit,
    Protocol, Sync,
};
use logbus_wire::batch::{BatchBuilder, BuilderOptions, EndTxnMarker, RecordToWrite, end_txn_batch};

const PARTITIONS: i32 = 4;

fn settings() -> CoordinatorSettings {
    CoordinatorSettings {
        groups: GroupConfig { initial_rebalance_delay_ms: 0, ..GroupConfig::default() },
        partitions: PARTITIONS,
        ..CoordinatorSettings::default()
    }
}

async fn start_coordinator(log: &MemoryLog, settings: CoordinatorSettings) -> GroupCoordinator {
    let coordinator = GroupCoordinator::new(Arc::new(log.clone()), settings);
    for partition in 0..PARTITIONS {
        coordinator.engine().on_leadership(partition, LeaderEpoch(0));
    }
    while coordinator.list().is_err() {
        tokio::task::yield_now().await;
    }
    coordinator
}

fn join(group: &str, member_id: &str) -> Join {
    Join {
        group: group.into(),
        member_id: member_id.into(),
        instance_id: None,
        client_id: "app".into(),
        client_host: "/127.0.0.1".into(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".into(),
        protocols: vec![Protocol { name: "range".into(), metadata: bytes::Bytes::new() }],
        fresh_id: "1".into(),
        requires_known_member_id: true,
        supports_skip_assignment: true,
    }
}

async fn joined(coordinator: &GroupCoordinator, group: &str) -> JoinResult {
    let first = coordinator.join(join(group, ""), None).await;
    assert_eq!(first.error, ErrorCode::MemberIdRequired);
    let second = coordinator.join(join(group, &first.member_id), None).await;
    assert_eq!(second.error, ErrorCode::None);
    second
}

fn sync(group: &str, member_id: &str, assignment: &'static str) -> Sync {
    Sync {
        group: group.into(),
        generation: 1,
        member_id: member_id.into(),
        instance_id: None,
        protocol_type: None,
        protocol: None,
        assignments: vec![(member_id.into(), bytes::Bytes::from_static(assignment.as_bytes()))],
    }
}

fn commit(group: &str, topic: &str, offset: i64) -> Commit {
    Commit {
        group: group.into(),
        generation: -1,
        member_id: String::new(),
        instance_id: None,
        retention_ms: None,
        unknown_group: ErrorCode::GroupIdNotFound,
        offsets: vec![PartitionCommit {
            topic: topic.into(),
            topic_id: Uuid::ZERO,
            partition: 0,
            offset: Offset(offset),
            leader_epoch: LeaderEpoch::NONE,
            metadata: "".into(),
        }],
    }
}

async fn committed(coordinator: &GroupCoordinator, group: &str, topic: &str) -> Option<i64> {
    let partitions = [(Arc::from(topic), 0)];
    let offsets = coordinator.offsets(group, &partitions, false).await.expect("coordinator");
    offsets[0].clone().expect("the offset is stable").map(|o| o.offset.get())
}

#[tokio::test]
async fn group_state_survives_a_coordinator_failover() {
    let log = MemoryLog::new();
    let coordinator = start_coordinator(&log, settings()).await;
    let member = joined(&coordinator, "g").await.member_id.to_string();
    assert_eq!(coordinator.sync(sync("g", &member, "all")).await.assignment, "all");
    let mine = Commit { generation: 1, member_id: member.clone(), ..commit("g", "t", 42) };
    assert_eq!(coordinator.commit(mine).await, [ErrorCode::None]);
    coordinator.engine().shutdown();

    let next = start_coordinator(&log, settings()).await;
    assert_eq!(committed(&next, "g", "t").await, Some(42));
    let beat = Heartbeat { group: "g".into(), generation: 1, member_id: member.clone(), instance_id: None };
    assert_eq!(next.heartbeat(beat).await, ErrorCode::None);
    let described = next.describe("g").unwrap().unwrap();
    assert_eq!((described.state.name(), &*described.members[0].assignment), ("Stable", &b"all"[..]));
    let leave = Leave { group: "g".into(), members: vec![Leaving { member_id: member, instance_id: None }] };
    assert_eq!(next.leave(leave, &[]).await.members, [ErrorCode::None]);
    assert_eq!(next.delete_group("g").await, ErrorCode::None);
    assert_eq!((next.group_count(), committed(&next, "g", "t").await), (0, None));
}

#[tokio::test]
async fn commits_that_arrive_together_share_an_append() {
    let log = MemoryLog::with_manual_commit();
    let coordinator = start_coordinator(&log, settings()).await;
    let mut commits = Vec::new();
    for n in 0..100 {
        let coordinator = coordinator.clone();
        commits.push(logbus_tasks::spawn(async move { coordinator.commit(commit("g", &format!("t{n}"), n)).await }));
        tokio::task::yield_now().await;
    }
    while log.appends() == 0 {
        tokio::task::yield_now().await;
    }
    log.commit(100);
    for commit in commits {
        assert_eq!(commit.await.unwrap(), [ErrorCode::None]);
    }
    assert!(log.appends() <= 3, "{} appends for 100 commits", log.appends());
    assert_eq!(coordinator.all_offsets("g", false).await.unwrap().len(), 100);
}

#[tokio::test]
async fn only_a_stable_fetch_waits_for_in_flight_commits() {
    let log = MemoryLog::with_manual_commit();
    let coordinator = start_coordinator(&log, settings()).await;
    let committing = logbus_tasks::spawn({
        let coordinator = coordinator.clone();
        async move { coordinator.commit(commit("g", "t", 7)).await }
    });
    while log.appends() == 0 {
        tokio::task::yield_now().await;
    }
    assert_eq!(committed(&coordinator, "g", "t").await, None);
    let stable = logbus_tasks::spawn({
        let coordinator = coordinator.clone();
        async move { coordinator.offsets("g", &[(Arc::from("t"), 0)], true).await }
    });
    tokio::task::yield_now().await;
    log.commit(1);
    let settled = stable.await.unwrap().unwrap().remove(0).unwrap();
    assert_eq!(settled.unwrap().offset, Offset(7));
    assert_eq!(committing.await.unwrap(), [ErrorCode::None]);
}

#[tokio::test]
async fn failed_write_returns_an_error_and_the_next_write_succeeds() {
    let log = MemoryLog::new();
    let coordinator = start_coordinator(&log, settings()).await;
    log.fail(Some(ErrorCode::NotEnoughReplicas));
    assert_eq!(coordinator.commit(commit("g", "t", 1)).await, [ErrorCode::CoordinatorNotAvailable]);
    log.fail(None);
    assert_eq!(coordinator.commit(commit("g", "t", 2)).await, [ErrorCode::None]);
}

#[tokio::test]
async fn requests_fail_after_the_commit_timeout() {
    let log = MemoryLog::with_manual_commit();
    let coordinator =
        start_coordinator(&log, CoordinatorSettings { commit_timeout: Duration::ZERO, ..settings() }).await;
    assert_eq!(coordinator.commit(commit("g", "t", 1)).await, [ErrorCode::CoordinatorNotAvailable]);
    assert_eq!(coordinator.offsets("g", &[(Arc::from("t"), 0)], true).await, Err(ErrorCode::NotCoordinator));
    assert_eq!(coordinator.all_offsets("g", true).await, Err(ErrorCode::NotCoordinator));
    assert_eq!(committed(&coordinator, "g", "t").await, None);
}

#[tokio::test]
async fn writes_behind_an_uncommitted_batch_time_out_and_are_never_written() {
    let log = MemoryLog::with_manual_commit();
    let coordinator =
        start_coordinator(&log, CoordinatorSettings { commit_timeout: Duration::ZERO, ..settings() }).await;
    let shard = coordinator.engine().shard("g").unwrap();
    let timed_out = Ok(GroupResponse::Commit(vec![ErrorCode::CoordinatorNotAvailable]));
    for offset in [1, 2] {
        assert_eq!(shard.submit(Command::Commit(commit("g", "t", offset))).await, timed_out);
    }
    assert!(!coordinator.engine().settled(&shard).await, "the first commit is still in flight");
    log.commit(2);
    shard.settled().await;
    assert_eq!((committed(&coordinator, "g", "t").await, log.appends()), (Some(1), 1));
}

#[tokio::test]
async fn a_sync_group_request_times_out_when_its_assignment_is_not_committed() {
    let log = MemoryLog::with_manual_commit();
    log.commit(1);
    let coordinator =
        start_coordinator(&log, CoordinatorSettings { commit_timeout: Duration::ZERO, ..settings() }).await;
    let member = joined(&coordinator, "g").await.member_id.to_string();
    assert_eq!(coordinator.sync(sync("g", &member, "all")).await.error, ErrorCode::CoordinatorNotAvailable);
    log.commit(1);
    coordinator.engine().shard("g").unwrap().settled().await;
    assert_eq!(coordinator.describe("g").unwrap().unwrap().state.name(), "PreparingRebalance");
    assert_eq!(coordinator.rebalance_counts(), [(Arc::from("g"), 2)]);
}

#[tokio::test]
async fn deleting_a_topic_removes_an_in_flight_commit() {
    let log = MemoryLog::with_manual_commit();
    let coordinator = start_coordinator(&log, settings()).await;
    let committing = logbus_tasks::spawn({
        let coordinator = coordinator.clone();
        async move { coordinator.commit(commit("g", "t", 7)).await }
    });
    while log.appends() == 0 {
        tokio::task::yield_now().await;
    }
    coordinator.on_topics_deleted(HashMap::from([(TopicName::new("t").unwrap(), Uuid(7))]));
    tokio::task::yield_now().await;
    log.commit(2);
    assert_eq!(committing.await.unwrap(), [ErrorCode::None]);
    let forgotten = async {
        while committed(&coordinator, "g", "t").await.is_some() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), forgotten).await.expect("the offset is deleted");
}

#[tokio::test]
async fn rejects_commits_when_the_write_queue_is_full() {
    let log = MemoryLog::with_manual_commit();
    let coordinator = start_coordinator(&log, settings()).await;
    let commits: Vec<_> = (0..20_000)
        .map(|offset| {
            let coordinator = coordinator.clone();
            logbus_tasks::spawn(async move { coordinator.commit(commit("g", "t", offset)).await })
        })
        .collect();
    tokio::task::yield_now().await;
    log.commit(1 << 20);
    let mut refused = 0;
    for commit in commits {
        refused += usize::from(commit.await.unwrap() == [ErrorCode::CoordinatorNotAvailable]);
    }
    assert!((3_000..4_000).contains(&refused), "{refused} of 20,000 rejected");
}

#[tokio::test]
async fn an_outcome_larger_than_a_batch_is_split() {
    let log = MemoryLog::new();
    let coordinator = start_coordinator(&log, CoordinatorSettings { max_batch_bytes: 1_000, ..settings() }).await;
    let mut large = commit("g", "t", 0);
    for partition in 1..100 {
        large.offsets.push(PartitionCommit { partition, ..large.offsets[0].clone() });
    }
    assert_eq!(coordinator.commit(large).await, [ErrorCode::None; 100]);
    assert!(log.appends() > 3);
    let next = start_coordinator(&log, settings()).await;
    assert_eq!(next.all_offsets("g", true).await.unwrap().len(), 100);
}

#[tokio::test]
async fn returns_not_coordinator_without_leadership() {
    let log = MemoryLog::new();
    let coordinator = GroupCoordinator::new(Arc::new(log.clone()), settings());
    assert_eq!(coordinator.join(join("g", ""), None).await.error, ErrorCode::NotCoordinator);
    assert_eq!(coordinator.commit(commit("g", "t", 1)).await, [ErrorCode::NotCoordinator]);
    assert_eq!(coordinator.describe("g"), Err(ErrorCode::NotCoordinator));

    let coordinator = start_coordinator(&log, settings()).await;
    let member = joined(&coordinator, "g").await.member_id.to_string();
    let follower = logbus_tasks::spawn({
        let coordinator = coordinator.clone();
        // A second member keeps the first one's rejoin waiting.
        async move {
            coordinator
                .join(Join { requires_known_member_id: false, fresh_id: "2".into(), ..join("g", "") }, None)
                .await
        }
    });
    while coordinator.describe("g").unwrap().unwrap().members.len() < 2 {
        tokio::task::yield_now().await;
    }
    coordinator.engine().on_resign(coordinator.engine().partition_of("g"));
    assert_eq!(follower.await.unwrap().error, ErrorCode::NotCoordinator);
    assert_eq!(coordinator.sync(sync("g", &member, "all")).await.error, ErrorCode::NotCoordinator);
}

#[tokio::test]
async fn validates_requests_before_they_reach_a_group() {
    let coordinator = start_coordinator(&MemoryLog::new(), settings()).await;
    assert_eq!(coordinator.join(join("", ""), None).await.error, ErrorCode::InvalidGroupId);
    for session_timeout_ms in [5_999, 1_800_001] {
        let response = coordinator.join(Join { session_timeout_ms, ..join("g", "") }, None).await;
        assert_eq!(response.error, ErrorCode::InvalidSessionTimeout);
    }
    let long = "x".repeat(40_000);
    assert_eq!(coordinator.join(join(&long, ""), None).await.error, ErrorCode::InvalidGroupId);
    assert_eq!(coordinator.commit(commit("", "t", 1)).await, [ErrorCode::None], "the empty group may commit");
}

#[tokio::test]
async fn transactional_offsets_apply_only_after_a_commit_marker() {
    let log = MemoryLog::new();
    let partition = start_coordinator(&MemoryLog::new(), settings()).await.engine().partition_of("g");
    for (producer, offset, committed) in [(1, 10, Some(true)), (2, 20, Some(false)), (3, 30, None)] {
        let mut batch = BatchBuilder::new(BuilderOptions {
            producer_id: ProducerId(producer),
            producer_epoch: ProducerEpoch(0),
            transactional: true,
            ..BuilderOptions::default()
        });
        let record = logbus_state::groups::Record::Offset {
            group: "g".into(),
            topic: format!("t{producer}").into(),
            partition: 0,
            value: Some(logbus_state::groups::CommittedOffset {
                offset: Offset(offset),
                leader_epoch: LeaderEpoch::NONE,
                metadata: "".into(),
                committed_at: TimestampMs(0),
                expires_at: None,
                topic_id: Uuid::ZERO,
            }),
        };
        let (key, value) = super::codec::encode(&record);
        batch.append(&RecordToWrite { key: Some(&key), value: value.as_deref(), ..RecordToWrite::default() });
        log.put(partition, &batch.build().unwrap());
        if let Some(committed) = committed {
            let marker = EndTxnMarker { committed, coordinator_epoch: 0 };
            let id = ProducerId(producer);
            let epoch = ProducerEpoch(0);
            log.put(partition, &end_txn_batch(id, epoch, marker, TimestampMs(0), Offset::ZERO, LeaderEpoch(0)));
        }
    }
    let coordinator = start_coordinator(&log, settings()).await;
    for (topic, expected) in [("t1", Some(10)), ("t2", None), ("t3", None)] {
        assert_eq!(committed(&coordinator, "g", topic).await, expected, "{topic}");
    }
}

#[tokio::test]
async fn an_unknown_record_type_is_skipped_but_an_undecodable_record_fails_the_load() {
    let offset_key: &[u8] = b"\0\x01\0\x01g\0\x01t\0\0\0\0";
    let consumer_group_key: &[u8] = b"\0\x03\0\x01g";
    let cases: [(Option<&[u8]>, &[u8], _); 5] = [
        (Some(b"\0\x63"), b"\0\0", Ok(0)),
        (Some(offset_key), b"\0\x03cut", Err(ErrorCode::CoordinatorNotAvailable)),
        (Some(offset_key), b"\0\x63", Err(ErrorCode::CoordinatorNotAvailable)),
        (Some(consumer_group_key), b"\0\0", Err(ErrorCode::CoordinatorNotAvailable)),
        (None, b"\0\0", Err(ErrorCode::CoordinatorNotAvailable)),
    ];
    for (key, value, expected) in cases {
        let log = MemoryLog::new();
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        batch.append(&RecordToWrite { key, value: Some(value), ..RecordToWrite::default() });
        log.put(0, &batch.build().unwrap());
        let coordinator = GroupCoordinator::new(Arc::new(log), settings());
        coordinator.engine().on_leadership(0, LeaderEpoch(0));
        while coordinator.engine().live_shards().0 {
            tokio::task::yield_now().await;
        }
        assert_eq!(coordinator.list().map(|groups| groups.len()), expected, "{key:?} {value:?}");
        assert_eq!(coordinator.engine().shard_at(0).is_ok(), expected.is_ok());
    }
}

#[tokio::test]
async fn a_record_larger_than_a_batch_fails_only_its_own_request() {
    let log = MemoryLog::new();
    let coordinator = start_coordinator(&log, CoordinatorSettings { max_batch_bytes: 1_000, ..settings() }).await;
    let mut large = commit("g", "large", 1);
    large.offsets.push(PartitionCommit {
        partition: 1,
        metadata: "x".repeat(1_000).into(),
        ..large.offsets[0].clone()
    });
    let (before, large, after) = tokio::join!(
        coordinator.commit(commit("g", "before", 1)),
        coordinator.commit(large),
        coordinator.commit(commit("g", "after", 1))
    );
    assert_eq!([before, after], [[ErrorCode::None]; 2]);
    assert_eq!(large, [ErrorCode::InvalidCommitOffsetSize; 2]);
    assert_eq!(committed(&start_coordinator(&log, settings()).await, "g", "large").await, None);
}
