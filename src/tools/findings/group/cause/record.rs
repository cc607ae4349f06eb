//! Finds the record that blocks a group.
//!
//! Skipping a record loses it. One is blamed only if consumers have tried it and failed, and if they did not stop in
//! other partitions at the same time. All of that is in the past, so the result holds while members come and go.

use super::super::details::{BlockingRecord, DepartureCause, Details, MarkerRun, Style};
use super::{Case, Cause, PartitionState, Reason};
use crate::{Fix, Next};
use logbus_lag::{Condition, PROMPT_MS};

/// Returns the record that blocks a group.
pub(in super::super) fn find(states: &[PartitionState<'_>], details: Details<'_>) -> Option<BlockingRecord> {
    if let Some(known) = details.blocked {
        let is_there = |state: &PartitionState<'_>| {
            (state.topic, state.partition, state.committed) == (&*known.topic, known.partition, Some(known.committed))
        };
        if let Some(state) = states.iter().find(|state| is_there(state) && may_be_blocked(state)) {
            let is_exact = known.is_exact || state.assessment.is_position_known;
            return Some(BlockingRecord { is_exact, ..known.clone() });
        }
    }

    let influences = details.influences.filter(|known| known.unknown.is_empty() && details.broker.is_none())?;
    // A consumer that exceeds its poll interval loses its commits, whatever the records are.
    let departures = influences.departures.as_ref().map(|departures| departures.cause);
    let is_too_slow = matches!(departures, Some(DepartureCause::PollTimeout | DepartureCause::EitherTimeout));
    if is_too_slow || details.roster.is_some_and(|roster| roster.style == Style::Share) {
        return None;
    }

    let is_stable = details.roster.is_some_and(|roster| roster.is_stable);
    let is_candidate = |state: &&PartitionState<'_>| {
        state.assessment.is_blocked && may_be_blocked(state) && (state.member.is_some() || !is_stable)
    };
    let first = states.iter().filter(is_candidate).max_by_key(|state| state.assessment.idle_ms)?;
    if first.assessment.gap.is_some() || !has_stopped_alone(first, states) {
        return None;
    }

    let committed = first.committed?;
    let is_next =
        |run: &&MarkerRun| (&*run.topic, run.partition, run.from) == (first.topic, first.partition, committed);
    let offset = influences.marker_runs.iter().find(is_next).map_or(committed, |run| run.to);
    let is_exact = first.assessment.is_position_known;
    Some(BlockingRecord { topic: first.topic.to_owned(), partition: first.partition, offset, committed, is_exact })
}

/// A lag of one may be a commit of the last record's offset instead of the next one.
fn may_be_blocked(state: &PartitionState<'_>) -> bool {
    let condition = state.assessment.condition;
    state.lag > 1 && !state.is_deleted() && condition > Condition::Idle && condition < Condition::HeldBack
}

/// Returns whether a partition has stopped by itself, and not with its whole consumer or while it waited for its turn.
fn has_stopped_alone(first: &PartitionState<'_>, states: &[PartitionState<'_>]) -> bool {
    let stuck = &first.assessment;
    let soon_after_ms = stuck.idle_ms - PROMPT_MS.min(stuck.idle_ms / 2);
    let later_progress =
        |state: &PartitionState<'_>| state.assessment.since_progress_ms.filter(|ms| *ms < soon_after_ms);
    let is_stuck = |state: &PartitionState<'_>| {
        let verdict = &state.assessment;
        let has_waited =
            verdict.is_blocked || verdict.condition == Condition::Stalled || verdict.idle_ms >= soon_after_ms;
        has_waited && verdict.condition > Condition::Idle
    };

    // A consumer that takes its partitions in turn reads records that are about as old as the waiting ones.
    let had_backlog = stuck.behind_ms > PROMPT_MS && stuck.failure.is_none();
    let has_read_backlog = |state: &PartitionState<'_>| {
        later_progress(state).is_some_and(|ms| had_backlog || state.assessment.behind_ms > (stuck.idle_ms - ms) / 2)
    };

    let others = states.iter().filter(|state| !std::ptr::eq(*state, first));
    let mut of_consumer = others.clone().filter(|state| state.member == first.member);
    if of_consumer.clone().any(has_read_backlog) {
        return false;
    }

    // After a restart, a consumer advances in its other partitions until it gets to the record again.
    let is_alive = of_consumer.any(|state| later_progress(state).is_some() && !is_stuck(state));
    let has_stopped_later =
        |state: &PartitionState<'_>| state.member == first.member && later_progress(state).is_some();
    is_alive || others.filter(|state| is_stuck(state)).all(has_stopped_later)
}

pub(super) fn cause(case: &Case<'_>, record: &BlockingRecord) -> Cause {
    let BlockingRecord { topic, partition, offset, is_exact, .. } = record.clone();
    let consumer =
        case.member_of(case.example).map_or("its consumer".to_owned(), |member| format!("member {}", member.name()));
    let sentence = format!("{consumer} does not get past offset {offset} of {topic}-{partition}");

    let cause = if is_exact {
        let check = Next::from(format!("check that the consumer's log names offset {offset}, then skip it with "));
        let skip = Fix::SkipRecord { group: case.group.to_owned(), topic, partition, offset };
        Cause::new(Reason::BlockingRecord, sentence, check.then(skip)).with_caution("a skip loses that record")
    } else {
        let next = "find the bad record in the consumer's log, and make the consumer handle it";
        let caution = "it may fail on a later record, because it does not commit each one";
        Cause::new(Reason::BlockingRecord, sentence, next).with_caution(caution)
    };
    Cause { record: Some(record.clone()), ..cause }
}
