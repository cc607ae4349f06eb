//! Carries committed offsets over to a copy of a topic, in which the same records have other offsets.
//!
//! `restore` and `copy` compute the new offsets. This module reads the old ones and commits the new ones. It never
//! moves a group that has members, and never moves a group backward, so repeating a command does not replay records.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Serialize;

use super::{describe_one, list, saved, share, undoable};
use crate::{OpsError, Result};
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{At, Cluster, Committed, CommittedOffset};
use logbus_model::{CollectRows, ErrorCode, plural};

/// Maximum number of groups per OffsetFetch request.
const MAX_GROUPS_PER_REQUEST: usize = 500;

/// The group in which a standby notes where its topics come from. Its offsets mean nothing in another cluster.
pub const STANDBY_GROUP: &str = "logbus-standby";

/// The way in which a group stores its positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PositionKind {
    /// The committed offsets of a classic, consumer or streams group.
    Committed,
    /// The start offsets of a share group.
    Share,
}

/// The positions of a cluster's groups.
#[derive(Debug, Default)]
pub struct SourceOffsets {
    /// The offsets of each group.
    pub groups: BTreeMap<String, BTreeMap<At, CommittedOffset>>,
    /// The share groups among them.
    pub share_groups: BTreeSet<String>,
    /// The groups that have members.
    pub active: BTreeSet<String>,
    /// The offsets that could not be read.
    pub shortfalls: Vec<Shortfall>,
}

impl SourceOffsets {
    /// Reads the offsets of the groups that `is_wanted` accepts, except for [`STANDBY_GROUP`].
    ///
    /// # Errors
    /// Fails if the cluster does not respond.
    pub async fn read(cluster: &Cluster, is_wanted: &dyn Fn(&str) -> bool) -> Result<SourceOffsets> {
        SourceOffsets::read_any(cluster, &|group| group != STANDBY_GROUP && is_wanted(group)).await
    }

    /// Like [`SourceOffsets::read`], without that exception.
    ///
    /// # Errors
    /// Fails if the cluster does not respond.
    pub async fn read_any(cluster: &Cluster, is_wanted: &dyn Fn(&str) -> bool) -> Result<SourceOffsets> {
        let mut read = SourceOffsets::default();
        let listed = list(cluster, &[], &[]).await?.report_to(&mut read.shortfalls);

        let mut by_coordinator: BTreeMap<i32, Vec<String>> = BTreeMap::new();
        for group in listed.into_iter().filter(|listed| is_wanted(&listed.group)) {
            if !matches!(group.state.as_str(), "" | "Empty" | "Dead") {
                read.active.insert(group.group.clone());
            }
            if group.kind.eq_ignore_ascii_case("share") {
                read.share_groups.insert(group.group);
            } else {
                by_coordinator.entry(group.coordinator).or_default().push(group.group);
            }
        }
        for (coordinator, groups) in by_coordinator {
            for groups in groups.chunks(MAX_GROUPS_PER_REQUEST) {
                for (group, result) in cluster.committed_by_many(coordinator, groups).await? {
                    read.add_all(&group, result.map_err(Into::into));
                }
            }
        }
        for group in read.share_groups.clone() {
            read.add_all(&group, start_offsets(cluster, &group).await);
        }
        Ok(read)
    }

    /// Returns the groups that have an offset in a partition.
    pub fn of(&self, at: At) -> impl Iterator<Item = (&String, &CommittedOffset)> {
        self.groups.iter().filter_map(move |(group, offsets)| Some((group, offsets.get(&at)?)))
    }

    /// Returns whether a group has no offsets here, and is not one that consumes only in the `destination`.
    pub fn is_gone(&self, group: &str, destination: &SourceOffsets) -> bool {
        self.shortfalls.is_empty() && !self.groups.contains_key(group) && !destination.active.contains(group)
    }

    /// Returns the kind of a group's positions.
    pub fn kind(&self, group: &str) -> PositionKind {
        if self.share_groups.contains(group) { PositionKind::Share } else { PositionKind::Committed }
    }

    fn add_all(&mut self, group: &str, result: Result<Committed>) {
        match result {
            Ok(offsets) => offsets.into_iter().for_each(|(at, offset)| self.add(group, at, offset)),
            Err(e) if is_missing_group(&e) => {}
            Err(e) => self.shortfalls.push(e.into_shortfall(Part::Groups)),
        }
    }

    fn add(&mut self, group: &str, at: At, result: Result<CommittedOffset, ErrorCode>) {
        match result {
            Ok(committed) if committed.offset < 0 => {}
            Ok(committed) => drop(self.groups.entry(group.to_owned()).or_default().insert(at, committed)),
            Err(code) => {
                let (topic, partition) = at;
                let subject = format!("cannot read the offset of group {group} for {topic}-{partition}");
                self.shortfalls.push(Shortfall::new(Part::Groups, format!("{subject}: {}", code.message()), ""));
            }
        }
    }
}

fn is_missing_group(error: &OpsError) -> bool {
    matches!(error, OpsError::Client(error) if error.code() == Some(ErrorCode::GroupIdNotFound))
}

/// Returns the start offsets of a share group, in the form of committed ones.
async fn start_offsets(cluster: &Cluster, group: &str) -> Result<Committed> {
    let committed = |row: share::StartOffset| {
        let start = CommittedOffset { offset: row.start.unwrap_or(-1), leader_epoch: -1, metadata: String::new() };
        ((row.topic, row.partition), row.error.map_or(Ok(start), Err))
    };
    Ok(share::start_offsets(cluster, group).await?.into_iter().map(committed).to_map())
}

/// A group's offset in one destination partition.
#[derive(Clone, Debug, Serialize)]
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
    /// A previous offset that may be replaced even if it is a later one.
    #[serde(skip)]
    replaces: Option<i64>,
}

impl TranslatedOffset {
    pub fn new((topic, partition): At, source_offset: i64, offset: i64, metadata: &str) -> TranslatedOffset {
        let metadata = metadata.to_owned();
        TranslatedOffset { topic, partition, source_offset, offset, previous: None, metadata, replaces: None }
    }

    /// Lets the group move backward from an offset that the caller has set itself.
    #[must_use]
    pub fn replacing(self, previous: Option<i64>) -> TranslatedOffset {
        TranslatedOffset { replaces: previous, ..self }
    }

    /// Returns whether it replaces an offset that is not an earlier one.
    pub const fn is_replacing(&self) -> bool {
        self.replaces.is_some()
    }

    fn needs_commit(&self) -> bool {
        self.previous.is_none_or(|previous| previous < self.offset || Some(previous) == self.replaces)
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
    #[serde(skip)]
    kind: PositionKind,
}

impl GroupTranslation {
    /// Compares translated offsets with the group's state in the destination cluster.
    pub async fn plan(
        cluster: &Cluster,
        group: String,
        kind: PositionKind,
        offsets: Vec<TranslatedOffset>,
    ) -> GroupTranslation {
        let mut plan =
            GroupTranslation { group, state: TranslationState::Planned, reason: None, undo_file: None, offsets, kind };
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
        let current = match self.kind {
            PositionKind::Committed => cluster.committed(&self.group, None).await.map_err(Into::into),
            PositionKind::Share => start_offsets(cluster, &self.group).await,
        };
        let current = match current {
            Err(e) if is_missing_group(&e) => BTreeMap::new(),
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
        let described = match self.kind {
            PositionKind::Committed => describe_one(cluster, &self.group).await,
            PositionKind::Share => share::describe(cluster, &self.group).await,
        };
        match described {
            Ok(described) if !described.is_inactive() => {
                self.skip(format!("it has {}", plural(described.members.len(), "active member")));
            }
            Err(e) if e.code() != Some(ErrorCode::GroupIdNotFound) => return Err(e.into()),
            _ => {}
        }
        Ok(())
    }

    /// Commits the offsets. The group is inspected again first, because a long time may have passed since the plan.
    pub async fn commit(&mut self, cluster: &Cluster) {
        match self.inspect(cluster).await {
            Ok(()) => self.apply(cluster, true).await,
            Err(e) => self.skip(e.to_string()),
        }
    }

    /// Commits a plan that was just made. With `saves_undo`, the offsets that it replaces go to an undo file.
    pub async fn apply(&mut self, cluster: &Cluster, saves_undo: bool) {
        if self.state != TranslationState::Planned {
            return;
        }
        let committed = match self.kind {
            PositionKind::Committed => self.commit_offsets(cluster, saves_undo).await,
            PositionKind::Share => self.set_start_offsets(cluster).await,
        };
        match committed {
            Ok(()) => self.state = TranslationState::Committed,
            Err(e) => self.skip(e.to_string()),
        }
    }

    async fn set_start_offsets(&self, cluster: &Cluster) -> Result<()> {
        let changes = self.offsets.iter().filter(|each| each.needs_commit());
        let offsets: Vec<(At, i64)> = changes.map(|each| ((each.topic.clone(), each.partition), each.offset)).collect();
        for ((topic, partition), result) in share::alter(cluster, &self.group, &offsets).await? {
            result.map_err(|refusal| refusal.about(format!("cannot set the start offset of {topic}-{partition}")))?;
        }
        Ok(())
    }

    async fn commit_offsets(&mut self, cluster: &Cluster, saves_undo: bool) -> Result<()> {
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
        if saves_undo && changes().any(|each| each.previous.is_some()) {
            self.undo_file = Some(undoable::restore(cluster, &offsets, None).await.map_err(|e| e.cause)?.undo_file);
        } else {
            saved::restore(cluster, &offsets).await?;
        }
        Ok(())
    }
}
