//! Writes a backup on its own thread, so that fetching continues while the disk or the pipe is busy.

use std::fs::File;
use std::io;
use std::num::NonZeroU64;

use rustix::fs::{FileType, fstat};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use super::directory::{Directory, data_path};
use super::frame::{self, Records};
use super::io_error;
use super::manifest::{DataFile, Manifest};
use crate::{OpsError, Result};

/// Size at which a new data file starts.
const MAX_FILE_BYTES: u64 = 1 << 30;
/// Number of bytes after which writeback is started.
const WRITEBACK_BYTES: u64 = 8 << 20;
/// Maximum number of queued messages. Each can keep a whole Fetch response in memory.
const QUEUE_LENGTH: usize = 8;

/// The place that a backup is written to.
pub(super) enum Output {
    Directory(Directory),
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
    thread: JoinHandle<Result<()>>,
}

impl Writer {
    /// Starts the thread. `files` are the data files of earlier runs, which are never changed.
    pub(super) fn start(output: Output, files: Vec<DataFile>) -> Writer {
        let (queue, mut messages) = mpsc::channel(QUEUE_LENGTH);
        let thread = tokio::task::spawn_blocking(move || {
            let messages = &mut std::iter::from_fn(|| messages.blocking_recv());
            match output {
                Output::Stream(out) => write_stream(out, messages).map_err(|e| io_error("write", "the stream", &e)),
                Output::Directory(directory) => write_directory(&directory, files, messages)
                    .map_err(|e| io_error("write to", directory.path.display(), &e)),
            }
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
    pub(super) async fn finish(self, manifest: &Manifest) -> Result<()> {
        self.send(Message::Finish(Box::new(manifest.clone()))).await;
        drop(self.queue);
        self.thread.await.map_err(|e| OpsError::task_failed(&e))?
    }

    async fn send(&self, message: Message) {
        // The queue closes only if the thread has failed, which `finish` reports.
        let _ = self.queue.send(message).await;
    }
}

fn write_stream(mut out: File, messages: &mut dyn Iterator<Item = Message>) -> io::Result<()> {
    let mut written = frame::write_header(&mut out)?;
    for message in messages {
        match message {
            Message::Records(records) => frame::write_records(&mut out, &mut written, &records)?,
            Message::Checkpoint(_) => {}
            Message::Finish(manifest) => {
                frame::write_manifest(&mut out, &Manifest { files: vec![written], ..*manifest }.encode()?)?;
            }
        }
    }
    if FileType::from_raw_mode(fstat(&out)?.st_mode) == FileType::RegularFile { out.sync_all() } else { Ok(()) }
}

fn write_directory(
    directory: &Directory,
    mut closed: Vec<DataFile>,
    messages: &mut dyn Iterator<Item = Message>,
) -> io::Result<()> {
    let mut active: Option<ActiveFile> = None;
    for message in messages {
        match message {
            Message::Records(records) => {
                if let Some(full) = active.take_if(|active| active.written.bytes >= MAX_FILE_BYTES) {
                    closed.push(full.sync()?);
                }
                let file = match &mut active {
                    Some(file) => file,
                    None => active.insert(ActiveFile::create(directory, closed.len())?),
                };
                file.append(&records)?;
            }
            Message::Checkpoint(manifest) | Message::Finish(manifest) => {
                let synced = active.as_ref().map(ActiveFile::sync).transpose()?;
                let files = closed.iter().copied().chain(synced).collect();
                directory.save_manifest(&Manifest { files, ..*manifest }.encode()?)?;
            }
        }
    }
    Ok(())
}

/// The data file that is being written.
struct ActiveFile {
    file: File,
    written: DataFile,
    writeback_started_to: u64,
}

impl ActiveFile {
    fn create(directory: &Directory, index: usize) -> io::Result<ActiveFile> {
        let mut file = File::create_new(data_path(&directory.path, index))?;
        let written = frame::write_header(&mut file)?;
        Ok(ActiveFile { file, written, writeback_started_to: 0 })
    }

    fn append(&mut self, records: &Records) -> io::Result<()> {
        frame::write_records(&mut self.file, &mut self.written, records)?;
        if self.written.bytes - self.writeback_started_to >= WRITEBACK_BYTES {
            // This starts writeback without waiting for it, so that a checkpoint has little left to sync. It also drops
            // the pages that are already on disk, which keeps a backup from evicting a broker's page cache.
            let _ = logbus_platform::file::evict(&self.file, 0, NonZeroU64::new(self.written.bytes));
            self.writeback_started_to = self.written.bytes;
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<DataFile> {
        self.file.sync_data().map(|()| self.written)
    }
}
