//! Request latency by API, split into queue, local, remote and send time.

use std::sync::OnceLock;
use std::time::Duration;

use super::durations::{Durations, DurationsSnapshot};

/// The phases of a request, from the arrival of its last byte until its response is sent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestTime {
    /// Time spent waiting to be dispatched.
    pub queue: Duration,
    /// Time spent processing, until the response was ready or the request began to wait.
    pub local: Duration,
    /// Time spent waiting for replicas, records or a coordinator.
    pub remote: Duration,
    /// Time until the response was handed to the operating system.
    pub send: Duration,
}

/// The latency histograms of one API.
#[derive(Debug, Default)]
struct Times {
    queue: Durations,
    local: Durations,
    remote: Durations,
    send: Durations,
    total: Durations,
}

/// One thread's histograms, by API key. They are allocated on an API's first request.
#[derive(Debug)]
pub(in crate::runtime) struct RequestTimes<const KEYS: usize>([OnceLock<Box<Times>>; KEYS]);

impl<const KEYS: usize> Default for RequestTimes<KEYS> {
    fn default() -> Self {
        RequestTimes([const { OnceLock::new() }; KEYS])
    }
}

impl<const KEYS: usize> RequestTimes<KEYS> {
    pub(in crate::runtime) fn add(&self, api: i16, time: RequestTime) {
        let Some(times) = usize::try_from(api).ok().and_then(|api| self.0.get(api)) else { return };
        let times = times.get_or_init(Box::default);
        // Most requests do not wait. Their zeros are added when a snapshot is taken.
        if !time.queue.is_zero() {
            times.queue.add(time.queue);
        }
        if !time.remote.is_zero() {
            times.remote.add(time.remote);
        }
        times.local.add(time.local);
        times.send.add(time.send);
        times.total.add(time.queue + time.local + time.remote + time.send);
    }

    pub(in crate::runtime) fn read(&self, api: i16, sum: &mut RequestTimesSnapshot) {
        let Some(times) = self.0.get(api as usize).and_then(OnceLock::get) else { return };
        sum.queue.read(&times.queue);
        sum.local.read(&times.local);
        sum.remote.read(&times.remote);
        sum.send.read(&times.send);
        sum.total.read(&times.total);
        let count = sum.total.count();
        sum.queue.pad_with_zeros(count);
        sum.remote.pad_with_zeros(count);
    }
}

/// A snapshot of one API's request times. The phases are those of [`RequestTime`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestTimesSnapshot {
    pub queue: DurationsSnapshot,
    pub local: DurationsSnapshot,
    pub remote: DurationsSnapshot,
    pub send: DurationsSnapshot,
    pub total: DurationsSnapshot,
}

impl RequestTimesSnapshot {
    /// Returns the samples recorded since an earlier snapshot.
    #[must_use]
    pub fn since(&self, earlier: &RequestTimesSnapshot) -> RequestTimesSnapshot {
        RequestTimesSnapshot {
            queue: self.queue.since(&earlier.queue),
            local: self.local.since(&earlier.local),
            remote: self.remote.since(&earlier.remote),
            send: self.send.since(&earlier.send),
            total: self.total.since(&earlier.total),
        }
    }
}
