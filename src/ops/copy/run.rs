//! Runs a copy in one or two passes: a recovery pass over the range in which a previous run was killed, then the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::copier::{Copier, CopyFlow};
use super::job::{CopyProgress, Counts, Job, Report, Until};
use super::progress::{CompletedOffsets, OffsetTracker};
use super::route::{Partitioning, Route};
use super::state::{self, Checkpoint, Since};
use super::tail::Tail;
use crate::bounded::{Extents, Leaders, Omission, TRANSACTION_WAIT};
use crate::{OpsError, Result};
use logbus_client::{At, ClientError, Cluster, Consumer, ConsumerConfig, Isolation, Producer, StartAt, Topics};
use logbus_model::{ErrorCode, TimestampMs, plural};

/// Maximum bytes per fetch. The limit keeps buffered records from dictating the rate.
const FETCH_BYTES: i32 = 8 << 20;

/// The result of a copy, with the records that it could not read.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Outcome {
    /// The counts and positions.
    pub report: Report,
    /// The acknowledged records that open transactions kept from this run. With any, the copy is not complete.
    pub held_back: Vec<Omission>,
    /// The deferred records that retention deleted before this run.
    pub deleted: Vec<Omission>,
}

/// Copies until the last stable offsets are reached or `stop` is set. All sent records are acknowledged and checkpointed before
/// it returns.
///
/// # Errors
/// Returns [`OpsError`] if a topic does not exist or has too few partitions, or if a cluster does not respond. The next
/// run resumes from the last checkpoint.
pub async fn run(job: &Job, stop: &AtomicBool, on_progress: impl FnMut(CopyProgress)) -> Result<Report> {
    Ok(run_bounded(job, None, stop, on_progress).await?.report)
}

/// Like [`run`], and also returns what the copy left out. `since` is the text that the filter's start time was parsed
/// from. A run that resumes with the same text keeps the first run's time, even if the text is relative.
///
/// # Errors
/// As for [`run`].
pub async fn run_bounded(
    job: &Job,
    since: Option<&str>,
    stop: &AtomicBool,
    mut on_progress: impl FnMut(CopyProgress),
) -> Result<Outcome> {
    let started = Instant::now();
    check_not_self_copy(job).await?;
    let topic = job.source.topic(&job.from, true).await?;
    let id = if topic.id.is_zero() { String::new() } else { topic.id.to_string() };
    let known: Vec<i32> = topic.partitions.iter().map(|p| p.index).collect();
    let chosen = job.partitions.clone().unwrap_or(known);
    let extents = extents(job, &chosen).await?;
    let end_offsets: BTreeMap<i32, i64> = extents.known().map(|(at, extent)| (at.1, extent.end)).collect();
    let mut loaded = load_checkpoint(job, &id, &end_offsets).await?;
    let deleted = deleted_since(job, loaded.as_ref(), &extents)?;
    let since = since.zip(job.filter.since_ms).map(|(text, ms)| {
        let saved = loaded.as_ref().and_then(|kept| kept.since.clone());
        saved.filter(|saved| saved.text == text).unwrap_or_else(|| Since { text: text.to_owned(), ms })
    });
    let job = &starting_at(job, since.as_ref());
    let (mut counts, resumed) = (Counts::default(), loaded.is_some());
    loop {
        let mut kept = loaded.unwrap_or_default();
        kept.id.clone_from(&id);
        kept.since = since.clone().or(kept.since);
        // Look for duplicates only in the range that the killed run may have sent. A later dead letter can be identical
        // to a record that is already at its destination.
        let is_recovery = !job.dry_run && chosen.iter().any(|p| kept.in_flight_limits.contains_key(p));
        let end = |(p, end): (&i32, &i64)| (*p, kept.in_flight_limits.get(p).map_or(0, |open| *open.min(end)));
        let ends = match (is_recovery, job.until) {
            (true, _) => Some(end_offsets.iter().map(end).collect()),
            (false, Until::End) => Some(end_offsets.clone()),
            (false, Until::Never) => None,
        };
        let pass = Pass { partitions: &chosen, state: kept, ends, is_recovery, counts, started };
        let report = Report { resumed, ..run_pass(job, pass, stop, &mut on_progress).await? };
        if !is_recovery || report.interrupted || report.out_of_room || job.is_limit_reached(report.counts) {
            let wants_all = job.until == Until::End && !job.is_limit_reached(report.counts);
            return Ok(Outcome {
                report,
                held_back: Omission::held_back(extents.held_back().filter(|_| wants_all)),
                deleted,
            });
        }
        loaded = load_checkpoint(job, &id, &end_offsets).await?;
        // The next pass reads the deferred records again, so do not count them twice.
        let Counts { read, filtered, unrouted, .. } = report.counts;
        let deferred = if job.keeps_rest { filtered + unrouted } else { 0 };
        counts = Counts { read: read - deferred, ..report.counts };
        if job.keeps_rest {
            (counts.filtered, counts.unrouted) = (0, 0);
        }
    }
}

/// One pass through the source.
struct Pass<'a> {
    partitions: &'a [i32],
    state: Checkpoint,
    ends: Option<BTreeMap<i32, i64>>,
    /// Whether the pass recovers from a killed run.
    is_recovery: bool,
    /// Counts from earlier passes.
    counts: Counts,
    started: Instant,
}

async fn run_pass(
    job: &Job,
    pass: Pass<'_>,
    stop: &AtomicBool,
    on_progress: &mut impl FnMut(CopyProgress),
) -> Result<Report> {
    let Pass { partitions: chosen, state: kept, ends, is_recovery, counts, started } = pass;
    let start_positions = chosen.iter().map(|&p| {
        let start = kept.done.get(&p).map_or(job.start, |done| StartAt::Offset(done.next));
        ((job.from.clone(), p), start)
    });
    let config = ConsumerConfig {
        isolation: Isolation::ReadCommitted,
        // Retention may have deleted a deferred record, which is acceptable. A plain copy must fail if records are
        // missing.
        reset: job.keeps_rest.then_some(StartAt::Earliest),
        max_bytes: FETCH_BYTES,
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::assign(job.source.clone(), config, start_positions.collect()).await?;
    let tracker = |((_, p), next): (&At, i64)| {
        let earlier = kept.done.get(p).cloned();
        (*p, OffsetTracker::new(earlier.unwrap_or(CompletedOffsets { next, ranges: Vec::new() })))
    };
    let trackers = consumer.positions().map(tracker).collect();
    let mut producer = job.producer.clone();
    producer.report_deliveries = true;
    let mut copier = Copier {
        job,
        producer: Producer::new(job.destination.clone(), producer),
        trackers,
        ends,
        state: kept,
        is_recovery,
        tail: Tail::default(),
        log_append_time_topics: BTreeSet::new(),
        counts,
        due: started,
        last_checkpoint: started,
        partition_counts: BTreeMap::new(),
    };
    if let Route::Topic(topic) = &job.route {
        let count = job.destination.topic(topic, true).await?.partitions.len() as i32;
        check_partition_count(job, topic, count, chosen)?;
        copier.register_destination(topic).await?;
    }
    if is_recovery {
        copier.read_tail(stop).await?;
    }
    copier.checkpoint().await?;
    let mut next = CopyFlow::Continue;
    let interrupted = loop {
        let left = copier.remaining();
        on_progress(CopyProgress { counts: copier.counts, left });
        if left == Some(0) || next == CopyFlow::CheckpointFull || job.is_limit_reached(copier.counts) {
            break false;
        }
        if stop.load(Ordering::Acquire) {
            break true;
        }
        next = CopyFlow::Continue;
        for records in consumer.poll(Duration::from_millis(200)).await? {
            next = copier.process(&records, stop).await?;
            if next != CopyFlow::Continue {
                break;
            }
        }
        if next == CopyFlow::Continue {
            consumer.positions().for_each(|((_, partition), next)| copier.advance_to(*partition, next));
        }
        copier.maybe_checkpoint().await?;
    };
    // Every record sent by this run gets acknowledged. Those of a killed run are accounted for only once recovery
    // reaches its end.
    if !is_recovery || copier.remaining() == Some(0) {
        copier.finish().await?
    } else {
        copier.checkpoint().await?
    }
    Ok(Report {
        from: job.from.clone(),
        counts: copier.counts,
        resumed: false,
        interrupted,
        out_of_room: next == CopyFlow::CheckpointFull,
        next: copier.trackers.iter().map(|(p, tracker)| (*p, tracker.done().next)).collect(),
        took_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
    })
}

/// Loads the checkpoint of an earlier run, to the extent that it still applies to the topic.
async fn load_checkpoint(job: &Job, id: &str, ends: &BTreeMap<i32, i64>) -> Result<Option<Checkpoint>> {
    let Some(mut kept) = state::load(&job.resume, &job.source, &job.from).await? else { return Ok(None) };
    if !kept.is_for_other_topic(id, ends) {
        if job.keeps_rest {
            kept.truncate_to(ends);
        }
        return Ok(Some(kept));
    }
    if job.keeps_rest {
        // The topic was recreated, so none of its dead letters has been sent.
        return Ok(None);
    }
    Err(OpsError::Blocked {
        message: format!("cannot resume the copy: topic {} was deleted and recreated", job.from),
        details: Vec::new(),
        hint: "use a different --state or --group to copy it from the beginning".to_owned(),
    })
}

async fn extents(job: &Job, chosen: &[i32]) -> Result<Extents> {
    let partitions: Vec<At> = chosen.iter().map(|&p| (job.from.clone(), p)).collect();
    let wait = if job.until == Until::End { TRANSACTION_WAIT } else { Duration::ZERO };
    Ok(Extents::take(Leaders::All(&job.source), &partitions, Isolation::ReadCommitted, wait).await?.require_all()?)
}

/// Returns the offsets that retention has deleted since a checkpoint. Only deferred records may be lost that way.
fn deleted_since(job: &Job, kept: Option<&Checkpoint>, extents: &Extents) -> Result<Vec<Omission>> {
    let pending = |at: &At, start| Some((at.clone(), kept?.done.get(&at.1)?.pending_below(start)));
    let deleted = Omission::deleted(&extents.known().filter_map(|(at, extent)| pending(at, extent.start)).collect());
    match deleted.first() {
        Some(deleted) if !job.keeps_rest => Err(OpsError::blocked(
            format!("cannot resume the copy: {}", deleted.fact()),
            "copy what remains with another --state or --group; --since leaves out what the destination has",
        )),
        _ => Ok(deleted),
    }
}

/// Returns the job with another start time.
fn starting_at(job: &Job, since: Option<&Since>) -> Job {
    let mut job = job.clone();
    if let Some(&Since { ms, .. }) = since {
        job.filter.since_ms = Some(ms);
        if let StartAt::Time(start) = &mut job.start {
            *start = TimestampMs(ms);
        }
    }
    job
}

/// Rejects copying a topic into itself, which would never finish.
async fn check_not_self_copy(job: &Job) -> Result<()> {
    let Route::Topic(to) = &job.route else { return Ok(()) };
    if *to != job.from {
        return Ok(());
    }
    let id = async |cluster: &Cluster| cluster.metadata(Topics::None).await.map(|m| m.cluster_id);
    let (source_id, destination_id) = (id(&job.source).await?, id(&job.destination).await?);
    if source_id.is_some() && source_id == destination_id {
        return Err(OpsError::Invalid(format!("cannot copy topic {to} into itself")));
    }
    Ok(())
}

fn check_partition_count(job: &Job, topic: &str, count: i32, chosen: &[i32]) -> Result<()> {
    let Some(highest) = chosen.iter().max().filter(|_| job.partitioning == Partitioning::Keep) else { return Ok(()) };
    if *highest < count {
        return Ok(());
    }
    let message =
        Some(format!("it has {}, so partition {highest} of {} does not fit", plural(count, "partition"), job.from));
    Err(ClientError::refused(topic, ErrorCode::InvalidPartitions, message).into())
}
