use std::sync::Arc;

use super::*;
use crate::survey::Survey;
use crate::{Kind, Severity};
use logbus_ops::health::Level;

fn finding(kind: Kind, subject: Subject, severity: Severity) -> Finding {
    Finding::new(kind, subject, severity, format!("the cause of {}", kind.name()), "")
}

fn premature(topic: &str) -> Finding {
    finding(Kind::RetentionPremature, Subject::Topic(topic.to_owned()), Severity::Warn)
}

fn row_of(kind: Kind) -> usize {
    RULES.iter().position(|rule| rule.kinds.contains(&kind)).expect("a rule finds every kind")
}

/// Returns a snapshot in which the last survey had this outcome for the retention.
fn surveyed(outcome: Outcome, open: &[Finding]) -> Snapshot {
    let mut survey = Survey::default();
    survey.outcomes.0.insert(row_of(Kind::RetentionPremature), outcome);

    let survey = Some(Arc::new(survey));
    let mut snapshot = Snapshot { now_ms: 9_000, survey, open: Arc::new(open.to_vec()), ..Snapshot::default() };
    snapshot.groups.is_complete = true;
    snapshot
}

fn listed(evaluation: &Evaluation) -> Vec<(String, bool)> {
    evaluation.findings.iter().map(|finding| (finding.id.subject.to_string(), finding.is_current)).collect()
}

#[test]
fn every_kind_alone_decides_its_check_and_the_overall_level() {
    for &kind in Kind::ALL {
        for severity in [Severity::Fail, Severity::Warn] {
            let rule = &RULES[row_of(kind)];
            let found = finding(kind, Subject::Cluster, severity);
            let strict = if found.is_guess() && severity == Severity::Warn { Level::Unknown } else { Level::Fail };

            let mut all = Evaluation::default();
            let mut readings = vec![(None, None); RULES.len()];
            readings[row_of(kind)] = all.add(rule, Outcome::of([found]));

            let check = Snapshot::default().check(rule.check, &readings, &all).unwrap();
            assert_eq!([check.level, all.overall(false).level], [severity.level(); 2], "{kind:?}");
            assert_eq!(all.overall(true).level, strict, "{kind:?}");
            assert_eq!(check.is_failure(true), strict == Level::Fail, "{kind:?}");
        }
    }
}

#[test]
fn what_is_unknown_ranks_between_a_failure_and_a_warning() {
    let levels = |severity: Option<Severity>, kind| {
        let findings = severity.map(|severity| Finding { severity, ..premature("a") });
        let evaluation = surveyed(Outcome::of(findings).lacking([Unknown::new(kind, "why")]), &[]).evaluate();
        [false, true].map(|is_strict| evaluation.overall(is_strict).level)
    };

    assert_eq!(levels(None, UnknownKind::Error), [Level::Unknown; 2]);
    assert_eq!(levels(Some(Severity::Warn), UnknownKind::Error), [Level::Unknown, Level::Fail]);
    assert_eq!(levels(Some(Severity::Fail), UnknownKind::Error), [Level::Fail; 2]);
    assert_eq!(levels(None, UnknownKind::Undecided), [Level::Ok, Level::Unknown]);
}

#[test]
fn a_subject_that_a_rule_has_not_checked_keeps_its_finding() {
    let only_b = Cleared::Only([Subject::Topic("b".to_owned())].into());
    let evaluation = surveyed(Outcome::default().with_cleared(only_b), &[premature("a"), premature("b")]).evaluate();

    assert_eq!(listed(&evaluation), [("a".to_owned(), false)]);
    assert_eq!(["a", "b"].map(|topic| evaluation.clears(&premature(topic).id)), [false, true]);
    assert_eq!(evaluation.overall(false).level, Level::Warn);
}

#[test]
fn a_finding_keeps_its_first_start() {
    let first = surveyed(Outcome::of([premature("a"), premature("b").began_at(Some(5))]), &[]).evaluate().findings;
    let starts = [Since { ms: 9_000, or_earlier: true }, Since { ms: 5, or_earlier: false }].map(Some);
    assert_eq!([first[0].since, first[1].since], starts);

    let again = Outcome::of([premature("a"), premature("b").began_at(Some(7))]);
    let later = Snapshot { now_ms: 20_000, ..surveyed(again, &first) }.evaluate().findings;
    assert_eq!([later[0].since, later[1].since], starts);
}

#[test]
fn stale_data_shows_the_last_known_state_and_clears_nothing() {
    let mut snapshot = surveyed(Outcome::of([premature("a")]), &[]);
    snapshot.gaps.push(Gap { needs: vec![Need::Retention], unknown: Unknown::error("timed out"), is_stale: true });
    let evaluation = snapshot.evaluate();

    assert_eq!(listed(&evaluation), [("a".to_owned(), false)]);
    assert!(!evaluation.clears(&premature("b").id));
    assert!(!Snapshot::default().evaluate().clears(&premature("b").id), "without a survey");
}

#[test]
fn only_a_finding_of_the_same_rule_replaces_an_open_one() {
    let overdue = finding(Kind::RetentionOverdue, Subject::Topic("a".to_owned()), Severity::Warn);
    let stalled = finding(Kind::CompactionStalled, Subject::Topic("a".to_owned()), Severity::Warn);
    let outcome = Outcome::of([overdue]).with_cleared(Cleared::nothing());

    let evaluation = surveyed(outcome, &[premature("a"), stalled]).evaluate();
    let kinds = Vec::from_iter(evaluation.findings.iter().map(|finding| finding.id.kind));
    assert_eq!(kinds, [Kind::RetentionOverdue, Kind::CompactionStalled]);
}

#[test]
fn an_effect_counts_toward_the_level_and_is_not_cleared() {
    let effect = Finding { severity: Severity::Fail, ..premature("a") };
    let outcome = Outcome { effects: vec![effect], ..Outcome::of([premature("b")]) };
    let evaluation = surveyed(outcome, &[premature("a")]).evaluate();

    assert_eq!(listed(&evaluation), [("b".to_owned(), true)]);
    assert!(!evaluation.clears(&premature("a").id));
    assert_eq!(
        [evaluation.check(CheckId::Retention).unwrap().level, evaluation.overall(false).level],
        [Level::Fail; 2]
    );
}
