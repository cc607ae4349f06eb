//! Measures what producers write to moving partitions, from the growth of their logs. The planner's estimate would not
//! do for a throttle: after a bulk load it stays high for minutes.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use logbus_client::At;
use logbus_planner::Snapshot;

/// The time until the first rates are known.
pub(crate) const FIRST_INTERVAL: Duration = Duration::from_secs(1);
const INTERVAL: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct LiveTraffic {
    sizes: HashMap<At, u64>,
    measured: Option<Instant>,
    /// The bytes per second of each partition.
    pub rates: BTreeMap<At, f64>,
}

impl LiveTraffic {
    pub(crate) fn update(&mut self, snapshot: &Snapshot) {
        let elapsed = self.measured.map_or(INTERVAL, |measured| measured.elapsed());
        if elapsed < if self.rates.is_empty() { FIRST_INTERVAL } else { INTERVAL } {
            return;
        }
        self.measured = Some(Instant::now());
        for (partition, bytes) in snapshot.partitions.iter().filter_map(|p| Some((p, p.bytes()?))) {
            let at = (partition.topic.clone(), partition.partition);
            // A log that retention has shortened keeps its rate.
            if let Some(growth) = self.sizes.insert(at.clone(), bytes).and_then(|before| bytes.checked_sub(before)) {
                let rate = growth as f64 / elapsed.as_secs_f64();
                self.rates.entry(at).and_modify(|old| *old = (*old + rate) / 2.0).or_insert(rate);
            }
        }
    }
}
