//! Fetches the retention and the sizes for the forecasts of a single run, which has no inventory.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::forecasts::forecast_partition;
use crate::overtaking::{self, Position};
use crate::samples::{GroupOffset, GroupSample};
use crate::snapshot::ClusterSnapshot;
use logbus_client::shortfall::{NOT_OFFERED, OptionalRead as _, Part, Partial};
use logbus_client::{At, BoxFuture, Cluster, Permission, Topics};
use logbus_findings::forecasts::{ExpiringBacklog, is_stalled};
use logbus_forecast::RetentionPolicy;
use logbus_lag::Assessment;
use logbus_model::{CollectRows as _, SortRows as _};
use logbus_ops::Result;
use logbus_ops::configs::{self, Resource, ResourceConfigs};
use logbus_ops::topics::log_size;

/// The consequence of a failed request.
const NO_FORECAST: &str = "it is unknown whether retention will delete unread records";

/// The retention of some topics, by name.
type Retentions = HashMap<String, RetentionPolicy>;

#[derive(Default)]
pub(super) struct Forecast {
    /// The topics on which a group may lose records. One whose configs are unavailable is missing.
    retentions: Retentions,
    /// The forecast for each group and topic that has one, the earliest first.
    expiring: Vec<ExpiringBacklog>,
}

/// A partition in which a group may lose records.
struct AtRisk<'a> {
    group: &'a GroupSample,
    offset: &'a GroupOffset,
    verdict: Assessment,
}

impl ClusterSnapshot {
    /// Stores a forecast, and returns all its backlogs.
    pub(super) fn take_forecast(&mut self, Forecast { retentions, expiring }: Forecast) -> Vec<ExpiringBacklog> {
        self.history.retentions = retentions;
        self.history.forecasts.backlogs = earliest_by_group(&expiring).cloned().collect();
        expiring
    }
}

pub(super) fn earliest_by_group(expiring: &[ExpiringBacklog]) -> impl Iterator<Item = &ExpiringBacklog> {
    let mut seen = BTreeSet::new();
    expiring.iter().filter(move |backlog| seen.insert(&backlog.group))
}

/// Forecasts the losses on the topics that `includes` accepts. Sends requests only if a group is at risk.
pub(super) fn forecast<'a>(
    cluster: &'a Cluster,
    snapshot: &'a ClusterSnapshot,
    includes: impl Fn(&str) -> bool,
) -> BoxFuture<'a, Partial<Forecast>> {
    let mut at_risk = Vec::new();
    for group in snapshot.snapshot.groups.iter().filter(|group| !snapshot.ignores_group(&group.id)) {
        let all = group.offsets.iter().zip(snapshot.assessments(group));
        let wanted = all.filter(|(offset, verdict)| is_at_risk(offset, verdict) && includes(&offset.topic));
        at_risk.extend(wanted.map(|(offset, verdict)| AtRisk { group, offset, verdict }));
    }

    Box::pin(async move {
        if at_risk.is_empty() {
            return Partial::new(Forecast::default(), Vec::new());
        }

        let mut shortfalls = Vec::new();
        let topics = at_risk.iter().map(|each| each.offset.topic.as_str()).to_set();
        let retentions = retentions(cluster, topics).await;
        let retentions = retentions.or_partial(NOT_OFFERED, Part::Configs, NO_FORECAST).report_to(&mut shortfalls);
        let sizes = leader_sizes(cluster, &retentions).await;
        let sizes = sizes.or_partial(NOT_OFFERED, Part::Partitions, NO_FORECAST).report_to(&mut shortfalls);

        let of_partition = |AtRisk { group, offset, verdict }: &AtRisk<'_>| {
            let policy = retentions.get(&offset.topic)?;
            let size = sizes.get(&(offset.topic.clone(), offset.partition)).copied();
            forecast_partition(&group.id, offset, verdict, policy, offset.backlog(size, snapshot.now)?)
        };
        let by_topic = at_risk.chunk_by(|a, b| a.group.id == b.group.id && a.offset.topic == b.offset.topic);
        let earliest =
            |all: &[AtRisk<'_>]| all.iter().filter_map(of_partition).min_by_key(|found| found.forecast.in_ms);

        let mut expiring = Vec::from_iter(by_topic.filter_map(earliest));
        expiring.sort_rows_by_key(|backlog| backlog.forecast.in_ms);
        Partial::new(Forecast { retentions, expiring }, shortfalls)
    })
}

fn is_at_risk(offset: &GroupOffset, verdict: &Assessment) -> bool {
    let may_be_overtaken = Position::of(offset, verdict, None).is_some_and(|at| overtaking::is_possible(&at));
    is_stalled(verdict.condition).is_some() || verdict.lost.is_some() || may_be_overtaken
}

async fn retentions(cluster: &Cluster, topics: BTreeSet<&str>) -> Result<Retentions> {
    let is_allowed = |topic: &&str| !cluster.was_denied(&Permission::DescribeTopicConfigs((*topic).to_owned()));
    let resources: Vec<Resource> = topics.into_iter().filter(is_allowed).map(Resource::topic).collect();

    let policy = |ResourceConfigs { resource, result }| {
        let entries = result.ok()?;
        let policy = RetentionPolicy::read(|key| entries.iter().find(|entry| entry.name == key)?.value.as_deref())?;
        Some((resource.name, policy))
    };
    Ok(configs::describe(cluster, &resources, false).await?.into_iter().filter_map(policy).collect())
}

/// Returns the size, in both tiers, of each partition of the topics that have `retention.bytes`.
async fn leader_sizes(cluster: &Cluster, retentions: &Retentions) -> Result<BTreeMap<At, i64>> {
    let names: Vec<String> = retentions.iter().filter(|(_, p)| p.needs_sizes()).map(|(name, _)| name.clone()).collect();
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
