//! The first stages of a start: reads the node's identity and opens its log directories.

use tracing::warn;

use super::StartError;
use super::settings::{file_limit, quorum_settings};
use super::zookeeper::refuse_zookeeper_mode;
use crate::runtime::cluster::quorum::QuorumSettings;
use crate::runtime::storage::log_dirs::{LogDirError, LogDirs, refuse_compacted_tiers, refuse_tiered_topics};
use logbus_config::BrokerConfig;
use logbus_log::files::{MetaProperties, close_log_dir, discard_unsynced_after_failure, free_space_for_startup};
use logbus_log::set_max_open_files;
use logbus_model::Uuid;
use logbus_platform::permissions::StillOpen;
use logbus_segment_objects::StorageSetup;

/// Returns the quorum settings with the IDs from `meta.properties`, and refuses directories that logbus cannot serve.
/// Changes no file.
pub(super) fn read_identity(config: &BrokerConfig) -> Result<QuorumSettings, StartError> {
    refuse_zookeeper_mode(config).map_err(StartError::Unsupported)?;
    let dir = config.metadata_log_dir();
    let meta = MetaProperties::read(&dir).map_err(LogDirError::from)?.ok_or(StartError::NotFormatted(dir))?;
    check_tiered_storage(config).map_err(StartError::Unsupported)?;
    Ok(quorum_settings(config, &meta.cluster_id, meta.directory_id.unwrap_or(Uuid::ZERO)))
}

fn check_tiered_storage(config: &BrokerConfig) -> Result<(), String> {
    let setup = StorageSetup::of_broker(config)?;
    match &setup.storage {
        Ok(_) => refuse_compacted_tiers(config)?,
        Err(reason) => refuse_tiered_topics(config, reason)?,
    }
    for warning in &setup.warnings {
        warn!("{warning}");
    }
    Ok(())
}

/// Closes the log directories to other users, and locks and lists them.
pub(super) fn open(config: &BrokerConfig, cluster_id: &str) -> Result<LogDirs, LogDirError> {
    // The other half is for connections.
    set_max_open_files(file_limit() / 2);

    let metadata_dir = config.metadata_log_dir();
    let log_dirs = config.log_dirs();
    for dir in log_dirs.iter().chain(Some(&metadata_dir).filter(|dir| !log_dirs.contains(dir))) {
        if let Err(StillOpen { path, error }) = close_log_dir(dir) {
            let command = format!("chmod -R o-rwx {}", logbus_model::shell_word(&dir.to_string_lossy()));
            warn!(path = %path.display(), %error, "other users can read data that this user cannot close; run `{command}` as root");
        }
    }

    let dirs = LogDirs::open_keeping_markers(&log_dirs, &metadata_dir, config.node_id(), cluster_id)?;
    // The metadata directory may be separate from the log directories.
    free_space_for_startup(&metadata_dir);
    discard_unsynced_after_failure(&metadata_dir)?;
    Ok(dirs)
}
