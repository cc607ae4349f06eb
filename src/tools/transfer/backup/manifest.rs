//! The manifest: everything in a backup except the records.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::damaged;
use super::frame::crc32c;
use super::progress::Progress;
use crate::fetch::Batch;
use crate::transfer::Position;
use crate::transfer::preflight::{Configs, SourceConfigs};
use logbus_client::At;
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::{format, plural};
use logbus_ops::acls::{Acl, Entry, Operation, Pattern, PatternType, Permission, ResourceType};
use logbus_ops::groups::translated::PositionKind;
use logbus_ops::{OpsError, Result};

/// The format of data files, and of a manifest whose data files are numbered.
pub(super) const FORMAT: u16 = 1;
/// The format of a manifest that names a data file.
const NAMED_FILES_FORMAT: u16 = 2;
/// The format of a manifest that has other names for topics than its data files.
const RENAMED_TOPICS_FORMAT: u16 = 3;
/// Length to which a topic name is cut before a suffix is added.
const MAX_NAME_PREFIX: usize = 230;

/// The description of a backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Manifest {
    /// The ID of the source cluster.
    pub cluster_id: Option<String>,
    /// The runs that wrote the backup, oldest first.
    pub runs: Vec<Run>,
    /// The topics, by name.
    pub topics: BTreeMap<String, Topic>,
    pub(super) acls: Option<Vec<StoredAcl>>,
    /// The contents of the Schema Registry.
    pub schemas: Option<logbus_registry::backup::Backup>,
    pub(super) files: Vec<FileEntry>,
    /// What the last run that selected each topic could not save.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shortfalls: Vec<Shortfall>,
    /// The session that saved the manifest. It makes the text differ from that of every other writer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) writer: Option<String>,
}

/// One run of `backup create`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Run {
    /// Start time, in milliseconds since the Unix epoch.
    pub started_ms: i64,
    /// End time, or `None` if the run did not reach the end of every partition.
    pub finished_ms: Option<i64>,
    /// Whether the run selected every topic of the cluster.
    pub all_topics: bool,
    /// Number of records that the run added.
    pub records: i64,
    /// Size of their batches.
    pub bytes: i64,
}

/// A topic, as of the last run that selected it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Topic {
    /// The topic ID, if the cluster has topic IDs.
    pub id: Option<String>,
    /// The replication factor.
    pub replication_factor: i16,
    /// The configs that are set on the topic itself.
    pub configs: BTreeMap<String, String>,
    /// The partitions, in order.
    pub partitions: Vec<Partition>,
    /// The committed offsets, by group and partition.
    pub(super) groups: BTreeMap<String, BTreeMap<i32, StoredOffset>>,
    /// The start offsets of share groups.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) share_groups: BTreeMap<String, BTreeMap<i32, StoredOffset>>,
    /// The brokers' values of the other configs that decide which records the topic accepts and keeps.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) inherited_configs: Configs,
    /// Missing if an older release has saved the manifest. See [`Manifest::progress`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) progress: Option<Progress>,
    /// The name that the topic had in the cluster, if another log has replaced it there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) replaced: Option<String>,
    /// Whether that is a newer backup of the same compacted log. A restore then takes this one only by name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub superseded: bool,
}

/// The part of a partition that is in the backup.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Partition {
    /// The offset at which the next run continues.
    pub next_offset: i64,
    /// Number of records.
    pub records: i64,
    /// Size of their batches.
    pub bytes: i64,
    /// Size of the largest batch.
    pub max_batch_bytes: i64,
    /// The largest timestamp.
    pub max_timestamp_ms: Option<i64>,
    /// Offset ranges, with an exclusive end, that the cluster deleted before they were backed up.
    pub missed: Vec<(i64, i64)>,
    /// Number of records that `backup prune` has removed from the start.
    #[serde(default)]
    pub pruned_records: i64,
    /// The end of the last batch that was read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) position: Option<Position>,
    /// Whether the cluster had deleted all of these records at the last run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) deleted_in_source: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StoredOffset {
    pub(super) offset: i64,
    pub(super) metadata: String,
}

/// An ACL binding, with the enum names of Kafka's Java API.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StoredAcl {
    resource_type: String,
    resource_name: String,
    pattern_type: String,
    principal: String,
    host: String,
    operation: String,
    permission: String,
}

/// The valid part of a data file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct DataFile {
    pub(super) bytes: u64,
    pub(super) checksum: u32,
}

/// A data file in the manifest's list.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct FileEntry {
    /// Without a name, the file is numbered by its position in the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) name: Option<String>,
    pub(super) bytes: u64,
    pub(super) checksum: u32,
    /// The largest timestamp of the oldest batch, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) oldest_ms: Option<i64>,
    /// The name in the manifest of each topic that was replaced after the file was written, by its name in the file.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) renamed: BTreeMap<String, String>,
}

impl FileEntry {
    pub(super) const fn content(&self) -> DataFile {
        DataFile { bytes: self.bytes, checksum: self.checksum }
    }
}

impl From<DataFile> for FileEntry {
    fn from(DataFile { bytes, checksum }: DataFile) -> FileEntry {
        FileEntry { name: None, bytes, checksum, oldest_ms: None, renamed: BTreeMap::new() }
    }
}

pub(super) fn numbered_name(index: usize) -> String {
    format!("{index:08}.records")
}

/// Returns whether logbus could have given a data file this name. No other file is ever read or deleted.
pub(super) fn is_data_file(name: &str) -> bool {
    let is_stem = |stem: &str| stem.len() >= 8 && stem.chars().all(|c| c.is_ascii_hexdigit() || c == '-');
    name.strip_suffix(".records").is_some_and(is_stem)
}

/// The JSON document around a manifest. The checksum covers the text of `backup`.
#[derive(Deserialize)]
struct Envelope<'a> {
    crc32c: u32,
    #[serde(borrow)]
    backup: &'a RawValue,
}

/// The only part of the document that every format version has.
#[derive(Deserialize)]
struct Version {
    format: u64,
}

impl Manifest {
    /// Returns whether the last run has finished, no topic is unfinished, and nothing was left out.
    pub fn is_complete(&self) -> bool {
        self.has_last_run_finished() && self.unfinished(&|_| true).is_empty() && self.lacking().is_empty()
    }

    /// Returns what the last runs could not save, and the holes that any run has left.
    pub fn lacking(&self) -> Vec<Shortfall> {
        let hole = |(name, topic): (&String, &Topic)| {
            let offsets = plural(format::grouped(topic.missed_offsets()), "offset");
            let fact = format!("the cluster deleted {offsets} of topic {name} before they were backed up");
            let hint = "the gap stays until `backup prune` removes the records after it, or you start a new backup";
            Shortfall::new(Part::Records, fact, hint).in_topic(name)
        };
        let holes = self.topics.iter().filter(|(_, topic)| topic.missed_offsets() > 0).map(hole);
        let tombstones = self.lacking_tombstones(&|_, topic| topic.replaced.is_none());
        self.shortfalls.iter().cloned().chain(holes).chain(tombstones).collect()
    }

    /// Returns whether the last run has reached the end of every partition that it selected.
    pub fn has_last_run_finished(&self) -> bool {
        self.runs.last().is_some_and(|run| run.finished_ms.is_some())
    }

    /// Returns the number of ACLs, or `None` if ACLs were not backed up.
    pub fn acl_count(&self) -> Option<usize> {
        self.acls.as_ref().map(Vec::len)
    }

    pub(super) fn partition(&self, (topic, index): &At) -> Option<&Partition> {
        self.topics.get(topic)?.partitions.get(usize::try_from(*index).ok()?)
    }

    pub(super) fn partition_mut(&mut self, (topic, index): &At) -> Option<&mut Partition> {
        self.topics.get_mut(topic)?.partitions.get_mut(usize::try_from(*index).ok()?)
    }

    /// Moves a topic to a name that neither the backup nor the cluster has, so that a new log can take its place.
    /// Returns that name.
    pub(super) fn replace(&mut self, name: &str, in_cluster: &[String]) -> String {
        let candidates = (1..u64::MAX).map(|number| format!("{name:.MAX_NAME_PREFIX$}-replaced-{number}"));
        let mut free = candidates.filter(|new| !self.topics.contains_key(new) && !in_cluster.contains(new));
        let new = free.next().unwrap_or_default();
        if let Some(mut topic) = self.topics.remove(name) {
            topic.replaced.get_or_insert_with(|| name.to_owned());
            self.topics.insert(new.clone(), topic);
        }
        for file in &mut self.files {
            file.renamed.values_mut().filter(|earlier| *earlier == name).for_each(|earlier| earlier.clone_from(&new));
            file.renamed.entry(name.to_owned()).or_insert_with(|| new.clone());
        }
        new
    }

    /// Like [`Manifest::replace`], for a compacted topic whose log is read again from its start.
    pub(super) fn supersede(&mut self, name: &str, in_cluster: &[String]) -> String {
        if let Some(topic) = self.topics.get_mut(name) {
            topic.superseded = true;
            // No run will continue it, and it must not keep the backup unfinished.
            topic.progress.iter_mut().for_each(|progress| progress.finish(progress.complete_as_of_ms));
        }
        self.replace(name, in_cluster)
    }

    /// Returns the data files in order, with their names.
    pub(super) fn named_files(&self) -> impl Iterator<Item = (String, &FileEntry)> {
        let files = self.files.iter().enumerate();
        files.map(|(index, file)| (file.name.clone().unwrap_or_else(|| numbered_name(index)), file))
    }

    pub(super) fn encode(&self) -> serde_json::Result<String> {
        let backup = serde_json::to_string_pretty(self)?;
        let crc = crc32c(&[backup.as_bytes()]);
        let format = if self.files.iter().any(|file| !file.renamed.is_empty()) {
            RENAMED_TOPICS_FORMAT
        } else if self.files.iter().any(|file| file.name.is_some()) {
            NAMED_FILES_FORMAT
        } else {
            FORMAT
        };
        Ok(format!("{{\"format\": {format}, \"crc32c\": {crc}, \"backup\": {backup}}}\n"))
    }

    /// Parses and verifies a manifest. `name` is its source, for errors.
    pub(super) fn decode(name: &str, json: &[u8]) -> Result<Manifest> {
        let invalid = |e: serde_json::Error| damaged(name, format!("the manifest is invalid: {e}"));
        let json = logbus_model::text::without_mark(json);
        let Version { format } = serde_json::from_slice(json).map_err(invalid)?;
        if ![FORMAT, NAMED_FILES_FORMAT, RENAMED_TOPICS_FORMAT].map(u64::from).contains(&format) {
            return Err(unsupported_format(name, format));
        }
        let envelope: Envelope<'_> = serde_json::from_slice(json).map_err(invalid)?;
        // An editor or a file transfer may have converted the line endings, which changes no value.
        let text = envelope.backup.get().replace("\r\n", "\n");
        if crc32c(&[text.as_bytes()]) != envelope.crc32c {
            return Err(damaged(name, "the manifest does not match its checksum"));
        }
        let manifest: Manifest = serde_json::from_str(&text).map_err(invalid)?;
        if !manifest.named_files().all(|(name, _)| is_data_file(&name)) {
            return Err(damaged(name, "the manifest has an invalid file name"));
        }
        Ok(manifest)
    }
}

pub(super) fn unsupported_format(name: &str, format: u64) -> OpsError {
    OpsError::blocked(
        format!("{name} has backup format {format}, which this version of logbus cannot read"),
        "use the version of logbus that created the backup, or a later one",
    )
}

impl Topic {
    /// Returns the number of records.
    pub fn records(&self) -> i64 {
        self.partitions.iter().map(|partition| partition.records).sum()
    }

    /// Returns the size of the batches.
    pub fn bytes(&self) -> i64 {
        self.partitions.iter().map(|partition| partition.bytes).sum()
    }

    /// Returns the largest timestamp.
    pub fn max_timestamp_ms(&self) -> Option<i64> {
        self.partitions.iter().filter_map(|partition| partition.max_timestamp_ms).max()
    }

    /// Returns the number of offsets that the cluster deleted before they were backed up.
    pub fn missed_offsets(&self) -> i64 {
        self.partitions.iter().flat_map(|partition| &partition.missed).map(|(start, end)| end - start).sum()
    }

    /// Returns the number of records that `backup prune` has removed.
    pub fn pruned_records(&self) -> i64 {
        self.partitions.iter().map(|partition| partition.pruned_records).sum()
    }

    /// Returns the groups that have committed offsets for the topic.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.positions().map(|(group, ..)| group.as_str())
    }

    /// Returns the offsets of each group.
    pub(super) fn positions(&self) -> impl Iterator<Item = (&String, PositionKind, &BTreeMap<i32, StoredOffset>)> {
        let committed = self.groups.iter().map(|(group, offsets)| (group, PositionKind::Committed, offsets));
        committed.chain(self.share_groups.iter().map(|(group, offsets)| (group, PositionKind::Share, offsets)))
    }

    pub(super) fn source_configs(&self) -> SourceConfigs {
        SourceConfigs { overrides: self.configs.clone(), inherited: self.inherited_configs.clone() }
    }
}

impl Partition {
    pub(super) fn add(&mut self, batch: &Batch) {
        let bytes = batch.bytes.len() as i64;
        self.records += batch.record_count();
        self.bytes += bytes;
        self.max_batch_bytes = self.max_batch_bytes.max(bytes);
        self.max_timestamp_ms = self.max_timestamp_ms.max(Some(batch.header.max_timestamp.0));
    }

    /// Accounts for pruned batches that end at `end_offset`. A hole before them would have been pruned too.
    pub(super) fn remove_oldest(&mut self, records: i64, bytes: i64, end_offset: i64) {
        self.missed.retain(|(_, end)| *end > end_offset);
        self.records -= records;
        self.bytes -= bytes;
        self.pruned_records += records;
        self.max_timestamp_ms = self.max_timestamp_ms.filter(|_| self.records > 0);
    }
}

impl From<Acl> for StoredAcl {
    fn from(Acl { pattern, entry }: Acl) -> StoredAcl {
        StoredAcl {
            resource_type: pattern.kind.to_string(),
            resource_name: pattern.name,
            pattern_type: pattern.pattern.to_string(),
            principal: entry.principal,
            host: entry.host,
            operation: entry.operation.to_string(),
            permission: entry.permission.to_string(),
        }
    }
}

impl StoredAcl {
    /// Returns the ACL, or `None` if this version does not know one of its enum values.
    pub(super) fn parse(&self) -> Option<Acl> {
        let word = |name: &str| name.replace('_', "");
        Some(Acl {
            pattern: Pattern {
                kind: ResourceType::from_word(&word(&self.resource_type))?,
                name: self.resource_name.clone(),
                pattern: PatternType::from_word(&self.pattern_type)?,
            },
            entry: Entry {
                principal: self.principal.clone(),
                host: self.host.clone(),
                operation: Operation::from_word(&word(&self.operation))?,
                permission: Permission::from_word(&self.permission)?,
            },
        })
    }
}
