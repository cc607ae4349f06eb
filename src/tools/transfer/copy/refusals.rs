//! Finds the reasons to refuse a copy before it changes anything: it would duplicate records, lose them to retention, or
//! leave their schemas behind. The copier applies the same rules to what it finds only on the way.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use super::copier::Copier;
use super::job::{Job, Options};
use super::route::{Partitioning, Route};
use super::state::Resume;
use super::topics::{TopicPair, partitions_of};
use crate::bounded::{Extents, Leaders};
use crate::fetch::{Fetcher, batch_error};
use crate::transfer::preflight::SourceConfigs;
use crate::transfer::{Expiry, TransferError, looks_framed};
use logbus_client::{At, Cluster, Isolation};
use logbus_model::{CollectRows as _, TimestampMs};
use logbus_ops::{OpsError, Result};

/// The number of offsets at the start of each partition that are checked for schema IDs.
const SAMPLE_OFFSETS: i64 = 100;

async fn extents(cluster: &Cluster, partitions: &[At], isolation: Isolation) -> Result<Extents> {
    Ok(Extents::take(Leaders::All(cluster), partitions, isolation, Duration::ZERO).await?)
}

/// Checks a copy without progress, whose destination has this many partitions. Returns the gap if the destination has
/// records and the user has accepted gaps.
///
/// # Errors
/// Fails if the destination has records, unless the user has allowed that.
pub async fn check_first_run(job: &Job, options: &Options, partitions: usize) -> Result<Option<String>> {
    let Route::Topic(to) = &job.route else { return Ok(None) };
    if options.appends {
        return Ok(None);
    }

    let chosen = job.partitions.as_ref().filter(|_| job.partitioning == Partitioning::Keep);
    let written = partitions_of(to, partitions).filter(|at| chosen.is_none_or(|chosen| chosen.contains(&at.1)));
    let extents = extents(&job.destination, &Vec::from_iter(written), Isolation::ReadUncommitted).await?;
    if extents.known().all(|(_, extent)| extent.readable().is_empty()) {
        return Ok(None);
    }

    let from = &job.from;
    let fact =
        format!("{to} already has records, and there is no saved progress, so a copy of {from} could repeat them");
    let resume = match job.resume {
        Resume::No => "only a copy that was started with --state or --group can resume",
        _ => "to resume an earlier copy, pass its --state or --group",
    };
    match options.accepts_gaps {
        true => Ok(Some(fact)),
        false => Err(OpsError::blocked(fact, format!("add --append to add the records all the same; {resume}"))),
    }
}

/// Describes the records that the job has yet to copy, if the destination would delete them at once although the source
/// keeps them. It reads only records that are that old.
///
/// # Errors
/// Fails if a cluster does not respond.
pub async fn find_expiry_loss(job: &Job, options: &Options, pair: &TopicPair) -> Result<Option<String>, TransferError> {
    let source = pair.configs.as_ref().map(SourceConfigs::effective).unwrap_or_default();
    let expiry = Expiry::new(&pair.destination_configs, TimestampMs::now().0).with_source(&source);
    let Some(safe_since_ms) = expiry.safe_since_ms() else { return Ok(None) };
    let first_safe = pair.offsets_from(job, safe_since_ms).await?;

    // It sends nothing, so any partitions will do.
    let job = Job { dry_run: true, partitioning: Partitioning::ByKey, ..job.clone() };
    let options = Options { schemas: None, strands_schemas: false, on_notice: None, ..options.clone() };
    let mut copier = Copier::new(job, options);
    let rehearsal = async {
        let extents = copier.open(Duration::ZERO).await?;
        let end = |index: i32, stable: i64| first_safe.get(&index).map_or(stable, |safe| stable.min(*safe));
        let ends: BTreeMap<i32, i64> = extents.known().map(|(at, extent)| (at.1, end(at.1, extent.end))).to_map();
        copier.copy_to(&ends, &AtomicBool::new(false), |_| {}).await
    };
    match rehearsal.await {
        Err(error) if error.is_retriable() => Err(error),
        // The copy itself reports any other error, and lets the other topics go on.
        _ => Ok(copier.expiries.get(&pair.to).and_then(|expiry| expiry.loss(&pair.to))),
    }
}

/// Returns the error for a topic whose first records have schema IDs that would stay behind.
pub async fn find_stranded_schemas(job: &Job, pair: &TopicPair) -> Option<OpsError> {
    let is_chosen = |at: &At| job.partitions.as_ref().is_none_or(|chosen| chosen.contains(&at.1));
    let partitions = Vec::from_iter(partitions_of(&pair.from, pair.partitions).filter(is_chosen));

    let sample = async {
        let extents = extents(&job.source, &partitions, Isolation::ReadCommitted).await?;
        let first = extents
            .known()
            .map(|(at, extent)| (at.clone(), extent.start..extent.end.min(extent.start + SAMPLE_OFFSETS)));
        let mut fetcher = Fetcher::new(&job.source, first.filter(|(_, offsets)| !offsets.is_empty()).collect());
        let mut scratch = Vec::new();
        while let Some(chunks) = fetcher.next().await? {
            for chunk in &chunks {
                for batch in &chunk.batches {
                    let invalid = |source| batch_error(&chunk.at, batch.header.base_offset.0, source);
                    let mut records =
                        batch.records(&mut scratch).map_err(invalid)?.flatten().take(SAMPLE_OFFSETS as usize);
                    if records.any(|record| looks_framed(&record) && job.filter.matches(&record)) {
                        return Ok(true);
                    }
                }
            }
        }
        Ok::<_, OpsError>(false)
    };
    // The copy itself reports a topic that cannot be read, and lets the other topics go on.
    matches!(sample.await, Ok(true)).then(|| stranded_schemas(&pair.from))
}

/// Returns the error for records whose schema IDs both registries may have given out.
pub(super) fn stranded_schemas(topic: &str) -> OpsError {
    OpsError::blocked(
        format!("the records of {topic} have schema IDs, which may mean other schemas in the destination"),
        "pass --schema-registry and --to-schema-registry, or --no-schemas if both clusters use one registry",
    )
}
