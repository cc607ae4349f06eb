//! The stored state of one share partition, and its records.

use std::cmp::Ordering;
use std::mem;

use super::SharePartitionKey;
use super::batches::merge;
use crate::coordinator::EncodedRecord;
use logbus_model::TimestampMs;
use logbus_wire::records::share_group::{ShareSnapshotValue, ShareUpdateValue, StateBatch};

/// The key type of a snapshot. Its tombstone deletes the share partition.
pub(super) const SNAPSHOT: i16 = 0;
/// The key type of an update.
pub(super) const UPDATE: i16 = 1;

/// An offset, epoch or count that is not known. The leader resolves such a start offset with `share.auto.offset.reset`.
pub(super) const UNSET: i32 = -1;

/// A share partition.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Partition {
    /// The last snapshot, with the later updates applied.
    pub(super) state: ShareSnapshotValue,
    /// The number of updates since that snapshot.
    pub(super) updates: u32,
}

impl Partition {
    /// Builds the update for a write. The start offset never moves backward, and the delivery complete count belongs to
    /// the start offset that it was counted from.
    pub(super) fn update_for(&self, start_offset: i64, complete: i32, batches: Vec<StateBatch>) -> ShareUpdateValue {
        let state = &self.state;
        let delivery_complete_count = match start_offset.cmp(&state.start_offset) {
            Ordering::Less => state.delivery_complete_count,
            Ordering::Equal => state.delivery_complete_count.max(complete),
            Ordering::Greater => complete,
        };
        let start_offset = start_offset.max(state.start_offset);
        ShareUpdateValue {
            snapshot_epoch: state.snapshot_epoch,
            leader_epoch: state.leader_epoch,
            start_offset,
            delivery_complete_count,
            state_batches: merge(batches, start_offset),
        }
    }

    /// Applies an update, and returns the record that stores it: a snapshot if `max_updates` are in the log already.
    pub(super) fn write(
        &mut self,
        key: &SharePartitionKey,
        update: &ShareUpdateValue,
        max_updates: u32,
        now: TimestampMs,
    ) -> EncodedRecord {
        self.apply(update);
        if self.updates <= max_updates {
            return EncodedRecord::new(UPDATE, &key.to_record(), update);
        }
        self.state.create_timestamp = now.get();
        self.snapshot(key, now)
    }

    pub(super) fn apply(&mut self, update: &ShareUpdateValue) {
        let state = &mut self.state;
        if update.start_offset != i64::from(UNSET) {
            state.start_offset = update.start_offset;
        }
        if update.leader_epoch != UNSET {
            state.leader_epoch = update.leader_epoch;
        }
        state.delivery_complete_count = update.delivery_complete_count;
        state.state_batches.extend_from_slice(&update.state_batches);
        state.state_batches = merge(mem::take(&mut state.state_batches), state.start_offset);
        self.updates = self.updates.saturating_add(1);
    }

    /// Starts the next snapshot epoch, and returns its snapshot.
    pub(super) fn snapshot(&mut self, key: &SharePartitionKey, now: TimestampMs) -> EncodedRecord {
        self.updates = 0;
        self.state.snapshot_epoch = self.state.snapshot_epoch.wrapping_add(1);
        self.state.write_timestamp = now.get();
        EncodedRecord::new(SNAPSHOT, &key.to_record(), &self.state)
    }
}
