//! Fills a [`Snapshot`] from one sample of a cluster.

mod reassignments;
mod retention;
mod storage_notices;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

use self::reassignments::inspect_plans;
pub use self::retention::expiring_backlogs;
pub use self::storage_notices::fetch_notices;
use self::storage_notices::notices_after_checks;

use crate::forecasts::ExpiringBacklog;
use crate::group_lag::{Reach, RecordLimits};
use crate::notices::Notices;
use crate::snapshot::{ConnectFacts, GroupFacts, NodeFacts, Snapshot, TierFacts};
use crate::survey::Survey;
use crate::{Evaluation, Finding, GroupVerdict, Report, Unknown, connectors, group};
use logbus_client::{BoxFuture, Cluster};
use logbus_connect::{ConnectClusters, ConnectError};
use logbus_lag::Policy;
use logbus_model::TimestampMs;
use logbus_ops::Result;
use logbus_ops::health::{self, Facts, Inspection, Level, Limits, Sampling};
use logbus_ops::lag::{self, Measurement, Query};
use logbus_ops::tiering::{METADATA_TOPIC, Poller};

/// The longest sample of a group whose history is inconclusive. It is slightly longer than the default auto-commit
/// interval of 5 s, so that every active consumer commits once.
pub const GROUP_SAMPLE: Duration = Duration::from_secs(6);

/// Where the verdicts on the groups come from.
#[derive(Clone, Debug)]
pub enum Groups {
    /// A measurement, which can take up to [`GROUP_SAMPLE`].
    Measure,
    /// The groups are not evaluated.
    Skip,
}

/// The options of [`inspect`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The sampling of the checks.
    pub sampling: Sampling,
    /// The thresholds.
    pub limits: Limits,
    /// The lags that the limits in records apply to.
    pub lag_reach: Reach,
    /// The groups to ignore, the services and jobs, and the limits in time.
    pub policy: Policy,
    /// The source of the verdicts on the groups.
    pub groups: Groups,
}

impl Default for Options {
    fn default() -> Options {
        let sampling = Sampling { sample: Duration::from_millis(500), network: None };
        let lag_reach = Reach::Default;
        Options { sampling, limits: Limits::default(), lag_reach, policy: Policy::default(), groups: Groups::Measure }
    }
}

/// Returns a cluster's findings, and what could not be checked.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the cluster is unreachable.
pub async fn inspect(cluster: &Cluster, connect: Option<&ConnectClusters>, options: &Options) -> Result<Report> {
    Ok(Box::pin(Sample::take(cluster, connect, options)).await?.report())
}

/// Measures only the costly facts, for a poller.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the cluster is unreachable.
pub fn take_survey(cluster: &Cluster, sampling: Sampling) -> BoxFuture<'_, Result<Survey>> {
    Box::pin(async move {
        let inspection = Box::pin(health::inspect(cluster, sampling)).await?;
        let (survey, _) = Box::pin(complete_survey(cluster, &inspection, &Limits::default())).await;
        Ok(survey)
    })
}

/// One sample of a cluster.
#[derive(Debug)]
pub struct Sample {
    /// The input of the evaluation. A caller that also polls can fill in what needs history.
    pub snapshot: Snapshot,
    facts: Facts,
    connect_errors: Vec<ConnectError>,
}

impl Sample {
    /// Samples a cluster.
    ///
    /// # Errors
    /// [`logbus_ops::OpsError`] if the cluster is unreachable.
    pub async fn take(cluster: &Cluster, connect: Option<&ConnectClusters>, options: &Options) -> Result<Sample> {
        let inspection = Box::pin(health::inspect(cluster, options.sampling)).await?;
        let ((survey, notices), (groups, forecasts), tiers) = tokio::join!(
            Box::pin(complete_survey(cluster, &inspection, &options.limits)),
            Box::pin(sample_groups(cluster, &inspection, options)),
            Box::pin(sample_tiers(cluster, inspection.facts.evidence.is_complete()))
        );
        let Inspection { facts, unregistered, .. } = inspection;
        let mut connect_errors = Vec::new();
        let connect = match connect {
            Some(clusters) => Some(sample_connectors(clusters, &mut connect_errors).await),
            None => None,
        };

        let snapshot = Snapshot {
            now_ms: TimestampMs::now().0,
            limits: options.limits,
            lag_reach: options.lag_reach,
            policy: options.policy.clone(),
            nodes: NodeFacts::of(&facts, &unregistered),
            groups,
            notices,
            tiers,
            connect,
            forecasts,
            rewinds: Vec::new(),
            survey: Some(Arc::new(survey)),
        };
        Ok(Sample { snapshot, facts, connect_errors })
    }

    /// Evaluates the sample.
    pub fn report(self) -> Report {
        let Sample { snapshot, facts, connect_errors } = self;
        let Evaluation { findings, checks } = snapshot.evaluate();

        let unknown = checks.iter().filter(|check| check.level == Level::Unknown);
        let unknown = unknown.map(|check| Unknown { check: check.id, reason: check.detail.clone() }).collect();
        let advises_unclean_election = snapshot.survey.as_ref().is_some_and(|survey| survey.advises_unclean_election);
        let groups = if snapshot.groups.unchecked.is_none() { snapshot.groups.verdicts } else { Vec::new() };
        let doubts = groups.iter().filter_map(GroupVerdict::doubt).chain(snapshot.groups.service_doubts).collect();
        Report { findings, unknown, checks, groups, doubts, facts, connect_errors, advises_unclean_election }
    }
}

/// Fetches the brokers' notices and the reassignment plans, and applies the rules of a survey.
async fn complete_survey(cluster: &Cluster, inspection: &Inspection, limits: &Limits) -> (Survey, Notices) {
    let facts = &inspection.facts;
    let (fetched, of_plans) = tokio::join!(notices_after_checks(cluster, facts), inspect_plans(cluster, facts));

    let mut survey = Survey::of_inspection(inspection, fetched.has_logbus_broker, limits);
    survey.add(of_plans, facts);
    (survey, fetched.notices)
}

async fn sample_connectors(clusters: &ConnectClusters, errors: &mut Vec<ConnectError>) -> ConnectFacts {
    let results = join_all(clusters.clients().iter().map(|client| client.connectors())).await;

    let mut all = Vec::new();
    let mut outages = Vec::new();
    for (client, result) in clusters.clients().iter().zip(&results) {
        match result {
            Ok(connectors) => all.extend(connectors.iter().map(|each| each.in_cluster(client.cluster()))),
            Err(error) => {
                outages.push(connectors::health::Outage::of(client, error));
                errors.push(error.clone());
            }
        }
    }
    ConnectFacts::new(all, outages)
}

async fn sample_tiers(cluster: &Cluster, all_nodes_respond: bool) -> TierFacts {
    // The survey has just listed the topics.
    let has_metadata_topic = cluster.leader(METADATA_TOPIC, 0).is_some();
    let unknown = |reason: String| TierFacts { is_in_use: has_metadata_topic, last: None, unknown: Some(reason) };
    if !all_nodes_respond {
        return unknown("not checked while nodes do not respond".to_owned());
    }

    match Poller::default().survey(cluster, None).await {
        Ok(tiers) => {
            let is_in_use = has_metadata_topic || !tiers.topics.is_empty();
            TierFacts { is_in_use, last: Some(Arc::new(tiers)), unknown: None }
        }
        Err(error) => unknown(error.to_string()),
    }
}

/// Returns the state of the groups, and the forecasts about them.
async fn sample_groups(cluster: &Cluster, inspection: &Inspection, options: &Options) -> (GroupFacts, Vec<Finding>) {
    let facts = &inspection.facts;
    let Options { limits, lag_reach, policy, .. } = options;
    let unchecked = |why: &str, verdicts: Vec<GroupVerdict>| {
        (GroupFacts { verdicts, unchecked: Some(why.to_owned()), ..GroupFacts::default() }, Vec::new())
    };

    if matches!(options.groups, Groups::Skip) {
        return unchecked("not checked", Vec::new());
    }
    // The requests would wait for the nodes that do not respond.
    if !facts.evidence.is_complete() {
        return unchecked("not checked while nodes do not respond", Vec::new());
    }
    if options.sampling.sample.is_zero() {
        let in_records = RecordLimits { limits, reach: *lag_reach, policy };
        let notable = facts.lags.iter().flatten().filter(|lag| in_records.is_notable(lag));
        let names = Vec::from_iter(BTreeSet::from_iter(notable.map(|lag| lag.group.clone())));
        let query = Query { policy, ..Query::of(Some(&names), lag::Sample::Fixed(Duration::ZERO)) };
        let measured = if names.is_empty() { None } else { lag::measure(cluster, query).await.ok() };
        return unchecked("requires --sample", verdicts(&measured.unwrap_or_default(), policy));
    }

    let query = Query { policy, ..Query::of(None, lag::Sample::UntilDecided(GROUP_SAMPLE)) };
    let measured = match lag::measure(cluster, query).await {
        Ok(measured) => measured,
        Err(error) => return unchecked(&error.to_string(), Vec::new()),
    };
    let is_complete = measured.failures.is_empty() && inspection.lag_coverage.is_complete();
    let mut groups = GroupFacts { verdicts: verdicts(&measured, policy), is_complete, ..GroupFacts::default() };
    if is_complete {
        let evaluated = groups.verdicts.iter().map(|group| (&*group.group, !group.topics.is_empty()));
        let without_topics = measured.without_topics.iter().map(|id| (&**id, false));
        let all = evaluated.chain(without_topics);
        groups.absent_services = group::absent_services(all.clone(), policy);
        groups.service_doubts = group::service_doubts(all, policy);
    }
    (groups, forecasts(cluster, &measured, policy).await)
}

fn verdicts(measured: &Measurement, policy: &Policy) -> Vec<GroupVerdict> {
    measured.by_group().map(|rows| GroupVerdict::of_rows(&rows[0].group, rows, policy)).collect()
}

/// Returns the earliest forecast of each group.
async fn forecasts(cluster: &Cluster, measured: &Measurement, policy: &Policy) -> Vec<Finding> {
    let backlogs = expiring_backlogs(cluster, measured).await;
    let mut seen = BTreeSet::new();
    let earliest = backlogs.iter().filter(|backlog| !policy.ignores(&backlog.group) && seen.insert(&backlog.group));
    earliest.map(ExpiringBacklog::finding).collect()
}
