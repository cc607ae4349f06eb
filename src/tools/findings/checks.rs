//! Derives the checks from the findings. A check shows a reading, and has the severity of the findings that count
//! toward it. No finding depends on a check.

use crate::reading::Reading;
use crate::snapshot::ConnectFacts;
use crate::survey::Survey;
use crate::{Check, CheckId, Completeness, Finding, Kind, Severity, connectors, uploads};
use logbus_model::TimestampMs;
use logbus_ops::health::Level;
use logbus_ops::tiering::Tiers;

/// Returns a check for each reading of the survey. `findings` are those of the whole snapshot.
pub(crate) fn derive(survey: &Survey, findings: &[Finding]) -> Vec<Check> {
    let mut checks = Vec::new();
    for reading in &survey.readings {
        let mut check = check(reading, findings.iter().chain(&survey.withheld));
        if check.level == Level::Ok {
            survey.coverage.qualify(&mut check);
        }
        checks.push(check);
    }

    checks.extend(survey.coverage.hidden.iter().map(|what| Check::unknown(CheckId::Hidden, what)));
    checks
}

/// Returns the check of the connectors, which needs no survey.
pub fn of_connectors(connect: &ConnectFacts) -> Check {
    let current = || connect.unhealthy().filter(|connector| connect.is_current(*connector));
    let findings = Vec::from_iter(current().filter_map(connectors::finding));
    check(&connectors::health::reading(current(), &connect.outages), &findings)
}

/// Returns the check of the uploads, which needs no survey.
pub fn of_uploads(tiers: &Tiers) -> Check {
    let findings = uploads::evaluate(tiers, TimestampMs::now().0);
    check(&uploads::reading(tiers, &findings), &findings)
}

/// Returns the check that shows a reading. This is the only place where a check gets a severity.
pub(crate) fn check<'a>(reading: &Reading, findings: impl IntoIterator<Item = &'a Finding>) -> Check {
    let Reading { check: id, value, limit, unit, detail, next, completeness, .. } = reading.clone();
    let mut check =
        Check { id, level: Level::Unknown, value, limit, unit, detail, next, completeness, is_guess: false };

    let causes = findings.into_iter().filter_map(|finding| Some((severity_in(reading, finding)?, finding)));
    if let Some((severity, worst)) = causes.min_by_key(|(severity, finding)| (*severity, finding.is_guess())) {
        check.level = severity.level();
        check.is_guess = worst.is_guess();
        check.next.get_or_insert_with(|| worst.next.clone());
        // A poller's findings are newer than its readings.
        if check.detail.is_empty() {
            check.detail.clone_from(&worst.cause);
        }
    } else if reading.passes() {
        check.level = Level::Ok;
        // Records that were set aside for a routine reason can still be listed.
        if id != CheckId::SetAside {
            check.next = None;
        }
    } else if check.completeness == Completeness::Complete {
        check.completeness = Completeness::Unanswered("it is above its limit, and the cause is unknown".to_owned());
    }
    check
}

/// Returns the severity with which a finding counts toward a check, if it does.
fn severity_in(reading: &Reading, finding: &Finding) -> Option<Severity> {
    let is_listed = finding.check() == Some(reading.check);
    // The partition checks count the effects of any cause, and the user may tolerate some.
    let has_effects = finding.impact().is_some() && reading.is_above_limit();
    match reading.check {
        CheckId::Offline | CheckId::UnderReplicated | CheckId::UnderMinIsr => has_effects.then_some(Severity::Fail),
        CheckId::Tombstones => has_effects.then_some(Severity::Warn),
        // The partition checks fail for any damage that a fenced broker causes.
        CheckId::FencedBrokers => is_listed.then_some(Severity::Warn),
        CheckId::SlowBrokers if finding.is_demotion() => reading.is_above_limit().then_some(Severity::Warn),
        CheckId::RebalanceLoops => (finding.id.kind == Kind::GroupRebalancing).then_some(Severity::Warn),
        // A forecast says nothing about whether the group keeps up now.
        CheckId::Groups if finding.id.kind == Kind::UnreadExpiring => None,
        // While a Connect cluster does not respond, only a failure decides the check.
        CheckId::Connectors if reading.value.is_none() => None,
        _ => is_listed.then_some(finding.severity),
    }
}

#[cfg(test)]
mod tests;
