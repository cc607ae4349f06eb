//! The queue of deliveries. Each receiver gets its messages in order, so that an end never overtakes its start.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use crate::problem::Problem;

/// The length of a receiver's queue at which further starts wait. An end always fits: there is at most one per alert.
pub(crate) const MAX_QUEUED: usize = 500;
/// The number of finished deliveries that are kept for the console.
const MAX_FINISHED: usize = 200;
/// The age at which a delivery is no longer retried.
pub(crate) const MAX_AGE_MS: i64 = 86_400_000;
const MAX_BACKOFF_MS: i64 = 60_000;
/// Maximum pause that a receiver can request with `Retry-After`.
const MAX_PAUSE_MS: i64 = 600_000;

/// The start or the end of an alert.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Notice {
    pub(crate) problem: Problem,
    pub(crate) started_at: i64,
    pub(crate) ended_at: Option<i64>,
}

/// The content of a delivery.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Message {
    Alert(Notice),
    Test,
}

impl Message {
    pub(crate) const fn notice(&self) -> Option<&Notice> {
        match self {
            Message::Alert(notice) => Some(notice),
            Message::Test => None,
        }
    }

    /// Returns the name of the event in payloads and in the API.
    pub(crate) const fn status(&self) -> &'static str {
        match self {
            Message::Alert(Notice { ended_at: None, .. }) => "firing",
            Message::Alert(_) => "resolved",
            Message::Test => "test",
        }
    }
}

/// One message for one receiver.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delivery {
    pub(crate) receiver: String,
    pub(crate) message: Message,
    pub(crate) created_at: i64,
    pub(crate) attempts: u32,
    /// The failure of the last attempt.
    pub(crate) error: Option<String>,
    #[serde(skip)]
    retry_at: i64,
}

/// A failed attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Failure {
    /// The cause. It has no part of the URL or of the response's body.
    pub(crate) text: String,
    /// Whether the receiver rejects this message itself, so that retries would only block the queue.
    pub(crate) is_final: bool,
    pub(crate) retry_after_ms: Option<i64>,
}

impl Failure {
    pub(crate) const fn retriable(text: String) -> Failure {
        Failure { text, is_final: false, retry_after_ms: None }
    }
}

/// A receiver's totals since the daemon started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Messages that it accepted.
    pub delivered: u64,
    /// Messages that it rejected, or that ran out of retries.
    pub failed: u64,
    /// Alerts that ended before its queue had space for them.
    pub dropped: u64,
    /// Requests that failed, including those that were retried.
    pub failed_requests: u64,
}

/// What the daemon has observed of a receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Health {
    pub(crate) counts: Counts,
    /// The time of the last request, and its failure.
    pub(crate) last: Option<(i64, Option<String>)>,
}

/// The deliveries of one cluster.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Outbox {
    /// The waiting deliveries by receiver, oldest first.
    pub(crate) queued: BTreeMap<String, VecDeque<Delivery>>,
    /// The latest finished deliveries, oldest first. Those with an error were given up.
    pub(crate) finished: VecDeque<Delivery>,
    #[serde(skip)]
    pub(crate) health: BTreeMap<String, Health>,
}

impl Outbox {
    pub(crate) fn len(&self, receiver: &str) -> usize {
        self.queued.get(receiver).map_or(0, VecDeque::len)
    }

    pub(crate) fn push(&mut self, receiver: &str, message: Message, now: i64) {
        self.queued.entry(receiver.to_owned()).or_default().push_back(Delivery::new(receiver, message, now));
    }

    /// Returns the message to send now.
    pub(crate) fn due(&self, receiver: &str, now: i64) -> Option<&Message> {
        let first = self.queued.get(receiver)?.front()?;
        // A longer pause means that the clock was set back.
        (first.retry_at <= now || first.retry_at - now > MAX_PAUSE_MS).then_some(&first.message)
    }

    /// Returns all messages that wait for a receiver, oldest first.
    pub(crate) fn waiting(&self, receiver: &str) -> impl Iterator<Item = &Message> {
        self.queued.get(receiver).into_iter().flatten().map(|delivery| &delivery.message)
    }

    /// Records the result of one request with the first `count` messages. Returns those that have left the queue.
    pub(crate) fn complete(
        &mut self,
        receiver: &str,
        count: usize,
        result: &Result<(), Failure>,
        now: i64,
    ) -> Vec<Delivery> {
        self.record_request(receiver, result, now);
        let Some(queue) = self.queued.get_mut(receiver).filter(|queue| !queue.is_empty()) else { return Vec::new() };
        queue.iter_mut().take(count).for_each(|delivery| delivery.record(result));
        let mut count = count.min(queue.len());
        if let Some(failure) = result.as_ref().err().filter(|failure| !failure.is_final) {
            count = queue.iter().take(count).take_while(|delivery| now - delivery.created_at >= MAX_AGE_MS).count();
            let backoff_ms = (500_i64 << queue[0].attempts.min(16)).min(MAX_BACKOFF_MS);
            queue[0].retry_at = now + backoff_ms.max(failure.retry_after_ms.unwrap_or(0).min(MAX_PAUSE_MS));
        }
        let finished = Vec::from_iter(queue.drain(..count));
        finished.iter().for_each(|delivery| self.finish(delivery.clone()));
        finished
    }

    /// Records a test, which is sent once and does not wait in the queue.
    pub(crate) fn record_test(&mut self, receiver: &str, result: &Result<(), Failure>, now: i64) {
        self.record_request(receiver, result, now);
        let mut delivery = Delivery::new(receiver, Message::Test, now);
        delivery.record(result);
        self.finish(delivery);
    }

    pub(crate) fn record_request(&mut self, receiver: &str, result: &Result<(), Failure>, now: i64) {
        let health = self.health_of(receiver);
        health.counts.failed_requests += u64::from(result.is_err());
        health.last = Some((now, result.as_ref().err().map(|failure| failure.text.clone())));
    }

    pub(crate) fn health_of(&mut self, receiver: &str) -> &mut Health {
        self.health.entry(receiver.to_owned()).or_default()
    }

    fn finish(&mut self, delivery: Delivery) {
        let counts = &mut self.health_of(&delivery.receiver).counts;
        *(if delivery.error.is_some() { &mut counts.failed } else { &mut counts.delivered }) += 1;
        self.finished.push_back(Delivery { retry_at: 0, ..delivery });
        self.finished.drain(..self.finished.len().saturating_sub(MAX_FINISHED));
    }
}

impl Delivery {
    fn new(receiver: &str, message: Message, now: i64) -> Delivery {
        Delivery { receiver: receiver.to_owned(), message, created_at: now, attempts: 0, error: None, retry_at: 0 }
    }

    fn record(&mut self, result: &Result<(), Failure>) {
        self.attempts = self.attempts.saturating_add(1);
        self.error = result.as_ref().err().map(|failure| failure.text.clone());
    }
}
