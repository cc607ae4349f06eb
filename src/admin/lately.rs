//! The sliding window of one to two minutes over which quantiles and ratios are computed.

use std::time::{Duration, Instant};

use logbus_broker::runtime::durations::Spread;
use logbus_broker::runtime::request_times::RequestSpread;
use logbus_wire::api::ApiKey;

/// Minimum time between two stored readings.
const KEPT_FOR: Duration = Duration::from_secs(60);

/// A snapshot of cumulative values, which are only useful as differences.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) at: Instant,
    pub(super) times: Vec<(ApiKey, RequestSpread)>,
    pub(super) syncs: Spread,
    /// Controller event times: in the queue, processing, and waiting for the commit.
    pub(super) controller: [Spread; 3],
    /// Total busy time of the worker threads.
    pub(super) busy: Duration,
}

/// The two most recently stored readings.
#[derive(Debug)]
pub(super) struct Lately {
    earlier: Reading,
    later: Reading,
}

impl Lately {
    pub(super) fn new() -> Lately {
        let start = Reading {
            at: Instant::now(),
            times: Vec::new(),
            syncs: Spread::default(),
            controller: Default::default(),
            busy: Duration::ZERO,
        };
        Lately { earlier: start.clone(), later: start }
    }

    /// Returns the baseline to compare `now` with, and stores `now` if the window is due to advance.
    pub(super) fn step(&mut self, now: &Reading) -> Reading {
        let compared = self.earlier.clone();
        if now.at - self.later.at >= KEPT_FOR {
            self.earlier = std::mem::replace(&mut self.later, now.clone());
        }
        compared
    }
}

impl Reading {
    pub(super) fn times_of(&self, key: ApiKey) -> RequestSpread {
        self.times.iter().find(|(api, _)| *api == key).map(|(_, times)| times.clone()).unwrap_or_default()
    }
}
