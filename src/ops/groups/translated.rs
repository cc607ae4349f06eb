//! Carries committed offsets over to a copy of a topic, in which the same records have other offsets.
//!
//! `restore` and `copy` compute the new offsets. This module reads the old ones and commits the new ones. It never
//! moves a group that has members, and never moves a group backward, so repeating a command does not replay records.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;

use super::{describe_one, list, saved};
use crate::Result;
use crate::workflows::offset_reset;
use logbus_client::{At, Cluster, CommittedOffset};
use logbus_model::{ErrorCode, plural};

/// Maximum number of groups per OffsetFetch request.
const MAX_GROUPS_PER_REQUEST: usize = 500;

/// The committed offsets of a cluster's groups.
#[derive(Debug, Default)]
pub(crate) struct SourceOffsets {
    /// The offsets of each group.
    pub(crate) groups: BTreeMap<String, BTreeMap<At, CommittedOffset>>,
    /// Share groups, which have no committed offsets.
    pub(crate) share_groups: Vec<String>,
    /// Messages about the offsets that could not be read.
    pub(crate) failures: Vec<String>,
}

impl SourceOffsets {
    /// Reads the offsets of the groups that `is_wanted` accepts.
    pub(crate) async fn read(cluster: &Cluster, is_wanted: &dyn Fn(&str) -> bool) -> Result<SourceOffsets> {
        let (listed, failed_brokers) = list(cluster, &[], &[]).await?;
        let mut read = SourceOffsets::default();
        for (broker, refusal) in failed_brokers {
            read.failures.push(format!("cannot list the groups of broker {broker}: {}", refusal.text()));
        }
        let mut by_coordinator: BTreeMap<i32, Vec<String>> = BTreeMap::new();
        for group in listed.into_iter().filter(|listed| is_wanted(&listed.group)) {
            if group.kind.eq_ignore_ascii_case("share") {
                read.share_groups.push(group.group);
            } else {
                by_coordinator.entry(group.coordinator).or_default().push(group.group);
            }
        }
        for (coordinator, groups) in by_coordinator {
            for groups in groups.chunks(MAX_GROUPS_PER_REQUEST) {
                for (group, result) in cluster.committed_by_many(coordinator, groups).await? {
                    match result {
                        Ok(offsets) => offsets.into_iter().for_each(|(at, offset)| read.add(&group, at, offset)),
                        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => {}
                        Err(e) => read.failures.push(e.to_string()),
                    }
                }
            }
        }
        Ok(read)
    }

    fn add(&mut self, group: &str, at: At, result: Result<CommittedOffset, ErrorCode>) {
        match result {
            Ok(committed) if committed.offset < 0 => {}
            Ok(committed) => drop(self.groups.entry(group.to_owned()).or_default().insert(at, committed)),
            Err(code) => {
                let ((topic, partition), reason) = (at, code.message());
                self.failures
                    .push(format!("cannot read the offset of group {group} for {topic}-{partition}: {reason}"));
            }
        }
    }

    /// Returns a warning about the share groups, if there are any.
    pub(crate) fn share_group_warning(&self) -> Option<String> {
        let names = self.share_groups.join(", ");
        (!names.is_empty()).then(|| format!("the positions of share groups are not included: {names}"))
    }
}

/// A group's offset in one destination partition.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct TranslatedOffset {
    /// Destination topic.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// The group's committed offset in the source.
    pub source_offset: i64,
    /// The offset of the same record in the destination.
    pub offset: i64,
    /// The offset that the group had already committed in the destination.
    pub previous: Option<i64>,
    #[serde(skip)]
    metadata: String,
}

impl TranslatedOffset {
    pub(crate) fn new((topic, partition): At, source_offset: i64, offset: i64, metadata: String) -> TranslatedOffset {
        TranslatedOffset { topic, partition, source_offset, offset, previous: None, metadata }
    }

    fn needs_commit(&self) -> bool {
        self.previous.is_none_or(|previous| previous < self.offset)
    }
}

/// The state of a group's translation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum TranslationState {
    /// The offsets are yet to be committed.
    Planned,
    /// The offsets were committed.
    Committed,
    /// The group is already at or past these offsets.
    Unchanged,
    /// The group was not moved, because it has members or a request failed.
    Skipped,
}

/// The translated offsets of one group.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct GroupTranslation {
    /// Group ID.
    pub group: String,
    /// Whether the offsets were committed.
    pub state: TranslationState,
    /// The reason why the group was skipped.
    pub reason: Option<String>,
    /// The file with the offsets that were replaced, if any were.
    pub undo_file: Option<PathBuf>,
    /// The offsets, by partition.
    pub offsets: Vec<TranslatedOffset>,
}

impl GroupTranslation {
    /// Compares translated offsets with the group's state in the destination cluster.
    pub(crate) async fn plan(cluster: &Cluster, group: String, offsets: Vec<TranslatedOffset>) -> GroupTranslation {
        let mut plan =
            GroupTranslation { group, state: TranslationState::Planned, reason: None, undo_file: None, offsets };
        if let Err(e) = plan.inspect(cluster).await {
            plan.skip(e.to_string());
        }
        plan
    }

    /// Returns the partitions in which the group has already committed a later offset.
    pub fn ahead(&self) -> impl Iterator<Item = &TranslatedOffset> {
        self.offsets.iter().filter(|each| each.previous > Some(each.offset))
    }

    fn skip(&mut self, reason: String) {
        (self.state, self.reason) = (TranslationState::Skipped, Some(reason));
    }

    async fn inspect(&mut self, cluster: &Cluster) -> Result<()> {
        let current = match cluster.committed(&self.group, None).await {
            Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
            result => result?,
        };
        for each in &mut self.offsets {
            let committed = current.get(&(each.topic.clone(), each.partition)).and_then(|found| found.as_ref().ok());
            each.previous = committed.map(|committed| committed.offset).filter(|&offset| offset >= 0);
        }
        (self.state, self.reason) = (TranslationState::Planned, None);
        if !self.offsets.iter().any(TranslatedOffset::needs_commit) {
            self.state = TranslationState::Unchanged;
            return Ok(());
        }
        match describe_one(cluster, &self.group).await {
            Ok(described) if !described.is_inactive() => {
                self.skip(format!("it has {}", plural(described.members.len(), "active member")));
            }
            Err(e) if e.code() != Some(ErrorCode::GroupIdNotFound) => return Err(e.into()),
            _ => {}
        }
        Ok(())
    }

    /// Commits the offsets. The group is inspected again first, because a long time may have passed since the plan.
    pub(crate) async fn commit(&mut self, cluster: &Cluster) {
        if let Err(e) = self.try_commit(cluster).await {
            self.skip(e.to_string());
        }
    }

    async fn try_commit(&mut self, cluster: &Cluster) -> Result<()> {
        self.inspect(cluster).await?;
        if self.state != TranslationState::Planned {
            return Ok(());
        }
        let changes = || self.offsets.iter().filter(|each| each.needs_commit());
        // The source's leader epochs mean nothing here, and would make consumers suspect a truncation.
        let offsets = changes().map(|each| saved::SavedOffset {
            topic: each.topic.clone(),
            partition: each.partition,
            offset: Some(each.offset),
            leader_epoch: -1,
            metadata: each.metadata.clone(),
        });
        let offsets = saved::SavedOffsets::new(&self.group, offsets.collect());
        if changes().any(|each| each.previous.is_some()) {
            self.undo_file = Some(offset_reset::restore(cluster, &offsets, None).await.map_err(|e| e.cause)?.undo_file);
        } else {
            saved::restore(cluster, &offsets).await?;
        }
        self.state = TranslationState::Committed;
        Ok(())
    }
}
