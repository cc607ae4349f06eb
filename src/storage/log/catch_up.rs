//! Decides whether a follower that is behind may continue a compacted log, or must copy it again.
//!
//! A follower needs every tombstone and transaction marker that cancels a record it already has. Cleaners keep them for
//! [`MAX_REPLICA_WAIT_MS`] while a replica is outside the ISR. `logbus-catch-up` records what a follower needs to
//! determine whether that covers its log. See `docs/decisions/0011-tombstones-wait-for-replicas.md`.

use std::path::Path;

use super::error::LogError;
use super::files::{read_text, replace_unsynced};
use super::handle::Log;
use logbus_model::{LeaderEpoch, Offset, TimestampMs};
use logbus_removal::set_aside::Manifest;
use logbus_removal::{DeleteCause, SetAsideCause};

const DAY_MS: i64 = 24 * 3_600_000;

/// How long beyond `delete.retention.ms` tombstones and markers are kept for a replica outside the ISR. It is not a setting,
/// because all brokers must agree on it.
pub const MAX_REPLICA_WAIT_MS: i64 = 7 * DAY_MS;

/// How long a follower relies on that. The difference allows for clock skew between brokers.
const MAX_BEHIND_MS: i64 = MAX_REPLICA_WAIT_MS - DAY_MS;

pub(super) const CATCH_UP_FILE: &str = "logbus-catch-up";

/// The origin of a follower's log, for as long as it is behind the leader's high watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CatchUp {
    /// The log was complete at this time, so every replica has kept what was written later.
    Behind(TimestampMs),
    /// The log was empty at this time, and all of it comes from the leader of this epoch. Other replicas may already have
    /// removed tombstones for records that this leader still has.
    Copying(TimestampMs, LeaderEpoch),
    /// No replica is known to have kept what this log needs.
    Unverified,
}

impl CatchUp {
    /// Returns the state after an append of records from the leader of `epoch`.
    #[must_use]
    pub fn fetching_in(self, epoch: LeaderEpoch) -> CatchUp {
        match self {
            CatchUp::Copying(_, source) if source != epoch => CatchUp::Unverified,
            same => same,
        }
    }

    /// Returns the state of a log that the other replicas have not waited for. They keep its tombstones only for
    /// `delete_retention_ms`.
    #[must_use]
    pub fn without_waiting(self, delete_retention_ms: i64) -> CatchUp {
        match self {
            CatchUp::Behind(since) => {
                CatchUp::Behind(since + -(MAX_BEHIND_MS - delete_retention_ms.min(MAX_BEHIND_MS)))
            }
            CatchUp::Copying(..) | CatchUp::Unverified => CatchUp::Unverified,
        }
    }

    /// Returns whether offsets that the leader has compacted away can be skipped safely.
    pub fn may_skip_offsets(self, now: TimestampMs) -> bool {
        match self {
            CatchUp::Behind(since) | CatchUp::Copying(since, _) => now.0.saturating_sub(since.0) < MAX_BEHIND_MS,
            CatchUp::Unverified => false,
        }
    }

    /// Reads the file in `dir`. Damaged content counts as [`CatchUp::Unverified`].
    pub(super) fn read(dir: &Path) -> Result<Option<CatchUp>, LogError> {
        match read_text(&dir.join(CATCH_UP_FILE)) {
            Ok(text) => Ok(text.map(|text| CatchUp::parse(&text).unwrap_or(CatchUp::Unverified))),
            Err(LogError::Corrupt { .. }) => Ok(Some(CatchUp::Unverified)),
            Err(error) => Err(error),
        }
    }

    fn parse(text: &str) -> Option<CatchUp> {
        match text.strip_suffix('\n')?.split(' ').collect::<Vec<_>>()[..] {
            ["behind", since] => Some(CatchUp::Behind(TimestampMs(since.parse().ok()?))),
            ["copying", since, epoch] => {
                Some(CatchUp::Copying(TimestampMs(since.parse().ok()?), LeaderEpoch(epoch.parse().ok()?)))
            }
            _ => None,
        }
    }

    fn render(self) -> String {
        match self {
            CatchUp::Behind(since) => format!("behind {}\n", since.0),
            CatchUp::Copying(since, epoch) => format!("copying {} {}\n", since.0, epoch.0),
            CatchUp::Unverified => "unverified\n".to_owned(),
        }
    }
}

impl Log {
    /// Returns the stored state or, if there is none, that of a log that was complete at its last write. `None` if the
    /// log has no records.
    ///
    /// # Errors
    /// [`LogError::Io`] if a segment's modification time cannot be read.
    pub fn catch_up(&self) -> Result<Option<CatchUp>, LogError> {
        let last = self.segments.iter().rfind(|segment| segment.size > 0).filter(|_| self.start < self.end);
        match (last, self.catch_up) {
            (None, _) => Ok(None),
            (Some(_), Some(stored)) => Ok(Some(stored)),
            (Some(last), None) => Ok(Some(CatchUp::Behind(last.last_write()?))),
        }
    }

    /// Stores the state, or removes it once the follower has caught up.
    ///
    /// # Errors
    /// [`LogError`] if the file cannot be written; the previous state stays.
    pub fn set_catch_up(&mut self, state: Option<CatchUp>) -> Result<(), LogError> {
        if self.catch_up == state {
            return Ok(());
        }
        self.check_fence()?;
        let path = self.dir.join(CATCH_UP_FILE);
        match state {
            Some(state) => self.ensure_dir().and_then(|()| replace_unsynced(&path, state.render().as_bytes()))?,
            None => _ = logbus_removal::remove_derived(&path)?,
        }
        self.catch_up = state;
        Ok(())
    }

    /// Sets all records aside so that the log can be copied again from `start`. A crash leaves a prefix of the old log.
    ///
    /// # Errors
    /// [`LogError`]; the log is fenced then.
    pub fn clear_for_copy(&mut self, start: Offset, now: TimestampMs) -> Result<(), LogError> {
        self.set_catch_up(Some(CatchUp::Unverified))?;
        self.set_aside_from(self.segments[0].base, Manifest::new(SetAsideCause::Stale, self.start, now), now)?;
        self.start_over(start, DeleteCause::Empty, now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::LogConfig;
    use crate::tests::{NOW, append, batch, open};

    #[test]
    fn offsets_are_skipped_only_while_other_replicas_keep_their_tombstones() {
        let copying = CatchUp::Copying(NOW, LeaderEpoch(3));
        for state in [CatchUp::Behind(NOW).fetching_in(LeaderEpoch(9)), copying.fetching_in(LeaderEpoch(3))] {
            assert!(state.may_skip_offsets(NOW + 5 * DAY_MS));
            assert!(!state.may_skip_offsets(NOW + MAX_BEHIND_MS));
        }
        assert!(!copying.fetching_in(LeaderEpoch(4)).may_skip_offsets(NOW));
    }

    #[test]
    fn the_state_survives_a_restart_and_a_damaged_file_is_not_trusted() {
        let dir = tempfile::tempdir().unwrap();
        let reopened = || open(dir.path(), LogConfig::default());
        assert_eq!(reopened().catch_up().unwrap(), None);
        append(&mut reopened(), &batch(1, 10));
        for state in [CatchUp::Behind(NOW), CatchUp::Unverified, CatchUp::Copying(NOW, LeaderEpoch(3))] {
            reopened().set_catch_up(Some(state)).unwrap();
            assert_eq!(reopened().catch_up().unwrap(), Some(state));
        }
        for damaged in [&b""[..], b"behind 17", b"\xff\n"] {
            std::fs::write(dir.path().join(CATCH_UP_FILE), damaged).unwrap();
            assert_eq!(reopened().catch_up().unwrap(), Some(CatchUp::Unverified));
        }
        reopened().set_catch_up(None).unwrap();
        assert!(!dir.path().join(CATCH_UP_FILE).exists());
    }

    #[test]
    fn truncation_and_recovery_do_not_hide_how_long_a_replica_was_away() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = open(dir.path(), LogConfig::default());
        (0..3).for_each(|_| _ = append(&mut log, &batch(1, 10)));
        let torn = log.size() - 1;
        drop(log);
        let file = std::fs::File::options().write(true).open(dir.path().join("00000000000000000000.log")).unwrap();
        file.set_len(torn).unwrap();
        file.set_modified(std::time::UNIX_EPOCH + std::time::Duration::from_secs(5)).unwrap();
        let mut log = open(dir.path(), LogConfig::default());
        assert!(log.truncate_to(Offset(1), NOW).unwrap());
        assert_eq!(log.catch_up().unwrap(), Some(CatchUp::Behind(TimestampMs(5_000))));
    }
}
