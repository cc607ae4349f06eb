//! Runs a copy in one or two passes: a recovery pass over the range in which a previous run was killed, then the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use super::carry::{Carrier, Next};
use super::job::{Counts, Job, Report, Seen, Until};
use super::progress::{Done, Walk};
use super::route::{Partitioning, Route};
use super::state::{self, State};
use super::tail::Tail;
use crate::{OpsError, Result};
use logbus_client::{
    At, ClientError, Cluster, Consumer, ConsumerConfig, Isolation, OffsetAt, Producer, StartAt, Topics,
};
use logbus_model::ErrorCode;
use logbus_model::plural;

/// Maximum bytes per fetch. The limit keeps buffered records from dictating the rate.
const FETCH_BYTES: i32 = 8 << 20;

/// Copies until the end offsets are reached or `stop` is set. All sent records are acknowledged and checkpointed before
/// it returns.
///
/// # Errors
/// Returns [`OpsError`] if a topic does not exist or has too few partitions, or if a cluster does not respond. The next
/// run resumes from the last checkpoint.
pub async fn run(job: &Job, stop: &AtomicBool, mut show: impl FnMut(Seen)) -> Result<Report> {
    let begun = Instant::now();
    check_clusters(job).await?;
    let topic = job.source.topic(&job.from, true).await?;
    let id = if topic.id.is_zero() { String::new() } else { topic.id.to_string() };
    let known: Vec<i32> = topic.partitions.iter().map(|p| p.index).collect();
    let chosen = job.partitions.clone().unwrap_or(known);
    let (mut counts, mut resumed) = (Counts::default(), None);
    loop {
        let now = ends(job, &chosen).await?;
        let loaded = load(job, &id, &now).await?;
        let resumed = *resumed.get_or_insert(loaded.is_some());
        let mut kept = loaded.unwrap_or_default();
        kept.id.clone_from(&id);
        // Look for duplicates only in the range that the killed run may have sent. A later dead letter can be identical
        // to a record that is already at its destination.
        let repairs = !job.dry_run && chosen.iter().any(|p| kept.under_way.contains_key(p));
        let end = |(p, end): (&i32, &i64)| (*p, kept.under_way.get(p).map_or(0, |open| *open.min(end)));
        let ends = match (repairs, job.until) {
            (true, _) => Some(now.iter().map(end).collect()),
            (false, Until::End) => Some(now),
            (false, Until::Never) => None,
        };
        let leg = Leg { chosen: &chosen, kept, ends, repairs, counts, begun };
        let report = Report { resumed, ..go(job, leg, stop, &mut show).await? };
        if !repairs || report.interrupted || report.out_of_room || job.is_enough(report.counts) {
            return Ok(report);
        }
        // The next pass reads the deferred records again, so do not count them twice.
        let Counts { read, filtered, unrouted, .. } = report.counts;
        let again = if job.keeps_rest { filtered + unrouted } else { 0 };
        counts = Counts { read: read - again, ..report.counts };
        if job.keeps_rest {
            (counts.filtered, counts.unrouted) = (0, 0);
        }
    }
}

/// One pass through the source.
struct Leg<'a> {
    chosen: &'a [i32],
    kept: State,
    ends: Option<BTreeMap<i32, i64>>,
    /// Whether the pass recovers from a killed run.
    repairs: bool,
    /// Counts from earlier passes.
    counts: Counts,
    begun: Instant,
}

async fn go(job: &Job, leg: Leg<'_>, stop: &AtomicBool, show: &mut impl FnMut(Seen)) -> Result<Report> {
    let Leg { chosen, kept, ends, repairs, counts, begun } = leg;
    let wanted = chosen.iter().map(|&p| {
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
    let mut consumer = Consumer::assign(job.source.clone(), config, wanted.collect()).await?;
    let walk = |((_, p), next): (&At, i64)| {
        let earlier = kept.done.get(p).cloned();
        (*p, Walk::new(earlier.unwrap_or(Done { next, beyond: Vec::new() })))
    };
    let walks = consumer.positions().map(walk).collect();
    let mut producer = job.producer.clone();
    producer.report_deliveries = true;
    let mut carrier = Carrier {
        job,
        producer: Producer::new(job.destination.clone(), producer),
        walks,
        ends,
        kept,
        repairs,
        tail: Tail::default(),
        own_time: BTreeSet::new(),
        counts,
        due: begun,
        last_kept: begun,
        targets: BTreeMap::new(),
    };
    if let Route::Topic(topic) = &job.route {
        let count = job.destination.topic(topic, true).await?.partitions.len() as i32;
        fits(job, topic, count, chosen)?;
        carrier.meet(topic).await?;
    }
    if repairs {
        carrier.look_back(stop).await?;
    }
    carrier.keep().await?;
    let mut next = Next::More;
    let interrupted = loop {
        let left = carrier.left();
        show(Seen { counts: carrier.counts, left });
        if left == Some(0) || next == Next::OutOfRoom || job.is_enough(carrier.counts) {
            break false;
        }
        if stop.load(Ordering::Acquire) {
            break true;
        }
        next = Next::More;
        for records in consumer.poll(Duration::from_millis(200)).await? {
            next = carrier.take(&records, stop).await?;
            if next != Next::More {
                break;
            }
        }
        if next == Next::More {
            consumer.positions().for_each(|((_, partition), next)| carrier.pass(*partition, next));
        }
        carrier.keep_in_time().await?;
    };
    // Every record sent by this run gets acknowledged. Those of a killed run are accounted for only once recovery
    // reaches its end.
    if !repairs || carrier.left() == Some(0) {
        carrier.end_in_order().await?
    } else {
        carrier.keep().await?
    }
    Ok(Report {
        from: job.from.clone(),
        counts: carrier.counts,
        resumed: false,
        interrupted,
        out_of_room: next == Next::OutOfRoom,
        next: carrier.walks.iter().map(|(p, walk)| (*p, walk.done().next)).collect(),
        took_ms: u64::try_from(begun.elapsed().as_millis()).unwrap_or(u64::MAX),
    })
}

/// Loads the checkpoint of an earlier run, to the extent that it still applies to the topic.
async fn load(job: &Job, id: &str, ends: &BTreeMap<i32, i64>) -> Result<Option<State>> {
    let Some(mut kept) = state::load(&job.resume, &job.source, &job.from).await? else { return Ok(None) };
    if !kept.is_of_another(id, ends) {
        if job.keeps_rest {
            kept.cut_to(ends);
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

async fn ends(job: &Job, chosen: &[i32]) -> Result<BTreeMap<i32, i64>> {
    let all = chosen.iter().map(|&p| ((job.from.clone(), p), OffsetAt::Latest));
    let mut ends = BTreeMap::new();
    for (at, found) in job.source.list_offsets(all.collect::<Vec<_>>(), Isolation::ReadCommitted).await? {
        let about = || format!("cannot get the end offset of {}-{}", at.0, at.1);
        ends.insert(at.1, found.map_err(|code| ClientError::refused(about(), code, None))?.offset);
    }
    Ok(ends)
}

/// Rejects copying a topic into itself, which would never finish.
async fn check_clusters(job: &Job) -> Result<()> {
    let Route::Topic(to) = &job.route else { return Ok(()) };
    if *to != job.from {
        return Ok(());
    }
    let id = async |cluster: &Cluster| cluster.metadata(Topics::None).await.map(|m| m.cluster_id);
    let (here, there) = (id(&job.source).await?, id(&job.destination).await?);
    if here.is_some() && here == there {
        return Err(OpsError::Invalid(format!("cannot copy topic {to} into itself")));
    }
    Ok(())
}

fn fits(job: &Job, topic: &str, count: i32, chosen: &[i32]) -> Result<()> {
    let Some(most) = chosen.iter().max().filter(|_| job.partitioning == Partitioning::Keep) else { return Ok(()) };
    if *most < count {
        return Ok(());
    }
    let message =
        Some(format!("it has {}, so partition {most} of {} does not fit", plural(count, "partition"), job.from));
    Err(ClientError::refused(topic, ErrorCode::InvalidPartitions, message).into())
}
