//! A rate limit for log lines that a client can trigger with every request or connection.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::runtime::support::log_rate_limiter::LogRateLimiter;

/// The limit of one log statement: ten lines a minute.
pub(crate) struct LogLimit(Mutex<LogRateLimiter>);

impl LogLimit {
    pub(crate) const fn new() -> LogLimit {
        LogLimit(Mutex::new(LogRateLimiter::new(10, Duration::from_secs(60))))
    }

    /// Returns how many lines were suppressed since the last one, or `None` if this one is suppressed too.
    pub(crate) fn admit(&self) -> Option<u64> {
        self.0.lock().try_log(Instant::now())
    }
}

/// Logs like the `tracing` macro that it names, within a [`LogLimit`] for this statement.
macro_rules! limited {
    ($level:ident, $($line:tt)+) => {{
        static LIMIT: $crate::runtime::support::log_limit::LogLimit = $crate::runtime::support::log_limit::LogLimit::new();
        if let Some(count) = LIMIT.admit() {
            tracing::$level!(suppressed = (count > 0).then_some(count), $($line)+);
        }
    }};
}

pub(crate) use limited;
