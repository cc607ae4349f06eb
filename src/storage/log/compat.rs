//! Deprecated items of earlier releases. Nothing in logbus uses them.

#![allow(missing_docs, deprecated)]

use logbus_model::renamed;

impl crate::CachedRange {
    #[deprecated(note = "use `release`, which also starts writeback")]
    pub fn write_out(&self) {
        self.release()
    }
}

impl crate::Compaction {
    renamed!(fn is_of(self: &Self, log: &crate::Log) -> bool = Self::is_valid_for);
}

impl crate::Log {
    renamed!(fn take_cut(self: &mut Self) -> Option<logbus_model::Offset> = Self::take_truncation_offset);
    renamed!(fn mark(self: &mut Self) -> Result<(), crate::LogError> = Self::checkpoint_unsynced);
    renamed!(const fn unmarked_bytes(self: &Self) -> u64 = Self::uncheckpointed_bytes);
    renamed!(const fn marked(self: &Self) -> logbus_model::Offset = Self::written_offset);
    renamed!(fn keep_room(self: &mut Self, bytes: u64) -> Result<(), crate::LogError> = Self::preallocate);

    renamed!(fn unborn(
        dir: &std::path::Path,
        config: std::sync::Arc<crate::LogConfig>,
        start: logbus_model::Offset,
        now: logbus_model::TimestampMs,
    ) -> crate::Log = Self::new_lazy);

    renamed!(const fn cuts(self: &Self) -> u64 = Self::truncation_count);
    renamed!(fn checked(self: &mut Self, slice: &crate::FileSlice) = Self::mark_verified);
}

impl crate::files::TopicIds {
    renamed!(
        fn give(self: &Self, dir: &std::path::Path, topic_id: logbus_model::Uuid)
            -> Result<(), crate::LogError> = Self::assign
    );
}

impl crate::producers::ProducerStates {
    #[deprecated(note = "use `iter` and `ProducerEntry::txn_first_offset`")]
    pub fn has_open_transactions(&self) -> bool {
        self.iter().any(|(_, producer)| producer.txn_first_offset.is_some())
    }

    renamed!(
        fn judge(self: &Self, batch: &logbus_wire::batch::BatchHeader, rules: crate::producers::ProducerRules)
            -> Result<crate::producers::AppendDecision, crate::producers::ProducerRefusal> = Self::validate
    );

    renamed!(fn judge_marker(
        self: &Self,
        batch: &logbus_wire::batch::BatchHeader,
        marker: logbus_wire::batch::EndTxnMarker,
        rules: crate::producers::ProducerRules,
    ) -> Result<(), crate::producers::ProducerRefusal> = Self::validate_marker);
}
