//! Opens a backup and reads its records, verifying every byte on the way.

use std::fs::{self, File};
use std::io::{self, Read, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use super::directory::{data_path, read_manifest};
use super::frame::{Frame, FrameReader, Records};
use super::manifest::{DataFile, Manifest};
use super::{OnProgress, damaged, io_error};
use crate::{OpsError, Result};

/// An opened backup.
#[derive(Debug)]
pub struct Backup {
    name: String,
    manifest: Manifest,
    storage: Storage,
}

#[derive(Debug)]
enum Storage {
    Directory(PathBuf),
    /// A stream in a regular file, which starts at this position.
    File(File, u64),
    /// A stream that was read from a pipe and not kept.
    Consumed,
}

impl Backup {
    /// Opens a backup directory, or a file that holds a stream. For `spool`, see [`Backup::from_stream`].
    ///
    /// # Errors
    /// Fails if the path is not a backup, or if the backup is damaged. The records in a directory are not read yet.
    pub fn open(path: &Path, spool: Option<&Path>, on_progress: OnProgress<'_>) -> Result<Backup> {
        let name = path.display().to_string();
        if !path.is_dir() {
            let file = File::open(path).map_err(|e| io_error("read", &name, &e))?;
            return Backup::from_stream(name, file, spool, on_progress);
        }
        let manifest = read_manifest(path)?.ok_or_else(|| not_a_backup(&name, "it has no manifest.json"))?;
        Ok(Backup { name, manifest, storage: Storage::Directory(path.to_owned()) })
    }

    /// Reads and verifies a whole stream. A pipe cannot be read twice, so to restore from one, pass a `spool`
    /// directory for a temporary copy.
    ///
    /// # Errors
    /// Fails if the input is not a backup, or if it is damaged or truncated.
    pub fn from_stream(
        name: String,
        mut input: File,
        spool: Option<&Path>,
        on_progress: OnProgress<'_>,
    ) -> Result<Backup> {
        let metadata = input.metadata().map_err(|e| io_error("read", &name, &e))?;
        let storage = match spool {
            _ if metadata.is_file() => {
                let start = input.stream_position().map_err(|e| io_error("read", &name, &e))?;
                let manifest = verify_stream(&name, Box::new(&input), metadata.len(), on_progress)?;
                return Ok(Backup { name, manifest, storage: Storage::File(input, start) });
            }
            Some(directory) => {
                let copy = spool_to(directory, &name, &mut input, on_progress)?;
                return Backup::from_stream(name, copy, None, on_progress);
            }
            None => Storage::Consumed,
        };
        Ok(Backup { manifest: verify_stream(&name, Box::new(input), 0, on_progress)?, name, storage })
    }

    /// Returns the manifest.
    pub const fn manifest(&self) -> &Manifest {
        &self.manifest
    }

    /// Verifies all checksums.
    ///
    /// # Errors
    /// Names the first damaged file and the position in it.
    pub fn verify(&self, on_progress: OnProgress<'_>) -> Result<()> {
        // A stream is verified when it is opened.
        if matches!(self.storage, Storage::Directory(_)) {
            let mut reader = self.records();
            while reader.next(on_progress)?.is_some() {}
        }
        Ok(())
    }

    pub(super) fn records(&self) -> RecordReader<'_> {
        let total_bytes = self.manifest.files.iter().map(|file| file.bytes).sum();
        RecordReader { backup: self, index: 0, frames: None, finished_bytes: 0, total_bytes }
    }

    fn open_data(&self, index: usize, bytes: u64) -> Result<FrameReader<'_>> {
        let (name, input): (String, Box<dyn Read + '_>) = match &self.storage {
            Storage::Directory(directory) => {
                let path = data_path(directory, index);
                let file = File::open(&path).map_err(|e| io_error("read", path.display(), &e))?;
                (path.display().to_string(), Box::new(file.take(bytes)))
            }
            Storage::File(file, start) => {
                let mut file: &File = file;
                file.seek(SeekFrom::Start(*start)).map_err(|e| io_error("read", &self.name, &e))?;
                (self.name.clone(), Box::new(file.take(bytes)))
            }
            Storage::Consumed => return Err(OpsError::Invalid(format!("{} cannot be read twice", self.name))),
        };
        FrameReader::open(name.clone(), input)?.ok_or_else(|| damaged(name, "the file header is invalid"))
    }
}

/// Iterates over the records of all data files, in the order in which they were written.
pub(super) struct RecordReader<'a> {
    backup: &'a Backup,
    index: usize,
    frames: Option<FrameReader<'a>>,
    finished_bytes: u64,
    total_bytes: u64,
}

impl RecordReader<'_> {
    /// Returns the next records. The backup is known to be intact only once this has returned `None`.
    pub(super) fn next(&mut self, on_progress: OnProgress<'_>) -> Result<Option<Records>> {
        while let Some(expected) = self.backup.manifest.files.get(self.index) {
            let frames = match &mut self.frames {
                Some(frames) => frames,
                None => self.frames.insert(self.backup.open_data(self.index, expected.bytes)?),
            };
            if let Some(Frame::Records(records)) = frames.next()? {
                on_progress(self.finished_bytes + frames.seen.bytes, self.total_bytes);
                return Ok(Some(records));
            }
            check_against_manifest(frames, std::slice::from_ref(expected))?;
            self.finished_bytes += expected.bytes;
            (self.index, self.frames) = (self.index + 1, None);
        }
        Ok(None)
    }
}

fn check_against_manifest(frames: &FrameReader<'_>, expected: &[DataFile]) -> Result<()> {
    if expected == [frames.seen] { Ok(()) } else { Err(frames.damaged("its frames are not those in the manifest")) }
}

fn verify_stream(name: &str, input: Box<dyn Read + '_>, size: u64, on_progress: OnProgress<'_>) -> Result<Manifest> {
    let mut frames = FrameReader::open(name.to_owned(), input)?
        .ok_or_else(|| not_a_backup(name, "it is empty or does not start with the header of a backup stream"))?;
    loop {
        match frames.next()? {
            Some(Frame::Records(_)) => on_progress(frames.seen.bytes, size),
            Some(Frame::Manifest(json)) => {
                let manifest = Manifest::decode(name, &json)?;
                check_against_manifest(&frames, &manifest.files)?;
                return if frames.is_at_end()? { Ok(manifest) } else { Err(frames.damaged("data follows its end")) };
            }
            None => return Err(frames.damaged("the stream ends before its manifest")),
        }
    }
}

fn not_a_backup(name: &str, reason: &str) -> OpsError {
    OpsError::blocked(
        format!("{name} is not a backup: {reason}"),
        "pass the directory or the stream that `logbus backup create` wrote; decompress or decrypt a stream first",
    )
}

/// Copies a stream to a file without a name, which disappears however the process ends.
fn spool_to(directory: &Path, name: &str, input: &mut File, on_progress: OnProgress<'_>) -> Result<File> {
    let failed = |e: io::Error| {
        let message = format!("cannot keep a temporary copy of the stream in {}: {e}", directory.display());
        OpsError::blocked(message, "use --spool-dir to choose a directory with space for the whole stream")
    };
    let path = directory.join(format!("logbus-restore-{}", uuid::Uuid::new_v4()));
    let mut copy = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path).map_err(failed)?;
    fs::remove_file(&path).map_err(failed)?;
    let (mut buffer, mut copied) = (vec![0; 1 << 20], 0);
    loop {
        match input.read(&mut buffer) {
            Ok(0) => return copy.rewind().map(|()| copy).map_err(failed),
            Ok(length) => {
                copy.write_all(&buffer[..length]).map_err(failed)?;
                copied += length as u64;
                on_progress(copied, 0);
            }
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(io_error("read", name, &e)),
        }
    }
}
