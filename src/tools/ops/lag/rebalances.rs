//! The recent rebalances of one group, rebuilt from its records in `__consumer_offsets`.
//!
//! A coordinator does not store why a member left. It stores the member's timeouts and its commits, though, and a member
//! that leaves one timeout after its last sign of life has most likely exceeded that timeout.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use serde::Serialize;

use super::commit_log::decode;
use logbus_client::{At, assignor};
use logbus_model::Uuid;
use logbus_wire::codec::Reader;
use logbus_wire::records::consumer_group::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue, ConsumerGroupMetadataValue, GroupKey,
    MemberKey,
};
use logbus_wire::records::offsets::{GroupMetadataKey, GroupMetadataValue, OffsetCommitKey};
use logbus_wire::records::share_group::{ShareGroupMemberMetadataValue, ShareGroupMetadataValue};
use logbus_wire::records::streams_group::{StreamsGroupMemberMetadataValue, StreamsGroupMetadataValue};
use logbus_wire::schema::Message;

/// Record types, which are the first two bytes of a key.
const OFFSET_COMMITS: [i16; 2] = [0, 1];
const CLASSIC_GROUP: i16 = 2;
const CONSUMER_GROUP: i16 = 3;
const CONSUMER_MEMBER: i16 = 5;
const CONSUMER_ASSIGNMENT: i16 = 8;
const SHARE_MEMBER: i16 = 10;
const SHARE_GROUP: i16 = 11;
const STREAMS_GROUP: i16 = 17;
const STREAMS_MEMBER: i16 = 19;

/// How much later than its timeout a member's departure can be recorded: its last commit may be one auto-commit
/// interval old, and the other members rejoin at their next heartbeat.
const MAX_DELAY_MS: i64 = 10_000;
/// The default session timeout of the newer protocols, which have it in the broker's config.
const BROKER_SESSION_TIMEOUT_MS: i64 = 45_000;

/// A member, as the coordinator stored it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct StoredMember {
    /// The member ID.
    pub id: String,
    /// `client.id`. It is empty for a member that joined before the records that were read.
    pub client_id: String,
    /// The client's address.
    pub host: String,
    /// `session.timeout.ms`, in the classic protocol.
    pub session_timeout_ms: Option<i64>,
    /// The rebalance timeout, which a consumer sets to `max.poll.interval.ms`.
    pub rebalance_timeout_ms: Option<i64>,
    /// The last time at which it joined, took part in a rebalance or committed.
    pub last_active_ms: Option<i64>,
    #[serde(skip)]
    partitions: Vec<At>,
}

/// The likely reason why a member left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LeaveReason {
    /// It was inactive for its `max.poll.interval.ms`.
    PollTimeout,
    /// It was inactive for its `session.timeout.ms`.
    SessionTimeout,
    /// It was inactive for a time that fits both timeouts.
    EitherTimeout,
    /// It was active until shortly before, so no timeout can have expired.
    Closed,
    /// The records fit no reason.
    Unknown,
}

/// A member that left.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Departure {
    /// The member.
    #[serde(flatten)]
    pub member: StoredMember,
    /// The time since it was last active.
    pub inactive_ms: Option<i64>,
    /// The likely reason.
    pub reason: LeaveReason,
}

impl Departure {
    fn new(mut member: StoredMember, time_ms: i64) -> Departure {
        let inactive_ms = member.last_active_ms.map(|active| time_ms - active);
        let session = member.session_timeout_ms.unwrap_or(BROKER_SESSION_TIMEOUT_MS);
        let poll = member.rebalance_timeout_ms;
        // Heartbeats may have stopped a little before the last commit.
        let fits = |ms: i64, timeout: i64| (timeout * 9 / 10..=timeout + MAX_DELAY_MS).contains(&ms);
        let fits_poll = |ms: i64| poll.is_some_and(|timeout| fits(ms, timeout));

        let reason = match inactive_ms {
            Some(ms) if fits_poll(ms) && fits(ms, session) => LeaveReason::EitherTimeout,
            Some(ms) if fits_poll(ms) => LeaveReason::PollTimeout,
            Some(ms) if fits(ms, session) => LeaveReason::SessionTimeout,
            Some(ms) if ms < session.min(poll.unwrap_or(i64::MAX)) * 9 / 10 => LeaveReason::Closed,
            _ => LeaveReason::Unknown,
        };
        if matches!(reason, LeaveReason::SessionTimeout | LeaveReason::EitherTimeout) {
            member.session_timeout_ms = Some(session);
        }
        Departure { member, inactive_ms, reason }
    }
}

/// A new generation or group epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rebalance {
    /// The time of its record, in milliseconds since the epoch.
    pub time_ms: i64,
    /// The generation or group epoch.
    pub generation: i32,
    /// Whether the members before it are known. If not, `joined` and `left` may be incomplete.
    pub is_complete: bool,
    /// The members that joined.
    pub joined: Vec<StoredMember>,
    /// The members that left.
    pub left: Vec<Departure>,
}

/// The rebalances of a group, oldest first, and its members after the last one.
#[derive(Clone, Debug, Default)]
pub struct Timeline {
    /// The rebalances.
    pub rebalances: Vec<Rebalance>,
    /// The members by ID. Those of a group with a newer protocol are known only if they joined recently.
    pub members: BTreeMap<String, StoredMember>,
    /// The time from which all records were read.
    pub covered_from_ms: i64,
    /// The changes that the next group epoch will cover.
    joined: Vec<StoredMember>,
    left: Vec<Departure>,
    generation: Option<i32>,
}

fn positive(ms: i32) -> Option<i64> {
    (ms > 0).then_some(ms.into())
}

impl Timeline {
    /// Adds a record, if it belongs to the group. Returns `None` if it cannot be decoded.
    pub(super) fn apply(
        &mut self,
        group: &str,
        topics: &HashMap<Uuid, String>,
        time_ms: i64,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Option<()> {
        let mut key = Reader::new(Bytes::copy_from_slice(key));
        match (key.i16().ok()?, value) {
            (kind, Some(_)) if OFFSET_COMMITS.contains(&kind) => {
                let key = OffsetCommitKey::read(&mut key, 0).ok()?;
                if key.group == group {
                    self.commit(&(key.topic, key.partition), time_ms);
                }
            }
            (CLASSIC_GROUP, Some(value)) if GroupMetadataKey::read(&mut key, 0).ok()?.group == group => {
                self.classic_generation(decode(value)?, time_ms);
            }
            (kind @ (CONSUMER_GROUP | SHARE_GROUP | STREAMS_GROUP), Some(value))
                if GroupKey::read(&mut key, 0).ok()?.group_id == group =>
            {
                let epoch = match kind {
                    CONSUMER_GROUP => decode::<ConsumerGroupMetadataValue>(value)?.epoch,
                    SHARE_GROUP => decode::<ShareGroupMetadataValue>(value)?.epoch,
                    _ => decode::<StreamsGroupMetadataValue>(value)?.epoch,
                };
                self.finish(epoch, true, time_ms);
            }
            (kind @ (CONSUMER_MEMBER | CONSUMER_ASSIGNMENT | SHARE_MEMBER | STREAMS_MEMBER), value) => {
                let key = MemberKey::read(&mut key, 0).ok()?;
                match value {
                    _ if key.group_id != group => {}
                    Some(value) if kind == CONSUMER_ASSIGNMENT => {
                        self.assign(&key.member_id, decode(value)?, topics, time_ms)
                    }
                    Some(value) => self.join(stored_member(kind, key.member_id, value)?, time_ms),
                    None if kind == CONSUMER_ASSIGNMENT => {}
                    None => self.leave(&key.member_id, time_ms),
                }
            }
            _ => {}
        }
        Some(())
    }

    fn commit(&mut self, at: &At, time_ms: i64) {
        let owners = self.members.values_mut().filter(|member| member.partitions.contains(at));
        owners.for_each(|member| member.last_active_ms = Some(time_ms));
    }

    fn join(&mut self, member: StoredMember, time_ms: i64) {
        let member = StoredMember { last_active_ms: Some(time_ms), ..member };
        match self.members.get_mut(&member.id) {
            Some(known) if member.partitions.is_empty() => {
                *known = StoredMember { partitions: std::mem::take(&mut known.partitions), ..member }
            }
            Some(known) => *known = member,
            None => {
                self.joined.push(member.clone());
                self.members.insert(member.id.clone(), member);
            }
        }
    }

    fn leave(&mut self, id: &str, time_ms: i64) {
        let member =
            self.members.remove(id).unwrap_or_else(|| StoredMember { id: id.to_owned(), ..StoredMember::default() });
        self.left.push(Departure::new(member, time_ms));
    }

    fn assign(
        &mut self,
        id: &str,
        value: ConsumerGroupCurrentMemberAssignmentValue,
        topics: &HashMap<Uuid, String>,
        time_ms: i64,
    ) {
        let Some(member) = self.members.get_mut(id) else { return };
        let named = value
            .assigned_partitions
            .into_iter()
            .filter_map(|each| Some((topics.get(&each.topic_id)?, each.partitions)));
        member.partitions =
            named.flat_map(|(topic, partitions)| partitions.into_iter().map(|p| (topic.clone(), p))).collect();
        member.last_active_ms = Some(time_ms);
    }

    fn classic_generation(&mut self, value: GroupMetadataValue, time_ms: i64) {
        let gone = self.members.keys().filter(|id| value.members.iter().all(|member| member.member_id != **id));
        gone.cloned().collect::<Vec<_>>().iter().for_each(|id| self.leave(id, time_ms));
        // The first record that was read follows members that are unknown, unless the group is new.
        let is_complete = self.generation.is_some() || value.generation <= 1;
        for member in value.members {
            let stored = StoredMember {
                id: member.member_id,
                client_id: member.client_id,
                host: member.client_host,
                session_timeout_ms: positive(member.session_timeout),
                rebalance_timeout_ms: positive(member.rebalance_timeout),
                last_active_ms: None,
                partitions: assignor::decode_assignment(member.assignment).unwrap_or_default(),
            };
            self.join(stored, time_ms);
        }
        if !is_complete {
            self.joined.clear();
        }
        self.finish(value.generation, is_complete, time_ms);
    }

    fn finish(&mut self, generation: i32, is_complete: bool, time_ms: i64) {
        let joined = std::mem::take(&mut self.joined);
        let left = std::mem::take(&mut self.left);
        // A static member that restarts replaces its ID without a new generation. Generation 0 is the empty new group.
        if self.generation.replace(generation) != Some(generation) && generation > 0 {
            self.rebalances.push(Rebalance { time_ms, generation, is_complete, joined, left });
        }
    }
}

fn stored_member(kind: i16, id: String, value: &[u8]) -> Option<StoredMember> {
    let (client_id, host, rebalance_timeout_ms) = match kind {
        CONSUMER_MEMBER => decode(value)
            .map(|m: ConsumerGroupMemberMetadataValue| (m.client_id, m.client_host, m.rebalance_timeout_ms))?,
        STREAMS_MEMBER => decode(value)
            .map(|m: StreamsGroupMemberMetadataValue| (m.client_id, m.client_host, m.rebalance_timeout_ms))?,
        _ => decode(value).map(|m: ShareGroupMemberMetadataValue| (m.client_id, m.client_host, -1))?,
    };
    Some(StoredMember {
        id,
        client_id,
        host,
        rebalance_timeout_ms: positive(rebalance_timeout_ms),
        ..StoredMember::default()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_wire::records::offsets::MemberMetadata;

    fn generation(number: i32, ids: &[&str]) -> GroupMetadataValue {
        let member = |id: &&str| MemberMetadata {
            member_id: (*id).to_owned(),
            session_timeout: 45_000,
            rebalance_timeout: 300_000,
            ..MemberMetadata::default()
        };
        GroupMetadataValue {
            generation: number,
            members: ids.iter().map(member).collect(),
            ..GroupMetadataValue::default()
        }
    }

    #[test]
    fn the_time_since_a_members_last_commit_shows_which_timeout_expired() {
        let at = ("t".to_owned(), 0);
        for (inactive_ms, reason) in [
            (2_000, LeaveReason::Closed),
            (47_000, LeaveReason::SessionTimeout),
            (100_000, LeaveReason::Unknown),
            (304_000, LeaveReason::PollTimeout),
        ] {
            let mut timeline = Timeline::default();
            timeline.classic_generation(generation(1, &["a", "b"]), 0);
            timeline.members.get_mut("a").unwrap().partitions.push(at.clone());
            timeline.commit(&at, 500_000);
            timeline.classic_generation(generation(2, &["b"]), 500_000 + inactive_ms);
            let [left] = &timeline.rebalances[1].left[..] else { panic!("{timeline:?}") };
            assert_eq!((left.member.id.as_str(), left.reason), ("a", reason));
        }
    }

    #[test]
    fn old_members_have_not_joined_and_a_static_restart_is_no_rebalance() {
        let mut timeline = Timeline::default();
        timeline.classic_generation(generation(7, &["a"]), 0);
        timeline.classic_generation(generation(7, &["a2"]), 1);
        timeline.classic_generation(generation(8, &["a2", "b"]), 2);
        let seen: Vec<_> =
            timeline.rebalances.iter().map(|r| (r.generation, r.is_complete, r.joined.len(), r.left.len())).collect();
        assert_eq!(seen, [(7, false, 0, 0), (8, true, 1, 0)]);
    }
}
