//! Decides when to repeat a request whose status says that it may succeed later.

use std::time::{Duration, SystemTime};

use reqwest::header::{HeaderMap, RETRY_AFTER};

use crate::{Failure, Response};

const FIRST_PAUSE: Duration = Duration::from_millis(100);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The time that a repeated request needs. With less, it would end in a timeout, which hides the cause.
const MIN_REQUEST_TIME: Duration = Duration::from_millis(500);
/// The number of repeats after errors that may as well be permanent. Confluent's client has the same default.
const MAX_REPEATS: u32 = 3;

/// The reason to wait and send a request again.
#[derive(Clone, Copy)]
pub(crate) enum Pause {
    /// A server is overloaded or starting, and wants at least this pause.
    Requested(Duration),
    /// A server or its load balancer has returned an error that may be transient.
    AfterError,
}

/// Returns whether one such status may be an accident.
pub(crate) const fn is_transient(status: u16) -> bool {
    matches!(status, 408 | 500 | 502 | 504)
}

/// Returns the pause in `Retry-After`, which is a number of seconds or a date (RFC 9110, section 10.2.3).
pub(crate) fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    match text.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(now).ok(),
    }
}

/// The growing pauses between the attempts of one request.
#[derive(Default)]
pub(crate) struct Backoff {
    last: Duration,
    errors: u32,
}

impl Backoff {
    /// Counts an attempt in which a server returned a transient error, and returns whether another one should follow.
    pub(crate) fn allows_repeat(&mut self, result: &Result<Response, Failure>) -> bool {
        self.errors += 1;
        let has_failed = match result {
            Ok(response) => is_transient(response.status),
            Err(failure) => matches!(failure, Failure::Unreachable(_)),
        };
        has_failed && self.errors <= MAX_REPEATS
    }

    /// Returns the next pause, which is at least the requested one, unless it leaves no time for another attempt.
    pub(crate) fn next(&mut self, requested: Duration, time_left: Duration) -> Option<Duration> {
        self.last = (self.last * 2).clamp(FIRST_PAUSE, MAX_PAUSE);
        let pause = self.last.max(requested);
        (pause.saturating_add(MIN_REQUEST_TIME) <= time_left).then_some(pause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let parse = |text: &str| {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().unwrap())]);
            retry_after(&headers, SystemTime::UNIX_EPOCH).map(|pause| pause.as_secs())
        };
        assert_eq!(["7", "Thu, 01 Jan 1970 00:01:00 GMT", "soon"].map(parse), [Some(7), Some(60), None]);
    }

    #[test]
    fn a_transient_error_is_repeated_three_times_unless_another_server_has_responded() {
        let response =
            |status| Ok(Response { url: String::new(), status, body: Vec::new(), credentials_withheld: false });
        let mut backoff = Backoff::default();
        let results = [response(408), Err(Failure::Unreachable(Vec::new())), response(500), response(500)];
        assert_eq!(results.map(|result| backoff.allows_repeat(&result)), [true, true, true, false]);
        assert!(!Backoff::default().allows_repeat(&response(200)));
    }

    #[test]
    fn pauses_grow_and_end_before_the_deadline() {
        let minute = Duration::from_secs(60);
        let mut backoff = Backoff::default();
        let pauses = [(); 7].map(|()| backoff.next(Duration::ZERO, minute).unwrap().as_millis());
        assert_eq!(pauses, [100, 200, 400, 800, 1600, 2000, 2000]);

        assert_eq!(backoff.next(minute / 2, minute), Some(minute / 2));
        assert_eq!(backoff.next(Duration::MAX, minute), None);
    }
}
