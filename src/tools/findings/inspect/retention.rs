//! Gathers the evidence for the retention forecast in one run.

use std::collections::{BTreeMap, BTreeSet};

use crate::forecasts::{ExpiringBacklog, is_stalled};
use logbus_client::{At, Cluster, ErrorKind, Permission, Topics};
use logbus_forecast::RetentionPolicy;
use logbus_forecast::retention::Backlog;
use logbus_model::CollectRows;
use logbus_model::SortRows as _;
use logbus_ops::Result;
use logbus_ops::configs::{self, Resource, ResourceConfigs};
use logbus_ops::lag::{AssessedLag, Measurement};
use logbus_ops::topics::log_size;

/// Returns the forecast for each group and topic that has one, the earliest first. Sends requests only if a group does
/// not keep up. A topic whose configs are unavailable has no forecast.
pub async fn expiring_backlogs(cluster: &Cluster, lags: &Measurement) -> Vec<ExpiringBacklog> {
    let is_behind = |row: &&AssessedLag| row.assessments.iter().any(|p| is_stalled(p.condition).is_some());
    let rows: Vec<&AssessedLag> = lags.rows.iter().filter(is_behind).collect();
    // During an outage, a quick partial result matters more.
    let has_outage = lags.failures.iter().any(|(_, error)| error.kind() == ErrorKind::Unreachable);
    if rows.is_empty() || has_outage {
        return Vec::new();
    }
    let policies = Box::pin(policies(cluster, &rows)).await.unwrap_or_default();
    let sizes = Box::pin(leader_sizes(cluster, &policies)).await.unwrap_or_default();
    let earliest = |row: &AssessedLag| {
        let policy = policies.get(&row.topic)?;
        let forecasts = row.assessed().filter_map(|(p, verdict)| {
            let log = sizes.get(&(p.topic.clone(), p.partition)).and_then(|size| Some((p.end? - p.start?, *size)));
            let age_ms = p.lag_ms.filter(|_| p.waiting_since_ms > Some(0));
            let backlog =
                Backlog { lag: p.lag?, age_ms, log, is_stalled: is_stalled(verdict.condition)?, progress: None };
            Some((p.partition, backlog.forecast(policy)?))
        });
        let (partition, forecast) = forecasts.min_by_key(|(_, forecast)| forecast.in_ms)?;
        Some(ExpiringBacklog { group: row.group.clone(), topic: row.topic.clone(), partition, forecast })
    };
    let mut found: Vec<_> = rows.into_iter().filter_map(earliest).collect();
    found.sort_rows_by_key(|backlog| backlog.forecast.in_ms);
    found
}

async fn policies(cluster: &Cluster, rows: &[&AssessedLag]) -> Result<BTreeMap<String, RetentionPolicy>> {
    let topics: BTreeSet<&str> = rows.iter().map(|row| row.topic.as_str()).to_set();
    let is_allowed = |topic: &&str| !cluster.was_denied(&Permission::DescribeTopicConfigs((*topic).to_owned()));
    let resources: Vec<Resource> = topics.into_iter().filter(is_allowed).map(Resource::topic).collect();
    let policy = |ResourceConfigs { resource, result }| {
        let entries = result.ok()?;
        let policy = RetentionPolicy::read(|key| entries.iter().find(|entry| entry.name == key)?.value.as_deref())?;
        Some((resource.name, policy))
    };
    Ok(configs::describe(cluster, &resources, false).await?.into_iter().filter_map(policy).to_map())
}

/// Returns the size, in both tiers, of each partition of the topics that have `retention.bytes`.
async fn leader_sizes(cluster: &Cluster, policies: &BTreeMap<String, RetentionPolicy>) -> Result<BTreeMap<At, i64>> {
    let names: Vec<String> = policies.iter().filter(|(_, p)| p.needs_sizes()).map(|(name, _)| name.clone()).collect();
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }
    let mut leaders = BTreeMap::new();
    for topic in cluster.metadata(Topics::Named(&names)).await?.topics.values() {
        leaders.extend(topic.partitions.iter().map(|p| ((topic.name.clone(), p.index), p.leader)));
    }
    let brokers: BTreeSet<i32> = leaders.values().copied().filter(|id| *id >= 0).to_set();
    let logs = log_size::measure(cluster, &Vec::from_iter(leaders.into_keys()), &Vec::from_iter(brokers)).await?;
    Ok(logs.partitions.into_iter().filter_map(|(at, log)| Some((at, log.size.bytes()?))).collect())
}
