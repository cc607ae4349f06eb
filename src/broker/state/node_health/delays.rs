//! The recent delays of a disk or of another broker, as a broker reports them to the controller.

use std::time::Duration;

use logbus_wire::messages::replica_log_info::Delay;

/// The number of seconds that a report covers.
const WINDOW: usize = 7;
/// A delay is lasting if it occurred in this many of them, so that a single stall of up to three seconds does not count.
const LASTING_SECONDS: usize = 5;

/// The longest delay in each of the last seconds.
#[derive(Clone, Debug, Default)]
pub struct DelayWindow {
    millis: [i32; WINDOW],
}

impl DelayWindow {
    /// Adds the longest delay of the second that has just ended, or the age of a wait that has not ended.
    pub fn push(&mut self, delay: Duration) {
        self.millis.rotate_left(1);
        self.millis[WINDOW - 1] = i32::try_from(delay.as_millis()).unwrap_or(i32::MAX);
    }

    /// Returns the lasting and the longest delay.
    pub fn delay(&self) -> Delay {
        let mut sorted = self.millis;
        sorted.sort_unstable();
        Delay { lasting_ms: sorted[WINDOW - LASTING_SECONDS], longest_ms: sorted[WINDOW - 1] }
    }
}

/// The usual round trip to another broker. A broker that is far away is not slow.
#[derive(Clone, Copy, Debug, Default)]
pub struct UsualRoundTrip(Option<Duration>);

impl UsualRoundTrip {
    /// The estimate rises by this much with each probe, so that a longer route becomes usual within an hour or so.
    const DRIFT: Duration = Duration::from_micros(10);

    /// Records the round trip of a probe that got a response.
    pub fn record(&mut self, round_trip: Duration) {
        self.0 = Some(self.0.map_or(round_trip, |usual| round_trip.min(usual + UsualRoundTrip::DRIFT)));
    }

    /// Returns how much longer than usual a probe has taken.
    pub fn excess(self, round_trip: Duration) -> Duration {
        round_trip.saturating_sub(self.0.unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delay_of(millis: &[u64]) -> (i32, i32) {
        let mut window = DelayWindow::default();
        millis.iter().for_each(|ms| window.push(Duration::from_millis(*ms)));
        (window.delay().lasting_ms, window.delay().longest_ms)
    }

    #[test]
    fn a_delay_is_lasting_once_it_has_occurred_in_five_of_seven_seconds() {
        assert_eq!(delay_of(&[500, 1_500, 2_500, 3_000]), (0, 3_000));
        assert_eq!(delay_of(&[600, 0, 700, 800, 0, 900, 900]), (600, 900));
        assert_eq!(delay_of(&[600, 0, 700, 800, 0, 900, 900, 0]), (0, 900));
    }

    #[test]
    fn a_distant_broker_has_no_delay_and_a_slower_route_does_not_become_usual_at_once() {
        let millis = Duration::from_millis;
        let mut usual = UsualRoundTrip::default();
        [1_200, 150, 152].into_iter().for_each(|ms| usual.record(millis(ms)));
        assert_eq!(usual.excess(millis(150)), Duration::ZERO);

        (0..1_000).for_each(|_| usual.record(millis(450)));
        assert_eq!(usual.excess(millis(450)).as_millis(), 289);
    }
}
