//! Events of groups: their members, and the start, change and end of their problems.

use std::collections::HashMap;

use super::debounce::{Debounced, Hold};
use super::{Batch, PROBLEM_HOLD_MS, RECOVERY_HOLD_MS};
use crate::samples::GroupSample;
use logbus_findings::group::level_of;
use logbus_findings::{Condition, GroupVerdict};
use logbus_ops::health::Level;

/// Time for which a different problem must last.
const CHANGE_HOLD_MS: i64 = 10_000;
/// Time for which an unlisted group is remembered. A restarted coordinator may not have loaded it yet.
const FORGET_AFTER_MS: i64 = 300_000;

/// The reported state of each group.
#[derive(Clone, Debug, Default)]
pub(super) struct Groups(HashMap<String, Group>);

#[derive(Clone, Debug, Default)]
struct Group {
    members: Debounced<usize>,
    problem: Debounced<Option<Condition>>,
    seen_at: i64,
}

impl Groups {
    pub(super) fn update_members(&mut self, groups: &[GroupSample], batch: &mut Batch) {
        let mut lost = Vec::new();
        let mut gained = Vec::new();
        for GroupSample { id, members, .. } in groups.iter().filter(|group| group.untold.is_none()) {
            let new = || Group { members: Debounced::new(*members), ..Group::default() };
            let known = self.0.entry(id.clone()).or_insert_with(new);
            known.seen_at = batch.at;
            let has_lost = *members < known.members.reported();
            let (hold, events) = if has_lost { (Hold::Worse(0), &mut lost) } else { (Hold::Other(0), &mut gained) };
            if let Some(change) = known.members.observe(*members, batch.at, hold) {
                events.push((id.clone(), change.dated(format!("group {id}: {} → {members} members", change.from))));
            }
        }
        self.0.retain(|_, group| batch.at - group.seen_at < FORGET_AFTER_MS);
        batch.push_many(false, "groups lost members", lost);
        batch.push_many(false, "groups gained members", gained);
    }

    pub(super) fn update_problems<'a>(&mut self, verdicts: impl Iterator<Item = &'a GroupVerdict>, batch: &mut Batch) {
        let mut started = Vec::new();
        let mut ended = Vec::new();
        for verdict in verdicts {
            let Some(Group { problem: known, .. }) = self.0.get_mut(&verdict.group) else { continue };
            let (problem, hold) = match (level_of(verdict.status), known.reported()) {
                (Level::Unknown, _) => {
                    known.interrupt();
                    continue;
                }
                (Level::Ok, _) => (None, Hold::Other(RECOVERY_HOLD_MS)),
                (_, None) => (Some(verdict.condition), Hold::Worse(PROBLEM_HOLD_MS)),
                (_, Some(_)) => (Some(verdict.condition), Hold::Other(CHANGE_HOLD_MS)),
            };
            let Some(change) = known.observe(problem, batch.at, hold) else { continue };
            let (events, text) = match (change.from, problem) {
                (Some(was), None) => (&mut ended, format!("group {} is no longer {}", verdict.group, was.label())),
                _ => (&mut started, verdict.sentence()),
            };
            events.push((verdict.group.clone(), change.dated(text)));
        }
        batch.push_many(true, "groups need attention", started);
        batch.push_many(false, "groups have recovered", ended);
    }

    /// Records a failed poll.
    pub(super) fn interrupt(&mut self) {
        for group in self.0.values_mut() {
            group.members.interrupt();
            group.problem.interrupt();
        }
    }
}
