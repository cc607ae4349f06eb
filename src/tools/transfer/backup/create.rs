//! Runs a backup: continues each partition where the manifest ends, up to the last stable offset.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use serde::Serialize;

use super::frame::Records;
use super::manifest::{Manifest, Run};
use super::pace::Pace;
use super::place::Location;
use super::progress::tombstone_warning;
use super::session::Session;
use super::snapshot::Snapshot;
use super::writer::{Output, Writer};
use super::{BackupError, OnProgress};
use crate::bounded::Omission;
use crate::fetch::Chunk;
use crate::transfer::SourceReader;
use logbus_client::{At, Cluster, LocalBoxFuture, Topics};
use logbus_model::{CollectRows as _, TimestampMs};
use logbus_ops::topic_patterns::TopicSelection;
use logbus_ops::{OpsError, Result};
use logbus_registry::RegistryClient;
use logbus_shortfall::{Shortfall, facts};

/// The place to write a backup to.
#[derive(Debug)]
pub enum Destination {
    /// A directory. If it already holds a backup, the run adds to it.
    Directory(PathBuf),
    /// A stream, which always gets a full backup.
    Stream(File),
}

/// Options for [`create`].
#[derive(Default)]
pub struct CreateOptions {
    /// The topics to back up.
    pub topics: TopicSelection,
    /// Whether to include group offsets.
    pub groups: bool,
    /// Whether to include ACLs.
    pub acls: bool,
    /// Whether schemas are wanted. Without `registry`, this only enables a warning.
    pub schemas: bool,
    /// The Schema Registry to back up.
    pub registry: Option<RegistryClient>,
    /// Maximum bytes per second.
    pub bytes_per_second: Option<u64>,
}

/// The result of a run.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct CreateReport {
    /// Whether the run reached the end of every partition that it selected, and left nothing out.
    pub complete: bool,
    /// Whether the run added to an existing backup.
    pub incremental: bool,
    /// The selected topics.
    pub topics: Vec<TopicReport>,
    /// Number of ACLs in the backup, or `None` if it does not include ACLs.
    pub acls: Option<usize>,
    /// Number of subjects in the backup, or `None` if it does not include schemas.
    pub subjects: Option<usize>,
    /// Things that the operator should know.
    pub warnings: Vec<String>,
    /// Things that should be in the backup, but are not.
    pub omissions: Vec<String>,
    /// The same, with the part that each affects and its remedy.
    #[doc(hidden)]
    #[serde(skip)]
    pub shortfalls: Vec<Shortfall>,
    /// Elapsed time, in milliseconds.
    pub took_ms: u64,
}

/// The result of a run for one topic.
#[derive(Clone, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct TopicReport {
    /// The name.
    pub topic: String,
    /// Number of partitions.
    pub partitions: usize,
    /// Number of records that this run added.
    pub records: i64,
    /// Size of their batches.
    pub bytes: i64,
    /// Number of records of all runs.
    pub total_records: i64,
    /// Number of offsets that the cluster deleted before this run could read them.
    pub missed_offsets: i64,
    /// The groups that have committed offsets for the topic.
    pub groups: Vec<String>,
}

/// Backs up a cluster until the end offsets are reached or `stop` is set. Progress is counted in offsets.
///
/// # Errors
/// Fails if the cluster, the registry or the destination fails. A directory keeps what was written until then.
pub async fn create(
    cluster: &Cluster,
    destination: Destination,
    options: &CreateOptions,
    stop: &AtomicBool,
    on_progress: OnProgress<'_>,
) -> Result<CreateReport, BackupError> {
    let target = match destination {
        Destination::Directory(path) => Target::Place(Location::directory(&path)),
        Destination::Stream(file) => Target::Stream(file),
    };
    create_at(cluster, target, options, &["*".to_owned()], stop, on_progress).await
}

/// Like [`create`], also for a bucket, and for the groups that match `groups`. The thread blocks while the lock of a
/// killed writer expires.
///
/// # Errors
/// See [`create`].
pub fn create_at<'f>(
    cluster: &'f Cluster,
    target: Target,
    options: &'f CreateOptions,
    groups: &'f [String],
    stop: &'f AtomicBool,
    on_progress: OnProgress<'f>,
) -> LocalBoxFuture<'f, Result<CreateReport, BackupError>> {
    Box::pin(run(cluster, target, options, if options.groups { groups } else { &[] }, stop, on_progress))
}

/// The place that [`create_at`] writes to.
pub enum Target {
    /// A directory or a bucket.
    Place(Location),
    /// A stream.
    Stream(File),
}

async fn run(
    cluster: &Cluster,
    target: Target,
    options: &CreateOptions,
    groups: &[String],
    stop: &AtomicBool,
    on_progress: OnProgress<'_>,
) -> Result<CreateReport, BackupError> {
    let started = Instant::now();
    let metadata = cluster.metadata(Topics::All).await?;
    options.topics.check_not_hidden(cluster, &metadata).await?;
    let names = options.topics.select_in_cluster(&metadata)?;
    let (output, mut manifest) = open(target, metadata.cluster_id, stop)?;
    let run = Run { started_ms: TimestampMs::now().0, all_topics: options.topics.is_everything(), ..Run::default() };
    manifest.store_progress();
    let snapshot = Snapshot::take(cluster, options, (&names, groups), run.started_ms, &mut manifest).await?;
    manifest.runs.push(run);
    manifest.shortfalls.extend_from_slice(&snapshot.shortfalls);
    let remaining = remaining_offsets(&names, &snapshot);
    remaining.iter().filter(|(_, offsets)| **offsets == 0).for_each(|(name, _)| finish_topic(&mut manifest, name));

    // A checkpoint rewrites the manifest, whose size grows with the number of partitions.
    let checkpoint_interval = match &output {
        Output::Place(session) => {
            session.place.checkpoint_interval() + Duration::from_millis(snapshot.ranges.len() as u64)
        }
        Output::Stream(_) => Duration::MAX,
    };
    let mut transfer = Transfer {
        writer: Writer::start(output, manifest.clone()),
        checkpoint_interval,
        manifest,
        snapshot,
        topics: names.into_iter().map(|name| (name, TopicReport::default())).to_map(),
        remaining,
        checkpoint_due: None,
    };
    let reached_end = transfer.run(cluster, Pace::new(options.bytes_per_second), stop, on_progress).await;
    let Transfer { writer, mut manifest, mut snapshot, topics, .. } = transfer;
    let deleted = Vec::from_iter(Omission::deleted(&snapshot.deleted).iter().map(Omission::shortfall));
    manifest.shortfalls.extend_from_slice(&deleted);
    snapshot.shortfalls.extend(deleted);
    if let Some(run) = manifest.runs.last_mut().filter(|_| matches!(reached_end, Ok(true))) {
        run.finished_ms = snapshot.unreachable.is_empty().then(|| TimestampMs::now().0);
    }
    // Save the progress even if the cluster has failed.
    writer.finish(&manifest).await?;
    reached_end?;
    Ok(report(&manifest, snapshot, topics, started.elapsed()))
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
fn finish_topic(manifest: &mut Manifest, name: &str) {
    let progress = manifest.topics.get_mut(name).and_then(|topic| topic.progress.as_mut());
    if let (Some(progress), Some(run)) = (progress, manifest.runs.last()) {
        progress.finish(run.started_ms);
    }
}

fn open(target: Target, cluster_id: Option<String>, stop: &AtomicBool) -> Result<(Output, Manifest)> {
    match target {
        Target::Stream(file) => Ok((Output::Stream(file), Manifest { cluster_id, ..Manifest::default() })),
        Target::Place(location) => {
            let (session, manifest) = Session::open(&location, stop)?;
            if let Some(theirs) = manifest.cluster_id.as_ref().filter(|_| manifest.cluster_id != cluster_id) {
                let message = format!("{} holds a backup of another cluster ({theirs})", session.place);
                return Err(OpsError::blocked(message, "use one directory for each cluster"));
            }
            Ok((Output::Place(session), Manifest { cluster_id, ..manifest }))
        }
    }
}

/// Moves batches from the fetcher to the writer, and keeps the manifest in step with them.
struct Transfer {
    writer: Writer,
    manifest: Manifest,
    snapshot: Snapshot,
    topics: BTreeMap<String, TopicReport>,
    /// See [`remaining_offsets`].
    remaining: BTreeMap<String, u64>,
    checkpoint_interval: Duration,
    /// The time of the next checkpoint, if there is progress to save.
    checkpoint_due: Option<Instant>,
}

impl Transfer {
    /// Returns whether all ranges were transferred.
    async fn run(
        &mut self,
        cluster: &Cluster,
        mut pace: Pace,
        stop: &AtomicBool,
        on_progress: OnProgress<'_>,
    ) -> Result<bool> {
        let ranges = std::mem::take(&mut self.snapshot.ranges);
        let total: u64 = ranges.iter().map(|(_, offsets)| offsets.end.abs_diff(offsets.start)).sum();
        let ids = self.manifest.topics.iter().filter_map(|(name, topic)| Some((name.clone(), topic.id.clone()?)));
        let positions = std::mem::take(&mut self.snapshot.positions);
        let hint = "keep this backup, and start a new one in another directory";
        let mut reader = SourceReader::new(cluster, ranges, ids, positions, hint);
        let mut done = 0;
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
                done += chunk.offsets.end.abs_diff(chunk.offsets.start);
                pace.add(chunk.batches.iter().map(|batch| batch.bytes.len()).sum());
                self.check_tombstones(&chunk.at);
                self.account_for(&chunk);
                if !chunk.batches.is_empty() {
                    self.writer.append(Records { at: chunk.at, batches: chunk.batches }).await;
                }
                self.checkpoint_due =
                    self.checkpoint_due.or_else(|| Instant::now().checked_add(self.checkpoint_interval));
                on_progress(done, total);
            }
        }
        Ok(true)
    }

    /// Marks a topic whose next records were fetched too late. A restore would bring back the saved value of a key
    /// whose tombstone the cleaner has removed.
    fn check_tombstones(&mut self, at: &At) {
        let is_late = self.snapshot.tombstone_deadlines.get(&at.0).is_some_and(|&ms| TimestampMs::now().0 > ms);
        if is_late
            && self.manifest.partition_mut(at).is_some_and(|partition| partition.records > 0)
            && let Some(progress) = self.manifest.topics.get_mut(&at.0).and_then(|topic| topic.progress.as_mut())
        {
            progress.may_lack_tombstones = true;
        }
    }

    fn account_for(&mut self, chunk: &Chunk) {
        let is_purged =
            |topic: &super::manifest::Topic| crate::transfer::preflight::is_purged(&chunk.at.0, &topic.configs);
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
                finish_topic(&mut self.manifest, &chunk.at.0);
            }
        }
    }
}

fn report(
    manifest: &Manifest,
    snapshot: Snapshot,
    added: BTreeMap<String, TopicReport>,
    took: Duration,
) -> CreateReport {
    let Snapshot { mut warnings, shortfalls, late, .. } = snapshot;
    let is_marked =
        |name: &str| manifest.topics.get(name).and_then(|t| t.progress).is_some_and(|p| p.may_lack_tombstones);
    let names = added.keys().map(String::as_str);
    warnings
        .extend(tombstone_warning(&names.filter(|name| late.contains(*name) || is_marked(name)).collect::<Vec<_>>()));
    warnings.extend(manifest.unfinished(&|name| !added.contains_key(name)));
    let mut topics = Vec::new();
    for (name, added) in added {
        let Some(stored) = manifest.topics.get(&name) else { continue };
        topics.push(TopicReport {
            topic: name,
            partitions: stored.partitions.len(),
            total_records: stored.records(),
            groups: stored.groups().map(str::to_owned).collect(),
            ..added
        });
    }
    CreateReport {
        complete: manifest.has_last_run_finished() && shortfalls.is_empty(),
        incremental: manifest.runs.len() > 1,
        topics,
        acls: manifest.acl_count(),
        subjects: manifest.schemas.as_ref().map(|schemas| schemas.subjects.len()),
        warnings,
        omissions: facts(&shortfalls),
        shortfalls,
        took_ms: u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
    }
}
