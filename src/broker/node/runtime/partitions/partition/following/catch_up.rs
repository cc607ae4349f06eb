//! A follower of a compacted topic fetches again what compaction on the leader may hide from it: a divergence, or a missed
//! tombstone or transaction marker.

use tracing::{info, warn};

use super::super::{Inner, Partition};
use super::LeaderResponse;
use logbus_log::{BatchToAppend, CatchUp, LogError};
use logbus_model::{Offset, TimestampMs};
use logbus_removal::DeleteCause;

impl Partition {
    /// Removes what a follower must fetch again before it appends `batches`. Returns whether it removed anything.
    pub(super) fn truncate_for_compaction(
        &self,
        inner: &mut Inner,
        response: &LeaderResponse,
        batches: &[BatchToAppend<'_>],
    ) -> Result<bool, LogError> {
        Ok(self.truncate_unconfirmed(inner, response, batches)? || self.clear_if_stale(inner, response, batches)?)
    }

    /// Records that the log on disk may be an older copy of the one that this broker last had.
    pub(crate) fn suspect_older_copy(&self) {
        self.inner.lock().may_be_older_copy = true;
    }

    /// Truncates a lagging follower to its high watermark, unless the leader's next batch continues its last epoch. Returns
    /// whether it did.
    ///
    /// A leader that copied a compacted log starts each epoch at its first remaining batch, so its epochs do not show whether
    /// the records before that batch diverge. It has committed beyond this log, so it has all that must be kept.
    fn truncate_unconfirmed(
        &self,
        inner: &mut Inner,
        response: &LeaderResponse,
        batches: &[BatchToAppend<'_>],
    ) -> Result<bool, LogError> {
        let high_watermark = inner.state.high_watermark();
        let Some(log) = inner.log.made_mut() else { return Ok(false) };
        let end = log.end_offset();
        let committed = high_watermark.max(log.start_offset()).max(log.committed_to().unwrap_or_default());
        let is_continued =
            || batches.first().is_some_and(|next| log.epoch_at(end + -1) == Some(next.header.leader_epoch));
        if end <= committed || response.high_watermark <= end || is_continued() {
            return Ok(false);
        }
        info!(partition = %self.name(), from = %end, to = %committed, "truncating to the high watermark, because the leader may have compacted the records that diverge");
        log.delete_from(committed, DeleteCause::Uncommitted, TimestampMs::now())
    }

    /// Records where a lagging follower's records come from, before `batches` are appended. Returns `true` if it cleared the
    /// log instead, because the leader compacted offsets that this replica cannot safely skip.
    fn clear_if_stale(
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
        let now = TimestampMs::now();
        let epoch = inner.state.assignment().leader_epoch;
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
