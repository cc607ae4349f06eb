//! Decides whether a fetch quota is what limits a member. That a quota exists is no evidence.

use super::super::details::{FetchQuota, Influences};
use super::{Case, Cause, PartitionState, Reason};
use crate::Next;
use logbus_lag::Condition;
use logbus_model::SuggestedCommand;

/// A member that uses this share of a quota is limited by it.
const MIN_USAGE: f64 = 0.8;
/// The same for a quota that names the client. A throttled consumer reads in bursts, so its measured rate varies.
const MIN_USAGE_IF_NAMED: f64 = 0.5;
/// A member that reads this many times as much as a quota allows is not subject to it.
const MAX_USAGE: f64 = 2.0;
/// The default `max.partition.fetch.bytes`.
const FETCH_BYTES: f64 = 1_048_576.0;
/// Brokers measure over about this many seconds, so a larger fetch is followed by a long pause.
const WINDOW_S: f64 = 10.0;

/// Returns the quota that limits the example's member, or advice if one may and the evidence does not decide.
pub(super) fn cause(case: &Case<'_>) -> Option<Cause> {
    let influences = case.details.influences?;
    let member = case.member_of(case.example)?;
    let quotas = influences.quotas.iter().filter(|quota| quota.client_id == member.client_id);

    let mut candidates = Vec::from_iter(quotas.filter_map(|quota| Some((quota, fit(case, influences, quota)?))));
    if candidates.iter().any(|(quota, _)| quota.names_client) {
        candidates.retain(|(quota, _)| quota.names_client);
    }

    let explain = SuggestedCommand::new("explain throttle").arg(&member.client_id);
    match candidates[..] {
        [] => None,
        [(quota, Fit::Limits)] => {
            let condition = if is_only_for_user(quota) { ", if it authenticates as that user" } else { "" };
            let sentence =
                format!("member {} is throttled by the quota {}{condition}", member.name(), quota.description);
            Some(Cause::new(Reason::Quota, sentence, quota.fix.clone().map_or(explain.into(), Next::from)))
        }
        _ => {
            let advice = Next::from(format!("check whether a quota throttles member {}: ", member.name()));
            Some(Cause::unknown(advice.then(explain).then(" lists them; if not, check that consumer's log")))
        }
    }
}

#[derive(Clone, Copy)]
enum Fit {
    Limits,
    MayLimit,
}

/// Returns whether a quota matches only if the member has a certain user, which may be another application's.
const fn is_only_for_user(quota: &FetchQuota) -> bool {
    quota.user.is_some() && !quota.names_client
}

/// Compares a quota with the traffic of the members that share it. Returns `None` if it is not what limits them.
fn fit(case: &Case<'_>, influences: &Influences, quota: &FetchQuota) -> Option<Fit> {
    let Some(record_bytes) = influences.record_bytes.get(case.example.topic) else {
        return quota.names_client.then_some(Fit::MayLimit);
    };
    let is_subject = |state: &&PartitionState<'_>| {
        case.member_of(state).is_some_and(|member| quota.is_shared_by_user || member.client_id == quota.client_id)
    };
    let states = case.states.iter().filter(is_subject);
    let bytes = |records: fn(&PartitionState<'_>) -> f64| -> f64 {
        let size = |state: &PartitionState<'_>| influences.record_bytes.get(state.topic).unwrap_or(record_bytes);
        states.clone().map(|state| records(state) * size(state)).sum()
    };

    let limit = quota.bytes_per_s;
    let limit_of_all_brokers = limit * states.clone().count().min(influences.brokers).max(1) as f64;
    let consumed = bytes(|state| state.out_rate());
    if consumed > limit_of_all_brokers * MAX_USAGE {
        return None;
    }
    if consumed >= limit * if quota.names_client { MIN_USAGE_IF_NAMED } else { MIN_USAGE } {
        return Some(Fit::Limits);
    }

    let is_exceeded_by_arrivals = bytes(|state| state.in_rate()) > limit_of_all_brokers;
    let fetch_bytes = bytes(|state| state.lag as f64).min(FETCH_BYTES);
    let is_still = case.condition == Condition::Stalled || consumed == 0.0;
    let explains_pause = is_still && fetch_bytes > limit * WINDOW_S;
    if is_only_for_user(quota) {
        return explains_pause.then_some(Fit::MayLimit);
    }
    (explains_pause || is_exceeded_by_arrivals).then_some(Fit::Limits)
}
