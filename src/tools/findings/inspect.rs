//! Samples a cluster once and applies the rules. This is the only module that sends requests.

mod retention;
mod storage_notices;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

pub use self::retention::expiring_backlogs;
pub use self::storage_notices::{fetch_notices, notices_after_checks};

use crate::cluster::{self, DownBroker, Storage, UnhealthyPartition};
use crate::{Condition, Finding, GroupVerdict, Outage, Report, Unknown};
use crate::{connectors, group, notices, remote_metadata, sampled, uploads};
use logbus_client::{At, Cluster};
use logbus_connect::ConnectClusters;
use logbus_model::{SortRows as _, TimestampMs};
use logbus_ops::Result;
use logbus_ops::causes::Cause;
use logbus_ops::evidence::Missing;
use logbus_ops::health::{self, Check, CheckId, Inspection, Level, Limits, Sampling};
use logbus_ops::lag::{self, Lags, TopicLag};
use logbus_ops::tiering::{METADATA_TOPIC, Poller};

/// Slightly longer than the default auto-commit interval of 5 s, so that every active consumer commits once.
pub const GROUP_SAMPLE: Duration = Duration::from_secs(6);
const QUICK_SAMPLE: Duration = Duration::from_secs(1);
/// With more groups than this, listing all of them is cheaper than finding the coordinator of each.
const MAX_NAMED_GROUPS: usize = 50;

/// The options of [`inspect`].
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The sampling of the checks.
    pub sampling: Sampling,
    /// The thresholds.
    pub limits: Limits,
    /// Whether to evaluate the groups. This takes [`GROUP_SAMPLE`] longer if one has a backlog.
    pub groups: bool,
}

impl Default for Options {
    fn default() -> Options {
        Options { sampling: Sampling { sample: QUICK_SAMPLE, network: None }, limits: Limits::default(), groups: true }
    }
}

/// Returns a cluster's findings, and what could not be checked.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the cluster is unreachable.
pub async fn inspect(cluster: &Cluster, connect: Option<&ConnectClusters>, options: &Options) -> Result<Report> {
    let inspection = Box::pin(health::inspect(cluster, options.sampling, &options.limits)).await?;
    let mut findings = of_cluster(&inspection, &options.limits);
    let mut forecasts = Vec::new();
    let (groups, groups_check) = if options.groups && !options.sampling.sample.is_zero() {
        Box::pin(evaluate_groups(cluster, &inspection, options.sampling.sample, &mut forecasts)).await
    } else {
        (Vec::new(), Check::unknown(CheckId::Groups, "requires --sample"))
    };
    let Inspection { facts, mut checks, .. } = inspection;
    checks.push(groups_check);
    let received = notices_after_checks(cluster, &facts).await;
    checks.extend(notices::checks(&received));
    findings.extend(notices::evaluate(&received));
    checks.extend(Box::pin(check_tiers(cluster, facts.evidence.is_complete(), &mut findings)).await);
    let mut connect_errors = Vec::new();
    if let Some(clusters) = connect {
        let (mut all, mut outages) = (Vec::new(), Vec::new());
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
    findings.extend(groups.iter().filter_map(GroupVerdict::finding).chain(forecasts));
    let findings = sampled::merge(findings, &sampled::evaluate(&facts, &checks, &options.limits));
    let unknown = checks.iter().filter(|check| check.level == Level::Unknown);
    let unknown = unknown.filter_map(|c| Some(Unknown { check: c.id()?, reason: c.detail.clone() })).collect();
    Ok(Report { findings, unknown, checks, groups, facts, connect_errors })
}

/// Samples one group, and returns its verdict and its lag on each topic.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the group or its offsets cannot be fetched.
pub async fn inspect_group(cluster: &Cluster, group: &str, sample: Duration) -> Result<(GroupVerdict, Vec<TopicLag>)> {
    let Lags { rows, untold: failures } = lag::lag(cluster, Some(&[group.to_owned()]), sample).await?;
    match failures.into_iter().next() {
        Some((_, error)) => Err(error),
        None => Ok((GroupVerdict::of_rows(group, &rows), rows)),
    }
}

/// Measures again, for `sample`, the running groups that a quick sample did not show to keep up. In one second, a burst
/// looks like a trend, and old records that have just arrived look like a stall.
///
/// # Errors
/// [`logbus_ops::OpsError`] if the cluster is unreachable.
pub async fn confirm_lags(cluster: &Cluster, lags: &mut Lags, sample: Duration) -> Result<()> {
    // During an outage, a quick partial result matters more.
    if !lags.untold.is_empty() || lags.rows.iter().any(|row| row.unknown_partitions() > 0) {
        return Ok(());
    }
    let is_in_doubt = |row: &&TopicLag| match GroupVerdict::of_rows(&row.group, std::slice::from_ref(*row)).condition {
        Condition::CatchingUp | Condition::FallingBehind | Condition::Stalled | Condition::HeldBack => true,
        Condition::Pending => row.members > 0 || row.out_rate > Some(0.0),
        _ => false,
    };
    let names: BTreeSet<String> = lags.rows.iter().filter(is_in_doubt).map(|row| row.group.clone()).collect();
    let again = measure(cluster, &names, sample).await?;
    lags.rows.retain(|row| !names.contains(&row.group));
    lags.rows.extend(again.rows);
    lags.untold = again.untold;
    Ok(())
}

async fn measure(cluster: &Cluster, groups: &BTreeSet<String>, sample: Duration) -> Result<Lags> {
    if groups.is_empty() {
        return Ok(Lags::default());
    }
    let names = (groups.len() <= MAX_NAMED_GROUPS).then(|| groups.iter().cloned().collect::<Vec<_>>());
    let mut lags = Box::pin(lag::lag(cluster, names.as_deref(), sample)).await?;
    lags.rows.retain(|row| groups.contains(&row.group));
    Ok(lags)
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

async fn evaluate_groups(
    cluster: &Cluster,
    inspection: &Inspection,
    sample: Duration,
    forecasts: &mut Vec<Finding>,
) -> (Vec<GroupVerdict>, Check) {
    let Inspection { facts, uncommitted_groups, covers_all_groups, .. } = inspection;
    // The requests would wait for the nodes that do not respond.
    if !facts.evidence.is_complete() {
        return (Vec::new(), Check::unknown(CheckId::Groups, "not checked while nodes do not respond"));
    }
    let lagging = facts.lags.iter().flatten().filter(|row| row.lag > 0 || row.is_past_end).map(|row| &row.group);
    let names: BTreeSet<String> = lagging.chain(uncommitted_groups).cloned().collect();
    let measured = async {
        let mut lags = measure(cluster, &names, sample.min(QUICK_SAMPLE)).await?;
        confirm_lags(cluster, &mut lags, GROUP_SAMPLE).await.map(|()| lags)
    };
    let lags = match measured.await {
        Ok(lags) => lags,
        Err(error) => return (Vec::new(), Check::unknown(CheckId::Groups, &error.to_string())),
    };
    let (backlogs, mut seen) = (expiring_backlogs(cluster, &lags).await, BTreeSet::new());
    forecasts.extend(backlogs.iter().filter(|backlog| seen.insert(&backlog.group)).map(|backlog| backlog.finding()));
    let by_group = lags.rows.chunk_by(|a, b| a.group == b.group);
    let groups: Vec<GroupVerdict> = by_group.map(|rows| GroupVerdict::of_rows(&rows[0].group, rows)).collect();
    let check = group::check(&groups, *covers_all_groups && lags.untold.is_empty());
    (groups, check)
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
