//! Fetch state of one followed partition in one leader epoch.

use logbus_model::{ErrorCode, LeaderEpoch, Offset, TimestampMs};

/// Read-only view of the follower's log.
pub trait ReplicaLog {
    /// Returns the log end offset.
    fn end(&self) -> Offset;
    /// Returns the latest leader epoch in the log, or -1.
    fn latest_epoch(&self) -> LeaderEpoch;
    /// Returns the largest epoch up to `epoch` and its end offset, or (-1, -1) if undefined
    /// (`LeaderEpochFileCache.endOffsetFor`).
    fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset);
}

/// A follower's fetch position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// Current leader epoch.
    pub leader_epoch: LeaderEpoch,
    /// Fetch offset, which is the log end offset.
    pub offset: Offset,
    /// Last fetched epoch, or -1 if the log has none.
    pub last_epoch: LeaderEpoch,
}

/// The next request to send to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Want {
    /// Fetch from a position.
    Records(Position),
    /// ListOffsets for the log end offset (-1), in this leader epoch.
    LeaderEnd(LeaderEpoch),
    /// ListOffsets for the log start offset (-2), in this leader epoch.
    LeaderStart(LeaderEpoch),
}

/// One partition of a fetch response, without the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchOutcome {
    /// Partition error code.
    pub error: ErrorCode,
    /// Diverging epoch: the last epoch that the logs may share, and its end offset on the leader (KIP-595).
    pub diverging: Option<(LeaderEpoch, Offset)>,
}

/// The action to apply to the local log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// Do nothing.
    Nothing,
    /// Append the response's records, and adopt its high watermark and log start offset.
    Append,
    /// Truncate to this offset. Empty leader epochs that start there are removed too.
    Truncate(Offset),
    /// Truncate fully and start at this offset.
    StartOver(Offset),
}

/// The reason why an append or a truncation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AppendFailure {
    /// The records are corrupt or do not continue the log. Fetching again may help.
    Records,
    /// A storage error. Fetching stops for this leader epoch.
    Storage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FetchPhase {
    Fetching,
    ListingEndOffset,
    ListingStartOffset,
    /// Stopped until the controller starts a new leader epoch.
    Stopped,
}

/// Fetch state of a follower partition in one leader epoch.
#[derive(Clone, Debug)]
pub struct FollowerState {
    position: Position,
    phase: FetchPhase,
    /// No request is sent before this time.
    backoff_until: TimestampMs,
    /// Number of consecutive responses saying that the broker is not the leader, or not yet.
    not_leader_count: u8,
    /// Whether a write has failed since the disk became full.
    lacks_space: bool,
}

/// The first backoff for a leader that is not ready is `replica.fetch.backoff.ms` divided by two to this power.
const INITIAL_BACKOFF_SHIFT: u8 = 6;

impl FollowerState {
    /// Starts following from the local log end offset.
    pub fn new(leader_epoch: LeaderEpoch, log: &impl ReplicaLog) -> FollowerState {
        let position = Position { leader_epoch, offset: log.end(), last_epoch: log.latest_epoch() };
        FollowerState {
            position,
            phase: FetchPhase::Fetching,
            backoff_until: TimestampMs(0),
            not_leader_count: 0,
            lacks_space: false,
        }
    }

    /// Returns the fetch position.
    pub const fn position(&self) -> Position {
        self.position
    }

    /// Returns whether fetching has stopped until the next leader epoch, because of a fenced epoch or a storage error.
    #[cfg(test)]
    const fn is_stopped(&self) -> bool {
        matches!(self.phase, FetchPhase::Stopped)
    }

    /// Returns the request to send now, if any.
    pub fn wants(&self, now: TimestampMs) -> Option<Want> {
        if now < self.backoff_until {
            return None;
        }
        match self.phase {
            FetchPhase::Fetching => Some(Want::Records(self.position)),
            FetchPhase::ListingEndOffset => Some(Want::LeaderEnd(self.position.leader_epoch)),
            FetchPhase::ListingStartOffset => Some(Want::LeaderStart(self.position.leader_epoch)),
            FetchPhase::Stopped => None,
        }
    }

    /// Returns when the next request is due, or `None` if fetching has stopped.
    pub const fn next_deadline(&self) -> Option<TimestampMs> {
        match self.phase {
            FetchPhase::Stopped => None,
            FetchPhase::Fetching | FetchPhase::ListingEndOffset | FetchPhase::ListingStartOffset => {
                Some(self.backoff_until)
            }
        }
    }

    /// Backs off after a missing response or a retriable error (`replica.fetch.backoff.ms`).
    pub fn delay(&mut self, now: TimestampMs, backoff_ms: i64) {
        self.backoff_until = now + backoff_ms;
    }

    /// Handles the response to a fetch sent from position `sent`. A response for any other than the current position is
    /// ignored.
    pub fn on_response(
        &mut self,
        sent: &Position,
        response: &FetchOutcome,
        log: &impl ReplicaLog,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> Action {
        if *sent != self.position || self.phase != FetchPhase::Fetching || now < self.backoff_until {
            return Action::Nothing;
        }
        match (response.error, response.diverging) {
            (ErrorCode::None, Some((epoch, end))) => Action::Truncate(self.truncation_offset(epoch, end, log)),
            (ErrorCode::None, None) => Action::Append,
            (ErrorCode::OffsetOutOfRange, _) => {
                self.phase = FetchPhase::ListingEndOffset;
                Action::Nothing
            }
            (error, _) => self.handle_error(error, now, backoff_ms),
        }
    }

    /// Handles the ListOffsets response for the last [`Want`], which was sent in leader epoch `request_epoch`.
    ///
    /// A follower that is ahead of the leader truncates to the leader's log end offset. That happens only after an
    /// unclean election, or if the leader lost its epoch history. A follower that ends before the leader's log start
    /// offset restarts there. Otherwise its offset is valid, or has become valid (`fetchOffsetAndTruncate`).
    pub fn located(
        &mut self,
        request_epoch: LeaderEpoch,
        found: Result<Offset, ErrorCode>,
        log: &impl ReplicaLog,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> Action {
        if request_epoch != self.position.leader_epoch {
            return Action::Nothing;
        }
        let local_end = log.end();
        match (self.phase, found) {
            (FetchPhase::ListingEndOffset | FetchPhase::ListingStartOffset, Err(error)) => {
                self.handle_error(error, now, backoff_ms)
            }
            (FetchPhase::ListingEndOffset, Ok(leader_end)) if leader_end < local_end => Action::Truncate(leader_end),
            (FetchPhase::ListingEndOffset, Ok(_)) => {
                self.phase = FetchPhase::ListingStartOffset;
                Action::Nothing
            }
            (FetchPhase::ListingStartOffset, Ok(leader_start)) if leader_start > local_end => {
                Action::StartOver(leader_start)
            }
            (FetchPhase::ListingStartOffset, Ok(_)) => {
                self.resume(log);
                // The leader may reject the same offset again, so back off.
                self.delay(now, backoff_ms);
                Action::Nothing
            }
            (FetchPhase::Fetching | FetchPhase::Stopped, _) => Action::Nothing,
        }
    }

    /// Returns how many leading batches of a response may be appended, given their leader epochs. It stops at the first
    /// batch whose epoch is above the request's, or below the preceding batch's.
    ///
    /// The leader reads a response from its files while sending it. If it loses leadership meanwhile, it may truncate
    /// its log and refill it from the new leader. Appending those batches would permanently hide an earlier divergence
    /// (KAFKA-18723).
    pub fn appendable_batches(&self, batch_epochs: impl IntoIterator<Item = LeaderEpoch>) -> usize {
        let mut previous = self.position.last_epoch;
        let follows = |epoch: &LeaderEpoch| {
            let is_valid = *epoch == LeaderEpoch::NONE || (previous <= *epoch && *epoch <= self.position.leader_epoch);
            previous = previous.max(*epoch);
            is_valid
        };
        batch_epochs.into_iter().take_while(follows).count()
    }

    /// Updates the position after a response's records, if any, were appended.
    pub fn appended(&mut self, log: &impl ReplicaLog) {
        self.resume(log);
    }

    /// Updates the position after the log was truncated for an [`Action`].
    pub fn truncated(&mut self, log: &impl ReplicaLog) {
        self.resume(log);
    }

    /// Handles an [`Action`] that failed.
    pub fn append_failed(&mut self, failure: AppendFailure, now: TimestampMs, backoff_ms: i64) {
        match failure {
            AppendFailure::Records => self.delay(now, backoff_ms),
            AppendFailure::Storage => self.phase = FetchPhase::Stopped,
        }
    }

    /// Handles a write that failed because the disk is full. The first failure is not followed by a backoff, because
    /// producers wait until the next fetch has reported it to the leader.
    pub fn disk_full(&mut self, now: TimestampMs, backoff_ms: i64) {
        if std::mem::replace(&mut self.lacks_space, true) {
            self.delay(now, backoff_ms);
        }
    }

    /// Returns whether the next fetch tells the leader not to count on this replica. On a full disk, a replica stays in
    /// the ISR for as long as it has every record. It joins only an ISR that is below the minimum, because no space can be
    /// freed above the high watermark.
    pub fn reports_full_disk(&mut self, is_disk_full: bool, is_needed_in_isr: impl FnOnce() -> bool) -> bool {
        self.lacks_space &= is_disk_full;
        is_disk_full && (self.lacks_space || !is_needed_in_isr())
    }

    fn resume(&mut self, log: &impl ReplicaLog) {
        self.position.offset = log.end();
        self.position.last_epoch = log.latest_epoch();
        self.phase = FetchPhase::Fetching;
        self.not_leader_count = 0;
    }

    fn handle_error(&mut self, error: ErrorCode, now: TimestampMs, backoff_ms: i64) -> Action {
        match error {
            // The leader has a newer epoch, which the next metadata update will bring.
            ErrorCode::FencedLeaderEpoch => self.phase = FetchPhase::Stopped,
            // Usually the leader has not seen its election yet, and will shortly. Nothing is committed until all ISR
            // members fetch, so start with a short backoff.
            ErrorCode::UnknownLeaderEpoch
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::UnknownTopicId
            | ErrorCode::UnknownTopicOrPartition => {
                let pause = backoff_ms >> INITIAL_BACKOFF_SHIFT.saturating_sub(self.not_leader_count);
                self.not_leader_count = self.not_leader_count.saturating_add(1);
                self.delay(now, pause.max(backoff_ms.min(1)));
            }
            // For example a storage error, which may clear.
            _ => self.delay(now, backoff_ms),
        }
        Action::Nothing
    }

    /// Returns the truncation offset for a diverging epoch (`getOffsetTruncationState`). If the local log lacks that
    /// epoch, this is the end of the preceding one, and the next fetch continues the search from there.
    fn truncation_offset(&self, epoch: LeaderEpoch, leader_end: Offset, log: &impl ReplicaLog) -> Offset {
        let local_end = log.end();
        if leader_end == Offset::NONE {
            return self.position.offset.min(local_end);
        }
        let (local_epoch, local_epoch_end) = match epoch {
            LeaderEpoch::NONE => (LeaderEpoch::NONE, Offset::NONE),
            epoch => log.end_offset_for_epoch(epoch),
        };
        if local_epoch == LeaderEpoch::NONE {
            leader_end.min(local_end)
        } else if local_epoch == epoch {
            local_epoch_end.min(leader_end).min(local_end)
        } else {
            local_epoch_end.min(local_end)
        }
    }
}

#[cfg(test)]
mod tests;
