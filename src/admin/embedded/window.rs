//! The sliding window of one to two minutes over which quantiles and ratios are computed.

use std::time::{Duration, Instant};

use logbus_broker::runtime::monitoring::activity::QuorumActivity;
use logbus_broker::runtime::monitoring::durations::DurationsSnapshot;
use logbus_broker::runtime::monitoring::request_times::RequestTimesSnapshot;

/// Minimum time between two stored readings.
const WINDOW_STEP: Duration = Duration::from_secs(60);

/// A snapshot of cumulative values, which are only useful as differences.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub(super) at: Instant,
    /// Request times, by the value of the label `request`.
    pub(super) times: Vec<(&'static str, RequestTimesSnapshot)>,
    pub(super) syncs: DurationsSnapshot,
    /// Controller event times: in the queue, processing, and waiting for the commit.
    pub(super) controller: [DurationsSnapshot; 3],
    pub(super) quorum: QuorumActivity,
    /// Total busy time of the worker threads.
    pub(super) busy: Duration,
}

/// The two most recently stored readings.
#[derive(Debug)]
pub(super) struct Window {
    earlier: Reading,
    later: Reading,
}

impl Window {
    pub(super) fn new(quorum: QuorumActivity) -> Window {
        let start = Reading {
            at: Instant::now(),
            times: Vec::new(),
            syncs: DurationsSnapshot::default(),
            controller: Default::default(),
            quorum,
            busy: Duration::ZERO,
        };
        Window { earlier: start.clone(), later: start }
    }

    /// Returns the baseline to compare `now` with, and stores `now` if the window is due to advance.
    pub(super) fn advance(&mut self, now: &Reading) -> Reading {
        let baseline = self.earlier.clone();
        if now.at - self.later.at >= WINDOW_STEP {
            self.earlier = std::mem::replace(&mut self.later, now.clone());
        }
        baseline
    }
}

impl Reading {
    pub(super) fn request_times(&self, request: &str) -> RequestTimesSnapshot {
        self.times.iter().find(|(name, _)| *name == request).map(|(_, times)| times.clone()).unwrap_or_default()
    }
}
