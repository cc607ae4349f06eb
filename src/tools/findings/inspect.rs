//! Samples a cluster once and applies the rules.

mod reassignments;
mod retention;
mod storage_notices;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

pub use self::reassignments::reassignment_checks;
pub use self::retention::expiring_backlogs;
pub use self::storage_notices::{FetchedNotices, fetch_notices, notices_after_checks};

use crate::cluster::{self, DownBroker, Storage, UnhealthyPartition};
use crate::forecasts::ExpiringBacklog;
use crate::group_lag::{self, Reach, RecordLimits};
use crate::{Finding, GroupVerdict, Kind, Outage, Report, Unknown};
use crate::{connectors, group, notices, remote_metadata, sampled, uploads};
use logbus_client::{At, Cluster};
use logbus_connect::ConnectClusters;
use logbus_lag::Policy;
use logbus_model::{SortRows as _, TimestampMs};
use logbus_ops::Result;
use logbus_ops::causes::Cause;
use logbus_ops::evidence::{Evidence, Missing};
use logbus_ops::health::{self, Check, CheckId, Inspection, Level, Limits, Sampling};
use logbus_ops::lag::{self, Measurement, Query, Sample};
use logbus_ops::tiering::{METADATA_TOPIC, Poller};
use logbus_ops::wait;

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
    /// A poller, which has watched them for longer than a measurement would.
    Polled {
        /// The verdicts.
        verdicts: Vec<GroupVerdict>,
        /// The forecasts of records that will expire unread.
        forecasts: Vec<Finding>,
    },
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
    let inspection = Box::pin(health::inspect(cluster, options.sampling, &options.limits)).await?;
    let mut findings = of_cluster(&inspection, &options.limits);
    let GroupReport { groups, checks: of_groups, findings: about_groups } =
        Box::pin(evaluate_groups(cluster, &inspection, options)).await;
    let Inspection { facts, mut checks, unprotected, .. } = inspection;
    checks.extend(of_groups);
    let (fetched, of_plans) = tokio::join!(notices_after_checks(cluster, &facts), reassignment_checks(cluster, &facts));
    checks.extend(of_plans);
    checks.extend(unprotected.check(fetched.has_logbus_broker));
    checks.extend(notices::checks(&fetched.notices));
    findings.extend(notices::evaluate(&fetched.notices));
    checks.extend(Box::pin(check_tiers(cluster, facts.evidence.is_complete(), &mut findings)).await);
    let mut connect_errors = Vec::new();
    if let Some(clusters) = connect {
        let mut all = Vec::new();
        let mut outages = Vec::new();
        let results = join_all(clusters.clients().iter().map(|client| client.connectors())).await;
        for (client, result) in clusters.clients().iter().zip(&results) {
            match result {
                Ok(connectors) => all.extend(connectors.iter().map(|each| each.in_cluster(client.cluster()))),
                Err(error) => {
                    outages.push(crate::connectors::health::Outage::of(client, error));
                    connect_errors.push(error.clone());
                }
            }
        }
        findings.extend(all.iter().copied().filter_map(connectors::finding));
        checks.push(crate::connectors::health::check(all, &outages));
    }
    checks.sort_rows_by_key(|check| check.level);
    findings.extend(about_groups);
    let findings = sampled::merge(findings, &sampled::evaluate(&facts, &checks, &options.limits));
    let unknown = checks.iter().filter(|check| check.level == Level::Unknown);
    let unknown = unknown.filter_map(|c| Some(Unknown { check: c.id()?, reason: c.detail.clone() })).collect();
    Ok(Report { findings, unknown, checks, groups, facts, connect_errors })
}

/// Repeats the default checks of `logbus health`, for a caller that waits until they pass.
#[derive(Debug, Default)]
pub struct HealthPoller {
    /// The groups that were healthy when last decided. Groups that commit rarely are seldom all decided at once.
    healthy_groups: BTreeSet<String>,
}

impl HealthPoller {
    /// Runs the checks once. The inner error says why the cluster is not known to be healthy.
    ///
    /// # Errors
    /// [`logbus_ops::OpsError`] if the cluster is unreachable, or ACLs hide a part of it.
    pub async fn poll(&mut self, cluster: &Cluster, policy: &Policy) -> Result<Result<(), String>> {
        // This is quicker, and does not wait for nodes that are down.
        let missing = Evidence::gather(cluster).await?.missing;
        if !missing.is_empty() {
            return Ok(wait::summarize(missing.iter().map(ToString::to_string).collect()));
        }
        let options = Options { policy: policy.clone(), ..Options::default() };
        let report = Box::pin(inspect(cluster, None, &options)).await?;
        let mut reasons = wait::failures(&report.checks)?;
        let unknown = report.unknown_about(CheckId::LostRecords);
        reasons.extend(unknown.map(|unknown| format!("it is unknown whether records were lost: {}", unknown.reason)));
        for group in &report.groups {
            match group.level() {
                Level::Ok => _ = self.healthy_groups.insert(group.group.clone()),
                Level::Warn | Level::Fail => _ = self.healthy_groups.remove(&group.group),
                Level::Unknown => {}
            }
        }
        let undecided = report.undecided_groups().filter(|group| !self.healthy_groups.contains(&group.group));
        reasons.extend(undecided.map(GroupVerdict::sentence));
        Ok(wait::summarize(reasons))
    }
}

/// Returns the checks of the tiered topics and adds their findings, if the cluster uses tiered storage.
async fn check_tiers(cluster: &Cluster, all_nodes_respond: bool, findings: &mut Vec<Finding>) -> Vec<Check> {
    // The checks have just listed the topics.
    let has_metadata_topic = cluster.leader(METADATA_TOPIC, 0).is_some();
    let unknown = |reason: &str| Vec::from_iter(has_metadata_topic.then(|| Check::unknown(CheckId::Uploads, reason)));
    if !all_nodes_respond {
        return unknown("not checked while nodes do not respond");
    }
    match Poller::default().survey(cluster, None).await {
        Ok(tiers) => {
            findings.extend(uploads::evaluate(&tiers, TimestampMs::now().0));
            findings.extend(remote_metadata::evaluate(&tiers));
            let of_uploads = (has_metadata_topic || !tiers.topics.is_empty()).then(|| uploads::check(&tiers));
            of_uploads.into_iter().chain(remote_metadata::check(&tiers)).collect()
        }
        Err(error) => unknown(&error.to_string()),
    }
}

/// The verdicts on the groups, and what follows from them.
struct GroupReport {
    groups: Vec<GroupVerdict>,
    checks: Vec<Check>,
    findings: Vec<Finding>,
}

async fn evaluate_groups(cluster: &Cluster, inspection: &Inspection, options: &Options) -> GroupReport {
    let Options { limits, lag_reach: reach, policy, .. } = options;
    let in_records = RecordLimits { limits, reach: *reach, policy };
    let report = |groups: Vec<GroupVerdict>, without_topics: &[String], is_complete: bool, forecasts: Vec<Finding>| {
        let (lag_check, high_lags) = in_records.evaluate(inspection, &groups);
        let is_complete = is_complete && inspection.lag_coverage.is_complete();
        let mut checks = Vec::from_iter([lag_check].into_iter().chain(group_lag::checks(&groups, is_complete)));
        let mut findings = Vec::from_iter(groups.iter().flat_map(|group| group.findings.clone()));
        // Only the first findings fit on the page.
        findings.sort_rows_by_key(|finding| finding.id.kind != Kind::UnreadDeleted);
        findings.extend(high_lags.into_iter().chain(forecasts));
        if is_complete {
            let all = groups.iter().map(|group| (&*group.group, !group.topics.is_empty()));
            let absent = group::absent_services(all.chain(without_topics.iter().map(|id| (&**id, false))), policy);
            checks.iter_mut().for_each(|check| group::warn_of(check, &absent));
            findings.extend(absent);
        }
        GroupReport { groups, checks, findings }
    };
    let unchecked = |why: &str, groups: &[GroupVerdict]| {
        let (lag_check, findings) = in_records.evaluate(inspection, groups);
        GroupReport { groups: Vec::new(), checks: vec![lag_check, Check::unknown(CheckId::Groups, why)], findings }
    };
    match &options.groups {
        Groups::Polled { verdicts, forecasts } => report(verdicts.clone(), &[], true, forecasts.clone()),
        Groups::Skip => unchecked("not checked", &[]),
        // The requests would wait for the nodes that do not respond.
        Groups::Measure if !inspection.facts.evidence.is_complete() => {
            unchecked("not checked while nodes do not respond", &[])
        }
        Groups::Measure if options.sampling.sample.is_zero() => {
            let notable = inspection.facts.lags.iter().flatten().filter(|lag| in_records.is_notable(lag));
            let names = Vec::from_iter(BTreeSet::from_iter(notable.map(|lag| lag.group.clone())));
            let query = Query { policy, ..Query::of(Some(&names), Sample::Fixed(Duration::ZERO)) };
            let measured = if names.is_empty() { None } else { lag::measure(cluster, query).await.ok() };
            unchecked("requires --sample", &verdicts(&measured.unwrap_or_default(), policy))
        }
        Groups::Measure => {
            match lag::measure(cluster, Query { policy, ..Query::of(None, Sample::UntilDecided(GROUP_SAMPLE)) }).await {
                Ok(measured) => {
                    let forecasts = forecasts(cluster, &measured, policy).await;
                    report(
                        verdicts(&measured, policy),
                        &measured.without_topics,
                        measured.failures.is_empty(),
                        forecasts,
                    )
                }
                Err(error) => unchecked(&error.to_string(), &[]),
            }
        }
    }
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

fn of_cluster(Inspection { facts, unregistered, .. }: &Inspection, limits: &Limits) -> Vec<Finding> {
    let no_controller = facts.evidence.missing.iter().find_map(|missing| match missing {
        Missing::Controller { why } => Some(cluster::no_controller(why, None)),
        Missing::Broker { .. } => None,
    });
    let down = |cause: &Cause| {
        let state = match cause.broker {
            _ if cause.is_unreachable_from_here() => Outage::UnreachableFromHere,
            id if facts.evidence.silent().any(|silent| silent == id) => Outage::Unreachable,
            id if unregistered.contains(&id) => Outage::NotRegistered,
            _ => Outage::Fenced,
        };
        DownBroker { cause: cause.clone(), state, since: cause.since() }
    };
    let mut partitions: BTreeMap<&At, UnhealthyPartition> = BTreeMap::new();
    facts.under_replicated.iter().for_each(|(at, out)| partitions.entry(at).or_default().out.clone_from(out));
    facts.offline.iter().for_each(|at| partitions.entry(at).or_default().is_offline = true);
    facts.under_min_isr.iter().flatten().for_each(|at| partitions.entry(at).or_default().is_under_min_isr = true);
    let (down, storage): (Vec<_>, Vec<_>) = (facts.causes.iter().map(down).collect(), Storage::of(facts));
    let found = cluster::evaluate(&down, &storage, partitions.into_values(), limits.disk_percent);
    no_controller.into_iter().chain(found).collect()
}
