//! The log directories (`log.dirs`). Each is locked, has its own id, and can fail independently.

mod tiered;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::{error, info, warn};

pub(crate) use self::tiered::{refuse_compacted_tiers, refuse_tiered_topics};
use super::offset_checkpoints::{CheckpointFile, OffsetCheckpoints};
use super::pending_maintenance::PartitionKey;
use crate::runtime::monitoring::durations::Durations;
use logbus_log::files::{
    DirKind, DirLock, MetaProperties, discard_unsynced_after_failure, free_space_for_startup, mark_starting,
    read_clean_shutdown, read_fenced_brokers, read_synced_replicas, record_disk_failure, take_clean_shutdown,
    write_fenced_brokers,
};
use logbus_log::{FoundLog, LogError, RecoverySpec, scan_log_dir};
use logbus_model::{BrokerId, Offset, TopicPartition, Uuid};

/// An error that prevents the broker from using its log directories.
#[derive(Debug, thiserror::Error)]
pub enum LogDirError {
    /// No log directory could be opened.
    #[error("no log directory is usable; see the errors above and fix permissions or `log.dirs`")]
    NoneLeft,
    /// The directories belong to different clusters or nodes.
    #[error("{}: {what} is {found}, but expected {expected}; point `log.dirs` at this node's own directories", .path.display())]
    Mismatch {
        /// The directory.
        path: PathBuf,
        /// `cluster.id` or `node.id`.
        what: &'static str,
        /// The value in its `meta.properties`.
        found: String,
        /// The expected value.
        expected: String,
    },
    /// Another process holds the directory's lock.
    #[error("{} is locked by another broker; stop it first, or give this one its own `log.dirs`", .0.display())]
    InUse(PathBuf),
    /// The directory has no `meta.properties`.
    #[error("{} is not formatted; run `logbus storage format`", .0.display())]
    NotFormatted(PathBuf),
    /// An I/O error in the metadata log directory, which is fatal.
    #[error(transparent)]
    Log(#[from] LogError),
}

/// Tracks whether the disk of a log directory is full.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    is_full: AtomicBool,
    is_reserve_low: AtomicBool,
    /// Time of the last "disk is full" warning, and whether it was logged for the current occurrence.
    last_warning: Mutex<(Option<Instant>, bool)>,
    /// Partitions whose appends were rejected. Another replica may have free space for them.
    turned_away: Mutex<HashSet<PartitionKey>>,
}

impl DiskSpace {
    /// Minimum interval between "disk is full" warnings. A disk may alternate between full and not full.
    const WARNING_INTERVAL: Duration = Duration::from_secs(60);

    /// Returns whether the disk is full, so that appends are rejected.
    pub fn is_full(&self) -> bool {
        self.is_full.load(Ordering::Relaxed)
    }

    /// Returns whether most of the released reserve is used too. The rest is for the writes that free space.
    pub(crate) fn is_reserve_low(&self) -> bool {
        self.is_reserve_low.load(Ordering::Relaxed)
    }

    pub(crate) fn set_reserve_low(&self, is_low: bool) {
        self.is_reserve_low.store(is_low, Ordering::Relaxed);
    }

    /// Marks the disk as full.
    pub fn mark_full(&self, dir: &Path) {
        if self.is_full.swap(true, Ordering::Relaxed) {
            return;
        }
        let mut last_warning = self.last_warning.lock();
        if last_warning.0.is_none_or(|at| at.elapsed() >= Self::WARNING_INTERVAL) {
            *last_warning = (Some(Instant::now()), true);
            warn!(dir = %dir.display(), "the disk is full (No space left on device); rejecting appends until space is freed, reads are still \
                 served");
        }
    }

    /// Records that an append to a partition was rejected.
    pub fn turned_away(&self, partition: PartitionKey) {
        self.turned_away.lock().insert(partition);
    }

    /// Returns the partitions whose appends were rejected since the last call.
    pub fn take_turned_away(&self) -> HashSet<PartitionKey> {
        std::mem::take(&mut self.turned_away.lock())
    }

    /// Marks the disk as having free space again.
    pub fn mark_available(&self, dir: &Path) {
        self.set_reserve_low(false);
        if self.is_full.swap(false, Ordering::Relaxed) && std::mem::take(&mut self.last_warning.lock().1) {
            info!(dir = %dir.display(), "the disk has free space again; accepting appends");
        }
    }
}

/// An open log directory.
#[derive(Debug)]
pub struct LogDir {
    path: Arc<Path>,
    id: Uuid,
    /// The broker epoch from the clean shutdown marker. `None` after an unclean shutdown.
    clean_epoch: Option<i64>,
    /// Whether a start has found that marker before, and ended without changing a log.
    was_started: bool,
    /// Whether the directory is known to be as the broker's previous run left it, or known not to be.
    is_current: OnceLock<bool>,
    /// The error that took the directory offline.
    failure: OnceLock<String>,
    disk_space: Arc<DiskSpace>,
    syncs: Arc<Durations>,
    partitions: AtomicUsize,
    checkpoints: Mutex<OffsetCheckpoints>,
    fenced_brokers: Mutex<BTreeMap<BrokerId, i64>>,
    synced_replicas: Mutex<BTreeMap<PartitionKey, i64>>,
    /// Partition directories on disk that no local replica has claimed yet. They come from one directory listing, so a
    /// partition without a directory costs no disk access.
    unclaimed: Mutex<HashSet<TopicPartition>>,
    /// Future logs left by the previous run, until their partitions claim them.
    futures: Mutex<HashMap<TopicPartition, Vec<PathBuf>>>,
    /// Whether the directory is in `cordoned.log.dirs` and accepts no new partitions.
    cordoned: AtomicBool,
    leftovers: Vec<PathBuf>,
    /// The stray logs at startup.
    strays: Vec<FoundLog>,
    /// Partitions that had committed records here, and have no directory anywhere. See [`LogDirs::missing_log`].
    missing: Mutex<HashSet<TopicPartition>>,
    lock: DirLock,
}

impl LogDir {
    fn open(path: &Path, meta: &MetaProperties, lock: DirLock) -> Result<LogDir, LogError> {
        let has_failed = discard_unsynced_after_failure(path)?;
        if has_failed {
            warn!(dir = %path.display(), "the log directory failed in the previous run; verifying all records that were not synced");
        }
        let clean_epoch = read_clean_shutdown(path)?;
        let was_started = clean_epoch.is_some() && mark_starting(path);
        let checkpoints = OffsetCheckpoints::open(path);
        let fenced_brokers = read_fenced_brokers(path).unwrap_or_else(|error| {
            warn!(%error, "ignoring the checkpoint of fenced brokers");
            BTreeMap::new()
        });
        let mut synced_replicas = read_synced_replicas(path).unwrap_or_else(|error| {
            warn!(%error, "ignoring the checkpoint of synced replicas");
            BTreeMap::new()
        });
        if has_failed {
            synced_replicas.clear();
        }
        let mut missing: HashSet<_> = checkpoints.high_watermarks.partitions().cloned().collect();
        let mut unclaimed = HashSet::new();
        let mut futures = HashMap::new();
        let mut leftovers = Vec::new();
        let mut strays = Vec::new();
        for log in scan_log_dir(path)? {
            if log.kind != DirKind::Stray {
                missing.remove(&log.partition);
            }
            match log.kind {
                DirKind::Current => drop(unclaimed.insert(log.partition)),
                DirKind::Delete => leftovers.push(log.path),
                DirKind::Future => futures.entry(log.partition).or_insert_with(Vec::new).push(log.path),
                DirKind::Stray => strays.push(log),
            }
        }
        Ok(LogDir {
            path: Arc::from(path),
            id: meta.directory_id.unwrap_or(Uuid::ZERO),
            clean_epoch,
            was_started,
            is_current: OnceLock::new(),
            failure: OnceLock::new(),
            disk_space: Arc::default(),
            syncs: Arc::default(),
            partitions: AtomicUsize::new(0),
            checkpoints: Mutex::new(checkpoints),
            fenced_brokers: Mutex::new(fenced_brokers),
            synced_replicas: Mutex::new(synced_replicas),
            unclaimed: Mutex::new(unclaimed),
            futures: Mutex::new(futures),
            cordoned: AtomicBool::new(false),
            leftovers,
            strays,
            missing: Mutex::new(missing),
            lock,
        })
    }

    /// Returns the directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the path as an `Arc` that all of its partitions share.
    pub(crate) fn shared_path(&self) -> Arc<Path> {
        Arc::clone(&self.path)
    }

    /// Returns the histogram of sync latencies in this directory.
    pub const fn syncs(&self) -> &Arc<Durations> {
        &self.syncs
    }

    /// Returns the directory id from `meta.properties`.
    pub(crate) const fn id(&self) -> Uuid {
        self.id
    }

    /// Returns whether the last shutdown was clean.
    pub(in crate::runtime) const fn was_clean(&self) -> bool {
        self.clean_epoch.is_some()
    }

    /// Returns whether the directory has failed since the broker started.
    pub fn is_offline(&self) -> bool {
        self.failure.get().is_some()
    }

    /// Returns the error that took the directory offline.
    pub(crate) fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    pub(in crate::runtime) fn fail_with(&self, cause: &dyn Display) -> bool {
        let is_first = self.failure.set(cause.to_string()).is_ok();
        if is_first {
            error!(dir = %self.path.display(), error = %cause, "log directory failed and is offline until the broker restarts");
        }
        is_first
    }

    /// Makes the next start distrust everything that was not synced.
    pub(in crate::runtime) fn record_failure(&self) {
        record_disk_failure(&self.path);
    }

    /// Syncs the whole file system, and returns its device number.
    pub(in crate::runtime) fn sync_file_system(&self) -> Result<u64, LogError> {
        self.lock.sync_file_system()
    }

    /// Writes a checkpoint file if it has changed. Never write one under the lock of [`LogDir::checkpoints`]: threads
    /// wait for that lock while they hold a partition's.
    pub(in crate::runtime) fn write_checkpoint(&self, file: CheckpointFile) -> Result<(), LogError> {
        file.write_unlocked(&self.checkpoints, &self.path)
    }

    /// Returns the fenced brokers whose committed records this directory has synced, each with its broker epoch.
    pub(in crate::runtime) fn fenced_brokers(&self) -> BTreeMap<BrokerId, i64> {
        self.fenced_brokers.lock().clone()
    }

    /// Replaces [`LogDir::fenced_brokers`] durably.
    pub(in crate::runtime) fn set_fenced_brokers(&self, epochs: BTreeMap<BrokerId, i64>) -> Result<(), LogError> {
        write_fenced_brokers(&self.path, &epochs)?;
        *self.fenced_brokers.lock() = epochs;
        Ok(())
    }

    /// Returns the replicas that have synced every record that they acknowledged, each with the stored broker epoch. The
    /// lock is never held during I/O.
    pub(in crate::runtime) const fn synced_replicas(&self) -> &Mutex<BTreeMap<PartitionKey, i64>> {
        &self.synced_replicas
    }

    /// Returns the free space status of its disk.
    pub(crate) const fn disk_space(&self) -> &Arc<DiskSpace> {
        &self.disk_space
    }

    /// Returns the offset checkpoints of its partitions.
    pub(crate) const fn checkpoints(&self) -> &Mutex<OffsetCheckpoints> {
        &self.checkpoints
    }

    /// Returns a partition's recovery parameters and high watermark from the checkpoints.
    pub(crate) fn checkpointed(&self, name: &TopicPartition) -> (RecoverySpec, Offset) {
        let checkpoints = self.checkpoints.lock();
        let high_watermark = checkpoints.high_watermarks.get(name);
        let spec = RecoverySpec {
            recovery_point: checkpoints.recovery_points.get(name),
            log_start_offset: checkpoints.log_starts.get(name),
            written: checkpoints.written.get(name),
            high_watermark,
            clean_shutdown: self.was_clean(),
            only_torn: true,
        };
        (spec, high_watermark)
    }

    /// Returns whether a log with these checkpoints may be older than the one that the broker last ran with. After a crash,
    /// only the written offsets show that it is the same disk.
    pub(in crate::runtime) fn may_be_older_copy(&self, spec: RecoverySpec) -> bool {
        if spec.clean_shutdown { self.is_current.get() != Some(&true) } else { spec.written == Offset::ZERO }
    }

    /// Returns whether the directory is a copy from before the broker's previous run.
    pub(in crate::runtime) fn has_missed_a_run(&self) -> bool {
        self.is_current.get() == Some(&false)
    }

    /// Returns the directories of deleted partitions that the previous run did not remove.
    pub(crate) fn leftovers(&self) -> &[PathBuf] {
        &self.leftovers
    }

    pub(in crate::runtime) fn strays(&self) -> &[FoundLog] {
        &self.strays
    }

    /// Returns the partitions whose directories no local replica has claimed.
    pub(in crate::runtime) fn unclaimed(&self) -> Vec<TopicPartition> {
        self.unclaimed.lock().iter().cloned().collect()
    }

    /// Returns the partitions that had committed records here, and have no directory anywhere.
    pub(in crate::runtime) fn missing(&self) -> Vec<TopicPartition> {
        self.missing.lock().iter().cloned().collect()
    }

    /// Claims a partition's directory for a local replica. Returns whether the directory exists.
    pub(crate) fn claim(&self, name: &TopicPartition) -> bool {
        self.missing.lock().remove(name);
        self.unclaimed.lock().remove(name)
    }

    /// Forgets the missing logs of the partitions that are no longer assigned to this broker.
    pub(in crate::runtime) fn forget_missing_except(&self, assigned: &HashSet<TopicPartition>) {
        self.missing.lock().retain(|name| assigned.contains(name));
    }

    /// Releases a partition. Its directory, if it has one, stays on disk.
    pub(crate) fn release(&self, name: &TopicPartition) {
        if self.partition_path(name).is_dir() {
            self.unclaimed.lock().insert(name.clone());
        }
    }

    /// Returns the path of a partition's unclaimed future log in this directory.
    pub(crate) fn future(&self, name: &TopicPartition) -> Option<PathBuf> {
        self.futures.lock().get(name)?.last().cloned()
    }

    /// Claims a partition's future log and returns its path.
    pub(crate) fn claim_future(&self, name: &TopicPartition) -> Option<PathBuf> {
        let mut futures = self.futures.lock();
        let path = futures.get_mut(name)?.pop();
        futures.retain(|_, paths| !paths.is_empty());
        path
    }

    /// Returns the partitions whose future logs are unclaimed.
    pub(crate) fn unclaimed_futures(&self) -> Vec<TopicPartition> {
        self.futures.lock().keys().cloned().collect()
    }

    /// Returns whether the directory is cordoned and accepts no new partitions.
    pub(crate) fn is_cordoned(&self) -> bool {
        self.cordoned.load(Ordering::Relaxed)
    }

    /// Adjusts the partition count by `change`.
    pub(crate) fn count(&self, change: isize) {
        if change >= 0 {
            self.partitions.fetch_add(change.unsigned_abs(), Ordering::Relaxed);
        } else {
            self.partitions.fetch_sub(change.unsigned_abs(), Ordering::Relaxed);
        }
    }

    /// Returns the number of partitions in the directory.
    fn partition_count(&self) -> usize {
        self.partitions.load(Ordering::Relaxed)
    }

    /// Returns the path of a partition's directory.
    pub(crate) fn partition_path(&self, name: &TopicPartition) -> PathBuf {
        self.path.join(name.to_string())
    }
}

/// All log directories of this broker.
#[derive(Debug)]
pub struct LogDirs {
    dirs: Vec<LogDir>,
    /// Configured directories that could not be opened.
    left_out: Vec<PathBuf>,
    /// Whether the clean shutdown markers were removed.
    allows_writes: AtomicBool,
    /// Held while the cordon changes. Half of a change can have every directory cordoned, which a heartbeat must not report.
    cordoning: Mutex<()>,
}

impl LogDirs {
    /// Locks and reads every directory. A directory that fails is logged and skipped, except for the metadata
    /// directory.
    ///
    /// # Errors
    /// Fails if a directory belongs to another cluster or node, or if none is usable.
    #[cfg(test)]
    pub(crate) fn open(
        paths: &[PathBuf],
        metadata_dir: &Path,
        node: BrokerId,
        cluster_id: &str,
    ) -> Result<LogDirs, LogDirError> {
        let dirs = LogDirs::open_keeping_markers(paths, metadata_dir, node, cluster_id)?;
        dirs.allow_writes(|dir, error| _ = dir.fail_with(&error));
        Ok(dirs)
    }

    /// Opens the directories of a node that a test has dropped. Its flusher keeps them locked until a sync has finished.
    #[cfg(test)]
    pub(crate) fn open_when_released(paths: &[PathBuf], node: BrokerId) -> LogDirs {
        let deadline = std::time::Instant::now() + std::time::Duration::from_secs(60);
        // The directories are released one by one, and a later one that is still locked would be left out.
        let was_in_use = |path: &PathBuf| matches!(Self::open_one(path), Ok(_) | Err(LogDirError::InUse(_)));

        let dirs = loop {
            let may_wait = std::time::Instant::now() < deadline;
            match LogDirs::open_keeping_markers(paths, &paths[0], node, "c") {
                Err(LogDirError::InUse(_)) if may_wait => {}
                Ok(dirs) if may_wait && dirs.left_out.iter().any(was_in_use) => {}
                result => break result.unwrap(),
            }
            std::thread::yield_now();
        };

        dirs.allow_writes(|dir, error| _ = dir.fail_with(&error));
        dirs
    }

    /// Like [`LogDirs::open`], but keeps the clean shutdown markers until [`LogDirs::allow_writes`].
    pub(crate) fn open_keeping_markers(
        paths: &[PathBuf],
        metadata_dir: &Path,
        node: BrokerId,
        cluster_id: &str,
    ) -> Result<LogDirs, LogDirError> {
        let mut dirs = Vec::with_capacity(paths.len());
        let mut left_out = Vec::new();
        for path in paths {
            match Self::open_one(path) {
                Ok((dir, meta)) => {
                    Self::check(path, "node.id", &meta.node_id.to_string(), &node.to_string())?;
                    Self::check(path, "cluster.id", &meta.cluster_id, cluster_id)?;
                    info!(dir = %path.display(), clean = dir.was_clean(), "opened log directory");
                    dirs.push(dir);
                }
                Err(failure) if path == metadata_dir => return Err(failure),
                Err(failure) => {
                    error!(dir = %path.display(), error = %failure, "cannot open log directory; its replicas are offline until the broker restarts with the \
                         directory available");
                    left_out.push(path.clone());
                }
            }
        }
        for dir in &dirs {
            let has_log = |other: &LogDir, name: &TopicPartition| {
                other.unclaimed.lock().contains(name) || other.future(name).is_some()
            };
            dir.missing.lock().retain(|name| !dirs.iter().any(|other| has_log(other, name)));
        }
        if dirs.is_empty() {
            Err(LogDirError::NoneLeft)
        } else {
            Ok(LogDirs { dirs, left_out, allows_writes: AtomicBool::new(false), cordoning: Mutex::new(()) })
        }
    }

    /// Removes the clean shutdown markers. `on_error` must take the directory offline.
    pub(in crate::runtime) fn allow_writes(&self, on_error: impl Fn(&LogDir, LogError)) {
        for dir in &self.dirs {
            if let Err(error) = take_clean_shutdown(dir.path()) {
                on_error(dir, error);
            }
        }
        self.allows_writes.store(true, Ordering::Release);
    }

    /// Compares the clean shutdown markers and the synced replicas with the broker's previous registration.
    pub(in crate::runtime) fn compare_with_previous_run(&self, previous: Option<(i64, &[Uuid])>) {
        for dir in &self.dirs {
            // Any run in between may have acknowledged records without a sync, or on another copy of the directory.
            dir.synced_replicas.lock().retain(|_, stored| previous.is_some_and(|(epoch, _)| epoch == *stored));
        }

        let Some((epoch, dirs)) = previous else { return };
        for dir in &self.dirs {
            let Some(clean_epoch) = dir.clean_epoch.filter(|clean| (0..=epoch).contains(clean)) else { continue };
            // A directory that the previous run could not open, or did not get to use, has missed nothing.
            if clean_epoch == epoch || (dirs.contains(&dir.id) && !dir.was_started) {
                let _ = dir.is_current.set(clean_epoch == epoch);
            }
        }
    }

    /// Returns whether records may be appended to the logs.
    pub(crate) fn allows_writes(&self) -> bool {
        self.allows_writes.load(Ordering::Acquire)
    }

    fn open_one(path: &Path) -> Result<(LogDir, MetaProperties), LogDirError> {
        let lock = DirLock::try_acquire(path)?.ok_or_else(|| LogDirError::InUse(path.to_owned()))?;
        let meta = MetaProperties::read(path)?.ok_or_else(|| LogDirError::NotFormatted(path.to_owned()))?;
        logbus_set_aside::free_space_at_startup(path);
        let is_full = free_space_for_startup(path);
        let dir = LogDir::open(path, &meta, lock)?;
        if is_full {
            dir.disk_space().mark_full(path);
        }
        Ok((dir, meta))
    }

    fn check(path: &Path, what: &'static str, found: &str, expected: &str) -> Result<(), LogDirError> {
        if found == expected {
            return Ok(());
        }
        let found = found.to_owned();
        let expected = expected.to_owned();
        Err(LogDirError::Mismatch { path: path.to_owned(), what, found, expected })
    }

    /// Iterates over the open directories, including those that have failed since.
    pub fn iter(&self) -> impl Iterator<Item = &LogDir> {
        self.dirs.iter()
    }

    /// Returns the directory at `path`.
    pub(crate) fn at(&self, path: &Path) -> Option<&LogDir> {
        self.dirs.iter().find(|dir| &*dir.path == path)
    }

    /// Returns the directory with this id.
    pub(crate) fn by_id(&self, id: Uuid) -> Option<&LogDir> {
        self.dirs.iter().find(|dir| dir.id == id)
    }

    /// Chooses the directory for a new partition: the one assigned by the controller, or else the one with the fewest
    /// partitions. Cordoned directories are used only if there is no other.
    pub(crate) fn place(&self, wanted: Option<Uuid>) -> Option<&LogDir> {
        let online = || self.dirs.iter().filter(|dir| !dir.is_offline());
        wanted.and_then(|id| online().find(|dir| dir.id == id)).or_else(|| {
            online().min_by_key(|dir| (dir.is_cordoned(), dir.disk_space().is_full(), dir.partition_count()))
        })
    }

    /// Returns the directory that holds a partition's unclaimed log. If there are several, the one known to the
    /// controller is preferred.
    pub(crate) fn holding(&self, name: &TopicPartition, known: Option<Uuid>) -> Option<&LogDir> {
        self.copies_of(name).min_by_key(|dir| known != Some(dir.id))
    }

    /// Returns the online directories that hold an unclaimed log of a partition.
    pub(in crate::runtime) fn copies_of(&self, name: &TopicPartition) -> impl Iterator<Item = &LogDir> {
        self.dirs.iter().filter(move |dir| !dir.is_offline() && dir.unclaimed.lock().contains(name))
    }

    /// Returns the directory whose checkpoint shows committed records of a partition that has no log and no replica yet.
    pub(in crate::runtime) fn missing_log(&self, name: &TopicPartition) -> Option<&LogDir> {
        self.dirs.iter().find(|dir| !dir.is_offline() && dir.missing.lock().contains(name))
    }

    /// Returns the directory that holds a partition's unclaimed future log. If there are several, the one known to the
    /// controller is preferred.
    pub(crate) fn holding_future(&self, name: &TopicPartition, known: Option<Uuid>) -> Option<&LogDir> {
        let holds = |dir: &&LogDir| !dir.is_offline() && dir.futures.lock().contains_key(name);
        self.dirs.iter().filter(holds).min_by_key(|dir| known != Some(dir.id))
    }

    /// Cordons the directories at `paths` and uncordons the others. `*` matches all directories (KIP-1066).
    pub(crate) fn cordon(&self, paths: &[String]) {
        let has_changed = |dir: &&LogDir| {
            let named = paths.iter().any(|path| path == "*" || Path::new(path) == &*dir.path);
            dir.cordoned.swap(named, Ordering::Relaxed) != named
        };
        let cordoning = self.cordoning.lock();
        let changed: Vec<&LogDir> = self.dirs.iter().filter(has_changed).collect();
        drop(cordoning);
        for dir in changed {
            info!(dir = %dir.path.display(), cordoned = dir.is_cordoned(), "log directory cordon state changed");
        }
    }

    /// Returns the ids of the cordoned directories, from before or after any change.
    pub(crate) fn cordoned(&self) -> Vec<Uuid> {
        let _cordoning = self.cordoning.lock();
        self.dirs.iter().filter(|dir| dir.is_cordoned()).map(LogDir::id).collect()
    }

    /// Returns the directories that could not be opened at startup.
    pub fn left_out(&self) -> &[PathBuf] {
        &self.left_out
    }

    /// Returns whether all configured directories are online.
    pub(crate) fn all_online(&self) -> bool {
        self.left_out.is_empty() && !self.dirs.iter().any(LogDir::is_offline)
    }

    /// Returns whether the directory with this id is online.
    pub(crate) fn is_online(&self, id: Uuid) -> bool {
        self.by_id(id).is_some_and(|dir| !dir.is_offline())
    }

    /// Returns the broker epoch of the last clean shutdown, or -1 unless all directories agree on it and have their logs
    /// (`LogManager.readBrokerEpochFromCleanShutdownFiles`). The broker sends it when it registers, to prove that it
    /// lost no in-sync data (KIP-966).
    pub(crate) fn clean_epoch(&self) -> i64 {
        let is_complete = self.left_out.is_empty() && self.dirs.iter().all(|dir| dir.missing.lock().is_empty());
        let mut epochs = self.dirs.iter().map(|dir| dir.clean_epoch.unwrap_or(-1));
        match epochs.next() {
            Some(epoch) if is_complete && epochs.all(|other| other == epoch) => epoch,
            _ => -1,
        }
    }
}
