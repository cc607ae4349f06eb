//! Fetching and committing consumer group offsets.

use std::collections::BTreeMap;

use super::offsets::At;
use super::routing::is_transient;
use super::{ClientError, Cluster, ErrorKind, Permission, Result, Target};
use crate::{BoxFuture, side_by_side};
use logbus_model::{CollectRows, ErrorCode};
use logbus_wire::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use logbus_wire::messages::offset_fetch::{
    OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
    OffsetFetchResponseTopics,
};

/// A group's committed offsets, by partition.
pub type Committed = BTreeMap<At, Result<CommittedOffset, ErrorCode>>;

/// A group's committed offset for one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record to read, or -1 if nothing is committed.
    pub offset: i64,
    /// The leader epoch of the last record read; -1 if unknown.
    pub leader_epoch: i32,
    /// The metadata string stored with the offset.
    pub metadata: String,
}

impl CommittedOffset {
    /// Creates an offset without a leader epoch or metadata.
    pub(super) const fn at(offset: i64) -> CommittedOffset {
        CommittedOffset { offset, leader_epoch: -1, metadata: String::new() }
    }
}

/// The identity of the member that commits.
#[derive(Clone, Copy, Debug)]
pub(super) struct Committer<'a> {
    pub(super) member_id: &'a str,
    pub(super) generation: i32,
    pub(super) instance_id: Option<&'a str>,
}

fn by_topic<'a, T>(items: impl IntoIterator<Item = (&'a At, T)>) -> BTreeMap<&'a str, Vec<T>> {
    let mut topics: BTreeMap<&str, Vec<T>> = BTreeMap::new();
    for ((topic, _), item) in items {
        topics.entry(topic).or_default().push(item);
    }
    topics
}

/// Fetches a group's committed offsets for the given partitions, or for all.
pub(super) async fn fetch(cluster: &Cluster, group: &str, wanted: Option<&[At]>) -> Result<Committed> {
    fetch_with(cluster, group, wanted, false).await
}

async fn fetch_with(cluster: &Cluster, group: &str, wanted: Option<&[At]>, require_stable: bool) -> Result<Committed> {
    let topics = wanted.map(|wanted| by_topic(wanted.iter().map(|at| (at, at.1))));
    // The first lookup of any group makes the cluster create the offsets topic.
    cluster.coordinator(group).await?;

    // Otherwise every later call would try the same dead coordinator.
    let connection = cluster.connection(Target::Group(group)).await;
    let connection = connection.inspect_err(|_| cluster.invalidate_coordinator(group))?;

    let mut request = OffsetFetchRequest { require_stable, ..Default::default() };
    if connection.version_of::<OffsetFetchRequest>()? >= 8 {
        let topic = |(name, partition_indexes): (&str, Vec<i32>)| OffsetFetchRequestTopics {
            name: name.to_owned(),
            partition_indexes,
            ..Default::default()
        };
        let topics = topics.map(|t| t.into_iter().map(topic).collect());
        request.groups = vec![OffsetFetchRequestGroup { group_id: group.to_owned(), topics, ..Default::default() }];
    } else {
        let topic = |(name, partition_indexes): (&str, Vec<i32>)| OffsetFetchRequestTopic {
            name: name.to_owned(),
            partition_indexes,
        };
        request.group_id = group.to_owned();
        request.topics = topics.map(|t| t.into_iter().map(topic).collect());
    }
    let response = cluster.request(Target::Group(group), &request).await?;
    let code = response.groups.first().map_or(response.error_code, |g| g.error_code);
    ClientError::check(code, None, || format!("cannot read the offsets of group {group}"))?;
    let mut found: Committed = response.groups.into_iter().flat_map(|g| flatten_topics(g.topics)).collect();
    for topic in response.topics {
        for p in topic.partitions {
            let value = committed(p.error_code, p.committed_offset, p.committed_leader_epoch, p.metadata);
            found.insert((topic.name.clone(), p.partition_index), value);
        }
    }
    Ok(found)
}

fn flatten_topics(
    topics: Vec<OffsetFetchResponseTopics>,
) -> impl Iterator<Item = (At, Result<CommittedOffset, ErrorCode>)> {
    topics.into_iter().flat_map(|topic| {
        let name = topic.name;
        topic.partitions.into_iter().map(move |p| {
            let value = committed(p.error_code, p.committed_offset, p.committed_leader_epoch, p.metadata);
            ((name.clone(), p.partition_index), value)
        })
    })
}

fn committed(
    code: i16,
    offset: i64,
    leader_epoch: i32,
    metadata: Option<String>,
) -> Result<CommittedOffset, ErrorCode> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(CommittedOffset { offset, leader_epoch, metadata: metadata.unwrap_or_default() }),
        code => Err(code),
    }
}

/// Commits offsets as a member or, without `committer`, on behalf of an empty group.
pub(super) async fn commit(
    cluster: &Cluster,
    group: &str,
    committer: Option<Committer<'_>>,
    offsets: &[(At, CommittedOffset)],
) -> Result<BTreeMap<At, ErrorCode>> {
    commit_with_retention(cluster, group, committer, offsets, None).await
}

async fn commit_with_retention(
    cluster: &Cluster,
    group: &str,
    committer: Option<Committer<'_>>,
    offsets: &[(At, CommittedOffset)],
    retention_ms: Option<i64>,
) -> Result<BTreeMap<At, ErrorCode>> {
    /// The last version of OffsetCommit in which a client chooses the retention (KIP-211).
    const LAST_VERSION_WITH_RETENTION: i16 = 4;

    let partition = |(at, committed): &(At, CommittedOffset)| OffsetCommitRequestPartition {
        partition_index: at.1,
        committed_offset: committed.offset,
        committed_leader_epoch: committed.leader_epoch,
        committed_metadata: Some(committed.metadata.clone()),
    };
    let topics = by_topic(offsets.iter().map(|item| (&item.0, partition(item))));
    let topic = |(name, partitions): (&str, _)| OffsetCommitRequestTopic {
        name: name.to_owned(),
        partitions,
        ..Default::default()
    };
    let request = OffsetCommitRequest {
        group_id: group.to_owned(),
        generation_id_or_member_epoch: committer.map_or(-1, |c| c.generation),
        member_id: committer.map_or_else(String::new, |c| c.member_id.to_owned()),
        group_instance_id: committer.and_then(|c| c.instance_id).map(str::to_owned),
        topics: topics.into_iter().map(topic).collect(),
        retention_time_ms: retention_ms.unwrap_or(-1),
    };

    let max_version = retention_ms.map_or(i16::MAX, |_| LAST_VERSION_WITH_RETENTION);
    let response = cluster.request_up_to(Target::Group(group), &request, max_version).await?;
    let codes = response.topics.into_iter().flat_map(|t| {
        t.partitions.into_iter().map(move |p| ((t.name.clone(), p.partition_index), ErrorCode::from_code(p.error_code)))
    });
    Ok(codes.to_map())
}

impl Cluster {
    /// Fetches all committed offsets of several groups that share a coordinator, in one request (KIP-709). Falls back
    /// to one request per group if the coordinator has moved or the broker is older than 3.0.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails. Each group has its own result.
    pub async fn committed_by_many(
        &self,
        coordinator: i32,
        groups: &[String],
    ) -> Result<Vec<(String, Result<Committed>)>> {
        self.committed_by_many_boxed(coordinator, groups).await
    }

    fn committed_by_many_boxed<'f>(
        &'f self,
        coordinator: i32,
        groups: &'f [String],
    ) -> BoxFuture<'f, Result<Vec<(String, Result<Committed>)>>> {
        Box::pin(async move {
            let connection = self.connection(Target::Broker(coordinator)).await?;
            let mut results = Vec::with_capacity(groups.len());
            let mut one_by_one: Vec<String> = Vec::new();
            let permission = |group: &String| Permission::DescribeGroup(group.clone());
            let (denied, groups): (Vec<String>, Vec<String>) =
                groups.iter().cloned().partition(|group| self.was_denied(&permission(group)));
            for group in denied {
                let what = format!("cannot read the offsets of group {group}");
                results.push((group, Err(ClientError::refused(what, ErrorCode::GroupAuthorizationFailed, None))));
            }
            if groups.is_empty() {
                return Ok(results);
            }
            if connection.version_of::<OffsetFetchRequest>()? >= 8 {
                let group =
                    |id: &String| OffsetFetchRequestGroup { group_id: id.clone(), topics: None, ..Default::default() };
                let request = OffsetFetchRequest { groups: groups.iter().map(group).collect(), ..Default::default() };
                for group in connection.send(&request).await?.groups {
                    match ErrorCode::from_code(group.error_code) {
                        ErrorCode::None => results.push((group.group_id, Ok(flatten_topics(group.topics).collect()))),
                        code if is_transient(code) => one_by_one.push(group.group_id),
                        code => {
                            let what = format!("cannot read the offsets of group {}", group.group_id);
                            results.push((group.group_id, Err(ClientError::refused(what, code, None))));
                        }
                    }
                }
            } else {
                one_by_one = groups;
            }

            let mut requests: Vec<BoxFuture<'_, _>> = Vec::new();
            for group in one_by_one {
                requests.push(Box::pin(async move {
                    let result = fetch(self, &group, None).await;
                    (group, result)
                }));
            }
            results.extend(side_by_side(requests).await);

            for (group, result) in &results {
                if result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Denied) {
                    self.record_denial(permission(group));
                }
            }
            Ok(results)
        })
    }

    /// Fetches a group's committed offsets for the given partitions, or for all.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator is unreachable or returns an error.
    pub async fn committed(&self, group: &str, wanted: Option<&[At]>) -> Result<Committed> {
        fetch(self, group, wanted).await
    }

    /// Fetches a group's committed offsets. A partition whose commit is in an unfinished transaction has the
    /// error UNSTABLE_OFFSET_COMMIT.
    ///
    /// # Errors
    /// [`ClientError`] if the coordinator is unreachable or returns an error.
    pub async fn stable_committed(&self, group: &str, wanted: &[At]) -> Result<Committed> {
        fetch_with(self, group, Some(wanted), true).await
    }

    /// Commits offsets for an empty group.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails. Each partition has its own result.
    pub async fn commit_offsets(&self, group: &str, offsets: &[(At, i64)]) -> Result<BTreeMap<At, ErrorCode>> {
        let plain = |(at, offset): &(At, i64)| (at.clone(), CommittedOffset::at(*offset));
        commit(self, group, None, &offsets.iter().map(plain).collect::<Vec<_>>()).await
    }

    /// Commits saved offsets, with their leader epochs and metadata, for an empty group.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails. Each partition has its own result.
    pub async fn commit_saved(
        &self,
        group: &str,
        offsets: &[(At, CommittedOffset)],
    ) -> Result<BTreeMap<At, ErrorCode>> {
        commit(self, group, None, offsets).await
    }

    /// Commits offsets that do not expire, for an empty group. They have no leader epochs. A broker that no longer
    /// offers that applies its own retention.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails. Each partition has its own result.
    pub async fn commit_lasting(
        &self,
        group: &str,
        offsets: &[(At, CommittedOffset)],
    ) -> Result<BTreeMap<At, ErrorCode>> {
        const CENTURY_MS: i64 = 100 * 365 * 86_400_000;

        match commit_with_retention(self, group, None, offsets, Some(CENTURY_MS)).await {
            Err(error) if error.kind() == crate::ErrorKind::Unsupported => commit(self, group, None, offsets).await,
            codes => codes,
        }
    }
}
