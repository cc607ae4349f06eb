//! Compares the log directories with the metadata, once, when a starting broker has caught up.

use std::collections::HashSet;
use std::path::PathBuf;

use tracing::{error, warn};

use super::Replicas;
use crate::runtime::log_dirs::LogDir;
use logbus_log::files::{LogOwner, read_log_owner};
use logbus_log::storage::METADATA_DIR;
use logbus_log::{FoundLog, LogError};
use logbus_model::{Offset, TimestampMs, TopicPartition};
use logbus_removal::set_aside::Manifest;
use logbus_removal::{Conclusion, Order};
use logbus_state::reconcile::{Reconciliation, Verdict};

impl Replicas {
    /// Removes the logs that no replica of this broker will claim, and leaves at most one for each that will. Call it
    /// before the first partition is placed.
    pub(crate) fn reconcile(&self, metadata: Reconciliation<'_>) {
        let online = || self.dirs.iter().filter(|dir| !dir.is_offline());
        let linked = self.ignore_aliases(metadata);
        let strays: HashSet<_> = self.dirs.iter().flat_map(LogDir::strays).map(|stray| &stray.partition).collect();
        for dir in online() {
            for name in dir.unclaimed() {
                self.reconcile_log(dir, &name, strays.contains(&name), metadata)
                    .unwrap_or_else(|error| self.cannot_reconcile(dir, &name, &error));
            }
            for name in dir.missing().iter().filter(|name| metadata.may_be_recreated(name)) {
                dir.claim(name);
                dir.checkpoints().lock().forget(name);
            }
            for name in dir.unclaimed_futures() {
                self.reconcile_future(dir, &name, metadata)
                    .unwrap_or_else(|error| self.cannot_reconcile(dir, &name, &error));
            }
        }
        let mut seen = HashSet::new();
        let twice = online().flat_map(LogDir::unclaimed).filter_map(|name| seen.replace(name));
        for name in twice.collect::<Vec<_>>() {
            self.choose_among_copies(&name, metadata);
        }
        self.track_strays(&linked);
    }

    fn cannot_reconcile(&self, dir: &LogDir, name: &TopicPartition, failure: &LogError) {
        error!(partition = %name, error = %failure, "cannot compare a log with the metadata; leaving it in place");
        self.handle_dir_error(dir, failure);
    }

    fn reconcile_log(
        &self,
        dir: &LogDir,
        name: &TopicPartition,
        has_stray: bool,
        metadata: Reconciliation<'_>,
    ) -> Result<(), LogError> {
        let is_assigned = metadata.assigned(name).is_some();
        // The topic ID of a log is checked when it is opened, so that a start need not read every directory.
        let is_unambiguous = || !has_stray && metadata.deleted.is_empty() && self.dirs.copies_of(name).nth(1).is_none();
        if is_metadata_log(name) || (is_assigned && is_unambiguous()) {
            return Ok(());
        }
        let path = dir.partition_path(name);
        let topic_id = match read_log_owner(&path)? {
            LogOwner::Topic(id) => id,
            LogOwner::Unknown if !is_assigned => {
                warn!(dir = %path.display(), "ignoring a directory that has segments but no topic ID");
                return Ok(());
            }
            LogOwner::Unknown | LogOwner::Unused => return Ok(()),
        };
        let (spec, high_watermark) = dir.checkpointed(name);
        let log_start = spec.log_start_offset;
        match metadata.verdict(name, topic_id) {
            Verdict::Hosted => return Ok(()),
            Verdict::TopicDeleted => self.schedule_deletion(name, &path, Order::TopicDeleted, 0),
            Verdict::NotAssigned => {
                // An unclean election may have preceded the reassignment.
                let manifest = Manifest::new(Conclusion::NotAssigned, log_start, TimestampMs::now());
                let unconfirmed_end = Some(high_watermark.0).filter(|end| *end > log_start.0);
                self.set_log_aside_with(name, &path, Manifest { unconfirmed_end, ..manifest });
            }
            Verdict::UnknownTopic => self.set_log_aside(name, &path, Conclusion::UnknownTopic, log_start),
        }
        dir.claim(name);
        dir.checkpoints().lock().forget(name);
        Ok(())
    }

    fn reconcile_future(
        &self,
        dir: &LogDir,
        name: &TopicPartition,
        metadata: Reconciliation<'_>,
    ) -> Result<(), LogError> {
        let Some(path) = dir.future(name) else { return Ok(()) };
        let LogOwner::Topic(topic_id) = read_log_owner(&path)? else { return Ok(()) };
        if metadata.verdict(name, topic_id) == Verdict::TopicDeleted {
            dir.claim_future(name);
            self.schedule_deletion(name, &path, Order::TopicDeleted, 0);
        }
        Ok(())
    }

    /// Keeps the copy in the directory that the controller names. Without one, the replica stays offline.
    fn choose_among_copies(&self, name: &TopicPartition, metadata: Reconciliation<'_>) {
        let Some((_, state)) = metadata.assigned(name) else { return };
        let is_named = |dir: &LogDir| state.directory_of(self.broker_id) == Some(dir.id());
        let has_records = |dir: &LogDir| !matches!(read_log_owner(&dir.partition_path(name)), Ok(LogOwner::Unused));
        let copies: Vec<_> = self.dirs.copies_of(name).collect();
        let Some(kept) = copies.iter().find(|dir| is_named(dir) && has_records(dir)) else { return };
        for dir in copies.iter().filter(|dir| dir.id() != kept.id()) {
            let log_start = dir.checkpointed(name).0.log_start_offset;
            self.set_log_aside(name, &dir.partition_path(name), Conclusion::Duplicate, log_start);
            dir.claim(name);
            dir.checkpoints().lock().forget(name);
        }
    }

    /// Starts tracking the stray logs. Only an operator puts one back, because it may be older than it looks.
    fn track_strays(&self, linked: &HashSet<PathBuf>) {
        // A stray log that a live one links to must not expire.
        let is_linked =
            |log: &FoundLog| !linked.is_empty() && log.path.canonicalize().is_ok_and(|path| linked.contains(&path));
        for dir in self.dirs.iter() {
            for log in dir.strays().iter().filter(|log| !is_linked(log)) {
                repair_manifest(log).unwrap_or_else(|error| self.cannot_reconcile(dir, &log.partition, &error));
                self.note_set_aside(&log.path);
            }
        }
    }
}

fn is_metadata_log(name: &TopicPartition) -> bool {
    METADATA_DIR.strip_suffix("-0") == Some(name.topic.as_str())
}

/// Writes a stray log's manifest again if a power cut has torn it, or the log would never expire.
fn repair_manifest(stray: &FoundLog) -> Result<(), LogError> {
    match Manifest::read(&stray.path) {
        Err(error) if error.source.raw_os_error().is_none() => {
            Ok(Manifest::new(Conclusion::NotAssigned, Offset::ZERO, TimestampMs::now()).write(&stray.path)?)
        }
        read => Ok(read.map(drop)?),
    }
}
