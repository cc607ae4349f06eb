//! Remembers the offsets that a standby has committed, so that it recognizes those of others after a restart too. With
//! `--state`, this is a stored format.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::lock::hidden_file;
use crate::{Plan, Result, blocked};
use logbus_client::At;
use logbus_log::files::{FileClass, replace_file};
use logbus_transfer::copy::Resume;
use logbus_transfer::transfer::TransferError;

/// An offset that the standby has set, or found as it would have set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Synced {
    pub source: i64,
    pub destination: i64,
}

/// The offsets by group, destination topic and partition. While a commit is in doubt, there are two.
type Groups = BTreeMap<String, BTreeMap<String, BTreeMap<i32, Vec<Synced>>>>;

pub(crate) struct SyncedOffsets {
    groups: Groups,
    file: Option<PathBuf>,
    saved: Groups,
}

fn file(plan: &Plan) -> Option<PathBuf> {
    let Resume::File(state) = &plan.template.resume else { return None };
    Some(hidden_file(state, plan.has_pattern(), ".synced"))
}

fn failed(verb: &str, path: &Path, error: impl std::fmt::Display) -> TransferError {
    let hint = "check its permissions; without this file, offsets that others have committed can be moved forward";
    blocked(format!("cannot {verb} {}: {error}", path.display()), hint)
}

impl SyncedOffsets {
    pub(super) fn load(plan: &Plan) -> Result<SyncedOffsets> {
        let file = file(plan);
        let mut groups = Groups::new();
        if let Some(path) = &file {
            groups = match std::fs::read(path) {
                Err(error) if error.kind() == ErrorKind::NotFound => groups,
                read => serde_json::from_slice(&read.map_err(|error| failed("read", path, error))?)
                    .map_err(|error| failed("read", path, error))?,
            };
        }
        Ok(SyncedOffsets { saved: groups.clone(), groups, file })
    }

    /// Removes the file, before a run without `--follow` commits other offsets.
    pub(crate) fn forget(plan: &Plan) -> Result<()> {
        match file(plan).map(|path| (std::fs::remove_file(&path), path)) {
            Some((Err(error), path)) if error.kind() != ErrorKind::NotFound => Err(failed("remove", &path, error)),
            _ => Ok(()),
        }
    }

    pub(super) fn save(&mut self) -> Result<()> {
        if let Some(path) = self.file.as_ref().filter(|_| self.groups != self.saved) {
            let json = serde_json::to_vec(&self.groups).unwrap_or_default();
            replace_file(path, &json, FileClass::Durable).map_err(|error| failed("write", path, error))?;
            self.saved.clone_from(&self.groups);
        }
        Ok(())
    }

    pub(super) fn has(&self, group: &str) -> bool {
        self.groups.contains_key(group)
    }

    pub(super) fn retain(&mut self, is_kept: impl Fn(&str) -> bool) {
        self.groups.retain(|group, _| is_kept(group));
    }

    /// Returns the last offset, given that the destination has `current`.
    pub(super) fn last(&self, group: &str, (topic, partition): &At, current: Option<i64>) -> Option<Synced> {
        let known = self.groups.get(group)?.get(topic)?.get(partition)?;
        known.iter().rfind(|each| Some(each.destination) == current).or(known.last()).copied()
    }

    pub(super) fn set(&mut self, group: &str, (topic, partition): &At, offsets: impl IntoIterator<Item = Synced>) {
        let partitions = self.groups.entry(group.to_owned()).or_default().entry(topic.clone()).or_default();
        partitions.insert(*partition, Vec::from_iter(offsets));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_commit_in_doubt_is_settled_by_the_destination() {
        let stored = r#"{"app":{"t":{"0":[{"source":7,"destination":3},{"source":9,"destination":5}]}}}"#;
        let synced = SyncedOffsets { groups: serde_json::from_str(stored).unwrap(), file: None, saved: Groups::new() };
        let last = |current| synced.last("app", &("t".to_owned(), 0), Some(current)).unwrap().source;
        assert_eq!([3, 5, 4].map(last), [7, 9, 9]);
    }
}
