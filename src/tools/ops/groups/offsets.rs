//! Committed offsets and lag of a group, by partition.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use serde::Serialize;

use super::position::GroupPosition;
use super::{DescribedGroup, ListedGroup, describe_any, describe_listed, share};
use crate::Result;
use logbus_client::{At, ClientError, Cluster, Committed, CommittedOffset, FoundOffset, Isolation, OffsetAt, Topics};
use logbus_lag::{Offsets, Outage};
use logbus_model::{CollectRows as _, ErrorCode};
use logbus_tasks::JoinSet;

/// Maximum number of groups per OffsetFetch request.
const MAX_GROUPS_PER_REQUEST: usize = 500;
/// A share group's coordinator asks other brokers for its offsets, and waits long for one that hangs.
const SHARE_OFFSETS_TIMEOUT: Duration = Duration::from_secs(4);

/// A group's committed offset and lag in one partition. Unavailable values are `None`, so that one failing partition
/// does not hide the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PartitionLag {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Committed offset, if any.
    pub committed: Option<i64>,
    /// Leader epoch of the committed offset.
    pub leader_epoch: Option<i32>,
    /// Log start offset.
    pub start: Option<i64>,
    /// Log end offset.
    pub end: Option<i64>,
    /// Number of unconsumed records, as computed by [`GroupPosition::lag`].
    pub lag: Option<i64>,
    /// Index of the assigned member in the group's member list.
    pub member: Option<usize>,
    /// The reason for a missing value, such as a deleted topic, an offline partition or an authorization failure.
    #[serde(serialize_with = "serialize_error_name", skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorCode>,
}

impl PartitionLag {
    /// Returns the group's position in the log, if the start and end offsets are known.
    pub fn position(&self) -> Option<GroupPosition> {
        Some(GroupPosition { committed: self.committed, start: self.start?, end: self.end? })
    }

    pub fn at(&self) -> At {
        (self.topic.clone(), self.partition)
    }

    /// Returns the offsets as the lag rules need them.
    pub(crate) fn offsets(&self) -> std::result::Result<Offsets, Outage> {
        if let Some(code) = self.error {
            return Err(super::Unavailable::of(code).map_or(Outage::Other, super::Unavailable::outage));
        }
        let (start, end) = self.start.zip(self.end).ok_or(Outage::Other)?;
        Ok(Offsets { committed: self.committed, start, end, lag: self.lag.unwrap_or(0) })
    }

    /// Returns whether the partition belongs to the group: it has a committed offset, an assigned member or an error.
    pub const fn is_of_group(&self) -> bool {
        self.committed.is_some() || self.member.is_some() || self.error.is_some()
    }

    /// Returns whether the partition exists but its lag could not be determined.
    pub const fn is_unknown(&self) -> bool {
        !matches!(self.error, None | Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId))
    }

    /// Returns a short description of why a value is missing.
    pub fn reason(&self) -> Option<String> {
        let code = self.error?;
        let known = super::Unavailable::of(code).map(|reason| reason.name().to_owned());
        Some(known.unwrap_or_else(|| code.name().to_lowercase().replace('_', " ")))
    }
}

/// Returns the lag of every partition that has a committed offset or an assigned member, sorted by topic and partition,
/// as Kafka's tools list them. Use [`all_partition_offsets`] to get the group's total lag.
pub async fn offsets(cluster: &Cluster, group: &DescribedGroup) -> Result<Vec<PartitionLag>> {
    if group.is_share() {
        return share_rows(cluster, group).await;
    }
    let committed = cluster.committed(&group.group, None).await?;
    let all: BTreeSet<At> = partitions(group, &committed).collect();
    let ends = LogBounds::fetch(cluster, &all).await?;
    Ok(rows(group, &committed, &ends, all))
}

/// Returns the lag of every partition of the topics that the group consumes. This includes partitions without a
/// committed offset, which the coordinator does not know about but which may hold unconsumed records.
pub async fn all_partition_offsets(cluster: &Cluster, group: &DescribedGroup) -> Result<Vec<PartitionLag>> {
    if group.is_share() {
        return share_rows(cluster, group).await;
    }
    let committed = cluster.committed(&group.group, None).await?;
    let mut consumed = [partitions(group, &committed).collect()];
    add_remaining_partitions(cluster, std::slice::from_ref(group), &mut consumed).await?;
    let [all] = consumed;
    let ends = LogBounds::fetch(cluster, &all).await?;
    Ok(rows(group, &committed, &ends, all))
}

/// Like [`all_partition_offsets`], for many groups. Returns one result per group, in order. Requests are batched per
/// coordinator and per leader.
///
/// # Errors
/// Returns [`crate::OpsError`] if the partition leaders cannot be queried at all.
pub async fn offsets_of(cluster: &Cluster, groups: &[DescribedGroup]) -> Result<Vec<Result<Vec<PartitionLag>>>> {
    let committed = committed_by(cluster, coordinators_of(groups)).await;
    rows_of(cluster, groups, &committed, Partitions::OfTopics).await
}

/// Describes listed groups, and fetches what [`offsets_of`] does meanwhile. Omits groups that were deleted since the listing.
///
/// # Errors
/// As for [`offsets_of`].
pub async fn describe_with_offsets(cluster: &Cluster, listed: &[ListedGroup]) -> Result<GroupOffsets> {
    let (responses, committed) = tokio::join!(describe_listed(cluster, listed), committed_by_listed(cluster, listed));
    let (described, failed) = split(responses?);
    let offsets = rows_of(cluster, &described, &committed, Partitions::OfTopics).await?;
    Ok(GroupOffsets { described, offsets, failed })
}

/// Like [`describe_with_offsets`], for groups of which only the names are known.
///
/// # Errors
/// As for [`offsets_of`].
pub async fn describe_named_with_offsets(cluster: &Cluster, names: &[String]) -> Result<GroupOffsets> {
    let (described, failed) = split(describe_any(cluster, names).await?);
    let offsets = offsets_of(cluster, &described).await?;
    Ok(GroupOffsets { described, offsets, failed })
}

/// Some groups with their offsets.
#[derive(Debug)]
pub struct GroupOffsets {
    /// The groups that could be described.
    pub described: Vec<DescribedGroup>,
    /// The offsets of each of them.
    pub offsets: Vec<Result<Vec<PartitionLag>>>,
    /// The other groups, each with its error.
    pub failed: Vec<(String, ClientError)>,
}

fn split(
    responses: Vec<(String, Result<DescribedGroup, ClientError>)>,
) -> (Vec<DescribedGroup>, Vec<(String, ClientError)>) {
    let mut described = Vec::with_capacity(responses.len());
    let mut failed = Vec::new();
    for (name, response) in responses {
        match response {
            Ok(group) => described.push(group),
            Err(error) => failed.push((name, error)),
        }
    }
    (described, failed)
}

/// Like [`offsets`], for many groups. Returns one result per group, in order.
///
/// # Errors
/// As for [`offsets_of`].
pub async fn listed_offsets_of(cluster: &Cluster, groups: &[DescribedGroup]) -> Result<Vec<Result<Vec<PartitionLag>>>> {
    let committed = committed_by(cluster, coordinators_of(groups)).await;
    rows_of(cluster, groups, &committed, Partitions::CommittedOrAssigned).await
}

/// The partitions for which a group gets a row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Partitions {
    CommittedOrAssigned,
    /// All partitions of the topics that it consumes.
    OfTopics,
}

/// The committed offsets of groups, by group ID.
type CommittedByGroup = HashMap<String, Result<Committed, ClientError>>;

fn coordinators_of(groups: &[DescribedGroup]) -> Vec<(&str, i32)> {
    groups.iter().filter(|group| !group.is_share()).map(|group| (&*group.group, group.coordinator)).collect()
}

/// Fetches the committed offsets of listed groups. Share groups have none.
pub(crate) async fn committed_by_listed(cluster: &Cluster, listed: &[ListedGroup]) -> CommittedByGroup {
    let with_offsets = listed.iter().filter(|listed| !listed.kind.eq_ignore_ascii_case("share"));
    let coordinators = Vec::from_iter(with_offsets.map(|listed| (&*listed.group, listed.coordinator)));
    committed_by(cluster, coordinators).await
}

/// Fetches the committed offsets of groups from their coordinators, in batches.
async fn committed_by(cluster: &Cluster, coordinators: Vec<(&str, i32)>) -> CommittedByGroup {
    let mut by_coordinator: BTreeMap<i32, Vec<String>> = BTreeMap::new();
    for (group, coordinator) in coordinators {
        by_coordinator.entry(coordinator).or_default().push(group.to_owned());
    }

    let mut requests = JoinSet::new();
    for (coordinator, names) in by_coordinator {
        for names in names.chunks(MAX_GROUPS_PER_REQUEST) {
            let cluster = cluster.clone();
            let names = names.to_vec();
            requests.spawn(async move {
                let fetched = cluster.committed_by_many(coordinator, &names).await;
                fetched.unwrap_or_else(|e| names.into_iter().map(|name| (name, Err(e.clone()))).collect())
            });
        }
    }

    let mut committed = CommittedByGroup::new();
    while let Some(fetched) = requests.join_next().await {
        committed.extend(fetched.unwrap_or_default());
    }
    committed
}

/// Compares the committed offsets of groups with the logs. Returns one result per group, in order.
async fn rows_of(
    cluster: &Cluster,
    groups: &[DescribedGroup],
    committed: &CommittedByGroup,
    wanted: Partitions,
) -> Result<Vec<Result<Vec<PartitionLag>>>> {
    let known = |group: &DescribedGroup| committed.get(&group.group).and_then(|fetched| fetched.as_ref().ok());
    let mut consumed: Vec<BTreeSet<At>> = Vec::with_capacity(groups.len());
    for group in groups {
        consumed.push(known(group).map(|committed| partitions(group, committed).collect()).unwrap_or_default());
    }
    if wanted == Partitions::OfTopics {
        add_remaining_partitions(cluster, groups, &mut consumed).await?;
    }

    let mut requests = JoinSet::new();
    for group in groups.iter().filter(|group| group.is_share()) {
        let (cluster, group) = (cluster.clone(), group.clone());
        requests.spawn(async move { (group.group.clone(), share_rows(&cluster, &group).await) });
    }

    let ends = LogBounds::fetch(cluster, &consumed.iter().flatten().cloned().collect()).await?;
    let mut shared: HashMap<_, _> = HashMap::from_iter(requests.join_all().await);

    let mut results = Vec::with_capacity(groups.len());
    for (group, consumed) in groups.iter().zip(consumed) {
        results.push(match committed.get(&group.group) {
            _ if let Some(rows) = shared.remove(&group.group) => rows,
            Some(Ok(committed)) => Ok(rows(group, committed, &ends, consumed)),
            Some(Err(e)) => Err(e.clone().into()),
            None => Err(missing_group_error(&group.group).into()),
        });
    }
    Ok(results)
}

impl DescribedGroup {
    /// Returns the positions in all partitions of `topics`, for a group that has not committed any offset.
    pub async fn uncommitted_offsets(&self, cluster: &Cluster, topics: &[String]) -> Result<Vec<PartitionLag>> {
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let metadata = cluster.recent_metadata(topics).await?;
        let all = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index)));
        let all = all.collect();
        let ends = LogBounds::fetch(cluster, &all).await?;
        Ok(rows(self, &Committed::new(), &ends, all))
    }
}

/// Extends each group's set of partitions to all partitions of the topics that it consumes.
async fn add_remaining_partitions(
    cluster: &Cluster,
    groups: &[DescribedGroup],
    consumed: &mut [BTreeSet<At>],
) -> Result<()> {
    let mut wanted: Vec<BTreeSet<String>> = Vec::with_capacity(groups.len());
    for (group, consumed) in groups.iter().zip(&*consumed) {
        let subscribed = group.members.iter().filter(|_| !group.is_share()).flat_map(|member| &member.subscribed);
        wanted.push(subscribed.chain(consumed.iter().map(|(topic, _)| topic)).cloned().collect());
    }
    let names: Vec<String> = wanted.iter().flatten().to_set().into_iter().cloned().collect();
    if names.is_empty() {
        return Ok(());
    }
    let metadata = cluster.recent_metadata(&names).await?;
    for (consumed, topics) in consumed.iter_mut().zip(wanted) {
        for topic in topics.iter().filter_map(|name| metadata.topics.get(name)) {
            consumed.extend(topic.partitions.iter().map(|p| (topic.name.clone(), p.index)));
        }
    }
    Ok(())
}

/// Returns the error for a group that is missing from the coordinator's response.
fn missing_group_error(group: &str) -> ClientError {
    ClientError::refused(format!("cannot read the offsets of group {group}"), ErrorCode::UnknownServerError, None)
}

/// Returns the lag of a share group, with start offsets in place of committed offsets. Prefers the lag that the broker
/// reports, which is more accurate than the difference of the offsets.
async fn share_rows(cluster: &Cluster, group: &DescribedGroup) -> Result<Vec<PartitionLag>> {
    let request = share::start_offsets(cluster, &group.group);
    let Ok(starts) = tokio::time::timeout(cluster.extend_for_latency(SHARE_OFFSETS_TIMEOUT), request).await else {
        let subject = format!("cannot read the offsets of group {}", group.group);
        return Err(ClientError::refused(subject, ErrorCode::RequestTimedOut, None).into());
    };
    let starts = starts?;

    let at = |row: &share::StartOffset| (row.topic.clone(), row.partition);
    let known = starts.iter().map(|row| match (row.error, row.start) {
        (Some(code), _) => (at(row), Err(code)),
        (None, start) => {
            let offset = start.unwrap_or(-1);
            let leader_epoch = row.leader_epoch.unwrap_or(-1);
            (at(row), Ok(CommittedOffset { offset, leader_epoch, metadata: String::new() }))
        }
    });
    let committed: Committed = known.to_map();
    let all: BTreeSet<At> = partitions(group, &committed).to_set();
    let ends = LogBounds::fetch(cluster, &all).await?;
    let mut rows = rows(group, &committed, &ends, all);
    let reported_lags: BTreeMap<At, i64> = starts.iter().filter_map(|row| Some((at(row), row.lag?))).to_map();
    for row in &mut rows {
        // If the group has not started to consume the partition, the lag depends on its reset config and is unknown
        // here.
        let counted = row.lag.filter(|_| row.committed.is_some());
        row.lag = reported_lags.get(&(row.topic.clone(), row.partition)).copied().or(counted);
        // A partition can be assigned to several members.
        row.member = None;
    }
    Ok(rows)
}

/// Log start and end offsets, and the errors for partitions that have none.
struct LogBounds {
    starts: BTreeMap<At, Result<FoundOffset, ErrorCode>>,
    ends: BTreeMap<At, Result<FoundOffset, ErrorCode>>,
    reasons: BTreeMap<At, ErrorCode>,
}

impl LogBounds {
    async fn fetch(cluster: &Cluster, all: &BTreeSet<At>) -> Result<LogBounds> {
        if all.is_empty() {
            return Ok(LogBounds { starts: BTreeMap::new(), ends: BTreeMap::new(), reasons: BTreeMap::new() });
        }
        let list_offsets = |at: OffsetAt| {
            cluster.list_offsets(all.iter().map(|p| (p.clone(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
        };
        let (starts, ends) = tokio::join!(list_offsets(OffsetAt::Earliest), list_offsets(OffsetAt::Latest));
        let starts = starts?;
        let ends = ends?;
        let failed: BTreeSet<&At> = all.iter().filter(|at| !matches!(ends.get(at), Some(Ok(_)))).to_set();
        let reasons = diagnose_failures(cluster, &failed).await;
        Ok(LogBounds { starts, ends, reasons })
    }
}

fn partitions<'a>(group: &'a DescribedGroup, committed: &'a Committed) -> impl Iterator<Item = At> + 'a {
    let owned = group.members.iter().flat_map(|member| &member.assignment);
    committed.keys().chain(owned).cloned()
}

fn rows(group: &DescribedGroup, committed: &Committed, ends: &LogBounds, all: BTreeSet<At>) -> Vec<PartitionLag> {
    let mut owners: HashMap<&At, usize> = HashMap::new();
    for (index, member) in group.members.iter().enumerate() {
        owners.extend(member.assignment.iter().map(|at| (at, index)));
    }
    let LogBounds { starts, ends, reasons } = ends;
    // Treat a partition that is missing from the response as an error.
    let offset_of = |results: &BTreeMap<At, Result<FoundOffset, ErrorCode>>, at: &At| {
        results.get(at).copied().unwrap_or(Err(ErrorCode::UnknownServerError)).map(|found| found.offset)
    };
    let row = |at: At| {
        let commit = committed.get(&at).and_then(|c| c.as_ref().ok()).filter(|c| c.offset >= 0);
        let start = offset_of(starts, &at);
        let end = offset_of(ends, &at);
        let error = reasons.get(&at).copied().or(end.err()).or(start.err());
        let mut row = PartitionLag {
            committed: commit.map(|c| c.offset),
            leader_epoch: commit.map(|c| c.leader_epoch).filter(|&epoch| epoch >= 0),
            start: start.ok(),
            end: end.ok(),
            lag: None,
            member: owners.get(&at).copied(),
            error: error.or_else(|| committed.get(&at).and_then(|c| c.as_ref().err()).copied()),
            topic: at.0,
            partition: at.1,
        };
        row.lag = row.position().filter(|_| row.error.is_none()).map(|position| position.lag());
        row
    };
    all.into_iter().map(row).collect()
}

/// Looks up in the metadata why ListOffsets failed for these partitions, to distinguish a deleted topic from a missing
/// leader.
async fn diagnose_failures(cluster: &Cluster, failed: &BTreeSet<&At>) -> BTreeMap<At, ErrorCode> {
    let names: BTreeSet<&String> = failed.iter().map(|(topic, _)| topic).to_set();
    let names: Vec<String> = names.into_iter().cloned().collect();
    if names.is_empty() {
        return BTreeMap::new();
    }
    let Ok(metadata) = cluster.metadata(Topics::Named(&names)).await else { return BTreeMap::new() };
    let reason = |at: &&At| {
        let topic = metadata.topics.get(&at.0)?;
        if !topic.error.is_ok() {
            return Some(topic.error);
        }
        match topic.partitions.iter().find(|p| p.index == at.1) {
            None => Some(ErrorCode::UnknownTopicOrPartition),
            Some(p) if p.leader < 0 => Some(ErrorCode::LeaderNotAvailable),
            Some(_) => None,
        }
    };
    failed.iter().filter_map(|at| Some(((*at).clone(), reason(at)?))).to_map()
}

fn serialize_error_name<S: serde::Serializer>(
    code: &Option<ErrorCode>,
    out: S,
) -> std::result::Result<S::Ok, S::Error> {
    match code {
        Some(code) => out.serialize_str(code.name()),
        None => out.serialize_none(),
    }
}
