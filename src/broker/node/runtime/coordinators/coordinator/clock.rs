//! The monotonic and wall clocks that a state machine uses.

use std::time::{Duration, Instant};

use logbus_model::TimestampMs;
use logbus_state::coordinator::{Millis, Now};

#[derive(Clone, Copy, Debug)]
pub(super) struct Clock {
    start: Instant,
}

impl Clock {
    pub(super) fn start() -> Clock {
        Clock { start: Instant::now() }
    }

    pub(super) fn now(self) -> Now {
        let monotonic = Millis::try_from(self.start.elapsed().as_millis()).unwrap_or(Millis::MAX);
        Now { monotonic, wall: TimestampMs::now() }
    }

    /// Converts a deadline to an instant. It rounds up, because a timer that fires early would find nothing due.
    pub(super) fn instant(self, deadline: Millis) -> tokio::time::Instant {
        // Cap at one year, which is effectively never and cannot overflow.
        let ms = deadline.min(self.now().monotonic.saturating_add(365 * 24 * 3_600_000));
        (self.start + Duration::from_millis(ms)).into()
    }
}
