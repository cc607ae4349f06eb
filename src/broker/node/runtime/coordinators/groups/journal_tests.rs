//! Tests of the journal in the coordinator engine, with consumer groups on an in-memory log.

use std::sync::Arc;
use std::time::Duration;

use logbus_tasks::JoinHandle;

use super::{CoordinatorSettings, GroupCoordinator};
use crate::runtime::coordinators::coordinator::MemoryLog;
use logbus_model::{ErrorCode, LeaderEpoch};
use logbus_state::groups::consumer::Client;
use logbus_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;

async fn start(log: &MemoryLog) -> GroupCoordinator {
    start_with_timeout(log, Duration::from_secs(60)).await
}

async fn start_with_timeout(log: &MemoryLog, commit_timeout: Duration) -> GroupCoordinator {
    let settings = CoordinatorSettings { partitions: 1, commit_timeout, ..CoordinatorSettings::default() };
    let coordinator = GroupCoordinator::new(Arc::new(log.clone()), settings);
    coordinator.engine().on_leadership(0, LeaderEpoch(0));
    idle().await;
    coordinator
}

/// Lets the other tasks run until they wait. They share this thread.
async fn idle() {
    for _ in 0..50 {
        tokio::task::yield_now().await;
    }
}

/// Sends a first heartbeat, or repeats it. The task returns the member epoch.
async fn join(coordinator: &GroupCoordinator, member_id: &str) -> JoinHandle<Result<i32, ErrorCode>> {
    let request = ConsumerGroupHeartbeatRequest {
        group_id: "g".into(),
        member_id: member_id.into(),
        rebalance_timeout_ms: 60_000,
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let client = Client { id: "app".into(), host: "/127.0.0.1".into(), may_describe: Box::new(|_| true) };
    let engine = coordinator.engine().clone();
    let task = logbus_tasks::spawn(async move {
        engine.execute("g", |shard, now| shard.consumer_heartbeat(request, client, now).unwrap().member_epoch).await
    });
    idle().await;
    task
}

fn members(coordinator: &GroupCoordinator) -> Vec<String> {
    let group = coordinator.engine().shard("g").unwrap().read(|shard| shard.describe_consumer_group("g")).unwrap();
    group.into_iter().flat_map(|group| group.members).map(|member| member.member_id).collect()
}

#[tokio::test]
async fn requests_see_uncommitted_changes_and_wait_for_them() {
    let log = MemoryLog::with_manual_commit();
    let coordinator = start(&log).await;
    let first = join(&coordinator, "a").await;
    let repeated = join(&coordinator, "a").await;
    let second = join(&coordinator, "b").await;
    let third = join(&coordinator, "c").await;
    assert_eq!(members(&coordinator), ["a", "b", "c"]);
    assert!(!first.is_finished() && !repeated.is_finished());
    log.commit(1);
    assert_eq!((first.await.unwrap(), repeated.await.unwrap()), (Ok(2), Ok(2)));
    assert!(!second.is_finished());
    log.commit(1);
    assert!(second.await.unwrap().is_ok() && third.await.unwrap().is_ok());
    assert_eq!(log.appends(), 2);
}

#[tokio::test]
async fn a_failed_append_fails_the_request_and_is_retried() {
    let log = MemoryLog::new();
    let coordinator = start(&log).await;
    log.fail(Some(ErrorCode::NotEnoughReplicas));
    for member in ["a", "b", "a"] {
        assert_eq!(join(&coordinator, member).await.await.unwrap(), Err(ErrorCode::CoordinatorNotAvailable));
    }
    log.fail(None);
    assert!(join(&coordinator, "a").await.await.unwrap().is_ok());
    assert_eq!(members(&start(&log).await), ["a", "b"]);
}

#[tokio::test]
async fn writes_behind_a_slow_commit_are_kept_when_their_requests_time_out() {
    let log = MemoryLog::with_manual_commit();
    let coordinator = start_with_timeout(&log, Duration::from_millis(10)).await;
    for task in [join(&coordinator, "a").await, join(&coordinator, "b").await] {
        assert_eq!(task.await.unwrap(), Err(ErrorCode::CoordinatorNotAvailable));
    }
    log.commit(2);
    idle().await;
    assert_eq!(members(&start(&log).await), ["a", "b"]);
}

#[tokio::test]
async fn a_record_that_can_never_be_written_is_undone_by_a_reload() {
    let log = MemoryLog::new();
    let coordinator = start(&log).await;
    assert!(join(&coordinator, "a").await.await.unwrap().is_ok());
    log.fail(Some(ErrorCode::MessageTooLarge));
    assert_eq!(join(&coordinator, "b").await.await.unwrap(), Err(ErrorCode::UnknownServerError));
    idle().await;
    assert_eq!(members(&coordinator), ["a"]);
}

#[tokio::test]
async fn losing_the_partition_fails_held_responses() {
    let coordinator = start(&MemoryLog::with_manual_commit()).await;
    let held = join(&coordinator, "a").await;
    coordinator.engine().on_resign(0);
    assert_eq!(held.await.unwrap(), Err(ErrorCode::NotCoordinator));
}
