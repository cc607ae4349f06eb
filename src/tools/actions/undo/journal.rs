//! Stores the recent changes, one JSON file each.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::Step;
use crate::{ActionError, Report, Result};
use logbus_client::{Cluster, Topics, is_loopback};
use logbus_model::{CollectRows as _, TimestampMs, Uuid};

/// The number of changes that are kept, for all clusters together.
const MAX_ENTRIES: u64 = 1_000;
const FILE_PREFIX: &str = "logbus-change-";
const VERSION: u32 = 1;
const SAMPLED_TOPICS: usize = 20;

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
}

impl Entry {
    /// Returns whether any part of it can be reverted.
    pub fn is_revertible(&self) -> bool {
        self.steps.iter().any(|step| !matches!(step, Step::Irreversible { .. }))
    }
}

/// What distinguishes a cluster. Its ID is not enough: a clone has the same, and so have the container images.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterIdentity {
    id: Option<String>,
    /// The bootstrap servers, and the advertised ones that are not local.
    servers: BTreeSet<String>,
    /// The advertised servers, if the bootstrap servers are not among them and may lead elsewhere tomorrow.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    advertised: BTreeSet<String>,
    /// The IDs of a few topics, if those servers are local or the ID is a default, and so prove nothing either.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    sampled_topic_ids: BTreeMap<String, String>,
    /// The IDs of the topics that the change is about.
    pub(super) topic_ids: BTreeMap<String, String>,
}

impl ClusterIdentity {
    /// Reads the identity of a cluster.
    pub async fn of(cluster: &Cluster) -> Result<ClusterIdentity> {
        let (metadata, config) = (cluster.metadata(Topics::None).await?, cluster.config());
        let advertised = metadata.brokers.values().map(|broker| broker.address());
        // A bootstrap server that is not advertised may be a forwarded port, behind which `localhost` is elsewhere.
        let is_direct =
            advertised.clone().any(|a| config.bootstrap.iter().any(|b| logbus_client::is_same_address(&a, b)));
        let indirect = BTreeSet::from_iter(advertised.clone().filter(|_| !is_direct));
        let mut sampled_topic_ids = BTreeMap::new();
        let has_default_id = metadata.cluster_id.as_deref() == Some(logbus_client::DEFAULT_CLUSTER_ID);
        if has_default_id || indirect.iter().any(|address| is_loopback(address)) {
            let topics = cluster.metadata(Topics::All).await?.topics.into_values().filter(|topic| !topic.id.is_zero());
            sampled_topic_ids.extend(topics.take(SAMPLED_TOPICS).map(|topic| (topic.name, topic.id.to_string())));
        }
        let all =
            config.bootstrap.iter().cloned().chain(advertised.filter(|address| is_direct || !is_loopback(address)));
        let route = config.route();
        let name = |address: String| match route.target(&address) {
            target if route.is_tunneled() && is_loopback(&target) => format!("{target} through {route}"),
            target => target,
        };
        let (servers, id) = (all.map(name).collect(), metadata.cluster_id);
        Ok(ClusterIdentity { id, servers, advertised: indirect, sampled_topic_ids, topic_ids: BTreeMap::new() })
    }

    pub(crate) fn is_same(&self, other: &ClusterIdentity) -> bool {
        let are_both_indirect = !self.advertised.is_empty() && !other.advertised.is_empty();
        let compared = self.sampled_topic_ids.iter();
        let matches = Vec::from_iter(compared.filter_map(|(name, id)| Some(other.sampled_topic_ids.get(name)? == id)));
        self.id == other.id
            && !self.servers.is_disjoint(&other.servers)
            && !(are_both_indirect && self.advertised.is_disjoint(&other.advertised))
            && (matches.is_empty() || matches.contains(&true))
    }
}

/// The directory with the recorded changes.
#[derive(Clone, Debug)]
pub struct Journal(PathBuf);

impl Journal {
    /// Returns the user's journal. Scripts list `LOGBUS_UNDO_DIR`, so that is used only without a state directory.
    pub fn of_user() -> Journal {
        let state = logbus_ops::undo::state_dir().map(|state| state.join("changes"));
        let is_writable =
            |dir: &PathBuf| dir.ancestors().find_map(|dir| fs::metadata(dir).ok()).is_some_and(|m| m.is_dir());
        Journal(state.filter(is_writable).unwrap_or_else(logbus_ops::undo::dir))
    }

    /// Returns the directory for the reassignments that can be resumed.
    pub(crate) fn reassignments(&self) -> PathBuf {
        self.0.join("reassignments")
    }

    fn path(&self, id: u64) -> PathBuf {
        self.0.join(format!("{FILE_PREFIX}{id}.json"))
    }

    /// Returns the numbers of all changes, the newest first.
    fn ids(&self) -> Result<Vec<u64>> {
        let dir = if self.0.as_os_str().is_empty() { Path::new(".") } else { &self.0 };
        let files = match fs::read_dir(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            files => files.map_err(|error| ActionError::file("read", dir, &error))?,
        };
        let id = |file: fs::DirEntry| {
            file.file_name().to_str()?.strip_prefix(FILE_PREFIX)?.strip_suffix(".json")?.parse().ok()
        };
        Ok(files.flatten().filter_map(id).to_set().into_iter().rev().collect())
    }

    pub(super) fn add(&self, cluster: ClusterIdentity, title: String, steps: Vec<Step>) -> Result<Entry> {
        fs::create_dir_all(&self.0).map_err(|error| ActionError::file("create", &self.0, &error))?;
        let ids = self.ids()?;
        let (id, time_ms) = (ids.first().map_or(1, |last| last + 1), TimestampMs::now().0);
        let mut entry = Entry { version: VERSION, id, time_ms, cluster, title, steps, undone_ms: None };
        // Another process may take the same number.
        while let Err(error) = publish(&self.path(entry.id), &entry) {
            if error.kind() != io::ErrorKind::AlreadyExists {
                return Err(ActionError::file("write", &self.path(entry.id), &error));
            }
            entry.id += 1;
        }
        for old in ids.into_iter().filter(|old| old + MAX_ENTRIES <= entry.id) {
            // The next change tries again.
            let _ = fs::remove_file(self.path(old));
        }
        Ok(entry)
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
        let (mut entries, mut errors) = (Vec::new(), Vec::new());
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
        let (path, rest) = (self.path(entry.id), Entry { steps: left, ..entry.clone() });
        let undone =
            if rest.is_revertible() { rest } else { Entry { undone_ms: Some(TimestampMs::now().0), ..entry.clone() } };
        let new = path.with_extension(format!("{}.new", std::process::id()));
        let replaced = write_new(&new, &undone).and_then(|()| fs::rename(&new, &path));
        replaced.map_err(|error| ActionError::file("write", &path, &error))
    }

    /// Records that another command has applied an undo file, if it is that of a change.
    pub(crate) fn mark_applied(&self, file: &Path, report: &mut Report) {
        let marked =
            self.entry_of(file).and_then(|found| found.map(|entry| self.mark_undone(&entry, Vec::new())).transpose());
        report.skips_journal = matches!(marked, Ok(Some(())));
        report.warnings.extend(marked.err().map(|error| error.message));
    }

    fn entry_of(&self, file: &Path) -> Result<Option<Entry>> {
        let file = fs::canonicalize(file).ok();
        let is_applied = |entry: &Entry| match &entry.steps[..] {
            [Step::Offsets { file: own } | Step::Replicas { file: own }] => {
                entry.undone_ms.is_none()
                    && own.file_name() == file.as_deref().and_then(Path::file_name)
                    && fs::canonicalize(own).ok() == file
            }
            _ => false,
        };
        Ok(self.ids()?.into_iter().filter_map(|id| self.read(id).ok()).find(is_applied))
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
    OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?.write_all(&text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_change_of_every_kind_opens() {
        let journal = Journal(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../tests/data/fixtures/journal").into());
        let entry = journal.read(7).unwrap();
        assert_eq!(serde_json::to_string(&entry).unwrap(), fs::read_to_string(journal.path(7)).unwrap().trim());
        assert_eq!(entry.steps.len(), 7);
        let clone = ClusterIdentity { servers: ["other:9092".to_owned()].into(), ..entry.cluster.clone() };
        assert_eq!([&entry.cluster, &clone].map(|cluster| journal.of_cluster(cluster).unwrap().0.len()), [1, 0]);
    }

    #[test]
    fn changes_are_listed_without_errors_while_others_are_added_and_removed() {
        let dir = tempfile::tempdir().unwrap();
        let journal = Journal(dir.path().to_owned());
        let cluster: ClusterIdentity = serde_json::from_str(r#"{"id":"c","servers":["a:1"],"topic_ids":{}}"#).unwrap();
        let add = || journal.add(cluster.clone(), "a change".to_owned(), Vec::new()).unwrap();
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

    #[test]
    fn a_forwarded_port_does_not_make_two_clusters_the_same() {
        let behind_port = |advertised: &str, topic_id: &str| ClusterIdentity {
            id: Some("default".to_owned()),
            servers: ["localhost:9000".to_owned()].into(),
            advertised: [advertised.to_owned()].into(),
            sampled_topic_ids: [("t".to_owned(), topic_id.to_owned())].into(),
            topic_ids: BTreeMap::new(),
        };
        let others = [behind_port("a:1", "x"), behind_port("b:1", "x"), behind_port("a:1", "y")];
        assert_eq!(others.map(|other| behind_port("a:1", "x").is_same(&other)), [true, false, false]);
    }
}
