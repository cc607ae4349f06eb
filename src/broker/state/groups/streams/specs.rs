//! The rules of the streams protocol, one scenario each.

mod topologies;

use super::StatusCode;
use super::harness::*;
use super::tasks::{Role, TaskId, Tasks};
use crate::coordinator::{Machine, Token};
use crate::groups::modern::ModernGroup;
use crate::groups::{Command, GroupResponse, LEAVE_EPOCH, STATIC_LEAVE_EPOCH};
use logbus_model::ErrorCode;
use logbus_wire::messages::streams_group_heartbeat::{
    Endpoint, KeyValue, StreamsGroupHeartbeatRequest as Request, StreamsGroupHeartbeatResponse as Response, TaskOffset,
};

fn statuses(response: &Response) -> Vec<i8> {
    response.status.iter().flatten().map(|status| status.status_code).collect()
}

fn error(harness: &mut Harness, request: Request) -> (ErrorCode, String) {
    let error = harness.try_send(request).unwrap_err();
    (error.code, error.message.unwrap())
}

/// Returns a group in which member `a` runs all four tasks at epoch 2, and those tasks.
fn group_of_one() -> (Harness, Tasks) {
    let mut harness = Harness::new(&word_count_topics(2));
    let response = harness.send(join("a", "p", word_count()));
    let tasks = assignment(&response).unwrap();
    assert_eq!((response.member_epoch, tasks.len()), (2, 4));
    (harness, tasks)
}

fn static_join(member_id: &str) -> Request {
    Request { instance_id: Some("i".into()), ..join(member_id, "p", word_count()) }
}

#[test]
fn a_task_moves_only_after_its_owner_has_closed_it() {
    let (mut harness, all) = group_of_one();
    assert_eq!(assignment(&harness.send(join("b", "q", word_count()))), Some(Tasks::new()));
    let response = harness.send(heartbeat("a", 2, Some(&all)));
    let kept = assignment(&response).unwrap();
    assert_eq!((response.member_epoch, kept.len(), harness.group().state_name()), (2, 2, "Reconciling"));
    assert_eq!(assignment(&harness.send(heartbeat("b", 3, None))), None);

    assert_eq!(harness.send(heartbeat("a", 2, Some(&kept))).member_epoch, 3);
    let moved = assignment(&harness.send(heartbeat("b", 3, None))).unwrap();
    assert_eq!(kept.into_iter().chain(moved).collect::<Tasks>(), all);
    assert_eq!(harness.group().state_name(), "Stable");
    let written = harness.log.len();
    harness.send(heartbeat("b", 3, None));
    assert_eq!(harness.log.len(), written);
}

#[test]
fn a_standby_stays_open_until_it_becomes_active() {
    let mut harness = Harness::new(&word_count_topics(1));
    harness.configure(|config| config.num_standby_replicas = 1);
    let stateful = || vec![subtopology("1", [&["lines"], &[], &[], &["counts"]])];
    let task = |role| Some(Tasks::from([(TaskId { subtopology: "1".into(), partition: 0 }, role)]));
    assert_eq!(assignment(&harness.send(join("a", "p", stateful()))), task(Role::Active));
    assert_eq!(assignment(&harness.send(join("b", "q", stateful()))), task(Role::Standby));
    harness.send(heartbeat("a", LEAVE_EPOCH, None));
    assert_eq!(assignment(&harness.send(heartbeat("b", 3, None))), task(Role::Active));
}

#[test]
fn members_are_fenced_when_their_session_or_rebalance_timeout_expires() {
    let (mut harness, all) = group_of_one();
    harness.send(join("b", "q", word_count()));
    harness.send(heartbeat("a", 2, Some(&all)));
    harness.shard.take_events();
    harness.advance(30_000);
    assert_eq!(error(&mut harness, heartbeat("a", 2, None)).0, ErrorCode::UnknownMemberId);
    harness.advance(15_000);
    assert_eq!(harness.group().state_name(), "Empty");
    let events = harness.shard.take_events();
    assert!(events[0].message.ends_with("a was fenced because it failed to transition from epoch 2 within 30000ms)."));
    assert!(events[1].message.ends_with("(reason: member b was fenced because the member session expired)."));
}

#[test]
fn the_previous_epoch_is_accepted_only_with_tasks_that_are_still_assigned() {
    let (mut harness, all) = group_of_one();
    harness.send(join("b", "q", word_count()));
    let kept = assignment(&harness.send(heartbeat("a", 2, Some(&all)))).unwrap();
    harness.send(heartbeat("a", 2, Some(&kept)));
    assert_eq!(harness.send(heartbeat("a", 2, Some(&kept))).member_epoch, 3);
    for (epoch, owned) in [(2, Some(&all)), (2, None), (1, Some(&kept)), (4, Some(&kept))] {
        assert_eq!(error(&mut harness, heartbeat("a", epoch, owned)).0, ErrorCode::FencedMemberEpoch);
    }
}

#[test]
fn the_assignment_waits_for_the_initial_delay_and_the_interval() {
    let mut harness = Harness::new(&word_count_topics(2));
    harness.configure(|config| (config.initial_rebalance_delay_ms, config.assignment_interval_ms) = (3_000, 1_000));
    for member in ["a", "b"] {
        let response = harness.send(join(member, member, word_count()));
        assert_eq!((response.member_epoch, statuses(&response)), (1, vec![StatusCode::AssignmentDelayed as i8]));
    }
    assert_eq!(harness.group().state_name(), "Assigning");
    harness.advance(3_000);
    assert_eq!(assignment(&harness.send(heartbeat("a", 1, None))).unwrap().len(), 2);
    let response = harness.send(join("c", "c", word_count()));
    assert_eq!(
        response.status.unwrap()[0].status_detail,
        "Assignment delayed due to the configured assignment interval."
    );
    harness.advance(1_000);
    assert_eq!(harness.send(heartbeat("c", 3, None)).member_epoch, 4);
}

#[test]
fn a_large_assignment_runs_in_the_background_and_follows_a_replaced_member() {
    let mut harness = Harness::new(&word_count_topics(50));
    assert_eq!(harness.send(static_join("a")).member_epoch, 1);
    harness.send(Request { instance_id: Some("i".into()), ..heartbeat("a", STATIC_LEAVE_EPOCH, None) });
    harness.send(static_join("b"));
    assert_eq!((harness.jobs.len(), harness.group().state_name()), (2, "Assigning"));
    harness.run_jobs();
    assert_eq!(assignment(&harness.send(heartbeat("b", 1, None))).unwrap().len(), 100);
}

#[test]
fn a_static_member_is_replaced_without_a_rebalance() {
    let mut harness = Harness::new(&word_count_topics(2));
    harness.configure(|config| config.max_size = 1);
    let first = harness.send(static_join("a"));
    assert_eq!(error(&mut harness, static_join("b")).0, ErrorCode::UnreleasedInstanceId);
    assert_eq!(error(&mut harness, join("c", "p", word_count())).0, ErrorCode::GroupMaxSizeReached);
    let from_a = |epoch| Request { instance_id: Some("i".into()), ..heartbeat("a", epoch, None) };
    harness.send(from_a(STATIC_LEAVE_EPOCH));
    let second = harness.send(static_join("b"));
    assert_eq!((second.member_epoch, assignment(&second)), (2, assignment(&first)));
    assert_eq!(error(&mut harness, from_a(2)).0, ErrorCode::FencedInstanceId);
}

#[test]
fn a_shutdown_request_lasts_until_the_group_is_empty() {
    let (mut harness, _) = group_of_one();
    harness.send(join("b", "q", word_count()));
    harness.send(Request { shutdown_application: true, ..heartbeat("a", LEAVE_EPOCH, None) });
    assert_eq!(statuses(&harness.send(heartbeat("b", 3, None))), [StatusCode::ShutdownApplication as i8]);
    harness.send(heartbeat("b", LEAVE_EPOCH, None));
    assert!(statuses(&harness.send(join("c", "p", word_count()))).is_empty());
}

#[test]
fn a_member_without_the_required_tags_gets_a_status() {
    let mut harness = Harness::new(&word_count_topics(1));
    harness.configure(|config| config.rack_aware_assignment_tags = vec!["zone".into(), "cluster".into()]);
    let client_tags = Some(vec![KeyValue { key: "zone".into(), value: "a".into() }]);
    let status = harness.send(Request { client_tags, ..join("a", "p", word_count()) }).status.unwrap();
    assert_eq!(status[0].status_code, StatusCode::MissingClientTags as i8);
    assert!(status[0].status_detail.contains("assignment: [cluster]."));
}

#[test]
fn endpoint_information_is_sent_when_it_has_changed() {
    let mut harness = Harness::new(&word_count_topics(1));
    let at_port = |member: &str, port| Request {
        user_endpoint: Some(Endpoint { host: "h".into(), port }),
        ..join(member, member, word_count())
    };
    let first = harness.send(at_port("a", 1));
    let active = &first.partitions_by_user_endpoint.as_ref().unwrap()[0].active_partitions;
    assert_eq!(
        active.iter().map(|p| (&*p.topic, &*p.partitions)).collect::<Vec<_>>(),
        [("lines", &[0][..]), ("words", &[0])]
    );
    let again = || Request { endpoint_information_epoch: first.endpoint_information_epoch, ..heartbeat("a", 2, None) };
    assert_eq!(harness.send(again()).partitions_by_user_endpoint, None);
    harness.reload(false);
    assert_eq!(harness.send(again()).partitions_by_user_endpoint, first.partitions_by_user_endpoint);
    harness.send(at_port("b", 2));
    assert_eq!(harness.send(again()).partitions_by_user_endpoint.unwrap().len(), 2);
}

#[test]
fn an_older_epoch_can_commit_only_for_tasks_that_it_already_had() {
    let (mut harness, all) = group_of_one();
    harness.send(join("b", "q", word_count()));
    let kept = assignment(&harness.send(heartbeat("a", 2, Some(&all)))).unwrap();
    harness.send(heartbeat("a", 2, Some(&kept)));
    harness.send(heartbeat("b", LEAVE_EPOCH, None));
    assert_eq!(harness.send(heartbeat("a", 3, None)).member_epoch, 4);
    harness.reload(true);
    let partition = kept.keys().next().unwrap().partition;
    let results = [(2, partition), (2, 1 - partition), (4, 1 - partition), (5, partition)]
        .map(|(epoch, partition)| harness.validate_commit("a", epoch, "lines", partition));
    assert_eq!(results, [Ok(()), Err(ErrorCode::StaleMemberEpoch), Ok(()), Err(ErrorCode::StaleMemberEpoch)]);
    // A transactional producer may commit without group metadata, but a tool may not while the group has members.
    assert_eq!(harness.validate_commit("", -1, "lines", 0), Ok(()));
    assert_eq!(harness.group().validate_commit(&commit("", -1, "lines", 0), false), Err(ErrorCode::UnknownMemberId));
}

#[test]
fn takes_over_an_empty_classic_group_with_its_offsets_and_leaves_no_record_when_deleted() {
    let mut harness = Harness::new(&word_count_topics(1));
    let now = harness.now;
    for record in harness.shard.handle(Token(1), Command::Commit(commit("", -1, "lines", 0)), now).records {
        harness.shard.apply(record, now);
    }
    assert_eq!(error(&mut harness, heartbeat("a", 1, None)).1, "Group app is not a streams group.");
    harness.send(join("a", "p", word_count()));
    assert!(harness.shard.offset(GROUP, "lines", 0).is_some() && harness.group().subscribes_to("words"));

    harness.send(heartbeat("a", LEAVE_EPOCH, None));
    let outcome = harness.shard.handle(Token(2), Command::DeleteGroups(vec![GROUP.into()]), now);
    assert_eq!(outcome.replies[0].answer, GroupResponse::DeleteGroups(vec![ErrorCode::None]));
    harness.drain();
    harness.reload(true);
    assert_eq!(harness.log, []);
    assert_eq!(error(&mut harness, heartbeat("a", 1, None)).1, "Streams group app not found.");
}

#[test]
fn invalid_requests_are_rejected() {
    let (mut harness, _) = group_of_one();
    let joining = || join("b", "p", word_count());
    let owning = |subtopology: &str, partition| {
        heartbeat("a", 2, Some(&Tasks::from([(TaskId { subtopology: subtopology.into(), partition }, Role::Active)])))
    };
    let offsets = |subtopology_id: String, count| Request {
        task_offsets: Some(vec![TaskOffset { subtopology_id, ..TaskOffset::default() }; count]),
        ..joining()
    };
    let cases = [
        (Request { member_id: " ".into(), ..joining() }, "MemberId can't be empty."),
        (Request { group_id: "g".repeat(40_000), ..joining() }, "GroupId can't exceed 32000 bytes."),
        (Request { rebalance_timeout_ms: -1, ..joining() }, "RebalanceTimeoutMs must be provided"),
        (Request { standby_tasks: None, ..joining() }, "StandbyTasks must be empty"),
        (Request { topology: None, ..joining() }, "Topology must be non-null"),
        (Request { member_epoch: 2, ..joining() }, "Topology can only be provided"),
        (heartbeat("a", STATIC_LEAVE_EPOCH, None), "InstanceId can't be null."),
        (heartbeat("a", -3, None), "MemberEpoch is -3"),
        (Request { warmup_tasks: None, ..owning("0", 0) }, "If one task-type is non-null"),
        (owning("9", 0), "Subtopology 9 does not exist"),
        (owning("0", 2), "Task 2 for subtopology 0 is invalid."),
        (offsets("0".into(), 2), "Task offsets contain a duplicate entry"),
        (offsets("0".repeat(300), 1), "A subtopology ID is longer"),
    ];
    for (request, expected) in cases {
        let (code, message) = error(&mut harness, request);
        assert!(code == ErrorCode::InvalidRequest && message.starts_with(expected), "{code}: {message}");
    }
}
