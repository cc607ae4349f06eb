//! Fills a [`Snapshot`] from one sample of a cluster.

mod groups;
mod influences;
mod reassignments;
mod retention;
mod storage_notices;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;

pub use self::groups::GroupEvidence;
pub use self::influences::{Suspect, fetch_influences};
use self::reassignments::inspect_plans;
pub use self::storage_notices::fetch_notices;
use self::storage_notices::notices_after_checks;

use crate::declarations::PolicyConfig;
use crate::diagnosis::{self, Context, Memory};
use crate::group_lag::{Reach, RecordLimits};
use crate::notices::Notices;
use crate::probe::Probing;
use crate::snapshot::{ConnectFacts, GroupFacts, NodeFacts, Snapshot, TierFacts, Unchecked};
use crate::survey::{LatencyLimit, Survey};
use crate::{Evaluation, Finding, GroupVerdict, Report, connectors, group};
use logbus_client::{BoxFuture, Cluster};
use logbus_connect::{ConnectClusters, ConnectError};
use logbus_lag::Policy;
use logbus_model::TimestampMs;
use logbus_ops::Result;
use logbus_ops::health::{self, Facts, Inspection, Limits, Sampling, Scope};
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
    /// The groups get no verdicts, but their lags are measured.
    Skip,
    /// Only the cluster is checked, and no group is listed or described.
    Exclude,
}

/// The options of [`inspect`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The sampling of the checks.
    pub sampling: Sampling,
    /// The thresholds.
    pub limits: Limits,
    /// The origin of the threshold for the request latency.
    pub latency_limit: LatencyLimit,
    /// The lags that the limits in records apply to.
    pub lag_reach: Reach,
    /// What the profile or the daemon's file says about groups. The cluster's declarations are added to it.
    pub policy: PolicyConfig,
    /// The source of the verdicts on the groups.
    pub groups: Groups,
    /// Whether a test record is written through each broker.
    pub probing: Probing,
}

impl Default for Options {
    fn default() -> Options {
        let sampling = Sampling { sample: Duration::from_millis(500), network: None };
        let lag_reach = Reach::Default;
        Options {
            sampling,
            limits: Limits::default(),
            latency_limit: LatencyLimit::Default,
            lag_reach,
            policy: PolicyConfig::default(),
            groups: Groups::Measure,
            probing: Probing::Off,
        }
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
pub fn take_survey<'a>(
    cluster: &'a Cluster,
    options: &'a Options,
    memory: &'a mut Memory,
) -> BoxFuture<'a, Result<Survey>> {
    Box::pin(async move {
        let inspection = Box::pin(health::inspect(cluster, options.sampling, Scope::All)).await?;
        let (survey, _) = Box::pin(complete_survey(cluster, &inspection, options, memory)).await;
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
        let scope = match options.groups {
            Groups::Measure | Groups::Skip => Scope::All,
            Groups::Exclude => Scope::ClusterOnly,
        };
        let mut connect_errors = Vec::new();
        let (inspection, connect) = tokio::join!(Box::pin(inspect_with_policy(cluster, options, scope)), async {
            Some(sample_connectors(connect?, &mut connect_errors).await)
        });
        let (inspection, mut policy) = inspection?;
        if let Some(connect) = &connect {
            policy.set_paused(connect.paused_groups.clone());
        }

        let mut memory = Memory::default();
        let ((survey, notices), (groups, forecasts), tiers) = tokio::join!(
            Box::pin(complete_survey(cluster, &inspection, options, &mut memory)),
            Box::pin(sample_groups(cluster, &inspection, options, &policy)),
            Box::pin(sample_tiers(cluster, inspection.facts.evidence.is_complete()))
        );
        let nodes = NodeFacts::of_inspection(&inspection);
        let facts = inspection.facts;

        let snapshot = Snapshot {
            now_ms: TimestampMs::now().0,
            limits: options.limits,
            lag_reach: options.lag_reach,
            policy,
            nodes,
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

        let advises_unclean_election = snapshot.survey.as_ref().is_some_and(|survey| survey.advises_unclean_election);
        let groups = if snapshot.groups.unchecked.is_none() { snapshot.groups.verdicts } else { Vec::new() };
        Report { findings, checks, groups, facts, connect_errors, advises_unclean_election }
    }
}

/// Inspects the cluster, and reads the groups' declarations meanwhile.
async fn inspect_with_policy(cluster: &Cluster, options: &Options, scope: Scope) -> Result<(Inspection, Policy)> {
    let inspecting = Box::pin(health::inspect(cluster, options.sampling, scope));
    if matches!(options.groups, Groups::Exclude) {
        return Ok((inspecting.await?, Policy::default()));
    }

    let (inspection, policy) = options.policy.load_beside(cluster, inspecting).await;
    let inspection = inspection?;

    let policy = match policy {
        Some(policy) => policy,
        None if inspection.facts.evidence.is_complete() => options.policy.load(cluster).await.policy,
        None => options.policy.unread("nodes do not respond"),
    };
    Ok((inspection, policy))
}

/// Fetches the brokers' notices and the reassignment plans, runs the diagnosis, and applies the rules of a survey.
async fn complete_survey(
    cluster: &Cluster,
    inspection: &Inspection,
    options: &Options,
    memory: &mut Memory,
) -> (Survey, Notices) {
    let facts = &inspection.facts;
    let (fetched, of_plans, diagnosis) = tokio::join!(
        notices_after_checks(cluster, facts),
        inspect_plans(cluster, facts),
        diagnosis::diagnose(Context { cluster, inspection, options }, memory)
    );

    let mut survey =
        Survey::of_inspection(inspection, fetched.has_logbus_broker, &options.limits, options.latency_limit);
    survey.add(of_plans, facts);
    survey.add_diagnosis(diagnosis);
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
async fn sample_groups(
    cluster: &Cluster,
    inspection: &Inspection,
    options: &Options,
    policy: &Policy,
) -> (GroupFacts, Vec<Finding>) {
    let facts = &inspection.facts;
    let Options { limits, lag_reach, .. } = options;
    let unchecked = |why: Unchecked, verdicts: Vec<GroupVerdict>| {
        (GroupFacts { verdicts, unchecked: Some(why), ..GroupFacts::default() }, Vec::new())
    };

    match options.groups {
        Groups::Measure => {}
        Groups::Skip => return unchecked(Unchecked::NotRequested("not checked"), Vec::new()),
        Groups::Exclude => return unchecked(Unchecked::Excluded, Vec::new()),
    }
    // The requests would wait for the nodes that do not respond.
    if !facts.evidence.is_complete() {
        return unchecked(Unchecked::Failed("not checked while nodes do not respond".to_owned()), Vec::new());
    }
    if let Some(reason) = policy.read_error() {
        return unchecked(Unchecked::Failed(reason.to_owned()), Vec::new());
    }
    if options.sampling.sample.is_zero() {
        let in_records = RecordLimits { limits, reach: *lag_reach, policy };
        let notable = facts.lags.iter().flatten().filter(|lag| in_records.is_notable(lag));
        let names = Vec::from_iter(BTreeSet::from_iter(notable.map(|lag| lag.group.clone())));
        let query = Query { policy, ..Query::of(Some(&names), lag::Sample::Fixed(Duration::ZERO)) };
        let measured = if names.is_empty() { Ok(Measurement::default()) } else { lag::measure(cluster, query).await };
        return match measured {
            Ok(measured) => {
                let evidence = Box::pin(GroupEvidence::fetch(cluster, &measured, policy)).await;
                unchecked(Unchecked::NotRequested("requires --sample"), verdicts(&measured, &evidence, policy))
            }
            Err(error) => unchecked(Unchecked::Failed(error.to_string()), Vec::new()),
        };
    }

    let query = Query { policy, ..Query::of(None, lag::Sample::UntilDecided(GROUP_SAMPLE)) };
    let measured = match lag::measure(cluster, query).await {
        Ok(measured) => measured,
        Err(error) => return unchecked(Unchecked::Failed(error.to_string()), Vec::new()),
    };
    let is_complete = measured.shortfalls.is_empty() && inspection.lag_coverage.is_complete();
    let error = measured.shortfalls.first().map(|shortfall| shortfall.fact.clone());
    let evidence = Box::pin(GroupEvidence::fetch(cluster, &measured, policy)).await;
    let verdicts = verdicts(&measured, &evidence, policy);
    let mut groups = GroupFacts { verdicts, is_complete, error, ..GroupFacts::default() };
    if is_complete {
        let evaluated = groups.verdicts.iter().map(|group| (&*group.group, !group.topics.is_empty()));
        let without_topics = measured.without_topics.iter().map(|id| (&**id, false));
        let all = evaluated.chain(without_topics);
        groups.absent_services = group::absent_services(all, policy);

        let empty = measured.without_topics.iter().map(|id| evidence.verdict(id, &[], policy));
        groups.verdicts.extend(empty.filter(GroupVerdict::is_unanswered));
    }

    if let Some(shortfall) = evidence.shortfalls.first() {
        groups.is_complete = false;
        groups.error.get_or_insert_with(|| shortfall.fact.clone());
    }
    (groups, evidence.forecasts())
}

fn verdicts(measured: &Measurement, evidence: &GroupEvidence, policy: &Policy) -> Vec<GroupVerdict> {
    measured.by_group().map(|rows| evidence.verdict(&rows[0].group, rows, policy)).collect()
}
