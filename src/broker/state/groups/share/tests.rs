//! Rules of share groups and of their assignor.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::assignor::{Partition, Pools, assign};
use super::*;
use crate::coordinator::{EncodedRecord, Machine, Millis, Token};
use crate::groups::harness::commit_request;
use crate::groups::{Command, Commit, Environment, GroupConfig, GroupConfigs, Shard};
use crate::metadata::MetadataImage;
use crate::share_state::testing::{at, image, replay};
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

const TOPIC: Uuid = Uuid(7);

type Beat = Result<(ShareGroupHeartbeatResponse, Option<StateChange>), ErrorCode>;

pub(super) fn environment(image: Arc<MetadataImage>) -> Environment {
    let mut configs = GroupConfigs::default();
    configs.defaults.share.max_size = 4;
    Environment { image, configs: Arc::new(configs) }
}

pub(super) fn load(log: &[EncodedRecord], image: Arc<MetadataImage>, now: Millis) -> Shard {
    let mut shard: Shard = replay(GroupConfig::default(), log);
    shard.set_environment(environment(image));
    assert!(shard.loaded(at(now)).is_empty());
    shard
}

pub(super) fn beat(shard: &mut Shard, member: &str, member_epoch: i32, topics: Option<&[&str]>, now: Millis) -> Beat {
    let request = ShareGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        member_id: member.to_owned(),
        member_epoch,
        rack_id: None,
        subscribed_topic_names: topics.map(|topics| topics.iter().map(|name| (*name).to_owned()).collect()),
    };
    shard.share_group_heartbeat(&request, "app", "/127.0.0.1", at(now)).map_err(|error| error.code)
}

fn shard() -> Shard {
    load(&[], image(&[("t", TOPIC, 2)]), 0)
}

fn join(shard: &mut Shard, member: &str, now: Millis) -> Beat {
    beat(shard, member, 0, Some(&["t"]), now)
}

fn finish(shard: &mut Shard, change: Option<StateChange>, result: ErrorCode) -> ErrorCode {
    shard.finish_share_state_change(&change.unwrap(), vec![result], at(0))[0]
}

fn partitions(response: &ShareGroupHeartbeatResponse) -> Option<Vec<i32>> {
    Some(response.assignment.as_ref()?.topic_partitions.iter().flat_map(|topic| topic.partitions.clone()).collect())
}

#[test]
fn assigns_partitions_once_they_are_initialized_and_the_interval_has_passed() {
    let mut shard = shard();
    let (first, change) = join(&mut shard, "a", 0).unwrap();
    assert_eq!((first.member_epoch, first.heartbeat_interval_ms, partitions(&first)), (2, 500, Some(vec![])));
    assert_eq!(change.as_ref().unwrap().topics[0].partitions, BTreeMap::from([(0, -1), (1, -1)]));
    finish(&mut shard, change, ErrorCode::None);
    let (second, _) = beat(&mut shard, "a", 2, None, 10).unwrap();
    assert_eq!((second.member_epoch, second.heartbeat_interval_ms, partitions(&second)), (3, 5_000, Some(vec![0, 1])));
    assert_eq!(beat(&mut shard, "a", 2, None, 15).unwrap().0, second, "a lost response is repeated");

    assert_eq!(partitions(&join(&mut shard, "b", 20).unwrap().0), Some(vec![]));
    assert_eq!(partitions(&beat(&mut shard, "b", 3, None, 1_010).unwrap().0), Some(vec![1]));
    shard.take_journal();
    assert_eq!(partitions(&beat(&mut shard, "b", 4, None, 1_020).unwrap().0), None);
    assert!(shard.take_journal().records.is_empty());

    shard.set_environment(environment(image(&[("t", TOPIC, 3)])));
    let added = beat(&mut shard, "b", 4, None, 1_030).unwrap().1.unwrap();
    assert_eq!(added.topics[0].partitions, BTreeMap::from([(2, 0)]), "an added partition is read from its start");
}

#[test]
fn rejects_invalid_heartbeats() {
    let mut shard = shard();
    assert_eq!(beat(&mut shard, "a", 1, None, 0), Err(ErrorCode::GroupIdNotFound));
    let huge = "t".repeat(600_000);
    for (member, epoch, topics) in
        [("", 0, &["t"][..]), (&huge[..37], 0, &["t"]), ("a", 0, &[]), ("a", -2, &["t"]), ("a", 0, &[&huge])]
    {
        assert_eq!(beat(&mut shard, member, epoch, Some(topics), 0), Err(ErrorCode::InvalidRequest));
    }
    assert!(!shard.is_share_group("g"));
    for member in ["a", "b", "c", "d"] {
        join(&mut shard, member, 0).unwrap();
    }
    assert_eq!(join(&mut shard, "e", 0), Err(ErrorCode::GroupMaxSizeReached));
    assert_eq!(beat(&mut shard, "e", -1, None, 0), Err(ErrorCode::UnknownMemberId));
    assert_eq!(
        [1, 9].map(|epoch| beat(&mut shard, "a", epoch, None, 0).err()),
        [Some(ErrorCode::FencedMemberEpoch); 2]
    );
    beat(&mut shard, "a", 2, None, 30_000).unwrap();
    assert!(shard.tick(at(45_000)).is_empty());
    assert_eq!(shard.describe_share_group("g").unwrap().members.len(), 1);
}

#[test]
fn changes_offsets_only_of_an_empty_group_and_one_change_at_a_time() {
    let mut shard = shard();
    let alter = |shard: &mut Shard, partition| {
        let offsets = BTreeMap::from([(TOPIC, BTreeMap::from([(partition, 5)]))]);
        shard.alter_share_offsets("g", offsets, at(0)).map_err(|error| error.code)
    };
    let delete = |shard: &mut Shard| shard.delete_share_offsets("g", None, at(0)).map_err(|error| error.code);
    assert_eq!((alter(&mut shard, 9), delete(&mut shard)), (Ok(None), Err(ErrorCode::GroupIdNotFound)));
    let change = alter(&mut shard, 1).unwrap();
    assert_eq!(delete(&mut shard), Err(ErrorCode::CoordinatorLoadInProgress));
    finish(&mut shard, change, ErrorCode::None);
    assert_eq!(shard.share_partitions("g"), [(TOPIC, vec![1])]);

    let change = delete(&mut shard).unwrap();
    assert_eq!(finish(&mut shard, change, ErrorCode::CoordinatorNotAvailable), ErrorCode::CoordinatorNotAvailable);
    let mut shard = load(&shard.take_journal().records, image(&[("t", TOPIC, 2)]), 0);
    let repeated = delete(&mut shard).unwrap();
    assert_eq!(join(&mut shard, "a", 0).unwrap().1, None, "initialization waits for the deletion");
    assert_eq!(alter(&mut shard, 0), Err(ErrorCode::NonEmptyGroup));
    finish(&mut shard, repeated, ErrorCode::None);
    assert!(beat(&mut shard, "a", 3, None, 0).unwrap().1.is_some());
}

#[test]
fn a_state_epoch_is_not_repeated_after_a_reset_or_a_deletion() {
    let reset = |shard: &mut Shard| {
        let change = shard.alter_share_offsets("g", [(TOPIC, [(0, 5)].into())].into(), at(0)).unwrap();
        finish(shard, change.clone(), ErrorCode::None);
        change.unwrap().action
    };
    let mut shard = shard();
    let first = reset(&mut shard);
    let second = reset(&mut shard);
    shard.remove_group("g", at(0));
    let third = reset(&mut shard);
    shard.remove_group("g", at(0));
    let mut successor = load(&shard.take_journal().records, image(&[("t", TOPIC, 2)]), 0);
    let fourth = join(&mut successor, "a", 0).unwrap().1.unwrap().action;
    assert_eq!([first, second, third, fourth], [2, 3, 4, 5].map(|state_epoch| StateAction::Initialize { state_epoch }));
}

#[test]
fn an_id_with_an_offset_commit_in_flight_cannot_become_a_share_group() {
    let mut shard = shard();
    let commit = Commit { group: "g".into(), ..commit_request("", -1, "t", 0) };
    assert_eq!(shard.handle(Token(0), Command::Commit(commit), at(0)).records.len(), 1);
    assert_eq!(join(&mut shard, "a", 0), Err(ErrorCode::GroupIdNotFound));
}

fn assign_all(partitions: i32, previous: &[Vec<Partition>]) -> Vec<Vec<Partition>> {
    let pools = Pools::from([((0..previous.len()).collect(), (0..partitions).map(|index| (TOPIC, index)).collect())]);
    assign(&pools, &previous.iter().map(Vec::as_slice).collect::<Vec<_>>())
}

#[test]
fn assignments_are_balanced_and_sticky_as_a_group_grows_and_shrinks() {
    for partitions in 1..=9 {
        let mut assigned: Vec<Vec<Partition>> = Vec::new();
        for step in 0..23 {
            if step < 12 {
                assigned.push(Vec::new());
            } else {
                assigned.remove(step % assigned.len());
            }
            let next = assign_all(partitions, &assigned);
            let sizes = || next.iter().map(Vec::len);
            assert!(sizes().min() >= Some(1) && sizes().max() <= sizes().min().map(|min| min + 1), "{next:?}");
            assert!(next.iter().all(|own| own.is_sorted_by(|a, b| a < b)), "{next:?}");
            let sharing = next.len().div_ceil(partitions as usize);
            assert!((0..partitions).all(|p| next.iter().filter(|own| own.contains(&(TOPIC, p))).count() == sharing));
            if sharing == 1 {
                let is_kept = |(old, new): (&Vec<_>, &Vec<_>)| {
                    old.iter().filter(|p| new.contains(*p)).count() == old.len().min(new.len())
                };
                assert!(step >= 12 || assigned.iter().zip(&next).all(is_kept), "{assigned:?} became {next:?}");
            }
            assert_eq!(assign_all(partitions, &next), next);
            assigned = next;
        }
    }
}

#[test]
fn a_member_never_gets_a_partition_twice() {
    let first = (TOPIC, 0);
    let second = (TOPIC, 1);
    let third = (TOPIC, 2);
    let none = Vec::new();
    let next = assign_all(3, &[vec![first, second], vec![third], vec![first], vec![second]]);
    assert!(next.iter().all(|own| own.is_sorted_by(|a, b| a < b)), "{next:?}");
    assert_eq!(next.concat().len(), 6);
    assert_eq!(assign_all(0, &[vec![first]]), [none]);
}
