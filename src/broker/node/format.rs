//! Initial formatting of a node's storage directories.

use std::collections::BTreeSet;

use bytes::Bytes;
use tracing::info;

use logbus_config::BrokerConfig;
use logbus_log::LogError;
use logbus_log::files::MetaProperties;
use logbus_log::storage::{FormatError, FormatRequest, format_storage};
use logbus_model::{CollectRows as _, TimestampMs, Uuid};
use logbus_state::metadata::{LATEST_METADATA_VERSION, bootstrap_records, record_version};

/// Returns the bootstrap records of a new cluster's metadata log, which set its feature levels.
pub fn bootstrap_values() -> Vec<Bytes> {
    bootstrap_records().iter().map(|record| record.to_value(record_version(record, LATEST_METADATA_VERSION))).collect()
}

/// Formats the unformatted directories of a standalone node, which is the only voter of its quorum. Formatted
/// directories are left unchanged, and new ones get their cluster id.
///
/// # Errors
/// Fails if a directory cannot be read or written, or belongs to another node.
pub fn format_if_new(config: &BrokerConfig) -> Result<(), FormatError> {
    let log_dirs = config.log_dirs();
    let metadata_dir = config.metadata_log_dir();
    let all: BTreeSet<_> = log_dirs.iter().chain([&metadata_dir]).to_set();
    let found = all.iter().map(|dir| MetaProperties::read(dir)).collect::<Result<Vec<_>, LogError>>()?;
    // The directories of a broker from ZooKeeper mode are not those of a standalone node.
    if found.iter().all(Option::is_some) || found.iter().flatten().any(MetaProperties::is_version_0) {
        return Ok(());
    }
    let cluster_id =
        found.into_iter().flatten().next().map_or_else(|| Uuid::random().to_string(), |meta| meta.cluster_id);
    let request = FormatRequest {
        cluster_id: &cluster_id,
        node_id: config.node_id(),
        log_dirs: &log_dirs,
        metadata_dir: &metadata_dir,
        bootstrap: &bootstrap_values(),
        sole_voter: Some(&[]),
        ignore_formatted: true,
        now: TimestampMs::now(),
    };
    for (dir, _) in format_storage(&request, &mut Uuid::random)?.formatted {
        info!(dir = %dir.display(), cluster_id, "formatted storage directory");
    }
    Ok(())
}
