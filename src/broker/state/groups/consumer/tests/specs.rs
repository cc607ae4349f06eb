//! One test for each rule of the protocol.

use super::super::member::{Partitions, by_topic};
use super::harness::{Coordinator, T, assigned, classic_join, of_t, request};
use crate::groups::harness::{GROUP, commit_request, sync_request};
use crate::groups::{Command, Commit, GroupResponse, Heartbeat, Join, Leave, Leaving, Sync, subscription};
use logbus_model::ErrorCode;
use logbus_wire::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest as Request;

impl Coordinator {
    /// Sends a full heartbeat. Returns the member's epoch and partitions of `t`.
    fn beat(&mut self, member: &str, epoch: i32, owned: &[i32]) -> (i32, Vec<i32>) {
        let response = self.heartbeat(request(member, epoch, &of_t(owned.iter().copied()))).unwrap();
        (response.member_epoch, assigned(&response).unwrap().into_iter().map(|(_, index)| index).collect())
    }

    fn error(&mut self, request: Request) -> ErrorCode {
        self.heartbeat(request).map_or_else(|error| error.code, |_| ErrorCode::None)
    }

    fn commit_offset(&mut self, member: &str, epoch: i32, partition: i32, is_transactional: bool) -> ErrorCode {
        let mut commit = commit_request(member, epoch, "t", 7);
        (commit.offsets[0].topic_id, commit.offsets[0].partition) = (T, partition);
        let command = if is_transactional {
            Command::CommitInTransaction(Commit { unknown_group: ErrorCode::IllegalGeneration, ..commit })
        } else {
            Command::Commit(commit)
        };
        let GroupResponse::Commit(codes) = self.call(command) else { panic!("not a commit response") };
        codes[0]
    }

    /// Creates a stable classic group whose only member has all four partitions. Returns its ID.
    fn classic_group(&mut self) -> String {
        let join = classic_join("old", "", &Partitions::new());
        let assignment = subscription::encode_assignment(by_topic(&of_t(0..4)), &join.protocols[0], self.image());
        self.send(Command::Join(join));
        self.advance(1);
        let assignments = vec![("client-old".to_owned(), assignment)];
        self.call(Command::Sync(Sync { assignments, ..sync_request("client-old", 1, &[]) }));
        assert_eq!(self.listed(), "classic Stable");
        "client-old".to_owned()
    }

    fn classic_beat(&mut self, member_id: &str, generation: i32) -> GroupResponse {
        let member_id = member_id.into();
        self.call(Command::Heartbeat(Heartbeat { group: GROUP.into(), generation, member_id, instance_id: None }))
    }
}

fn joining(member: &str) -> Request {
    request(member, 0, &Partitions::new())
}

fn as_instance(request: Request) -> Request {
    Request { instance_id: Some("i".into()), ..request }
}

/// Returns a group in which `a` has partitions 0 and 1 at epoch 3, and `b` has 2 and 3.
fn two_members() -> Coordinator {
    let mut group = Coordinator::new(&[("t", 4)]);
    assert_eq!(group.beat("a", 0, &[]), (2, vec![0, 1, 2, 3]));
    assert_eq!(group.beat("b", 0, &[]), (3, vec![]));
    assert_eq!(group.beat("a", 2, &[0, 1, 2, 3]), (2, vec![0, 1]));
    assert_eq!((group.beat("b", 3, &[]), group.listed()), ((3, vec![]), "consumer Reconciling".into()));
    assert_eq!(group.beat("a", 2, &[0, 1]), (3, vec![0, 1]));
    assert_eq!((group.beat("b", 3, &[]), group.listed()), ((3, vec![2, 3]), "consumer Stable".into()));
    group
}

#[test]
fn a_heartbeat_without_changes_writes_nothing_and_omits_the_assignment() {
    let mut group = two_members();
    let short = Request { group_id: GROUP.into(), member_id: "a".into(), member_epoch: 3, ..Request::default() };
    let response = group.heartbeat(short).unwrap();
    assert_eq!((response.assignment, response.heartbeat_interval_ms, group.batches.len()), (None, 5_000, 0));
}

#[test]
fn an_assignment_is_repeated_until_the_member_acknowledges_it() {
    let mut group = Coordinator::new(&[("t", 2)]);
    let short = |group: &mut Coordinator, id: &str, member_epoch| {
        let short = Request { group_id: GROUP.into(), member_id: id.into(), member_epoch, ..Request::default() };
        assigned(&group.heartbeat(short).unwrap())
    };
    group.beat("a", 0, &[]);
    group.beat("a", 2, &[0, 1]);
    group.beat("b", 0, &[]);
    // Neither this revocation nor the assignment below changes the epoch, so a lost response leaves no other trace.
    assert_eq!([short(&mut group, "a", 2), short(&mut group, "a", 2)], [Some(of_t([0])), Some(of_t([0]))]);
    group.beat("a", 2, &[0]);
    assert_eq!([short(&mut group, "b", 3), short(&mut group, "b", 3)], [Some(of_t([1])), Some(of_t([1]))]);
    group.fail_over(false);
    assert_eq!(short(&mut group, "b", 3), Some(of_t([1])));
    group.beat("b", 3, &[1]);
    assert_eq!(short(&mut group, "b", 3), None);
}

#[test]
fn a_repeated_acknowledgement_gets_the_assignment_that_withdrew_a_partition() {
    let mut group = Coordinator::new(&[("t", 1)]);
    group.beat("a", 0, &[]);
    group.set_topics(&[("t", 2)]);
    let (epoch, offered) = group.beat("a", 2, &[0]);
    assert_eq!(offered, vec![0, 1]);
    group.beat("b", 0, &[]);

    let acknowledgement = || Request { rebalance_timeout_ms: -1, ..request("a", epoch, &of_t([0])) };
    let lost = group.heartbeat(acknowledgement()).unwrap();
    let repeated = group.heartbeat(acknowledgement()).unwrap();
    assert_eq!([assigned(&lost), assigned(&repeated)], [Some(of_t([0])), Some(of_t([0]))]);
}

#[test]
fn the_previous_epoch_is_accepted_only_after_a_lost_response() {
    let mut group = two_members();
    assert_eq!(group.beat("a", 2, &[0, 1]), (3, vec![0, 1]));
    for (epoch, owned) in [(2, 0..3), (1, 0..2), (4, 0..2)] {
        assert_eq!(group.error(request("a", epoch, &of_t(owned))), ErrorCode::FencedMemberEpoch);
    }
    assert_eq!(group.error(request("ghost", 3, &of_t([]))), ErrorCode::UnknownMemberId);
}

#[test]
fn an_invalid_first_heartbeat_creates_no_group() {
    let mut group = Coordinator::new(&[("t", 4)]);
    for (request, code) in [
        (joining(" "), ErrorCode::InvalidRequest),
        (request("a", 0, &of_t([0])), ErrorCode::InvalidRequest),
        (request("a", -2, &of_t([])), ErrorCode::InvalidRequest),
        (Request { subscribed_topic_names: None, ..joining("a") }, ErrorCode::InvalidRequest),
        (Request { server_assignor: Some("mine".into()), ..joining("a") }, ErrorCode::UnsupportedAssignor),
        (Request { subscribed_topic_regex: Some("[".into()), ..joining("a") }, ErrorCode::InvalidRegularExpression),
        (request("a", 1, &of_t([])), ErrorCode::GroupIdNotFound),
    ] {
        assert_eq!(group.error(request), code);
    }
    assert_eq!((group.listed(), group.log.len()), (String::new(), 0));
}

#[test]
fn a_full_group_rejects_only_new_members() {
    let mut group = two_members();
    group.configure(|config| config.max_size = 2);
    assert_eq!(
        (group.error(joining("c")), group.error(joining("a"))),
        (ErrorCode::GroupMaxSizeReached, ErrorCode::None)
    );
}

#[test]
fn a_member_that_does_not_revoke_is_fenced_although_it_sends_heartbeats() {
    let mut group = Coordinator::new(&[("t", 2)]);
    group.beat("a", 0, &[]);
    group.beat("b", 0, &[]);
    for _ in 0..2 {
        assert_eq!(group.beat("a", 2, &[0, 1]), (2, vec![0]));
        group.advance(10_000);
    }
    assert_eq!(group.error(request("a", 2, &of_t(0..2))), ErrorCode::UnknownMemberId);
    assert_eq!(group.beat("b", 3, &[]), (4, vec![0, 1]));
}

#[test]
fn sessions_expire_after_a_failover_too() {
    let mut group = two_members();
    group.fail_over(true);
    group.advance(44_000);
    group.beat("a", 3, &[0, 1]);
    group.advance(1_000);
    assert_eq!(group.beat("a", 3, &[0, 1]), (4, vec![0, 1, 2, 3]));
}

#[test]
fn a_static_member_returns_without_a_rebalance() {
    let mut group = Coordinator::new(&[("t", 2)]);
    group.heartbeat(as_instance(joining("a1"))).unwrap();
    assert_eq!(group.error(as_instance(joining("a2"))), ErrorCode::UnreleasedInstanceId);
    group.heartbeat(as_instance(request("a1", -2, &of_t([])))).unwrap();
    let returned = group.heartbeat(as_instance(joining("a2"))).unwrap();
    assert_eq!((returned.member_epoch, assigned(&returned)), (2, Some(of_t(0..2))));
    assert_eq!(group.error(as_instance(request("a1", 2, &of_t([])))), ErrorCode::FencedInstanceId);

    let members = vec![Leaving { member_id: String::new(), instance_id: Some("i".into()) }];
    group.call(Command::Leave(Leave { group: GROUP.into(), members }));
    assert_eq!(group.listed(), "consumer Empty");
}

#[test]
fn new_partitions_are_assigned_and_deleted_topics_are_revoked() {
    let mut group = Coordinator::new(&[]);
    assert_eq!(group.beat("a", 0, &[]), (2, vec![]));
    group.set_topics(&[("t", 2)]);
    assert_eq!(group.beat("a", 2, &[]), (3, vec![0, 1]));
    group.set_topics(&[("t", 2), ("other", 9)]);
    assert_eq!(group.beat("a", 3, &[0, 1]), (3, vec![0, 1]));
    group.set_topics(&[]);
    assert_eq!(group.beat("a", 3, &[0, 1]), (3, vec![]));
}

#[test]
fn a_pattern_matches_only_topics_that_the_client_may_describe() {
    let mut group = Coordinator::new(&[("t", 1), ("secret", 1)]);
    let by_pattern = |epoch, owned: &[i32]| Request {
        subscribed_topic_names: Some(Vec::new()),
        subscribed_topic_regex: Some(".*t".into()),
        ..request("a", epoch, &of_t(owned.iter().copied()))
    };
    assert_eq!(group.heartbeat(by_pattern(0, &[])).unwrap().heartbeat_interval_ms, 1_000);
    group.run_jobs();
    assert_eq!(assigned(&group.heartbeat(by_pattern(2, &[])).unwrap()), Some(of_t([0])));

    group.set_topics(&[("t", 1), ("secret", 1), ("latest", 1)]);
    group.advance(10_000);
    group.heartbeat(by_pattern(3, &[0])).unwrap();
    group.run_jobs();
    assert_eq!(assigned(&group.heartbeat(by_pattern(3, &[0])).unwrap()).unwrap().len(), 2);
}

#[test]
fn patterns_are_resolved_early_only_if_the_set_of_topics_has_changed() {
    let mut group = Coordinator::new(&[("t", 1)]);
    for (topics, resolutions) in [(&[("t", 1)][..], 1), (&[("t", 2)], 0), (&[("t", 2), ("u", 1)], 1)] {
        group.set_topics(topics);
        group.advance(10_000);
        group.heartbeat(Request { subscribed_topic_regex: Some(".*".into()), ..joining("a") }).unwrap();
        assert_eq!(group.jobs.len(), resolutions, "{topics:?}");
        group.run_jobs();
    }
}

#[test]
fn assignments_wait_for_the_interval_and_large_ones_for_their_job() {
    let mut group = Coordinator::new(&[("t", 5_002)]);
    group.configure(|config| config.assignment_interval_ms = 1_000);
    assert_eq!((group.beat("a", 0, &[]), group.listed()), ((1, vec![]), "consumer Assigning".into()));
    group.beat("b", 0, &[]);
    group.run_jobs();
    assert_eq!((group.beat("a", 1, &[]).1.len(), group.jobs.len()), (5_002, 0));
    group.advance(1_000);
    group.beat("b", 1, &[]);
    group.run_jobs();
    assert_eq!(group.beat("a", 2, &[]).1.len(), 2_501);
}

#[test]
fn an_older_epoch_may_commit_only_partitions_that_it_already_had() {
    let mut group = two_members();
    assert_eq!(group.commit_offset("a", 2, 0, false), ErrorCode::None);
    assert_eq!(group.commit_offset("a", 2, 2, false), ErrorCode::StaleMemberEpoch);
    assert_eq!(group.commit_offset("b", 2, 2, false), ErrorCode::StaleMemberEpoch);
    assert_eq!(group.commit_offset("a", 2, 2, true), ErrorCode::IllegalGeneration);
    assert_eq!(group.commit_offset("a", 4, 0, false), ErrorCode::StaleMemberEpoch);
    assert_eq!(group.commit_offset("", -1, 0, false), ErrorCode::UnknownMemberId);
    assert_eq!(group.commit_offset("", -1, 0, true), ErrorCode::None);
    assert_eq!(group.shard.validate_fetch(GROUP, Some("a"), 2), Err(ErrorCode::StaleMemberEpoch));
    assert_eq!(group.shard.validate_fetch(GROUP, None, -1), Ok(()));
}

#[test]
fn a_deleted_group_leaves_no_record_after_compaction() {
    let mut group = two_members();
    let delete = Command::DeleteGroups(vec![GROUP.into()]);
    assert_eq!(group.call(delete.clone()), GroupResponse::DeleteGroups(vec![ErrorCode::NonEmptyGroup]));
    group.advance(45_000);
    assert_eq!(group.call(delete), GroupResponse::DeleteGroups(vec![ErrorCode::None]));
    group.fail_over(true);
    assert_eq!((group.listed(), group.log), (String::new(), Vec::new()));
}

#[test]
fn an_empty_group_changes_its_type_and_keeps_its_offsets() {
    let mut group = Coordinator::new(&[("t", 4)]);
    group.commit_offset("", -1, 0, false);
    group.beat("a", 0, &[]);
    group.heartbeat(request("a", -1, &of_t([]))).unwrap();
    assert_eq!(group.listed(), "consumer Empty");
    group.classic_group();
    assert!(group.shard.offset(GROUP, "t", 0).is_some());
}

#[test]
fn a_live_group_upgrades_and_downgrades_in_one_batch_each() {
    let mut group = Coordinator::new(&[("t", 4)]);
    let old = group.classic_group();
    assert_eq!((group.beat("new", 0, &[]), group.batches.len()), ((2, vec![]), 1));
    assert_eq!(group.classic_beat(&old, 1), GroupResponse::Heartbeat(ErrorCode::RebalanceInProgress));
    assert_eq!(group.commit_offset(&old, 1, 3, false), ErrorCode::None);
    let GroupResponse::Join(joined) = group.call(Command::Join(classic_join("", &old, &of_t([])))) else { panic!() };
    assert_eq!((joined.error, joined.generation, &*joined.leader), (ErrorCode::None, 2, ""));
    assert_eq!(group.beat("new", 2, &[]), (2, vec![2, 3]));

    group.heartbeat(request("new", -1, &of_t([]))).unwrap();
    assert_eq!(group.listed(), "classic PreparingRebalance");
    let last_batch = group.batches.last().unwrap();
    assert_eq!(last_batch.iter().map(|record| record.key[1]).collect::<Vec<_>>(), [8, 7, 5, 6, 3, 2]);
}

#[test]
fn a_failover_right_after_a_downgrade_still_reassigns_the_partitions_of_the_member_that_left() {
    let mut group = Coordinator::new(&[("t", 4)]);
    let old = group.classic_group();
    group.beat("new", 0, &[]);
    group.call(Command::Join(classic_join("", &old, &of_t([]))));
    group.heartbeat(request("new", -1, &of_t([]))).unwrap();
    group.fail_over(true);
    group.advance(20_000);
    assert_eq!(group.classic_beat(&old, 2), GroupResponse::Heartbeat(ErrorCode::None));
    group.advance(10_000);
    assert_eq!(group.classic_beat(&old, 2), GroupResponse::Heartbeat(ErrorCode::RebalanceInProgress));
}

#[test]
fn a_rejected_upgrade_changes_nothing() {
    let changes: [fn(&mut super::super::ConsumerGroupConfig); 3] =
        [|config| config.allows_upgrade = false, |config| config.max_batch_bytes = 200, |config| config.max_size = 1];
    for change in changes {
        let mut group = Coordinator::new(&[("t", 4)]);
        let old = group.classic_group();
        group.configure(change);
        assert_ne!(group.error(joining("new")), ErrorCode::None);
        assert_eq!((group.batches.len(), group.classic_beat(&old, 1)), (0, GroupResponse::Heartbeat(ErrorCode::None)));
    }
}

#[test]
fn a_member_that_is_too_large_to_store_does_not_replace_its_static_predecessor() {
    let mut group = Coordinator::new(&[("t", 4)]);
    group.configure(|config| config.max_batch_bytes = 1_000);
    let instance_id = Some("i".to_owned());
    let large = "x".repeat(1_000);
    let of_instance = |id, epoch| Request { instance_id: instance_id.clone(), ..request(id, epoch, &of_t([])) };
    group.heartbeat(of_instance("a", 0)).unwrap();
    group.heartbeat(of_instance("a", -2)).unwrap();
    let before = (group.log.len(), group.describe());
    assert_eq!(group.error(Request { rack_id: Some(large.clone()), ..of_instance("b", 0) }), ErrorCode::InvalidRequest);
    let join = Join { instance_id, client_id: large, ..classic_join("c", "", &of_t([])) };
    let GroupResponse::Join(joined) = group.call(Command::Join(join)) else { panic!() };
    assert_eq!((joined.error, (group.log.len(), group.describe())), (ErrorCode::UnknownServerError, before));
}
