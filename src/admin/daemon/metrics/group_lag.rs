//! Lag metrics for the groups that this node coordinates. The lag is fetched at most every few seconds, however many
//! scrapes there are.

use super::exporters::{KAFKA_EXPORTER, KAFKA_LAG_EXPORTER, KAFKA_MIXIN, KMINION, is_enabled};
use super::prometheus::Page;
use super::{MetricsSource, broker_names as metrics, exporters, kafka_lag_exporter, kafka_mixin};
use crate::clusters::lag_cache::LagCache;
use logbus_client::Cluster;

pub(super) async fn collect(cluster: &Cluster, node: &dyn MetricsSource, cache: &LagCache, page: &mut Page) {
    let groups = node.groups();
    page.add(&metrics::GROUPS, &[], groups.len() as f64);
    if groups.is_empty() {
        return;
    }
    let enabled = node.exporters();
    let Some(fetched) = cache.get(cluster, &groups, is_enabled(enabled, KAFKA_LAG_EXPORTER)).await else {
        page.add(&metrics::GROUPS_UNTOLD, &[], groups.len() as f64);
        return;
    };

    let lags = &fetched.lags;
    let by_group = lags.by_group();
    let incomplete = by_group.filter(|rows| rows.iter().any(|row| row.unknown_partitions() > 0)).count();
    page.add(&metrics::GROUPS_UNTOLD, &[], (lags.shortfalls.len() + incomplete) as f64);
    for row in &lags.rows {
        let labels = [("group", row.group.as_str()), ("topic", row.topic.as_str())];
        if let Some(records) = row.lag {
            page.add(&metrics::GROUP_LAG, &labels, records as f64);
        }
        if let Some(ms) = row.lag_ms {
            page.add(&metrics::GROUP_LAG_SECONDS, &labels, ms as f64 / 1000.0);
        }
    }

    if is_enabled(enabled, KAFKA_EXPORTER) {
        exporters::kafka_exporter_groups(&lags.rows, page);
    }
    if is_enabled(enabled, KMINION) {
        exporters::kminion_groups(&lags.rows, page);
    }
    if is_enabled(enabled, KAFKA_MIXIN) {
        kafka_mixin::groups(&lags.rows, page);
    }
    if let Some(membership) = &fetched.membership {
        kafka_lag_exporter::groups(membership, &lags.rows, page);
    }
}
