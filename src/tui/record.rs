//! `top --record`: writes poll results to a file. A separate thread writes, so that the disk never blocks keys or
//! polls.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use tokio::sync::{mpsc, watch};

use super::dialog::outcome_event;
use super::run::{
    ConnectPoll, TopError, spawn_connect_poller, spawn_inventory_poller, spawn_pollers, spawn_survey_poller,
};
use super::terminal::stop_signal;
use super::update::Event;
use logbus_watch::events::Incident;
use logbus_watch::format;
use logbus_watch::inventory::Inventory;
use logbus_watch::inventory::survey::{self, SurveyResult};
use logbus_watch::parts::PollResult;
use logbus_watch::poller::Source;
use logbus_watch::recording::Recorder;

/// Number of poll results queued for a slow disk. Further ones are dropped, because later polls supersede them.
const QUEUE_CAPACITY: usize = 64;

enum Entry {
    Polled(Box<PollResult>),
    Connectors(ConnectPoll),
    Inventory(Inventory, i64),
    Survey(SurveyResult),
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
    pub(super) fn create(path: &Path, interval: Duration, source: &impl Source) -> Result<RecordingWriter, TopError> {
        let failed = |source| TopError::Unrecorded { path: path.to_owned(), source };
        let file = File::create_new(path).map_err(failed)?;
        let recorder = Recorder::new(interval).map_err(failed)?.with_lag_policy(source.lag_policy());
        let (entries, inbox) = sync_channel(QUEUE_CAPACITY);
        let thread = std::thread::spawn(move || write(file, recorder, &inbox));
        Ok(RecordingWriter { path: path.to_owned(), started: Instant::now(), entries, thread })
    }

    /// Records an event if it belongs in a recording.
    pub(super) fn record(&self, event: &Event) {
        let entry = match event {
            Event::Looked(polled) => Entry::Polled(polled.clone()),
            Event::Done(act, at, result) => Entry::Done(outcome_event(act, *at, result)),
            _ => return,
        };
        let _ = self.entries.try_send(entry);
    }

    /// Records the result of a Connect poll.
    pub(super) fn record_connectors(&self, poll: ConnectPoll) {
        let _ = self.entries.try_send(Entry::Connectors(poll));
    }

    /// Records the result of a poll of configs and ACLs.
    pub(super) fn record_inventory(&self, inventory: Inventory, at: i64) {
        let _ = self.entries.try_send(Entry::Inventory(inventory, at));
    }

    /// Records the costly facts.
    pub(super) fn record_survey(&self, result: SurveyResult) {
        let _ = self.entries.try_send(Entry::Survey(result));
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
            Entry::Polled(polled) => recorder.take(*polled)?,
            Entry::Connectors((cluster, result, at)) => recorder.take_connectors_of(cluster.as_deref(), result, at)?,
            Entry::Inventory(inventory, at) => recorder.take_inventory(inventory, at)?,
            Entry::Survey(result) => survey::record(&mut recorder, result)?,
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
    let (events, mut inbox) = mpsc::unbounded_channel();
    let (_pace, paced) = watch::channel(interval);
    let on_result = move |polled| events.send(Event::Looked(Box::new(polled))).is_ok();
    let mut pollers = spawn_pollers(source, &paced, None, on_result);
    let mut connectors = spawn_connect_poller(&**source, interval, &mut pollers);
    let mut inventories = spawn_inventory_poller(source, &paced, &mut pollers);
    let mut surveys = spawn_survey_poller(&**source, &mut pollers);
    let mut stop = std::pin::pin!(stop_signal());
    while !writer.has_failed() {
        tokio::select! {
            () = &mut stop => break,
            Some(poll) = connectors.recv() => writer.record_connectors(poll),
            Some((inventory, at)) = inventories.recv() => writer.record_inventory(inventory, at),
            Some(result) = surveys.recv() => writer.record_survey(result),
            event = inbox.recv() => match event {
                Some(event) => writer.record(&event),
                None => break,
            },
        }
    }
    drop(pollers);
    let _ = writeln!(io::stderr(), "{}", writer.finish()?);
    Ok(())
}
