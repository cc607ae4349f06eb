//! Compares the log directories with the metadata, once, when a starting broker has caught up.

use std::collections::HashSet;
use std::path::PathBuf;

use tracing::{error, info, warn};

use super::Replicas;
use super::removal::has_topic_id;
use crate::runtime::storage::log_dirs::LogDir;
use logbus_log::files::{self, LogOwner, read_log_owner};
use logbus_log::storage::METADATA_DIR;
use logbus_log::{FoundLog, LogError};
use logbus_model::{Offset, SortRows as _, TimestampMs, TopicPartition};
use logbus_removal::set_aside::Manifest;
use logbus_removal::{DeleteCause, SetAsideCause};
use logbus_state::metadata::DirectoryId;
use logbus_state::reconcile::{Reconciliation, Verdict};

impl Replicas {
    /// Removes the logs that no replica of this broker will claim, and leaves at most one for each that will. Call it
    /// before the first partition is placed.
    pub(crate) fn reconcile(&self, metadata: Reconciliation<'_>) {
        if let Some(registration) = metadata.image.broker(self.broker_id) {
            self.synced.broker_epoch.get_or_init(|| registration.epoch);
        }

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
        self.track_strays(metadata, &linked);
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
            Verdict::TopicDeleted => self.schedule_deletion(name, &path, DeleteCause::TopicDeleted, 0),
            Verdict::NotAssigned => {
                // An unclean election may have preceded the reassignment.
                let manifest = Manifest::new(SetAsideCause::NotAssigned, log_start, TimestampMs::now());
                let unconfirmed_end = Some(high_watermark.0).filter(|end| *end > log_start.0);
                self.set_log_aside_with(name, &path, Manifest { unconfirmed_end, ..manifest });
            }
            Verdict::UnknownTopic => self.set_log_aside(name, &path, SetAsideCause::UnknownTopic, log_start),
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
            self.schedule_deletion(name, &path, DeleteCause::TopicDeleted, 0);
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
            self.set_log_aside(name, &dir.partition_path(name), SetAsideCause::Duplicate, log_start);
            dir.claim(name);
            dir.checkpoints().lock().forget(name);
        }
    }

    /// Starts tracking the stray logs, except those that return to their partition.
    fn track_strays(&self, metadata: Reconciliation<'_>, linked: &HashSet<PathBuf>) {
        // A stray log that a live one links to must not expire.
        let is_linked =
            |log: &FoundLog| !linked.is_empty() && log.path.canonicalize().is_ok_and(|path| linked.contains(&path));
        for dir in self.dirs.iter() {
            let set_aside_ms = |log: &FoundLog| Manifest::read(&log.path).ok().flatten().map(|manifest| manifest.at_ms);
            let strays = dir.strays().iter().filter(|log| !is_linked(log));
            let mut strays: Vec<_> = strays.map(|log| (set_aside_ms(log), log)).collect();
            strays.sort_rows_by_key(|(at_ms, _)| at_ms.map(|at_ms| -at_ms));
            for (_, log) in strays {
                let has_returned = self.return_if_topic_is_known(dir, log, metadata);
                if !has_returned.inspect_err(|error| self.cannot_reconcile(dir, &log.partition, error)).unwrap_or(false)
                {
                    self.note_set_aside(&log.path);
                }
            }
        }
    }

    /// Puts back a log that a start on older metadata has set aside, if it is the very log that the current metadata relies
    /// on: it is in the assigned directory, and no other has taken its place. Any other stray log may be outdated.
    fn return_if_topic_is_known(
        &self,
        dir: &LogDir,
        stray: &FoundLog,
        metadata: Reconciliation<'_>,
    ) -> Result<bool, LogError> {
        let manifest = read_or_repair_manifest(stray)?;
        let Some(manifest) = manifest.filter(|manifest| manifest.reason == SetAsideCause::UnknownTopic) else {
            return Ok(false);
        };
        let full_name = manifest.partition.as_deref().and_then(files::parse_dir_name);
        let name = &full_name.map_or_else(|| stray.partition.clone(), |(name, _)| name);
        let Some((topic_id, state)) = metadata.assigned(name) else { return Ok(false) };
        let is_assigned_here = match state.directory_of(self.broker_id) {
            // Before metadata.version 3.7, the controller knows no directories, so an offline one may have the log.
            None | Some(DirectoryId::MIGRATING | DirectoryId::UNASSIGNED) => self.dirs.all_online(),
            Some(assigned) => assigned == dir.id(),
        };
        let has_no_successor = self.dirs.copies_of(name).next().is_none()
            && self.dirs.holding_future(name, None).is_none()
            && self.dirs.missing_log(name).is_none();
        if !(state.relies_on(self.broker_id)
            && is_assigned_here
            && has_no_successor
            && has_topic_id(&stray.path, topic_id))
        {
            return Ok(false);
        }
        files::distrust_checkpoints(&stray.path, Offset(manifest.log_start))?;
        logbus_removal::rename(&stray.path, &dir.partition_path(name))?;
        files::sync_dir(dir.path())?;
        dir.release(name);
        info!(partition = %name, dir = %stray.path.display(), "restored a log that was set aside, because the metadata has its partition again");
        Ok(true)
    }
}

fn is_metadata_log(name: &TopicPartition) -> bool {
    METADATA_DIR.strip_suffix("-0") == Some(name.topic.as_str())
}

/// Reads a stray log's manifest. One that a power cut has torn is written again, or the log would never expire.
fn read_or_repair_manifest(stray: &FoundLog) -> Result<Option<Manifest>, LogError> {
    match Manifest::read(&stray.path) {
        Err(error) if error.source.raw_os_error().is_none() => {
            let manifest = Manifest::new(SetAsideCause::NotAssigned, Offset::ZERO, TimestampMs::now());
            Ok(manifest.write(&stray.path).map(|()| Some(manifest))?)
        }
        read => Ok(read?),
    }
}
