//! Caches which nodes of a cluster do not respond.

use std::time::{Duration, Instant};

use tokio::sync::Mutex;

use logbus_client::Cluster;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_ops::evidence::Evidence;

/// How long a result is cached for repeated requests.
const CACHE_TTL: Duration = Duration::from_secs(1);

/// The most recent result.
#[derive(Default)]
pub(crate) struct EvidenceCache(Mutex<Option<(Instant, Vec<Shortfall>)>>);

impl EvidenceCache {
    /// Returns what a response may lack, because nodes did not respond.
    pub(crate) async fn missing(&self, cluster: &Cluster) -> Vec<Shortfall> {
        let mut last = self.0.lock().await;
        if let Some((_, missing)) = last.as_ref().filter(|(fetched_at, _)| fetched_at.elapsed() < CACHE_TTL) {
            return missing.clone();
        }
        let missing = match Evidence::gather(&cluster.for_polling()).await {
            Ok(evidence) => evidence.shortfalls(),
            Err(error) => vec![Shortfall::new(Part::Nodes, error.to_string(), "")],
        };
        last.insert((Instant::now(), missing)).1.clone()
    }
}
