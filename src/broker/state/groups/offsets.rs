//! Committed offsets: the store, OffsetCommit, OffsetDelete and expiry.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use super::command::{Commit, DeleteOffsets, Outcome};
use super::group::{Group, GroupContext, GroupState};
use super::open_transactions::OpenTransactions;
use super::record::{CommittedOffset, Record};
use crate::coordinator::MAX_STORED_STRING_BYTES;
use logbus_model::{ErrorCode, LeaderEpoch, PartitionId, TimestampMs};

/// All committed offsets of a shard.
#[derive(Debug, Default)]
pub(super) struct Offsets {
    groups: HashMap<Arc<str>, GroupOffsets>,
}

#[derive(Debug, Default)]
pub(super) struct GroupOffsets {
    topics: BTreeMap<Arc<str>, BTreeMap<PartitionId, CommittedOffset>>,
    /// Number of uncommitted offset writes. Decisions based only on `topics` must not overtake them.
    in_flight: usize,
}

impl Offsets {
    pub(super) fn get(&self, group: &str) -> Option<&GroupOffsets> {
        self.groups.get(group)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &Arc<str>> {
        self.groups.keys()
    }

    /// Applies one committed record.
    pub(super) fn apply(
        &mut self,
        group: &Arc<str>,
        topic: Arc<str>,
        partition: PartitionId,
        value: Option<CommittedOffset>,
    ) {
        match value {
            Some(offset) => {
                self.entry(group).topics.entry(topic).or_default().insert(partition, offset);
            }
            None => {
                let Some(offsets) = self.groups.get_mut(group) else { return };
                if let Some(partitions) = offsets.topics.get_mut(&topic) {
                    partitions.remove(&partition);
                    if partitions.is_empty() {
                        offsets.topics.remove(&topic);
                    }
                }
                self.drop_if_unused(group);
            }
        }
    }

    pub(super) fn begin_writes(&mut self, group: &Arc<str>, commits: usize) {
        if commits > 0 {
            self.entry(group).in_flight += commits;
        }
    }

    pub(super) fn complete_write(&mut self, group: &Arc<str>) {
        if let Some(offsets) = self.groups.get_mut(group) {
            offsets.in_flight = offsets.in_flight.saturating_sub(1);
            self.drop_if_unused(group);
        }
    }

    fn entry(&mut self, group: &Arc<str>) -> &mut GroupOffsets {
        self.groups.entry(group.clone()).or_default()
    }

    fn drop_if_unused(&mut self, group: &str) {
        if self.groups.get(group).is_some_and(|o| o.topics.is_empty() && o.in_flight == 0) {
            self.groups.remove(group);
        }
    }
}

impl GroupOffsets {
    pub(super) fn get(&self, topic: &str, partition: PartitionId) -> Option<&CommittedOffset> {
        self.topics.get(topic)?.get(&partition)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, PartitionId, &CommittedOffset)> {
        self.topics.iter().flat_map(|(topic, parts)| parts.iter().map(move |(p, offset)| (topic, *p, offset)))
    }

    pub(super) fn has_pending_writes(&self) -> bool {
        self.in_flight > 0
    }
}

pub(super) fn tombstone(group: &Arc<str>, topic: &Arc<str>, partition: PartitionId) -> Record {
    Record::Offset { group: group.clone(), topic: topic.clone(), partition, value: None }
}

impl Group {
    /// Validates the member and generation of a commit (`ClassicGroup.validateOffsetCommit`). A transactional commit
    /// may omit the member, as older producers do. It is also allowed during a rebalance, because the transaction ends
    /// before the next one begins.
    pub(super) fn validate_commit(&self, commit: &Commit, is_transactional: bool) -> Result<(), ErrorCode> {
        let is_standalone = commit.generation < 0;
        if is_standalone && self.state == GroupState::Empty {
            return Ok(());
        }
        if !is_standalone || !commit.member_id.is_empty() || commit.instance_id.is_some() {
            self.validate_member(&commit.member_id, commit.instance_id.as_deref())?;
            if commit.generation != self.generation {
                return Err(ErrorCode::IllegalGeneration);
            }
        } else if !is_transactional {
            return Err(ErrorCode::UnknownMemberId);
        }
        // The member has its generation but no assignment yet, so it owns no partitions.
        if !is_transactional && self.state == GroupState::CompletingRebalance {
            return Err(ErrorCode::RebalanceInProgress);
        }
        Ok(())
    }

    /// Counts a commit as a heartbeat.
    pub(super) fn on_commit(&mut self, member_id: &str, cx: &mut GroupContext<'_>) {
        if matches!(self.state, GroupState::Stable | GroupState::PreparingRebalance) {
            self.keep_alive(member_id, cx.now, cx.timers);
        }
    }

    /// Checks whether offsets may be deleted. A consumer group allows it in any state, and is then checked per topic.
    pub(super) fn validate_offset_delete(&self) -> Result<(), ErrorCode> {
        if self.state != GroupState::Empty && !self.is_consumer_group() {
            Err(ErrorCode::NonEmptyGroup)
        } else {
            Ok(())
        }
    }

    /// Returns the time from which an offset's retention counts, or `None` if it does not expire.
    pub(super) fn retention_base(&self, offset: &CommittedOffset) -> Option<TimestampMs> {
        match (&self.protocol_type, self.state) {
            (None, _) => Some(offset.committed_at),
            (Some(_), GroupState::Empty) => {
                Some(if self.state_since == TimestampMs::NONE { offset.committed_at } else { self.state_since })
            }
            (Some(_), GroupState::Stable) if self.is_consumer_group() && self.subscribed_topics.is_some() => {
                Some(offset.committed_at)
            }
            _ => None,
        }
    }
}

/// Appends the records for a validated commit, and returns the error codes.
pub(super) fn commit(group: &Arc<str>, commit: Commit, cx: &mut GroupContext<'_>) -> Vec<ErrorCode> {
    let wall = cx.now.wall;
    let expires_at = commit.retention_ms.map(|ms| wall + ms);
    let mut codes = Vec::with_capacity(commit.offsets.len());
    cx.out.records.reserve(commit.offsets.len());
    for part in commit.offsets {
        // The limit is in UTF-16 units, as in Java. The byte length is never smaller, so check it first.
        let limit = cx.config.offset_metadata_max;
        let exceeds_limit = part.metadata.len() > limit && part.metadata.encode_utf16().count() > limit;
        if exceeds_limit || part.metadata.len() > MAX_STORED_STRING_BYTES {
            codes.push(ErrorCode::OffsetMetadataTooLarge);
            continue;
        }
        let value = CommittedOffset {
            offset: part.offset,
            leader_epoch: if part.leader_epoch.get() < 0 { LeaderEpoch::NONE } else { part.leader_epoch },
            metadata: part.metadata,
            committed_at: wall,
            expires_at,
            topic_id: part.topic_id,
        };
        cx.out.records.push(Record::Offset {
            group: group.clone(),
            topic: part.topic,
            partition: part.partition,
            value: Some(value),
        });
        codes.push(ErrorCode::None);
    }
    codes
}

/// Handles OffsetDelete. Writes tombstones for existing offsets and for those that may be in flight.
pub(super) fn delete(
    id: &Arc<str>,
    subscribes_to: impl Fn(&str) -> bool,
    offsets: Option<&GroupOffsets>,
    open: &OpenTransactions,
    delete: DeleteOffsets,
    out: &mut Outcome,
) -> Vec<ErrorCode> {
    let mut codes = Vec::with_capacity(delete.partitions.len());
    for (topic, partition) in delete.partitions {
        if subscribes_to(&topic) {
            codes.push(ErrorCode::GroupSubscribedToTopic);
            continue;
        }
        let is_known = offsets.is_some_and(|o| o.has_pending_writes() || o.get(&topic, partition).is_some());
        if is_known || open.is_pending(id, &topic, partition) {
            out.records.push(tombstone(id, &topic, partition));
        }
        codes.push(ErrorCode::None);
    }
    codes
}

/// Writes tombstones for a group's expired offsets. Returns `true` if no offset remains.
pub(super) fn expire(
    id: &Arc<str>,
    retained_since: impl Fn(&str, &CommittedOffset) -> Option<TimestampMs>,
    offsets: &GroupOffsets,
    open: &OpenTransactions,
    retention_ms: i64,
    now: TimestampMs,
    out: &mut Outcome,
) -> bool {
    let mut all_expired = true;
    for (topic, partition, offset) in offsets.iter() {
        let expired = retained_since(topic, offset).is_some_and(|base| match offset.expires_at {
            Some(at) => now >= at,
            None => now - base >= retention_ms,
        }) && !open.is_pending(id, topic, partition);
        if expired {
            out.records.push(tombstone(id, topic, partition));
        }
        all_expired &= expired;
    }
    all_expired && !open.has_pending(id)
}
