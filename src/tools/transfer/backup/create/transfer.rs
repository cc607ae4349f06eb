//! Moves batches from the fetcher to the writer, and keeps the manifest in step with them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::super::OnProgress;
use super::super::frame::Records;
use super::super::manifest::{Manifest, Topic};
use super::super::pace::Pace;
use super::super::snapshot::Snapshot;
use super::super::writer::{Output, Writer};
use super::TopicReport;
use crate::bounded::{Omission, Outage};
use crate::fetch::{Batch, Chunk};
use crate::transfer::{SourceReader, preflight};
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{At, ClientError, Cluster};
use logbus_model::CollectRows as _;
use logbus_ops::{OpsError, Result};

/// The part of a run that reads records.
pub(super) struct Transfer {
    pub(super) writer: Writer,
    pub(super) manifest: Manifest,
    pub(super) snapshot: Snapshot,
    pub(super) topics: BTreeMap<String, TopicReport>,
    /// See [`remaining_offsets`].
    remaining: BTreeMap<String, u64>,
    checkpoint_interval: Duration,
    /// The time of the next checkpoint, if there is progress to save.
    checkpoint_due: Option<Instant>,
    /// The partitions whose fetch was refused, or returned damaged batches.
    unreadable: BTreeMap<At, ClientError>,
}

impl Transfer {
    /// Starts the writer, for a manifest that already has this run.
    pub(super) fn start(output: Output, mut manifest: Manifest, snapshot: Snapshot, names: Vec<String>) -> Transfer {
        let remaining = remaining_offsets(&names, &snapshot);
        remaining
            .iter()
            .filter(|(_, offsets)| **offsets == 0)
            .for_each(|(name, _)| finish_topic(&mut manifest, &snapshot, name));

        // A checkpoint rewrites the manifest, whose size grows with the number of partitions.
        let checkpoint_interval = match &output {
            Output::Place(session) => {
                session.place.checkpoint_interval() + Duration::from_millis(snapshot.ranges.len() as u64)
            }
            Output::Stream(_) => Duration::MAX,
        };
        Transfer {
            writer: Writer::start(output, manifest.clone()),
            checkpoint_interval,
            manifest,
            snapshot,
            topics: names.into_iter().map(|name| (name, TopicReport::default())).to_map(),
            remaining,
            checkpoint_due: None,
            unreadable: BTreeMap::new(),
        }
    }

    /// Returns whether all readable ranges were transferred.
    pub(super) async fn run(
        &mut self,
        cluster: &Cluster,
        mut pace: Pace,
        stop: &AtomicBool,
        on_progress: OnProgress<'_>,
    ) -> Result<bool> {
        let ranges = std::mem::take(&mut self.snapshot.ranges);
        let total: u64 = ranges.iter().map(|(_, offsets)| offsets.end.abs_diff(offsets.start)).sum();
        let mut done = 0;
        let on_offsets = &mut |count| {
            done += count;
            on_progress(done, total);
        };
        let mut pending = vec![ranges];
        while let Some(mut ranges) = pending.pop() {
            let error = match self.read(cluster, &ranges, &mut pace, stop, on_offsets).await {
                Ok(true) => continue,
                Err(OpsError::Client(error)) if !is_outage(&error) => error,
                stopped_or_failed => return stopped_or_failed,
            };
            // One partition fails the read of all, so halve them until it is alone.
            ranges.retain_mut(|(at, offsets)| {
                offsets.start = self.manifest.partition(at).map_or(offsets.end, |stored| stored.next_offset);
                offsets.start < offsets.end
            });
            if let [(at, _)] = &ranges[..] {
                self.unreadable.insert(at.clone(), error);
            } else {
                let second_half = ranges.split_off(ranges.len() / 2);
                pending.extend([second_half, ranges]);
            }
        }
        self.report_unreadable().map(|()| true)
    }

    /// Returns whether the end of these ranges was reached.
    async fn read(
        &mut self,
        cluster: &Cluster,
        ranges: &[(At, Range<i64>)],
        pace: &mut Pace,
        stop: &AtomicBool,
        on_offsets: &mut dyn FnMut(u64),
    ) -> Result<bool> {
        let id = |((topic, _), _): &(At, _)| Some((topic.clone(), self.manifest.topics.get(topic)?.id.clone()?));
        let position = |(at, _): &(At, _)| Some((at.clone(), self.manifest.partition(at)?.position?));
        let ids = ranges.iter().filter_map(id);
        let positions = ranges.iter().filter_map(position).to_map();
        let hint = "keep this backup, and start a new one in another directory";
        let mut reader = SourceReader::new(cluster, ranges.to_vec(), ids, positions, hint);
        while let Some(chunks) = reader.next().await? {
            for chunk in chunks {
                loop {
                    if stop.load(Ordering::Acquire) || self.writer.has_failed() {
                        return Ok(false);
                    }
                    if self.checkpoint_due.take_if(|due| *due <= Instant::now()).is_some() {
                        self.writer.checkpoint(&self.manifest).await;
                    }
                    if !pace.pause().await {
                        break;
                    }
                }
                pace.add(chunk.batches.iter().map(|batch| batch.bytes.len()).sum());
                self.check_tombstones(cluster, &chunk).await;
                if let Some(shortfall) = self.snapshot.missing_schemas.check(&chunk) {
                    self.add_shortfall(shortfall);
                }
                self.account_for(&chunk);
                if !chunk.batches.is_empty() {
                    self.writer.append(Records { at: chunk.at, batches: chunk.batches }).await;
                }
                self.checkpoint_due =
                    self.checkpoint_due.or_else(|| Instant::now().checked_add(self.checkpoint_interval));
                on_offsets(chunk.offsets.end.abs_diff(chunk.offsets.start));
            }
        }
        Ok(true)
    }

    fn add_shortfall(&mut self, shortfall: Shortfall) {
        self.manifest.shortfalls.push(shortfall.clone());
        self.snapshot.shortfalls.push(shortfall);
    }

    /// Turns the unreadable partitions into shortfalls. Fails instead if every topic has one.
    fn report_unreadable(&mut self) -> Result<()> {
        let unreadable = std::mem::take(&mut self.unreadable);
        let topics = unreadable.keys().map(|(topic, _)| topic.clone()).to_set();
        let outage = |error: &ClientError| error.code().map_or_else(|| Outage::Other(error.to_string()), Outage::from);
        let omissions = Omission::unreachable(unreadable.iter().map(|(at, error)| (at.clone(), outage(error))));
        for name in &topics {
            // An entry without records would keep the backup unfinished after the topic is excluded.
            let has_nothing = |topic: &Topic| {
                topic.records() == 0 && topic.progress.is_some_and(|progress| progress.complete_as_of_ms.is_none())
            };
            if self.manifest.topics.get(name).is_some_and(has_nothing) {
                self.manifest.topics.remove(name);
            }
        }
        for omission in omissions {
            let mut shortfall = omission.shortfall();
            if matches!(omission, Omission::Unreachable(.., Outage::Other(_))) {
                shortfall.hint = "check that the principal has Read on the topic, or use --exclude".to_owned();
            }
            if !shortfall.affects(&|name| self.manifest.topics.contains_key(name)) {
                shortfall.part = Part::Topics;
            }
            self.add_shortfall(shortfall);
        }
        let has_read_none = topics.len() == self.topics.len();
        self.snapshot.unreachable.extend(topics);
        match unreadable.into_values().next() {
            Some(error) if has_read_none => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Marks a topic that the cleaner has overtaken during the run. A restore would bring back the saved value of a key
    /// whose tombstone it has removed.
    async fn check_tombstones(&mut self, cluster: &Cluster, chunk: &Chunk) {
        let Chunk { at, offsets, batches, was_deleted, .. } = chunk;
        let Some(compacted) = self.snapshot.compacted.get(&at.0) else { return };
        let has_holes =
            !was_deleted && batches.iter().map(Batch::record_count).sum::<i64>() < offsets.end - offsets.start;

        if has_holes
            && self.manifest.partition(at).is_some_and(|partition| partition.records > 0)
            && compacted.may_lack_tombstones(cluster, at, offsets.clone()).await
            && let Some(progress) = self.manifest.topics.get_mut(&at.0).and_then(|topic| topic.progress.as_mut())
        {
            progress.may_lack_tombstones = true;
        }
    }

    fn account_for(&mut self, chunk: &Chunk) {
        let is_purged = |topic: &Topic| preflight::is_purged(&chunk.at.0, &topic.configs);
        let is_missed = chunk.was_deleted && !self.manifest.topics.get(&chunk.at.0).is_some_and(is_purged);
        let (Some(partition), Some(topic)) = (self.manifest.partition_mut(&chunk.at), self.topics.get_mut(&chunk.at.0))
        else {
            return;
        };
        // Retention that runs ahead of a partition's first records leaves no hole in the backup.
        let has_begun = partition.records > 0 || !self.snapshot.new_partitions.contains(&chunk.at);
        if is_missed && has_begun {
            partition.missed.push((chunk.offsets.start, chunk.offsets.end));
            topic.missed_offsets += chunk.offsets.end - chunk.offsets.start;
            *self.snapshot.deleted.entry(chunk.at.clone()).or_default() +=
                chunk.offsets.end.abs_diff(chunk.offsets.start);
        }
        let before = (partition.records, partition.bytes);
        chunk.batches.iter().for_each(|batch| partition.add(batch));
        (partition.next_offset, partition.position) = (chunk.offsets.end, chunk.end.or(partition.position));
        let records = partition.records - before.0;
        let bytes = partition.bytes - before.1;
        topic.records += records;
        topic.bytes += bytes;
        if let Some(run) = self.manifest.runs.last_mut() {
            run.records += records;
            run.bytes += bytes;
        }
        if let Some(remaining) = self.remaining.get_mut(&chunk.at.0) {
            *remaining = remaining.saturating_sub(chunk.offsets.end.abs_diff(chunk.offsets.start));
            if *remaining == 0 {
                finish_topic(&mut self.manifest, &self.snapshot, &chunk.at.0);
            }
        }
    }
}

/// Returns whether the fetcher has retried in vain, which it does only after it has read all other partitions.
fn is_outage(error: &ClientError) -> bool {
    error.is_unreachable() || error.code().is_some_and(Cluster::is_leadership_error)
}

/// Returns the number of offsets to fetch for each topic that the run can finish.
fn remaining_offsets(names: &[String], snapshot: &Snapshot) -> BTreeMap<String, u64> {
    let reachable = names.iter().filter(|name| !snapshot.unreachable.contains(*name));
    let mut remaining: BTreeMap<String, u64> = reachable.map(|name| (name.clone(), 0)).to_map();
    for ((topic, _), offsets) in &snapshot.ranges {
        if let Some(sum) = remaining.get_mut(topic) {
            *sum += offsets.end.abs_diff(offsets.start);
        }
    }
    remaining
}

/// Records that the current run has reached the end of a topic, which then stays complete if the run is killed.
fn finish_topic(manifest: &mut Manifest, snapshot: &Snapshot, name: &str) {
    let progress = manifest.topics.get_mut(name).and_then(|topic| topic.progress.as_mut());
    let (Some(progress), Some(run)) = (progress, manifest.runs.last()) else { return };

    let as_of_ms = match snapshot.held_back.get(name) {
        Some(before_ms) => before_ms.map(|ms| ms.min(run.started_ms)).max(progress.complete_as_of_ms),
        None => Some(run.started_ms),
    };
    progress.finish(as_of_ms);
}
