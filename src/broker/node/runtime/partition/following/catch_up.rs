//! A follower of a compacted topic copies the log again if it may have missed a tombstone or a transaction marker.

use tracing::warn;

use super::super::{Inner, Partition};
use super::LeaderResponse;
use logbus_log::{BatchToAppend, CatchUp, LogError};
use logbus_model::{Offset, TimestampMs};

impl Partition {
    /// Records that the log on disk may be an older copy of the one that this broker last had.
    pub(crate) fn suspect_older_copy(&self) {
        self.inner.lock().may_be_older_copy = true;
    }

    /// Records where a lagging follower's records come from, before `batches` are appended. Returns `true` if it cleared the
    /// log instead, because the leader compacted offsets that this replica cannot safely skip.
    pub(super) fn clear_if_stale(
        &self,
        inner: &mut Inner,
        response: &LeaderResponse,
        batches: &[BatchToAppend<'_>],
    ) -> Result<bool, LogError> {
        let Some(last) = batches.last() else { return Ok(false) };
        let end = inner.log.end_offset();
        let skips = skips_offsets(end, batches);
        if !skips && last.header.next_offset() >= response.high_watermark {
            return Ok(false);
        }
        self.ensure_topic_id(inner)?;
        let (now, epoch) = (TimestampMs::now(), inner.state.assignment().leader_epoch);
        let mut state = inner.log.catch_up()?.map_or(CatchUp::Copying(now, epoch), |state| state.fetching_in(epoch));
        if let Some(rules) = inner.config.compaction.filter(|_| std::mem::take(&mut inner.may_be_older_copy)) {
            state = state.without_waiting(rules.delete_retention_ms);
        }
        if !skips || state.may_skip_offsets(now) {
            return inner.log.set_catch_up(Some(state)).map(|()| false);
        }
        warn!(partition = %self.name(), log_end_offset = %end, "copying the log again from the leader, which may have removed tombstones or transaction markers that this replica never received");
        inner.log.clear_for_copy(response.log_start, now)?;
        inner.log.expect_records_to(inner.state.high_watermark())?;
        self.note_set_aside(&inner.log);
        Ok(true)
    }
}

/// Returns whether compaction removed any record between `end` and the end of `batches`.
fn skips_offsets(mut end: Offset, batches: &[BatchToAppend<'_>]) -> bool {
    batches.iter().any(|batch| {
        end += i64::from(batch.header.record_count);
        end < batch.header.next_offset()
    })
}
