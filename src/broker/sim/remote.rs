//! The services that tiered storage depends on: a bucket and the topic `__remote_log_metadata`.
//!
//! A request can fail, with or without effect. It can also time out and take effect later, even after its broker has
//! stopped.

use std::collections::BTreeMap;

use super::log::{Batch, Checkpoints};
use super::message::PartIndex;
use super::rng::Rng;
use super::time::{MS, Micros, REQUEST_TIMEOUT, SECOND};
use logbus_model::Uuid;
use logbus_tiering::{Catalog, Event, Limits, RemoteLog, Rules, SegmentState};

/// Draws the topic's rules. Every third seed is tiered. Sizes are in records, because each record counts as one byte.
pub(crate) fn draw_rules(seed: u64, rng: &mut Rng) -> Rules {
    if !seed.is_multiple_of(3) {
        return Rules::default();
    }
    let limits = |rng: &mut Rng, percent, ms: (u64, u64), bytes: (u64, u64)| Limits {
        ms: rng.chance(percent).then(|| rng.between(ms.0, ms.1) as i64),
        bytes: rng.chance(percent).then(|| rng.between(bytes.0, bytes.1)),
    };
    let retention = limits(rng, 35, (8000, 40_000), (60, 400));
    let mut local_retention = limits(rng, 60, (1, 3000), (0, 60));
    if local_retention == Limits::default() {
        local_retention.bytes = Some(0);
    }
    let copy_lag = Limits { ms: Some(if rng.chance(25) { rng.below(2000) as i64 } else { 0 }), bytes: None };
    Rules { is_enabled: true, copies: true, deletes_on_disable: false, retention, local_retention, copy_lag }
}

/// The objects of one remote segment.
#[derive(Clone, Debug)]
pub struct Objects {
    pub part: PartIndex,
    pub batches: Vec<Batch>,
    pub checkpoints: Checkpoints,
    /// Whether the upload completed after the segment's deletion had started. Nothing refers to such objects.
    pub is_late: bool,
}

/// A request that changes the bucket or the metadata topic.
#[derive(Debug)]
pub(crate) enum Request {
    Publish(Event),
    Upload(Uuid, Box<Objects>),
    Delete(Uuid),
}

/// The result of a request, and the time at which the broker receives it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Response {
    pub at: Micros,
    pub is_ok: bool,
}

/// The times until which one broker's requests are faulty.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outages {
    pub bucket_fails: Micros,
    pub bucket_hangs: Micros,
    pub writes_hang: Micros,
    pub reads_stall: Micros,
}

/// How often the brokers used the remote tier.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    pub reads: u64,
    pub follower_starts: u64,
    pub deletions: u64,
    pub late_requests: u64,
}

/// The bucket and the metadata topic.
#[derive(Debug)]
pub struct Remote {
    /// The topic's rules, which all brokers share.
    pub rules: Rules,
    /// The records of the metadata topic.
    pub events: Vec<Event>,
    /// The result of all these records. Only the invariants read it.
    catalog: Catalog,
    /// The bucket's contents, by segment ID.
    pub bucket: BTreeMap<Uuid, Objects>,
    /// By broker index.
    pub outages: Vec<Outages>,
    pub usage: Usage,
    /// Whether a copy of any record was deleted since the invariants were last checked.
    pub needs_check: bool,
    /// Requests with the time at which they take effect.
    pending: Vec<(Micros, Request)>,
}

impl Remote {
    /// Creates an empty bucket and an empty topic.
    pub(crate) fn new(rules: Rules, brokers: usize) -> Remote {
        Remote {
            rules,
            events: Vec::new(),
            catalog: Catalog::default(),
            bucket: BTreeMap::new(),
            outages: vec![Outages::default(); brokers],
            usage: Usage::default(),
            needs_check: false,
            pending: Vec::new(),
        }
    }

    /// Returns the segments of a partition according to the whole metadata topic.
    pub(crate) fn log(&self, part: PartIndex) -> &RemoteLog {
        self.catalog.log((super::controller::TOPIC_ID, part as i32))
    }

    /// Returns whether no request can still take effect.
    pub(crate) fn is_idle(&self) -> bool {
        self.pending.is_empty()
    }

    /// Reads a segment's objects. Returns `None` if they are missing or the request fails.
    pub(crate) fn get(&self, broker: usize, id: Uuid, now: Micros) -> Option<&Objects> {
        let Outages { bucket_fails, bucket_hangs, .. } = self.outages[broker];
        self.bucket.get(&id).filter(|_| now >= bucket_fails.max(bucket_hangs))
    }

    /// Sends a broker's request.
    pub(crate) fn send(&mut self, broker: usize, request: Request, now: Micros, rng: &mut Rng) -> Response {
        let outages = self.outages[broker];
        let (fails, hangs) = match request {
            Request::Publish(_) => (false, now < outages.writes_hang),
            Request::Upload(..) | Request::Delete(_) => (now < outages.bucket_fails, now < outages.bucket_hangs),
        };
        let duration = if matches!(request, Request::Upload(..)) { 150 * MS } else { 20 * MS };
        let at = now + if hangs { REQUEST_TIMEOUT } else { rng.below(duration) };
        let is_ok = !fails && !hangs;
        if is_ok || rng.chance(50) {
            let effect_at = if hangs { now + rng.below(6 * SECOND) } else { at };
            self.usage.late_requests += u64::from(effect_at > at);
            self.pending.insert(self.pending.partition_point(|(other, _)| *other <= effect_at), (effect_at, request));
        }
        Response { at, is_ok }
    }

    /// Applies the requests that are due.
    pub(crate) fn advance(&mut self, now: Micros) {
        while self.pending.first().is_some_and(|(at, _)| *at <= now) {
            match self.pending.remove(0).1 {
                Request::Publish(event) => {
                    self.needs_check |= matches!(event, Event::Updated { state: SegmentState::DeleteStarted, .. });
                    self.catalog.apply(event.clone());
                    self.events.push(event);
                }
                Request::Upload(id, objects) => {
                    let is_late = self.log(objects.part).get(id).is_none_or(|s| s.state >= SegmentState::DeleteStarted);
                    self.bucket.insert(id, Objects { is_late, ..*objects });
                }
                Request::Delete(id) => {
                    self.usage.deletions += u64::from(self.bucket.remove(&id).is_some());
                    self.needs_check = true;
                }
            }
        }
    }
}
