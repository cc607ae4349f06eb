//! The one evaluation of a cluster. It is pure, and names no rule: all that it returns follows from their outcomes.

use std::collections::{BTreeMap, HashSet};

use crate::collect::Collected;
use crate::reading::Reading;
use crate::rule::{Cleared, Evaluate, Input, Outcome, Rule};
use crate::rules::RULES;
use crate::{Check, CheckId, Finding, FindingId, Gap, Need, Since, Snapshot, Subject, Unknown, UnknownKind};
use logbus_model::SortRows as _;
use logbus_ops::health::Unit;

/// The result of [`Snapshot::evaluate`].
#[derive(Clone, Debug, Default)]
pub struct Evaluation {
    /// The findings, worst first.
    pub findings: Vec<Finding>,
    /// The symptoms that those findings explain.
    pub effects: Vec<Finding>,
    /// The checks, worst first.
    pub checks: Vec<Check>,
    /// What could not be seen.
    pub unknown: Vec<Unknown>,
    /// The subjects that each rule has cleared, in the order of the table.
    cleared: Vec<Cleared>,
}

/// The outcomes of the rules that need costly evidence, by their row in the table.
#[derive(Debug, Default)]
pub(crate) struct SurveyOutcomes(BTreeMap<usize, Outcome>);

impl SurveyOutcomes {
    /// Applies those rules.
    pub(crate) fn of(snapshot: &Snapshot, collected: &Collected) -> SurveyOutcomes {
        let mut earlier = Vec::new();
        let mut outcomes = BTreeMap::new();

        for (row, rule) in RULES.iter().enumerate() {
            let input = Input { snapshot, earlier: &earlier };
            match rule.evaluate {
                Evaluate::Polled(evaluate) => earlier.extend(evaluate(&input).findings),
                Evaluate::Surveyed(evaluate) => {
                    let outcome = evaluate(&input, collected);
                    earlier.extend(outcome.findings.iter().cloned());
                    outcomes.insert(row, outcome);
                }
            }
        }
        SurveyOutcomes(outcomes)
    }

    /// Returns the outcomes of a recorded survey, which has only their findings.
    pub(crate) fn of_recorded(findings: Vec<Finding>) -> SurveyOutcomes {
        let surveyed = RULES.iter().enumerate().filter(|(_, rule)| matches!(rule.evaluate, Evaluate::Surveyed(_)));
        let own = |rule: &Rule| Outcome::of(findings.iter().filter(|old| rule.kinds.contains(&old.id.kind)).cloned());
        SurveyOutcomes(surveyed.map(|(row, rule)| (row, own(rule))).collect())
    }

    /// Removes some findings of the rules that need a sample, and returns their IDs. Those rules then clear nothing.
    pub(crate) fn withhold_sampled(&mut self, is_withheld: impl Fn(&FindingId) -> bool) -> Vec<FindingId> {
        let mut withheld = Vec::new();
        for (_, outcome) in self.0.iter_mut().filter(|(row, _)| RULES[**row].needs.contains(&Need::Sample)) {
            for finding in outcome.findings.extract_if(.., |finding| is_withheld(&finding.id)) {
                outcome.cleared = Cleared::nothing();
                withheld.push(finding.id);
            }
        }
        withheld
    }

    pub(crate) fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.0.values().flat_map(|outcome| &outcome.findings)
    }
}

/// Returns whether any rule needs a part of the evidence.
pub(crate) fn is_needed(need: Need) -> bool {
    RULES.iter().any(|rule| rule.needs.contains(&need))
}

impl Snapshot {
    /// Applies every rule.
    pub fn evaluate(&self) -> Evaluation {
        let mut all = Evaluation::default();
        self.gaps.iter().for_each(|gap| all.add_unknown(gap.unknown.clone()));

        let mut readings = Vec::with_capacity(RULES.len());
        for (row, rule) in RULES.iter().enumerate() {
            let mut outcome = match rule.evaluate {
                Evaluate::Polled(evaluate) => evaluate(&Input { snapshot: self, earlier: &all.findings }),
                Evaluate::Surveyed(_) => self.surveyed(row, &all.findings),
            };
            if self.gaps_of(rule).any(|gap| gap.is_stale) {
                outcome.cleared = Cleared::nothing();
                outcome.findings.iter_mut().chain(&mut outcome.effects).for_each(|found| found.is_current = false);
            }
            readings.push(all.add(rule, outcome));
        }

        all.continue_from(&self.open, self.now_ms);
        all.findings.sort_rows_by_key(Finding::urgency);
        all.checks = CheckId::ALL.iter().filter_map(|id| self.check(*id, &readings, &all)).collect();
        all.checks.sort_rows_by_key(|check| check.level);
        all
    }

    /// Returns the outcome of the last survey. What it said about a broker that has stopped since is out of date.
    fn surveyed(&self, row: usize, earlier: &[Finding]) -> Outcome {
        let Some(outcome) = self.survey.as_ref().and_then(|survey| survey.outcomes.0.get(&row)) else {
            return Outcome::unchecked();
        };
        // Its symptoms have ended with their cause, or the next survey reports them.
        if earlier.is_empty() && outcome.findings.is_empty() && !outcome.effects.is_empty() {
            return Outcome::unchecked();
        }

        let has_stopped = |finding: &mut Finding| {
            let mut stopped = self.nodes.down.iter().filter(|broker| !broker.is_live());
            stopped.any(|broker| finding.id.subject == Subject::Broker(broker.cause.broker))
        };
        let mut outcome = outcome.clone();
        outcome.effects.extend(outcome.findings.extract_if(.., has_stopped));
        outcome
    }

    fn gaps_of(&self, rule: &Rule) -> impl Iterator<Item = &Gap> {
        self.gaps.iter().filter(|gap| gap.needs.iter().any(|need| rule.needs.contains(need)))
    }

    /// Returns a check, unless its rules have nothing to report. `readings` has the order of the table.
    fn check(&self, id: CheckId, readings: &[(Option<Reading>, Option<Unknown>)], all: &Evaluation) -> Option<Check> {
        if id == CheckId::Hidden {
            let hidden = all.unknown.iter().find(|unknown| unknown.kind == UnknownKind::Hidden)?;
            return Some(Check::of(id, Reading::absent(0.0, Unit::Count, ""), &[], Some(hidden)));
        }

        let rules = || RULES.iter().zip(readings).filter(|(rule, _)| rule.check == id);
        let causes = Vec::from_iter(all.findings.iter().chain(&all.effects).filter(|found| found.check == Some(id)));
        let unseen = rules().find_map(|(_, (_, unseen))| unseen.as_ref());

        let reading = match rules().find_map(|(_, (reading, _))| reading.clone()) {
            Some(reading) => reading,
            None if causes.is_empty() && unseen.is_none() => return None,
            None => Reading::count(causes.len(), 0, String::new()),
        };
        let gap = rules().flat_map(|(rule, _)| self.gaps_of(rule)).map(|gap| &gap.unknown).next();
        Some(Check::of(id, reading, &causes, unseen.or(gap)))
    }
}

impl Evaluation {
    /// Returns whether current evidence shows that a problem does not exist.
    pub fn clears(&self, id: &FindingId) -> bool {
        self.covers(id) && !self.findings.iter().chain(&self.effects).any(|finding| finding.id == *id)
    }

    /// Returns whether every rule that can find a problem has checked its subject.
    pub fn covers(&self, id: &FindingId) -> bool {
        let mut rules = RULES.iter().zip(&self.cleared).filter(|(rule, _)| rule.kinds.contains(&id.kind));
        !self.cleared.is_empty() && rules.all(|(_, cleared)| cleared.contains(&id.subject))
    }

    /// Returns the findings of one check. Each finding belongs to exactly one.
    pub fn of_check(&self, id: CheckId) -> impl Iterator<Item = &Finding> {
        self.findings.iter().filter(move |finding| finding.check == Some(id))
    }

    /// Returns a check, if it has anything to report.
    pub fn check(&self, id: CheckId) -> Option<&Check> {
        self.checks.iter().find(|check| check.id == id)
    }

    /// Adds the outcome of the next rule. Returns its reading, and the first thing that it could not see.
    fn add(&mut self, rule: &Rule, outcome: Outcome) -> (Option<Reading>, Option<Unknown>) {
        let Outcome { findings, effects, cleared, unseen, reading } = outcome;
        let check = Some(rule.check);

        self.findings.extend(findings.into_iter().map(|finding| Finding { check, ..finding }));
        self.effects.extend(effects.into_iter().map(|effect| Finding { check, ..effect }));
        self.cleared.push(cleared);

        let first = unseen.first().cloned();
        unseen.into_iter().for_each(|unknown| self.add_unknown(Unknown { check, ..unknown }));
        (reading, first)
    }

    fn add_unknown(&mut self, unknown: Unknown) {
        if self.unknown.iter().all(|known| known.text != unknown.text) {
            self.unknown.push(unknown);
        }
    }

    /// Gives each finding its start, and keeps the `open` ones whose subject no rule has cleared or found again.
    fn continue_from(&mut self, open: &[Finding], now_ms: i64) {
        let mut starts: BTreeMap<&FindingId, Since> = BTreeMap::new();
        starts.extend(open.iter().filter_map(|old| Some((&old.id, old.since?))));

        for finding in self.findings.iter_mut().chain(&mut self.effects) {
            let first_seen = Since { ms: now_ms, or_earlier: true };
            finding.since = Some(starts.get(&finding.id).copied().or(finding.since).unwrap_or(first_seen));
        }

        let current = || self.findings.iter().chain(&self.effects);
        let ids: HashSet<&FindingId> = current().map(|found| &found.id).collect();
        // A rule's new finding about a subject replaces its old one, as when a stalled consumer is stopped.
        let is_replaced = |old: &FindingId| {
            let mut kinds = RULES.iter().filter(|rule| rule.kinds.contains(&old.kind)).flat_map(|rule| rule.kinds);
            kinds.any(|kind| ids.contains(&FindingId { kind: *kind, subject: old.subject.clone() }))
        };
        let lasts = |old: &&Finding| !ids.contains(&old.id) && !self.covers(&old.id) && !is_replaced(&old.id);

        let lasting = Vec::from_iter(open.iter().filter(lasts).map(|old| Finding { is_current: false, ..old.clone() }));
        self.findings.extend(lasting);
    }
}

#[cfg(test)]
mod tests;
