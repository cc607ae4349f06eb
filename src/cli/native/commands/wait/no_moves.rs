//! `logbus wait --until no-moves`.

use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::note;
use logbus_actions::partitions::throttle::{cleared_line, down_broker_lines};
use logbus_client::Cluster;
use logbus_model::{Warning, plural};
use logbus_ops::OpsError;
use logbus_ops::reassign::progress::Progress;
use logbus_reassignment::Plans;
use logbus_watch::wait::{self, Condition};

/// Checks the condition once. Between two batches of a plan, nothing may be moving, so the plans are read first.
pub(super) async fn check(cluster: &Cluster) -> Result<Result<(), String>, OpsError> {
    let mut plans = Plans::read(cluster, Duration::ZERO).await?;
    let mut all = plans.open.iter().map(|plan| plan.progress(&Progress::default()));
    if let Some(plan) = all.find(|plan| plan.runner.is_some() || plan.is_stopped) {
        return Ok(Err(format!("{}, with {} not started", plan.headline(), plural(plan.not_started, "move"))));
    }
    plans.record_completion(cluster).await;

    // Reading the throttles of all topics is expensive, so that waits until nothing moves.
    if let Err(reason) = wait::holds(cluster, &Condition::NoMoves).await? {
        return Ok(Err(reason));
    }
    plans.check_throttles(cluster).await?;
    if let Some(reason) = plans.missing() {
        return Ok(Err(reason.to_string()));
    }

    let result = wait::holds(cluster, &Condition::NoMoves).await?;
    if let (Ok(()), Some(warning)) = (&result, plans.hidden()) {
        note::warning(&warning);
    }
    Ok(result)
}

/// Ends the plans that the wait has seen finish. The condition holds even if that fails.
pub(super) fn end_finished_plans(connect: &ConnectionArgs, is_quiet: bool) {
    let ended = connect.run(async |cluster| {
        let mut plans = Plans::read(&cluster, Duration::ZERO).await?;
        plans.record_completion(&cluster).await;
        plans.end_finished(&cluster).await
    });
    match ended {
        Ok(cleared) => {
            down_broker_lines(&cleared).iter().for_each(|line| note::warning(&Warning::observation(line)));
            cleared_line(&cleared).filter(|_| !is_quiet).iter().for_each(|line| note!("{line}"));
        }
        Err(error) => note::warning(&Warning::observation(format!(
            "a finished plan may still have its throttle, which `logbus brokers throttle` shows: {error}"
        ))),
    }
}
