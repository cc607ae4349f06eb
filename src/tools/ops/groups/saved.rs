//! Snapshots of a group's committed offsets, stored outside the cluster. They are used to undo a reset or to copy
//! offsets to another group.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::delete_offsets;
use super::origin::Origin;
use super::reset::check_inactive;
use super::{ListedGroup, committed_by_listed};
use crate::{OpsError, Result};
use logbus_client::{At, ClientError, Cluster, Committed, CommittedOffset, ErrorKind};
use logbus_model::plural;
use logbus_model::{ErrorCode, TimestampMs};

/// Value of the `kind` field that identifies an offsets file.
const KIND: &str = "logbus-group-offsets";

/// A snapshot of a group's committed offsets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedOffsets {
    kind: String,
    /// Cluster ID. Offsets are meaningless in any other cluster.
    pub cluster_id: Option<String>,
    /// Topic IDs by name, with which an undo detects a recreated topic.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) topic_ids: BTreeMap<String, String>,
    /// Group ID.
    pub group: String,
    /// Time of the snapshot, in milliseconds since the Unix epoch.
    pub taken_ms: i64,
    /// Offsets, sorted by topic and partition.
    pub offsets: Vec<SavedOffset>,
}

/// The committed offset of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SavedOffset {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Committed offset, or `None` if there was none.
    pub offset: Option<i64>,
    /// Leader epoch of the committed offset, or -1 if unknown.
    pub leader_epoch: i32,
    /// Metadata that was committed with the offset.
    pub metadata: String,
}

/// The change that a restore would make to one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Restored {
    /// Topic name.
    pub topic: String,
    /// Partition index.
    pub partition: i32,
    /// Current committed offset.
    pub committed: Option<i64>,
    /// Offset after the restore, or `None` if the partition will have no committed offset.
    pub new: Option<i64>,
}

impl SavedOffsets {
    /// Creates offsets that are not tied to a cluster.
    pub(super) fn new(group: &str, offsets: Vec<SavedOffset>) -> SavedOffsets {
        let kind = KIND.to_owned();
        let group = group.to_owned();
        let taken_ms = TimestampMs::now().0;
        SavedOffsets { kind, cluster_id: None, topic_ids: BTreeMap::new(), group, taken_ms, offsets }
    }

    /// Returns the origin of the offsets, which were read from `file`. Files up to 0.8.0 have it in an extended attribute.
    pub fn origin(&self, file: &Path) -> Origin {
        if self.topic_ids.is_empty() {
            return Origin::from_attribute(file);
        }
        Origin { cluster_id: self.cluster_id.clone(), topic_ids: self.topic_ids.clone() }
    }

    /// Serializes the snapshot as the contents of a file.
    pub(crate) fn to_json(&self) -> String {
        let text = serde_json::to_string_pretty(self).unwrap_or_default();
        format!("{text}\n")
    }

    /// Parses the output of [`SavedOffsets::to_json`].
    ///
    /// # Errors
    /// Returns [`OpsError::Invalid`] for any other input.
    pub fn parse(text: &str) -> Result<SavedOffsets> {
        let saved: SavedOffsets =
            serde_json::from_str(text).map_err(|e| OpsError::Invalid(format!("not a group offsets file: {e}")))?;
        if saved.kind != KIND {
            return Err(OpsError::Invalid(format!("not a group offsets file: its kind is `{}`", saved.kind)));
        }
        let mut seen = HashMap::new();
        for SavedOffset { topic, partition, offset, .. } in &saved.offsets {
            if seen.insert((topic, partition), offset).is_some_and(|earlier| earlier != offset) {
                return Err(OpsError::Invalid(format!(
                    "the file has two different offsets for {topic}-{partition}; remove one"
                )));
            }
        }
        Ok(saved)
    }

    /// Returns the same offsets for another group, omitting partitions without a committed offset.
    #[must_use]
    pub fn for_group(mut self, group: &str) -> SavedOffsets {
        group.clone_into(&mut self.group);
        self.offsets.retain(|saved| saved.offset.is_some());
        self
    }
}

/// Takes a snapshot of a group's committed offsets, for the partitions in `only` or for all. Requested partitions
/// without a committed offset are recorded as such.
///
/// # Errors
/// Returns [`OpsError`] if the coordinator is unreachable or returns an error for a requested partition.
pub async fn save(cluster: &Cluster, group: &str, only: Option<&[At]>) -> Result<SavedOffsets> {
    let (committed, metadata) = tokio::join!(cluster.committed(group, only), cluster.recent_metadata(&[]));
    let offsets = saved_offsets(group, committed, only)?;

    Ok(SavedOffsets { cluster_id: metadata?.cluster_id, ..SavedOffsets::new(group, offsets) })
}

/// Returns all committed offsets of each listed group, with batched requests to each coordinator.
///
/// # Errors
/// As for [`save`], if any group fails.
pub async fn offsets_of_listed(
    cluster: &Cluster,
    listed: &[ListedGroup],
) -> Result<BTreeMap<String, Vec<SavedOffset>>> {
    let mut by_group = BTreeMap::new();
    for (group, committed) in committed_by_listed(cluster, listed).await {
        let offsets = saved_offsets(&group, committed, None)?;
        by_group.insert(group, offsets);
    }
    Ok(by_group)
}

fn saved_offsets(
    group: &str,
    committed: Result<Committed, ClientError>,
    only: Option<&[At]>,
) -> Result<Vec<SavedOffset>> {
    let committed = match committed {
        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
        result => result?,
    };
    let saved = |at: &At, c: Option<&CommittedOffset>| {
        let known = c.filter(|c| c.offset >= 0);
        SavedOffset {
            topic: at.0.clone(),
            partition: at.1,
            offset: known.map(|c| c.offset),
            leader_epoch: known.map_or(-1, |c| c.leader_epoch),
            metadata: known.map(|c| c.metadata.clone()).unwrap_or_default(),
        }
    };
    let mut offsets = Vec::new();
    for at in only.map_or_else(|| committed.keys().cloned().collect(), <[At]>::to_vec) {
        match committed.get(&at) {
            Some(Err(code)) => {
                let context = format!("cannot read the committed offset of group {group} for {}-{}", at.0, at.1);
                return Err(ClientError::refused(context, *code, None).into());
            }
            found => offsets.push(saved(&at, found.and_then(|c| c.as_ref().ok()))),
        }
    }
    Ok(offsets)
}

/// Returns the changes that [`restore`] would make, without applying them.
///
/// # Errors
/// Returns [`OpsError::Blocked`] if the offsets are from another cluster, or [`OpsError::Client`] if the coordinator is
/// unreachable.
pub async fn diff(cluster: &Cluster, saved: &SavedOffsets) -> Result<Vec<Restored>> {
    let current_id = cluster.recent_metadata(&[]).await?.cluster_id;
    if let (Some(current_id), Some(saved_id)) = (&current_id, &saved.cluster_id)
        && current_id != saved_id
    {
        return Err(OpsError::Blocked {
            message: format!("the offsets were saved from cluster {saved_id}, but this is cluster {current_id}"),
            details: Vec::new(),
            hint: "use -b to connect to the cluster that they were saved from".into(),
        });
    }
    let current = match cluster.committed(&saved.group, None).await {
        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
        result => result?,
    };
    let row = |s: &SavedOffset| {
        let at = (s.topic.clone(), s.partition);
        let committed = current.get(&at).and_then(|c| c.as_ref().ok()).map(|c| c.offset).filter(|&offset| offset >= 0);
        Restored { topic: at.0, partition: at.1, committed, new: s.offset }
    };
    Ok(saved.offsets.iter().map(row).collect())
}

/// Commits the saved offsets, and deletes the offsets of partitions that had none. Fails if the group has members.
///
/// # Errors
/// Returns [`OpsError::Blocked`] with the members of an active group, or [`OpsError::Client`] if the coordinator
/// rejects the request.
pub(crate) async fn restore(cluster: &Cluster, saved: &SavedOffsets) -> Result<()> {
    let rows = diff(cluster, saved).await?;
    check_inactive(cluster, &saved.group).await?;
    let to_commit = saved.offsets.iter().filter_map(|s| {
        let committed =
            CommittedOffset { offset: s.offset?, leader_epoch: s.leader_epoch, metadata: s.metadata.clone() };
        Some(((s.topic.clone(), s.partition), committed))
    });
    let to_commit: Vec<(At, CommittedOffset)> = to_commit.collect();
    let mut codes = BTreeMap::new();
    if !to_commit.is_empty() {
        codes = cluster.commit_saved(&saved.group, &to_commit).await?;
    }
    let to_delete: Vec<At> = rows
        .into_iter()
        .filter(|row| row.new.is_none() && row.committed.is_some())
        .map(|row| (row.topic, row.partition))
        .collect();
    if !to_delete.is_empty() {
        codes.extend(delete_offsets(cluster, &saved.group, &to_delete).await?);
    }
    let failures: Vec<String> = codes
        .iter()
        .filter(|(_, code)| **code != ErrorCode::None)
        .map(|((topic, p), code)| format!("{topic}-{p}: {}", code.message()))
        .collect();
    if failures.is_empty() {
        return Ok(());
    }
    if let Some(&code) =
        codes.values().next().filter(|_| codes.values().all(|c| ErrorKind::of(*c) == ErrorKind::Denied))
    {
        return Err(
            ClientError::refused(format!("cannot restore the offsets of group {}", saved.group), code, None).into()
        );
    }
    Err(OpsError::Blocked {
        message: format!(
            "cannot restore {} of {} of group {}",
            failures.len(),
            plural(codes.len(), "offset"),
            saved.group
        ),
        details: failures,
        hint: "the other offsets were restored; offsets of a deleted topic cannot be restored".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn saved() -> SavedOffsets {
        let offset = |partition, offset: Option<i64>| SavedOffset {
            topic: "t".into(),
            partition,
            offset,
            leader_epoch: 3,
            metadata: "by hand".into(),
        };
        SavedOffsets {
            kind: KIND.into(),
            cluster_id: Some("abc".into()),
            topic_ids: [("t".into(), "id".into())].into(),
            group: "g".into(),
            taken_ms: 1,
            offsets: vec![offset(0, Some(5)), offset(1, None)],
        }
    }

    #[test]
    fn round_trips_and_rejects_other_files() {
        assert_eq!(SavedOffsets::parse(&saved().to_json()).unwrap(), saved());
        assert!(SavedOffsets::parse(&saved().to_json().replace(KIND, "plan")).is_err());
        assert!(SavedOffsets::parse("{\"version\":1,\"partitions\":[]}").is_err());
    }

    const WITH_TOPIC_IDS: &str = include_str!("../../../../tests/data/fixtures/undo-files/0.9.0.json");
    const WITHOUT_TOPIC_IDS: &str = include_str!("../../../../tests/data/fixtures/undo-files/0.8.0.json");
    const ATTRIBUTE: &str = include_str!("../../../../tests/data/fixtures/undo-files/0.8.0.attribute");

    #[test]
    fn stored_undo_files_open_whole() {
        for text in [WITH_TOPIC_IDS, WITHOUT_TOPIC_IDS] {
            assert_eq!(SavedOffsets::parse(text).unwrap().to_json(), text);
        }
    }

    #[test]
    fn a_copy_of_an_undo_file_keeps_its_origin() {
        let copy = tempfile::NamedTempFile::new().unwrap();
        let saved = SavedOffsets::parse(WITH_TOPIC_IDS).unwrap();

        assert_eq!(saved.origin(copy.path()), Origin::parse(ATTRIBUTE));
    }

    #[test]
    fn an_undo_file_without_topic_ids_has_the_origin_of_its_attribute() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let saved = SavedOffsets::parse(WITHOUT_TOPIC_IDS).unwrap();
        assert_eq!(saved.origin(file.path()), Origin::default());

        // Not every file system has extended attributes.
        let flags = rustix::fs::XattrFlags::empty();
        if rustix::fs::fsetxattr(&file, "user.logbus.origin", ATTRIBUTE.as_bytes(), flags).is_ok() {
            assert_eq!(saved.origin(file.path()).topics(), ["orders"]);
        }
    }

    #[test]
    fn rejects_conflicting_offsets_for_a_partition() {
        let error =
            SavedOffsets::parse(&saved().to_json().replace("\"partition\": 1", "\"partition\": 0")).unwrap_err();
        assert!(error.to_string().contains("two different offsets for t-0"), "{error}");
    }

    #[test]
    fn copy_for_another_group_keeps_only_committed_offsets() {
        let copy = saved().for_group("h");
        assert_eq!((copy.group.as_str(), copy.offsets.len()), ("h", 1));
    }
}
