//! Runs the pollers of the groups for a single command: once, and again while a verdict is open.

mod retention;
mod rows;
mod run;

use std::time::Duration;

use tokio::time::timeout;

use self::run::Run;
use super::caveat::Caveat;
use super::group_listing::GroupListing;
use super::merge::find_group;
use super::parts::{Part, Poll};
use super::poller::now_ms;
use super::positions::{Budget, FEW_GROUPS, Positions};
use super::snapshot::ClusterSnapshot;
use super::source::ClusterSource;
pub use super::waiting::Depth;
use super::{polling, verdict};
use logbus_client::shortfall::Shortfall;
use logbus_client::{BoxFuture, Cluster, ErrorKind, Topics};
use logbus_findings::forecasts::ExpiringBacklog;
use logbus_findings::{Finding, GroupVerdict};
use logbus_lag::{Policy, Status};
use logbus_ops::Result;
use logbus_ops::lag::{TopicDeliveries, TopicLag};

/// The longest sample of a group whose history is inconclusive. It is slightly longer than the default auto-commit
/// interval of 5 s, so that every active consumer commits once.
pub const MAX_SAMPLE: Duration = Duration::from_secs(6);

/// The time for finding a broker that explains a lag.
const BROKERS_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sample {
    /// All groups, for this time. Zero also omits the consume rates.
    Fixed(Duration),
    /// Each group until its verdict is decided, for at most this time.
    UntilDecided(Duration),
}

/// What to measure.
#[derive(Clone, Copy, Debug)]
pub struct Query<'a> {
    /// The groups, or `None` for all.
    pub groups: Option<&'a [String]>,
    /// The topics to return rows for. Without any, it returns all.
    pub topics: &'a [String],
    /// How long to poll.
    pub sample: Sample,
    /// How much of `__consumer_offsets` to read.
    pub depth: Depth,
    /// Whether to fetch what explains a lag, and the forecasts. That takes requests only if a group does not keep up.
    pub needs_causes: bool,
    /// The limits, services and jobs.
    pub policy: &'a Policy,
}

impl<'a> Query<'a> {
    /// Returns the query for all topics of some groups, with the default limit. A few named groups get their roles too.
    pub const fn of(groups: Option<&'a [String]>, sample: Sample) -> Query<'a> {
        let depth = match groups {
            Some(names) if names.len() <= FEW_GROUPS => Depth::Roles,
            _ => Depth::Verdicts,
        };
        Query { groups, topics: &[], sample, depth, needs_causes: false, policy: Policy::DEFAULT }
    }

    fn includes(&self, topic: &str) -> bool {
        self.topics.is_empty() || self.topics.iter().any(|name| name == topic)
    }
}

/// The measured lags, and the errors for those that could not be measured.
#[derive(Clone, Debug, Default)]
pub struct Measurement {
    /// One row per group and topic. The rows of a group are next to each other.
    pub rows: Vec<TopicLag>,
    /// The groups that could not be listed or read.
    pub shortfalls: Vec<Shortfall>,
    /// The groups that have no row, because they have neither offsets nor a subscription.
    pub without_topics: Vec<String>,
    /// The deliveries of the share groups.
    pub deliveries: TopicDeliveries,
    /// The forecast for each row that has one, the earliest first.
    pub expiring: Vec<ExpiringBacklog>,
    /// The failures that may hide a forecast.
    pub forecast_shortfalls: Vec<Shortfall>,
    /// The polls that the rows come from.
    pub cluster: ClusterSnapshot,
}

impl Measurement {
    /// Returns the rows of each group.
    pub fn by_group(&self) -> impl Iterator<Item = &[TopicLag]> {
        self.rows.chunk_by(|a, b| a.group == b.group)
    }

    /// Evaluates a group on all its topics.
    pub fn verdict(&self, group: &str) -> GroupVerdict {
        match find_group(&self.cluster.snapshot.groups, group) {
            Some(group) => verdict::evaluate(group, &self.cluster, true),
            None => GroupVerdict::unknown(group, "unknown".to_owned()),
        }
    }

    /// Returns the verdict on each row, in their order.
    pub fn row_verdicts(&self) -> Vec<GroupVerdict> {
        let mut all = Vec::with_capacity(self.rows.len());
        for rows in self.by_group() {
            let Some(group) = find_group(&self.cluster.snapshot.groups, &rows[0].group) else { continue };
            let topics = group.offsets.chunk_by(|a, b| a.topic == b.topic).map(|offsets| &offsets[0].topic);
            let verdicts = topics.zip(self.cluster.group_verdicts_by_topic(group));
            all.extend(verdicts.filter(|(topic, _)| rows.iter().any(|row| row.topic == **topic)).map(|(_, each)| each));
        }
        all
    }

    /// Returns the earliest forecast of each group.
    pub fn forecasts(&self) -> Vec<Finding> {
        retention::earliest_by_group(&self.expiring).map(ExpiringBacklog::finding).collect()
    }
}

/// Measures groups.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the cluster is unreachable. A failure of one group, coordinator or partition does not hide
/// the others.
pub fn measure<'a>(cluster: &'a Cluster, query: Query<'a>) -> BoxFuture<'a, Result<Measurement>> {
    Box::pin(async move {
        let (positions, listed) = tokio::join!(poll_positions(cluster, query.groups), async {
            // The offsets of all groups need the leaders of most topics.
            if query.groups.is_none() { cluster.metadata(Topics::All).await.map(drop) } else { Ok(()) }
        });
        let positions = positions?;
        listed?;

        let mut snapshot = ClusterSnapshot::default();
        snapshot.set_lag_policy(query.policy.clone());
        let mut run = Run::new(cluster, query, &mut snapshot);
        let positions = run.poll(positions, Vec::new()).await?;
        let first = run.into_first_offsets();

        let mut measured = rows::measurement(&positions, &first, &snapshot, &query);
        if query.needs_causes && !has_outage(&positions) {
            let (influences, brokers, forecast) = tokio::join!(
                run::fetch_influences(cluster, &positions, &snapshot),
                poll_brokers(cluster, &measured.rows),
                retention::forecast(cluster, &snapshot, |topic| query.includes(topic))
            );
            brokers.into_iter().for_each(|poll| snapshot.apply(poll));
            snapshot.history.group_details.set_influences(influences);
            measured.expiring = snapshot.take_forecast(forecast.report_to(&mut measured.forecast_shortfalls));
        }
        Ok(Measurement { cluster: snapshot, ..measured })
    })
}

/// Returns the current lag of some groups without reading the offsets topic.
///
/// # Errors
/// As [`measure`].
pub async fn current_lag(cluster: &Cluster, groups: &[String]) -> Result<Measurement> {
    measure(cluster, Query { depth: Depth::None, ..Query::of(Some(groups), Sample::Fixed(Duration::ZERO)) }).await
}

/// Polls [`Part::Groups`] and [`Part::Waiting`] of a source into a snapshot. Returns the groups that could not be listed
/// or read.
///
/// # Errors
/// As [`measure`]. The snapshot then has a failed poll.
pub fn sample<'a>(
    source: &'a ClusterSource,
    snapshot: &'a mut ClusterSnapshot,
    sample: Sample,
) -> BoxFuture<'a, Result<Vec<Shortfall>>> {
    Box::pin(async move {
        let started = now_ms();
        let result = sample_source(source, snapshot, sample).await;
        result.inspect_err(|error| snapshot.apply(Poll::new(Part::Groups, started, now_ms(), Err(error.to_string()))))
    })
}

async fn sample_source(
    source: &ClusterSource,
    snapshot: &mut ClusterSnapshot,
    sample: Sample,
) -> Result<Vec<Shortfall>> {
    let (cluster, selection) = source.selection();
    let groups = selection.groups.as_deref();
    let (positions, policy, caveats) =
        tokio::join!(poll_positions(cluster, groups), source.read_lag_policy(), Caveat::all_of(cluster));
    let positions = positions?;
    let caveats = source.with_partial_view(caveats?, &positions);

    snapshot.set_lag_policy(policy);
    let policy = snapshot.lag_policy().clone();
    let query = Query { topics: &selection.topics, policy: &policy, ..Query::of(groups, sample) };
    let positions = Run::new(cluster, query, snapshot).poll(positions, caveats).await?;

    if !has_outage(&positions) {
        let influences = run::fetch_influences(cluster, &positions, snapshot).await;
        snapshot.history.group_details.set_influences(influences);
        snapshot.remember_blocking_records();
    }
    Ok(positions.shortfalls())
}

/// Adds the forecasts of retention to the snapshot of a [`sample`]. Returns the failures that may hide one.
pub fn forecast<'a>(source: &'a ClusterSource, snapshot: &'a mut ClusterSnapshot) -> BoxFuture<'a, Vec<Shortfall>> {
    Box::pin(async move {
        let (cluster, _) = source.selection();
        let (forecast, shortfalls) = retention::forecast(cluster, snapshot, |_| true).await.into_parts();
        snapshot.take_forecast(forecast);
        shortfalls
    })
}

async fn poll_positions(cluster: &Cluster, groups: Option<&[String]>) -> Result<Positions> {
    match groups {
        Some(names) => Positions::of_named(cluster, names).await,
        None => Positions::of_all(cluster, &GroupListing::default(), Budget::RoundTrips).await,
    }
}

/// Polls the brokers and the partitions if a running group has a problem, because a broker may explain it.
async fn poll_brokers(cluster: &Cluster, rows: &[TopicLag]) -> Vec<Poll> {
    let mut verdicts = rows.iter().flat_map(|row| &row.assessments);
    if !verdicts.any(|verdict| verdict.should_run && verdict.status() != Status::Ok) {
        return Vec::new();
    }

    let source = ClusterSource::for_single_run(cluster);
    let limit = cluster.extend_for_latency(BROKERS_TIMEOUT);
    let poll = |part| timeout(limit, polling::poll(&source, part));
    let (brokers, partitions) = tokio::join!(poll(Part::Brokers), poll(Part::Partitions));
    brokers.into_iter().chain(partitions).collect()
}

/// During an outage, a quick partial result matters more than the causes.
fn has_outage(positions: &Positions) -> bool {
    positions.shortfalls().iter().any(|shortfall| shortfall.kind() == ErrorKind::Unreachable)
}
