//! Lag metrics for the groups that this node coordinates. The lag is fetched at most every few seconds, however many
//! scrapes there are.

use super::prometheus::Page;
use super::{MetricsSource, broker_names as metrics, exporters};
use crate::clusters::lag_cache::LagCache;
use logbus_client::Cluster;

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
