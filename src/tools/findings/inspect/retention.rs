//! Gathers the evidence for the retention forecast in one run.

use std::collections::{BTreeMap, BTreeSet};

use crate::forecasts::{ExpiringBacklog, is_stalled};
use crate::overtaking::{self, Position};
use logbus_client::shortfall::{NOT_OFFERED, OptionalRead as _, Part, Partial};
use logbus_client::{At, Cluster, Permission, Topics};
use logbus_forecast::RetentionPolicy;
use logbus_forecast::retention::Backlog;
use logbus_lag::Assessment;
use logbus_model::CollectRows;
use logbus_model::SortRows as _;
use logbus_ops::Result;
use logbus_ops::configs::{self, Resource, ResourceConfigs};
use logbus_ops::lag::{PartitionVerdict, TopicLag};
use logbus_ops::topics::log_size;

/// The consequence of a failed request.
const NO_FORECAST: &str = "it is unknown whether retention will delete unread records";

/// The retention of some topics, by name.
pub(super) type Retentions = BTreeMap<String, RetentionPolicy>;

/// Returns the retention of the topics on which a group may lose records, and the forecast for each group and topic that
/// has one, the earliest first. A topic whose configs are unavailable has neither.
pub(super) async fn forecast(cluster: &Cluster, rows: &[&TopicLag]) -> Partial<(Retentions, Vec<ExpiringBacklog>)> {
    let is_at_risk = |(partition, verdict): (&PartitionVerdict, &Assessment)| {
        let may_be_overtaken = position(partition, verdict, None).is_some_and(|at| overtaking::is_possible(&at));
        is_stalled(verdict.condition).is_some() || verdict.lost.is_some() || may_be_overtaken
    };
    let rows = Vec::from_iter(rows.iter().copied().filter(|row| row.assessed().any(is_at_risk)));
    if rows.is_empty() {
        return Partial::new((Retentions::new(), Vec::new()), Vec::new());
    }

    let mut shortfalls = Vec::new();
    let policies = Box::pin(policies(cluster, &rows)).await;
    let policies = policies.or_partial(NOT_OFFERED, Part::Configs, NO_FORECAST).report_to(&mut shortfalls);
    let sizes = Box::pin(leader_sizes(cluster, &policies)).await;
    let sizes = sizes.or_partial(NOT_OFFERED, Part::Partitions, NO_FORECAST).report_to(&mut shortfalls);

    let earliest = |row: &TopicLag| {
        let policy = policies.get(&row.topic)?;
        let of_partition = |(p, verdict): (&PartitionVerdict, &Assessment)| {
            forecast_partition(&row.group, p, verdict, policy, sizes.get(&p.at()).copied())
        };
        row.assessed().filter_map(of_partition).min_by_key(|backlog| backlog.forecast.in_ms)
    };
    let mut found = Vec::from_iter(rows.into_iter().filter_map(earliest));
    found.sort_rows_by_key(|backlog| backlog.forecast.in_ms);
    Partial::new((policies, found), shortfalls)
}

fn position<'a>(partition: &PartitionVerdict, verdict: &'a Assessment, bytes: Option<i64>) -> Option<Position<'a>> {
    Some(Position { verdict, lag: partition.lag?, start: partition.start?, end: partition.end?, bytes })
}

fn forecast_partition(
    group: &str,
    partition: &PartitionVerdict,
    verdict: &Assessment,
    policy: &RetentionPolicy,
    bytes: Option<i64>,
) -> Option<ExpiringBacklog> {
    let position = position(partition, verdict, bytes)?;
    let log = bytes.map(|bytes| (position.end - position.start, bytes));
    let age_ms = partition.lag_ms.filter(|_| partition.waiting_since_ms > Some(0));

    let backlog = |is_stalled| Backlog { lag: position.lag, age_ms, log, is_stalled, progress: None };
    let by_backlog = is_stalled(verdict.condition).and_then(|is_stalled| backlog(is_stalled).forecast(policy));
    let (forecast, skipped) = match overtaking::evaluate(&position, policy) {
        Some(overtaken) if overtaken.skipped.is_some() || by_backlog.is_none() => {
            (overtaken.forecast, overtaken.skipped)
        }
        _ => (by_backlog?, None),
    };

    let topic = partition.topic.clone();
    Some(ExpiringBacklog { group: group.to_owned(), topic, partition: partition.partition, forecast, skipped })
}

async fn policies(cluster: &Cluster, rows: &[&TopicLag]) -> Result<Retentions> {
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
async fn leader_sizes(cluster: &Cluster, policies: &Retentions) -> Result<BTreeMap<At, i64>> {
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
