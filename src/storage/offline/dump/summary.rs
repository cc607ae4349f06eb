//! A one-row summary of a segment: its size, time range and integrity.

use std::collections::BTreeSet;
use std::path::Path;

use serde::Serialize;

use super::DumpError;
use logbus_log::check::{Item, Problem, ProblemKind, SegmentCheck, SegmentFile, read_segment};
use logbus_model::Offset;

/// A summary of a `.log` file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct SegmentSummary {
    /// The offset in its name.
    pub base_offset: i64,
    /// Number of records. After compaction this is less than the offset range.
    pub records: u64,
    /// Batches.
    pub batches: u64,
    /// Size of the file.
    pub bytes: u64,
    /// Offset of the last record, if there is one.
    pub last_offset: Option<i64>,
    /// Timestamp of the first batch, in milliseconds.
    pub first_timestamp_ms: Option<i64>,
    /// Largest timestamp, in milliseconds.
    pub last_timestamp_ms: Option<i64>,
    /// Codecs in use, by name.
    pub codecs: BTreeSet<&'static str>,
    /// The first problem found, if any.
    pub fault: Option<Fault>,
}

/// A problem in a segment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Fault {
    /// An incomplete batch at the end, as left by a crash during a write.
    TornTail {
        /// Number of trailing bytes.
        bytes: u64,
    },
    /// A batch whose bytes do not match its checksum.
    BadChecksum {
        /// Its first offset.
        offset: i64,
        /// Its position.
        position: u64,
    },
    /// A batch whose offsets do not fit between those of its neighbors.
    OutOfOrder {
        /// Its first offset.
        offset: i64,
        /// Its position.
        position: u64,
    },
    /// Bytes that cannot be parsed.
    Unreadable {
        /// Its position.
        position: u64,
        /// The parse error.
        reason: String,
    },
}

impl SegmentSummary {
    /// Reads all valid batches of a segment, also those after damage. It decodes no records, except in wrappers of magic
    /// 0 and 1, which have no count. `progress` receives the current position.
    ///
    /// # Errors
    /// If the file cannot be read. Corruption is reported in [`SegmentSummary::fault`] instead.
    pub fn read(path: &Path, base_offset: i64, progress: &mut dyn FnMut(u64)) -> Result<SegmentSummary, DumpError> {
        let check = read_segment(&SegmentFile::alone(path, Offset(base_offset)), false, &mut |item| {
            if let Item::Batch(batch, _) = item {
                progress(batch.entry.position);
            }
            Ok(())
        })?;
        Ok(SegmentSummary::of(Offset(base_offset), &check))
    }

    /// Summarizes a segment that has been read.
    pub fn of(base: Offset, check: &SegmentCheck) -> SegmentSummary {
        SegmentSummary {
            base_offset: base.0,
            records: check.records,
            batches: check.batches,
            bytes: check.bytes,
            last_offset: check.last_offset.map(|offset| offset.0),
            first_timestamp_ms: check.first_timestamp.map(|at| at.0),
            last_timestamp_ms: check.max_timestamp.map(|at| at.0),
            codecs: check.codecs.clone(),
            fault: check.problems.first().map(Fault::of),
        }
    }
}

impl Fault {
    fn of(problem: &Problem) -> Fault {
        let bytes = problem.bytes.clone().unwrap_or_default();
        let offset = problem.offset.0;
        let position = bytes.start;
        match problem.kind {
            ProblemKind::TornTail => Fault::TornTail { bytes: bytes.end - bytes.start },
            ProblemKind::BadChecksum => Fault::BadChecksum { offset, position },
            ProblemKind::BadOffset => Fault::OutOfOrder { offset, position },
            _ => Fault::Unreadable { position, reason: problem.detail.clone() },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(file: &str) -> SegmentSummary {
        let path = Path::new("../../../tests/data/golden/dump-log").join(file);
        SegmentSummary::read(&path, 0, &mut |_| ()).unwrap()
    }

    #[test]
    fn summarizes_a_valid_segment() {
        let summary = summary("gzip-0/00000000000000000000.log");
        assert_eq!((summary.records, summary.batches, summary.last_offset), (3, 1, Some(2)));
        assert_eq!(summary.codecs.iter().copied().collect::<Vec<_>>(), ["gzip"]);
        assert_eq!(summary.fault, None);
    }

    #[test]
    fn counts_the_messages_in_old_wrappers() {
        let summary = summary("../../fixtures/old-formats/v1-gzip.log");
        assert_eq!((summary.records, summary.batches, summary.last_offset, summary.fault), (5, 2, Some(4), None));
    }

    #[test]
    fn reports_a_torn_tail_with_its_size() {
        let summary = summary("torn-0/00000000000000000000.log");
        assert!(matches!(summary.fault, Some(Fault::TornTail { bytes: 1.. })), "{summary:?}");
    }

    #[test]
    fn a_flipped_bit_is_a_bad_checksum() {
        let mut bytes = std::fs::read("../../../tests/data/golden/dump-log/txn-0/00000000000000000000.log").unwrap();
        bytes[100] ^= 1;
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), bytes).unwrap();
        let summary = SegmentSummary::read(file.path(), 0, &mut |_| ()).unwrap();
        assert_eq!(summary.fault, Some(Fault::BadChecksum { offset: 0, position: 0 }));
    }
}
