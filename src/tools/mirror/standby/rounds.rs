//! The task of one topic. It waits out outages, and opens its copier again after any other error.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::sync::SemaphorePermit;
use tokio::time::{sleep, sleep_until, timeout};

use super::polls::{after_silence, publish_lag};
use super::{Health, Notice, Standby};
use crate::{Result, with_hint};
use logbus_model::{CollectRows, Warning};
use logbus_transfer::copy::{Copier, Flow, Job, Outcome};
use logbus_transfer::transfer::TransferError;

/// Time after which a topic gives way to the others, and publishes its progress.
const ROUND: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Time that a round, and then the last checkpoint, get when the standby stops.
const GRACE: Duration = Duration::from_secs(5);

struct Task<'a> {
    standby: &'a Standby,
    name: String,
    copier: Copier,
    is_open: bool,
    /// Held during a round, and for as long as its records are in memory.
    permit: Option<SemaphorePermit<'a>>,
    gaps: Vec<String>,
}

pub(super) async fn run(standby: &Standby, job: Job, is_purged: bool) -> Result<Outcome> {
    let name = job.from.clone();
    let started = Instant::now();
    let mut options = standby.plan.options.clone();
    options.had_standby = standby.had_standby.contains(&name);
    options.is_purged = is_purged;
    let copier = Copier::new(job, options);
    let mut task = Task { standby, name, copier, is_open: false, permit: None, gaps: Vec::new() };
    // The last error that was no outage, until a round has succeeded.
    let mut failure: Option<TransferError> = None;
    let flow = loop {
        let result = tokio::select! {
            result = task.round() => result,
            () = async { standby.stopped().await; sleep(GRACE).await } => break Flow::Stopped,
        };
        task.publish();
        let pause = match result {
            Ok(flow @ (Flow::Stopped | Flow::LimitReached | Flow::CheckpointFull)) => break flow,
            Ok(flow) => {
                if let Some(error) = failure.take() {
                    let text = format!("the copy of {} continues after an error: {error}", task.name);
                    standby.notify(Notice::Warning(Warning::retry(text)));
                }
                task.set_health(Health::Running);
                if flow == Flow::Paused { Some(Duration::ZERO) } else { None }
            }
            Err(error) if error.is_retriable() => {
                task.set_health(Health::Waiting(error.to_string()));
                standby.topic(&task.name, |topic| topic.must_revalidate = true);
                Some(if task.is_deleted() { standby.interval } else { RETRY_INTERVAL })
            }
            Err(error) => {
                // Opening it again may repair the copy, and otherwise gives the most precise error.
                let may_recover = task.close().await && failure.is_none();
                if !may_recover {
                    task.fail(&error);
                }
                failure = Some(error);
                Some(if may_recover { Duration::ZERO } else { standby.interval })
            }
        };
        if task.copier.is_flushed() || !task.is_open {
            task.permit = None;
        }
        let wake = standby.topic(&task.name, |topic| Rc::clone(&topic.wake));
        tokio::select! {
            biased;
            () = standby.stopped() => break Flow::Stopped,
            () = sleep_until(pause.map_or_else(|| task.copier.checkpoint_due(), |pause| Instant::now() + pause).into()) => {}
            () = wake.notified(), if pause.is_none() => {}
        }
    };
    let is_deleted = task.is_deleted();
    task.copier.note_complete_at(standby.topic(&task.name, |topic| topic.lag.complete_until_ms));
    // Finishing sends the records that are still in memory.
    if task.is_open && (task.copier.is_flushed() || !standby.is_refused()) {
        match timeout(GRACE, task.copier.finish()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) if !error.is_retriable() || flow != Flow::Stopped => failure = Some(error),
            // The last checkpoint remains valid, and the next run finds the records behind it.
            _ => {}
        }
    }
    if task.is_open && !task.copier.is_flushed() && !is_deleted {
        task.gaps.push(format!("the destination has not acknowledged the last records of {}", task.name));
    }

    task.set_health(Health::Done);
    let mut outcome = Outcome::of(&mut task.copier, flow, started);
    outcome.remarks.gaps.extend(task.gaps);
    failure.filter(|_| !is_deleted).map_or(Ok(outcome), Err)
}

impl Task<'_> {
    async fn round(&mut self) -> Result<Flow> {
        let standby = self.standby;
        if self.permit.is_none() {
            self.permit = standby.rounds.acquire().await.ok();
        }
        if *standby.stopping.borrow() || !standby.may_write().await? {
            return Ok(Flow::Stopped);
        }
        let must_revalidate = standby.topic(&self.name, |topic| std::mem::take(&mut topic.must_revalidate));
        if !self.is_open {
            let extents = self.copier.open(Duration::ZERO).await?;
            self.is_open = true;
            standby.topic(&self.name, |topic| {
                topic.ends = extents.known().map(|(at, extent)| (at.1, extent.end)).to_map()
            });
            self.copier.checkpoint().await?;
        } else if must_revalidate {
            self.copier.revalidate().await?;
        }
        let ends = standby.topic(&self.name, |topic| {
            for (index, position) in self.copier.positions() {
                topic.ends.entry(index).or_insert(position);
            }
            self.copier.note_complete_at(topic.lag.complete_until_ms);
            topic.ends.clone()
        });
        // During an outage of the destination, nothing more is read.
        self.copier.flush().await?;
        self.copier.pause_at(Instant::now() + ROUND);
        let stalled = Health::Waiting("a broker or a Schema Registry is slow to respond".to_owned());
        let on_silence = || standby.report(&self.name, |status| status.health = stalled);
        let flow = after_silence(self.copier.copy_to(&ends, &standby.stop, |_| {}), on_silence).await?;
        self.copier.flush().await?;
        self.copier.checkpoint_if_due().await?;
        Ok(flow)
    }

    fn publish(&mut self) {
        let standby = self.standby;
        let remarks = self.copier.take_remarks();
        remarks.all_warnings().for_each(|warning| standby.notify(Notice::Warning(warning)));
        remarks.gaps.iter().for_each(|gap| standby.notify(Notice::Shortfall(gap.clone())));
        standby.report(&self.name, |status| status.gaps.extend_from_slice(&remarks.gaps));
        self.gaps.extend(remarks.gaps);
        if self.is_open && self.copier.is_flushed() {
            let copied = self.copier.copied();
            standby.report(&self.name, |status| {
                status.counts = self.copier.counts();
                if status.gaps.is_empty() {
                    status.gaps.extend(standby.plan.earlier_gap(&copied));
                }
            });
            standby.topic(&self.name, |topic| {
                (topic.copied, topic.lag.timestamps) = (Some(copied), self.copier.timestamps());
                publish_lag(standby, &self.name, topic);
            });
        }
    }

    /// Gives up the copier's state, and returns whether it was open.
    async fn close(&mut self) -> bool {
        if self.is_open {
            // If this fails too, the last checkpoint remains valid.
            let _ = timeout(GRACE, self.copier.finish()).await;
        }
        self.standby.topic(&self.name, |topic| {
            (topic.copied, topic.searched, topic.ends) = Default::default();
            publish_lag(self.standby, &self.name, topic);
        });
        std::mem::take(&mut self.is_open)
    }

    fn is_deleted(&self) -> bool {
        self.standby.status.lock().topics.get(&self.name).is_some_and(|topic| topic.is_deleted)
    }

    fn set_health(&self, health: Health) {
        self.standby.report(&self.name, |status| status.health = health);
    }

    /// Reports a failure, unless it is the same as before.
    fn fail(&self, error: &TransferError) {
        let (health, mut status) = (Health::Failed(error.to_string()), self.standby.status.lock());
        let has_others = status.topics.len() > 1;
        let Some(topic) = status.topics.get_mut(&self.name).filter(|topic| topic.health != health) else { return };
        topic.health = health;
        // The failure of the only topic ends the standby, which then reports it.
        if has_others {
            status.notices.push(Notice::Shortfall(format!("{} is not being copied: {}", self.name, with_hint(error))));
        }
    }
}
