//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

mod log_dir;

pub(crate) mod root {
    pub use super::log_dir::{Checkpoints, LogDir, LogDirError};

    #[deprecated(note = "use `set_max_open_files`")]
    pub fn keep_open_at_most(files: usize) {
        crate::set_max_open_files(files)
    }
}

pub(crate) mod files {
    #[deprecated(note = "use `free_space_for_startup`")]
    pub fn make_room_to_start(dir: &std::path::Path) -> bool {
        crate::files::free_space_for_startup(dir)
    }
}

pub(crate) mod producers {
    #[deprecated(note = "use `AppendDecision`")]
    pub use crate::producers::AppendDecision as Judgement;

    #[deprecated(note = "as in Kafka 4.4, an empty log accepts any first sequence")]
    pub use validate_first_sequence as judge_beginning;

    #[deprecated(note = "as in Kafka 4.4, an empty log accepts any first sequence")]
    pub fn validate_first_sequence(
        batch: &logbus_wire::batch::BatchHeader,
        end: logbus_model::Offset,
        origin: crate::producers::AppendOrigin,
    ) -> Result<(), crate::producers::ProducerRefusal> {
        let is_late = end == logbus_model::Offset::ZERO && batch.has_producer_id() && batch.base_sequence.0 > 0;
        if origin == crate::producers::AppendOrigin::Client && is_late {
            let producer_id = batch.producer_id;
            let got = batch.base_sequence;
            return Err(crate::producers::ProducerRefusal::OutOfOrderSequence { producer_id, expected: None, got });
        }
        Ok(())
    }
}

impl crate::CachedRange {
    #[deprecated(note = "use `release`, which also starts writeback")]
    pub fn write_out(&self) {
        self.release()
    }
}

impl crate::Compaction {
    #[deprecated(note = "use `is_valid_for`")]
    pub fn is_of(&self, log: &crate::Log) -> bool {
        self.is_valid_for(log)
    }
}

impl crate::Log {
    #[deprecated(note = "use `take_truncation_offset`")]
    pub fn take_cut(&mut self) -> Option<logbus_model::Offset> {
        self.take_truncation_offset()
    }

    #[deprecated(note = "use `checkpoint_unsynced`")]
    pub fn mark(&mut self) -> Result<(), crate::LogError> {
        self.checkpoint_unsynced()
    }

    #[deprecated(note = "use `uncheckpointed_bytes`")]
    pub const fn unmarked_bytes(&self) -> u64 {
        self.uncheckpointed_bytes()
    }

    #[deprecated(note = "use `written_offset`")]
    pub const fn marked(&self) -> logbus_model::Offset {
        self.written_offset()
    }

    #[deprecated(note = "use `preallocate`")]
    pub fn keep_room(&mut self, bytes: u64) -> Result<(), crate::LogError> {
        self.preallocate(bytes)
    }

    #[deprecated(note = "use `new_lazy`")]
    pub fn unborn(
        dir: &std::path::Path,
        config: std::sync::Arc<crate::LogConfig>,
        start: logbus_model::Offset,
        now: logbus_model::TimestampMs,
    ) -> crate::Log {
        Self::new_lazy(dir, config, start, now)
    }

    #[deprecated(note = "use `truncation_count`")]
    pub const fn cuts(&self) -> u64 {
        self.truncation_count()
    }

    #[deprecated(note = "use `mark_verified`")]
    pub fn checked(&mut self, slice: &crate::FileSlice) {
        self.mark_verified(slice)
    }
}

impl crate::files::TopicIds {
    #[deprecated(note = "use `assign`")]
    pub fn give(&self, dir: &std::path::Path, topic_id: logbus_model::Uuid) -> Result<(), crate::LogError> {
        self.assign(dir, topic_id)
    }
}

impl crate::producers::ProducerStates {
    #[deprecated(note = "use `iter` and `ProducerEntry::txn_first_offset`")]
    pub fn has_open_transactions(&self) -> bool {
        self.iter().any(|(_, producer)| producer.txn_first_offset.is_some())
    }

    #[deprecated(note = "use `validate`")]
    pub fn judge(
        &self,
        batch: &logbus_wire::batch::BatchHeader,
        rules: crate::producers::ProducerRules,
    ) -> Result<crate::producers::AppendDecision, crate::producers::ProducerRefusal> {
        self.validate(batch, rules)
    }

    #[deprecated(note = "use `validate_marker`")]
    pub fn judge_marker(
        &self,
        batch: &logbus_wire::batch::BatchHeader,
        marker: logbus_wire::batch::EndTxnMarker,
        rules: crate::producers::ProducerRules,
    ) -> Result<(), crate::producers::ProducerRefusal> {
        self.validate_marker(batch, marker, rules)
    }
}
