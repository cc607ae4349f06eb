//! Keeps the lag of a broker's groups for a few seconds, so that scrapes share it.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::Mutex;
use tokio::time::timeout;

use logbus_client::{Cluster, Topics};
use logbus_ops::groups::{self, DescribedGroup};
use logbus_watch::lag::{Measurement, current_lag};

/// How long a result is cached.
const CACHE_TTL: Duration = Duration::from_secs(5);
/// Maximum time that a scrape waits. Lag that is not available by then is reported as unknown.
const FETCH_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of one fetch.
pub(crate) struct NodeLag {
    pub(crate) lags: Measurement,
    /// Fetched only on request.
    pub(crate) membership: Option<Membership>,
}

/// The members of groups, and the cluster that they belong to.
pub(crate) struct Membership {
    pub(crate) cluster_id: String,
    /// The groups that could be described, by name.
    pub(crate) groups: HashMap<String, DescribedGroup>,
}

/// The most recent result. Locked during a fetch, so that concurrent scrapes share it.
#[derive(Default)]
pub(crate) struct LagCache(Mutex<Option<(Instant, Arc<NodeLag>)>>);

impl LagCache {
    pub(crate) async fn get(&self, cluster: &Cluster, groups: &[String], with_members: bool) -> Option<Arc<NodeLag>> {
        let mut last = self.0.lock().await;
        if let Some((at, lag)) = &*last
            && at.elapsed() < CACHE_TTL
        {
            return Some(Arc::clone(lag));
        }
        let fetched = timeout(FETCH_TIMEOUT, fetch(cluster, groups, with_members)).await;
        *last = fetched.ok().and_then(Result::ok).map(|lag| (Instant::now(), Arc::new(lag)));
        last.as_ref().map(|(_, lag)| Arc::clone(lag))
    }
}

async fn fetch(cluster: &Cluster, names: &[String], with_members: bool) -> logbus_ops::Result<NodeLag> {
    let lags = current_lag(cluster, names).await?;
    if !with_members {
        return Ok(NodeLag { lags, membership: None });
    }

    let cluster_id = cluster.metadata(Topics::None).await?.cluster_id.unwrap_or_default();
    let described = groups::describe_any(cluster, names).await?;
    let groups = described.into_iter().filter_map(|(name, group)| Some((name, group.ok()?))).collect();
    Ok(NodeLag { lags, membership: Some(Membership { cluster_id, groups }) })
}
