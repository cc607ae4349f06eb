//! Records a monitor's snapshots in the history, and saves it.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep};

use super::monitor::Monitor;
use crate::history::series::FINE_STEP_MS;
use crate::history::{History, Sample, file, sample};
use logbus_tasks::{JoinHandle, spawn_blocking};
use logbus_watch::parts::Part;
use logbus_watch::poller::now_ms;
use logbus_watch::{ClusterSnapshot, rows};

/// The shortest time between two saves. A killed daemon loses what it recorded since the last one.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// The interval is multiplied by up to five, once for each such number of series.
const SERIES_PER_SAVE_INTERVAL: usize = 1_000;

/// The history of one cluster, and the task that records it.
pub(crate) struct Recorder {
    monitor: Arc<Monitor>,
    path: Option<PathBuf>,
    history: Mutex<History>,
    /// The cluster that the history belongs to.
    cluster_id: Mutex<Option<String>>,
    /// Why the history cannot be saved, if the last attempt failed.
    save_error: Mutex<Option<String>>,
    task: Mutex<Option<JoinHandle<()>>>,
}

impl Recorder {
    pub(crate) fn new(monitor: Arc<Monitor>, path: Option<PathBuf>) -> Arc<Recorder> {
        let (history, cluster_id, save_error, task) = Default::default();
        Arc::new(Recorder { monitor, path, history, cluster_id, save_error, task })
    }

    /// Loads the saved history, and records until the monitor stops.
    pub(crate) fn start(self: &Arc<Self>) {
        *self.task.lock() = Some(logbus_tasks::spawn(Arc::clone(self).run()));
    }

    /// Waits for the last save, which follows when the monitor stops.
    pub(crate) async fn finish(&self) {
        let task = self.task.lock().take();
        if let Some(task) = task {
            let _ = task.await;
        }
    }

    /// Returns the history, with the latest events.
    pub(crate) fn history(&self) -> MutexGuard<'_, History> {
        let events = self.monitor.read(|snapshot| snapshot.incidents.clone());
        let mut history = self.history.lock();
        events.iter().for_each(|event| history.add_event(event));
        history
    }

    /// Adds an event that polls cannot observe.
    pub(crate) fn note(&self, text: String) {
        self.monitor.note(text);
    }

    /// Returns the reason why a restart would lose the history, if there is one.
    pub(crate) fn save_error(&self) -> Option<String> {
        self.save_error.lock().clone()
    }

    async fn run(self: Arc<Self>) {
        self.blocking(Recorder::load).await;
        let mut snapshots = self.monitor.subscribe();
        let mut values = Sample::new();
        let mut saved_at = Instant::now();
        loop {
            // Sample in the middle of each step, so that timer jitter cannot skip one.
            let until_next = FINE_STEP_MS - (now_ms() + FINE_STEP_MS / 2).rem_euclid(FINE_STEP_MS);
            tokio::select! {
                () = sleep(Duration::from_millis(until_next.unsigned_abs())) => {}
                () = self.monitor.stopped() => break,
            }
            let has_changed = snapshots.borrow_and_update().has_changed();
            self.monitor.read(|snapshot| {
                // A cluster that is polled rarely keeps its values between polls, for as long as they are fresh.
                if has_changed || !Part::ALL.into_iter().all(|part| snapshot.is_fresh(part)) {
                    values = sample::values(snapshot, &rows::groups(snapshot));
                }
            });
            self.forget_other_cluster();
            let series = {
                let mut history = self.history();
                history.record(&values, now_ms());
                history.series_count()
            };
            if saved_at.elapsed() >= SAVE_INTERVAL * (series / SERIES_PER_SAVE_INTERVAL).clamp(1, 5) as u32 {
                self.blocking(Recorder::save).await;
                saved_at = Instant::now();
            }
        }
        self.forget_other_cluster();
        self.blocking(Recorder::save).await;
    }

    /// Runs file I/O on a thread of its own, if the history has a file.
    async fn blocking(self: &Arc<Self>, work: fn(&Recorder, &Path)) {
        let Some(path) = self.path.clone() else { return };
        let recorder = Arc::clone(self);
        let _ = spawn_blocking(move || work(&recorder, &path)).await;
    }

    /// Starts a new history if the name now belongs to a different cluster.
    fn forget_other_cluster(&self) {
        let Some(id) = self.monitor.cluster_id() else { return };
        let before = self.cluster_id.lock().replace(id.clone());
        if let Some(before) = before.filter(|before| *before != id) {
            *self.history.lock() = History::default();
            self.note(format!("the history starts again: the cluster ID changed from {before} to {id}"));
        }
    }

    fn load(&self, path: &Path) {
        match file::read(path) {
            Ok(saved) => {
                let mut history = self.history.lock();
                let newer = std::mem::replace(&mut *history, saved.history);
                newer.events().for_each(|event| history.add_event(event));
                drop(history);
                *self.cluster_id.lock() = saved.cluster_id;
                self.monitor.restore_groups(saved.groups);
            }
            Err(error) => {
                // Keep the file: a later version may have written it.
                let kept = path.with_added_extension("unreadable");
                let outcome = match fs::rename(path, &kept) {
                    Ok(()) => format!("it was renamed to {}", kept.display()),
                    Err(error) => format!("it cannot be renamed either: {error}"),
                };
                tracing::warn!("cannot read the history in {}: {error}; {outcome}", path.display());
                self.note("the history starts again: its file could not be read".to_owned());
            }
        }
    }

    fn save(&self, path: &Path) {
        let groups = self.monitor.read(|snapshot: &ClusterSnapshot| snapshot.history.commit_rhythms().saved());
        let (cluster_id, history) = (self.cluster_id.lock().clone(), self.history());
        if history.is_empty() {
            return;
        }
        let content = file::encode(&history, cluster_id, &groups);
        drop(history);
        let error = content.and_then(|content| file::write(path, &content)).err().map(|error| error.to_string());
        let before = std::mem::replace(&mut *self.save_error.lock(), error.clone());
        if let (None, Some(error)) = (before, error) {
            tracing::warn!("cannot save the history to {}: {error}; a restart would lose it", path.display());
        }
    }
}
