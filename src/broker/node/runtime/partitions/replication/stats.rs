//! The traffic and the lag of a broker's replica fetchers.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// The statistics of all fetchers.
#[derive(Debug, Default)]
pub(crate) struct FetcherStats {
    appended_bytes: AtomicU64,
    /// The largest lag of each running fetcher.
    lags: Mutex<Vec<Weak<AtomicU64>>>,
}

impl FetcherStats {
    /// Returns the cell in which a new fetcher publishes its largest lag, until it drops the cell.
    pub(super) fn register(&self) -> Arc<AtomicU64> {
        let lag = Arc::new(AtomicU64::new(0));
        let mut lags = self.lags.lock();
        lags.retain(|other| other.strong_count() > 0);
        lags.push(Arc::downgrade(&lag));
        lag
    }

    pub(super) fn count_appended(&self, bytes: u64) {
        self.appended_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn appended_bytes(&self) -> u64 {
        self.appended_bytes.load(Ordering::Relaxed)
    }

    pub(crate) fn max_lag(&self) -> u64 {
        self.lags.lock().iter().filter_map(Weak::upgrade).map(|lag| lag.load(Ordering::Relaxed)).max().unwrap_or(0)
    }
}
