//! What any process can do to a plan that it does not run.

use std::collections::BTreeSet;

use crate::live_traffic::{self, LiveTraffic};
use crate::throttles::Throttles;
use crate::{OpenPlan, Record, Session, Throttle, read_prior_throttles, survey, user_name};
use logbus_client::{At, Cluster, Topics};
use logbus_ops::Result;
use logbus_ops::reassign::throttle::Limits;
use logbus_ops::reassign::{apply, requests};
use logbus_planner::Move;

/// The result of a cancellation.
#[derive(Debug, Default)]
pub struct Cancelled {
    /// The partitions that were moving.
    pub started: Vec<At>,
    /// The throttles that were removed.
    pub cleared: Limits,
}

impl OpenPlan {
    /// Cancels the moves of some partitions, or the whole plan. Once this has returned, none of them starts.
    pub async fn cancel(&self, cluster: &Cluster, only: Option<&BTreeSet<At>>) -> Result<Cancelled> {
        let session = Session::join(self, &user_name());
        let moving = requests::moving(cluster, None).await?;
        let unfinished = self.record.unfinished(&moving);
        let is_selected =
            |position: &usize| only.is_none_or(|only| only.contains(&self.record.job.change(*position).at()));
        let selected: BTreeSet<usize> = unfinished.iter().copied().filter(is_selected).collect();
        let is_whole = only.is_none() || selected == unfinished;
        let is_named = |only: &BTreeSet<At>| self.record.job.changes().any(|m| only.contains(&m.at()));
        if only.is_some_and(|only| !is_named(only) || selected.is_empty() && !is_whole) {
            return Ok(Cancelled::default());
        }
        // This needs no lock, so the plan stops even if this process is interrupted while it waits for one.
        let withdraw = |record: &mut Record| {
            if is_whole {
                record.state.pending.clear();
                record.state.cancelled = (0..record.job.moves.len()).collect();
                record.state.runner = None;
            } else if record.job.round == self.record.job.round {
                record.state.pending.retain(|position| !selected.contains(position));
                record.state.cancelled.extend(&selected);
            }
            Ok(())
        };
        session.update(cluster, &withdraw).await?;
        let Some(record) = session.lock(cluster).await? else { return Ok(Cancelled::default()) };
        let work = async {
            let partitions =
                record.job.changes().map(Move::at).filter(|at| is_whole || only.is_some_and(|only| only.contains(at)));
            let started = apply::cancel_moves(cluster, Some(&partitions.collect())).await?;
            let cleared = if is_whole { session.end(cluster).await? } else { Limits::default() };
            Ok(Cancelled { started, cleared })
        };
        with_release(&session, cluster, work).await
    }

    /// Removes a plan that no process runs, and restores its throttles. Its running moves go on.
    pub async fn give_up(&self, cluster: &Cluster) -> Result<Limits> {
        let session = Session::join(self, &user_name());
        match session.take_over(cluster, &|state| state.pending.clear()).await {
            Ok(_) => with_release(&session, cluster, session.end(cluster)).await,
            // Another process may have ended it first.
            Err(error) => session.update(cluster, &|_| Ok(())).await?.map_or(Ok(Limits::default()), |_| Err(error)),
        }
    }

    /// Changes the plan's rate. Returns the throttle, or `None` if the plan has ended.
    pub async fn set_rate(&self, cluster: &Cluster, rate: u64) -> Result<Option<Throttle>> {
        let session = Session::join(self, &user_name());
        let Some(Record { job, state }) = session.lock(cluster).await? else { return Ok(None) };
        let work = async {
            let prior = match &state.throttle {
                Some(throttle) => throttle.prior.clone(),
                None => read_prior_throttles(cluster, &job).await?,
            };
            let throttle = Throttle::new(rate, prior);
            crate::validate_throttle(cluster, &throttle.prior).await?;
            let store = |record: &mut Record| {
                record.state.throttle = Some(throttle.clone());
                Ok(())
            };
            session.update(cluster, &store).await?;
            // No process may be running the plan, so this sets the rate for the moves that have started.
            let moving = requests::moving(cluster, None).await?;
            let copying = Vec::from_iter(job.changes().filter(|m| moving.contains_key(&m.at())).cloned());
            let metadata = cluster.metadata(Topics::Named(&crate::job::topics_of(&copying))).await?;
            let mut snapshot = survey::placement(cluster, &metadata, None).await;
            let mut live = LiveTraffic::default();
            if state.live_runner().is_none() {
                live.update(&snapshot);
                tokio::time::sleep(live_traffic::FIRST_INTERVAL).await;
                snapshot = survey::placement(cluster, &metadata, None).await;
                live.update(&snapshot);
            }
            let mut throttles = Throttles::new(throttle.clone());
            let not_started =
                state.pending.iter().filter(|position| !moving.contains_key(&job.change(**position).at()));
            let announced = throttles.move_to_announce(&job, state.pace, not_started);
            throttles.apply(cluster, throttles.changes(&copying, announced, &snapshot, &live.rates)).await?;
            Ok(Some(throttle))
        };
        with_release(&session, cluster, work).await
    }

    /// Runs a user's change of throttles, and has the plan leave them so at its end. `keep` gets the result, and edits
    /// the plan's throttle.
    pub async fn with_changed_throttles<T: Sync>(
        &self,
        cluster: &Cluster,
        change: impl Future<Output = Result<T>>,
        keep: impl Fn(&T, &mut Option<Throttle>) + Sync,
    ) -> Result<T> {
        let session = Session::join(self, &user_name());
        session.lock(cluster).await?;
        let work = async {
            let changed = change.await?;
            session.unlock(cluster, &|state| keep(&changed, &mut state.throttle)).await?;
            Ok(changed)
        };
        with_release(&session, cluster, work).await
    }
}

/// Runs `work`, and gives up the leases whether or not it succeeds.
async fn with_release<T>(session: &Session, cluster: &Cluster, work: impl Future<Output = Result<T>>) -> Result<T> {
    let result = session.renewing(cluster, work).await;
    let released = session.release(cluster).await;
    result.and_then(|value| released.map(|()| value))
}
