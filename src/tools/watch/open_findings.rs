//! Keeps the open findings from one evaluation to the next. A finding therefore keeps its start, and lasts until a rule
//! has cleared its subject.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::findings;
use super::snapshot::ClusterSnapshot;
use logbus_findings::{Evaluation, Finding, GroupVerdict};

/// Minimum time between the updates that polls cause. Each one visits every committed offset.
const MIN_INTERVAL_MS: i64 = 2_500;

/// The findings of the last update.
#[derive(Clone, Debug, Default)]
pub(super) struct OpenFindings {
    findings: Arc<Vec<Finding>>,
    updated_at: Option<i64>,
}

impl ClusterSnapshot {
    pub(crate) fn open_findings(&self) -> Arc<Vec<Finding>> {
        Arc::clone(&self.history.open.findings)
    }

    /// Opens the findings of an earlier run again.
    pub fn restore_findings(&mut self, restored: Vec<Finding>) {
        self.history.open.findings = Arc::new(joined(restored, &self.history.open.findings));
    }

    /// Evaluates the cluster as if these findings were open too, so that the rules say whether they are over.
    pub fn evaluate_following(&self, followed: Vec<Finding>) -> Evaluation {
        let mut input = findings::snapshot(self, self.group_verdicts().collect());
        if !followed.is_empty() {
            input.open = Arc::new(joined(followed, &input.open));
            input.groups.followed = self.follow_groups(&input.groups.verdicts, &input.open);
        }
        input.evaluate()
    }

    /// Evaluates the cluster, keeps its findings, and reports their starts and ends as events.
    pub(crate) fn update_open_findings(&mut self) {
        let (evaluation, verdicts) = self.advance_open_findings();
        self.report_findings(&evaluation, &verdicts);
    }

    /// Returns whether a poll of the groups should update the open findings.
    pub(super) fn are_open_findings_due(&self) -> bool {
        self.history.open.updated_at.is_none_or(|at| self.now - at >= MIN_INTERVAL_MS)
    }

    /// Updates the open findings without any events. Returns the evaluation, and the verdicts behind it.
    pub(super) fn advance_open_findings(&mut self) -> (Evaluation, Vec<GroupVerdict>) {
        let input = findings::snapshot(self, self.group_verdicts().collect());
        let evaluation = input.evaluate();

        // A problem is not over because an outage explains it for now.
        let explained: HashSet<_> = evaluation.effects.iter().map(|effect| &effect.id).collect();
        let explained = Vec::from_iter(input.open.iter().filter(|open| explained.contains(&open.id)).cloned());

        // Stale data keeps a finding open, but opens none.
        let known: HashSet<_> = input.open.iter().map(|open| &open.id).collect();
        let found = evaluation.findings.iter().filter(|found| found.is_current || known.contains(&found.id));

        let findings = Arc::new(joined(found.cloned().collect(), &explained));
        self.history.open = OpenFindings { findings, updated_at: Some(self.now) };
        (evaluation, input.groups.verdicts)
    }

    /// Opens the findings of a new view, with the starts that they have in `whole`. Its texts may name what is hidden.
    pub(super) fn inherit_starts(&mut self, whole: &ClusterSnapshot) {
        let starts: HashMap<_, _> = whole.history.open.findings.iter().map(|open| (&open.id, open.since)).collect();
        if starts.is_empty() {
            return;
        }

        let mut own = self.evaluate().findings;
        for finding in &mut own {
            finding.since = starts.get(&finding.id).copied().unwrap_or(finding.since);
        }
        self.history.open.findings = Arc::new(own);
    }
}

/// Returns `first`, and those of the `others` that have another ID.
fn joined(mut first: Vec<Finding>, others: &[Finding]) -> Vec<Finding> {
    let ids: HashSet<_> = first.iter().map(|finding| &finding.id).collect();
    let others = Vec::from_iter(others.iter().filter(|other| !ids.contains(&other.id)).cloned());
    first.extend(others);
    first
}

#[cfg(test)]
mod tests;
