//! Tracks how long a node has had no active controller, and when to log it: once when it outlasts a failover,
//! periodically after that, and once when it ends. Requests rejected in the meantime are counted, not logged
//! individually.

use logbus_model::TimestampMs;

/// Time that a normal election may take. Shorter outages are not logged.
const FAILOVER_MS: i64 = 3_000;
/// Interval between log lines while the outage continues.
const REPEAT_INTERVAL_MS: i64 = 60_000;

/// A point in time on both the wall clock and the monotonic clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// Wall-clock time, for display.
    pub wall: TimestampMs,
    /// Monotonic time, for durations.
    pub steady: TimestampMs,
}

/// A period without an active controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Start time.
    pub since: TimestampMs,
    /// Duration so far, in milliseconds.
    pub lasted_ms: i64,
    /// Number of requests rejected.
    pub turned_away: u64,
}

/// An event to log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// No controller has been active for longer than an election takes.
    Begun(Span),
    /// There is still no active controller.
    GoesOn(Span),
    /// A controller is active again.
    Over(Span),
}

/// State of the current controller outage, if any.
#[derive(Debug, Default)]
pub struct Absence {
    since: Option<Moment>,
    last_reported: Option<TimestampMs>,
    turned_away: u64,
}

impl Absence {
    /// Records whether a controller is active, and returns an event if one is due.
    pub fn poll(&mut self, has_controller: bool, now: Moment) -> Option<Notice> {
        if has_controller {
            let span = self.span(now);
            let was_reported = self.last_reported.is_some();
            *self = Absence::default();
            return span.filter(|_| was_reported).map(Notice::Over);
        }
        self.since.get_or_insert(now);
        let span = self.span(now)?;
        match self.last_reported {
            None if span.lasted_ms >= FAILOVER_MS => {
                self.last_reported = Some(now.steady);
                Some(Notice::Begun(span))
            }
            Some(last_reported) if now.steady - last_reported >= REPEAT_INTERVAL_MS => {
                self.last_reported = Some(now.steady);
                Some(Notice::GoesOn(span))
            }
            _ => None,
        }
    }

    /// Returns the current outage, or `None` if a controller was active at the last [`Absence::poll`].
    pub fn span(&self, now: Moment) -> Option<Span> {
        let since = self.since?;
        let lasted_ms = (now.steady - since.steady).max(0);
        Some(Span { since: since.wall, lasted_ms, turned_away: self.turned_away })
    }

    /// Counts a request rejected for lack of an active controller.
    pub fn turn_away(&mut self) {
        self.turned_away += 1;
    }

    /// Returns the milliseconds until the next event is due, if nothing changes.
    pub fn next_notice_ms(&self, now: Moment) -> Option<i64> {
        let due = match (self.since?, self.last_reported) {
            (since, None) => since.steady + FAILOVER_MS,
            (_, Some(last_reported)) => last_reported + REPEAT_INTERVAL_MS,
        };
        Some((due - now.steady).max(0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: i64) -> Moment {
        Moment { wall: TimestampMs(1_000_000 + ms), steady: TimestampMs(ms) }
    }

    fn span(lasted_ms: i64, turned_away: u64) -> Span {
        Span { since: TimestampMs(1_000_000), lasted_ms, turned_away }
    }

    #[test]
    fn does_not_report_a_normal_failover() {
        let mut absence = Absence::default();
        assert_eq!(absence.poll(false, at(0)), None);
        assert_eq!(absence.next_notice_ms(at(1_000)), Some(2_000));
        assert_eq!(absence.poll(true, at(2_900)), None);
        assert_eq!((absence.span(at(3_000)), absence.next_notice_ms(at(3_000))), (None, None));
    }

    #[test]
    fn reports_long_outage_at_start_periodically_and_at_end() {
        let mut absence = Absence::default();
        absence.poll(false, at(0));
        assert_eq!(absence.poll(false, at(3_000)), Some(Notice::Begun(span(3_000, 0))));
        (0..1_000).for_each(|_| absence.turn_away());
        assert_eq!(absence.poll(false, at(4_000)), None);
        assert_eq!(absence.next_notice_ms(at(4_000)), Some(59_000));
        assert_eq!(absence.poll(false, at(63_000)), Some(Notice::GoesOn(span(63_000, 1_000))));
        assert_eq!(absence.poll(true, at(70_000)), Some(Notice::Over(span(70_000, 1_000))));
        assert_eq!(absence.poll(true, at(71_000)), None);
    }
}
