//! Temporary files for one remote segment at a time, named like a broker's files.

use std::fs::{self, DirBuilder, File};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use memchr::memmem;
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};

use super::failure::Failure;
use super::find::Segment;
use crate::error::CliError;
use logbus_model::Uuid;
use logbus_record_io::dump_log::progress::Progress;
use logbus_segment_objects::{IndexKind, SegmentObjects};

/// The size of one read from a `.log` object.
const READ_BYTES: u64 = 8 << 20;

/// A private directory under `$TMPDIR`. It exists only while a segment is staged.
pub(super) struct Staging {
    root: PathBuf,
    runtime: Handle,
}

impl Staging {
    /// Chooses the directory, and makes SIGINT, SIGTERM and SIGHUP remove it, because it can hold a gigabyte.
    pub(super) fn new(runtime: &Handle) -> io::Result<Staging> {
        let root = std::path::absolute(std::env::temp_dir())?.join(format!("logbus-dump-{}", Uuid::random()));
        let _entered = runtime.enter();
        for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()] {
            let mut signals = signal(kind)?;
            let root = root.clone();
            logbus_tasks::spawn_on(runtime, async move {
                if signals.recv().await.is_some() {
                    let _ = fs::remove_dir_all(&root);
                    std::process::exit(128 + kind.as_raw_value());
                }
            });
        }
        Ok(Staging { root, runtime: runtime.clone() })
    }

    /// Creates the partition directory for a segment. Its name selects the decoder and the schemas.
    pub(super) fn stage<'a>(&'a self, segment: &Segment, objects: &'a SegmentObjects) -> Result<Staged<'a>, Failure> {
        DirBuilder::new().mode(0o700).create(&self.root).map_err(|error| cannot_write(&self.root, &error))?;
        let directory = self.root.join(segment.name.partition.to_string());
        let staged = Staged { staging: self, objects, directory, base: segment.name.start.0, urls: Vec::new() };
        fs::create_dir(&staged.directory).map_err(|error| cannot_write(&staged.directory, &error))?;
        Ok(staged)
    }
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    CliError::file("write", path, error).with_hint("set TMPDIR to a directory with space for one segment").into()
}

/// The files of one segment. Dropping it deletes them.
pub(super) struct Staged<'a> {
    staging: &'a Staging,
    objects: &'a SegmentObjects,
    pub(super) directory: PathBuf,
    base: i64,
    /// The path of each file, and the URL to print in its place.
    urls: Vec<(String, String)>,
}

impl Staged<'_> {
    fn add(&mut self, extension: &str, url: String) -> PathBuf {
        let path = self.directory.join(format!("{:020}.{extension}", self.base));
        self.urls.push((path.display().to_string(), url));
        path
    }

    /// Downloads the `.log` object, and returns the file.
    pub(super) fn download_log(&mut self, progress: &Progress) -> Result<PathBuf, Failure> {
        let path = self.add("log", self.objects.log_url());
        let mut file = File::create(&path).map_err(|error| cannot_write(&path, &error))?;
        let size = self.objects.size();
        let step = self.objects.compressed_chunk_size().map_or(READ_BYTES, |chunk| READ_BYTES.next_multiple_of(chunk));
        let mut file_progress = progress.file(size);
        let mut position = 0;
        while position < size {
            let end = size.min(position + step);
            let bytes = self.staging.runtime.block_on(self.objects.read(position..end))?;
            file.write_all(&bytes).map_err(|error| cannot_write(&path, &error))?;
            position = end;
            file_progress.set_position(position);
        }
        Ok(path)
    }

    /// Downloads an index of `from`, which is this segment or the one before it, and returns the file.
    pub(super) fn download_index(&mut self, from: &SegmentObjects, kind: IndexKind) -> Result<PathBuf, Failure> {
        let extension = match kind {
            IndexKind::Offset => "index",
            IndexKind::Timestamp => "timeindex",
            IndexKind::ProducerSnapshot => "snapshot",
            IndexKind::LeaderEpochs => "epochs",
            IndexKind::Transaction => "txnindex",
        };
        let path = self.add(extension, index_url(from, kind));
        let bytes = self.staging.runtime.block_on(from.index(kind))?;
        fs::write(&path, bytes).map_err(|error| cannot_write(&path, &error))?;
        Ok(path)
    }

    /// Returns a writer that prints URLs in place of the files' paths.
    pub(super) fn naming_urls<'a>(&'a self, inner: &'a mut dyn Write) -> NamingUrls<'a> {
        NamingUrls { urls: &self.urls, inner }
    }

    /// Returns `text` with URLs in place of the files' paths.
    pub(super) fn with_urls(&self, text: &str) -> String {
        self.urls.iter().fold(text.to_owned(), |text, (path, url)| text.replace(path, url))
    }
}

impl Drop for Staged<'_> {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.staging.root);
    }
}

/// Returns the URL of the `.indexes` object, with the manifest's name for the index as its fragment.
pub(super) fn index_url(objects: &SegmentObjects, kind: IndexKind) -> String {
    format!("{}#{}", objects.indexes_url(), kind.field())
}

/// Replaces paths with URLs. A formatted path is always within one write, and a record cannot contain its random ID.
pub(super) struct NamingUrls<'a> {
    urls: &'a [(String, String)],
    inner: &'a mut dyn Write,
}

impl Write for NamingUrls<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let find =
            |(path, url): &'_ (String, String)| Some((memmem::find(bytes, path.as_bytes())?, path.len(), url.clone()));
        match self.urls.iter().filter(|(path, _)| path.len() <= bytes.len()).filter_map(find).min() {
            Some((at, len, url)) => {
                self.inner.write_all(&bytes[..at])?;
                self.inner.write_all(url.as_bytes())?;
                Ok(at + len)
            }
            None => self.inner.write_all(bytes).map(|()| bytes.len()),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
