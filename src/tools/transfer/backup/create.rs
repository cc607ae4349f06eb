//! Runs a backup: continues each partition where the manifest ends, up to the last stable offset.

mod transfer;

use std::collections::BTreeMap;
use std::fs::File;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use serde::Serialize;

use self::transfer::Transfer;
use super::manifest::{Manifest, Run};
use super::pace::Pace;
use super::place::Location;
use super::session::Session;
use super::snapshot::Snapshot;
use super::writer::{Output, WriteError};
use super::{BackupError, OnProgress};
use crate::bounded::Omission;
use logbus_client::shortfall::Shortfall;
use logbus_client::{Cluster, LocalBoxFuture, Topics};
use logbus_model::{TimestampMs, Warning};
use logbus_ops::topic_patterns::TopicSelection;
use logbus_ops::{OpsError, Result};
use logbus_registry::RegistryClient;

/// Options for [`create`].
#[derive(Default)]
pub struct CreateOptions {
    /// The topics to back up.
    pub topics: TopicSelection,
    /// Whether to include group offsets.
    pub groups: bool,
    /// Whether to include ACLs.
    pub acls: bool,
    /// Whether schemas are wanted. Without `registry`, the run reports records that need them.
    pub schemas: bool,
    /// The Schema Registry to back up.
    pub registry: Option<RegistryClient>,
    /// Maximum bytes per second.
    pub bytes_per_second: Option<u64>,
}

/// The result of a run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct CreateReport {
    /// Whether the run reached the end of every partition that it selected.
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
    pub warnings: Vec<Warning>,
    /// Things that should be in the backup, but are not.
    #[serde(skip)]
    pub shortfalls: Vec<Shortfall>,
    /// Elapsed time, in milliseconds.
    pub took_ms: u64,
    /// The write that has ended the run. The other fields are then empty.
    #[serde(skip)]
    pub failed_write: Option<FailedWrite>,
}

/// A write that has failed after a run began to change its target.
#[derive(Clone, Debug)]
pub struct FailedWrite {
    /// The cause.
    pub error: OpsError,
    /// The number of this run's records that the stream has got, or that the backup keeps.
    pub records: i64,
}

/// The result of a run for one topic.
#[derive(Clone, Debug, Default, Serialize)]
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

/// Backs up a cluster, with the groups that match `groups`, until the end offsets are reached or `stop` is set. Progress
/// is counted in offsets. The thread blocks while the lock of a killed writer expires.
///
/// # Errors
/// Fails if the cluster or the registry does, or if the destination cannot be used. What was written until then is kept.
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
    let (output, mut manifest) = open(target, metadata.cluster_id.clone(), stop)?;
    let run = Run { started_ms: TimestampMs::now().0, all_topics: options.topics.is_everything(), ..Run::default() };
    manifest.store_progress();
    let snapshot =
        Snapshot::take(cluster, &metadata, options, (&names, groups), run.started_ms, &mut manifest, stop).await?;
    manifest.runs.push(run);
    manifest.shortfalls.extend_from_slice(&snapshot.shortfalls);
    let mut transfer = Transfer::start(output, manifest, snapshot, names);
    let reached_end = transfer.run(cluster, Pace::new(options.bytes_per_second), stop, on_progress).await;
    let Transfer { writer, mut manifest, mut snapshot, topics, .. } = transfer;
    // The manifest has these as `missed` ranges, which outlast the run's shortfalls.
    snapshot.shortfalls.extend(Omission::deleted(&snapshot.deleted).iter().map(Omission::shortfall));
    if let Some(run) = manifest.runs.last_mut().filter(|_| matches!(reached_end, Ok(true))) {
        run.finished_ms = snapshot.unreachable.is_empty().then(|| TimestampMs::now().0);
    }
    // Save the progress even if the cluster has failed.
    match writer.finish(&manifest).await {
        Ok(()) => {}
        Err(WriteError { error, records: Some(records) }) => {
            return Ok(CreateReport { failed_write: Some(FailedWrite { error, records }), ..CreateReport::default() });
        }
        Err(WriteError { error, records: None }) => return Err(error.into()),
    }
    reached_end?;
    Ok(report(&manifest, snapshot, topics, started.elapsed()))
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

fn report(
    manifest: &Manifest,
    snapshot: Snapshot,
    added: BTreeMap<String, TopicReport>,
    took: Duration,
) -> CreateReport {
    let Snapshot { mut warnings, mut shortfalls, held_back, .. } = snapshot;
    shortfalls.extend(manifest.lacking_tombstones(&|name, _| added.contains_key(name)));
    warnings.extend(manifest.unfinished(&|name| !added.contains_key(name)).into_iter().map(Warning::observation));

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
        complete: manifest.has_last_run_finished() && held_back.is_empty(),
        incremental: manifest.runs.len() > 1,
        topics,
        acls: manifest.acl_count(),
        subjects: manifest.schemas.as_ref().map(|schemas| schemas.subjects.len()),
        warnings,
        shortfalls,
        took_ms: u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
        failed_write: None,
    }
}
