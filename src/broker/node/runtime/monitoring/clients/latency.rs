//! The recent latency of produce and fetch requests, from the broker's cumulative histograms.

use std::collections::VecDeque;

use super::window::WINDOW_TICKS;
use logbus_model::durations::DurationsSnapshot;
use logbus_wire::messages::describe_load::Load;

/// The histograms of Produce and Fetch at the end of each recent tick, oldest first.
#[derive(Debug)]
pub(super) struct Latencies(VecDeque<(DurationsSnapshot, DurationsSnapshot)>);

impl Default for Latencies {
    fn default() -> Latencies {
        Latencies([Default::default()].into())
    }
}

impl Latencies {
    pub(super) fn push(&mut self, produce: DurationsSnapshot, fetch: DurationsSnapshot) {
        if self.0.len() > WINDOW_TICKS {
            self.0.pop_front();
        }
        self.0.push_back((produce, fetch));
    }

    /// Sets the percentiles of the window.
    pub(super) fn describe(&self, load: &mut Load) {
        let Some((first, last)) = self.0.front().zip(self.0.back()) else { return };
        let percentiles = |times: DurationsSnapshot| {
            [0.5, 0.99].map(|quantile| times.quantile(quantile).map_or(-1, |time| time.as_micros() as i64))
        };
        [load.produce_p50_us, load.produce_p99_us] = percentiles(last.0.since(&first.0));
        [load.fetch_p50_us, load.fetch_p99_us] = percentiles(last.1.since(&first.1));
    }
}
