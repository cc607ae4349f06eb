//! `logbus explain group` for a group's page. It has no record content: the page reads that through the records route,
//! which checks the caller's permission and audits the read.

use std::time::Duration;

use axum::Json;
use axum::extract::Query;
use axum::extract::rejection::QueryRejection;
use serde_json::{Value, json};
use tokio::sync::Semaphore;

use super::groups::GroupQuery;
use super::unavailable;
use crate::ApiResult;
use crate::clusters::{Caller, ClusterContext};
use logbus_actions::{next_with_connection_options, with_connection_options};
use logbus_client::shortfall::facts;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::OpsError;
use logbus_ops::evidence::Evidence;
use logbus_transfer::browse::View;
use logbus_watch::explanation::{self, LATER_RECORD, Observed, StuckPartition};

/// Time for which the group's offsets are watched, as in the command.
const SAMPLE: Duration = Duration::from_secs(2);
/// Time limit of an explanation. It is below that of the whole request.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of rebalances in a response.
const MAX_REBALANCES: usize = 100;

/// Limits the explanations that run at once, because each reads an hour of a partition of the offsets topic.
static RUNNING: Semaphore = Semaphore::const_new(4);

pub(super) async fn explain_group(
    Caller(state): Caller,
    query: Result<Query<GroupQuery>, QueryRejection>,
) -> ApiResult<Json<Value>> {
    let Query(GroupQuery { id }) = query?;
    let observed = tokio::time::timeout(TIMEOUT, observe(&state, &id)).await.map_err(|_| {
        unavailable(format!("cannot explain group {id}: the cluster did not respond within {} s", TIMEOUT.as_secs()))
    });
    let (Observed { explanation, lags, shortfalls }, evidence) = observed??;
    let options = &state.managed.config.command_options;
    let unknown_lags = lags.iter().filter(|lag| lag.unknown_partitions() > 0).map(|lag| {
        format!("the lag is unknown in {} of topic {}", plural(lag.unknown_partitions(), "partition"), lag.topic)
    });
    let missing: Vec<String> =
        evidence.missing.iter().map(ToString::to_string).chain(unknown_lags).chain(facts(&shortfalls)).collect();
    let stuck = |stuck: &StuckPartition| json!({"text": stuck.sentence(), "topic": stuck.topic, "partition": stuck.partition, "offset": stuck.offset});
    let rebalances = explanation.rebalances.as_deref().unwrap_or_default();
    let latest = &rebalances[rebalances.len().saturating_sub(MAX_REBALANCES)..];
    Ok(Json(json!({
        "observations": explanation.observations,
        "stuck_partitions": explanation.stuck_partitions.iter().map(stuck).collect::<Vec<_>>(),
        "stuck_note": (!explanation.stuck_partitions.is_empty()).then_some(LATER_RECORD),
        "rebalances": explanation::rebalance_table(latest).into_parts().1,
        "missing": missing,
        "next": explanation.next.as_ref().map(|next| next_with_connection_options(next, options)),
        "next_pieces": explanation.next.as_ref().map(|next| super::next::pieces(&state, next)),
        "command": with_connection_options(&SuggestedCommand::new("explain group").arg(&id), options),
    })))
}

async fn observe(state: &ClusterContext, group: &str) -> Result<(Observed, Evidence), OpsError> {
    let _permit = RUNNING.acquire().await;
    let evidence = Evidence::gather(&state.cluster).await?;

    // A caller who may not see the connectors gets the explanation without them.
    let connect = state.connect_clusters().await.unwrap_or_default();
    let policy = &state.managed.config.lag_policy.clone().with_connect(connect);

    Ok((explanation::observe(&state.cluster, group, SAMPLE, policy, &View::default(), false).await?, evidence))
}
