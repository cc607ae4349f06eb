//! Fetches what the cluster does to the members of groups that look wrong.
//!
//! A failed request is recorded, because it may hide the cause. Evidence that this principal may never read, or that the
//! cluster does not offer, is left out.

mod acls;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;

use crate::Fix;
use crate::group::details::{DepartureCause, Departures, FetchQuota, Influences, MarkerRun, Member};
use logbus_client::{BoxFuture, Cluster, ErrorKind, Permission, Topics};
use logbus_model::{OFFSETS_TOPIC, TimestampMs, partition_for_coordinator};
use logbus_ops::groups::{DescribedGroup, PartitionLag};
use logbus_ops::lag::rebalances::{Departure, LeaveReason, Timeline};
use logbus_ops::quotas::{self, Quotas};
use logbus_ops::throttle::{self, Kind, Limit, Shared};
use logbus_ops::{OpsError, in_sync, lag};
use logbus_wire::batch::{BatchHeader, HEADER_LEN};

/// The groups after this many get no evidence, so the caller passes the worst ones first.
const MAX_GROUPS: usize = 50;
/// The same for the groups whose rebalances are read, which takes an hour of the offsets topic for each.
const MAX_TIMELINES: usize = 10;
/// The same for the partitions of one group.
const MAX_PARTITIONS: usize = 5;
/// Older departures are not part of the current rebalance loop.
const DEPARTURES_MS: i64 = 20 * 60_000;
/// A cause is not worth a longer wait for the finding.
const TIMEOUT: Duration = Duration::from_secs(8);

/// A group that looks wrong.
#[derive(Debug)]
pub struct Suspect<'a> {
    /// The group.
    pub group: &'a DescribedGroup,
    /// The partitions in which it is behind, the longest wait first.
    pub rows: Vec<PartitionLag>,
    /// Whether it has a consumer, or had one that did not get past a record.
    pub has_consumer: bool,
    /// Whether it keeps rebalancing.
    pub is_looping: bool,
}

/// Returns the influences on each of the groups, by ID. Sends no request if there is no suspect.
pub fn fetch_influences<'a>(
    cluster: &'a Cluster,
    mut suspects: Vec<Suspect<'a>>,
) -> BoxFuture<'a, BTreeMap<String, Influences>> {
    suspects.truncate(MAX_GROUPS);
    for suspect in &mut suspects {
        suspect.rows.truncate(MAX_PARTITIONS);
    }

    Box::pin(async move {
        if suspects.is_empty() {
            return BTreeMap::new();
        }
        let fetching = tokio::time::timeout(cluster.extend_for_latency(TIMEOUT), fetch(cluster, &suspects));
        fetching.await.unwrap_or_else(|_| {
            let unknown = Influences { unknown: vec!["the quotas and ACLs".to_owned()], ..Influences::default() };
            suspects.iter().map(|suspect| (suspect.group.group.clone(), unknown.clone())).collect()
        })
    })
}

async fn fetch(cluster: &Cluster, suspects: &[Suspect<'_>]) -> BTreeMap<String, Influences> {
    let read_rows = |suspect: &Suspect<'_>| if suspect.has_consumer { suspect.rows.clone() } else { Vec::new() };
    let rows = Vec::from_iter(suspects.iter().map(read_rows));
    let (quotas, coordinators, missing_acls, timelines, unread) = tokio::join!(
        all_quotas(cluster),
        Coordinators::fetch(cluster),
        acls::missing(cluster, suspects),
        timelines(cluster, suspects),
        lag::first_unread(cluster, &rows)
    );

    let mut measuring = Vec::with_capacity(suspects.len());
    for suspect in suspects {
        measuring.push(with_quotas(cluster, suspect, quotas.as_deref().unwrap_or_default()));
    }
    let with_quotas = join_all(measuring).await;

    let mut all = BTreeMap::new();
    for ((suspect, influences), unread) in suspects.iter().zip(with_quotas).zip(unread) {
        let group = suspect.group.group.as_str();
        let timeline = timelines.get(group);
        let marker_run = |row: &PartitionLag| {
            let from = row.committed.or(row.start)?;
            let to = unread.get(&row.at())?.offset;
            (to > from).then(|| MarkerRun { topic: row.topic.clone(), partition: row.partition, from, to })
        };
        let failures = [
            quotas.is_none().then_some("the quotas"),
            coordinators.is_none().then_some("the state of its coordinator"),
            missing_acls.is_none().then_some("the ACLs"),
            matches!(timeline, Some(None)).then_some("its rebalances"),
        ];

        let influences = Influences {
            brokers: coordinators.as_ref().map_or(0, |known| known.brokers),
            rejecting_partition: coordinators.as_ref().and_then(|known| known.rejecting_partition(group)),
            departures: timeline.and_then(|read| most_common_departures(read.as_ref()?, TimestampMs::now().0)),
            marker_runs: suspect.rows.iter().filter_map(marker_run).collect(),
            missing_acls: missing_acls.as_ref().and_then(|all| all.get(group)).cloned().unwrap_or_default(),
            unknown: failures.into_iter().flatten().map(str::to_owned).collect(),
            ..influences
        };
        all.insert(group.to_owned(), influences);
    }
    all
}

/// Returns `None` if a request has failed, and an empty result if no retry could succeed.
fn unless_hidden<T: Default>(result: Result<T, OpsError>) -> Option<T> {
    match result {
        Err(error) if matches!(error.kind(), ErrorKind::Denied | ErrorKind::Unsupported) => Some(T::default()),
        result => result.ok(),
    }
}

/// Sends a request that needs a permission, unless that was denied recently. Brokers log every denial.
async fn if_allowed<T: Default>(
    cluster: &Cluster,
    permission: Permission,
    request: impl Future<Output = Result<T, OpsError>>,
) -> Option<T> {
    if cluster.was_denied(&permission) {
        return Some(T::default());
    }

    let result = request.await;
    if result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Denied) {
        cluster.record_denial(permission);
    }
    unless_hidden(result)
}

async fn all_quotas(cluster: &Cluster) -> Option<Vec<Quotas>> {
    if_allowed(cluster, Permission::DescribeBrokerConfigs, quotas::describe(cluster, &[], false)).await
}

/// Returns the quotas that can match a group's members, with what it takes to compare them with its rates.
async fn with_quotas(cluster: &Cluster, suspect: &Suspect<'_>, all: &[Quotas]) -> Influences {
    let quotas = matching_quotas(all, suspect.group);
    let record_bytes = if quotas.is_empty() { BTreeMap::new() } else { record_bytes(cluster, &suspect.rows).await };
    Influences { quotas, record_bytes, ..Influences::default() }
}

fn matching_quotas(all: &[Quotas], group: &DescribedGroup) -> Vec<FetchQuota> {
    const KIND: Kind = Kind::ConsumerByteRate;

    let mut matching = Vec::new();
    for client_id in BTreeSet::from_iter(group.members.iter().map(|member| member.client_id.as_str())) {
        let quota = |limit: Limit| FetchQuota {
            client_id: client_id.to_owned(),
            bytes_per_s: limit.value,
            user: limit.user().map(str::to_owned),
            names_client: limit.client_id().is_some(),
            is_shared_by_user: limit.shared_by == Shared::User,
            description: limit.describe(KIND),
            fix: Some(Fix::from(limit.relief(KIND, client_id))),
        };
        matching.extend(throttle::possible_limits(all, KIND, client_id).into_iter().map(quota));
    }
    matching
}

/// Returns the stored size of a record in each topic, from the next batch in each of the partitions.
async fn record_bytes(cluster: &Cluster, rows: &[PartitionLag]) -> BTreeMap<String, f64> {
    let is_readable = |row: &&PartitionLag| !cluster.was_denied(&Permission::ReadTopic(row.topic.clone()));
    let position = |row: &PartitionLag| Some((row.at(), row.committed.max(row.start)?));
    let positions = Vec::from_iter(rows.iter().filter(is_readable).filter_map(position));

    let mut totals: BTreeMap<String, (f64, f64)> = BTreeMap::new();
    for (((topic, _), _), batch) in cluster.peek_batches(&positions).await {
        let header = batch.get(..HEADER_LEN).and_then(|header| BatchHeader::parse(header).ok());
        let Some(header) = header.filter(|header| !header.is_control() && header.record_count > 0) else { continue };

        let (bytes, records) = totals.entry(topic).or_default();
        *bytes += f64::from(header.length);
        *records += f64::from(header.record_count);
    }
    totals.into_iter().map(|(topic, (bytes, records))| (topic, (bytes / records).round())).collect()
}

/// The state of the offsets topic.
struct Coordinators {
    brokers: usize,
    partitions: i32,
    under_min_isr: BTreeSet<i32>,
}

impl Coordinators {
    async fn fetch(cluster: &Cluster) -> Option<Coordinators> {
        let metadata = cluster.metadata(Topics::Named(&[OFFSETS_TOPIC.to_owned()])).await.ok()?;
        let partitions = metadata.topics.get(OFFSETS_TOPIC).map_or(&[][..], |topic| &topic.partitions);

        let shrunk = Vec::from_iter(partitions.iter().filter(|p| p.isr.len() < p.replicas.len()));
        let mut min_isr = 0;
        if !shrunk.is_empty() {
            let configs = unless_hidden(in_sync::min_isrs(cluster, &[OFFSETS_TOPIC]).await.map_err(OpsError::from))?;
            min_isr = configs.get(OFFSETS_TOPIC).copied().flatten().unwrap_or(0);
        }

        let under_min_isr = shrunk.into_iter().filter(|p| p.isr.len() < min_isr).map(|p| p.index).collect();
        Some(Coordinators {
            brokers: metadata.brokers.len(),
            partitions: partitions.len().try_into().ok()?,
            under_min_isr,
        })
    }

    fn rejecting_partition(&self, group: &str) -> Option<i32> {
        if self.under_min_isr.is_empty() {
            return None;
        }
        self.under_min_isr.get(&partition_for_coordinator(group, self.partitions)).copied()
    }
}

/// Returns the rebalances of the groups that keep rebalancing, or `None` for one whose records could not be read.
async fn timelines<'a>(cluster: &Cluster, suspects: &[Suspect<'a>]) -> BTreeMap<&'a str, Option<Timeline>> {
    let mut reads: Vec<BoxFuture<'_, _>> = Vec::new();
    for suspect in suspects.iter().filter(|suspect| suspect.is_looping).take(MAX_TIMELINES) {
        let group = suspect.group.group.as_str();
        let topics = Vec::from_iter(BTreeSet::from_iter(suspect.rows.iter().map(|row| row.topic.clone())));
        reads.push(Box::pin(async move { (group, lag::timeline(cluster, group, &topics).await) }));
    }
    join_all(reads).await.into_iter().collect()
}

/// Returns the reason that at least half of the recent departures have.
fn most_common_departures(timeline: &Timeline, now_ms: i64) -> Option<Departures> {
    let rebalances = timeline.rebalances.iter().filter(|rebalance| now_ms - rebalance.time_ms <= DEPARTURES_MS);
    let recent = Vec::from_iter(rebalances.flat_map(|each| each.left.iter().map(|left| (each.time_ms, left))));

    let mut by_cause: BTreeMap<DepartureCause, Vec<(i64, &Departure)>> = BTreeMap::new();
    for &(time_ms, departure) in &recent {
        let cause = match departure.reason {
            LeaveReason::PollTimeout => DepartureCause::PollTimeout,
            LeaveReason::SessionTimeout => DepartureCause::SessionTimeout,
            LeaveReason::EitherTimeout => DepartureCause::EitherTimeout,
            LeaveReason::Closed => DepartureCause::Closed,
            _ => continue,
        };
        by_cause.entry(cause).or_default().push((time_ms, departure));
    }

    let (cause, alike) = by_cause.into_iter().rfind(|(_, alike)| 2 * alike.len() >= recent.len())?;
    let (_, Departure { member: last, .. }) = *alike.last()?;
    let host = last.host.trim_start_matches('/').to_owned();
    let member = Member { client_id: last.client_id.clone(), host, ..Member::default() };
    let (since_ms, _) = *alike.first()?;
    Some(Departures { cause, member, poll_interval_ms: last.rebalance_timeout_ms, count: alike.len(), since_ms })
}
