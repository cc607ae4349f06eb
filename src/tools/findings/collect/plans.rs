//! Reads the reassignment plans, and the throttles if nothing moves.

use std::time::Duration;

use super::Unread;
use super::unread::response_within;
use logbus_client::{ClientError, Cluster, ErrorKind, PLAN_TOPIC, Permission};
use logbus_ops::configs::{self, Resource};
use logbus_ops::health::{Facts, Inspection};
use logbus_ops::reassign::progress::Progress;
use logbus_ops::reassign::{requests, throttle};
use logbus_ops::{OpsError, Result};
use logbus_reassignment::{OpenPlan, Plans, Unread as UnreadPlans, has_throttle_rates};

const TIMEOUT: Duration = Duration::from_secs(3);
/// The requests wait behind the large responses of other fetchers, so this many partitions add a second.
const PARTITIONS_PER_SECOND: usize = 2_000;

/// The state of the plans and the throttles.
#[derive(Debug, Default)]
pub(crate) struct PlanState {
    /// A plan that no process runs.
    pub(crate) stopped: Option<StoppedPlan>,
    /// The throttles, if brokers have rates although no partition moves and no plan is left to run.
    pub(crate) idle_throttles: Option<throttle::Limits>,
}

#[derive(Debug)]
pub(crate) struct StoppedPlan {
    pub(crate) moves_left: usize,
    pub(crate) headline: String,
}

/// It must follow the inspection, which has listed the topics.
pub(super) async fn fetch(cluster: &Cluster, inspection: &Inspection) -> Result<PlanState, Unread> {
    let Inspection { facts, metadata, .. } = inspection;
    // The requests would wait for the nodes that do not respond, and other rules report those.
    if !facts.evidence.is_complete() {
        return Err(Unread::Skipped);
    }

    let partitions: usize = metadata.topics.values().map(|topic| topic.partitions.len()).sum();
    let timeout = TIMEOUT + Duration::from_secs((partitions / PARTITIONS_PER_SECOND) as u64);
    response_within(cluster.extend_for_latency(timeout), read(cluster, facts)).await
}

async fn read(cluster: &Cluster, facts: &Facts) -> Result<PlanState> {
    let has_topic = cluster.leader(PLAN_TOPIC, 0).is_some();
    let plans =
        if has_topic { Plans::read(cluster, Duration::ZERO).await? } else { Plans::read_local(cluster).await? };
    match &plans.unread {
        Some(unread) if unread.is_fault() => return Err(unread.error()),
        // A plan that runs has neither stopped nor left its throttle behind.
        Some(UnreadPlans::Running) => return Ok(PlanState::default()),
        _ => {}
    }
    plans.record_completion(cluster).await;

    let mut state = PlanState { stopped: plans.open.iter().find_map(stopped), idle_throttles: None };
    let is_idle = |plan: &OpenPlan| plan.record.state.live_runner().is_none();
    if state.stopped.is_none() && facts.moving.as_ref().is_some_and(Vec::is_empty) && plans.open.iter().all(is_idle) {
        state.idle_throttles = idle_throttles(cluster, facts, &plans).await?;
    }
    Ok(state)
}

fn stopped(plan: &OpenPlan) -> Option<StoppedPlan> {
    let progress = plan.progress(&Progress::default());
    progress.is_stopped.then(|| StoppedPlan { moves_left: progress.not_started, headline: progress.headline() })
}

async fn idle_throttles(cluster: &Cluster, facts: &Facts, plans: &Plans) -> Result<Option<throttle::Limits>> {
    if cluster.was_denied(&Permission::DescribeBrokerConfigs) {
        return Ok(None);
    }
    match has_throttle_rates(cluster, &facts.live).await {
        Ok(true) => {}
        Ok(false) => return Ok(None),
        Err(error) if error.kind() == ErrorKind::Denied => {
            cluster.record_denial(Permission::DescribeBrokerConfigs);
            return Ok(None);
        }
        Err(OpsError::Client(ClientError::Refused { .. })) if refuses_broker_configs(cluster).await? => {
            return Ok(None);
        }
        Err(error) => return Err(error),
    }

    let limits = throttle::limits(cluster).await?.best_effort();
    // A reassignment may have started since the inspection.
    let has_started = Plans::read(cluster, Duration::ZERO).await?.open.len() > plans.open.len()
        || !requests::moving(cluster, None).await?.is_empty();
    Ok((!has_started).then_some(limits))
}

/// Returns whether the cluster is a managed service without broker configs, and so without throttles. A wrong broker at
/// an address refuses another broker's configs too, but it does describe the cluster-wide defaults.
async fn refuses_broker_configs(cluster: &Cluster) -> Result<bool> {
    let defaults = configs::describe(cluster, &[Resource::broker(None)], false).await?;
    Ok(defaults.iter().all(|configs| configs.result.is_err()))
}
