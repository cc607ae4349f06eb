//! The group coordinator shard. It routes commands to groups, applies committed records and runs timers.

use std::collections::HashMap;
use std::sync::Arc;

use super::command::{Command, GroupResponse, Join, JoinResult, Leave, LeaveResult, Outcome, Reply, SyncResult};
use super::config::GroupConfig;
use super::environment::Environment;
use super::events::{Cause, ClientReason, GroupEvent};
use super::group::{Group, GroupContext, GroupState};
use super::modern::{GroupType, ModernGroup, TopicHashes};
use super::offsets::Offsets;
use super::open_transactions::OpenTransactions;
use super::record::{GroupMetadata, Record};
use super::share::DeletedShareGroups;
use super::timer::{Timer, Timers};
use crate::coordinator::{Due, Journal, Machine, Millis, Now, Replies, Token, write_error};
use logbus_model::{ErrorCode, ProducerId, TimestampMs};
use logbus_wire::codec::DecodeError;

/// The groups and committed offsets of one `__consumer_offsets` partition.
#[derive(Debug)]
pub struct Shard {
    pub(super) config: Arc<GroupConfig>,
    pub(super) environment: Environment,
    pub(super) topic_hashes: TopicHashes,
    /// The classic groups.
    pub(super) groups: HashMap<Arc<str>, Group>,
    /// The consumer, share and streams groups. No ID is in both maps.
    pub(super) modern: HashMap<Arc<str>, Box<dyn ModernGroup>>,
    pub(super) deleted_share_groups: DeletedShareGroups,
    pub(super) journal: Journal<Shard>,
    pub(super) offsets: Offsets,
    pub(super) open_txns: OpenTransactions,
    pub(super) timers: Timers,
    pub(super) events: Vec<GroupEvent>,
    loading: bool,
}

impl Machine for Shard {
    type Config = GroupConfig;
    type Command = Command;
    type Answer = GroupResponse;
    type Record = Record;

    fn new(config: Arc<GroupConfig>) -> Shard {
        Shard {
            config,
            environment: Environment::default(),
            topic_hashes: TopicHashes::new(),
            groups: HashMap::new(),
            modern: HashMap::new(),
            deleted_share_groups: DeletedShareGroups::new(),
            journal: Journal::default(),
            offsets: Offsets::default(),
            open_txns: OpenTransactions::default(),
            timers: Timers::default(),
            events: Vec::new(),
            loading: true,
        }
    }

    fn configure(&mut self, config: Arc<GroupConfig>) {
        self.config = config;
    }

    fn apply(&mut self, record: Record, now: Now) -> Replies<GroupResponse> {
        let mut out = Outcome::default();
        match record {
            Record::Offset { group, topic, partition, value } => {
                match &value {
                    Some(offset) => {
                        self.on_offset_written(&group, offset.committed_at);
                        self.open_txns.on_commit(&group, &topic, partition);
                    }
                    None => self.open_txns.on_delete(&group, &topic, partition),
                }
                self.offsets.apply(&group, topic, partition, value);
            }
            Record::Group { group, value: Some(saved) } => self.apply_group(group, saved, now, &mut out),
            Record::Group { group, value: None } => {
                // Keep the group if a member joined before the deletion was committed.
                let alive = self.groups.get(&group).is_some_and(|g| !self.loading && !g.is_abandoned());
                if !alive {
                    self.groups.remove(&group);
                }
            }
        }
        out.replies
    }

    fn apply_in_transaction(&mut self, producer: ProducerId, record: Record, now: Now) -> Replies<GroupResponse> {
        let Record::Offset { group, topic, partition, value: Some(value) } = record else {
            // Only offset commits are ever written in a transaction.
            return self.apply(record, now);
        };
        self.on_offset_written(&group, value.committed_at);
        self.open_txns.insert(producer, &group, topic, partition, value);
        Replies::new()
    }

    fn end_transaction(&mut self, producer: ProducerId, is_committed: bool, _now: Now) -> Replies<GroupResponse> {
        for mut pending in self.open_txns.end(producer) {
            if let Some(value) = pending.value.take().filter(|_| is_committed) {
                self.open_txns.on_txn_commit(&pending);
                self.offsets.apply(&pending.group, pending.topic, pending.partition, Some(value));
            }
        }
        Replies::new()
    }

    fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<bool, DecodeError> {
        self.replay_modern(key, value)
    }

    fn take_journal(&mut self) -> Journal<Shard> {
        std::mem::take(&mut self.journal)
    }

    fn loaded(&mut self, now: Now) -> Outcome {
        self.loading = false;
        self.adopt_orphaned_offsets(now);
        for id in self.modern.keys().cloned().collect::<Vec<_>>() {
            self.with_any_modern_group(&id, now, |group, cx| group.loaded(cx));
        }
        let mut out = Outcome::default();
        let Shard { config, groups, timers, events, .. } = self;
        for group in groups.values_mut() {
            let members: Vec<Arc<str>> = group.members.keys().cloned().collect();
            for member in &members {
                group.keep_alive(member, now, timers);
            }
            if members.len() > config.max_size {
                let id = &group.id;
                let size = members.len();
                let max = config.max_size;
                let reason = format!("Freshly-loaded group {id} (size {size}) is over capacity {max}");
                group.prepare_rebalance(
                    &Cause { member: None, reason },
                    &mut GroupContext { config, timers, events, now, out: &mut out },
                );
            }
        }
        self.schedule_expiry(now);
        out
    }

    fn can_come_again(command: &Command) -> bool {
        matches!(command, Command::Commit(_) | Command::CommitInTransaction(_))
    }

    fn handle(&mut self, to: Token, command: Command, now: Now) -> Outcome {
        let mut out = Outcome::default();
        match command {
            Command::Heartbeat(heartbeat) => {
                let code =
                    self.with_group(&heartbeat.group, now, &mut out, |group, cx| group.heartbeat(&heartbeat, cx));
                let code = code.or_else(|| self.classic_heartbeat_to_consumer_group(&heartbeat, now));
                out.reply(to, GroupResponse::Heartbeat(code.unwrap_or(ErrorCode::UnknownMemberId)));
            }
            Command::Commit(commit) => {
                let response = self.commit(commit, false, now, &mut out);
                out.reply(to, GroupResponse::Commit(response));
            }
            Command::CommitInTransaction(commit) => {
                let response = self.commit(commit, true, now, &mut out);
                out.reply(to, GroupResponse::Commit(response));
            }
            Command::Join(join) => return self.join(to, join, None, now),
            Command::Sync(sync) => {
                let group_id = sync.group.clone();
                if let Some(response) = self.sync_consumer_group(&sync, now) {
                    out.reply(to, GroupResponse::Sync(response));
                } else if self.with_group(&group_id, now, &mut out, |group, cx| group.sync(to, sync, cx)).is_none() {
                    out.reply(to, GroupResponse::Sync(SyncResult::error(ErrorCode::UnknownMemberId)));
                }
            }
            Command::Leave(leave) => return self.leave(to, &leave, &[], now),
            Command::DeleteOffsets(delete) => {
                let response = self.delete_offsets(delete, &mut out);
                out.reply(to, GroupResponse::DeleteOffsets(response));
            }
            Command::DeleteGroups(groups) => {
                let codes = groups.iter().map(|group| self.delete_group(group, now, &mut out)).collect();
                out.reply(to, GroupResponse::DeleteGroups(codes));
            }
            Command::ForgetTopics(topics) => {
                self.on_topics_deleted(&topics, &mut out);
                out.reply(to, GroupResponse::Forgotten);
            }
        }
        out
    }

    fn next_deadline(&self) -> Option<Millis> {
        self.timers.next()
    }

    fn tick(&mut self, now: Now) -> Vec<Outcome> {
        let mut outcomes = Vec::new();
        while let Some((at, timer)) = self.timers.pop_due(now.monotonic) {
            let mut out = Outcome::default();
            match timer {
                Timer::Session(group, member) => self.on_session_timer(at, &group, &member, now, &mut out),
                Timer::Join(group) => {
                    self.with_group(&group, now, &mut out, |group, cx| group.on_join_timeout(at, cx));
                }
                Timer::Sync(group) => {
                    self.with_group(&group, now, &mut out, |group, cx| group.on_sync_timeout(at, cx));
                }
                Timer::Modern(group, timer) => {
                    self.with_any_modern_group(&group, now, |group, cx| group.on_timer(at, timer, cx));
                    self.downgrade_after_departure(&group, now);
                }
                Timer::Expiry => {
                    self.expire_offsets(now, &mut out);
                    self.schedule_expiry(now);
                }
            }
            if !out.is_empty() {
                outcomes.push(out);
            }
        }
        outcomes
    }

    fn write_failed(
        &mut self,
        records: Vec<Record>,
        replies: Replies<GroupResponse>,
        error: ErrorCode,
        now: Now,
    ) -> Outcome {
        let mut out = Outcome::default();
        out.replies.extend(replies.into_iter().map(|r| Reply { to: r.to, answer: r.answer.failed(error) }));
        for record in records {
            match record {
                Record::Offset { group, value: Some(_), .. } => self.offsets.complete_write(&group),
                Record::Group { group, value: Some(saved) } => {
                    let code = write_error(error);
                    self.with_group(&group, now, &mut out, |group, cx| {
                        group.roll_back_replacements(&saved, cx);
                        group.assignment_failed(&saved, code, cx);
                    });
                }
                Record::Offset { value: None, .. } | Record::Group { value: None, .. } => {}
            }
        }
        out
    }

    fn write_timed_out(&mut self, records: &[Record], now: Now) -> Outcome {
        let mut out = Outcome::default();
        for record in records {
            if let Record::Group { group, value: Some(saved) } = record {
                let code = write_error(ErrorCode::RequestTimedOut);
                self.with_group(group, now, &mut out, |group, cx| group.assignment_failed(saved, code, cx));
            }
        }
        out
    }

    fn unload(mut self) -> Vec<Reply> {
        let mut replies = Vec::new();
        for group in self.groups.values_mut() {
            group.fail_parked_requests(ErrorCode::NotCoordinator, &mut replies);
        }
        replies
    }
}

impl Shard {
    /// Replaces the metadata image and the group configs. Each group notices a change at its next heartbeat.
    pub fn set_environment(&mut self, environment: Environment) {
        self.topic_hashes.clear();
        self.environment = environment;
    }

    /// Handles [`Command::Join`] with the reason that the client sent (KIP-800).
    pub fn join(&mut self, to: Token, join: Join, reason: Option<&str>, now: Now) -> Outcome {
        let mut out = Outcome::default();
        // An empty consumer or streams group gives way to a classic group.
        let modern = self.modern.get(join.group.as_str());
        if modern.is_some_and(|group| !group.is_empty() || group.group_type() == GroupType::Share) {
            out.reply(to, GroupResponse::Join(self.join_consumer_group(join, now)));
            return out;
        }
        let is_new = !self.groups.contains_key(join.group.as_str());
        if is_new {
            if !join.member_id.is_empty() {
                let error = JoinResult::error(ErrorCode::UnknownMemberId, join.member_id.into());
                out.reply(to, GroupResponse::Join(error));
                return out;
            }
            let id: Arc<str> = join.group.as_str().into();
            self.groups.insert(id.clone(), Group::new(id, now.wall));
        }
        let group_id = join.group.clone();
        let kept = self.with_group(&group_id, now, &mut out, |group, cx| {
            group.join(to, join, ClientReason(reason), cx);
            // Persist a new group before its members get responses. A new group that accepted no member is dropped.
            let kept = !is_new || !group.members.is_empty() || !group.pending_joins.is_empty();
            if is_new && kept && cx.out.records.is_empty() {
                cx.out.records.push(group.initial_record());
            }
            kept
        });
        if kept == Some(false) {
            self.groups.remove(group_id.as_str());
        } else if is_new {
            self.remove_modern_group(&group_id, now);
        }
        out
    }

    /// Handles [`Command::Leave`] with the reasons that the client sent, in the order of the members (KIP-800).
    pub fn leave(&mut self, to: Token, leave: &Leave, reasons: &[Option<String>], now: Now) -> Outcome {
        let mut out = Outcome::default();
        let unknown =
            || LeaveResult { error: ErrorCode::None, members: vec![ErrorCode::UnknownMemberId; leave.members.len()] };
        let response = self.with_group(&leave.group, now, &mut out, |group, cx| group.leave(leave, reasons, cx));
        let response = response.or_else(|| self.leave_consumer_group(leave, now));
        out.reply(to, GroupResponse::Leave(response.unwrap_or_else(unknown)));
        out
    }

    /// Returns the events since the last call, oldest first.
    pub fn take_events(&mut self) -> Vec<GroupEvent> {
        std::mem::take(&mut self.events)
    }

    /// Creates a simple group for offsets that outlived the records of their group.
    fn adopt_orphaned_offsets(&mut self, now: Now) {
        for id in self.offsets.groups().chain(self.open_txns.iter().map(|pending| &pending.group)) {
            if !self.modern.contains_key(id) {
                self.groups.entry(id.clone()).or_insert_with(|| Group::new(id.clone(), now.wall));
            }
        }
    }

    /// Handles a committed offset write. Offsets without a group come from a consumer with manual assignment, and
    /// create a simple group.
    fn on_offset_written(&mut self, group: &Arc<str>, committed_at: TimestampMs) {
        if !self.loading {
            self.offsets.complete_write(group);
        }
        if !self.has_group(group) {
            self.groups.insert(group.clone(), Group::new(group.clone(), committed_at));
        }
    }

    fn apply_group(&mut self, group: Arc<str>, saved: GroupMetadata, now: Now, out: &mut Outcome) {
        if self.loading {
            self.modern.remove(&group);
            self.groups.insert(group.clone(), Group::from_metadata(group, saved));
            return;
        }
        let Shard { config, groups, modern, timers, events, .. } = self;
        match groups.get_mut(&group) {
            Some(live) => {
                live.confirm_replacements(&saved);
                live.assignment_committed(&saved, &mut GroupContext { config, timers, events, now, out });
            }
            None if saved.members.is_empty() && !modern.contains_key(&group) => {
                groups.insert(group.clone(), Group::from_metadata(group, saved));
            }
            None => {}
        }
    }

    fn with_group<T>(
        &mut self,
        group: &str,
        now: Now,
        out: &mut Outcome,
        act: impl FnOnce(&mut Group, &mut GroupContext<'_>) -> T,
    ) -> Option<T> {
        let Shard { config, groups, timers, events, .. } = self;
        groups.get_mut(group).map(|group| act(group, &mut GroupContext { config, timers, events, now, out }))
    }

    fn on_session_timer(&mut self, at: Millis, group: &Arc<str>, member: &Arc<str>, now: Now, out: &mut Outcome) {
        let Some(live) = self.groups.get_mut(group) else { return };
        let lease = match live.pending_joins.get_mut(member) {
            Some(lease) => Some(lease),
            None => live.members.get_mut(member).map(|m| &mut m.session),
        };
        match lease.map_or(Due::Stale, |lease| lease.check(at, now.monotonic)) {
            Due::Stale => {}
            Due::Later(at) => self.timers.push(at, Timer::Session(group.clone(), member.clone())),
            Due::Now => {
                self.with_group(group, now, out, |group, cx| group.on_session_timeout(member, cx));
            }
        }
    }

    fn schedule_expiry(&mut self, now: Now) {
        self.timers.push(now.after(self.config.offsets_retention_check_interval_ms.max(1)), Timer::Expiry);
    }
}

impl Group {
    /// Returns whether the group has no members and no pending members.
    pub(super) fn is_abandoned(&self) -> bool {
        self.state == GroupState::Empty && self.pending_joins.is_empty()
    }

    /// Returns the record of a group that has no generation yet.
    fn initial_record(&self) -> Record {
        let value = GroupMetadata {
            protocol_type: Arc::from(""),
            generation: 0,
            protocol: None,
            leader: None,
            state_since: self.state_since,
            members: Vec::new(),
        };
        Record::Group { group: self.id.clone(), value: Some(value) }
    }
}
