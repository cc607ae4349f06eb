//! The records that a controller writes when it becomes active.

use std::path::Path;

use super::Active;
use logbus_log::LogError;
use logbus_log::storage::{BOOTSTRAP_CHECKPOINT, CheckpointRecord, FIRST_CHECKPOINT, METADATA_DIR, read_checkpoint};
use logbus_model::BrokerId;
use logbus_state::controller::{Decision, MIN_ISR};
use logbus_state::metadata::{ConfigKind, ELR_FEATURE, MetadataChanges, bootstrap_records};
use logbus_wire::records::metadata::{AbortTransactionRecord, ConfigRecord, MetadataRecord};

/// Aborts a metadata transaction that a previous controller left open (KIP-868), which discards its records.
pub(super) fn abort_transaction() -> Decision<()> {
    let reason = "another controller took over".to_owned();
    let record = AbortTransactionRecord { reason: Some(reason) };
    Decision { records: vec![MetadataRecord::AbortTransactionRecord(record)], answer: () }
}

/// Returns the bootstrap records if the cluster is new, and this controller's registration if it is new or changed.
pub(super) fn activation(active: &Active) -> Decision<()> {
    let mut records = Vec::new();
    if active.tip.features().metadata_version() == 0 {
        records = bootstrap(&active.settings.metadata_dir);
        let elr = records.iter().any(|record| {
            matches!(record, MetadataRecord::FeatureLevelRecord(r) if r.name == ELR_FEATURE && r.feature_level > 0)
        });
        if elr {
            // KIP-966 requires a cluster-wide `min.insync.replicas`. Writing it once keeps a broker's properties file
            // from changing it.
            records.push(MetadataRecord::ConfigRecord(ConfigRecord {
                resource_type: ConfigKind::Broker.code(),
                resource_name: String::new(),
                name: MIN_ISR.to_owned(),
                value: Some(active.settings.defaults.cluster_min_isr()),
            }));
        }
    }

    let own = &active.settings.registration;
    let mut bootstrapped = active.tip.clone();
    // `EventLoop::process` reports bootstrap records that cannot be applied.
    let _ = records.iter().try_for_each(|record| bootstrapped.apply(record, &mut MetadataChanges::default()));
    // Below that level, Kafka cannot write a snapshot of an image that has a registration.
    if bootstrapped.features().registers_controllers()
        && active.tip.controller(BrokerId(own.controller_id)) != Some(own)
    {
        records.push(MetadataRecord::RegisterControllerRecord(own.clone()));
    }
    Decision { records, answer: () }
}

/// Reads the bootstrap records that `kafka-storage` wrote. They are next to the log before Kafka 4.3, and in the
/// initial snapshot since.
fn bootstrap(dir: &Path) -> Vec<MetadataRecord> {
    let paths = [dir.join(METADATA_DIR).join(FIRST_CHECKPOINT.file_name()), dir.join(BOOTSTRAP_CHECKPOINT)];
    for path in &paths {
        match read_records(path) {
            Ok(records) if records.is_empty() => {}
            Ok(records) => return records,
            Err(error) if error.is_not_found() => {}
            Err(error) => tracing::warn!("{error}; bootstrapping with the default feature levels of this release"),
        }
    }
    bootstrap_records()
}

fn read_records(path: &Path) -> Result<Vec<MetadataRecord>, LogError> {
    let mut records = Vec::new();
    read_checkpoint::<LogError>(path, |record| {
        if let CheckpointRecord::Data(value) = record {
            let (record, _) = MetadataRecord::from_value(bytes::Bytes::copy_from_slice(value))
                .map_err(|e| LogError::Corrupt { path: path.to_owned(), reason: e.to_string() })?;
            records.push(record);
        }
        Ok(())
    })?;
    Ok(records)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_log::storage::{CheckpointWriter, CommitCheckpoint};
    use logbus_model::{LeaderEpoch, TimestampMs};
    use logbus_state::metadata::LATEST_METADATA_VERSION;
    use logbus_wire::records::metadata::FeatureLevelRecord;

    fn write(path: &Path, feature_level: i16) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        let level = FeatureLevelRecord { name: "metadata.version".to_owned(), feature_level };
        let mut file = CheckpointWriter::create(path, LeaderEpoch(0), TimestampMs(0), TimestampMs(0)).unwrap();
        file.record(&MetadataRecord::from(level).to_value(0)).unwrap();
        file.finish(CommitCheckpoint::Durable).unwrap();
    }

    fn first_level(dir: &Path) -> i16 {
        let Some(MetadataRecord::FeatureLevelRecord(first)) = bootstrap(dir).into_iter().next() else { panic!() };
        first.feature_level
    }

    #[test]
    fn bootstraps_from_either_checkpoint_location() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(first_level(dir.path()), LATEST_METADATA_VERSION);
        write(&dir.path().join(BOOTSTRAP_CHECKPOINT), 19);
        assert_eq!(first_level(dir.path()), 19);
        write(&dir.path().join(METADATA_DIR).join(FIRST_CHECKPOINT.file_name()), 21);
        assert_eq!(first_level(dir.path()), 21);
    }
}
