//! Writes a backup on its own thread, so that fetching continues while the disk, the bucket or the pipe is busy.

use std::fs::File;
use std::io;

use rustix::fs::{FileType, fstat};
use tokio::sync::mpsc;

use super::frame::{self, Records};
use super::io_error;
use super::manifest::{FileEntry, Manifest};
use super::session::{OpenFile, Session};
use crate::fetch::Batch;
use logbus_ops::{OpsError, Result};
use logbus_tasks::JoinHandle;

/// Size at which a new data file starts.
const MAX_FILE_BYTES: u64 = 1 << 30;
/// Maximum number of queued messages. Each can keep a whole Fetch response in memory.
const QUEUE_LENGTH: usize = 8;

/// The place that a backup is written to.
pub(super) enum Output {
    Place(Session),
    Stream(File),
}

enum Message {
    Records(Records),
    /// A manifest that covers all records so far.
    Checkpoint(Box<Manifest>),
    /// The last manifest.
    Finish(Box<Manifest>),
}

/// A handle to the writer thread.
pub(super) struct Writer {
    queue: mpsc::Sender<Message>,
    thread: JoinHandle<Result<(), WriteError>>,
}

/// The failure of the writer.
#[derive(Debug)]
pub(super) struct WriteError {
    pub(super) error: OpsError,
    /// The number of this run's records that the stream has got, or that the saved manifest covers. `None` if the run has
    /// not changed the backup, or that is in a bucket.
    pub(super) records: Option<i64>,
}

impl Writer {
    /// Starts the thread, which first saves `manifest`. The data files that it lists are never changed.
    pub(super) fn start(output: Output, manifest: Manifest) -> Writer {
        let (queue, mut messages) = mpsc::channel(QUEUE_LENGTH);
        let thread = logbus_tasks::spawn_blocking(move || {
            let messages = &mut std::iter::from_fn(|| messages.blocking_recv());
            let mut records = None;
            let result = match output {
                Output::Stream(out) => {
                    write_stream(out, messages, records.insert(0)).map_err(|e| io_error("write", "the stream", &e))
                }
                // A bucket fails by an outage or because another writer has taken over, which have their own exit codes.
                Output::Place(session) if session.place.has_expiring_locks() => {
                    write_files(session, manifest, messages, &mut None)
                }
                Output::Place(session) => write_files(session, manifest, messages, &mut records),
            };
            result.map_err(|error| WriteError { error, records })
        });
        Writer { queue, thread }
    }

    /// Queues records.
    pub(super) async fn append(&self, records: Records) {
        self.send(Message::Records(records)).await;
    }

    /// Queues a checkpoint.
    pub(super) async fn checkpoint(&self, manifest: &Manifest) {
        self.send(Message::Checkpoint(Box::new(manifest.clone()))).await;
    }

    /// Returns whether a write has failed. [`Writer::finish`] returns the error.
    pub(super) fn has_failed(&self) -> bool {
        self.queue.is_closed()
    }

    /// Writes the last manifest, and waits until everything is durable.
    pub(super) async fn finish(self, manifest: &Manifest) -> Result<(), WriteError> {
        self.send(Message::Finish(Box::new(manifest.clone()))).await;
        drop(self.queue);
        self.thread.await.map_err(|e| WriteError { error: OpsError::task_failed(&e), records: None })?
    }

    async fn send(&self, message: Message) {
        // The queue closes only if the thread has failed, which `finish` reports.
        let _ = self.queue.send(message).await;
    }
}

fn write_stream(mut out: File, messages: &mut dyn Iterator<Item = Message>, count: &mut i64) -> io::Result<()> {
    let mut written = frame::write_header(&mut out)?;
    for message in messages {
        match message {
            Message::Records(records) => {
                frame::write_records(&mut out, &mut written, &records)?;
                *count += records.batches.iter().map(Batch::record_count).sum::<i64>();
            }
            Message::Checkpoint(_) => {}
            Message::Finish(manifest) => {
                frame::write_manifest(&mut out, &Manifest { files: vec![written.into()], ..*manifest }.encode()?)?;
            }
        }
    }
    if FileType::from_raw_mode(fstat(&out)?.st_mode) == FileType::RegularFile { out.sync_all() } else { Ok(()) }
}

fn write_files(
    mut session: Session,
    mut first: Manifest,
    messages: &mut dyn Iterator<Item = Message>,
    saved: &mut Option<i64>,
) -> Result<()> {
    session.commit(&mut first)?;
    *saved = Some(0);

    let mut closed: Vec<FileEntry> = first.files;
    let mut active: Option<OpenFile> = None;
    for message in messages {
        match message {
            Message::Records(records) => {
                if let Some(full) = active.take_if(|active| active.entry.bytes >= MAX_FILE_BYTES) {
                    closed.push(full.sync()?.0);
                }
                let file = match &mut active {
                    Some(file) => file,
                    None => active.insert(session.create_next_file(&closed)?),
                };
                file.append(&records)?;
            }
            Message::Checkpoint(manifest) | Message::Finish(manifest) => {
                match active.take().map(OpenFile::sync).transpose()? {
                    Some((_, Some(file))) => active = Some(file),
                    Some((entry, None)) => closed.push(entry),
                    None => {}
                }
                let files = closed.iter().chain(active.as_ref().map(|file| &file.entry)).cloned().collect();
                let mut manifest = Manifest { files, ..*manifest };
                session.commit(&mut manifest)?;
                *saved = manifest.runs.last().map(|run| run.records);
            }
        }
    }
    Ok(())
}
