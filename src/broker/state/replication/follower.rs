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
    /// ListOffsets for the local log start offset (-4), in this leader epoch.
    LeaderStart(LeaderEpoch),
}

/// One partition of a fetch response, without the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FetchAnswer {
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
enum Step {
    Fetching,
    AsksEnd,
    AsksStart,
    /// Stopped until the controller starts a new leader epoch.
    Stopped,
}

/// Fetch state of a follower partition in one leader epoch.
#[derive(Clone, Debug)]
pub struct FollowerState {
    position: Position,
    step: Step,
    /// No request is sent before this time.
    pause_until: TimestampMs,
    /// Number of consecutive responses saying that the broker is not the leader, or not yet.
    too_early: u8,
}

/// The first backoff for a leader that is not ready is `replica.fetch.backoff.ms` divided by two to this power.
const FIRST_PAUSE: u8 = 6;

impl FollowerState {
    /// Starts following from the local log end offset.
    pub fn new(leader_epoch: LeaderEpoch, log: &impl ReplicaLog) -> FollowerState {
        let position = Position { leader_epoch, offset: log.end(), last_epoch: log.latest_epoch() };
        FollowerState { position, step: Step::Fetching, pause_until: TimestampMs(0), too_early: 0 }
    }

    /// Returns the fetch position.
    pub const fn position(&self) -> Position {
        self.position
    }

    /// Returns whether fetching has stopped until the next leader epoch, because of a fenced epoch or a storage error.
    pub const fn is_stopped(&self) -> bool {
        matches!(self.step, Step::Stopped)
    }

    /// Returns the request to send now, if any.
    pub fn wants(&self, now: TimestampMs) -> Option<Want> {
        if now < self.pause_until {
            return None;
        }
        match self.step {
            Step::Fetching => Some(Want::Records(self.position)),
            Step::AsksEnd => Some(Want::LeaderEnd(self.position.leader_epoch)),
            Step::AsksStart => Some(Want::LeaderStart(self.position.leader_epoch)),
            Step::Stopped => None,
        }
    }

    /// Returns when the next request is due, or `None` if fetching has stopped.
    pub const fn next_deadline(&self) -> Option<TimestampMs> {
        match self.step {
            Step::Stopped => None,
            Step::Fetching | Step::AsksEnd | Step::AsksStart => Some(self.pause_until),
        }
    }

    /// Backs off after a missing response or a retriable error (`replica.fetch.backoff.ms`).
    pub fn delay(&mut self, now: TimestampMs, backoff_ms: i64) {
        self.pause_until = now + backoff_ms;
    }

    /// Handles the response to a fetch sent from position `sent`. A response for any other than the current position is
    /// ignored.
    pub fn answered(
        &mut self,
        sent: &Position,
        answer: &FetchAnswer,
        log: &impl ReplicaLog,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> Action {
        if *sent != self.position || self.step != Step::Fetching || now < self.pause_until {
            return Action::Nothing;
        }
        match (answer.error, answer.diverging) {
            (ErrorCode::None, Some((epoch, end))) => Action::Truncate(self.parting(epoch, end, log)),
            (ErrorCode::None, None) => Action::Append,
            (ErrorCode::OffsetOutOfRange, _) => {
                self.step = Step::AsksEnd;
                Action::Nothing
            }
            (error, _) => self.refused(error, now, backoff_ms),
        }
    }

    /// Handles the ListOffsets response for the last [`Want`], which was sent in leader epoch `request_epoch`.
    ///
    /// A follower that is ahead of the leader truncates to the leader's log end offset. That happens only after an
    /// unclean election, or if the leader lost its epoch history. A follower that ends before the leader's log start
    /// offset restarts there. Otherwise its offset is valid, or has become valid (`fetchOffsetAndTruncate`).
    pub fn located(
        &mut self,
        asked_in: LeaderEpoch,
        found: Result<Offset, ErrorCode>,
        log: &impl ReplicaLog,
        now: TimestampMs,
        backoff_ms: i64,
    ) -> Action {
        if asked_in != self.position.leader_epoch {
            return Action::Nothing;
        }
        let own_end = log.end();
        match (self.step, found) {
            (Step::AsksEnd | Step::AsksStart, Err(error)) => self.refused(error, now, backoff_ms),
            (Step::AsksEnd, Ok(leader_end)) if leader_end < own_end => Action::Truncate(leader_end),
            (Step::AsksEnd, Ok(_)) => {
                self.step = Step::AsksStart;
                Action::Nothing
            }
            (Step::AsksStart, Ok(leader_start)) if leader_start > own_end => Action::StartOver(leader_start),
            (Step::AsksStart, Ok(_)) => {
                self.go_on(log);
                // The leader may reject the same offset again, so back off.
                self.delay(now, backoff_ms);
                Action::Nothing
            }
            (Step::Fetching | Step::Stopped, _) => Action::Nothing,
        }
    }

    /// Returns how many leading batches of a response may be appended, given their leader epochs. It stops at the first
    /// batch whose epoch is above the request's, or below the preceding batch's.
    ///
    /// The leader reads a response from its files while sending it. If it loses leadership meanwhile, it may truncate
    /// its log and refill it from the new leader. Appending those batches would permanently hide an earlier divergence
    /// (KAFKA-18723).
    pub fn of_this_term(&self, written_in: impl IntoIterator<Item = LeaderEpoch>) -> usize {
        let mut before = self.position.last_epoch;
        let follows = |epoch: &LeaderEpoch| {
            let is_good = *epoch == LeaderEpoch::NONE || (before <= *epoch && *epoch <= self.position.leader_epoch);
            before = before.max(*epoch);
            is_good
        };
        written_in.into_iter().take_while(follows).count()
    }

    /// Updates the position after a response's records, if any, were appended.
    pub fn appended(&mut self, log: &impl ReplicaLog) {
        self.go_on(log);
    }

    /// Updates the position after the log was truncated for an [`Action`].
    pub fn truncated(&mut self, log: &impl ReplicaLog) {
        self.go_on(log);
    }

    /// Handles an [`Action`] that failed.
    pub fn append_failed(&mut self, failure: AppendFailure, now: TimestampMs, backoff_ms: i64) {
        match failure {
            AppendFailure::Records => self.delay(now, backoff_ms),
            AppendFailure::Storage => self.step = Step::Stopped,
        }
    }

    fn go_on(&mut self, log: &impl ReplicaLog) {
        self.position.offset = log.end();
        self.position.last_epoch = log.latest_epoch();
        self.step = Step::Fetching;
        self.too_early = 0;
    }

    fn refused(&mut self, error: ErrorCode, now: TimestampMs, backoff_ms: i64) -> Action {
        match error {
            // The leader has a newer epoch, which the next metadata update will bring.
            ErrorCode::FencedLeaderEpoch => self.step = Step::Stopped,
            // Usually the leader has not seen its election yet, and will shortly. Nothing is committed until all ISR
            // members fetch, so start with a short backoff.
            ErrorCode::UnknownLeaderEpoch
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::UnknownTopicId
            | ErrorCode::UnknownTopicOrPartition => {
                let pause = backoff_ms >> FIRST_PAUSE.saturating_sub(self.too_early);
                self.too_early = self.too_early.saturating_add(1);
                self.delay(now, pause.max(backoff_ms.min(1)));
            }
            // For example a storage error, which may clear.
            _ => self.delay(now, backoff_ms),
        }
        Action::Nothing
    }

    /// Returns the truncation offset for a diverging epoch (`getOffsetTruncationState`). If the local log lacks that
    /// epoch, this is the end of the preceding one, and the next fetch continues the search from there.
    fn parting(&self, epoch: LeaderEpoch, leader_end: Offset, log: &impl ReplicaLog) -> Offset {
        let own_end = log.end();
        if leader_end == Offset::NONE {
            return self.position.offset.min(own_end);
        }
        let (own_epoch, end_of_own) = match epoch {
            LeaderEpoch::NONE => (LeaderEpoch::NONE, Offset::NONE),
            epoch => log.end_offset_for_epoch(epoch),
        };
        if own_epoch == LeaderEpoch::NONE {
            leader_end.min(own_end)
        } else if own_epoch == epoch {
            end_of_own.min(leader_end).min(own_end)
        } else {
            end_of_own.min(own_end)
        }
    }
}

#[cfg(test)]
mod tests;
