//! Opens a backup and reads its records, verifying every byte on the way.

use std::fs::{self, File};
use std::io::{self, Read, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use super::damage::RecordReader;
use super::frame::{Frame, FrameReader, Records};
use super::manifest::{DataFile, FileEntry, Manifest};
use super::place::{self, Listing, Location, Place, Stored};
use super::{OnProgress, io_error};
use logbus_ops::{OpsError, Result};

/// An opened backup.
#[derive(Debug)]
pub struct Backup {
    name: String,
    manifest: Manifest,
    storage: Storage,
}

#[derive(Debug)]
enum Storage {
    /// A place, with the sizes that its files had when it was opened.
    Place(Location, Listing),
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
        Backup::open_at(&Location::directory(path))
    }

    /// Opens the backup in a directory or a bucket.
    ///
    /// # Errors
    /// See [`Backup::open`].
    pub fn open_at(location: &Location) -> Result<Backup> {
        Backup::of(location, place::inspect(&*location.0)?)
    }

    /// Like [`Backup::open_at`], but accepts data files that are missing or too short. Verifying or restoring the
    /// backup reports them, with the topics that they affect.
    ///
    /// # Errors
    /// Fails if the place has no intact manifest.
    pub fn open_unchecked(location: &Location) -> Result<Backup> {
        Backup::of(location, place::read(&*location.0)?)
    }

    fn of(location: &Location, stored: Option<Stored>) -> Result<Backup> {
        let name = location.0.to_string();
        let Stored { manifest, listing, .. } = stored.ok_or_else(|| not_a_backup(&name, "it has no manifest.json"))?;
        Ok(Backup { name, manifest, storage: Storage::Place(location.clone(), listing) })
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

    pub(super) fn into_manifest(self) -> Manifest {
        self.manifest
    }

    /// Verifies all checksums.
    ///
    /// # Errors
    /// Names the first damaged file, the position in it, and the topics that are affected.
    pub fn verify(&self, on_progress: OnProgress<'_>) -> Result<()> {
        // A stream is verified when it is opened.
        if !matches!(self.storage, Storage::Place(..)) {
            return Ok(());
        }
        let mut reader = RecordReader::skipping_damage(self);
        while reader.next(on_progress)?.is_some() {}
        reader.finish().error(self).map_or(Ok(()), Err)
    }

    /// Returns whether a data file has been pruned since the backup was opened.
    pub fn was_pruned(&self) -> bool {
        let Storage::Place(location, _) = &self.storage else { return false };
        let current = place::current_files(&*location.0);
        current.is_some_and(|files| self.manifest.named_files().any(|(name, _)| !files.contains(&name)))
    }

    pub(super) fn open_data(&self, name: &str, entry: &FileEntry) -> Result<DataReader<'_>> {
        match &self.storage {
            Storage::Place(location, listing) => {
                // A bucket would fail the whole range in which a short object ends.
                let available = listing.get(name).map_or(0, |&size| size.min(entry.bytes));
                DataReader::open_part(&*location.0, name, entry, available)
            }
            Storage::File(file, start) => {
                let mut file: &File = file;
                file.seek(SeekFrom::Start(*start)).map_err(|e| io_error("read", &self.name, &e))?;
                let frames = FrameReader::new(self.name.clone(), Box::new(file.take(entry.bytes)));
                Ok(DataReader { frames, expected: entry.clone(), has_gaps: false, origin: None })
            }
            Storage::Consumed => Err(OpsError::Invalid(format!("{} cannot be read twice", self.name))),
        }
    }

    /// Returns the error for a data file that was missing or too short when the backup was opened.
    pub(super) fn size_error(&self, name: &str) -> Option<OpsError> {
        let Storage::Place(location, listing) = &self.storage else { return None };
        let (_, entry) = self.manifest.named_files().find(|(each, _)| each == name)?;
        let error = place::size_error(&*location.0, listing, name, entry)?;
        Some(place::unless_pruned(&*location.0, name, error))
    }
}

/// Iterates over the records of one data file.
pub(super) struct DataReader<'a> {
    frames: FrameReader<'a>,
    expected: FileEntry,
    has_gaps: bool,
    /// The place and the name of the file, unless it is a stream.
    origin: Option<(&'a dyn Place, String)>,
}

impl<'a> DataReader<'a> {
    pub(super) fn open(place: &'a dyn Place, name: &str, entry: &FileEntry) -> Result<DataReader<'a>> {
        DataReader::open_part(place, name, entry, entry.bytes)
    }

    fn open_part(place: &'a dyn Place, name: &str, entry: &FileEntry, bytes: u64) -> Result<DataReader<'a>> {
        let input = place.open(name, bytes).map_err(|e| io_error("read", place.name_of(name), &e));
        let input = input.map_err(|error| place::unless_pruned(place, name, error))?;
        let frames = FrameReader::new(place.name_of(name), input);
        Ok(DataReader { frames, expected: entry.clone(), has_gaps: false, origin: Some((place, name.to_owned())) })
    }

    /// Returns the next records. The file is known to be intact only once this has returned `None`.
    pub(super) fn next(&mut self) -> Result<Option<Records>> {
        self.read_records().map_err(|error| match &self.origin {
            Some((place, name)) => place::unless_pruned(*place, name, error),
            None => error,
        })
    }

    fn read_records(&mut self) -> Result<Option<Records>> {
        if self.position() == 0 && !self.frames.read_header()? {
            return Err(self.frames.damaged("the file header is invalid"));
        }
        match self.frames.next()? {
            Some(Frame::Records(mut records)) => {
                if let Some(name) = self.expected.renamed.get(&records.at.0) {
                    records.at.0.clone_from(name);
                }
                Ok(Some(records))
            }
            // The file's checksum covers all frames, so it cannot match after some were skipped.
            None if self.has_gaps && self.position() == self.size() => Ok(None),
            _ => check_against_manifest(&self.frames, &[self.expected.content()]).map(|()| None),
        }
    }

    /// After an error, advances to the next frame of one of the topics. Returns `false` if there is none.
    pub(super) fn skip_damage(&mut self, is_topic: &dyn Fn(&str) -> bool) -> Result<bool> {
        self.has_gaps = true;
        self.frames.find_frame(is_topic)
    }

    /// Returns whether the whole file has valid frames, but not those that the manifest describes.
    pub(super) fn is_another_file(&self) -> bool {
        self.frames.seen.bytes == self.size() && self.frames.seen != self.expected.content()
    }

    /// Returns the number of bytes that have been read.
    pub(super) const fn position(&self) -> u64 {
        self.frames.position
    }

    /// Returns the size that the file should have.
    pub(super) const fn size(&self) -> u64 {
        self.expected.bytes
    }
}

fn check_against_manifest(frames: &FrameReader<'_>, expected: &[DataFile]) -> Result<()> {
    if expected == [frames.seen] { Ok(()) } else { Err(frames.damaged("its frames are not those in the manifest")) }
}

fn verify_stream(name: &str, input: Box<dyn Read + '_>, size: u64, on_progress: OnProgress<'_>) -> Result<Manifest> {
    let mut frames = FrameReader::new(name.to_owned(), input);
    if !frames.read_header()? {
        return Err(not_a_backup(name, "it is empty or does not start with the header of a backup stream"));
    }
    loop {
        match frames.next()? {
            Some(Frame::Records(_)) => on_progress(frames.seen.bytes, size),
            Some(Frame::Manifest(json)) => {
                let manifest = Manifest::decode(name, &json)?;
                check_against_manifest(&frames, &manifest.files.iter().map(FileEntry::content).collect::<Vec<_>>())?;
                return if frames.is_at_end()? { Ok(manifest) } else { Err(frames.damaged("data follows its end")) };
            }
            None => return Err(frames.damaged("the stream ends before its manifest")),
        }
    }
}

fn not_a_backup(name: &str, reason: &str) -> OpsError {
    OpsError::blocked(
        format!("{name} is not a backup: {reason}"),
        "pass the directory, URL or stream that `logbus backup create` wrote; decompress or decrypt a stream first",
    )
}

/// Copies a stream to a file without a name, which disappears however the process ends.
fn spool_to(directory: &Path, name: &str, input: &mut File, on_progress: OnProgress<'_>) -> Result<File> {
    let failed = |e: io::Error| {
        let message = format!("cannot keep a temporary copy of the stream in {}: {e}", directory.display());
        OpsError::blocked(message, "use --spool-dir to choose a directory with space for the whole stream")
    };
    let path = directory.join(format!("logbus-restore-{}", uuid::Uuid::new_v4()));
    let mut copy = File::create_new(&path).map_err(failed)?;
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
