//! Stores the recent changes, one JSON file each.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Step;
use crate::{ActionError, Result};
use logbus_model::{CollectRows as _, TimestampMs, Uuid};
use logbus_ops::cluster_identity::ClusterIdentity;

/// The number of changes that are kept, for all clusters together.
const MAX_ENTRIES: u64 = 1_000;
/// The number of those that may be reads, in all and of one group.
const MAX_READS: usize = 100;
const MAX_READS_OF_GROUP: usize = 5;
const FILE_PREFIX: &str = "logbus-change-";
const VERSION: u32 = 1;

/// A recorded change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    version: u32,
    /// Its number.
    pub id: u64,
    /// Its time, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The cluster that it was made on.
    pub cluster: ClusterIdentity,
    /// Its description.
    pub title: String,
    /// Its parts. It has none if it cannot be reverted at all.
    pub steps: Vec<Step>,
    /// The time at which it was undone.
    pub undone_ms: Option<i64>,
    /// Whether it has undone another change. The undo of an undo makes that change again, and does not count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_undo: bool,
    /// The undo file that was written for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    undo_file: Option<PathBuf>,
    /// The group, if it is a read into a pipe. A scheduled job makes any number of those, so only the newest are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    read_by: Option<String>,
}

/// A change to record.
pub(crate) struct NewEntry {
    pub(crate) cluster: ClusterIdentity,
    pub(crate) title: String,
    pub(crate) steps: Vec<Step>,
    pub(crate) undo_file: Option<PathBuf>,
    pub(crate) read_by: Option<String>,
}

impl Entry {
    /// Returns whether any part of it can be reverted.
    pub fn is_revertible(&self) -> bool {
        self.steps.iter().any(|step| !matches!(step, Step::Irreversible { .. }))
    }

    /// Returns whether it is a read into a pipe, which only its number selects.
    pub const fn is_read(&self) -> bool {
        self.read_by.is_some()
    }

    fn undo_file(&self) -> Option<&PathBuf> {
        match &self.steps[..] {
            [Step::Offsets { file } | Step::Replicas { file }] => Some(file),
            _ => self.undo_file.as_ref(),
        }
    }
}

/// The directory with the recorded changes.
#[derive(Clone, Debug)]
pub struct Journal {
    dir: PathBuf,
    undoing: Option<Arc<Undoing>>,
}

/// An undo in progress. All of its actions are recorded as one change.
#[derive(Debug)]
struct Undoing {
    title: String,
    is_undo: bool,
    recorded: Mutex<Option<Entry>>,
}

impl Journal {
    const fn new(dir: PathBuf) -> Journal {
        Journal { dir, undoing: None }
    }

    /// Returns the same journal, for the actions that undo `entry`.
    #[must_use]
    pub fn undoing(&self, entry: &Entry) -> Journal {
        let undoing =
            Undoing { title: format!("undo change {}", entry.id), is_undo: !entry.is_undo, recorded: Mutex::default() };
        Journal { dir: self.dir.clone(), undoing: Some(Arc::new(undoing)) }
    }

    /// Returns the user's journal, if they have a directory for it.
    pub fn of_user() -> Option<Journal> {
        logbus_ops::undo::changes_dir().map(Journal::new)
    }

    fn path(&self, id: u64) -> PathBuf {
        self.dir.join(format!("{FILE_PREFIX}{id}.json"))
    }

    /// Returns the numbers of all changes, the newest first.
    fn ids(&self) -> Result<Vec<u64>> {
        let dir = &self.dir;
        let files = match fs::read_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            files => files.map_err(|error| ActionError::file("read", dir, &error))?,
        };
        let id = |file: fs::DirEntry| {
            file.file_name().to_str()?.strip_prefix(FILE_PREFIX)?.strip_suffix(".json")?.parse().ok()
        };
        Ok(files.flatten().filter_map(id).to_set().into_iter().rev().collect())
    }

    pub(crate) fn add(&self, new: NewEntry) -> Result<Entry> {
        let Some(undoing) = &self.undoing else { return self.create(new, false) };
        let mut recorded = undoing.recorded.lock();
        let entry = match recorded.take() {
            None => self.create(NewEntry { title: undoing.title.clone(), ..new }, undoing.is_undo)?,
            Some(mut entry) => {
                entry.steps.extend(new.steps);
                entry.cluster.topic_ids.extend(new.cluster.topic_ids);
                self.replace(&entry).map(|()| entry)?
            }
        };
        Ok(recorded.insert(entry).clone())
    }

    fn create(&self, new: NewEntry, is_undo: bool) -> Result<Entry> {
        let NewEntry { cluster, title, steps, undo_file, read_by } = new;
        fs::create_dir_all(&self.dir).map_err(|error| ActionError::file("create", &self.dir, &error))?;
        let ids = self.ids()?;
        let id = ids.first().map_or(1, |last| last + 1);
        let time_ms = TimestampMs::now().0;
        let mut entry = Entry {
            version: VERSION,
            id,
            time_ms,
            cluster,
            title,
            steps,
            undone_ms: None,
            is_undo,
            undo_file,
            read_by,
        };
        // Another process may take the same number.
        while let Err(error) = publish(&self.path(entry.id), &entry) {
            if error.kind() != io::ErrorKind::AlreadyExists {
                return Err(ActionError::file("write", &self.path(entry.id), &error));
            }
            entry.id += 1;
        }

        if entry.is_read() {
            self.remove_old_reads(&entry, &ids);
        } else {
            ids.into_iter().skip(MAX_ENTRIES as usize - 1).for_each(|old| self.remove(old));
        }
        Ok(entry)
    }

    /// Makes room for a new read among the older entries, at the expense of reads alone.
    fn remove_old_reads(&self, new: &Entry, older: &[u64]) {
        let mut reads = 1;
        let mut of_group = 1;
        for old in older.iter().filter_map(|id| self.read(*id).ok()).filter(Entry::is_read) {
            let is_of_group = old.read_by == new.read_by && old.cluster.is_same(&new.cluster);
            of_group += usize::from(is_of_group);
            if reads == MAX_READS || (is_of_group && of_group > MAX_READS_OF_GROUP) {
                self.remove(old.id);
            } else {
                reads += 1;
            }
        }
    }

    /// Removes an entry, and the undo file of a read. After a failure, the next change tries again.
    fn remove(&self, id: u64) {
        if let Some(file) = self.read(id).ok().filter(Entry::is_read).and_then(|read| read.undo_file) {
            let _ = fs::remove_file(file);
        }
        let _ = fs::remove_file(self.path(id));
    }

    fn read(&self, id: u64) -> Result<Entry> {
        let path = self.path(id);
        let bytes = fs::read(&path).map_err(|error| ActionError::file("read", &path, &error))?;
        let invalid = |why: String| ActionError::failed(format!("cannot read {}: {why}", path.display()));
        match serde_json::from_slice::<Entry>(&bytes).map_err(|error| invalid(error.to_string()))? {
            entry if entry.version == VERSION => Ok(entry),
            _ => Err(invalid("a later version of logbus wrote it".to_owned())),
        }
    }

    /// Returns the changes of a cluster, the newest first, and the numbers of those that cannot be read.
    pub fn of_cluster(&self, cluster: &ClusterIdentity) -> Result<(Vec<Entry>, Vec<(u64, ActionError)>)> {
        let mut entries = Vec::new();
        let mut errors = Vec::new();
        for id in self.ids()? {
            match self.read(id) {
                Ok(entry) => entries.extend(entry.cluster.is_same(cluster).then_some(entry)),
                // Another process has removed it as too old.
                Err(_) if fs::symlink_metadata(self.path(id)).is_err_and(|e| e.kind() == io::ErrorKind::NotFound) => {}
                Err(error) => errors.push((id, error)),
            }
        }
        Ok((entries, errors))
    }

    /// Records that a change was undone, except for the steps that are `left`. Only those are tried again.
    pub fn mark_undone(&self, entry: &Entry, left: Vec<Step>) -> Result<()> {
        let rest = Entry { steps: left, ..entry.clone() };
        let undone = || Entry { undone_ms: Some(TimestampMs::now().0), ..entry.clone() };
        self.replace(&if rest.is_revertible() { rest } else { undone() })
    }

    fn replace(&self, entry: &Entry) -> Result<()> {
        let path = self.path(entry.id);
        let new = path.with_extension(format!("{}.new", std::process::id()));
        let replaced = write_new(&new, entry).and_then(|()| fs::rename(&new, &path));
        replaced.map_err(|error| ActionError::file("write", &path, &error))
    }

    /// Returns the latest change for which an undo file was written.
    pub(crate) fn entry_of(&self, file: &Path) -> Option<Entry> {
        let file = fs::canonicalize(file).ok()?;
        let is_same =
            |own: &PathBuf| own.file_name() == file.file_name() && fs::canonicalize(own).is_ok_and(|own| own == file);
        let mut entries = self.ids().ok()?.into_iter().filter_map(|id| self.read(id).ok());
        entries.find(|entry| entry.undo_file().is_some_and(is_same))
    }
}

/// Like [`write_new`], but no other process sees the file before it is complete.
fn publish(path: &Path, entry: &Entry) -> io::Result<()> {
    let draft = path.with_extension(format!("{:x}.new", Uuid::random().0));
    let linked = write_new(&draft, entry).map(|()| fs::hard_link(&draft, path));
    // Nothing reads a draft that is left behind.
    let _ = fs::remove_file(&draft);
    match linked? {
        // Some file systems have no hard links.
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => write_new(path, entry),
        linked => linked,
    }
}

fn write_new(path: &Path, entry: &Entry) -> io::Result<()> {
    let text = serde_json::to_vec(entry)?;
    File::create_new(path)?.write_all(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_change_of_every_kind_opens() {
        let journal = Journal::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/data/fixtures/journal").into());
        for (id, steps) in [(7, 7), (8, 4), (9, 2)] {
            let entry = journal.read(id).unwrap();
            assert_eq!(serde_json::to_string(&entry).unwrap(), fs::read_to_string(journal.path(id)).unwrap().trim());
            assert_eq!(entry.steps.len(), steps);
        }
        let entry = journal.read(7).unwrap();
        let mut clone = serde_json::to_value(&entry.cluster).unwrap();
        clone["servers"] = serde_json::json!(["other:9092"]);
        let clone: ClusterIdentity = serde_json::from_value(clone).unwrap();
        assert_eq!([&entry.cluster, &clone].map(|cluster| journal.of_cluster(cluster).unwrap().0.len()), [3, 0]);
    }

    #[test]
    fn a_stored_read_opens() {
        let stored = r#"{"version":1,"id":3,"time_ms":5,"cluster":{"id":"c","servers":["a:1"],"topic_ids":{}},"title":"read into a pipe as group g","steps":[{"kind":"offset","group":"g","topic":"t","partition":0,"old":null,"new":30}],"undone_ms":null,"undo_file":"/undo/logbus-undo-read-g-4.json","read_by":"g"}"#;
        let entry: Entry = serde_json::from_str(stored).unwrap();
        assert!(entry.is_read() && entry.is_revertible());
    }

    #[test]
    fn reads_replace_only_older_reads_and_their_files() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::new(dir.path().join("changes"));
        let cluster: ClusterIdentity = serde_json::from_str(r#"{"id":"c","servers":["a:1"],"topic_ids":{}}"#).unwrap();
        let add = |read_by, undo_file| {
            let new = NewEntry { cluster: cluster.clone(), title: String::new(), steps: vec![], undo_file, read_by };
            journal.add(new).unwrap()
        };
        let change = add(None, None);

        let file = dir.path().join("undo.json");
        fs::write(&file, "").unwrap();
        let first = add(Some("g".to_owned()), Some(file.clone()));
        // Many runs have used up numbers.
        write_new(&journal.path(5_000), &Entry { id: 5_000, undo_file: None, ..first }).unwrap();
        (0..MAX_READS_OF_GROUP).for_each(|_| drop(add(Some("g".to_owned()), None)));
        assert_eq!((journal.ids().unwrap().len(), file.exists()), (1 + MAX_READS_OF_GROUP, false));

        (0..MAX_READS).for_each(|n| drop(add(Some(n.to_string()), None)));
        add(None, None);
        assert_eq!((journal.ids().unwrap().len(), journal.read(change.id).unwrap()), (2 + MAX_READS, change));
    }

    #[test]
    fn changes_are_listed_without_errors_while_others_are_added_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal::new(dir.path().to_owned());
        let cluster: ClusterIdentity = serde_json::from_str(r#"{"id":"c","servers":["a:1"],"topic_ids":{}}"#).unwrap();
        let new = || NewEntry {
            cluster: cluster.clone(),
            title: "a change".into(),
            steps: vec![],
            undo_file: None,
            read_by: None,
        };
        let add = || journal.add(new()).unwrap();
        let first = add();
        for id in 2..=MAX_ENTRIES {
            write_new(&journal.path(id), &Entry { id, ..first.clone() }).unwrap();
        }
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| (0..100).for_each(|_| drop(add())));
            while !writer.is_finished() {
                let errors = journal.of_cluster(&cluster).unwrap().1;
                assert!(errors.is_empty(), "{errors:?}");
            }
        });
        assert_eq!(fs::read_dir(dir.path()).unwrap().count() as u64, MAX_ENTRIES);
    }
}
