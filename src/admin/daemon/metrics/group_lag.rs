//! Lag metrics for the groups that this node coordinates. The lag is fetched at most every few seconds, however many
//! scrapes there are.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::time::timeout;

use super::prometheus::Page;
use super::{MetricsSource, broker_names as metrics, exporters};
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
    async fn get(&self, cluster: &Cluster, groups: &[String]) -> Option<Arc<Lags>> {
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

pub(super) async fn collect(cluster: &Cluster, node: &dyn MetricsSource, cache: &LagCache, page: &mut Page) {
    let groups = node.groups();
    page.add(&metrics::GROUPS, &[], groups.len() as f64);
    if groups.is_empty() {
        return;
    }
    let Some(lags) = cache.get(cluster, &groups).await else {
        page.add(&metrics::GROUPS_UNTOLD, &[], groups.len() as f64);
        return;
    };
    let by_group = lags.rows.chunk_by(|a, b| a.group == b.group);
    let incomplete = by_group.filter(|rows| rows.iter().any(|row| row.unknown_partitions() > 0)).count();
    page.add(&metrics::GROUPS_UNTOLD, &[], (lags.untold.len() + incomplete) as f64);
    for row in &lags.rows {
        let labels = [("group", row.group.as_str()), ("topic", row.topic.as_str())];
        if let Some(records) = row.lag {
            page.add(&metrics::GROUP_LAG, &labels, records as f64);
        }
        if let Some(ms) = row.lag_ms {
            page.add(&metrics::GROUP_LAG_SECONDS, &labels, ms as f64 / 1000.0);
        }
    }
    exporters::groups(node.exporters(), &lags.rows, page);
}
