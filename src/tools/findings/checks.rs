//! Derives the checks of a survey from the findings. A check shows a reading, and has the severity of the findings
//! that count toward it. No finding depends on a check.

use crate::reading::Reading;
use crate::survey::Survey;
use crate::{Check, CheckId, Finding, Severity};
use logbus_ops::health::Level;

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

fn check<'a>(reading: &Reading, findings: impl Iterator<Item = &'a Finding>) -> Check {
    let Reading { check: id, value, limit, unit, .. } = *reading;
    let causes = findings.filter_map(|finding| Some((severity_in(reading, finding)?, finding)));
    let detail = reading.detail.clone();
    let mut check = Check { id, level: Level::Unknown, value, limit, unit, detail, next: None };

    if let Some((severity, worst)) = causes.min_by_key(|(severity, _)| *severity) {
        check.level = severity.level();
        check.next = Some(reading.next.clone().unwrap_or_else(|| worst.next.clone()));
        // A poller's findings are newer than its readings.
        if check.detail.is_empty() {
            check.detail.clone_from(&worst.cause);
        }
    } else if reading.is_within_limit() {
        check.level = Level::Ok;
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
        _ => is_listed.then_some(finding.severity),
    }
}

/// Returns what ACLs hid from the checks, if anything. The cluster must not be called healthy then.
pub fn hidden(checks: &[Check]) -> Option<&str> {
    checks.iter().find(|check| check.id == CheckId::Hidden).map(|check| check.detail.as_str())
}

#[cfg(test)]
mod tests;
