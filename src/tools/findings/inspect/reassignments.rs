//! Finds a plan that no process runs, and a throttle that has outlived its reassignment.

use std::time::Duration;

use crate::reading::{Outcome, Reading};
use crate::{CheckId, Kind, Severity};
use logbus_client::{BoxFuture, ClientError, Cluster, ErrorKind, PLAN_TOPIC, Permission};
use logbus_model::{SuggestedCommand, format, plural};
use logbus_ops::configs::{self, Resource};
use logbus_ops::health::{Facts, Unit};
use logbus_ops::reassign::progress::Progress;
use logbus_ops::reassign::{requests, throttle};
use logbus_ops::{OpsError, Result};
use logbus_reassignment::{OpenPlan, Plans, Unread, has_throttle_rates};

const TIMEOUT: Duration = Duration::from_secs(3);

/// Returns only what is a problem or unknown. It must follow the inspection, which has listed the topics.
pub(super) fn inspect_plans<'a>(cluster: &'a Cluster, facts: &'a Facts) -> BoxFuture<'a, Vec<Outcome>> {
    Box::pin(async move {
        // The requests would wait for the nodes that do not respond, and other rules report those.
        if !facts.evidence.is_complete() {
            return Vec::new();
        }

        let why = match tokio::time::timeout(cluster.extend_for_latency(TIMEOUT), problems(cluster, facts)).await {
            Ok(Ok(problems)) => return problems,
            Ok(Err(error)) if matches!(error.kind(), ErrorKind::Unsupported | ErrorKind::Denied) => return Vec::new(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the cluster did not respond in time".to_owned(),
        };
        vec![Reading::unanswered(CheckId::StoppedPlan, 0.0, Unit::Count, why).into()]
    })
}

async fn problems(cluster: &Cluster, facts: &Facts) -> Result<Vec<Outcome>> {
    let has_topic = cluster.leader(PLAN_TOPIC, 0).is_some();
    let plans =
        if has_topic { Plans::read(cluster, Duration::ZERO).await? } else { Plans::read_local(cluster).await? };
    match &plans.unread {
        Some(unread) if unread.is_fault() => return Err(unread.error()),
        // A plan that runs has neither stopped nor left its throttle behind.
        Some(Unread::Running) => return Ok(Vec::new()),
        _ => {}
    }
    plans.record_completion(cluster).await;

    let mut problems = Vec::from_iter(plans.open.iter().find_map(stopped));
    let is_idle = |plan: &OpenPlan| plan.record.state.live_runner().is_none();
    if problems.is_empty() && facts.moving.as_ref().is_some_and(Vec::is_empty) && plans.open.iter().all(is_idle) {
        problems.extend(leftover_throttle(cluster, facts, &plans).await?);
    }
    Ok(problems)
}

fn stopped(plan: &OpenPlan) -> Option<Outcome> {
    let progress = Some(plan.progress(&Progress::default())).filter(|progress| progress.is_stopped)?;
    let reading = Reading::count(CheckId::StoppedPlan, progress.not_started, 0, progress.headline());
    Some(reading.with_next("logbus partitions reassign resume --dry-run").is(Kind::PlanStopped, Severity::Warn))
}

/// A rate without a wholly throttled topic limits nothing but the next reassignment.
async fn leftover_throttle(cluster: &Cluster, facts: &Facts, plans: &Plans) -> Result<Option<Outcome>> {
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
    let is_deliberate = !limits.whole_topics.is_empty() && limits.moved_topics.is_empty();
    // A reassignment may have started since the inspection.
    let has_started = Plans::read(cluster, Duration::ZERO).await?.open.len() > plans.open.len()
        || !requests::moving(cluster, None).await?.is_empty();
    let Some(rate) = limits.brokers.values().min().filter(|_| !is_deliberate && !has_started) else { return Ok(None) };
    let detail = format!(
        "{} on {}, although nothing moves",
        format::byte_rate(*rate as f64),
        plural(limits.brokers.len(), "broker")
    );

    let mut clear = SuggestedCommand::new("brokers throttle").flag("--clear");
    // The topics that are throttled on purpose keep their throttle, and the rates that it needs.
    if !limits.whole_topics.is_empty() {
        clear = limits.moved_topics.iter().fold(clear, |clear, topic| clear.option("--topic", topic));
    }
    let next = clear.flag("--dry-run");
    let reading = Reading::count(CheckId::LeftoverThrottle, limits.brokers.len(), 0, detail);
    Ok(Some(reading.with_next(next).is(Kind::ThrottleLeft, Severity::Warn)))
}

/// Returns whether the cluster is a managed service without broker configs, and so without throttles. A wrong broker at
/// an address refuses another broker's configs too, but it does describe the cluster-wide defaults.
async fn refuses_broker_configs(cluster: &Cluster) -> Result<bool> {
    let defaults = configs::describe(cluster, &[Resource::broker(None)], false).await?;
    Ok(defaults.iter().all(|configs| configs.result.is_err()))
}
