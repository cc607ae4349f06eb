//! The shard state that a modern group uses while it handles a request or a timer.

use std::collections::HashMap;
use std::sync::Arc;

use super::super::environment::ProtocolConfigs;
use super::super::events::{self, GroupEvent};
use super::super::shard::Shard;
use super::super::timer::{Timer, Timers};
use super::{GroupError, GroupTimer};
use crate::coordinator::{Due, EncodedRecord, Journal, Lease, Millis, Now};
use crate::metadata::{MetadataImage, TopicImage};
use logbus_model::{OFFSETS_TOPIC, Uuid};
use logbus_wire::batch::HEADER_LEN;
use logbus_wire::records::consumer_group::{GroupKey, MemberKey};
use logbus_wire::schema::Message;

/// The hashes of the topics in the current metadata image, computed on first use.
pub(in crate::groups) type TopicHashes = HashMap<Uuid, u64>;

/// The inputs and outputs of one group.
pub(in crate::groups) struct Context<'a> {
    pub(in crate::groups) group_id: Arc<str>,
    pub(in crate::groups) image: &'a Arc<MetadataImage>,
    pub(in crate::groups) config: &'a ProtocolConfigs,
    pub(in crate::groups) now: Now,
    pub(in crate::groups) journal: &'a mut Journal<Shard>,
    pub(super) topic_hashes: &'a mut TopicHashes,
    pub(super) timers: &'a mut Timers,
    pub(super) events: &'a mut Vec<GroupEvent>,
}

impl Context<'_> {
    /// Writes a record whose key is the group ID.
    pub(in crate::groups) fn write(&mut self, key_type: i16, value: &impl Message) {
        self.journal.records.push(EncodedRecord::new(key_type, &self.group_key(), value));
    }

    /// Writes a record whose key is the group ID and a member ID, or a regular expression.
    pub(in crate::groups) fn write_member(&mut self, key_type: i16, member_id: &str, value: &impl Message) {
        self.journal.records.push(EncodedRecord::new(key_type, &self.member_key(member_id), value));
    }

    /// Writes the tombstone of a record that [`Context::write`] wrote.
    pub(in crate::groups) fn delete(&mut self, key_type: i16) {
        self.journal.records.push(EncodedRecord::tombstone(key_type, &self.group_key()));
    }

    /// Writes the tombstone of a record that [`Context::write_member`] wrote.
    pub(in crate::groups) fn delete_member(&mut self, key_type: i16, member_id: &str) {
        self.journal.records.push(EncodedRecord::tombstone(key_type, &self.member_key(member_id)));
    }

    /// Returns whether the records fit into one batch.
    pub(in crate::groups) fn fit_in_batch(&self, records: &[EncodedRecord]) -> bool {
        HEADER_LEN + records.iter().map(EncodedRecord::size_bound).sum::<usize>()
            <= self.config.consumer.max_batch_bytes
    }

    /// Checks that a record with data from a member can be stored. The journal is never rolled back, so this must come
    /// before the request's first change.
    pub(in crate::groups) fn check_size(&self, member_id: &str, value: &impl Message) -> Result<(), GroupError> {
        if self.fit_in_batch(&[EncodedRecord::new(0, &self.member_key(member_id), value)]) {
            return Ok(());
        }
        let limit = self.config.consumer.max_batch_bytes;
        let message = format!("The member's metadata exceeds max.message.bytes of {OFFSETS_TOPIC} ({limit}).");
        Err(GroupError::invalid_request(message))
    }

    fn group_key(&self) -> GroupKey {
        GroupKey { group_id: self.group_id.to_string() }
    }

    fn member_key(&self, member_id: &str) -> MemberKey {
        MemberKey { group_id: self.group_id.to_string(), member_id: member_id.to_owned() }
    }

    /// Records an event for the broker's log.
    pub(in crate::groups) fn log(&mut self, epoch: i32, member_id: Option<&str>, message: &str) {
        let message = format!("[GroupId {}] {message}", self.group_id);
        events::record(self.events, &self.group_id, epoch, member_id, &message);
    }

    /// Sets `lease` to expire in `ms`. Assigning [`Lease::IDLE`] cancels it.
    pub(in crate::groups) fn schedule(&mut self, lease: &mut Lease, ms: i64, timer: impl FnOnce() -> GroupTimer) {
        let deadline = self.now.after(ms);
        if lease.renew(deadline) {
            self.timers.push(deadline, Timer::Modern(Arc::clone(&self.group_id), timer()));
        }
    }

    /// Returns whether `lease` has expired when its entry for time `at` fires. Requeues it if it was extended.
    pub(in crate::groups) fn has_expired(&mut self, lease: &mut Lease, at: Millis, timer: &GroupTimer) -> bool {
        match lease.check(at, self.now.monotonic) {
            Due::Stale => false,
            Due::Later(at) => {
                self.timers.push(at, Timer::Modern(Arc::clone(&self.group_id), timer.clone()));
                false
            }
            Due::Now => true,
        }
    }

    /// Returns a hash of everything in these topics that an assignment depends on (KIP-1101), or zero if none exists.
    ///
    /// The hash function is not Kafka's. A group that moves between the two gets a new epoch and keeps its assignment.
    pub(in crate::groups) fn metadata_hash<'t>(&mut self, topics: impl IntoIterator<Item = &'t str>) -> i64 {
        let image = self.image;
        let hash_of =
            |topic: &Arc<TopicImage>| *self.topic_hashes.entry(topic.id).or_insert_with(|| topic_hash(topic, image));
        topics.into_iter().filter_map(|name| image.topic(name)).map(hash_of).fold(0, u64::wrapping_add).cast_signed()
    }
}

/// Hashes a topic's ID, partition count and the racks of each partition. The result is stored, so it must not change
/// between releases.
fn topic_hash(topic: &TopicImage, image: &MetadataImage) -> u64 {
    let mut hash = fnv1a(0xcbf2_9ce4_8422_2325, &topic.id.0.to_be_bytes());
    for (index, partition) in topic.iter() {
        hash = fnv1a(hash, &index.to_be_bytes());
        let mut racks: Vec<&str> =
            partition.replicas.iter().filter_map(|id| image.broker(*id)?.rack.as_deref()).collect();
        racks.sort_unstable();
        hash = racks.iter().fold(hash, |hash, rack| fnv1a(fnv1a(hash, rack.as_bytes()), &[0]));
    }
    hash
}

fn fnv1a(seed: u64, bytes: &[u8]) -> u64 {
    bytes.iter().fold(seed, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3))
}
