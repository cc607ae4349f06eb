//! Translates group offsets from a topic to its copy.
//!
//! The offset map answers for most offsets. It lacks those that a run with `--group` or an older release copied, and
//! thins out in a log with many gaps. There, the record is found again. If it is the n-th last copied record before a
//! known point, it is expected at the same distance from that point in the destination. If another record is there,
//! because of compaction or other producers, the destination is searched. The search takes the first match, so a
//! consumer may repeat identical records but does not skip any.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ops::Range;
use std::sync::Arc;

use serde::Serialize;

use super::copier::readable_configs;
use super::foreign::ForeignRecords;
use super::job::Job;
use super::offset_metadata;
use super::route::{Partitioning, Route};
use super::state::Resume;
use crate::fetch;
use crate::transfer::{Fingerprint, OffsetMap, Translated, fingerprint, preflight, without_schema_ids};
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{At, CommittedOffset, LocalBoxFuture, Metadata, OffsetAt, Topics, glob_matches};
use logbus_model::{CollectRows as _, TimestampMs, Warning, plural};
use logbus_ops::groups::translated::{GroupTranslation, SourceOffsets, TranslatedOffset};
use logbus_ops::{OpsError, Result};
use logbus_wire::batch::Record;

/// Number of records after a group's offset to search for. Compaction may have removed the first ones from the copy.
const MAX_CANDIDATES: i64 = 1_000;

/// The result of translating group offsets.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Translation {
    /// The groups and their translated offsets.
    pub groups: Vec<GroupTranslation>,
    /// Things that the operator should know.
    pub warnings: Vec<Warning>,
    /// The offsets that could not be translated.
    #[serde(skip)]
    pub shortfalls: Vec<Shortfall>,
}

impl Translation {
    fn add_shortfall(&mut self, fact: impl Into<String>) {
        let hint =
            "choose those offsets in the destination with `logbus groups reset-offsets`; --to-earliest skips no record";
        self.shortfalls.push(Shortfall::new(Part::Groups, fact, hint));
    }
}

/// What a copy knows about the new offsets of its records.
#[derive(Clone, Debug)]
pub struct Copied {
    /// The job.
    pub job: Arc<Job>,
    /// The ID of the source topic, if it has one.
    pub source_id: Option<String>,
    /// The offset up to which each source partition is copied.
    pub next: BTreeMap<i32, i64>,
    /// The offset maps.
    pub maps: BTreeMap<i32, OffsetMap>,
    /// The records of other producers in the destination.
    pub foreign: BTreeMap<i32, ForeignRecords>,
    /// Whether the copies may have other schema IDs.
    pub rewrites_ids: bool,
    /// Whether no run has left out a record below those offsets.
    pub is_whole: bool,
}

impl Copied {
    /// Returns the destination topic.
    ///
    /// # Errors
    /// Fails if the records did not keep their partitions.
    pub fn destination(&self) -> Result<&str> {
        match (&self.job.route, self.job.partitioning) {
            (Route::Topic(to), Partitioning::Keep) => Ok(to),
            _ => Err(OpsError::Invalid("offsets can be translated only if records keep their partitions".into())),
        }
    }

    /// Returns whether the source topic is still the one that was copied. Read `metadata` after the groups' offsets, which
    /// may otherwise be those of a new topic.
    pub fn has_same_source(&self, metadata: &Metadata) -> bool {
        let current = metadata.topics.get(&self.job.from).filter(|topic| topic.error.is_ok());
        current.is_some_and(|topic| self.source_id.as_ref().is_none_or(|id| *id == topic.id.to_string()))
    }

    /// Looks up an offset of a partition in its map.
    pub fn look_up(&self, partition: i32, offset: i64) -> Translated {
        self.maps.get(&partition).map_or(Translated::Unknown { floor: None, next: None }, |map| map.translate(offset))
    }

    /// Returns the commit that takes a group from `current` to `new` in a destination partition that begins at `start`.
    /// If the group would skip records of other producers, it stays before them, and the reason comes second.
    pub fn move_group(
        &self,
        (at, start): (&At, i64),
        source: &CommittedOffset,
        current: Option<&CommittedOffset>,
        (new, look_up): (i64, &dyn Fn(i64) -> Option<i64>),
    ) -> (Option<TranslatedOffset>, Option<String>) {
        let foreign = self.foreign.get(&at.1).copied().unwrap_or_default();
        if let Some(first) = foreign.first_skipped(current.map(|current| current.offset), start, new) {
            let reason = format!(
                "it would skip records that another producer wrote to {}-{} from offset {first} on",
                at.0, at.1
            );
            return (
                current.is_none().then(|| TranslatedOffset::new(at.clone(), source.offset, first, "")),
                Some(reason),
            );
        }
        let look_up = |old| look_up(old).filter(|later| foreign.first_skipped(Some(new), start, *later).is_none());
        let metadata = offset_metadata::translate(source.offset, &source.metadata, new, &look_up);
        // A redrive and a named query can make progress while their offset stays the same.
        let outdated = current.filter(|current| {
            current.offset == new && current.metadata != metadata && offset_metadata::is_translated(&current.metadata)
        });
        let offset = TranslatedOffset::new(at.clone(), source.offset, new, &metadata);
        (Some(offset.replacing(outdated.map(|current| current.offset))), None)
    }

    /// Translates offsets of a partition by finding their records in the destination. Those that are not there are
    /// missing from the result.
    ///
    /// # Errors
    /// Fails if a cluster does not respond.
    pub async fn search(&self, partition: i32, offsets: &BTreeSet<i64>) -> Result<BTreeMap<i64, i64>> {
        self.search_among(partition, offsets, MAX_CANDIDATES).await
    }

    /// Returns whether the destination has the first record at or after an offset.
    ///
    /// # Errors
    /// Fails if a cluster does not respond.
    pub async fn has_record(&self, partition: i32, offset: i64) -> Result<bool> {
        Ok(!self.search_among(partition, &[offset].into(), 1).await?.is_empty())
    }

    async fn search_among(
        &self,
        partition: i32,
        offsets: &BTreeSet<i64>,
        candidates: i64,
    ) -> Result<BTreeMap<i64, i64>> {
        let job = &*self.job;
        let to = self.destination()?;
        let mut found = BTreeMap::new();
        let Some(&copied_to) = self.next.get(&partition).filter(|_| !offsets.is_empty()) else { return Ok(found) };
        let with_time = !preflight::replaces_timestamps(&readable_configs(&job.destination, to).await?);
        let from = (job.from.clone(), partition);
        let to = (to.to_owned(), partition);
        let pair = Pair { job, from, to, with_time, ignores_ids: self.rewrites_ids, candidates };
        let mut by_known_point: BTreeMap<Option<(i64, i64)>, BTreeSet<i64>> = BTreeMap::new();
        for &offset in offsets {
            let point =
                if let Translated::Unknown { next, .. } = self.look_up(partition, offset) { next } else { None };
            by_known_point.entry(point).or_default().insert(offset);
        }
        for (point, offsets) in by_known_point {
            found.extend(
                pair.locate(&offsets, point.map_or(copied_to, |(old, _)| old), point.map(|(_, new)| new)).await?,
            );
        }
        Ok(found)
    }

    /// Translates offsets of a partition whose destination starts at `start`.
    async fn translate(&self, partition: i32, offsets: BTreeSet<i64>, start: i64) -> Result<BTreeMap<i64, i64>> {
        let mapped = |offset: &i64| match self.look_up(partition, *offset) {
            Translated::Exact(new) if new >= start => Some((*offset, new)),
            _ => None,
        };
        let mut found: BTreeMap<i64, i64> = offsets.iter().filter_map(mapped).to_map();
        let unmapped = offsets.into_iter().filter(|offset| !found.contains_key(offset)).collect();
        found.extend(self.search(partition, &unmapped).await?);
        Ok(found)
    }
}

impl Job {
    /// Returns whether a group matches one of `patterns`, and does not hold the progress of this copy.
    pub fn selects_group(&self, patterns: &[String], group: &str) -> bool {
        !matches!(&self.resume, Resume::Group(own) if own == group)
            && patterns.iter().any(|glob| glob_matches(glob, group))
    }
}

/// Commits, in the destination cluster, the translated offsets of the groups that match one of `patterns`. `copies`
/// are finished copies between the same two clusters.
///
/// # Errors
/// Fails if a cluster does not respond, or if a copy did not keep the partitions of its records.
pub fn translate_copied<'f>(copies: &'f [Copied], patterns: &'f [String]) -> LocalBoxFuture<'f, Result<Translation>> {
    Box::pin(async move {
        let Some(first) = copies.first().map(|copied| &copied.job) else { return Ok(Translation::default()) };
        let mut source = SourceOffsets::read(&first.source, &|group| first.selects_group(patterns, group)).await?;
        let mut result = Translation::default();
        source.shortfalls.iter().for_each(|each| result.add_shortfall(&each.fact));
        let is_copied = |at: &At| copies.iter().any(|each| each.job.from == at.0 && each.next.contains_key(&at.1));
        let rewound = super::rewind_truncated(&first.source, &mut source, &is_copied).await?;
        rewound.iter().for_each(|(group, reason)| result.add_shortfall(format!("group {group}: {reason}")));
        let destination = SourceOffsets::read(&first.destination, &|group| source.groups.contains_key(group)).await?;
        // Without the groups' current offsets, it is unknown what they would skip.
        if !destination.shortfalls.is_empty() {
            destination
                .shortfalls
                .iter()
                .for_each(|each| result.add_shortfall(format!("in the destination, {}", each.fact)));
            return Ok(result);
        }
        let mut translated: BTreeMap<&String, Vec<TranslatedOffset>> = BTreeMap::new();
        let mut seen = BTreeSet::new();
        let names = Vec::from_iter(copies.iter().map(|copied| copied.job.from.clone()));
        let metadata = first.source.metadata(Topics::Named(&names)).await?;
        for copied in copies {
            let topic = &copied.job.from;
            let to = copied.destination()?;
            if !copied.has_same_source(&metadata) {
                result.add_shortfall(format!("topic {topic} was deleted or recreated after it was copied"));
                continue;
            }
            let is_read = |index: &&i32| source.of((topic.clone(), **index)).next().is_some();
            let partitions: Vec<At> = copied.next.keys().filter(is_read).map(|index| (to.to_owned(), *index)).collect();
            for (at, start) in fetch::log_offsets(&first.destination, &partitions, OffsetAt::Earliest).await? {
                let committed = || source.of((topic.clone(), at.1));
                let mut wanted = committed().map(|(_, each)| each.offset).to_set();
                wanted.extend(committed().flat_map(|(_, each)| offset_metadata::offsets(each.offset, &each.metadata)));
                let found = copied.translate(at.1, wanted, start).await?;
                for (group, committed) in committed() {
                    seen.insert(group);
                    let (old, look_up) = (committed.offset, |old| found.get(&old).copied());
                    let current = destination.groups.get(group).and_then(|offsets| offsets.get(&at));
                    let (offset, reason) = match look_up(old) {
                        Some(new) => copied.move_group((&at, start), committed, current, (new, &look_up)),
                        None => (None, Some(format!("its record is not in {to}"))),
                    };
                    let is_unfinished = offset_metadata::is_unfinished_redrive(&committed.metadata)
                        || offset_metadata::offsets(old, &committed.metadata)
                            .iter()
                            .any(|old| !found.contains_key(old));
                    let unfinished = || "its redrive is unfinished, and may send records twice".to_owned();
                    if let Some(reason) = reason.or_else(|| is_unfinished.then(unfinished)) {
                        let partition = format!("{topic}-{}", at.1);
                        result.add_shortfall(format!(
                            "cannot translate offset {old} of group {group} in {partition}: {reason}"
                        ));
                    }
                    offset.into_iter().for_each(|offset| translated.entry(group).or_default().push(offset));
                }
            }
        }
        for glob in patterns.iter().filter(|glob| !seen.iter().any(|group| glob_matches(glob, group))) {
            let fact = format!("no group that matches {glob} has committed offsets for the copied partitions");
            if glob == "*" { result.warnings.push(Warning::observation(fact)) } else { result.add_shortfall(fact) }
        }
        for (group, offsets) in source.groups.iter().filter(|(group, _)| seen.contains(group)) {
            if offsets.values().any(|each| offset_metadata::is_unfinished_copy(&each.metadata)) {
                let fact = format!("the copy of group {group} is unfinished, and may send records twice");
                result.shortfalls.push(Shortfall::new(
                    Part::Groups,
                    fact,
                    "stop or finish that copy, and run the command again",
                ));
            }
        }
        let active: Vec<&str> =
            seen.iter().filter(|group| source.active.contains(**group)).map(|g| g.as_str()).collect();
        if !active.is_empty() {
            let groups = plural(active.len(), "group");
            let names = active.join(", ");
            let fact = format!("{groups} with members in the source may still move on: {names}");
            result.shortfalls.push(Shortfall::new(
                Part::Groups,
                fact,
                "stop those consumers, and run the command again",
            ));
        }
        for (group, offsets) in translated {
            let kind = source.kind(group);
            let mut translation = GroupTranslation::plan(&first.destination, group.clone(), kind, offsets).await;
            translation.commit(&first.destination).await;
            result.groups.push(translation);
        }
        Ok(result)
    })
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
    ignores_ids: bool,
    /// Number of records from an offset on, of which the first that is found counts.
    candidates: i64,
}

impl Pair<'_> {
    /// Translates source offsets, given that the source was copied up to `copied_to`. `known_end` is the new offset of
    /// that point. Offsets whose records cannot be found are missing from the result.
    async fn locate(
        &self,
        offsets: &BTreeSet<i64>,
        copied_to: i64,
        known_end: Option<i64>,
    ) -> Result<BTreeMap<i64, i64>> {
        let copied = fetch::log_offset(&self.job.source, &self.from, OffsetAt::Earliest).await?..copied_to;
        let start = fetch::log_offset(&self.job.destination, &self.to, OffsetAt::Earliest).await?;
        let log = start..fetch::log_offset(&self.job.destination, &self.to, OffsetAt::Latest).await?;
        // The log end will not do, because producers may already have moved to the destination.
        let end_of_copy = match known_end {
            Some(end) => Some(end),
            None => match self.last_copied(&copied).await? {
                Some(last) => self.find(&last, Some(log.end - 1), &log).await?.map(|offset| offset + 1),
                None => log.is_empty().then_some(log.end),
            },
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
        fingerprint(&if self.ignores_ids { without_schema_ids(record) } else { *record }, self.with_time)
    }

    /// Finds the last source record that was copied, by reading ever larger ranges before the end.
    async fn last_copied(&self, copied: &Range<i64>) -> Result<Option<Landmark>> {
        let mut end = copied.end;
        let mut length = 16_i64;
        let mut last = None;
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
        let mut landmarks = Vec::<(i64, Landmark)>::new();
        let mut count = 0;
        fetch::scan(&self.job.source, &self.from, start..copied.end, &mut |_, record| {
            if !self.job.filter.matches(record) {
                return true;
            }
            while pending.next_if(|&&offset| offset <= record.offset.0).is_some() {
                landmarks.push((count, Landmark::new(self.fingerprint(record), record.timestamp)));
            }
            for (_, landmark) in landmarks.iter_mut().rev().take_while(|(at, _)| count - *at < self.candidates) {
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
