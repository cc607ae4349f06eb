//! Throttles the I/O of all cleaner threads (`log.cleaner.io.max.bytes.per.second`) and signals shutdown to them.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

#[derive(Debug, Default)]
struct State {
    is_stopping: bool,
    /// Time until which the I/O so far has used up the rate.
    busy_until: Option<Instant>,
}

/// The throttler shared by the cleaner threads.
#[derive(Debug, Default)]
pub(super) struct Throttler {
    state: Mutex<State>,
    wake: Condvar,
}

impl Throttler {
    /// Sleeps for as long as `bytes` take at `bytes_per_second`. Returns `false` on shutdown.
    pub(super) fn throttle(&self, bytes: usize, bytes_per_second: f64) -> bool {
        let time = Duration::try_from_secs_f64(bytes as f64 / bytes_per_second.max(1.0)).unwrap_or(Duration::MAX);
        let until = {
            let mut state = self.state.lock();
            let now = Instant::now();
            let from = state.busy_until.map_or(now, |until| until.max(now));
            let until = from.checked_add(time).unwrap_or(from);
            state.busy_until = Some(until);
            if until <= now {
                return !state.is_stopping;
            }
            until
        };
        self.pause_until(until)
    }

    /// Sleeps for `time`. Returns `false` on shutdown.
    pub(super) fn pause(&self, time: Duration) -> bool {
        // Cap at one year, which is effectively forever and cannot overflow.
        self.pause_until(Instant::now() + time.min(Duration::from_secs(365 * 24 * 3600)))
    }

    fn pause_until(&self, until: Instant) -> bool {
        let mut state = self.state.lock();
        while !state.is_stopping && !self.wake.wait_until(&mut state, until).timed_out() {}
        !state.is_stopping
    }

    /// Signals shutdown and wakes all sleeping threads.
    pub(super) fn stop(&self) {
        self.state.lock().is_stopping = true;
        self.wake.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn throttles_io_until_stopped() {
        let throttler = Throttler::default();
        assert!(throttler.throttle(1 << 20, f64::MAX));
        let began = Instant::now();
        assert!(throttler.throttle(10, 1_000.0) && throttler.throttle(10, 1_000.0));
        assert!(began.elapsed() >= Duration::from_millis(20));
        throttler.stop();
        assert!(!throttler.throttle(1_000_000, 1.0) && !throttler.pause(Duration::from_secs(3600)));
    }
}
