//! Where a group stands in each partition.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use serde::Serialize;
use tokio::task::JoinSet;

use super::{DescribedGroup, share};
use crate::Result;
use crate::lag::GroupPosition;
use logbus_client::{At, ClientError, Cluster, Committed, CommittedOffset, FoundOffset, Isolation, OffsetAt, Topics};
use logbus_model::ErrorCode;

/// Groups whose offsets one request asks for.
const GROUPS_AT_ONCE: usize = 500;

/// A group's position in one partition. What cannot be had is `None`: one bad partition never hides the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PartitionLag {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The offset of the next record to read, if one was committed.
    pub committed: Option<i64>,
    /// Leader epoch committed with it.
    pub leader_epoch: Option<i32>,
    /// Start of the log.
    pub start: Option<i64>,
    /// End of the log.
    pub end: Option<i64>,
    /// Records not read yet, as [`GroupPosition::lag`] counts them.
    pub lag: Option<i64>,
    /// Index of the member that has the partition, in the group's list.
    pub member: Option<usize>,
    /// Why a figure is missing: the topic is gone, nobody leads the partition, it may not be read.
    #[serde(serialize_with = "by_name", skip_serializing_if = "Option::is_none")]
    pub error: Option<ErrorCode>,
}

impl PartitionLag {
    /// The group's place in the log, where the partition tells its ends.
    pub fn standing(&self) -> Option<GroupPosition> {
        Some(GroupPosition { committed: self.committed, start: self.start?, end: self.end? })
    }

    /// Whether the group has committed here, or a member has the partition.
    pub const fn is_of_group(&self) -> bool {
        self.committed.is_some() || self.member.is_some() || self.error.is_some()
    }

    /// Returns whether the partition exists but its lag could not be determined.
    pub const fn is_unknown(&self) -> bool {
        !matches!(self.error, None | Some(ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId))
    }

    /// In a few words, why a figure is missing.
    pub fn reason(&self) -> Option<String> {
        Some(match self.error? {
            ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => "deleted".to_owned(),
            ErrorCode::LeaderNotAvailable => "no leader".to_owned(),
            ErrorCode::BrokerNotAvailable => "leader does not answer".to_owned(),
            ErrorCode::TopicAuthorizationFailed => "not allowed".to_owned(),
            other => other.name().to_lowercase().replace('_', " "),
        })
    }
}

/// The positions of a group in all partitions that it has committed or that its members have, by topic and partition, as
/// Kafka's tools list them. Who wants to know how far a group is asks [`whole_offsets`].
pub async fn offsets(cluster: &Cluster, group: &DescribedGroup) -> Result<Vec<PartitionLag>> {
    if group.is_share() {
        return share_rows(cluster, group).await;
    }
    let committed = cluster.committed(&group.group, None).await?;
    let all: BTreeSet<At> = partitions(group, &committed).collect();
    let ends = Ends::of(cluster, &all).await?;
    Ok(rows(group, &committed, &ends, all))
}

/// The positions of a group in every partition of the topics that it reads. Of one that was never committed its
/// coordinator knows nothing, and records wait there all the same.
pub async fn whole_offsets(cluster: &Cluster, group: &DescribedGroup) -> Result<Vec<PartitionLag>> {
    if group.is_share() {
        return share_rows(cluster, group).await;
    }
    let committed = cluster.committed(&group.group, None).await?;
    let mut read = [partitions(group, &committed).collect()];
    complete(cluster, std::slice::from_ref(group), &mut read).await?;
    let [all] = read;
    let ends = Ends::of(cluster, &all).await?;
    Ok(rows(group, &committed, &ends, all))
}

/// The same of many groups, in their order and each with its own answer: one request to each coordinator and each
/// leader, however many they are.
///
/// # Errors
/// [`crate::OpsError`] when the leaders cannot be asked at all.
pub async fn offsets_of(cluster: &Cluster, groups: &[DescribedGroup]) -> Result<Vec<Result<Vec<PartitionLag>>>> {
    let mut by_coordinator: BTreeMap<i32, Vec<String>> = BTreeMap::new();
    for group in groups.iter().filter(|group| !group.is_share()) {
        by_coordinator.entry(group.coordinator).or_default().push(group.group.clone());
    }
    let mut asked = JoinSet::new();
    for (coordinator, names) in by_coordinator {
        for names in names.chunks(GROUPS_AT_ONCE) {
            let (cluster, names) = (cluster.clone(), names.to_vec());
            asked.spawn(async move {
                let told = cluster.committed_by_many(coordinator, &names).await;
                told.unwrap_or_else(|e| names.into_iter().map(|name| (name, Err(e.clone()))).collect())
            });
        }
    }
    let mut committed: HashMap<String, Result<Committed, ClientError>> = HashMap::with_capacity(groups.len());
    while let Some(told) = asked.join_next().await {
        committed.extend(told.unwrap_or_default());
    }
    let known = |group: &DescribedGroup| committed.get(&group.group).and_then(|told| told.as_ref().ok());
    let mut read: Vec<BTreeSet<At>> = Vec::with_capacity(groups.len());
    for group in groups {
        read.push(known(group).map(|committed| partitions(group, committed).collect()).unwrap_or_default());
    }
    complete(cluster, groups, &mut read).await?;
    let ends = Ends::of(cluster, &read.iter().flatten().cloned().collect()).await?;
    let mut standing = Vec::with_capacity(groups.len());
    for (group, read) in groups.iter().zip(read) {
        standing.push(match committed.get(&group.group) {
            _ if group.is_share() => share_rows(cluster, group).await,
            Some(Ok(committed)) => Ok(rows(group, committed, &ends, read)),
            Some(Err(e)) => Err(e.clone().into()),
            None => Err(untold(&group.group).into()),
        });
    }
    Ok(standing)
}

impl DescribedGroup {
    /// Returns the positions in all partitions of `topics`, for a group that has not committed any offset.
    pub(crate) async fn uncommitted_offsets(&self, cluster: &Cluster, topics: &[String]) -> Result<Vec<PartitionLag>> {
        if topics.is_empty() {
            return Ok(Vec::new());
        }
        let metadata = cluster.metadata(Topics::Named(topics)).await?;
        let all = metadata.topics.values().flat_map(|t| t.partitions.iter().map(|p| (t.name.clone(), p.index)));
        let all = all.collect();
        let ends = Ends::of(cluster, &all).await?;
        Ok(rows(self, &Committed::new(), &ends, all))
    }
}

/// Adds the partitions that a topic has beside those that a group has committed or its members have.
async fn complete(cluster: &Cluster, groups: &[DescribedGroup], read: &mut [BTreeSet<At>]) -> Result<()> {
    let mut wanted: Vec<BTreeSet<String>> = Vec::with_capacity(groups.len());
    for (group, read) in groups.iter().zip(&*read) {
        let subscribed = group.members.iter().filter(|_| !group.is_share()).flat_map(|member| &member.subscribed);
        wanted.push(subscribed.chain(read.iter().map(|(topic, _)| topic)).cloned().collect());
    }
    let names: Vec<String> = wanted.iter().flatten().collect::<BTreeSet<_>>().into_iter().cloned().collect();
    if names.is_empty() {
        return Ok(());
    }
    let metadata = cluster.metadata(Topics::Named(&names)).await?;
    for (read, topics) in read.iter_mut().zip(wanted) {
        for topic in topics.iter().filter_map(|name| metadata.topics.get(name)) {
            read.extend(topic.partitions.iter().map(|p| (topic.name.clone(), p.index)));
        }
    }
    Ok(())
}

/// The coordinator answered, and left the group out.
fn untold(group: &str) -> ClientError {
    ClientError::refused(format!("cannot read the offsets of group {group}"), ErrorCode::UnknownServerError, None)
}

/// A share group's start offsets stand for what others commit. The broker knows better than the offsets how many records
/// are not done with.
async fn share_rows(cluster: &Cluster, group: &DescribedGroup) -> Result<Vec<PartitionLag>> {
    let starts = share::start_offsets(cluster, &group.group).await?;
    let at = |row: &share::StartOffset| (row.topic.clone(), row.partition);
    let known = starts.iter().map(|row| match (row.error, row.start) {
        (Some(code), _) => (at(row), Err(code)),
        (None, start) => {
            let (offset, leader_epoch) = (start.unwrap_or(-1), row.leader_epoch.unwrap_or(-1));
            (at(row), Ok(CommittedOffset { offset, leader_epoch, metadata: String::new() }))
        }
    });
    let committed: Committed = known.collect();
    let all: BTreeSet<At> = partitions(group, &committed).collect();
    let ends = Ends::of(cluster, &all).await?;
    let mut rows = rows(group, &committed, &ends, all);
    let told: BTreeMap<At, i64> = starts.iter().filter_map(|row| Some((at(row), row.lag?))).collect();
    for row in &mut rows {
        // Where it has not begun to read, its own settings say what there is for it.
        let counted = row.lag.filter(|_| row.committed.is_some());
        row.lag = told.get(&(row.topic.clone(), row.partition)).copied().or(counted);
        // Several members may have it.
        row.member = None;
    }
    Ok(rows)
}

/// Where logs begin and end, and why that is not known.
struct Ends {
    starts: BTreeMap<At, Result<FoundOffset, ErrorCode>>,
    ends: BTreeMap<At, Result<FoundOffset, ErrorCode>>,
    reasons: BTreeMap<At, ErrorCode>,
}

impl Ends {
    async fn of(cluster: &Cluster, all: &BTreeSet<At>) -> Result<Ends> {
        if all.is_empty() {
            return Ok(Ends { starts: BTreeMap::new(), ends: BTreeMap::new(), reasons: BTreeMap::new() });
        }
        let ask = |at: OffsetAt| {
            cluster.list_offsets(all.iter().map(|p| (p.clone(), at)).collect::<Vec<_>>(), Isolation::ReadUncommitted)
        };
        let (starts, ends) = tokio::join!(ask(OffsetAt::Earliest), ask(OffsetAt::Latest));
        let (starts, ends) = (starts?, ends?);
        let refused: BTreeSet<&At> = all.iter().filter(|at| !matches!(ends.get(at), Some(Ok(_)))).collect();
        let reasons = reasons(cluster, &refused).await;
        Ok(Ends { starts, ends, reasons })
    }
}

fn partitions<'a>(group: &'a DescribedGroup, committed: &'a Committed) -> impl Iterator<Item = At> + 'a {
    let owned = group.members.iter().flat_map(|member| &member.assignment);
    committed.keys().chain(owned).cloned()
}

fn rows(group: &DescribedGroup, committed: &Committed, ends: &Ends, all: BTreeSet<At>) -> Vec<PartitionLag> {
    let mut owners: BTreeMap<&At, usize> = BTreeMap::new();
    for (index, member) in group.members.iter().enumerate() {
        owners.extend(member.assignment.iter().map(|at| (at, index)));
    }
    let Ends { starts, ends, reasons } = ends;
    // A figure that is missing without a word is missing all the same.
    let told = |answers: &BTreeMap<At, Result<FoundOffset, ErrorCode>>, at: &At| {
        answers.get(at).copied().unwrap_or(Err(ErrorCode::UnknownServerError)).map(|found| found.offset)
    };
    let row = |at: At| {
        let own = committed.get(&at).and_then(|c| c.as_ref().ok()).filter(|c| c.offset >= 0);
        let (start, end) = (told(starts, &at), told(ends, &at));
        let error = reasons.get(&at).copied().or(end.err()).or(start.err());
        let mut row = PartitionLag {
            committed: own.map(|c| c.offset),
            leader_epoch: own.map(|c| c.leader_epoch).filter(|&epoch| epoch >= 0),
            start: start.ok(),
            end: end.ok(),
            lag: None,
            member: owners.get(&at).copied(),
            error: error.or_else(|| committed.get(&at).and_then(|c| c.as_ref().err()).copied()),
            topic: at.0,
            partition: at.1,
        };
        row.lag = row.standing().filter(|_| row.error.is_none()).map(|standing| standing.lag());
        row
    };
    all.into_iter().map(row).collect()
}

/// What the metadata says of partitions whose ends cannot be had: it tells a deleted topic from a missing leader.
async fn reasons(cluster: &Cluster, refused: &BTreeSet<&At>) -> BTreeMap<At, ErrorCode> {
    let names: BTreeSet<&String> = refused.iter().map(|(topic, _)| topic).collect();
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
    refused.iter().filter_map(|at| Some(((*at).clone(), reason(at)?))).collect()
}

fn by_name<S: serde::Serializer>(code: &Option<ErrorCode>, out: S) -> std::result::Result<S::Ok, S::Error> {
    match code {
        Some(code) => out.serialize_str(code.name()),
        None => out.serialize_none(),
    }
}
