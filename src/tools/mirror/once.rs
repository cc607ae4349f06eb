//! Copies topics up to their current ends, one after another. With groups, this is the last copy before a cutover.

mod left_behind;

use std::sync::atomic::AtomicBool;

use logbus_client::LocalBoxFuture;
use logbus_model::TimestampMs;
use logbus_transfer::copy::{self, CopyProgress, Outcome, Translation};
use logbus_transfer::transfer::TransferError;
use logbus_transfer::transfer::preflight::has_policy;

use crate::standby::SyncedOffsets;
use crate::{Plan, Preflight, Result, blocked, failover, notes};

/// The result of a copy of many topics.
#[derive(Default)]
pub struct Finished {
    /// The topics that did not fail.
    pub outcomes: Vec<Outcome>,
    /// The others, with their errors.
    pub failures: Vec<(String, TransferError)>,
    /// The translated offsets, if the copy got that far.
    pub translation: Option<Translation>,
    /// The reasons why a cutover would lose records, although every topic was copied.
    pub left_behind: Vec<String>,
    /// Whether a standby was refused while it ran, so that repeating its command does not help.
    pub is_refused: bool,
}

/// Runs a plan until the end offsets are reached or `stop` is set. A topic that fails does not keep the others from
/// being copied.
///
/// # Errors
/// Fails if a cluster stops responding after the records were copied.
pub async fn copy_once(
    plan: &Plan,
    preflight: &Preflight,
    stop: &AtomicBool,
    on_progress: &mut dyn FnMut(CopyProgress),
) -> Result<Finished> {
    copy_once_boxed(plan, preflight, stop, on_progress).await
}

fn copy_once_boxed<'f>(
    plan: &'f Plan,
    preflight: &'f Preflight,
    stop: &'f AtomicBool,
    on_progress: &'f mut dyn FnMut(CopyProgress),
) -> LocalBoxFuture<'f, Result<Finished>> {
    Box::pin(async move {
        let (mut finished, is_dry_run) = (Finished::default(), plan.template.dry_run);
        let started_ms = TimestampMs::now().0;
        let is_unprepared =
            |to: &String| preflight.created.contains(to) || preflight.grown.iter().any(|(name, _)| name == to);
        for pair in preflight.pairs.iter().filter(|pair| !(is_dry_run && is_unprepared(&pair.to))) {
            let mut options = plan.options.clone();
            options.has_failed_over = preflight.failed_over.contains(&pair.to);
            if options.has_failed_over && !options.accepts_gaps && has_policy(&pair.destination_configs, "compact") {
                let message = format!(
                    "{} is compacted and has failed over, so old records would replace its newer values",
                    pair.to
                );
                let hint = "copy it to another name; --accept-gaps appends the records all the same";
                finished.failures.push((pair.from.clone(), blocked(message, hint)));
                continue;
            }
            match copy::run_with(&plan.job(&pair.from, &pair.to), &options, stop, &mut *on_progress).await {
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
                        break;
                    }
                }
            }
        }
        let is_whole =
            finished.failures.is_empty() && finished.outcomes.iter().all(|outcome| outcome.held_back.is_empty());
        if let Some(groups) = plan.groups.as_ref().filter(|_| is_whole && !is_dry_run) {
            let copies: Vec<_> = finished.outcomes.iter().map(|outcome| outcome.copied.clone()).collect();
            let names = Vec::from_iter(preflight.pairs.iter().map(|pair| (pair.from.clone(), pair.to.clone())));
            failover::check_not_fenced(plan, &names).await?;
            SyncedOffsets::forget(plan)?;
            let mut translation = copy::translate_copied(&copies, groups).await?;
            finished.left_behind = left_behind::find(plan, &preflight.pairs, &copies, &translation).await?;
            finished.left_behind.extend_from_slice(&preflight.losses);
            let failure = update_notes(plan, preflight, &finished, &translation, started_ms).await.err();
            translation
                .warnings
                .extend(failure.map(|error| format!("`logbus failover` will not know of this run: {error}")));
            finished.translation = Some(translation);
        }
        Ok(finished)
    })
}

/// Replaces what an earlier standby has noted about these topics with the result of this run.
async fn update_notes(
    plan: &Plan,
    preflight: &Preflight,
    finished: &Finished,
    translation: &Translation,
    started_ms: i64,
) -> Result<()> {
    let gaps = finished.outcomes.iter().flat_map(|outcome| &outcome.remarks.gaps);
    let failures = gaps.chain(&preflight.hidden).chain(preflight.failed_subjects.values());
    let failures = failures.chain(&finished.left_behind).chain(&translation.failures).cloned();
    let skipped = translation
        .groups
        .iter()
        .filter_map(|each| Some(format!("group {} is not synced: {}", each.group, each.reason.as_ref()?)));
    let problems = notes::shortened(plan.selection().into_iter().chain(failures).chain(skipped));
    let mut notes = notes::read_if_allowed(&plan.template.destination).await?;
    notes.retain(|topic, _| preflight.pairs.iter().any(|pair| pair.to == *topic));
    for note in notes.values_mut() {
        (note.complete_until_ms, note.groups_synced_ms) = (Some(started_ms), Some(started_ms));
        (note.lag_records, note.problems) = (finished.left_behind.is_empty().then_some(0), problems.clone());
    }
    if notes.is_empty() { Ok(()) } else { notes::write(&plan.template.destination, &notes).await }
}
