//! Request timing for a connection. The clock is read once per loop iteration, not per request, so requests that arrive
//! together share their timestamps.

use std::time::Duration;

use smallvec::SmallVec;
use tokio::time::Instant;

use crate::api::pipeline::Session;
use crate::runtime::monitoring::metrics::{FetchSource, Metrics};
use crate::runtime::monitoring::request_times::RequestTime;
use logbus_wire::api::ApiKey;

/// The timestamps of one request.
#[derive(Clone, Copy, Debug)]
pub(super) struct RequestTiming {
    api: i16,
    version: i16,
    /// Set only for Fetch requests.
    fetch_source: Option<FetchSource>,
    received_at: Instant,
    started_at: Instant,
    waiting_since: Option<Instant>,
}

impl RequestTiming {
    pub(super) const fn api(&self) -> i16 {
        self.api
    }

    pub(super) const fn version(&self) -> i16 {
        self.version
    }

    /// Notes the source of a Fetch request, which the session knows once it has dispatched the request.
    pub(super) fn attribute_to(&mut self, session: &Session) {
        if self.api == ApiKey::Fetch.code() {
            self.fetch_source = session.fetch_source();
        }
    }

    /// Marks the start of the request's remote time.
    pub(super) fn start_waiting(&mut self) {
        self.waiting_since.get_or_insert_with(Instant::now);
    }
}

#[derive(Debug)]
pub(super) struct Stopwatch {
    received_at: Instant,
    last_reading: Instant,
    /// Time up to which [`Stopwatch::processing_time`] has already counted.
    counted_until: Instant,
    completed: SmallVec<RequestTiming, 1>,
}

impl Stopwatch {
    pub(super) fn new() -> Stopwatch {
        let now = Instant::now();
        Stopwatch { received_at: now, last_reading: now, counted_until: now, completed: SmallVec::new() }
    }

    /// Records that bytes were received, and returns the current time.
    pub(super) fn received_at(&mut self) -> Instant {
        self.received_at = Instant::now();
        self.last_reading = self.received_at;
        self.received_at
    }

    /// Starts timing a request. The frame begins with the API key and version.
    pub(super) fn begin(&self, frame: &[u8]) -> RequestTiming {
        let first = frame.first_chunk().map_or(-1, |first| i32::from_be_bytes(*first));
        let api = (first >> 16) as i16;
        let version = first as i16;
        RequestTiming {
            api,
            version,
            fetch_source: None,
            received_at: self.received_at,
            started_at: self.last_reading,
            waiting_since: None,
        }
    }

    /// Returns the worker time spent on a request that has just completed. Time shared by requests that arrived
    /// together is counted only once.
    pub(super) fn processing_time(&mut self, timing: &RequestTiming) -> Duration {
        let from = timing.started_at.max(self.counted_until);
        let until = timing.waiting_since.unwrap_or_else(Instant::now);
        self.counted_until = self.counted_until.max(until);
        until.saturating_duration_since(from)
    }

    /// Records that the request's response is ready to send.
    pub(super) fn completed(&mut self, timing: RequestTiming) {
        self.completed.push(timing);
    }

    /// Marks the start of sending. Returns the current time, or `None` if no response is ready.
    pub(super) fn start_send(&mut self) -> Option<Instant> {
        if self.completed.is_empty() {
            return None;
        }
        self.last_reading = Instant::now();
        Some(self.last_reading)
    }

    /// Records the metrics of the responses that were sent, and returns the send time.
    pub(super) fn finish_send(&mut self, since: Instant, metrics: &Metrics) -> Duration {
        self.last_reading = Instant::now();
        for timing in self.completed.drain(..) {
            let time = RequestTime {
                queue: timing.started_at - timing.received_at,
                local: timing.waiting_since.unwrap_or(since) - timing.started_at,
                remote: timing.waiting_since.map_or_else(Default::default, |waiting_since| since - waiting_since),
                send: self.last_reading - since,
            };
            match timing.fetch_source {
                Some(source) => metrics.record_fetch(source, time),
                None => metrics.record_response(timing.api, time),
            }
        }
        self.last_reading - since
    }
}
