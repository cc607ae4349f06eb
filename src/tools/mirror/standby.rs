//! Keeps topics and group offsets up to date in another cluster, so that a failover needs nothing from the source.
//!
//! Each topic has a task that copies in short `rounds`, of which only a few run at once. That bounds the memory, and an
//! idle topic costs nothing. Loops drive them: one `polls` the end offsets, two follow the `topics` and the `subjects`,
//! one translates the `offsets`, and one looks for `losses`. All of them publish their `status`, and check the fence of a
//! failover before they write.

mod lag;
mod losses;
mod offsets;
mod polls;
mod rounds;
mod status;
mod subjects;
mod synced;
mod topics;

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::LocalSet;

pub use self::status::{GroupCounts, Health, Status, TopicStatus};
pub(crate) use self::synced::SyncedOffsets;
use crate::{Finished, Plan, Preflight, Result, failover, fence};
use logbus_client::LocalBoxFuture;
use logbus_client::shortfall::facts;
use logbus_model::SortRows;
use logbus_ops::OpsError;
use logbus_tasks::JoinSet;
use logbus_transfer::copy::{Copied, Notice, Outcome, TopicPair};
use logbus_transfer::transfer::TransferError;

/// Maximum number of topics whose records are in memory at once.
const MAX_ROUNDS: usize = 6;
/// Time without an acknowledgement after which a topic reports that it waits.
const PATIENCE: Duration = Duration::from_secs(3);
/// The least time between two runs of an expensive sync, as a multiple of the last one's.
const PAUSE_FACTOR: u32 = 10;
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// The state that the loops share with the task of a topic.
#[derive(Default)]
struct Topic {
    /// The name in the destination.
    to: String,
    /// The last stable offsets of the source.
    ends: BTreeMap<i32, i64>,
    /// What the destination has acknowledged, while the copier is open.
    copied: Option<Copied>,
    /// New offsets that were found by searching for their records, by partition and source offset.
    searched: BTreeMap<i32, BTreeMap<i64, i64>>,
    /// Whether one of the two topics may have changed.
    must_revalidate: bool,
    /// For each partition behind an open transaction: its offset, and since when, until that has been reported.
    held_since: HashMap<i32, (i64, Option<i64>)>,
    lag: lag::Lag,
    wake: Rc<Notify>,
}

struct Standby {
    plan: Plan,
    is_same_cluster: bool,
    /// See [`Preflight::had_standby`].
    had_standby: Vec<String>,
    /// Time between two syncs of topics, configs and offsets.
    interval: Duration,
    /// The topics by their name in the source.
    topics: RefCell<BTreeMap<String, Topic>>,
    tasks: RefCell<JoinSet<(String, Result<Outcome>)>>,
    rounds: Semaphore,
    /// The reason why no topic may be copied any more.
    refusal: RefCell<Option<TransferError>>,
    /// The time at which the destination was last known to have no fence.
    lease: tokio::sync::Mutex<Option<Instant>>,
    status: Arc<Mutex<Status>>,
    stop: Arc<AtomicBool>,
    /// Follows `stop`, so that idle tasks need not poll it.
    stopping: watch::Sender<bool>,
}

impl Standby {
    fn start(self: &Rc<Standby>, pair: &TopicPair) {
        self.topics.borrow_mut().insert(pair.from.clone(), Topic { to: pair.to.clone(), ..Topic::default() });
        self.status.lock().topics.insert(pair.from.clone(), TopicStatus::default());
        let standby = Rc::clone(self);
        let job = self.plan.job(&pair.from, &pair.to);
        let is_purged = crate::purged::is_purged(pair);
        self.tasks
            .borrow_mut()
            .spawn_local(async move { (job.from.clone(), rounds::run(&standby, job, is_purged).await) });
    }

    /// Returns whether it may write to the destination. Once it may not, it ends.
    async fn may_write(&self) -> Result<bool> {
        let mut lease = self.lease.lock().await;
        if !self.is_refused() && lease.is_none_or(|since| since.elapsed() >= failover::LEASE) {
            let pairs =
                Vec::from_iter(self.topics.borrow().iter().map(|(from, topic)| (from.clone(), topic.to.clone())));
            let started = Instant::now();
            match fence::check(&self.plan.template.destination, &pairs, self.is_same_cluster).await {
                Ok(()) => *lease = Some(started),
                Err(fenced @ TransferError::Ops(OpsError::Blocked { .. })) => *self.refusal.borrow_mut() = Some(fenced),
                Err(error) => return Err(error),
            }
        }
        Ok(!self.is_refused())
    }

    /// Notices a fence also while the other loops wait for the source.
    async fn watch_fence(&self) -> Infallible {
        loop {
            tokio::time::sleep(failover::LEASE).await;
            // The loops that write report an outage of the destination.
            let _ = self.may_write().await;
        }
    }

    fn is_refused(&self) -> bool {
        self.refusal.borrow().is_some()
    }

    fn topic<T>(&self, name: &str, visit: impl FnOnce(&mut Topic) -> T) -> T {
        visit(self.topics.borrow_mut().entry(name.to_owned()).or_default())
    }

    fn report(&self, name: &str, change: impl FnOnce(&mut TopicStatus)) {
        if let Some(topic) = self.status.lock().topics.get_mut(name) {
            change(topic);
        }
    }

    fn notify(&self, notice: Notice) {
        self.status.lock().notices.push(notice);
    }

    async fn stopped(&self) {
        // The sender outlives the receiver.
        let _ = self.stopping.subscribe().wait_for(|is_stopping| *is_stopping).await;
    }

    /// Returns once the stop flag is set, or no topic is left that could make progress.
    async fn ended(&self) {
        let has_ended = |topic: &TopicStatus| matches!(topic.health, Health::Failed(_) | Health::Done);
        while !self.stop.load(Ordering::Acquire)
            && !self.is_refused()
            && !self.status.lock().topics.values().all(has_ended)
        {
            tokio::time::sleep(STOP_CHECK_INTERVAL).await;
        }
    }
}

/// Runs a plan until `stop` is set, or every topic has failed or reached its limit. It waits out outages.
pub fn follow(
    mut plan: Plan,
    preflight: &Preflight,
    interval: Duration,
    status: Arc<Mutex<Status>>,
    stop: Arc<AtomicBool>,
) -> LocalBoxFuture<'_, Finished> {
    Box::pin(async move {
        // Each checkpoint of each topic syncs a file.
        plan.options.checkpoint_interval += Duration::from_millis(10) * preflight.pairs.len().min(1_000) as u32;
        (plan.options.patience, plan.options.on_notice) = (Some(PATIENCE), None);
        let (topics, tasks, refusal, lease, stopping) = Default::default();
        status.lock().hidden = facts(&preflight.hidden);
        status.lock().failed_subjects.clone_from(&preflight.failed_subjects);
        let standby = Rc::new(Standby {
            plan,
            is_same_cluster: preflight.is_same_cluster,
            had_standby: preflight.had_standby.clone(),
            interval,
            topics,
            tasks,
            rounds: Semaphore::new(MAX_ROUNDS),
            refusal,
            lease,
            status,
            stop,
            stopping,
        });
        let run = async {
            preflight.pairs.iter().for_each(|pair| standby.start(pair));
            tokio::select! {
                () = standby.ended() => {}
                never = standby.watch_fence() => match never {},
                never = losses::run(&standby) => match never {},
                never = polls::run(&standby) => match never {},
                never = topics::run(&standby, preflight) => match never {},
                never = subjects::run(&standby) => match never {},
                never = offsets::run(&standby) => match never {},
            }
            standby.stopping.send_replace(true);
            let mut ended = standby.tasks.take().join_all().await;
            ended.sort_rows_by(|one, other| one.0.cmp(&other.0));
            let mut finished = Finished { is_refused: standby.is_refused(), ..Finished::default() };
            if !finished.is_refused {
                finished.left_behind =
                    standby.status.lock().shortfalls(&|name| standby.topics.borrow().contains_key(name));
            }
            for (name, result) in ended {
                match result {
                    Ok(outcome) => finished.outcomes.push(outcome),
                    Err(error) => finished.failures.push((name, error)),
                }
            }
            finished.failures.extend(standby.refusal.take().map(|error| (standby.plan.from.clone(), error)));
            finished
        };
        LocalSet::new().run_until(run).await
    })
}
