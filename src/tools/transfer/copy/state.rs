//! Checkpoints for resuming a copy: the completed source offsets, and the data needed to find records that a killed run
//! sent after its last checkpoint.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::foreign::ForeignRecords;
use super::job::Job;
use super::progress::CompletedOffsets;
use super::route::Route;
use crate::transfer::{OffsetMap, Position, TopicIdentity, lasting};
use logbus_client::{At, Cluster, CommittedOffset};
use logbus_log::files::{FileClass, replace_file};
use logbus_model::{CollectRows as _, ErrorCode, Uuid};
use logbus_ops::groups::describe_one;
use logbus_ops::{OpsError, Result};

/// Value of the `kind` field that identifies a state file.
const KIND: &str = "logbus-copy";
/// The destination of a redrive within one cluster. It has no ID, so that it still holds after a move to another one.
pub(super) const SAME_CLUSTER: &str = "same";
/// Maximum size of the offset metadata, slightly below Kafka's default `offset.metadata.max.bytes`.
const MAX_METADATA_BYTES: usize = 4_000;
/// Part of the offset metadata that completed ranges may use. The rest is reserved for the destination's end offsets.
const MAX_RANGE_BYTES: usize = 2_000;

/// A topic, a first partition, and the end offsets of consecutive partitions starting with that one.
type EndOffsets = (String, i32, Vec<i64>);
/// Maximum number of end offsets per entry. Short entries are easier to spread over the metadata of several partitions.
const MAX_ENDS_PER_ENTRY: usize = 32;

/// Storage for the checkpoints of a copy.
#[derive(Clone, Debug)]
pub enum Resume {
    /// None: an interrupted copy starts over.
    No,
    /// A state file.
    File(PathBuf),
    /// The committed offsets of a group on the source cluster. They do not expire.
    Group(String),
}

/// A start time as the user wrote it, and the instant that it meant in the first run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Since {
    pub(super) text: String,
    pub(super) ms: i64,
}

/// A checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Checkpoint {
    /// Topic ID of the source. Empty if the cluster has no topic IDs.
    pub(super) id: String,
    /// Completed offsets of each source partition.
    pub(super) done: BTreeMap<i32, CompletedOffsets>,
    /// For each source partition being copied, the offset that the copy will not reach before the next checkpoint.
    ///
    /// Entries remain after a kill. Any record that the killed run sent beyond `done` is at the destination and has a
    /// source offset below this limit.
    pub(super) in_flight_limits: BTreeMap<i32, i64>,
    /// Log end offsets of the destination partitions before those records were sent.
    pub(super) ends: BTreeMap<At, i64>,
    pub(super) since: Option<Since>,
    /// The ID of the source cluster. Release 70414f0 saved neither this nor the fields below.
    pub(super) source_cluster: Option<String>,
    /// The topic that the progress is towards. A redrive has none.
    pub(super) destination: Option<TopicIdentity>,
    /// The end of the last batch that was read from each source partition.
    pub(super) read: BTreeMap<i32, Position>,
    /// The end of what was written to each partition of the destination.
    pub(super) written: BTreeMap<i32, Position>,
    /// The new offsets of each partition. A group's offset metadata has no room for them.
    pub(super) maps: BTreeMap<i32, OffsetMap>,
    /// A checksum of the filter, if it has excluded a record or is that of a redrive.
    pub(super) filter: Option<u32>,
    /// The time at which the copy last reached the end, in milliseconds since the Unix epoch.
    pub(super) caught_up_ms: Option<i64>,
    /// The records of other producers in each partition of the destination that has any.
    pub(super) foreign: BTreeMap<i32, ForeignRecords>,
    /// Whether a standby may have missed tombstones, which the last copy before a cutover must still report.
    pub(super) may_keep_deleted_keys: bool,
    /// The cluster to which a redrive sends: [`SAME_CLUSTER`], or the ID of another. Release 3ffcc1b1 did not save it.
    pub(super) redrives_to: Option<String>,
    pub(super) diversion: Option<Diversion>,
    /// Whether a run has passed over a gap, or has not started at the first record.
    pub(super) has_gap: bool,
}

/// The last redrive that has sent dead letters to a topic that their headers do not name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Diversion {
    pub(super) topic: String,
    /// A checksum of its filter, if it had one.
    pub(super) filter: Option<u32>,
    /// Whether any of those records has an origin header.
    #[serde(default)]
    pub(super) has_origins: bool,
}

#[derive(Serialize, Deserialize)]
struct StateFile {
    kind: String,
    from: String,
    #[serde(default)]
    id: String,
    next: BTreeMap<i32, i64>,
    /// [`CompletedOffsets::run_lengths`] for the partitions that have any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    beyond: BTreeMap<i32, Vec<i64>>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    under_way: BTreeMap<i32, i64>,
    ends: Vec<EndOffsets>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    since: Option<Since>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    source_cluster: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    destination: Option<TopicIdentity>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    read: BTreeMap<i32, Position>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    written: BTreeMap<i32, Position>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    offset_maps: BTreeMap<i32, OffsetMap>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    filter: Option<u32>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    caught_up_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    foreign: BTreeMap<i32, ForeignRecords>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    may_keep_deleted_keys: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    redrives_to: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    diversion: Option<Diversion>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    has_gap: bool,
}

/// The metadata that a group commits with the offset of a partition.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct OffsetMetadata {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) under_way: Option<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) beyond: Vec<i64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) ends: Vec<EndOffsets>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) since: Option<Since>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) destination: Option<TopicIdentity>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) read: Option<Position>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) written: Option<Position>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) filter: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) caught_up_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) foreign: Option<ForeignRecords>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) may_keep_deleted_keys: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) redrives_to: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) diversion: Option<Diversion>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_gap: bool,
    /// Whether a copy or a restore has brought it from another topic.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) translated: bool,
}

impl OffsetMetadata {
    pub(super) fn to_json(&self) -> String {
        serde_json::to_string(self).unwrap_or_default()
    }

    fn has_space_for(&self, ends: &EndOffsets) -> bool {
        let length = serde_json::to_string(ends).map_or(usize::MAX, |text| text.len());
        self.to_json().len().saturating_add(length) + 12 <= MAX_METADATA_BYTES
    }
}

impl Resume {
    fn name(&self) -> String {
        match self {
            Resume::No => "the progress".to_owned(),
            Resume::File(path) => path.display().to_string(),
            Resume::Group(group) => format!("group {group}"),
        }
    }

    /// Returns whether the checkpoint has space for one more range of completed offsets.
    pub(super) fn has_space(&self, done: &CompletedOffsets) -> bool {
        let mut beyond = done.run_lengths();
        beyond.extend([i64::MAX; 2]);
        let note =
            OffsetMetadata { id: Uuid::ZERO.to_string(), under_way: Some(i64::MAX), beyond, ..Default::default() };
        !matches!(self, Resume::Group(_)) || note.to_json().len() <= MAX_RANGE_BYTES
    }
}

impl Checkpoint {
    fn grouped_ends(&self) -> Vec<EndOffsets> {
        let mut all: Vec<EndOffsets> = Vec::new();
        for ((topic, p), end) in &self.ends {
            match all.last_mut() {
                Some((known, first, ends))
                    if known == topic && *first + ends.len() as i32 == *p && ends.len() < MAX_ENDS_PER_ENTRY =>
                {
                    ends.push(*end);
                }
                _ => all.push((topic.clone(), *p, vec![*end])),
            }
        }
        all
    }

    /// Returns the offset metadata to commit for each partition.
    fn offset_metadata(&self) -> Result<BTreeMap<i32, String>> {
        let mut ends = self.grouped_ends().into_iter().peekable();
        let mut notes = BTreeMap::new();
        for (&partition, done) in &self.done {
            let under_way = self.in_flight_limits.get(&partition).copied();
            let mut note = OffsetMetadata {
                id: self.id.clone(),
                under_way,
                beyond: done.run_lengths(),
                ends: Vec::new(),
                since: self.since.clone(),
                destination: self.destination.clone(),
                read: self.read.get(&partition).copied(),
                written: self.written.get(&partition).copied(),
                filter: self.filter,
                caught_up_ms: self.caught_up_ms,
                foreign: self.foreign.get(&partition).copied(),
                may_keep_deleted_keys: self.may_keep_deleted_keys,
                redrives_to: self.redrives_to.clone(),
                diversion: self.diversion.clone(),
                has_gap: self.has_gap,
                translated: false,
            };
            while let Some(next) = ends.next_if(|next| note.has_space_for(next)) {
                note.ends.push(next);
            }
            notes.insert(partition, note.to_json());
        }
        if ends.peek().is_none() {
            return Ok(notes);
        }
        Err(OpsError::Blocked {
            message: format!(
                "the end offsets of {} destination partitions do not fit in the group's offset metadata",
                self.ends.len()
            ),
            details: Vec::new(),
            hint: "use --state FILE, which has no size limit".to_owned(),
        })
    }

    /// Returns the offsets that store it in a group.
    pub(super) fn committed_offsets(&self, from: &str) -> Result<Vec<(At, CommittedOffset)>> {
        let offset = |(partition, metadata): (i32, String)| {
            let offset = self.done.get(&partition).map_or(0, |done| done.next);
            ((from.to_owned(), partition), CommittedOffset { offset, leader_epoch: -1, metadata })
        };
        Ok(self.offset_metadata()?.into_iter().map(offset).collect())
    }

    /// Fails if the checkpoint is from another source cluster, or is about another destination than a topic of this name.
    pub(super) fn check_route(
        &self,
        resume: &Resume,
        source: &TopicIdentity,
        destination: Option<&TopicIdentity>,
    ) -> Result<()> {
        let saved_source = TopicIdentity { cluster: self.source_cluster.clone(), ..TopicIdentity::default() };
        let cluster = |identity: &TopicIdentity| identity.cluster.clone().unwrap_or_default();
        let other = match self.destination.as_ref().zip(destination) {
            _ if saved_source.is_in_other_cluster(source) => format!("from cluster {}", cluster(&saved_source)),
            Some((saved, now)) if saved.is_in_other_cluster(now) => format!("to cluster {}", cluster(saved)),
            Some((saved, now)) if saved.topic != now.topic => format!("to topic {}", saved.topic),
            // Only a redrive has no destination.
            None if let Some(saved) = &self.destination => format!("to topic {}", saved.topic),
            _ => return Ok(()),
        };
        Err(OpsError::blocked(
            format!("cannot resume: {} belongs to a copy of {} {other}", resume.name(), source.topic),
            "use another --state or --group for this copy",
        ))
    }

    /// Notes the cluster to which a redrive sends, and its `filter` on keys and headers. Fails if the last run has sent
    /// its records to another cluster. A filter of its own shows that it took only the records that belong there.
    pub(super) fn redrive_to(&mut self, resume: &Resume, cluster: String, filter: Option<u32>) -> Result<()> {
        let had_own_filter = std::mem::replace(&mut self.filter, filter).is_some_and(|last| Some(last) != filter);
        let earlier = match self.redrives_to.replace(cluster.clone()).filter(|earlier| *earlier != cluster) {
            None => return Ok(()),
            // What a killed run has sent can only be found in its own destination.
            Some(_) if had_own_filter && self.in_flight_limits.is_empty() => return Ok(()),
            Some(earlier) if earlier == SAME_CLUSTER => "within the source cluster".to_owned(),
            Some(earlier) => format!("to cluster {earlier}"),
        };
        Err(OpsError::blocked(
            format!("cannot resume: {} belongs to a redrive {earlier}", resume.name()),
            "give this destination its own --group or --state, with which it starts at the first record",
        ))
    }

    /// Returns whether the destination should have records. Offsets that an operator committed have no topic ID, and
    /// only say where to start.
    pub(super) fn expects_records(&self) -> bool {
        match self.destination {
            Some(_) => self.written.values().any(|written| written.offset > 0),
            None => !self.id.is_empty() && self.done.values().any(|done| done.next > 0),
        }
    }

    /// Drops completed offsets beyond the topic's end. The log was truncated, so new records may reuse those offsets.
    pub(super) fn truncate_to(&mut self, ends: &BTreeMap<i32, i64>) {
        for (p, done) in &mut self.done {
            let Some(&end) = ends.get(p) else { continue };
            self.read.remove(p);
            self.maps.remove(p);
            done.next = done.next.min(end);
            done.ranges.retain_mut(|(from, to)| {
                *to = end.min(*to);
                from < to
            });
        }
    }
}

/// Returns whether a job has saved progress. It needs no destination topic, so that a refused command can leave nothing
/// behind. The two IDs are those of the source and the destination cluster.
///
/// # Errors
/// Fails if the progress belongs to another copy, or cannot be read.
pub async fn has_progress(job: &Job, [source, destination]: [&Option<String>; 2]) -> Result<bool> {
    let (Some(saved), Route::Topic(to)) = (load(job).await?, &job.route) else { return Ok(false) };
    let named = |cluster: &Option<String>, topic: &str| TopicIdentity {
        cluster: cluster.clone(),
        topic: topic.to_owned(),
        id: None,
    };
    saved.check_route(&job.resume, &named(source, &job.from), Some(&named(destination, to)))?;
    Ok(true)
}

/// Loads the checkpoint of an earlier run, or returns `None` if there is none.
pub(super) async fn load(job: &Job) -> Result<Option<Checkpoint>> {
    match &job.resume {
        Resume::No => Ok(None),
        Resume::File(path) => load_file(path, &job.from),
        Resume::Group(group) => {
            let committed = match job.source.committed(group, None).await {
                Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => Default::default(),
                result => result?,
            };
            let mut offsets =
                if job.keeps_rest { lasting::load(&job.source, group, &job.from).await? } else { BTreeMap::new() };
            for ((topic, partition), found) in committed {
                offsets.extend(
                    found.ok().filter(|found| topic == job.from && found.offset >= 0).map(|found| (partition, found)),
                );
            }

            refuse_application_group(job, group, &offsets).await?;
            Ok((!offsets.is_empty()).then(|| from_offsets(offsets)))
        }
    }
}

/// Refuses a group whose offsets a consumer has committed. The copy would skip what that has read, and make it skip the
/// rest. The offsets of a reset only say where to start.
async fn refuse_application_group(job: &Job, group: &str, offsets: &BTreeMap<i32, CommittedOffset>) -> Result<()> {
    let is_foreign = |found: &&CommittedOffset| serde_json::from_str::<OffsetMetadata>(&found.metadata).is_err();
    let Some(epoch) = offsets.values().filter(is_foreign).map(|found| found.leader_epoch).max() else { return Ok(()) };
    if epoch < 0 && describe_one(&job.source, group).await?.protocol_type.is_empty() {
        return Ok(());
    }

    let message = format!("group {group} has the offsets of a consumer of {}, which this would move", job.from);
    Err(OpsError::blocked(
        message,
        "choose a new --group; `logbus groups reset-offsets --create` can set where it starts",
    ))
}

/// Fails if the job's group no longer has the offsets that it has `committed`.
pub(super) async fn check_unchanged(job: &Job, committed: &[(At, CommittedOffset)]) -> Result<()> {
    let (Resume::Group(group), false) = (&job.resume, committed.is_empty()) else { return Ok(()) };
    let current = match job.source.committed(group, None).await {
        Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => return Ok(()),
        result => result?,
    };

    let is_replaced = |(at, own): &(At, CommittedOffset)| matches!(current.get(at), Some(Ok(now)) if now.offset >= 0 && (now.offset, &now.metadata) != (own.offset, &own.metadata));
    if !committed.iter().any(is_replaced) {
        return Ok(());
    }
    Err(OpsError::blocked(
        format!(
            "another run has changed the progress of {} in group {group}, so records may have been sent twice",
            job.from
        ),
        "let that run finish, and check the destination for duplicates",
    ))
}

fn from_offsets(offsets: BTreeMap<i32, CommittedOffset>) -> Checkpoint {
    let mut state = Checkpoint::default();
    for (partition, found) in offsets {
        // Metadata that does not parse comes from a manual commit.
        let note: OffsetMetadata = serde_json::from_str(&found.metadata).unwrap_or_default();
        state.done.insert(partition, CompletedOffsets::from_run_lengths(found.offset, &note.beyond));
        state.in_flight_limits.extend(note.under_way.map(|end| (partition, end)));
        state.ends.extend(by_partition(note.ends));
        state.read.extend(note.read.map(|read| (partition, read)));
        state.written.extend(note.written.map(|written| (partition, written)));
        state.foreign.extend(note.foreign.map(|foreign| (partition, foreign)));

        state.may_keep_deleted_keys |= note.may_keep_deleted_keys;
        state.id = if note.id.is_empty() { state.id } else { note.id };
        state.since = note.since.or(state.since);
        state.redrives_to = note.redrives_to.or(state.redrives_to);
        state.diversion = note.diversion.or(state.diversion);
        state.has_gap |= note.has_gap;
        state.filter = note.filter.or(state.filter);
        state.caught_up_ms = note.caught_up_ms.max(state.caught_up_ms);
        state.destination = match (state.destination, note.destination) {
            // Only some partitions have started over, so no topic has the records of all.
            (Some(one), Some(other)) if one != other => Some(TopicIdentity { id: Some(String::new()), ..one }),
            (one, other) => one.or(other),
        };
    }
    state
}

fn load_file(path: &Path, from: &str) -> Result<Option<Checkpoint>> {
    let cannot_resume = |reason: String| OpsError::Invalid(format!("cannot resume from {}: {reason}", path.display()));
    let text = match logbus_client::read_text(path) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(e) if e.kind() == std::io::ErrorKind::IsADirectory => {
            return Err(cannot_resume(format!(
                "it is a directory, as a pattern needs; this topic's file in it is {from}.json"
            )));
        }
        read => read.map_err(|e| cannot_resume(e.to_string()))?,
    };
    let file: StateFile = serde_json::from_str(&text).map_err(|e| cannot_resume(e.to_string()))?;
    if file.kind != KIND || file.from != from {
        return Err(cannot_resume(format!(
            "the file belongs to a different copy (kind {}, source topic {})",
            file.kind, file.from
        )));
    }
    let turns = |p: &i32| file.beyond.get(p).map(Vec::as_slice).unwrap_or_default();
    let done = file.next.iter().map(|(p, next)| (*p, CompletedOffsets::from_run_lengths(*next, turns(p)))).to_map();
    Ok(Some(Checkpoint {
        id: file.id,
        done,
        in_flight_limits: file.under_way,
        ends: by_partition(file.ends).to_map(),
        since: file.since,
        source_cluster: file.source_cluster,
        destination: file.destination,
        read: file.read,
        written: file.written,
        maps: file.offset_maps,
        filter: file.filter,
        caught_up_ms: file.caught_up_ms,
        foreign: file.foreign,
        may_keep_deleted_keys: file.may_keep_deleted_keys,
        redrives_to: file.redrives_to,
        diversion: file.diversion,
        has_gap: file.has_gap,
    }))
}

fn by_partition(ends: Vec<EndOffsets>) -> impl Iterator<Item = (At, i64)> {
    let each = |(topic, first, ends): EndOffsets| (first..).zip(ends).map(move |(p, end)| ((topic.clone(), p), end));
    ends.into_iter().flat_map(each)
}

/// Saves a checkpoint. All records that it covers must already be acknowledged.
pub(super) async fn save(resume: &Resume, cluster: &Cluster, from: &str, state: &Checkpoint) -> Result<()> {
    match resume {
        Resume::No => Ok(()),
        Resume::File(path) => {
            let turns = state.done.iter().map(|(p, done)| (*p, done.run_lengths()));
            let file = StateFile {
                kind: KIND.into(),
                from: from.to_owned(),
                id: state.id.clone(),
                next: state.done.iter().map(|(p, done)| (*p, done.next)).to_map(),
                beyond: turns.filter(|(_, turns)| !turns.is_empty()).to_map(),
                under_way: state.in_flight_limits.clone(),
                ends: state.grouped_ends(),
                since: state.since.clone(),
                source_cluster: state.source_cluster.clone(),
                destination: state.destination.clone(),
                read: state.read.clone(),
                written: state.written.clone(),
                offset_maps: state.maps.clone(),
                filter: state.filter,
                caught_up_ms: state.caught_up_ms,
                foreign: state.foreign.clone(),
                may_keep_deleted_keys: state.may_keep_deleted_keys,
                redrives_to: state.redrives_to.clone(),
                diversion: state.diversion.clone(),
                has_gap: state.has_gap,
            };
            let text = serde_json::to_string(&file).unwrap_or_default();
            replace_file(path, text.as_bytes(), FileClass::Durable)
                .map_err(|e| OpsError::Invalid(format!("cannot write {}: {e}", path.display())))
        }
        Resume::Group(group) => {
            for ((topic, partition), code) in cluster.commit_lasting(group, &state.committed_offsets(from)?).await? {
                if code != ErrorCode::None {
                    let context = format!("cannot commit the offset of {topic}-{partition} for group {group}");
                    return Err(logbus_client::ClientError::refused(context, code, None).into());
                }
            }
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_file_round_trips_and_is_tied_to_its_source() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("state.json");
        let resume = Resume::File(path.clone());
        let cluster = Cluster::new(logbus_client::ClientConfig::new(vec![]));
        let done =
            BTreeMap::from([(0, CompletedOffsets { next: 5, ranges: vec![(7, 9)] }), (1, CompletedOffsets::default())]);
        let ends = BTreeMap::from([(("to".to_owned(), 0), 9)]);
        let since = Some(Since { text: "-5s".into(), ms: 7 });
        let state = Checkpoint {
            id: "i".into(),
            done,
            in_flight_limits: BTreeMap::from([(0, 20)]),
            ends,
            since,
            source_cluster: Some("c".into()),
            destination: Some(TopicIdentity::default()),
            read: BTreeMap::from([(0, Position { offset: 9, leader_epoch: 2 })]),
            written: BTreeMap::from([(0, Position::without_epoch(9))]),
            maps: BTreeMap::from([(0, OffsetMap::resumed(0, Some(3)))]),
            filter: Some(1),
            caught_up_ms: Some(2),
            foreign: BTreeMap::from([(0, ForeignRecords::before(3))]),
            may_keep_deleted_keys: true,
            redrives_to: Some(SAME_CLUSTER.into()),
            diversion: Some(Diversion { topic: "scratch".into(), filter: Some(3), has_origins: true }),
            has_gap: true,
        };
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            assert_eq!(load_file(&path, "from").unwrap(), None);
            save(&resume, &cluster, "from", &state).await.unwrap();
            assert_eq!(load_file(&path, "from").unwrap(), Some(state));
            assert!(load_file(&path, "other").is_err());
            std::fs::write(&path, "{").unwrap();
            assert!(load_file(&path, "from").is_err());
        });
    }

    #[test]
    fn reads_the_fields_of_format_18() {
        let stored = r#"{"id":"i","diversion":{"topic":"scratch","filter":null,"has_origins":true},"has_gap":true}"#;
        let metadata: OffsetMetadata = serde_json::from_str(stored).unwrap();
        assert_eq!(metadata.diversion, Some(Diversion { topic: "scratch".into(), filter: None, has_origins: true }));
        assert!(metadata.has_gap);
    }

    #[test]
    fn a_truncation_drops_the_completed_offsets_behind_it() {
        let mut state = Checkpoint { id: "a".into(), ..Checkpoint::default() };
        state.done = BTreeMap::from([(0, CompletedOffsets { next: 5, ranges: vec![(7, 9), (12, 15)] })]);
        let ends = |end| BTreeMap::from([(0, end)]);
        state.truncate_to(&ends(8));
        assert_eq!(state.done[&0], CompletedOffsets { next: 5, ranges: vec![(7, 8)] });
        state.truncate_to(&ends(3));
        assert_eq!(state.done[&0], CompletedOffsets { next: 3, ranges: vec![] });
    }

    #[test]
    fn offset_metadata_stays_within_the_broker_limit() {
        let many = |n: i64| CompletedOffsets { next: 0, ranges: (1..=n).map(|i| (i * 100, i * 100 + 9)).collect() };
        let group = Resume::Group("g".into());
        assert!(group.has_space(&many(10)) && !group.has_space(&many(2_000)));
        assert!(Resume::File("f".into()).has_space(&many(2_000)));
        let state = |partitions: i32| Checkpoint {
            done: BTreeMap::from([(0, many(100)), (1, CompletedOffsets::default())]),
            ends: (0..partitions).map(|p| (("orders".to_owned(), p), 1_000_000_000 + i64::from(p))).collect(),
            ..Checkpoint::default()
        };
        let notes = state(400).offset_metadata().unwrap();
        assert!(notes.values().all(|note| note.len() <= MAX_METADATA_BYTES));
        let read =
            notes.values().flat_map(|note| by_partition(serde_json::from_str::<OffsetMetadata>(note).unwrap().ends));
        assert_eq!(read.collect::<BTreeMap<_, _>>(), state(400).ends);
        assert!(state(4_000).offset_metadata().unwrap_err().hint().unwrap().contains("--state"));
    }
}
