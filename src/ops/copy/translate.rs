//! Translates group offsets from a topic to its copy.
//!
//! No mapping is stored, because the record at a group's offset may have been copied by any earlier run. The record is
//! found again instead. If it is the n-th last copied record in the source, it is expected at the same distance from
//! the last copied record in the destination. If another record is there, because of compaction or other producers,
//! the destination is searched. The search takes the first match, so a consumer may repeat identical records but does
//! not skip any.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;

use serde::Serialize;

use super::copier::uses_log_append_time;
use super::job::{Job, Report};
use super::route::{Partitioning, Route};
use super::state::Resume;
use super::tail::{Fingerprint, record_fingerprint};
use crate::groups::translated::{GroupTranslation, SourceOffsets, TranslatedOffset};
use crate::{OpsError, Result, fetch};
use logbus_client::{At, OffsetAt, glob_matches};
use logbus_model::TimestampMs;
use logbus_wire::batch::Record;

/// Number of records after a group's offset to search for. Compaction may have removed the first ones from the copy.
const MAX_CANDIDATES: usize = 1_000;

/// The result of translating group offsets.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Translation {
    /// The groups and their translated offsets.
    pub groups: Vec<GroupTranslation>,
    /// Things that the operator should know.
    pub warnings: Vec<String>,
    /// Messages about the offsets that could not be translated.
    pub failures: Vec<String>,
}

/// Commits, in the destination cluster, the translated offsets of the groups that match one of `patterns`. `copies`
/// are finished copies between the same two clusters.
///
/// # Errors
/// Fails if a cluster does not respond, or if a copy did not keep the partitions of its records.
pub async fn translate_offsets(copies: &[(Job, Report)], patterns: &[String]) -> Result<Translation> {
    let Some((first, _)) = copies.first() else { return Ok(Translation::default()) };
    let is_own = |group: &str| matches!(&first.resume, Resume::Group(own) if own == group);
    let is_wanted = |group: &str| !is_own(group) && patterns.iter().any(|glob| glob_matches(glob, group));
    let source = SourceOffsets::read(&first.source, &is_wanted).await?;
    let warnings = source.share_group_warning().into_iter().collect();
    let mut result = Translation { groups: Vec::new(), warnings, failures: source.failures };
    let mut translated: BTreeMap<&String, Vec<TranslatedOffset>> = BTreeMap::new();
    let mut seen = BTreeSet::new();
    for (job, report) in copies {
        let (Route::Topic(to), Partitioning::Keep) = (&job.route, job.partitioning) else {
            return Err(OpsError::Invalid("offsets can be translated only if records keep their partitions".into()));
        };
        let with_time = !uses_log_append_time(&job.destination, to).await;
        for (&index, &copied_to) in &report.next {
            let pair = Pair { job, from: (job.from.clone(), index), to: (to.clone(), index), with_time };
            let committed = || source.groups.iter().filter_map(|(group, all)| Some((group, all.get(&pair.from)?)));
            let found = pair.locate(&committed().map(|(_, each)| each.offset).collect(), copied_to).await?;
            for (group, committed) in committed() {
                seen.insert(group);
                let (old, metadata) = (committed.offset, committed.metadata.clone());
                match found.get(&old) {
                    Some(&new) => {
                        let offset = TranslatedOffset::new(pair.to.clone(), old, new, metadata);
                        translated.entry(group).or_default().push(offset);
                    }
                    None => result.failures.push(format!(
                        "cannot translate offset {old} of group {group} in {}-{index}: its record is not in {to}",
                        job.from
                    )),
                }
            }
        }
    }
    for glob in patterns.iter().filter(|glob| !seen.iter().any(|group| glob_matches(glob, group))) {
        let messages = if glob == "*" { &mut result.warnings } else { &mut result.failures };
        messages.push(format!("no group that matches {glob} has committed offsets for the copied partitions"));
    }
    for (group, offsets) in translated {
        let mut translation = GroupTranslation::plan(&first.destination, group.clone(), offsets).await;
        translation.commit(&first.destination).await;
        result.groups.push(translation);
    }
    Ok(result)
}

/// Consecutive copied records that mark a position.
struct Landmark {
    first: Fingerprint,
    all: HashSet<Fingerprint>,
    min_timestamp: TimestampMs,
}

impl Landmark {
    fn new(first: Fingerprint, min_timestamp: TimestampMs) -> Landmark {
        Landmark { first, all: HashSet::from([first]), min_timestamp }
    }
}

/// A source partition and its copy.
struct Pair<'a> {
    job: &'a Job,
    from: At,
    to: At,
    /// Whether the copy kept its timestamps.
    with_time: bool,
}

impl Pair<'_> {
    /// Translates source offsets, given that the source was copied up to `copied_to`. Offsets whose records cannot be
    /// found are missing from the result.
    async fn locate(&self, offsets: &BTreeSet<i64>, copied_to: i64) -> Result<BTreeMap<i64, i64>> {
        if offsets.is_empty() {
            return Ok(BTreeMap::new());
        }
        let copied = fetch::log_offset(&self.job.source, &self.from, OffsetAt::Earliest).await?..copied_to;
        let start = fetch::log_offset(&self.job.destination, &self.to, OffsetAt::Earliest).await?;
        let log = start..fetch::log_offset(&self.job.destination, &self.to, OffsetAt::Latest).await?;
        // The log end will not do, because producers may already have moved to the destination.
        let end_of_copy = match self.last_copied(&copied).await? {
            Some(last) => self.find(&last, Some(log.end - 1), &log).await?.map(|offset| offset + 1),
            None => log.is_empty().then_some(log.end),
        };
        let (landmarks, total) = self.landmarks(offsets, &copied).await?;
        let mut found = BTreeMap::new();
        for (position, offset) in offsets.iter().enumerate() {
            let new = match landmarks.get(position) {
                Some((index, landmark)) => {
                    self.find(landmark, end_of_copy.map(|end| end - (total - index)), &log).await?
                }
                None => end_of_copy,
            };
            found.extend(new.map(|new| (*offset, new)));
        }
        Ok(found)
    }

    fn fingerprint(&self, record: &Record<'_>) -> Fingerprint {
        record_fingerprint(record, self.with_time)
    }

    /// Finds the last source record that was copied, by reading ever larger ranges before the end.
    async fn last_copied(&self, copied: &Range<i64>) -> Result<Option<Landmark>> {
        let (mut end, mut length, mut last) = (copied.end, 16_i64, None);
        while last.is_none() && end > copied.start {
            let start = end.saturating_sub(length).max(copied.start);
            fetch::scan(&self.job.source, &self.from, start..end, &mut |_, record| {
                if self.job.filter.matches(record) {
                    last = Some((self.fingerprint(record), record.timestamp));
                }
                true
            })
            .await?;
            (end, length) = (start, length.saturating_mul(8));
        }
        Ok(last.map(|(fingerprint, timestamp)| Landmark::new(fingerprint, timestamp)))
    }

    /// Reads the copied records from the lowest offset on. Returns their number and, for each offset that has records
    /// after it, the index of the first one and a landmark.
    async fn landmarks(&self, offsets: &BTreeSet<i64>, copied: &Range<i64>) -> Result<(Vec<(i64, Landmark)>, i64)> {
        let start = offsets.first().map_or(copied.end, |&lowest| lowest.max(copied.start));
        let mut pending = offsets.iter().peekable();
        let (mut landmarks, mut count) = (Vec::<(i64, Landmark)>::new(), 0);
        fetch::scan(&self.job.source, &self.from, start..copied.end, &mut |_, record| {
            if !self.job.filter.matches(record) {
                return true;
            }
            while pending.next_if(|&&offset| offset <= record.offset.0).is_some() {
                landmarks.push((count, Landmark::new(self.fingerprint(record), record.timestamp)));
            }
            for (_, landmark) in landmarks.iter_mut().rev().take_while(|(at, _)| count - *at < MAX_CANDIDATES as i64) {
                landmark.all.insert(self.fingerprint(record));
                landmark.min_timestamp = landmark.min_timestamp.min(record.timestamp);
            }
            count += 1;
            true
        })
        .await?;
        Ok((landmarks, count))
    }

    /// Returns the destination offset of a landmark: `expected` if it is there, and otherwise its first occurrence.
    async fn find(&self, landmark: &Landmark, expected: Option<i64>, log: &Range<i64>) -> Result<Option<i64>> {
        if let Some(offset) = expected.filter(|offset| log.contains(offset))
            && self.first_match(offset..offset + 1, &|found| *found == landmark.first).await?.is_some()
        {
            return Ok(Some(offset));
        }
        let mut start = log.start;
        if self.with_time && landmark.min_timestamp.0 >= 0 {
            start = fetch::log_offset(&self.job.destination, &self.to, OffsetAt::Time(landmark.min_timestamp)).await?;
        }
        if start < 0 {
            return Ok(None);
        }
        self.first_match(start..log.end, &|found| landmark.all.contains(found)).await
    }

    async fn first_match(&self, offsets: Range<i64>, is_match: &dyn Fn(&Fingerprint) -> bool) -> Result<Option<i64>> {
        let mut found = None;
        fetch::scan(&self.job.destination, &self.to, offsets, &mut |_, record| {
            found = is_match(&self.fingerprint(record)).then_some(record.offset.0);
            found.is_none()
        })
        .await?;
        Ok(found)
    }
}
