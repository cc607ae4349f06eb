//! Reads a recording file: finds its chapters and any damage.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use zstd::stream::read::Decoder;

use super::{ChapterHeader, NAME, VERSION};
use crate::format;

/// The magic number of a zstd frame.
const MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// Maximum uncompressed size of a chapter. Real chapters are far smaller, but an untrusted file may expand to any size.
const MAX_CHAPTER_BYTES: u64 = 2 << 30;

/// An error from opening a recording.
#[derive(Debug, thiserror::Error)]
pub enum RecordingError {
    /// The file cannot be read.
    #[error("cannot read {}: {source}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
    /// The file has no valid chapter.
    #[error("{} is not a top recording, or is too damaged to read", .0.display())]
    NotOne(PathBuf),
    /// The file has a newer format version.
    #[error("{} has format version {version}, but this logbus supports up to {VERSION}: upgrade logbus to replay it", path.display())]
    Newer {
        /// The file.
        path: PathBuf,
        /// The file's format version.
        version: u32,
    },
}

/// An open recording.
#[derive(Debug)]
pub struct Recording {
    pub(super) chapters: Vec<Chapter>,
    /// The times of the events, in milliseconds since the epoch.
    pub events: Vec<i64>,
    /// One message for each damaged part.
    pub damage: Vec<String>,
}

/// A self-contained section of a recording, at which reading can start.
#[derive(Debug)]
pub(super) struct Chapter {
    pub(super) version: u32,
    pub(super) from: i64,
    pub(super) until: i64,
    pub(super) interval: Duration,
    /// The lines, including the header, as one zstd frame.
    compressed: Vec<u8>,
}

/// The fields of a line that are needed for indexing: its time and the times of its events.
#[derive(Deserialize)]
struct LineTimes {
    at: i64,
    #[serde(default)]
    events: Vec<EventTime>,
}

#[derive(Deserialize)]
struct EventTime {
    at: i64,
}

impl Recording {
    /// Opens a compressed or plain-text recording.
    ///
    /// # Errors
    /// See [`RecordingError`]. Damage is not an error if at least one chapter has a valid start.
    pub fn open(path: &Path) -> Result<Recording, RecordingError> {
        let bytes = std::fs::read(path).map_err(|source| RecordingError::Unreadable { path: path.into(), source })?;
        let mut recording = Recording { chapters: Vec::new(), events: Vec::new(), damage: Vec::new() };
        let mut newest = 0;
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            let is_compressed = rest.starts_with(&MAGIC);
            let (text, used) = if is_compressed { decompress(rest) } else { (rest.to_vec(), Some(rest.len())) };
            let frame = used.filter(|_| is_compressed).map(|used| &rest[..used]);
            newest = newest.max(recording.add(&text, frame));
            if used.is_none() {
                recording.note_damage();
            }
            // After damage, the next frame may be intact.
            let next = || rest.windows(MAGIC.len()).skip(1).position(|at| at == MAGIC).map(|at| at + 1);
            rest = &rest[used.or_else(next).unwrap_or(rest.len())..];
        }
        recording.events.sort_unstable();
        recording.events.dedup();
        recording.damage.dedup();
        match newest {
            version if version > VERSION => Err(RecordingError::Newer { path: path.into(), version }),
            _ if recording.chapters.is_empty() => Err(RecordingError::NotOne(path.into())),
            _ => Ok(recording),
        }
    }

    /// Returns the start and end, in milliseconds since the epoch.
    pub fn span(&self) -> (i64, i64) {
        let from = self.chapters.first().map_or(0, |chapter| chapter.from);
        (from, self.chapters.last().map_or(from, |chapter| chapter.until))
    }

    /// Adds the intact chapters in `text`, which was decompressed from `frame`. Returns the highest version in their
    /// headers.
    fn add(&mut self, text: &[u8], frame: Option<&[u8]>) -> u32 {
        let mut newest = 0;
        let mut started = None;
        let mut at = 0;
        let mut is_intact = true;
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            let head = serde_json::from_slice::<ChapterHeader>(line).ok().filter(|head| head.recording == NAME);
            if let Some(head) = head {
                self.close(started.take(), &text[..at], None);
                newest = newest.max(head.version);
                let interval = Duration::from_millis(head.interval_ms);
                started = Some((
                    at,
                    Chapter { version: head.version, from: head.at, until: head.at, interval, compressed: Vec::new() },
                ));
                is_intact = true;
            } else if let Some((_, chapter)) = started.as_mut().filter(|_| is_intact) {
                match serde_json::from_slice::<LineTimes>(line) {
                    Ok(brief) => {
                        chapter.until = chapter.until.max(brief.at);
                        self.events.extend(brief.events.iter().map(|event| event.at));
                    }
                    Err(_) => {
                        // The rest of the chapter depends on this line.
                        self.close(started.take(), &text[..at], None);
                        self.note_damage();
                        is_intact = false;
                    }
                }
            }
            at += line.len();
        }
        self.close(started, text, frame);
        newest
    }

    fn close(&mut self, started: Option<(usize, Chapter)>, text: &[u8], frame: Option<&[u8]>) {
        let Some((at, chapter)) = started else { return };
        let packed = match frame {
            Some(frame) if at == 0 => Ok(frame.to_vec()),
            _ => zstd::encode_all(&text[at..], 1),
        };
        self.chapters.extend(packed.ok().map(|packed| Chapter { compressed: packed, ..chapter }));
    }

    /// Records that data is missing after the last chapter read.
    fn note_damage(&mut self) {
        self.damage.extend(
            self.chapters
                .last()
                .map(|chapter| format!("the recording is truncated or damaged after {}", format::time(chapter.until))),
        );
    }
}

impl Chapter {
    /// Returns the lines without the header.
    pub(super) fn lines(&self) -> Vec<u8> {
        let (mut text, _) = decompress(&self.compressed);
        let head = text.iter().position(|byte| *byte == b'\n').map_or(text.len(), |end| end + 1);
        text.drain(..head);
        text
    }
}

/// Decompresses the intact part of a frame. Also returns the frame's length if it is fully intact.
fn decompress(from: &[u8]) -> (Vec<u8>, Option<usize>) {
    let mut text = Vec::new();
    let Ok(decoder) = Decoder::with_buffer(from) else { return (text, None) };
    let mut decoder = decoder.single_frame().take(MAX_CHAPTER_BYTES);
    let read = decoder.read_to_end(&mut text);
    let is_intact = read.is_ok() && decoder.limit() > 0;
    (text, is_intact.then(|| from.len() - decoder.into_inner().finish().len()))
}
