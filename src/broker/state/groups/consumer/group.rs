//! A consumer group: its members, its epoch and its subscriptions.

use std::collections::{BTreeMap, HashMap};
use std::hash::Hash;
use std::sync::Arc;

use super::super::command::Commit;
use super::super::modern::{Context, GroupError, GroupTimer, GroupType, ModernGroup, StoredRecord};
use super::member::{CurrentAssignment, Member, MemberState, Metadata, Partition, Step};
use super::records;
use super::regex::Regexes;
use super::target::TargetEpoch;
use crate::coordinator::{Lease, Millis};
use crate::metadata::LogPosition;
use logbus_model::ErrorCode;
use logbus_wire::codec::DecodeError;

/// The epoch of a new group. Members join with epoch 0, so Kafka starts at 1.
const INITIAL_EPOCH: i32 = 1;

#[derive(Debug)]
pub(in crate::groups) struct ConsumerGroup {
    pub(super) epoch: i32,
    pub(super) metadata_hash: i64,
    pub(super) target: TargetEpoch,
    pub(super) members: BTreeMap<Arc<str>, Box<Member>>,
    /// Member IDs of static members, by instance ID.
    pub(super) static_members: HashMap<Arc<str>, Arc<str>>,
    /// Number of members that subscribe to each topic by name.
    subscribers: HashMap<Arc<str>, usize>,
    pub(super) regexes: Regexes,
    /// Number of members that hold each partition. Only a classic assignor can make it exceed one.
    holders: HashMap<Partition, usize>,
    /// The position of the image that `metadata_hash` was last compared with.
    checked_image: Option<LogPosition>,
    /// Whether the log has the partition metadata record that Kafka 4.0 wrote.
    pub(super) has_legacy_record: bool,
    /// A member that was just removed or replaced, which may allow a downgrade.
    pub(super) departed: Option<Arc<str>>,
    rebalances: u64,
}

fn increment<K: Eq + Hash>(counts: &mut HashMap<K, usize>, key: K) {
    *counts.entry(key).or_default() += 1;
}

fn decrement<K: Eq + Hash>(counts: &mut HashMap<K, usize>, key: &K) {
    match counts.get_mut(key) {
        Some(count) if *count > 1 => *count -= 1,
        _ => drop(counts.remove(key)),
    }
}

impl ConsumerGroup {
    /// Returns whether a member has the partition assigned or is still revoking it.
    pub(super) fn is_held(&self, partition: &Partition) -> bool {
        self.holders.contains_key(partition)
    }

    /// Returns whether a member subscribes to a topic, by name or through its regular expression.
    pub(super) fn member_subscribes_to(&self, member: &Metadata, topic: &str) -> bool {
        member.topics.binary_search_by(|name| (**name).cmp(topic)).is_ok()
            || member.regex.as_ref().is_some_and(|regex| self.regexes.matches(regex, topic))
    }

    /// Finds the member that a request comes from.
    pub(super) fn identify(&self, member_id: &str, instance_id: Option<&str>) -> Result<Arc<str>, GroupError> {
        let unknown = |message| GroupError::new(ErrorCode::UnknownMemberId, message);
        let Some(instance_id) = instance_id else {
            let found = self.members.get_key_value(member_id).map(|(id, _)| Arc::clone(id));
            return found.ok_or_else(|| unknown(format!("Member {member_id} is not a member of the group.")));
        };
        match self.static_members.get(instance_id) {
            None => Err(unknown(format!("Instance id {instance_id} is unknown."))),
            Some(holder) if **holder == *member_id => Ok(Arc::clone(holder)),
            Some(holder) => Err(GroupError::new(
                ErrorCode::FencedInstanceId,
                format!("Static member {member_id} with instance id {instance_id} was fenced by member {holder}."),
            )),
        }
    }

    /// Rejects a new member if the group is full.
    pub(super) fn check_capacity(
        &self,
        member_id: &str,
        instance_id: Option<&str>,
        max: usize,
    ) -> Result<(), GroupError> {
        let is_known =
            self.members.contains_key(member_id) || instance_id.is_some_and(|id| self.static_members.contains_key(id));
        if is_known || self.members.len() < max {
            return Ok(());
        }
        let message = format!("The consumer group has reached its maximum capacity of {max} members.");
        Err(GroupError::new(ErrorCode::GroupMaxSizeReached, message))
    }

    /// Adds a member to the group and its indexes, without writing records.
    pub(super) fn insert(&mut self, id: Arc<str>, member: Box<Member>) {
        self.index(&id, &member.metadata);
        member.current.held().for_each(|partition| increment(&mut self.holders, *partition));
        self.members.insert(id, member);
    }

    /// Removes a member and writes its tombstones.
    pub(super) fn take(&mut self, id: &str, cx: &mut Context<'_>) -> Option<Box<Member>> {
        let member = self.members.remove(id)?;
        self.unindex(&member.metadata);
        member.current.held().for_each(|partition| decrement(&mut self.holders, partition));
        records::delete_member(id, cx);
        Some(member)
    }

    fn index(&mut self, id: &Arc<str>, metadata: &Metadata) {
        if let Some(instance_id) = &metadata.instance_id {
            self.static_members.insert(Arc::clone(instance_id), Arc::clone(id));
        }
        metadata.topics.iter().for_each(|topic| increment(&mut self.subscribers, Arc::clone(topic)));
        metadata.regex.iter().for_each(|regex| self.regexes.subscribe(regex));
    }

    fn unindex(&mut self, metadata: &Metadata) {
        if let Some(instance_id) = &metadata.instance_id {
            self.static_members.remove(instance_id);
        }
        metadata.topics.iter().for_each(|topic| decrement(&mut self.subscribers, topic));
        metadata.regex.iter().for_each(|regex| self.regexes.unsubscribe(regex));
    }

    /// Gives the place and partitions of static member `old` to `new`, without a rebalance.
    pub(super) fn replace_static(&mut self, old: &str, new: &Arc<str>, cx: &mut Context<'_>) {
        // A client that was a dynamic member under the new ID has abandoned that membership.
        if **new != *old && self.take(new, cx).is_some() {
            self.bump_epoch(Some(new), &format!("member {new} became a static member"), cx);
        }
        let Some(mut member) = self.take(old, cx) else { return };
        (member.current.epoch, member.current.previous_epoch) = (0, 0);
        (member.session, member.awaited) = (Lease::IDLE, None);
        records::write_member(new, &member, cx);
        cx.log(self.epoch, Some(new), &format!("Static member {new} replaces member {old}."));
        self.insert(Arc::clone(new), member);
    }

    /// Adds or updates a member, and bumps the group epoch if the assignment depends on the change. Returns whether the
    /// member's subscription changed.
    pub(super) fn set_metadata(&mut self, id: &Arc<str>, new: Metadata, cx: &mut Context<'_>) -> bool {
        let old = self.members.get(id).map(|member| &member.metadata);
        if old == Some(&new) {
            return false;
        }
        let is_resubscribed = old.is_none_or(|old| (&old.topics, &old.regex) != (&new.topics, &new.regex));
        let protocol = if new.classic.is_some() { "classic" } else { "consumer" };
        let reason = match old {
            None => Some(format!("member {id} joined with the {protocol} protocol")),
            Some(_) if is_resubscribed => Some(format!("member {id} changed its subscription")),
            Some(old) if old.rack != new.rack => Some(format!("member {id} changed its rack")),
            Some(old) if old.assignor != new.assignor => Some(format!("member {id} changed its assignor")),
            Some(_) => None,
        };
        records::write_metadata(id, &new, cx);
        let member = self.members.entry(Arc::clone(id)).or_default();
        let old = std::mem::replace(&mut member.metadata, new.clone());
        self.unindex(&old);
        self.index(id, &new);
        self.regexes.delete_unused(cx);
        if let Some(reason) = reason {
            self.bump_epoch(Some(id), &reason, cx);
        }
        is_resubscribed
    }

    /// Replaces a member's current assignment.
    pub(super) fn set_current(&mut self, id: &str, current: CurrentAssignment, cx: &mut Context<'_>) {
        let Some(member) = self.members.get_mut(id) else { return };
        member.current.held().for_each(|partition| decrement(&mut self.holders, partition));
        current.held().for_each(|partition| increment(&mut self.holders, *partition));
        records::write_current(id, &current, cx);
        member.current = current;
    }

    /// Removes members, which releases their partitions. `reason` follows their IDs in the log.
    pub(super) fn fence(&mut self, ids: &[Arc<str>], reason: &str, cx: &mut Context<'_>) {
        let Some(first) = ids.first() else { return };
        for id in ids {
            self.take(id, cx);
        }
        self.regexes.delete_unused(cx);
        self.bump_epoch(Some(first), &format!("member {} {reason}", ids.join(", ")), cx);
        self.departed = Some(Arc::clone(first));
        if self.members.is_empty() {
            self.target = TargetEpoch::at(self.epoch);
            records::write_target_epoch(&self.target, cx);
        }
    }

    /// Returns each topic that a member subscribes to, once.
    pub(super) fn subscribed_topics(&self) -> impl Iterator<Item = &str> {
        let by_regex = self.regexes.topics().into_iter().filter(|topic| !self.subscribers.contains_key(*topic));
        self.subscribers.keys().map(|topic| &**topic).chain(by_regex)
    }

    /// Starts a rebalance.
    pub(super) fn bump_epoch(&mut self, member: Option<&str>, reason: &str, cx: &mut Context<'_>) {
        self.epoch = self.epoch.saturating_add(1);
        self.rebalances += 1;
        self.metadata_hash = cx.metadata_hash(self.subscribed_topics());
        self.checked_image = Some(cx.image.position());
        records::write_epoch(self, cx);
        cx.log(self.epoch, member, &format!("Bumped group epoch to {} (reason: {reason}).", self.epoch));
    }

    /// Bumps the group epoch if a subscribed topic was created or deleted, or changed its partitions or racks.
    pub(super) fn check_topics(&mut self, cx: &mut Context<'_>) {
        let position = cx.image.position();
        if self.checked_image.replace(position) != Some(position)
            && cx.metadata_hash(self.subscribed_topics()) != self.metadata_hash
        {
            self.bump_epoch(None, "the metadata of its topics changed", cx);
        }
    }

    /// Restarts a member's session timeout.
    pub(super) fn keep_alive(&mut self, id: &Arc<str>, cx: &mut Context<'_>) {
        let Some(member) = self.members.get_mut(id) else { return };
        let classic = member.metadata.classic.as_ref().map(|classic| classic.session_timeout_ms);
        let timeout_ms = classic.unwrap_or(cx.config.consumer.session_timeout_ms);
        cx.schedule(&mut member.session, timeout_ms.into(), || GroupTimer::Session(Arc::clone(id)));
    }

    /// Gives a member its rebalance timeout for `step`, unless that is already running. `None` cancels it.
    pub(super) fn await_step(&mut self, id: &Arc<str>, step: Option<Step>, cx: &mut Context<'_>) {
        let Some(member) = self.members.get_mut(id) else { return };
        if member.awaited.map(|(awaited, _)| awaited) == step {
            return;
        }
        member.awaited = step.map(|step| (step, Lease::IDLE));
        if let Some((_, lease)) = &mut member.awaited {
            cx.schedule(lease, member.metadata.rebalance_timeout_ms.into(), || GroupTimer::Rebalance(Arc::clone(id)));
        }
    }
}

/// Returns the error for an outdated epoch that the member's protocol knows.
fn stale_epoch(member: &Member) -> ErrorCode {
    if member.is_classic() { ErrorCode::IllegalGeneration } else { ErrorCode::StaleMemberEpoch }
}

impl ModernGroup for ConsumerGroup {
    fn new(_id: Arc<str>) -> ConsumerGroup {
        ConsumerGroup {
            epoch: INITIAL_EPOCH,
            metadata_hash: 0,
            target: TargetEpoch::at(INITIAL_EPOCH),
            members: BTreeMap::new(),
            static_members: HashMap::new(),
            subscribers: HashMap::new(),
            regexes: Regexes::default(),
            holders: HashMap::new(),
            checked_image: None,
            has_legacy_record: false,
            departed: None,
            rebalances: 0,
        }
    }

    fn group_type(&self) -> GroupType {
        GroupType::Consumer
    }

    fn state_name(&self) -> &'static str {
        if self.members.is_empty() {
            "Empty"
        } else if self.epoch > self.target.epoch {
            "Assigning"
        } else if self.members.values().all(|member| member.is_reconciled_to(self.target.epoch)) {
            "Stable"
        } else {
            "Reconciling"
        }
    }

    fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    fn rebalances(&self) -> u64 {
        self.rebalances
    }

    fn subscribes_to(&self, topic: &str) -> bool {
        self.subscribers.contains_key(topic) || self.regexes.any_matches(topic)
    }

    /// An older epoch is accepted for partitions that the member has held since that epoch (KIP-1251).
    fn validate_commit(&self, commit: &Commit, is_transactional: bool) -> Result<(), ErrorCode> {
        let is_anonymous = commit.generation == -1 && commit.member_id.is_empty() && commit.instance_id.is_none();
        if (commit.generation < 0 && self.members.is_empty()) || (is_transactional && is_anonymous) {
            return Ok(());
        }
        let member = self.members.get(commit.member_id.as_str()).ok_or(ErrorCode::UnknownMemberId)?;
        if !is_transactional && !member.is_classic() && !commit.has_member_epochs() {
            return Err(ErrorCode::UnsupportedVersion);
        }
        let current = &member.current;
        let has_held = |partition: Partition| {
            let assigned_at = current.assigned.get(&partition).or_else(|| current.revoking.get(&partition));
            assigned_at.is_some_and(|assigned_at| commit.generation >= *assigned_at)
        };
        let is_valid = commit.generation == current.epoch
            || (commit.generation < current.epoch
                && commit.offsets.iter().all(|o| has_held((o.topic_id, o.partition))));
        if is_valid { Ok(()) } else { Err(stale_epoch(member)) }
    }

    fn validate_fetch(&self, member_id: Option<&str>, epoch: i32) -> Result<(), ErrorCode> {
        if member_id.is_none() && epoch < 0 {
            return Ok(());
        }
        let member = member_id.and_then(|id| self.members.get(id)).ok_or(ErrorCode::UnknownMemberId)?;
        if epoch == member.current.epoch { Ok(()) } else { Err(stale_epoch(member)) }
    }

    fn write_tombstones(&self, cx: &mut Context<'_>) {
        records::delete_group(self, cx);
    }

    fn replay(&mut self, record: StoredRecord) -> Result<(), DecodeError> {
        records::replay(self, record)
    }

    fn loaded(&mut self, cx: &mut Context<'_>) {
        for (id, member) in std::mem::take(&mut self.members) {
            let is_revoking = member.current.state == MemberState::UnrevokedPartitions && !member.is_classic();
            self.insert(Arc::clone(&id), member);
            self.keep_alive(&id, cx);
            self.await_step(&id, is_revoking.then_some(Step::Revoke), cx);
        }
    }

    fn on_timer(&mut self, at: Millis, timer: GroupTimer, cx: &mut Context<'_>) {
        let (GroupTimer::Session(id) | GroupTimer::Rebalance(id)) = &timer else { return };
        let Some(member) = self.members.get_mut(id) else { return };
        let (lease, reason) = match (&timer, &mut member.awaited) {
            (GroupTimer::Session(_), _) => (&mut member.session, "was fenced because its session expired"),
            (_, Some((Step::Revoke, lease))) => (lease, "did not revoke its partitions within the rebalance timeout"),
            (_, Some((Step::Join, lease))) => (lease, "did not rejoin within the rebalance timeout"),
            (_, Some((Step::Sync, lease))) => (lease, "did not send SyncGroup within the rebalance timeout"),
            (_, None) => return,
        };
        if cx.has_expired(lease, at, &timer) {
            self.fence(&[Arc::clone(id)], reason, cx);
        }
    }
}
