//! The recent attempts to create the internal topics of streams groups.
//!
//! Every heartbeat of every member reports the same missing topics. They lead to one attempt per topic at a time, and
//! the error of a failed attempt is reported to the members until the next one.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

/// The attempts by topic name.
#[derive(Debug, Default)]
pub(crate) struct TopicCreations(Mutex<HashMap<String, Attempt>>);

#[derive(Debug)]
struct Attempt {
    retry_at: Instant,
    error: Option<String>,
}

impl TopicCreations {
    /// Starts an attempt, unless the last one began less than its `backoff` ago. Returns whether it did.
    pub(crate) fn try_start(&self, topic: &str, now: Instant, backoff: Duration) -> bool {
        let mut attempts = self.0.lock();
        if attempts.get(topic).is_some_and(|attempt| now < attempt.retry_at) {
            return false;
        }
        if attempts.len() == attempts.capacity() {
            attempts.retain(|_, attempt| now < attempt.retry_at);
        }
        attempts.insert(topic.to_owned(), Attempt { retry_at: now + backoff, error: None });
        true
    }

    /// Records the error of an attempt.
    pub(crate) fn fail(&self, topic: &str, error: String) {
        if let Some(attempt) = self.0.lock().get_mut(topic) {
            attempt.error = Some(error);
        }
    }

    /// Returns the error of the last attempt.
    pub(crate) fn error(&self, topic: &str) -> Option<String> {
        self.0.lock().get(topic)?.error.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_attempt_is_reported_and_repeated_after_the_backoff() {
        let creations = TopicCreations::default();
        let start = Instant::now();
        let backoff = Duration::from_secs(10);
        assert!(creations.try_start("t", start, backoff));
        assert!(!creations.try_start("t", start + backoff / 2, backoff));
        creations.fail("t", "too few brokers".into());
        assert_eq!(creations.error("t").as_deref(), Some("too few brokers"));
        assert!(creations.try_start("t", start + backoff, backoff));
        assert_eq!(creations.error("t"), None);
    }
}
