//! Reads the records around damage, and works out which topics it affects.
//!
//! Topics share data files, but every frame has one partition and its own checksum. A topic is intact if the frames
//! that can be read add up to the records and bytes that the manifest has for each of its partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::frame::Records;
use super::manifest::{FileEntry, Topic};
use super::reader::DataReader;
use super::{Backup, MAX_LISTED, OnProgress, name_topics};
use logbus_client::At;
use logbus_model::{CollectRows as _, Warning};
use logbus_ops::{OpsError, Result};

/// The end of a gap that includes the rest of its file.
const END_OF_FILE: u64 = u64::MAX;

/// A part of a data file that cannot be used.
#[derive(Debug)]
pub(super) struct DamagedRange {
    file: String,
    bytes: Range<u64>,
    error: OpsError,
}

/// The result of reading a whole backup.
#[derive(Debug, Default)]
pub(super) struct Damage {
    pub(super) gaps: Vec<DamagedRange>,
    /// The topics that cannot be restored.
    pub(super) topics: Vec<String>,
}

impl Damage {
    /// Returns the error of the first gap with the affected topics, or `None` if the backup is intact.
    pub(super) fn error(&self, backup: &Backup) -> Option<OpsError> {
        let (first, others) = self.gaps.split_first()?;
        let mut details: Vec<String> = others.iter().take(MAX_LISTED).map(|gap| gap.error.to_string()).collect();
        let mut hint = first.error.hint().unwrap_or_default();
        if !self.topics.is_empty() {
            details.push(format!("this affects {}", name_topics(&self.topics)));
        }
        if (1..backup.manifest().topics.len()).contains(&self.topics.len()) {
            hint += &format!("; to restore the other topics, use --exclude {}", self.topics.join(","));
        }
        Some(OpsError::Blocked { message: first.error.to_string(), details, hint })
    }

    /// Returns the warning for a restore that needs none of the damaged records.
    pub(super) fn warning(&self) -> Option<Warning> {
        Some(Warning::observation(format!("{}; the selected topics are intact", self.gaps.first()?.error)))
    }
}

/// The frames of one partition that could be read.
#[derive(Default)]
struct Tally {
    records: i64,
    bytes: i64,
    last_offset: i64,
    /// The name of the last file that had one.
    file: String,
    /// Whether one is out of order, or in a file that is not the one in the manifest.
    is_suspect: bool,
}

/// Iterates over the records of all data files, in the order in which they were written.
pub(super) struct RecordReader<'a> {
    backup: &'a Backup,
    /// The files that follow the current one.
    files: std::vec::IntoIter<(String, &'a FileEntry)>,
    current: Option<(String, DataReader<'a>)>,
    finished_bytes: u64,
    total_bytes: u64,
    /// The only gaps that may be skipped, or `None` while they are being searched for.
    known_gaps: Option<&'a [DamagedRange]>,
    gaps: Vec<DamagedRange>,
    tallies: BTreeMap<At, Tally>,
}

impl<'a> RecordReader<'a> {
    /// Creates a reader that fails at any damage but these gaps, so that no record is left out unnoticed.
    pub(super) fn new(backup: &'a Backup, known_gaps: &'a [DamagedRange]) -> RecordReader<'a> {
        RecordReader { known_gaps: Some(known_gaps), ..RecordReader::skipping_damage(backup) }
    }

    /// Creates a reader that skips all damage. Only [`RecordReader::finish`] reports which records can be trusted.
    pub(super) fn skipping_damage(backup: &'a Backup) -> RecordReader<'a> {
        RecordReader {
            backup,
            files: backup.manifest().named_files().collect::<Vec<_>>().into_iter(),
            current: None,
            finished_bytes: 0,
            total_bytes: backup.manifest().files.iter().map(|file| file.bytes).sum(),
            known_gaps: None,
            gaps: Vec::new(),
            tallies: BTreeMap::new(),
        }
    }

    /// Returns the next records. The backup is known to be intact only once this has returned `None`.
    pub(super) fn next(&mut self, on_progress: OnProgress<'_>) -> Result<Option<Records>> {
        loop {
            let Some((name, mut reader)) = self.current.take() else {
                let Some((name, entry)) = self.files.next() else { return Ok(None) };
                self.open(name, entry)?;
                continue;
            };
            let start = reader.position();
            match reader.next() {
                Ok(Some(records)) => {
                    on_progress(self.finished_bytes + reader.position(), self.total_bytes);
                    self.count(&name, &records);
                    self.current = Some((name, reader));
                    return Ok(Some(records));
                }
                Ok(None) => {}
                Err(error) if reader.is_another_file() => {
                    let in_file = self.tallies.values_mut().filter(|tally| tally.file == name);
                    in_file.for_each(|tally| tally.is_suspect = true);
                    self.add_gap(&name, 0..END_OF_FILE, error)?;
                }
                Err(error) if !self.may_skip(&name, start..start, &error) => return Err(error),
                Err(error) => {
                    if reader.skip_damage(&|topic| self.backup.manifest().topics.contains_key(topic))? {
                        self.add_gap(&name, start..reader.position(), error)?;
                        self.current = Some((name, reader));
                        continue;
                    }
                    self.add_gap(&name, start..END_OF_FILE, error)?;
                }
            }
            self.finished_bytes += reader.size();
        }
    }

    fn open(&mut self, name: String, entry: &FileEntry) -> Result<()> {
        if !self.is_known(&name, &(0..END_OF_FILE)) {
            match self.backup.open_data(&name, entry) {
                Ok(reader) => {
                    self.current = Some((name, reader));
                    return Ok(());
                }
                Err(error) => self.add_gap(&name, 0..END_OF_FILE, error)?,
            }
        }
        self.finished_bytes += entry.bytes;
        Ok(())
    }

    fn is_known(&self, file: &str, bytes: &Range<u64>) -> bool {
        let mut gaps = self.known_gaps.unwrap_or_default().iter();
        gaps.any(|gap| gap.file == file && gap.bytes.start <= bytes.start && bytes.end <= gap.bytes.end)
    }

    /// An outage says nothing about the file.
    fn may_skip(&self, file: &str, bytes: Range<u64>, error: &OpsError) -> bool {
        !matches!(error, OpsError::StoreOutage(_)) && (self.known_gaps.is_none() || self.is_known(file, &bytes))
    }

    fn add_gap(&mut self, file: &str, bytes: Range<u64>, error: OpsError) -> Result<()> {
        if !self.may_skip(file, bytes.clone(), &error) {
            return Err(error);
        }
        // The size explains a file that ends early better than the frame at which it ends.
        let error = self.backup.size_error(file).filter(|_| bytes.end == END_OF_FILE).unwrap_or(error);
        self.gaps.push(DamagedRange { file: file.to_owned(), bytes, error });
        Ok(())
    }

    fn count(&mut self, file: &str, records: &Records) {
        let tally = self.tallies.entry(records.at.clone()).or_default();
        file.clone_into(&mut tally.file);
        for batch in &records.batches {
            tally.records += batch.record_count();
            tally.bytes += batch.bytes.len() as i64;
            tally.is_suspect |= batch.header.last_offset().0 < tally.last_offset;
            tally.last_offset = batch.header.last_offset().0;
        }
    }

    /// Returns the damage, once [`RecordReader::next`] has returned `None`.
    pub(super) fn finish(self) -> Damage {
        if self.gaps.is_empty() {
            return Damage::default();
        }
        let suspects = self.tallies.iter().filter(|(_, tally)| tally.is_suspect);
        let suspects: BTreeSet<&String> = suspects.map(|((topic, _), _)| topic).to_set();
        let adds_up = |name: &String, topic: &Topic| {
            (0..).zip(&topic.partitions).all(|(index, stored)| {
                let found = self.tallies.get(&(name.clone(), index)).map(|tally| (tally.records, tally.bytes));
                found.unwrap_or_default() == (stored.records, stored.bytes)
            })
        };
        let topics = self.backup.manifest().topics.iter();
        let topics = topics.filter(|(name, topic)| suspects.contains(name) || !adds_up(name, topic));
        Damage { topics: topics.map(|(name, _)| name.clone()).collect(), gaps: self.gaps }
    }
}
