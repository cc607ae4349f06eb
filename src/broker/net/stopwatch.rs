//! Request timing for a connection. The clock is read once per loop iteration, not per request, so requests that arrive
//! together share their timestamps.

use std::time::Duration;

use smallvec::SmallVec;
use tokio::time::Instant;

use crate::runtime::metrics::Metrics;
use crate::runtime::request_times::RequestTime;

/// The timestamps of one request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asked {
    api: i16,
    version: i16,
    came: Instant,
    begun: Instant,
    waits_since: Option<Instant>,
}

impl Asked {
    pub(super) const fn api(&self) -> i16 {
        self.api
    }

    pub(super) const fn version(&self) -> i16 {
        self.version
    }

    /// Marks the start of the request's remote time.
    pub(super) fn waits(&mut self) {
        self.waits_since.get_or_insert_with(Instant::now);
    }
}

#[derive(Debug)]
pub(super) struct Stopwatch {
    came: Instant,
    read: Instant,
    /// Time up to which [`Stopwatch::processing_time`] has already counted.
    counted: Instant,
    answered: SmallVec<[Asked; 1]>,
}

impl Stopwatch {
    pub(super) fn new() -> Stopwatch {
        let now = Instant::now();
        Stopwatch { came: now, read: now, counted: now, answered: SmallVec::new() }
    }

    /// Records that bytes were received, and returns the current time.
    pub(super) fn came(&mut self) -> Instant {
        self.came = Instant::now();
        self.read = self.came;
        self.came
    }

    /// Starts timing a request. The frame begins with the API key and version.
    pub(super) fn begin(&self, frame: &[u8]) -> Asked {
        let first = frame.first_chunk().map_or(-1, |first| i32::from_be_bytes(*first));
        let (api, version) = ((first >> 16) as i16, first as i16);
        Asked { api, version, came: self.came, begun: self.read, waits_since: None }
    }

    /// Returns the worker time spent on a request that has just completed. Time shared by requests that arrived
    /// together is counted only once.
    pub(super) fn work(&mut self, asked: &Asked) -> Duration {
        let (from, until) = (asked.begun.max(self.counted), asked.waits_since.unwrap_or_else(Instant::now));
        self.counted = self.counted.max(until);
        until.saturating_duration_since(from)
    }

    /// Records that the request's response is ready to send.
    pub(super) fn answered(&mut self, asked: Asked) {
        self.answered.push(asked);
    }

    /// Marks the start of sending. Returns the current time, or `None` if no response is ready.
    pub(super) fn sends(&mut self) -> Option<Instant> {
        if self.answered.is_empty() {
            return None;
        }
        self.read = Instant::now();
        Some(self.read)
    }

    /// Records the metrics of the responses that were sent, and returns the send time.
    pub(super) fn sent(&mut self, since: Instant, metrics: &Metrics) -> Duration {
        self.read = Instant::now();
        for Asked { api, came, begun, waits_since, .. } in self.answered.drain(..) {
            let time = RequestTime {
                queue: begun - came,
                local: waits_since.unwrap_or(since) - begun,
                remote: waits_since.map_or_else(Default::default, |waits| since - waits),
                send: self.read - since,
            };
            metrics.answered(api, time);
        }
        self.read - since
    }
}
