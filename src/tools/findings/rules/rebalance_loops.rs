//! Finds the groups that keep rebalancing, although their verdict does not expect them to run. Like the limits in
//! records, that starts no alert.

use super::groups::{cleared, explained, verdicts};
use crate::group::{about, with_reason};
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{Condition, Evidence, Finding, GroupVerdict, Kind, Severity};
use logbus_ops::health::Unit;

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let mut outcome = Outcome::default();
    let causes = explained::Causes::of(input);
    for group in verdicts(input).iter().filter(|group| group.condition == Condition::Rebalancing) {
        let is_reported = group.findings.iter().any(|found| found.id.kind == Kind::GroupRebalancing);
        if !is_reported && !input.snapshot.policy.has_limit(&group.group) {
            causes.add(finding(group), group, &mut outcome);
        }
    }

    // The check also counts the loops that the verdicts have reported.
    let reported = input.earlier.iter().filter(|found| found.id.kind == Kind::GroupRebalancing);
    outcome.effects.extend(reported.map(|found| Finding { severity: Severity::Warn, ..found.clone() }));

    let loops = [&outcome.effects[..], &outcome.findings].concat();
    outcome.reading = (!loops.is_empty()).then(|| Reading::of_findings(&loops));
    outcome.with_cleared(cleared::recovered(input))
}

fn finding(group: &GroupVerdict) -> Finding {
    let why = group.cause.as_ref();
    let cause = with_reason(group.sentence(), why.and_then(|why| why.sentence.as_deref()));
    let reason = why.and_then(|why| why.reason);

    Finding {
        effects: Vec::from_iter(why.and_then(|why| why.caution.clone())),
        evidence: Evidence::GroupLimit { value: None, limit: 0.0, unit: Unit::Count, reason },
        ..about(&group.group, Kind::GroupRebalancing, Severity::Warn, cause, group.next())
    }
}
