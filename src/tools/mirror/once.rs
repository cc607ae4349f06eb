//! Copies topics up to their current ends, one after another. With groups, this is the last copy before a cutover.
//! After a failover, it is the recovery of the records that the standby had not copied.

pub(crate) mod left_behind;

use std::sync::atomic::AtomicBool;

use logbus_client::shortfall::{Part, Shortfall, facts};
use logbus_client::{LocalBoxFuture, glob_matches};
use logbus_model::{CollectRows as _, TimestampMs, Warning, format, plural};
use logbus_transfer::copy::{self, CopyProgress, Job, Notice, Options, Outcome, TopicPair, Translation, Until};
use logbus_transfer::transfer::TransferError;
use logbus_transfer::transfer::preflight::has_policy;

use crate::plan::was_written_to;
use crate::standby::SyncedOffsets;
use crate::{Plan, Preflight, Result, fence, notes, purged};

/// The result of a copy of many topics.
#[derive(Default)]
pub struct Finished {
    /// The topics that did not fail.
    pub outcomes: Vec<Outcome>,
    /// The others, with their errors.
    pub failures: Vec<(String, TransferError)>,
    /// The translated offsets, if the copy got that far.
    pub translation: Option<Translation>,
    /// What the destination lacks, apart from what the outcomes of the topics say.
    pub left_behind: Vec<Shortfall>,
    /// Whether a standby was refused while it ran, so that repeating its command does not help.
    pub is_refused: bool,
}

impl Finished {
    /// Returns everything that the destination lacks, apart from the topics that have failed.
    pub fn shortfalls(&self) -> Vec<Shortfall> {
        let untranslated = self.translation.iter().flat_map(|translation| translation.shortfalls.clone());
        let of_topics = self.outcomes.iter().filter(|_| !self.is_refused).flat_map(Outcome::shortfalls);
        of_topics.chain(self.left_behind.clone()).chain(untranslated).collect()
    }
}

/// Runs a plan until the end offsets are reached or `stop` is set. A topic that fails does not keep the others from
/// being copied.
///
/// # Errors
/// Fails if a cluster stops responding after the records were copied.
pub fn copy_once<'f>(
    plan: &'f Plan,
    preflight: &'f Preflight,
    stop: &'f AtomicBool,
    on_progress: &'f mut dyn FnMut(CopyProgress),
) -> LocalBoxFuture<'f, Result<Finished>> {
    Box::pin(async move {
        let is_dry_run = plan.template.dry_run;
        let previews_conflicts =
            is_dry_run && !preflight.failed_subjects.is_empty() && preflight.failed_over.is_empty();
        let started_ms = TimestampMs::now().0;
        let mut finished = Finished { left_behind: preflight.shortfalls(), ..Finished::default() };
        for pair in preflight.pairs.iter().filter(|pair| !(is_dry_run && preflight.created.contains(&pair.to))) {
            // A fail back leaves empty topics. As for new ones, the preview then only names the subjects that conflict.
            if previews_conflicts && !was_written_to(&plan.template.destination, pair).await? {
                continue;
            }
            let mut job = plan.job(&pair.from, &pair.to);
            if is_dry_run && preflight.grown.iter().any(|(name, _)| *name == pair.to) {
                // The preview has not added the partitions. It sends nothing, so those that exist will do.
                job.partitioning = copy::Partitioning::ByKey;
            }
            let mut options = plan.options.clone();
            options.has_failed_over = preflight.failed_over.contains(&pair.to);
            options.is_purged = purged::is_purged(pair);
            let result = match stale_values(plan, pair, &options, stop).await {
                Ok(Some(shortfall)) => {
                    finished.left_behind.push(shortfall);
                    continue;
                }
                Ok(None) => copy::run_with(&job, &options, stop, &mut *on_progress).await,
                Err(error) => Err(error),
            };
            match result {
                Ok(outcome) if outcome.report.interrupted => {
                    finished.outcomes.push(outcome);
                    return Ok(finished);
                }
                Ok(outcome) => finished.outcomes.push(outcome),
                Err(error) => {
                    // Every other topic would wait for its timeout too.
                    let is_outage = error.is_retriable() && plan.cluster_ids().await.is_err();
                    finished.failures.push((pair.from.clone(), error));
                    if is_outage {
                        return Ok(finished);
                    }
                }
            }
        }
        if !preflight.failed_over.is_empty() {
            let lost = lost_since_copied(plan, preflight, &finished.outcomes).await?;
            finished.left_behind.extend(lost);
            if !is_dry_run {
                note_recovery(plan, preflight, &finished).await?;
            }
        }
        let is_whole =
            finished.failures.is_empty() && finished.outcomes.iter().all(|outcome| outcome.held_back.is_empty());
        if let Some(groups) = plan.groups.as_ref().filter(|_| is_whole && !is_dry_run) {
            let copies: Vec<_> = finished.outcomes.iter().map(|outcome| outcome.copied.clone()).collect();
            let names = Vec::from_iter(preflight.pairs.iter().map(|pair| (pair.from.clone(), pair.to.clone())));
            fence::check(&plan.template.destination, &names, preflight.is_same_cluster).await?;
            SyncedOffsets::forget(plan)?;
            let mut translation = copy::translate_copied(&copies, groups).await?;
            for (pair, copied) in preflight.pairs.iter().zip(&copies) {
                translation.warnings.extend(purged::follow(plan, pair, copied).await);
            }
            let reasons = left_behind::find(plan, &preflight.pairs, &copies, &translation).await?;
            finished.left_behind.extend(reasons);
            finished.translation = Some(translation);
            if let (Err(error), Some(translation)) =
                (update_notes(plan, preflight, &finished, started_ms).await, &mut finished.translation)
            {
                let text = format!("`logbus failover` will not know of this run: {error}");
                translation.warnings.push(Warning::convenience(text));
            }
        }
        Ok(finished)
    })
}

/// Returns a shortfall if the copy would append old records to a compacted topic that is in use, and `--overwrite` does not name it.
async fn stale_values(
    plan: &Plan,
    pair: &TopicPair,
    options: &Options,
    stop: &AtomicBool,
) -> Result<Option<Shortfall>> {
    let may_be_compacted = pair.destination_configs.is_empty() || has_policy(&pair.destination_configs, "compact");
    if !options.has_failed_over || !may_be_compacted || plan.overwritten.iter().any(|glob| glob_matches(glob, &pair.to))
    {
        return Ok(None);
    }
    let job = Job { dry_run: true, until: Until::End, ..plan.job(&pair.from, &pair.to) };
    let mut options = options.clone();
    (options.schemas, options.on_notice) = (None, None);
    let missing = copy::run_with(&job, &options, stop, &mut |_| {}).await?.report.counts.copied;
    let kind = if pair.destination_configs.is_empty() { "may be" } else { "is" };
    let records = plural(format::grouped(missing), "record");
    let fact = format!("{} {kind} compacted, so the {records} that it lacks could replace newer values", pair.to);
    let hint = "`failback` checks whether each key has a newer record; otherwise, copy such a topic to another name and compare \
                the keys; `logbus recover --overwrite TOPIC` appends its records all the same";
    Ok((missing > 0).then(|| Shortfall::new(Part::Records, fact, hint).in_topic(&pair.to)))
}

/// Returns the shortfalls for copied records that only the source still has, or soon will. No recovery can put them back.
async fn lost_since_copied(plan: &Plan, preflight: &Preflight, outcomes: &[Outcome]) -> Result<Vec<Shortfall>> {
    let copies = Vec::from_iter(outcomes.iter().map(|outcome| outcome.copied.clone()));
    let destination = left_behind::destination_extents(plan, &copies).await?;
    let mut found = Vec::new();
    for copied in &copies {
        let Some(pair) = preflight.pairs.iter().find(|pair| pair.from == copied.job.from) else { continue };
        let hint = "the source still has those records: copy such a topic to another name before a fail back";
        let facts = left_behind::losses(pair, copied, &destination).await?;
        found.extend(facts.into_iter().map(|fact| Shortfall::new(Part::Records, fact, hint).in_topic(&pair.to)));
    }
    Ok(found)
}

/// Returns the sum of the source offsets up to which the destination has all records of a topic.
fn source_offsets(plan: &Plan, pairs: &[TopicPair], finished: &Finished, to: &str) -> Option<i64> {
    let from = &pairs.iter().find(|pair| pair.to == to)?.from;
    let outcome = finished.outcomes.iter().find(|outcome| outcome.report.from == *from)?;
    let lacks_records = |each: &Shortfall| each.part == Part::Records && each.affects(&|topic| topic == to);
    (outcome.copied.is_whole && plan.selection().is_none() && !finished.left_behind.iter().any(lacks_records))
        .then(|| outcome.report.next.values().sum())
}

/// Notes how far each topic was recovered, and fences the topics that the standby never saw.
async fn note_recovery(plan: &Plan, preflight: &Preflight, finished: &Finished) -> Result<()> {
    let destination = &plan.template.destination;
    let mut notes = notes::read_if_allowed(destination).await?;
    let names = Vec::from_iter(preflight.pairs.iter().map(|pair| (pair.from.clone(), pair.to.clone())));
    // A topic that the standby never saw has no note yet.
    let origins = crate::origins::Origins::read(plan, &names).await?.into_notes(|_| notes::Note::default());
    let recovered = origins.into_iter().filter_map(|(to, new)| {
        let source_offsets = source_offsets(plan, &preflight.pairs, finished, &to);
        let earlier = match notes.remove(&to) {
            Some(note) if note.failed_over_ms.is_some() && preflight.failed_over.contains(&to) => note,
            Some(_) => return None,
            None => notes::Note::default(),
        };
        let failed_over_ms = earlier.failed_over_ms.or(Some(TimestampMs::now().0));
        Some((to, notes::Note { origins: new.origins, source_offsets, failed_over_ms, ..earlier }))
    });
    let recovered = recovered.to_map();
    // A cluster that refuses the topic of the fences still has the notes.
    if let Err(error) = fence::write(destination, &recovered).await
        && notes::write(destination, &recovered).await.is_err()
        && let Some(on_notice) = plan.options.on_notice
    {
        // A fail back then compares all records.
        on_notice(Notice::Warning(Warning::convenience(format!(
            "`logbus failback` will not know of this run: {error}"
        ))));
    }
    Ok(())
}

/// Replaces what an earlier standby has noted about these topics with the result of this run.
async fn update_notes(plan: &Plan, preflight: &Preflight, finished: &Finished, started_ms: i64) -> Result<()> {
    let groups = finished.translation.iter().flat_map(|translation| &translation.groups);
    let skipped =
        groups.filter_map(|each| Some(format!("group {} is not synced: {}", each.group, each.reason.as_ref()?)));
    let without_new_gap = finished.outcomes.iter().filter(|outcome| outcome.remarks.gaps.is_empty());
    let earlier_gaps = without_new_gap.filter_map(|outcome| plan.earlier_gap(&outcome.copied));
    let problems = plan.selection().into_iter().chain(facts(&finished.shortfalls())).chain(earlier_gaps);
    let problems = notes::shortened(problems.chain(skipped));
    let mut notes = notes::read_if_allowed(&plan.template.destination).await?;
    notes.retain(|topic, _| preflight.pairs.iter().any(|pair| pair.to == *topic));
    for (topic, note) in &mut notes {
        (note.complete_until_ms, note.groups_synced_ms) = (Some(started_ms), Some(started_ms));
        (note.lag_records, note.problems) = (finished.left_behind.is_empty().then_some(0), problems.clone());
        note.source_offsets = source_offsets(plan, &preflight.pairs, finished, topic);
    }
    if notes.is_empty() { Ok(()) } else { notes::write(&plan.template.destination, &notes).await }
}
