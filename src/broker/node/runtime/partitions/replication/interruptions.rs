//! Decides when a fetcher gives up the fetch in flight, because it has a new partition.
//!
//! A fetch to an idle leader would delay that partition for `replica.fetch.wait.max.ms`, along with every acks=all
//! produce to it. But ending the fetch takes a new connection, and all other partitions wait for that too.

use std::time::Duration;

use tokio::time::Instant;

/// The minimum time that a new partition waits for the response.
const MIN_WAIT: Duration = Duration::from_millis(5);
/// The minimum time between two interruptions.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// The interruptions of one fetcher.
pub(super) struct Interruptions {
    last: Instant,
    awaits_response: bool,
}

impl Interruptions {
    pub(super) const fn new(now: Instant) -> Interruptions {
        Interruptions { last: now, awaits_response: false }
    }

    /// Returns whether no response has arrived since the last interruption. Such a fetch does not wait for records, so
    /// if it takes long, its response is in transit.
    pub(super) const fn awaits_response(&self) -> bool {
        self.awaits_response
    }

    /// Returns when to interrupt a fetch to which the leader responds by `response_due`, or `None` to wait for that.
    /// `setup_time` is the time that a new connection takes.
    pub(super) fn schedule(&self, now: Instant, response_due: Instant, setup_time: Duration) -> Option<Instant> {
        // A busy leader responds sooner than a connection opens.
        let at = (now + setup_time.max(MIN_WAIT)).max(self.last + MIN_INTERVAL);
        let saves_time = at + setup_time < response_due;
        (saves_time && !self.awaits_response).then_some(at)
    }

    pub(super) const fn on_interruption(&mut self, now: Instant) {
        self.last = now;
        self.awaits_response = true;
    }

    pub(super) const fn on_response(&mut self) {
        self.awaits_response = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_is_interrupted_only_if_a_new_connection_is_faster_than_its_response() {
        let interruptions = Interruptions::new(Instant::now());
        let now = Instant::now() + MIN_INTERVAL;
        let wait_ms = |setup_ms| {
            let at = interruptions.schedule(now, now + Duration::from_millis(500), Duration::from_millis(setup_ms));
            at.map(|at| (at - now).as_millis())
        };
        assert_eq!([1, 80, 300, 1_200].map(wait_ms), [Some(5), Some(80), None, None]);
    }
}
