//! Explains a group that makes no progress, although neither the cluster nor a record is known to stop it.
//!
//! Several causes look the same from outside, so the advice lists them.

use std::collections::BTreeSet;

use super::super::declare;
use super::super::details::Style;
use super::{Case, Cause, PartitionState, Reason};
use crate::Next;
use crate::cluster::count;
use logbus_lag::Condition;

const POSSIBLE_CAUSES: &str = "it may hang, keep failing on a record, or process records without committing them";

pub(super) fn cause(case: &Case<'_>) -> Cause {
    let example = case.example;
    if case.style() == Style::Share {
        return Cause::unknown("check the logs of its consumers: they may hang, or keep releasing their records");
    }
    if case.condition == Condition::NoCommits || case.of_topic().all(|state| state.assessment.is_uncommitted) {
        let advice = "make its consumers commit, unless their log shows that they hang on the first record; ";
        return Cause::evident(Reason::NoCommits, Next::from(advice).then(declare::never_commits(case.group)));
    }

    // A partition that has waited about as long will soon be stalled too.
    let is_stuck = |state: &&PartitionState<'_>| {
        let verdict = &state.assessment;
        verdict.condition == Condition::Stalled
            || verdict.should_run && verdict.idle_ms > example.assessment.idle_ms / 2
    };
    let stuck = Vec::from_iter(case.states.iter().filter(is_stuck));

    let check_log = |consumer: &str| {
        let mut advice = format!("check the log of {consumer}: {POSSIBLE_CAUSES}");
        if example.assessment.failure.is_some() {
            advice.push_str("; restart it if it hangs");
        }
        advice
    };
    let (Some(roster), Some(member)) = (case.details.roster, case.member_of(example)) else {
        return Cause::unknown(check_log("its consumer"));
    };

    let members = BTreeSet::from_iter(stuck.iter().map(|state| state.member)).len();
    if members > 1 {
        let sentence = format!("{members} of its {} have stopped committing", count(roster.members.len(), "member"));
        let next = "check their logs: they may wait for what they depend on, such as a database, or no longer commit";
        return Cause::new(Reason::HungMembers, sentence, next);
    }

    let name = format!("member {}", member.name());
    let is_alive = |state: &PartitionState<'_>| {
        state.assessment.since_progress_ms.is_some_and(|ms| ms < example.assessment.idle_ms / 2) && !is_stuck(&state)
    };
    if stuck.len() == 1 || case.of_member(example.member).any(is_alive) {
        return Cause::unknown(check_log(&name));
    }

    let sentence = format!("{name} has stopped committing in {}", count(stuck.len(), "partition"));
    Cause::new(Reason::HungMember, sentence, check_log(&name))
}
