//! Remembers that a log lacks committed records, until it has fetched them again or their loss is recorded.

use super::error::{LogError, ignore_disk_full};
use super::handle::Log;
use super::markers::Marker;
use logbus_model::{Offset, TimestampMs};
use logbus_removal::SetAsideCause;
use logbus_removal::set_aside::{Manifest, Offsets, Tail, tails};

impl Log {
    /// Returns the offset up to which records were committed, if the log has ended below it.
    #[inline]
    pub fn committed_to(&self) -> Option<Offset> {
        self.markers.get(Marker::CommittedTo)
    }

    /// Remembers that records were committed up to `offset`, if the log ends below it.
    ///
    /// # Errors
    /// [`LogError`] if the marker cannot be written.
    pub fn expect_records_to(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset <= self.committed_to().map_or(self.end, |known| known.max(self.end)) {
            return Ok(());
        }
        let written = self.ensure_dir().and_then(|()| self.set_marker(Marker::CommittedTo, offset));
        ignore_disk_full(written.inspect_err(|_| self.markers.remember(Marker::CommittedTo, offset)))
    }

    /// Stops expecting records. Those that the log still lacks are recorded as lost, and returned. If the
    /// disk is too full for that, they are still expected, so that a later call records them.
    ///
    /// # Errors
    /// [`LogError`] if the record of the loss cannot be written.
    pub fn settle_expected_records(
        &mut self,
        cause: SetAsideCause,
        now: TimestampMs,
    ) -> Result<Option<Offsets>, LogError> {
        let lost = self.committed_to().and_then(|committed| Offsets::between(self.end, committed));
        if let Some(offsets) = lost
            && !self.record_loss(cause, offsets, now)?
        {
            return Ok(lost);
        }
        self.markers.clear(&self.dir, Marker::CommittedTo)?;
        self.entries.add();
        Ok(lost)
    }

    /// Records the holes that have not been reported yet as lost, and returns them.
    ///
    /// # Errors
    /// [`LogError`] if the record of a loss cannot be written.
    pub fn settle_holes(&mut self, now: TimestampMs) -> Result<Vec<Offsets>, LogError> {
        let known = self.markers.get(Marker::LostTo).unwrap_or_default();
        let holes = self.corruption.iter().flat_map(|corruption| &corruption.holes).filter(|hole| hole.end > known);
        let holes: Vec<_> = holes.filter_map(|hole| Offsets::between(hole.start, hole.end)).collect();
        for hole in &holes {
            if !self.record_loss(SetAsideCause::Missing, *hole, now)? {
                break;
            }
            ignore_disk_full(self.set_marker(Marker::LostTo, Offset(hole.end)))?;
        }
        Ok(holes)
    }

    /// Records a loss, with the tail that was set aside where it starts, if there is one. Returns `false` if the disk is
    /// too full.
    ///
    /// # Errors
    /// [`LogError`] if the record cannot be written.
    pub fn record_loss(&mut self, cause: SetAsideCause, lost: Offsets, now: TimestampMs) -> Result<bool, LogError> {
        let manifests = tails(&self.dir)?.into_iter().filter_map(|dir| Some((Manifest::read(&dir).ok()??, dir)));
        let has_them = |manifest: &Manifest| manifest.truncated_to == Some(lost.first) && manifest.lost.is_none();
        let tail = manifests.filter(|(manifest, _)| has_them(manifest)).max_by_key(|(manifest, _)| manifest.at_ms);
        if let Some((manifest, dir)) = tail.filter(|_| cause == SetAsideCause::Missing) {
            return match (Manifest { lost: Some(lost), ..manifest }).write(&dir) {
                Err(error) if error.is_full() => Ok(false),
                written => Ok(written.map(|()| true)?),
            };
        }
        let manifest = Manifest::new(cause, self.start, now);
        self.begin_tail(&Manifest { truncated_to: Some(self.end.0), lost: Some(lost), ..manifest })
            .map(|tail| tail.dir().is_some())
    }

    /// Stops expecting records above `offset`, because the caller records their loss itself.
    ///
    /// # Errors
    /// [`LogError`] if the marker cannot be removed.
    pub fn forget_expected_records_above(&mut self, offset: Offset) -> Result<(), LogError> {
        if offset < self.end { self.markers.clear(&self.dir, Marker::CommittedTo) } else { Ok(()) }
    }

    /// Returns whether the log's directory has records that were set aside, or the record of a loss.
    pub const fn has_set_aside(&self) -> bool {
        self.has_set_aside
    }

    pub(super) fn begin_tail(&mut self, manifest: &Manifest) -> Result<Tail, LogError> {
        let tail = Tail::begin(&self.dir, manifest)?;
        self.has_set_aside |= tail.dir().is_some();
        Ok(tail)
    }
}
