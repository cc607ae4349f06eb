//! Decides whether the uploads of a partition are behind. No I/O.
//!
//! Recorded attempts are the best evidence. Without any, a closed segment is inferred: no request lists local segments,
//! but the active one cannot be larger than `segment.bytes`.

use serde::{Deserialize, Serialize};

use super::TieredTopic;
use crate::remote_metadata::Attempts;
use logbus_tiering::Limits;

/// One failure is no incident: a leader change interrupts an upload.
const MIN_FAILED_ATTEMPTS: u32 = 2;
/// Time for which an upload may wait. Brokers look for segments every 30 seconds by default.
const GRACE_MS: i64 = 300_000;
/// The slowest rate that is not a hung upload: about 1 MB per second.
const MIN_BYTES_PER_MS: u64 = 1_000;
/// Time for which a backlog must grow before uploads count as too slow.
const SLOW_AFTER_MS: i64 = 900_000;

/// The state of a partition's uploads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", tag = "state")]
pub enum Uploads {
    /// Nothing is overdue.
    Ok,
    /// `remote.log.copy.disable` is set.
    Disabled,
    /// A segment is overdue.
    Behind(Delay),
    /// The evidence is incomplete.
    Unknown {
        /// The reason, which never names the partition's topic.
        reason: String,
    },
}

impl Default for Uploads {
    fn default() -> Uploads {
        Uploads::unknown("the partition's offsets are unavailable")
    }
}

impl Uploads {
    pub(super) fn unknown(reason: &str) -> Uploads {
        Uploads::Unknown { reason: reason.to_owned() }
    }

    /// Returns the delay, if uploads are behind.
    pub const fn delay(&self) -> Option<&Delay> {
        match self {
            Uploads::Behind(delay) => Some(delay),
            _ => None,
        }
    }
}

/// The reason why a segment has not been uploaded, the most certain first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// Attempts have failed repeatedly.
    Failing,
    /// An attempt has not ended for too long.
    Hung,
    /// `__remote_log_metadata` is absent, offline or under min ISR.
    MetadataUnavailable,
    /// No attempt was recorded while the backlog was seen to grow.
    Stalled,
    /// No attempt is recorded. Only record timestamps, which producers set, show for how long.
    NotStarted,
    /// The broker uploads, but not fast enough.
    Slow,
    /// The last stable offset is in the segment.
    OpenTransaction,
}

impl Cause {
    /// Returns a word for a table.
    pub const fn text(self) -> &'static str {
        match self {
            Cause::Failing => "failing",
            Cause::Hung => "hung",
            Cause::MetadataUnavailable => "metadata topic unavailable",
            Cause::Stalled | Cause::NotStarted => "not starting",
            Cause::Slow => "too slow",
            Cause::OpenTransaction => "held back by a transaction",
        }
    }
}

/// The oldest segment of a partition that is overdue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delay {
    /// The cause.
    pub cause: Cause,
    /// The segment's base offset, or the first offset in it that has no copy.
    pub offset: i64,
    /// Since when it has waited, in milliseconds since the epoch.
    pub since_ms: i64,
    /// The records without a copy, including those of the active segment.
    pub waiting_records: i64,
    /// Their size.
    pub waiting_bytes: Option<i64>,
    /// The number of failed attempts.
    pub failed_attempts: u32,
}

/// The uploads that the metadata topic records for a partition.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Recorded {
    pub(super) attempts: Option<Attempts>,
    /// When a copy of the partition last finished.
    pub(super) finished_ms: Option<i64>,
    /// When its leader last finished a copy of any partition.
    pub(super) leader_finished_ms: Option<i64>,
}

/// The measurements of a partition.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    /// The first offset without a copy.
    pub(super) pending: i64,
    /// The high watermark.
    pub(super) end: i64,
    pub(super) waiting_bytes: Option<i64>,
    pub(super) recorded: Result<Recorded, String>,
    /// The next three are looked up only for a partition with waiting records.
    pub(super) is_metadata_unavailable: bool,
    pub(super) last_stable: Option<i64>,
    /// The timestamp of the record at [`Due::offset`].
    pub(super) due_record_ms: Option<i64>,
}

/// The point at which the oldest closed segment becomes due.
#[derive(Clone, Copy, Debug)]
pub(super) struct Due {
    /// An estimate of the offset whose record closed the segment, or completed its `remote.copy.lag.bytes`.
    pub(super) offset: i64,
    /// The `remote.copy.lag.ms` that follows.
    lag_ms: i64,
}

/// What a poller has seen of a backlog of closed segments.
#[derive(Clone, Copy, Debug)]
pub(super) struct Observed {
    /// The smallest backlog, and when it was seen.
    bytes: i64,
    bytes_ms: i64,
    /// The first offset without a copy, and when it was first seen.
    pending: i64,
    pending_ms: i64,
}

impl Sample {
    /// Returns `None` unless a closed segment is waiting that the topic's copy lag can make due.
    pub(super) fn due(&self, topic: &TieredTopic) -> Option<Due> {
        let lag = topic.rules.copy_lag;
        let waiting = self.waiting_bytes.filter(|bytes| *bytes > topic.segment_bytes)?;
        let lag_bytes = lag.bytes.and_then(|bytes| i64::try_from(bytes).ok());
        let (lag_bytes, lag_ms) = match lag_bytes.filter(|bytes| waiting - topic.segment_bytes >= *bytes) {
            _ if lag == Limits::default() || lag.ms == Some(0) => (0, 0),
            Some(bytes) => (bytes, 0),
            None => (0, lag.ms?),
        };
        Some(Due { offset: self.offset_after(topic.segment_bytes + lag_bytes)?, lag_ms })
    }

    /// Estimates the offset that is `bytes` after the first waiting record.
    fn offset_after(&self, bytes: i64) -> Option<i64> {
        let records = (self.end - self.pending) as f64 * bytes as f64 / self.waiting_bytes? as f64;
        Some(self.pending.saturating_add(records.ceil() as i64).min(self.end - 1))
    }

    /// Adds this sample to the observations of its backlog. Returns `None` if there is no backlog.
    pub(super) fn observe(&self, topic: &TieredTopic, before: Option<Observed>, now: i64) -> Option<Observed> {
        let is_due = |due: &Due| due.lag_ms == 0 || self.due_ms(due).is_some_and(|at| at <= now);
        let bytes = self.due(topic).filter(is_due).and(self.waiting_bytes)?;
        let mut seen = before.unwrap_or(Observed { bytes, bytes_ms: now, pending: self.pending, pending_ms: now });
        if bytes < seen.bytes {
            (seen.bytes, seen.bytes_ms) = (bytes, now);
        }
        if self.pending != seen.pending {
            (seen.pending, seen.pending_ms) = (self.pending, now);
        }
        Some(seen)
    }

    fn due_ms(&self, due: &Due) -> Option<i64> {
        Some(self.due_record_ms?.saturating_add(due.lag_ms))
    }

    /// Returns the state of the uploads. `observed` is the result of [`Sample::observe`].
    pub(super) fn evaluate(&self, topic: &TieredTopic, observed: Option<Observed>, now: i64) -> Uploads {
        if !topic.rules.copies {
            return Uploads::Disabled;
        }
        if self.pending >= self.end {
            return Uploads::Ok;
        }
        let attempts = self.recorded.as_ref().ok().and_then(|recorded| recorded.attempts);
        let attempts = attempts.filter(|attempts| attempts.end > self.pending);
        let due_ms = self.due(topic).and_then(|due| self.due_ms(&due));
        let backlog_ms = observed.map(|seen| due_ms.map_or(seen.pending_ms, |at| at.min(seen.pending_ms)));
        let cause = match (attempts, observed) {
            (None, None) => None,
            _ if self.is_metadata_unavailable => Some(Cause::MetadataUnavailable),
            (Some(attempts), _) if attempts.count > MIN_FAILED_ATTEMPTS => Some(Cause::Failing),
            (Some(last), _) if now.saturating_sub(last.last_ms) > GRACE_MS + (last.bytes / MIN_BYTES_PER_MS) as i64 => {
                Some(Cause::Hung)
            }
            (Some(_), seen) => seen.and_then(|seen| self.if_too_slow(topic, seen, now)),
            (None, Some(seen)) => self.without_attempts(topic, seen, backlog_ms.unwrap_or(now), now),
        };
        let Some(cause) = cause else {
            let is_recent = |recorded: &Recorded| recorded.finished_ms.is_some_and(|at| at >= now - GRACE_MS);
            return match &self.recorded {
                Err(reason) => Uploads::unknown(reason),
                _ if self.is_metadata_unavailable => Uploads::unknown("the metadata topic cannot be written"),
                Ok(recorded) if attempts.is_some() || is_recent(recorded) => Uploads::Ok,
                _ if self.waiting_bytes.is_none() => Uploads::unknown("the leader does not report the local size"),
                _ if self.due(topic).is_some() && due_ms.is_none() => {
                    Uploads::unknown("the age of the waiting records cannot be read")
                }
                _ => Uploads::Ok,
            };
        };
        Uploads::Behind(Delay {
            cause,
            offset: attempts.map_or(self.pending, |attempts| attempts.start),
            since_ms: attempts.map(|attempts| attempts.first_ms).or(backlog_ms).unwrap_or(now),
            waiting_records: self.end - self.pending,
            waiting_bytes: self.waiting_bytes,
            failed_attempts: attempts.map_or(0, |attempts| attempts.count - 1),
        })
    }

    /// Explains a backlog of closed segments that has been due since `due_ms`, and that no attempt is recorded for.
    fn without_attempts(&self, topic: &TieredTopic, seen: Observed, due_ms: i64, now: i64) -> Option<Cause> {
        let is_old = |at: i64| at < now - GRACE_MS;
        // Without the metadata, an upload may be running, and only a long standstill is evidence.
        let (is_overdue, is_leader_busy) = match &self.recorded {
            Ok(recorded) => (
                is_old(due_ms) && recorded.finished_ms.is_none_or(is_old),
                !recorded.leader_finished_ms.is_none_or(is_old),
            ),
            Err(_) => (now - seen.pending_ms > SLOW_AFTER_MS + topic.segment_bytes / MIN_BYTES_PER_MS as i64, false),
        };
        if !is_overdue {
            return self.if_too_slow(topic, seen, now);
        }
        // The segment's end is an estimate, so this allows for half a segment more.
        let segment_end = self.offset_after(topic.segment_bytes.saturating_mul(3) / 2);
        Some(match self.last_stable {
            Some(stable) if Some(stable) <= segment_end => Cause::OpenTransaction,
            _ if is_leader_busy => Cause::Slow,
            // Growth proves that a segment is closed. An idle active one can exceed a lowered `segment.bytes`.
            _ if is_old(seen.bytes_ms) && self.waiting_bytes > Some(seen.bytes) => Cause::Stalled,
            _ => Cause::NotStarted,
        })
    }

    fn if_too_slow(&self, topic: &TieredTopic, seen: Observed, now: i64) -> Option<Cause> {
        let has_grown = self.waiting_bytes? > seen.bytes.saturating_add(topic.segment_bytes.saturating_mul(2));
        (has_grown && now - seen.bytes_ms > SLOW_AFTER_MS).then_some(Cause::Slow)
    }
}

#[cfg(test)]
mod tests;
