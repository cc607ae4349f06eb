//! A classic group: members, generation and state (Kafka's `ClassicGroup`). The request handlers are in the sibling
//! modules, one per request type.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::command::{GroupResponse, JoinResult, JoinedMember, Outcome, Protocol, Reply, SyncResult};
use super::config::GroupConfig;
use super::events::GroupEvent;
use super::member::Member;
use super::record::{GroupMetadata, Record};
use super::replacement::Replacement;
use super::subscription::{self, CONSUMER};
use super::timer::{Timer, Timers};
use crate::coordinator::{Lease, Millis, Now, Token};
use logbus_model::{CollectRows as _, ErrorCode, TimestampMs};

/// The state of a classic group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupState {
    /// No members. Committed offsets may remain.
    Empty,
    /// Waiting for the members to join the next generation.
    PreparingRebalance,
    /// Waiting for the leader's assignment.
    CompletingRebalance,
    /// Every member has its assignment.
    Stable,
}

impl GroupState {
    /// Returns the name used in the protocol and by tools.
    pub const fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "Empty",
            GroupState::PreparingRebalance => "PreparingRebalance",
            GroupState::CompletingRebalance => "CompletingRebalance",
            GroupState::Stable => "Stable",
        }
    }
}

impl fmt::Display for GroupState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Deadline of the current join phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum JoinPhase {
    /// First join phase of an empty group. It ends at `at`, but is extended by up to the configured delay at a time
    /// while new members arrive, until `remaining_ms` is used up.
    Initial { at: Millis, delay_ms: i64, remaining_ms: i64 },
    /// Ends when all members have rejoined, or at `at`.
    Rebalance { at: Millis },
}

impl JoinPhase {
    pub(super) fn at(self) -> Millis {
        match self {
            JoinPhase::Initial { at, .. } | JoinPhase::Rebalance { at } => at,
        }
    }
}

/// Shard state that a group's handlers need.
pub(super) struct GroupContext<'a> {
    pub(super) config: &'a GroupConfig,
    pub(super) timers: &'a mut Timers,
    pub(super) events: &'a mut Vec<GroupEvent>,
    pub(super) now: Now,
    pub(super) out: &'a mut Outcome,
}

#[derive(Debug)]
pub(super) struct Group {
    pub(super) id: Arc<str>,
    pub(super) state: GroupState,
    /// Previous state. A join phase entered from `Empty` is an initial one.
    pub(super) previous_state: GroupState,
    pub(super) state_since: TimestampMs,
    pub(super) generation: i32,
    /// Rebalances started since this coordinator loaded the group.
    pub(super) rebalances: u64,
    pub(super) protocol_type: Option<Arc<str>>,
    pub(super) protocol: Option<Arc<str>>,
    pub(super) leader: Option<Arc<str>>,
    pub(super) members: BTreeMap<Arc<str>, Member>,
    /// Member IDs of static members, by instance ID.
    pub(super) static_members: BTreeMap<Arc<str>, Arc<str>>,
    /// Member IDs returned with MEMBER_ID_REQUIRED that have not joined yet.
    pub(super) pending_joins: BTreeMap<Arc<str>, Lease>,
    /// Members of this generation that have not sent SyncGroup yet.
    pub(super) pending_syncs: BTreeSet<Arc<str>>,
    /// Number of members with a parked JoinGroup.
    joining: usize,
    /// Number of members that support each protocol.
    protocol_counts: HashMap<Arc<str>, usize>,
    /// Whether a member arrived during the initial join phase, which extends it.
    pub(super) new_member_added: bool,
    /// Subscribed topics, if this is a consumer group and its member metadata can be parsed.
    pub(super) subscribed_topics: Option<BTreeSet<String>>,
    pub(super) join_phase: Option<JoinPhase>,
    pub(super) sync_deadline: Option<Millis>,
    /// Whether this generation's assignment is being written to the log.
    pub(super) assignment_in_flight: bool,
    /// Static member replacements that are not committed yet, oldest first.
    pub(super) pending_replacements: Vec<Replacement>,
}

impl Group {
    pub(super) fn new(id: Arc<str>, since: TimestampMs) -> Group {
        Group {
            id,
            state: GroupState::Empty,
            previous_state: GroupState::Empty,
            state_since: since,
            generation: 0,
            rebalances: 0,
            protocol_type: None,
            protocol: None,
            leader: None,
            members: BTreeMap::new(),
            static_members: BTreeMap::new(),
            pending_joins: BTreeMap::new(),
            pending_syncs: BTreeSet::new(),
            joining: 0,
            protocol_counts: HashMap::new(),
            new_member_added: false,
            subscribed_topics: None,
            join_phase: None,
            sync_deadline: None,
            assignment_in_flight: false,
            pending_replacements: Vec::new(),
        }
    }

    /// Restores a group from its record. It is `Stable` if it has members, otherwise `Empty`.
    pub(super) fn from_metadata(id: Arc<str>, saved: GroupMetadata) -> Group {
        let mut group = Group::new(id, saved.state_since);
        group.generation = saved.generation;
        group.protocol_type = Some(saved.protocol_type).filter(|t| !t.is_empty());
        group.protocol = saved.protocol;
        group.leader = saved.leader;
        for member in saved.members {
            let member = Member::from_metadata(member, group.protocol.as_ref());
            group.insert(member);
        }
        if !group.members.is_empty() {
            group.state = GroupState::Stable;
        }
        group.subscribed_topics = group.read_subscriptions();
        group
    }

    /// Returns the group's metadata record with the current assignments.
    pub(super) fn record(&self) -> Record {
        self.record_with(|member| member.assignment.clone())
    }

    /// Returns the group's metadata record with the given assignments.
    pub(super) fn record_with(&self, assignment: impl Fn(&Member) -> Bytes) -> Record {
        Record::Group { group: self.id.clone(), value: Some(self.metadata_with(assignment)) }
    }

    pub(super) fn metadata_with(&self, assignment: impl Fn(&Member) -> Bytes) -> GroupMetadata {
        GroupMetadata {
            protocol_type: self.protocol_type.clone().unwrap_or_else(|| Arc::from("")),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            state_since: self.state_since,
            members: self.members.values().map(|m| m.to_metadata(self.protocol.as_deref(), assignment(m))).collect(),
        }
    }

    pub(super) fn is_consumer_group(&self) -> bool {
        self.protocol_type.as_deref() == Some(CONSUMER)
    }

    pub(super) fn is_leader(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    pub(super) fn joining(&self) -> usize {
        self.joining
    }

    pub(super) fn all_members_joined(&self) -> bool {
        self.members.len() == self.joining && self.pending_joins.is_empty()
    }

    /// Returns the largest rebalance timeout of any member.
    pub(super) fn rebalance_timeout_ms(&self) -> i64 {
        self.members.values().map(|m| i64::from(m.rebalance_timeout_ms)).max().unwrap_or(0).max(0)
    }

    /// Returns whether the group subscribes to a topic, which prevents deleting its offsets. A consumer group whose
    /// metadata cannot be parsed counts as subscribed to every topic.
    pub(super) fn subscribes_to(&self, topic: &str) -> bool {
        match &self.subscribed_topics {
            Some(topics) => topics.contains(topic),
            None => self.is_consumer_group(),
        }
    }

    pub(super) fn transition_to(&mut self, state: GroupState, now: Now) {
        self.previous_state = self.state;
        self.state = state;
        self.state_since = now.wall;
    }

    /// Checks that the member exists and, if an instance ID is given, that the member owns it.
    pub(super) fn validate_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), ErrorCode> {
        if let Some(instance_id) = instance_id {
            match self.static_members.get(instance_id) {
                None => return Err(ErrorCode::UnknownMemberId),
                Some(holder) if **holder != *member_id => return Err(ErrorCode::FencedInstanceId),
                Some(_) => {}
            }
        }
        if self.members.contains_key(member_id) { Ok(()) } else { Err(ErrorCode::UnknownMemberId) }
    }

    /// Adds a member. Its instance ID must not be in use.
    pub(super) fn insert(&mut self, member: Member) {
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member.id.clone());
        }
        for protocol in &member.protocols {
            *self.protocol_counts.entry(protocol.name.clone()).or_default() += 1;
        }
        self.joining += usize::from(member.joining.is_some());
        if self.leader.is_none() {
            self.leader = Some(member.id.clone());
        }
        self.pending_joins.remove(&member.id);
        self.members.insert(member.id.clone(), member);
    }

    /// Removes a member or a pending member ID. The caller must complete the member's parked requests.
    pub(super) fn remove(&mut self, member_id: &str) -> Option<Member> {
        self.pending_joins.remove(member_id);
        self.pending_syncs.remove(member_id);
        let member = self.members.remove(member_id)?;
        self.remove_protocols(&member.protocols);
        self.joining -= usize::from(member.joining.is_some());
        if let Some(instance_id) = &member.instance_id {
            self.static_members.remove(instance_id);
        }
        if self.is_leader(member_id) {
            self.leader = self.members.keys().next().cloned();
        }
        Some(member)
    }

    fn remove_protocols(&mut self, protocols: &[Protocol]) {
        for protocol in protocols {
            if let Some(count) = self.protocol_counts.get_mut(&protocol.name) {
                *count -= 1;
                if *count == 0 {
                    self.protocol_counts.remove(&protocol.name);
                }
            }
        }
    }

    /// Replaces a member's supported protocols.
    pub(super) fn set_protocols(&mut self, member_id: &str, protocols: Vec<Protocol>) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        let old = std::mem::replace(&mut member.protocols, protocols);
        for protocol in &member.protocols {
            *self.protocol_counts.entry(protocol.name.clone()).or_default() += 1;
        }
        self.remove_protocols(&old);
    }

    /// Parks a member's JoinGroup. An earlier parked request is completed, because its connection is waiting for a
    /// response.
    pub(super) fn park_join(&mut self, member_id: &str, to: Token, out: &mut Outcome) {
        let Some(member) = self.members.get_mut(member_id) else { return };
        match member.joining.replace(to) {
            None => self.joining += 1,
            Some(old) => {
                out.reply(
                    old,
                    GroupResponse::Join(JoinResult::error(ErrorCode::RebalanceInProgress, member.id.clone())),
                );
            }
        }
    }

    /// Completes a member's parked JoinGroup, if there is one.
    pub(super) fn respond_to_join(&mut self, member_id: &str, response: JoinResult, out: &mut Outcome) {
        if let Some(to) = self.members.get_mut(member_id).and_then(|m| m.joining.take()) {
            self.joining -= 1;
            out.reply(to, GroupResponse::Join(response));
        }
    }

    /// Returns whether a member with these protocols is compatible with the current members.
    pub(super) fn supports(&self, protocol_type: &str, protocols: &[Protocol]) -> bool {
        if self.state == GroupState::Empty {
            return !protocol_type.is_empty() && !protocols.is_empty();
        }
        self.protocol_type.as_deref() == Some(protocol_type)
            && protocols.iter().any(|p| self.protocol_counts.get(&p.name).copied().unwrap_or(0) == self.members.len())
    }

    /// Selects the protocol that all members support and most prefer. Ties go to the first name in sort order.
    pub(super) fn select_protocol(&self) -> Option<Arc<str>> {
        let all = self.members.len();
        let candidates: BTreeSet<Arc<str>> =
            self.protocol_counts.iter().filter(|(_, count)| **count == all).map(|(name, _)| name.clone()).to_set();
        let mut votes: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
        for vote in self.members.values().filter_map(|m| m.vote(&candidates)) {
            *votes.entry(vote).or_default() += 1;
        }
        let max_votes = votes.values().max().copied()?;
        votes.into_iter().find(|(_, count)| *count == max_votes).map(|(name, _)| name.clone())
    }

    /// Starts the next generation. The group becomes `CompletingRebalance`, or `Empty` if it has no members.
    pub(super) fn next_generation(&mut self, now: Now) {
        self.generation = self.generation.checked_add(1).unwrap_or(0);
        self.assignment_in_flight = false;
        self.pending_replacements.clear();
        self.pending_syncs.clear();
        self.protocol = self.select_protocol();
        self.subscribed_topics = self.read_subscriptions();
        let state = if self.members.is_empty() { GroupState::Empty } else { GroupState::CompletingRebalance };
        self.transition_to(state, now);
    }

    pub(super) fn read_subscriptions(&self) -> Option<BTreeSet<String>> {
        if !self.is_consumer_group() {
            return None;
        }
        let mut all = BTreeSet::new();
        if self.members.is_empty() {
            return Some(all);
        }
        let protocol = self.protocol.as_deref()?;
        for member in self.members.values() {
            all.append(&mut subscription::topics(&member.metadata(protocol))?);
        }
        Some(all)
    }

    /// Returns all members with their metadata, for the leader's JoinGroup response.
    pub(super) fn joined_members(&self) -> Vec<JoinedMember> {
        let protocol = self.protocol.as_deref().unwrap_or("");
        let joined = |m: &Member| JoinedMember {
            member_id: m.id.clone(),
            instance_id: m.instance_id.clone(),
            metadata: m.metadata(protocol),
        };
        self.members.values().map(joined).collect()
    }

    /// Builds a successful JoinGroup response.
    pub(super) fn join_response(&self, member_id: &Arc<str>, members: Vec<JoinedMember>) -> JoinResult {
        JoinResult {
            error: ErrorCode::None,
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_else(|| Arc::from("")),
            skip_assignment: false,
            member_id: member_id.clone(),
            members,
        }
    }

    /// Builds a successful SyncGroup response.
    pub(super) fn sync_response(&self, assignment: Bytes) -> SyncResult {
        SyncResult {
            error: ErrorCode::None,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment,
        }
    }

    /// Extends a member's session by `timeout_ms`.
    pub(super) fn renew_session(&mut self, member_id: &str, timeout_ms: i32, now: Now, timers: &mut Timers) {
        if let Some(member) = self.members.get_mut(member_id) {
            let deadline = now.after(i64::from(timeout_ms));
            if member.session.renew(deadline) {
                timers.push(deadline, Timer::Session(self.id.clone(), member.id.clone()));
            }
        }
    }

    /// Extends a member's session by its own session timeout.
    pub(super) fn keep_alive(&mut self, member_id: &str, now: Now, timers: &mut Timers) {
        if let Some(timeout) = self.members.get(member_id).map(|m| m.session_timeout_ms) {
            self.renew_session(member_id, timeout, now, timers);
        }
    }

    /// Fails every parked request with `error`.
    pub(super) fn fail_parked_requests(&mut self, error: ErrorCode, replies: &mut impl Extend<Reply>) {
        for member in self.members.values_mut() {
            let join =
                member.joining.take().map(|to| (to, GroupResponse::Join(JoinResult::error(error, member.id.clone()))));
            let sync = member.syncing.take().map(|to| (to, GroupResponse::Sync(SyncResult::error(error))));
            replies.extend(join.into_iter().chain(sync).map(|(to, response)| Reply { to, answer: response }));
        }
        self.joining = 0;
    }
}
