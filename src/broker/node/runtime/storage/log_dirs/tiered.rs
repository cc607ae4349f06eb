//! Refuses to start a node that has replicas of tiered topics, but cannot use tiered storage or would compact them.
//!
//! Their remote records would be unreadable, and opening such a log would trim the leader epochs that locate them.
//! The check only reads, and runs before the directories are locked or changed.

use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use tracing::warn;

use logbus_config::{BrokerConfig, TopicConfig};
use logbus_log::LogError;
use logbus_log::files::{FileKind, parse_dir_name, parse_file_name, segment_file_name};
use logbus_log::inspect::{SegmentReader, SegmentStep};
use logbus_log::storage::{CheckpointRecord, METADATA_DIR, checkpoints_in, read_checkpoint};
use logbus_model::{CollectRows as _, Offset, Uuid};
use logbus_segment_objects::NoStorage;
use logbus_state::metadata::ConfigKind;
use logbus_wire::compression::DEFAULT_DECOMPRESSED_LIMIT;
use logbus_wire::records::metadata::{ConfigRecord, MetadataRecord};

/// The entries of a log directory that show that Kafka or logbus used tiered storage.
const TRACES: [&str; 2] = ["remote-log-index-cache", logbus_tiering::SNAPSHOT_FILE];

/// Returns an error that prevents startup if this node, which does not use tiered storage for `reason`, has a replica
/// of a topic with `remote.storage.enable=true`.
pub(crate) fn refuse_tiered_topics(config: &BrokerConfig, reason: &NoStorage) -> Result<(), String> {
    check(&config.log_dirs(), &config.metadata_log_dir(), reason)
}

/// Returns an error that prevents startup if a tiered topic with a replica here inherits `compact` from the config file.
/// The controller refuses the same value as a dynamic config.
pub(crate) fn refuse_compacted_tiers(config: &BrokerConfig) -> Result<(), String> {
    if !TopicConfig::new(config, []).cleanup_policy.compact {
        return Ok(());
    }
    check_policy(&config.log_dirs(), &config.metadata_log_dir(), &config.node_id().to_string())
}

fn check_policy(log_dirs: &[PathBuf], metadata_dir: &Path, node_id: &str) -> Result<(), String> {
    let names: Vec<String> = log_dirs.iter().flat_map(|dir| file_names(dir)).collect();
    if !names.iter().any(|name| TRACES.contains(&name.as_str())) {
        return Ok(());
    }
    let topics = Topics::with_replicas(&names, metadata_dir);
    let dynamic = topics.default_policies.get(node_id).or_else(|| topics.default_policies.get(""));
    let inheriting: Vec<&str> = topics.tiered.difference(&topics.with_policy).map(String::as_str).collect();
    if inheriting.is_empty() || dynamic.is_some_and(|policy| !policy.contains("compact")) {
        return Ok(());
    }
    Err(format!(
        "log.cleanup.policy contains compact, but this node has replicas of tiered topics that inherit it: {}. A tiered \
         topic cannot be compacted. Nothing was changed. Remove compact from log.cleanup.policy. To use that default, \
         first set cleanup.policy=delete on these topics while this node is running",
        inheriting.join(", ")
    ))
}

fn check(log_dirs: &[PathBuf], metadata_dir: &Path, reason: &NoStorage) -> Result<(), String> {
    let names: Vec<String> = log_dirs.iter().flat_map(|dir| file_names(dir)).collect();
    // Early versions of logbus accepted the topic config, to no effect, and their directories must still open. This also
    // spares an ordinary restart a second read of the metadata log.
    let was_logbus = names.iter().any(|name| name.starts_with("logbus-"));
    if was_logbus && *reason == NoStorage::Disabled && !names.iter().any(|name| TRACES.contains(&name.as_str())) {
        return Ok(());
    }
    let topics = Topics::with_replicas(&names, metadata_dir);
    let tiered: Vec<&str> = topics.tiered.iter().map(String::as_str).collect();
    if tiered.is_empty() {
        return Ok(());
    }
    let remedy = match reason {
        NoStorage::Disabled => {
            "Set remote.log.storage.system.enable=true, and name their bucket in logbus.remote.storage.url or in the \
             rsm.config.* settings of Aiven's plugin"
        }
        NoStorage::NotABroker => "Restore the broker role, or start the controller with other log directories",
        NoStorage::Unusable(_) => {
            "Correct the config. If logbus cannot read the bucket, start Apache Kafka on these directories again, copy \
             the records that you need to topics without tiered storage, and delete the tiered topics"
        }
    };
    Err(format!(
        "this node has replicas of topics with remote.storage.enable=true: {}. It cannot read their remote records: \
         {reason}. Nothing was changed. {remedy}",
        tiered.join(", ")
    ))
}

fn is_true(value: &str) -> bool {
    value.trim().eq_ignore_ascii_case("true")
}

/// Lists a directory. Read errors are ignored here and reported when the log directories are opened.
fn file_names(dir: &Path) -> impl Iterator<Item = String> + use<> {
    fs::read_dir(dir).into_iter().flatten().flatten().filter_map(|entry| entry.file_name().into_string().ok())
}

/// The part of the cluster metadata that the check needs.
#[derive(Default)]
struct Topics {
    names: HashMap<Uuid, String>,
    tiered: BTreeSet<String>,
    /// The topics with a `cleanup.policy` of their own.
    with_policy: BTreeSet<String>,
    /// The dynamic `log.cleanup.policy` by broker ID, which is empty for the whole cluster.
    default_policies: HashMap<String, String>,
}

impl Topics {
    /// Reads the metadata, and keeps the tiered topics that have a replica among the `names` in the log directories.
    fn with_replicas(names: &[String], metadata_dir: &Path) -> Topics {
        let partitions = names.iter().filter_map(|name| parse_dir_name(name));
        let local: BTreeSet<String> = partitions.map(|(partition, _)| partition.topic.as_str().to_owned()).collect();
        let mut topics = Topics::default();
        if let Err(error) = topics.read(&metadata_dir.join(METADATA_DIR)) {
            // Opening the metadata log later repairs the corruption or fails the startup.
            warn!(%error, "the check for topics with tiered storage covers only part of the metadata log");
        }
        topics.tiered.retain(|topic| local.contains(topic));
        topics
    }

    /// Applies the newest snapshot and the log after it.
    fn read(&mut self, dir: &Path) -> Result<(), LogError> {
        let mut from = Offset::ZERO;
        if let Some((name, path)) = checkpoints_in(dir)?.pop() {
            from = name.end;
            read_checkpoint(&path, |record| match record {
                CheckpointRecord::Data(value) => self.apply(&path, value),
                CheckpointRecord::Control(..) => Ok(()),
            })?;
        }
        let segment = |name: String| match parse_file_name(&name) {
            Some((base, FileKind::Log, "")) => Some(base),
            _ => None,
        };
        let bases: BTreeSet<Offset> = file_names(dir).filter_map(segment).to_set();
        let first = bases.range(..=from).next_back().copied().unwrap_or(from);
        bases
            .range(first..)
            .try_for_each(|base| self.read_segment(&dir.join(segment_file_name(*base, FileKind::Log)), from))
    }

    fn read_segment(&mut self, path: &Path, from: Offset) -> Result<(), LogError> {
        let mut reader = SegmentReader::open(path)?;
        while let SegmentStep::Batch(batch) = reader.next_batch()? {
            let is_control = batch.entry.header.is_some_and(|header| header.is_control());
            if !batch.is_valid || is_control || batch.entry.last_offset < from {
                continue;
            }
            let loaded = reader.load(&batch, DEFAULT_DECOMPRESSED_LIMIT)?.map_err(|error| corrupt(path, &error))?;
            for record in loaded.records().into_iter().flatten() {
                let record = record.map_err(|error| corrupt(path, &error))?;
                if let Some(value) = record.value.filter(|_| record.offset >= from) {
                    self.apply(path, value)?;
                }
            }
        }
        Ok(())
    }

    fn apply(&mut self, path: &Path, value: &[u8]) -> Result<(), LogError> {
        match MetadataRecord::from_value(Bytes::copy_from_slice(value)).map_err(|error| corrupt(path, &error))?.0 {
            MetadataRecord::TopicRecord(topic) => drop(self.names.insert(topic.topic_id, topic.name)),
            MetadataRecord::RemoveTopicRecord(topic) => {
                if let Some(name) = self.names.remove(&topic.topic_id) {
                    self.tiered.remove(&name);
                    self.with_policy.remove(&name);
                }
            }
            MetadataRecord::ConfigRecord(config) => self.apply_config(config),
            _ => {}
        }
        Ok(())
    }

    fn apply_config(&mut self, config: ConfigRecord) {
        let ConfigRecord { resource_type, resource_name: resource, name, value } = config;
        let (topics, is_set) = match name.as_str() {
            "log.cleanup.policy" if resource_type == ConfigKind::Broker.code() => {
                match value {
                    Some(policy) => self.default_policies.insert(resource, policy),
                    None => self.default_policies.remove(&resource),
                };
                return;
            }
            _ if resource_type != ConfigKind::Topic.code() => return,
            "remote.storage.enable" => (&mut self.tiered, value.as_deref().is_some_and(is_true)),
            "cleanup.policy" => (&mut self.with_policy, value.is_some()),
            _ => return,
        };
        if is_set {
            topics.insert(resource);
        } else {
            topics.remove(&resource);
        }
    }
}

fn corrupt(path: &Path, reason: &dyn std::fmt::Display) -> LogError {
    LogError::Corrupt { path: path.to_owned(), reason: reason.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_log::storage::{CheckpointName, CheckpointWriter, CommitCheckpoint};
    use logbus_model::{LeaderEpoch, TimestampMs};
    use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
    use logbus_wire::records::metadata::{RemoveTopicRecord, TopicRecord};

    fn created() -> MetadataRecord {
        MetadataRecord::TopicRecord(TopicRecord { name: "clicks".to_owned(), topic_id: Uuid(7) })
    }

    fn tiered(value: &str) -> MetadataRecord {
        MetadataRecord::ConfigRecord(ConfigRecord {
            resource_type: ConfigKind::Topic.code(),
            resource_name: "clicks".to_owned(),
            name: "remote.storage.enable".to_owned(),
            value: Some(value.to_owned()),
        })
    }

    /// Creates a log directory with a replica of `clicks` and a metadata log of these records.
    fn directory(records: &[MetadataRecord]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for name in ["clicks-0", METADATA_DIR] {
            fs::create_dir(dir.path().join(name)).unwrap();
        }
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        for record in records {
            batch.append(&RecordToWrite { value: Some(&record.to_value(0)), ..RecordToWrite::default() });
        }
        let segment = dir.path().join(METADATA_DIR).join(segment_file_name(Offset::ZERO, FileKind::Log));
        fs::write(segment, batch.build().unwrap()).unwrap();
        dir
    }

    fn refusal(dir: &tempfile::TempDir, is_enabled: bool) -> Option<String> {
        let reason = if is_enabled { NoStorage::Unusable("encrypted".to_owned()) } else { NoStorage::Disabled };
        check(&[dir.path().to_owned()], dir.path(), &reason).err()
    }

    #[test]
    fn tiered_topic_prevents_startup_until_deleted_or_untiered() {
        assert!(refusal(&directory(&[created(), tiered("true")]), false).unwrap().contains("=true: clicks."));
        assert_eq!(refusal(&directory(&[created(), tiered("true"), tiered("false")]), true), None);
        let removed = MetadataRecord::RemoveTopicRecord(RemoveTopicRecord { topic_id: Uuid(7) });
        assert_eq!(refusal(&directory(&[created(), tiered("true"), removed, created()]), true), None);
    }

    #[test]
    fn a_compacting_default_prevents_startup_only_if_a_tiered_topic_inherits_it() {
        let refuses = |kind: ConfigKind, resource: &str, name: &str| {
            let resource_name = resource.to_owned();
            let name = name.to_owned();
            let value = Some("delete".to_owned());
            let policy = ConfigRecord { resource_type: kind.code(), resource_name, name, value };
            let dir = directory(&[created(), tiered("true"), MetadataRecord::ConfigRecord(policy)]);
            fs::write(dir.path().join(logbus_tiering::SNAPSHOT_FILE), "").unwrap();
            check_policy(&[dir.path().to_owned()], dir.path(), "1").is_err()
        };
        assert!(refuses(ConfigKind::Topic, "other", "cleanup.policy"));
        assert!(!refuses(ConfigKind::Topic, "clicks", "cleanup.policy"));
        assert_eq!(
            ["", "1", "2"].map(|id| refuses(ConfigKind::Broker, id, "log.cleanup.policy")),
            [false, false, true]
        );
    }

    #[test]
    fn a_tiered_topic_is_found_in_a_snapshot() {
        let dir = directory(&[created(), tiered("false")]);
        let name = CheckpointName { end: Offset(3), epoch: LeaderEpoch(1) };
        let path = dir.path().join(METADATA_DIR).join(name.file_name());
        let mut snapshot = CheckpointWriter::create(&path, name.epoch, TimestampMs(0), TimestampMs(0)).unwrap();
        for record in [created(), tiered("true")] {
            snapshot.record(&record.to_value(0)).unwrap();
        }
        snapshot.finish(CommitCheckpoint::Durable).unwrap();
        assert!(refusal(&dir, false).is_some());
    }

    #[test]
    fn config_from_an_older_logbus_prevents_startup_only_if_tiered_storage_was_used() {
        let dir = directory(&[created(), tiered("true")]);
        fs::write(dir.path().join(logbus_log::files::WRITTEN_CHECKPOINT), "").unwrap();
        assert_eq!(refusal(&dir, false), None);
        assert!(refusal(&dir, true).unwrap().contains("remote records: encrypted."));
        for trace in TRACES.map(|name| dir.path().join(name)) {
            fs::write(&trace, "").unwrap();
            assert!(refusal(&dir, false).unwrap().contains("Set remote.log.storage.system.enable=true"));
            fs::remove_file(trace).unwrap();
        }
    }
}
