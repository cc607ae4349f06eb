//! Runs the copy of one topic from start to end.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use super::copier::{Copier, Flow, Remarks};
use super::job::{CopyProgress, Job, Options, Report, Until};
use super::state::Resume;
use super::translate::Copied;
use crate::bounded::{Extents, Leaders, Omission, TRANSACTION_WAIT};
use crate::transfer::{Expiry, TransferError};
use logbus_client::shortfall::{Part, Shortfall};
use logbus_client::{At, Isolation, LocalBoxFuture};
use logbus_model::CollectRows as _;
use logbus_ops::Result;

/// Time between two looks at the end offsets of a source that has no new records.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time that a failed copy spends on saving its progress.
const LAST_CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of a copy, with the records that it could not read.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// The counts and positions.
    pub report: Report,
    /// The acknowledged records that open transactions kept from this run. With any, the copy is not complete.
    pub held_back: Vec<Omission>,
    /// Warnings and gaps.
    pub remarks: Remarks,
    /// The new offsets.
    pub copied: Copied,
    /// The number of records that a redrive has sent to each topic.
    pub redriven: BTreeMap<String, u64>,
    /// The copied records that each destination topic may delete at once.
    pub expiries: BTreeMap<String, Expiry>,
    /// Those of them that the source keeps, unless the user has allowed their loss.
    expiry_losses: Vec<String>,
}

/// Copies until the last stable offsets are reached or `stop` is set. All sent records are acknowledged and checkpointed
/// before it returns.
///
/// # Errors
/// Fails if a topic does not exist or has too few partitions, if a cluster or a registry fails, or if the saved progress
/// no longer applies. The next run resumes from the last checkpoint.
pub fn run_with<'f>(
    job: &'f Job,
    options: &'f Options,
    stop: &'f AtomicBool,
    on_progress: &'f mut dyn FnMut(CopyProgress),
) -> LocalBoxFuture<'f, Result<Outcome, TransferError>> {
    Box::pin(copy_all(job, options, stop, on_progress))
}

/// Is generic so that the future of [`run`] is `Send` if its callback is.
async fn copy_all(
    job: &Job,
    options: &Options,
    stop: &AtomicBool,
    mut on_progress: impl FnMut(CopyProgress),
) -> Result<Outcome, TransferError> {
    let started = Instant::now();
    let is_bounded = job.until == Until::End;
    let mut copier = Copier::new(job.clone(), options.clone());
    let extents = copier.open(if is_bounded { TRANSACTION_WAIT } else { Duration::ZERO }).await?;
    let mut ends = stable_ends(&extents);
    if is_bounded {
        copier.bound(&ends);
    }
    let flow = loop {
        let report = |progress: CopyProgress| {
            on_progress(CopyProgress { left: progress.left.filter(|_| is_bounded), ..progress })
        };
        let flow = match copier.copy_to(&ends, stop, report).await {
            Ok(flow) => flow,
            Err(error) => {
                // If the source has failed, the next run need not search for what was sent.
                if copier.is_flushed() || !error.is_retriable() {
                    let _ = tokio::time::timeout(LAST_CHECKPOINT_TIMEOUT, copier.finish()).await;
                }
                return Err(error);
            }
        };
        if is_bounded || flow != Flow::CaughtUp {
            break flow;
        }
        copier.flush().await?;
        copier.checkpoint_if_due().await?;
        tokio::time::sleep(POLL_INTERVAL).await;
        let partitions: Vec<At> = ends.keys().map(|index| (job.from.clone(), *index)).collect();
        let leaders = Leaders::All(&job.source);
        ends.extend(stable_ends(&Extents::take(leaders, &partitions, Isolation::ReadCommitted, Duration::ZERO).await?));
    };
    copier.finish().await?;
    if flow == Flow::CaughtUp && !job.keeps_rest {
        copier.confirm_source().await?;
    }
    let wants_all = is_bounded && flow != Flow::LimitReached;
    let held_back = Omission::held_back(extents.held_back().filter(|_| wants_all));
    Ok(Outcome { held_back, ..Outcome::of(&mut copier, flow, started) })
}

impl Outcome {
    /// Returns the result of a copier that has ended with `flow`.
    pub fn of(copier: &mut Copier, flow: Flow, started: Instant) -> Outcome {
        let report = Report {
            from: copier.job().from.clone(),
            counts: copier.counts(),
            resumed: copier.is_resumed(),
            interrupted: flow == Flow::Stopped,
            out_of_room: flow == Flow::CheckpointFull,
            next: copier.resume_offsets(),
            took_ms: u64::try_from(started.elapsed().as_millis()).unwrap_or(u64::MAX),
        };
        let remarks = copier.take_remarks();
        let redriven = copier.redriven().clone();
        let expiries = copier.expiries.clone();
        let expiry_losses = copier.expiry_losses();
        Outcome { report, held_back: Vec::new(), remarks, copied: copier.copied(), redriven, expiries, expiry_losses }
    }

    /// Returns the number of copied records that are older than the retention of their destination.
    pub fn expired(&self) -> u64 {
        self.expiries.values().map(Expiry::records).sum()
    }

    /// Returns what the copy lacks.
    pub fn shortfalls(&self) -> Vec<Shortfall> {
        let hint = match self.copied.job.keeps_rest {
            true => "later runs continue from here; with a new --group, a redrive starts at the first record",
            false => "later runs continue from here; --verify compares the two",
        };
        let gap = |fact: &String| Shortfall::new(Part::Records, fact, hint).in_topic(&self.report.from);
        let next = match self.copied.job.resume {
            Resume::No if !self.copied.job.dry_run => "without --state or --group, another run starts over",
            _ => "run the command again when it has ended",
        };
        let held = |held: &Omission| Shortfall { hint: format!("{}; {next}", held.hint()), ..held.shortfall() };
        let hint = "raise the destination's retention.ms before the broker deletes them";
        let expired =
            self.expiry_losses.iter().map(|fact| Shortfall::new(Part::Records, fact, hint).in_topic(&self.report.from));
        self.remarks.gaps.iter().map(gap).chain(self.held_back.iter().map(held)).chain(expired).collect()
    }
}

fn stable_ends(extents: &Extents) -> BTreeMap<i32, i64> {
    extents.known().map(|(at, extent)| (at.1, extent.end)).to_map()
}
