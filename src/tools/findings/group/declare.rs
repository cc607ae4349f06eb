//! The `logbus groups declare` commands that findings suggest.

use crate::{Fix, Next};
use logbus_lag::{Assessment, Condition, DeclaredRole, Expectation};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
/// The limits to suggest. Longer ones are whole days.
const ROUND_LIMITS_MS: [i64; 6] = [5 * MINUTE_MS, 15 * MINUTE_MS, HOUR_MS, 2 * HOUR_MS, 6 * HOUR_MS, 12 * HOUR_MS];
/// A suggested limit is at least this many times the lag time, because an intended delay may not be over yet.
const HEADROOM: i64 = 4;

/// The alternatives to the command of [`advice`].
pub const OTHER_ROLES: &str = "declare it with --job, --ignore, or --service if it must always run";

/// Returns advice such as "if it is a job, run …".
fn declare_if(condition: &str, group: &str, role: DeclaredRole, limit_ms: Option<i64>) -> Next {
    Next::from(format!("if {condition}, run ")).then(Fix::DeclareGroup { group: group.to_owned(), role, limit_ms })
}

/// Returns the next step for a group about which nothing is known. A declaration alone would hide a dead service.
pub fn advice(group: &str, assessment: &Assessment) -> Next {
    let repair = if assessment.should_run { "speed up its consumers" } else { "start its consumers" };
    Next::from(format!("if it is a service, {repair}; ")).then(declare_if(
        "it is a job",
        group,
        DeclaredRole::Job,
        None,
    ))
}

pub(super) fn never_commits(group: &str) -> Next {
    declare_if("it never commits by design", group, DeclaredRole::Ignored, None)
}

/// Names the declaration that ends a finding, in case the group behaves as intended. `oldest` is the partition with the
/// oldest record.
pub fn hint(group: &str, oldest: &Assessment, expectation: Expectation) -> Option<Next> {
    if expectation.role.is_some() {
        return None;
    }

    let lag_ms = oldest.age.map_or(oldest.idle_ms, |age| age.ms);
    let drain_ms = oldest.drains_in_s.map_or(0, |seconds| (seconds * 1000.0) as i64);
    let limit_ms = suggested_limit_ms(lag_ms, drain_ms, expectation);
    let allow_delay = declare_if("this delay is intended", group, DeclaredRole::Service, Some(limit_ms));
    let job_if = |condition| declare_if(condition, group, DeclaredRole::Job, None);

    // A limit that the operator has set also applies to a job's backlog.
    let is_backfill = oldest.drains_in_s.is_some() && !expectation.is_explicit;
    match oldest.condition {
        Condition::Stopped => {
            let retire = declare_if("it is retired", group, DeclaredRole::Ignored, None);
            Some(job_if("it is a batch job").then("; ").then(retire))
        }
        Condition::FallingBehind if is_backfill => Some(job_if("it is a backfill")),
        Condition::FallingBehind | Condition::Stalled => Some(allow_delay),
        _ => None,
    }
}

/// Returns a round limit that also covers the records at the end of a backlog.
fn suggested_limit_ms(lag_ms: i64, drain_ms: i64, expectation: Expectation) -> i64 {
    let needed_ms = lag_ms.saturating_mul(HEADROOM).saturating_add(drain_ms).max(expectation.limit_ms);
    let round = ROUND_LIMITS_MS.into_iter().find(|limit_ms| *limit_ms >= needed_ms);
    round.unwrap_or_else(|| (needed_ms / DAY_MS + 1).saturating_mul(DAY_MS))
}
