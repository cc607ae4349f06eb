//! A single run of the pollers, for `health`, `wait`, the runbooks and REST. It evaluates the same snapshot as `top` and
//! the daemon, and polls only until the rules have decided.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use crate::inventory::survey::SurveyPoll;
use crate::parts::Part;
use crate::poller::{Source as _, now_ms};
use crate::{ClusterSnapshot, ClusterSource, lag, polling};
use logbus_client::{BoxFuture, Cluster};
use logbus_connect::{ConnectClusters, ConnectError};
use logbus_findings::collect::{Collected, Memory, collect};
use logbus_findings::declarations::PolicyConfig;
use logbus_findings::probe::Probing;
use logbus_findings::snapshot::Unchecked;
use logbus_findings::{Evaluation, GroupVerdict, Thresholds};
use logbus_ops::Result;
use logbus_ops::evidence::Evidence;
use logbus_ops::health::{self, Sampling};
use logbus_ops::tiering::{Poller, Tiers, discover};

/// The time for which a poll stays fresh beyond the sample. A run polls most parts only once.
const FRESH_FOR: Duration = Duration::from_secs(600);
/// The time for finding the groups that an outage stalls. Their requests may wait for the nodes that do not respond.
const OUTAGE_TIMEOUT: Duration = Duration::from_secs(2);
const OUTAGE: &str = "not checked while nodes do not respond";

/// What to diagnose, and how.
#[derive(Clone, Debug)]
pub struct Request {
    /// The thresholds.
    pub thresholds: Thresholds,
    /// How long to sample ISRs, latency and traffic. Zero skips the checks that need time, with the groups' verdicts.
    pub sample: Duration,
    /// What the profile or the daemon's file says about groups. The cluster's declarations are added to it.
    pub policy: PolicyConfig,
    /// Whether no group is listed or described.
    pub is_cluster_only: bool,
    /// The groups to poll, or `None` for all.
    pub groups: Option<Vec<String>>,
    /// The topics whose offsets count. Without any, all do.
    pub topics: Vec<String>,
    /// Whether a test record is written through each broker.
    pub probing: Probing,
    /// Kafka Connect, if its connectors are checked.
    pub connect: Option<ConnectClusters>,
}

impl Default for Request {
    fn default() -> Request {
        Request {
            thresholds: Thresholds::default(),
            sample: Duration::from_millis(500),
            policy: PolicyConfig::default(),
            is_cluster_only: false,
            groups: None,
            topics: Vec::new(),
            probing: Probing::Off,
            connect: None,
        }
    }
}

/// The result of a diagnosis.
#[derive(Debug)]
pub struct Report {
    /// The findings, the checks and what is unknown.
    pub evaluation: Evaluation,
    /// The verdicts on the groups, if they were checked.
    pub groups: Vec<GroupVerdict>,
    /// All that was polled.
    pub cluster: ClusterSnapshot,
    /// The nodes that did not respond.
    pub evidence: Evidence,
    /// The error of each Connect cluster that did not return its connectors.
    pub connect_errors: Vec<ConnectError>,
}

/// What a single run has left out, or could not get.
#[derive(Clone, Debug, Default)]
pub(crate) struct SingleRun {
    /// The reason why the groups have no verdicts.
    pub(crate) unchecked_groups: Option<Unchecked>,
    /// The first error that has left their offsets incomplete.
    pub(crate) groups_error: Option<String>,
    /// Whether only some groups or topics were requested, or none.
    pub(crate) has_chosen_groups: bool,
    /// Whether the groups are those of a poller.
    pub(crate) has_polled_groups: bool,
    pub(crate) tiers_error: Option<String>,
}

/// Diagnoses a cluster.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the cluster is unreachable.
pub fn diagnose<'a>(cluster: &'a Cluster, request: &'a Request) -> BoxFuture<'a, Result<Report>> {
    diagnose_from(cluster, request, ClusterSnapshot::default())
}

/// Diagnoses a cluster, and continues the history of a snapshot. If a poller keeps its groups current, they are not
/// polled again: it has watched them for longer than a sample would.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the cluster is unreachable.
pub fn diagnose_from<'a>(
    cluster: &'a Cluster,
    request: &'a Request,
    mut snapshot: ClusterSnapshot,
) -> BoxFuture<'a, Result<Report>> {
    Box::pin(async move {
        let (evidence, connect_errors) = run(&source(cluster, request), request, &mut snapshot).await?;

        let input = crate::findings::snapshot(&snapshot, snapshot.group_verdicts().collect());
        let evaluation = input.evaluate();
        let groups = if input.groups.unchecked.is_none() { input.groups.verdicts } else { Vec::new() };
        Ok(Report { evaluation, groups, cluster: snapshot, evidence, connect_errors })
    })
}

pub(crate) fn source(cluster: &Cluster, request: &Request) -> ClusterSource {
    let source = ClusterSource::for_single_run(cluster).with_lag_policy(request.policy.clone());
    let source = source.with_topics(request.topics.clone());
    match &request.groups {
        Some(names) => source.with_groups(names.clone()),
        None => source,
    }
}

/// Polls all that the rules need, and applies it. Returns the nodes and the Connect clusters that did not respond.
pub(crate) async fn run(
    source: &ClusterSource,
    request: &Request,
    snapshot: &mut ClusterSnapshot,
) -> Result<(Evidence, Vec<ConnectError>)> {
    let is_current = |part| snapshot.is_fresh(part) && snapshot.seen.failing(part).is_none();
    let has_polled_groups =
        snapshot.history.single_run.is_none() && is_current(Part::Groups) && is_current(Part::Waiting);
    snapshot.history.single_run = Some(SingleRun { has_polled_groups, ..SingleRun::default() });
    snapshot.interval = request.sample + FRESH_FOR;
    snapshot.set_thresholds(request.thresholds);

    // The groups come later, because their large responses would delay those whose latency is measured.
    let client = source.client();
    let inspecting = async {
        let baseline = source.poll_cluster(snapshot).await?;
        let sampling = Sampling { sample: request.sample, network: request.thresholds.network };
        Box::pin(health::inspect(client, baseline, sampling)).await
    };
    let connect = request.connect.as_ref().map_or(&[][..], ConnectClusters::clients);
    let (inspection, connectors) = tokio::join!(Box::pin(inspecting), join_all(connect.iter().map(|c| c.connectors())));
    let inspection = inspection?;
    let evidence = inspection.facts.evidence.clone();

    let mut connect_errors = Vec::new();
    for (client, result) in connect.iter().zip(connectors) {
        connect_errors.extend(result.as_ref().err().cloned());
        snapshot.take_connectors(client.cluster(), result.map_err(|error| error.to_string()), now_ms());
    }

    let collecting = async {
        let limits = &request.thresholds.limits;
        let collected = Box::pin(collect(client, inspection, &request.probing, limits, &mut Memory::default())).await;
        let tiers = Box::pin(poll_tiers(client, &collected)).await;
        (collected, tiers)
    };
    let ((collected, tiers), notices, run) = tokio::join!(
        Box::pin(collecting),
        source.notices(),
        Box::pin(async {
            if has_polled_groups {
                return SingleRun { has_polled_groups, ..SingleRun::default() };
            }
            poll_groups(source, request, &evidence, snapshot).await
        }),
    );

    snapshot.now = snapshot.now.max(now_ms());
    snapshot.take_notices(notices);
    snapshot.history.single_run = Some(SingleRun { tiers_error: tiers.as_ref().err().cloned(), ..run });
    snapshot.history.tiers = tiers.ok().map(Arc::new);
    snapshot.take_survey(SurveyPoll { expires_ms: i64::MAX, collected: Ok(Arc::new(collected)) });
    Ok((evidence, connect_errors))
}

async fn poll_tiers(client: &Cluster, collected: &Collected) -> Result<Tiers, String> {
    if !collected.inspection.facts.evidence.is_complete() {
        return Err(OUTAGE.to_owned());
    }

    let found = discover(client, &collected.possibly_tiered_topics()).await.map_err(|error| error.to_string())?;
    Poller::default().poll(client, &found).await.map_err(|error| error.to_string())
}

/// Polls the groups until they have their verdicts. Returns what is left out.
async fn poll_groups(
    source: &ClusterSource,
    request: &Request,
    evidence: &Evidence,
    snapshot: &mut ClusterSnapshot,
) -> SingleRun {
    let has_chosen_groups = request.is_cluster_only || request.groups.is_some() || !request.topics.is_empty();
    let run = SingleRun { has_chosen_groups, ..SingleRun::default() };
    let failed = |why: String| SingleRun {
        unchecked_groups: Some(Unchecked::Failed(why.clone())),
        groups_error: Some(why),
        ..run.clone()
    };

    if request.is_cluster_only {
        return SingleRun { unchecked_groups: Some(Unchecked::Excluded), ..run };
    }
    if request.groups.as_ref().is_some_and(Vec::is_empty) {
        return run;
    }
    if !evidence.is_complete() {
        let limit = source.client().extend_for_latency(OUTAGE_TIMEOUT);
        if let Ok(polled) = timeout(limit, polling::poll(source, Part::Groups)).await {
            snapshot.apply(polled);
        }
        return failed(OUTAGE.to_owned());
    }

    let (sample, unchecked_groups) = if request.sample.is_zero() {
        (lag::Sample::Fixed(Duration::ZERO), Some(Unchecked::NotRequested("requires --sample")))
    } else {
        (lag::Sample::UntilDecided(lag::MAX_SAMPLE), None)
    };
    let mut shortfalls = match lag::sample(source, snapshot, sample).await {
        Ok(shortfalls) => shortfalls,
        Err(error) => return failed(error.to_string()),
    };

    if unchecked_groups.is_none() {
        shortfalls.extend(lag::forecast(source, snapshot).await);
    }
    SingleRun { unchecked_groups, groups_error: shortfalls.into_iter().next().map(|first| first.fact), ..run }
}
