//! Decides when a change of state has lasted long enough to be an event.

use crate::format;

/// A subject is flapping after this many events, unless [`CALM_AFTER_MS`] passed between two of them.
const FLAPPING_EVENTS: u32 = 3;
const CALM_AFTER_MS: i64 = 300_000;
/// Time for which a flapping subject must keep a state that is not worse.
const FLAPPING_HOLD_MS: i64 = 60_000;
/// An event that is reported this late says when the change happened.
const LATE_MS: i64 = 20_000;

/// The time in milliseconds for which a new state must last. Any time above zero needs at least two polls.
#[derive(Clone, Copy, Debug)]
pub(super) enum Hold {
    /// A change for the worse, which flapping does not delay.
    Worse(i64),
    /// A recovery, or a different problem.
    Other(i64),
}

/// The last reported state of a subject, and the state that may replace it.
#[derive(Clone, Debug, Default)]
pub(super) struct Debounced<T> {
    reported: T,
    pending: Option<(T, i64)>,
    reported_at: i64,
    recent_events: u32,
}

/// A change to report.
pub(super) struct Confirmed<T> {
    pub(super) from: T,
    late_since: Option<i64>,
}

impl<T> Confirmed<T> {
    /// Adds the time of the change to its description, if that was long ago.
    pub(super) fn dated(&self, text: String) -> String {
        match self.late_since {
            Some(since) => format!("{text} (since {})", format::clock(since)),
            None => text,
        }
    }
}

impl<T: Copy + PartialEq> Debounced<T> {
    pub(super) const fn new(state: T) -> Debounced<T> {
        Debounced { reported: state, pending: None, reported_at: 0, recent_events: 0 }
    }

    pub(super) const fn reported(&self) -> T {
        self.reported
    }

    /// Records that the state is unknown, which is no evidence that a new one has lasted.
    pub(super) const fn interrupt(&mut self) {
        self.pending = None;
    }

    /// Records the state at one poll, and returns the change if it is now an event.
    pub(super) fn observe(&mut self, state: T, at: i64, hold: Hold) -> Option<Confirmed<T>> {
        let pending = self.pending.take();
        if state == self.reported {
            // A recovery that did not last shows that the subject is still flapping.
            if pending.is_some() {
                self.reported_at = at;
            }
            return None;
        }
        if at - self.reported_at >= CALM_AFTER_MS {
            self.recent_events = 0;
        }
        let hold_ms = match hold {
            Hold::Other(_) if self.recent_events >= FLAPPING_EVENTS => FLAPPING_HOLD_MS,
            Hold::Worse(ms) | Hold::Other(ms) => ms,
        };
        // Different problems that alternate are still worse than none.
        let continues = |(pending, _): &(T, i64)| *pending == state || matches!(hold, Hold::Worse(_));
        let since = pending.filter(continues).map_or(at, |(_, since)| since);
        if hold_ms > 0 && at - since < hold_ms {
            self.pending = Some((state, since));
            return None;
        }
        (self.reported_at, self.recent_events) = (at, self.recent_events.saturating_add(1));
        let late_since = (hold_ms > 0 && at - since >= LATE_MS).then_some(since);
        Some(Confirmed { from: std::mem::replace(&mut self.reported, state), late_since })
    }
}
