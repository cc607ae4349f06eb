//! `top --record`: writes poll results to a file. A separate thread writes, so that the disk never blocks keys or
//! polls.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::options::{Options, TopError};
use super::terminal::stop_signal;
use logbus_watch::events::Incident;
use logbus_watch::format;
use logbus_watch::poller::Source;
use logbus_watch::polling::{Observation, Observer};
use logbus_watch::recording::Recorder;

/// Number of poll results queued for a slow disk. Further ones are dropped, because later polls supersede them.
const QUEUE_CAPACITY: usize = 64;

enum Entry {
    Observation(Observation),
    Done(Incident),
    Interval(Duration),
}

/// A recording in progress.
pub(super) struct RecordingWriter {
    path: PathBuf,
    started: Instant,
    entries: SyncSender<Entry>,
    thread: JoinHandle<io::Result<u64>>,
}

impl RecordingWriter {
    /// Creates the file. Never overwrites an existing one, which may be the only record of an earlier incident.
    pub(super) fn create(path: &Path, options: &Options, source: &impl Source) -> Result<RecordingWriter, TopError> {
        let failed = |source| TopError::Unrecorded { path: path.to_owned(), source };
        let file = File::create_new(path).map_err(failed)?;
        let recorder = Recorder::new(options.interval).map_err(failed)?;
        let recorder = recorder.with_lag_policy(source.lag_policy()).with_thresholds(options.thresholds);

        let (entries, inbox) = sync_channel(QUEUE_CAPACITY);
        let thread = std::thread::spawn(move || write(file, recorder, &inbox));
        Ok(RecordingWriter { path: path.to_owned(), started: Instant::now(), entries, thread })
    }

    /// Records the result of a poller.
    pub(super) fn record(&self, observation: Observation) {
        let _ = self.entries.try_send(Entry::Observation(observation));
    }

    /// Records the outcome of an operation.
    pub(super) fn record_outcome(&self, outcome: Incident) {
        let _ = self.entries.try_send(Entry::Done(outcome));
    }

    /// Records a change of the poll interval.
    pub(super) fn set_interval(&self, interval: Duration) {
        let _ = self.entries.try_send(Entry::Interval(interval));
    }

    /// Returns whether the writer thread has stopped.
    pub(super) fn has_failed(&self) -> bool {
        self.thread.is_finished()
    }

    /// Finishes the recording and returns a summary.
    pub(super) fn finish(self) -> Result<String, TopError> {
        let RecordingWriter { path, started, entries, thread } = self;
        drop(entries);
        let written = thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let bytes = written.map_err(|source| TopError::Unrecorded { path: path.clone(), source })?;

        let time = format::duration_ms(u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX));
        let size = format::bytes(bytes);
        let path = path.display();
        let replay = logbus_model::SuggestedCommand::new("top").option("--replay", &path);
        Ok(format!("recorded {time} to {path} ({size}); replay it with `{replay}`"))
    }
}

fn write(mut file: File, mut recorder: Recorder, inbox: &Receiver<Entry>) -> io::Result<u64> {
    let mut written = 0;
    let mut append = |bytes: Vec<u8>| {
        written += bytes.len() as u64;
        file.write_all(&bytes)
    };

    for entry in inbox {
        append(match entry {
            Entry::Observation(observation) => observation.record(&mut recorder)?,
            Entry::Done(incident) => recorder.note(incident)?,
            Entry::Interval(interval) => {
                recorder.pace(interval)?;
                Vec::new()
            }
        })?;
    }

    append(recorder.finish()?)?;
    file.sync_all()?;
    Ok(written)
}

/// Records without a terminal until the process receives a stop signal.
pub(super) async fn run_headless(
    source: &Arc<impl Source>,
    writer: RecordingWriter,
    interval: Duration,
) -> Result<(), TopError> {
    let path = writer.path.display();
    let _ = writeln!(io::stderr(), "recording to {path} without a terminal; stop with Ctrl-C or SIGTERM");

    let (_interval_tx, interval) = watch::channel(interval);
    let mut observer = Observer::start(source, &interval, None);
    let mut stop = std::pin::pin!(stop_signal());
    while !writer.has_failed() {
        tokio::select! {
            () = &mut stop => break,
            Some(observation) = observer.next() => writer.record(observation),
        }
    }

    drop(observer);
    let _ = writeln!(io::stderr(), "{}", writer.finish()?);
    Ok(())
}
