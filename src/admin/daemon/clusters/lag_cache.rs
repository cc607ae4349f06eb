//! Keeps the lag of a broker's groups for a few seconds, so that scrapes share it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::time::timeout;

use logbus_client::Cluster;
use logbus_ops::lag::{Lags, current_lag};

/// How long a result is cached.
const CACHE_TTL: Duration = Duration::from_secs(5);
/// Maximum time that a scrape waits. Lag that is not available by then is reported as unknown.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The most recent result. Locked during a fetch, so that concurrent scrapes share it.
#[derive(Default)]
pub(crate) struct LagCache(Mutex<Option<(Instant, Arc<Lags>)>>);

impl LagCache {
    pub(crate) async fn get(&self, cluster: &Cluster, groups: &[String]) -> Option<Arc<Lags>> {
        let mut last = self.0.lock().await;
        if let Some((at, lags)) = &*last
            && at.elapsed() < CACHE_TTL
        {
            return Some(Arc::clone(lags));
        }
        let lags = timeout(FETCH_TIMEOUT, current_lag(cluster, groups)).await;
        *last = lags.ok().and_then(Result::ok).map(|lags| (Instant::now(), Arc::new(lags)));
        last.as_ref().map(|(_, lags)| Arc::clone(lags))
    }
}
