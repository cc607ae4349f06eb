//! What a check reports: damage, and what it could not verify.

use std::fmt;
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::error::LogError;
use logbus_model::{Offset, plural};

/// A kind of damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProblemKind {
    /// The operating system cannot read the file.
    Unreadable,
    /// A batch does not match its checksum.
    BadChecksum,
    /// Bytes between two batches are not a batch.
    InvalidBytes,
    /// The bytes at the end of a segment are not a batch.
    TornTail,
    /// The length or the magic of a batch is wrong. Its records are intact.
    BadHeader,
    /// The offsets of a batch do not fit between those of its neighbors. Its records are intact.
    BadOffset,
    /// A batch matches its checksum, but its records cannot be decoded.
    BadRecords,
    /// No segment has some offsets that the log should have.
    MissingOffsets,
    /// A cleaned segment has not taken the place of the old ones yet.
    UnfinishedCompaction,
    /// A log directory lacks the directory of a replica.
    MissingReplica,
    /// An index does not exist.
    MissingIndex,
    /// An index does not match its segment.
    WrongIndex,
    /// A producer snapshot is corrupt, or does not match the log.
    WrongSnapshot,
    /// `leader-epoch-checkpoint` does not match a batch.
    WrongEpoch,
    /// `leader-epoch-checkpoint` cannot be parsed, or its entries are out of order. A broker rebuilds it.
    CorruptEpochs,
    /// Another small file cannot be parsed.
    BadFile,
}

impl ProblemKind {
    /// Returns the name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            ProblemKind::Unreadable => "unreadable",
            ProblemKind::BadChecksum => "bad_checksum",
            ProblemKind::InvalidBytes => "invalid_bytes",
            ProblemKind::TornTail => "torn_tail",
            ProblemKind::BadHeader => "bad_header",
            ProblemKind::BadOffset => "bad_offset",
            ProblemKind::BadRecords => "bad_records",
            ProblemKind::MissingOffsets => "missing_offsets",
            ProblemKind::UnfinishedCompaction => "unfinished_compaction",
            ProblemKind::MissingReplica => "missing_replica",
            ProblemKind::MissingIndex => "missing_index",
            ProblemKind::WrongIndex => "wrong_index",
            ProblemKind::WrongSnapshot => "wrong_snapshot",
            ProblemKind::WrongEpoch | ProblemKind::CorruptEpochs => "wrong_epoch",
            ProblemKind::BadFile => "bad_file",
        }
    }
}

/// Offsets whose records cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LostOffsets {
    /// The first one.
    pub first: Offset,
    /// The last one, or `None` if nothing shows where the log ended.
    pub last: Option<Offset>,
}

impl LostOffsets {
    /// Returns whether `offset` is one of them.
    pub fn contains(self, offset: Offset) -> bool {
        self.first <= offset && self.last.is_none_or(|last| offset <= last)
    }

    /// Returns the offsets from `first` up to `end`, unless there are none.
    pub(super) fn between(first: Offset, end: Option<Offset>) -> Option<LostOffsets> {
        end.is_none_or(|end| first < end).then(|| LostOffsets { first, last: end.map(|end| end + -1) })
    }
}

impl fmt::Display for LostOffsets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.last {
            None => write!(f, "offsets from {}", self.first),
            Some(last) if last == self.first => write!(f, "offset {last}"),
            Some(last) => write!(f, "offsets {} to {last}", self.first),
        }
    }
}

/// Damage in one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Its kind.
    pub kind: ProblemKind,
    /// The file, or the replica's directory if a file is missing.
    pub file: PathBuf,
    /// The offset at which it is.
    pub offset: Offset,
    /// The positions of the damaged bytes.
    pub bytes: Option<Range<u64>>,
    /// The offsets that it costs.
    pub lost: Option<LostOffsets>,
    /// What is wrong, as a clause.
    pub detail: String,
}

impl Problem {
    pub(super) fn new(kind: ProblemKind, file: &Path, offset: Offset, detail: impl Into<String>) -> Problem {
        Problem { kind, file: file.to_owned(), offset, bytes: None, lost: None, detail: detail.into() }
    }

    /// Describes a failed read. A file that was read but is corrupt gets `kind`.
    pub(super) fn from_error(kind: ProblemKind, file: &Path, offset: Offset, error: &LogError) -> Problem {
        match error {
            LogError::Corrupt { reason, .. } => Problem::new(kind, file, offset, reason),
            LogError::Io { action, source, .. } => {
                Problem::new(ProblemKind::Unreadable, file, offset, format!("cannot {action} it: {source}"))
            }
            other => Problem::new(ProblemKind::Unreadable, file, offset, other.to_string()),
        }
    }

    /// Returns what is wrong, with the bytes and offsets that it costs.
    pub fn describe(&self) -> String {
        let Some(bytes) = &self.bytes else { return self.detail.clone() };
        let place = format!("{} at position {}", plural(bytes.end - bytes.start, "byte"), bytes.start);
        match self.lost {
            Some(lost) => format!("{}; lost {lost} in {place}", self.detail),
            None => format!("{} ({place})", self.detail),
        }
    }

    /// Returns whether the records are affected, rather than a file that is derived from them.
    pub fn is_in_log(&self) -> bool {
        matches!(self.kind, ProblemKind::MissingOffsets | ProblemKind::UnfinishedCompaction)
            || self.file.extension().is_some_and(|extension| extension == "log")
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.file.display(), self.describe())
    }
}

/// Something that the files of a replica neither confirm nor contradict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unverified {
    /// The log has gaps, and appears to be compacted.
    Gaps,
    /// Nothing shows where the log starts.
    Start,
    /// Nothing shows where the log ends.
    End,
    /// The directory has no index at all.
    NoIndexes,
    /// Indexes describe records that are damaged.
    IndexesOfDamage,
    /// The directory has no `leader-epoch-checkpoint`.
    LeaderEpochs,
    /// Files changed while they were read.
    Changing,
    /// The broker stopped in the middle of a compaction, a truncation or a recovery.
    Interrupted,
}

impl Unverified {
    /// Returns the name in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Unverified::Gaps => "gaps",
            Unverified::Start => "start",
            Unverified::End => "end",
            Unverified::NoIndexes => "indexes",
            Unverified::IndexesOfDamage => "indexes_of_damage",
            Unverified::LeaderEpochs => "leader_epochs",
            Unverified::Changing => "changing",
            Unverified::Interrupted => "interrupted",
        }
    }

    /// Returns what was not examined, and why.
    pub const fn explanation(self) -> &'static str {
        match self {
            Unverified::Gaps => "gaps between offsets, because compaction leaves them too",
            Unverified::Start => "whether the first segments are missing: no file has the local start",
            Unverified::End => "whether the last records are missing: no clean shutdown shows the end",
            Unverified::NoIndexes => "indexes, because there are none; a broker rebuilds them",
            Unverified::IndexesOfDamage => "the indexes of damaged segments",
            Unverified::LeaderEpochs => "leader epochs, because there is no leader-epoch-checkpoint",
            Unverified::Changing => "files that a running broker was changing; stop it to be sure",
            Unverified::Interrupted => "indexes and gaps that a broker was changing when it stopped",
        }
    }
}
