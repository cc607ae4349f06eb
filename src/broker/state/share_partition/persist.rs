//! The state that the share coordinator stores: loading it, and writing changes to it.

use super::window::{Delivery, RecordState, Storage, Window};
use super::{DeadLetterCause, DeliveryRules, ShareError, SharePartition};
use logbus_model::{ErrorCode, LeaderEpoch, PartitionId};
use logbus_wire::messages::read_share_group_state::PartitionResult;
use logbus_wire::messages::write_share_group_state::{PartitionData, StateBatch};

const AVAILABLE: i8 = 0;
const ACQUIRED: i8 = 1;
const ACKNOWLEDGED: i8 = 2;
const ARCHIVING: i8 = 3;
const ARCHIVED: i8 = 4;

impl Delivery {
    /// Returns the state after any pending acknowledgement.
    fn next_state(&self) -> &RecordState {
        self.pending.as_ref().unwrap_or(&self.state)
    }

    /// Returns the delivery count and state to store. Of two such pairs for one offset, the coordinator keeps the greater.
    fn stored_form(&self) -> (i16, i8) {
        match self.next_state() {
            RecordState::Available => (self.count, AVAILABLE),
            // A delivery is stored when it ends.
            RecordState::Acquired { .. } => (self.count - 1, AVAILABLE),
            RecordState::Acknowledged => (self.count, ACKNOWLEDGED),
            RecordState::Archiving(_) => (self.count, ARCHIVING),
            RecordState::Archived => (self.count, ARCHIVED),
        }
    }
}

impl SharePartition {
    /// Creates a share partition from its stored state, which must have a start offset.
    ///
    /// # Errors
    /// UNKNOWN_SERVER_ERROR if the state is malformed.
    pub fn load(stored: &PartitionResult, rules: &DeliveryRules) -> Result<SharePartition, ShareError> {
        let malformed = ShareError::new(ErrorCode::UnknownServerError, "The stored share group state is malformed.");
        if stored.start_offset < 0 {
            return Err(malformed);
        }
        let mut window = Window::empty_at(stored.start_offset);
        for batch in &stored.state_batches {
            let first = batch.first_offset;
            let last = batch.last_offset;
            let count = batch.delivery_count;
            if first < 0 || last < first || last == i64::MAX || count < 0 {
                return Err(malformed);
            }
            let state = match batch.delivery_state {
                AVAILABLE | ACQUIRED => RecordState::Available,
                ACKNOWLEDGED => RecordState::Acknowledged,
                // The cause is not stored.
                ARCHIVING if count < rules.delivery_count_limit => RecordState::Archiving(DeadLetterCause::Rejected),
                ARCHIVING => RecordState::Archiving(DeadLetterCause::DeliveryCountExceeded),
                ARCHIVED => RecordState::Archived,
                _ => return Err(malformed),
            };
            let loaded = Delivery { state, count, batch_len: last + 1 - first, ..Delivery::UNDELIVERED };
            window.update(first..last + 1, |delivery| {
                if loaded.stored_form() > delivery.stored_form() {
                    delivery.clone_from(&loaded);
                }
            });
        }
        window.compact();
        let state_epoch = stored.state_epoch;
        let stored_start = stored.start_offset;
        Ok(SharePartition { window, state_epoch, stored_start, writing_start: None })
    }

    /// Returns whether the group was reset or deleted since this state was loaded. No write may be in flight.
    pub fn is_superseded_by(&self, stored: &PartitionResult) -> bool {
        // Kafka's group coordinator can repeat a state epoch. A write that failed may have advanced the start offset.
        stored.state_epoch != self.state_epoch
            || !(self.stored_start..=self.window.end()).contains(&stored.start_offset)
    }

    /// Returns whether there are changes that no write has included yet.
    pub fn needs_write(&self) -> bool {
        self.window.start() > self.writing_start.unwrap_or(self.stored_start)
            || self.window.spans().any(|(_, delivery)| delivery.storage == Storage::Queued)
    }

    /// Returns the next write, or `None` if everything is stored. The previous write must have ended.
    ///
    /// The write has the start offset that results from it, so records that are accepted in order need no state batch.
    pub fn begin_write(&mut self, partition: PartitionId, leader_epoch: LeaderEpoch) -> Option<PartitionData> {
        debug_assert!(self.writing_start.is_none());
        if !self.needs_write() {
            return None;
        }
        let incomplete = self.window.spans().find(|(_, delivery)| !delivery.next_state().is_complete());
        let start_offset = incomplete.map_or(self.window.end(), |(offsets, _)| offsets.start);
        let mut state_batches = Vec::<StateBatch>::new();
        let mut complete = 0;
        for (offsets, delivery) in self.window.spans_in(start_offset..self.window.end()) {
            if delivery.next_state().is_complete() {
                complete += offsets.end - offsets.start;
            }
            let form @ (delivery_count, delivery_state) = delivery.stored_form();
            if delivery.storage != Storage::Queued || form == Delivery::UNDELIVERED.stored_form() {
                continue;
            }
            let first_offset = offsets.start;
            let last_offset = offsets.end - 1;
            match state_batches.last_mut() {
                Some(last)
                    if last.last_offset + 1 == first_offset && (last.delivery_count, last.delivery_state) == form =>
                {
                    last.last_offset = last_offset;
                }
                _ => state_batches.push(StateBatch { first_offset, last_offset, delivery_state, delivery_count }),
            }
        }
        self.window.update_all(|_, delivery| {
            if delivery.storage == Storage::Queued {
                delivery.storage = Storage::Writing;
            }
        });
        self.writing_start = Some(start_offset);
        Some(PartitionData {
            partition,
            state_epoch: self.state_epoch,
            leader_epoch: leader_epoch.get(),
            start_offset,
            delivery_complete_count: i32::try_from(complete).unwrap_or(i32::MAX),
            state_batches,
        })
    }

    /// Applies the acknowledgements of the write that was in flight.
    pub fn write_succeeded(&mut self) {
        self.stored_start = self.writing_start.take().unwrap_or(self.stored_start);
        self.window.update_all(|_, delivery| {
            if delivery.storage == Storage::Writing {
                delivery.storage = Storage::Stored;
                if let Some(state) = delivery.pending.take() {
                    delivery.state = state;
                }
            }
        });
        self.window.compact();
    }

    /// Discards the acknowledgements of the write that was in flight, so that their records are still locked and can be
    /// acknowledged again. Its other changes are part of the next write.
    pub fn write_failed(&mut self) {
        self.writing_start = None;
        self.window.update_all(|_, delivery| {
            if delivery.storage == Storage::Writing {
                (delivery.pending, delivery.storage) = (None, Storage::Queued);
            }
        });
        self.window.compact();
    }
}
