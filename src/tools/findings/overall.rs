//! The overall level of a cluster. Every exit code and status comes from it.

use crate::group_check::{self, and_more};
use crate::survey::Survey;
use crate::{Check, CheckId, Completeness, Finding, GroupVerdict, Severity};
use logbus_ops::health::Level;

/// The kind of reason why a cluster is not known to be healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownKind {
    /// A request failed, or a node does not respond.
    Error,
    /// ACLs or grants hide a part of the cluster.
    Hidden,
    /// Nothing has failed, but a result is still to come.
    Pending,
    /// A strict run has found a group that may be a dead service.
    Guess,
}

/// A reason why a cluster is not known to be healthy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// The kind of reason.
    pub kind: UnknownKind,
    /// The check that it is about, unless it is about a poll.
    pub check: Option<CheckId>,
    /// The description.
    pub text: String,
    /// The command that shows more detail.
    pub next: String,
}

impl Unknown {
    /// Creates a reason that is about no single check.
    pub fn new(kind: UnknownKind, text: impl Into<String>) -> Unknown {
        Unknown { kind, check: None, text: text.into(), next: "logbus doctor".to_owned() }
    }

    fn of_check(id: CheckId, completeness: &Completeness) -> Option<Unknown> {
        let Completeness::Unanswered(why) = completeness else { return None };
        let kind = if id == CheckId::Hidden { UnknownKind::Hidden } else { UnknownKind::Error };
        let text = match id {
            CheckId::Hidden | CheckId::Groups | CheckId::Connectors => why.clone(),
            CheckId::LostRecords => format!("it is unknown whether records were lost: {why}"),
            _ => format!("the check \"{}\" is incomplete: {why}", id.title()),
        };

        let mut unknown = Unknown { check: Some(id), ..Unknown::new(kind, text) };
        if matches!(id, CheckId::Groups | CheckId::Lag) {
            "logbus lag".clone_into(&mut unknown.next);
        }
        Some(unknown)
    }
}

/// The overall level of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overall {
    /// The first that applies of fail, unknown, warn and ok.
    pub level: Level,
    /// The reasons why the cluster is not known to be healthy. A cluster that fails may have some too.
    pub unknown: Vec<Unknown>,
}

impl Overall {
    /// Ranks the problems and the unknowns. What is unknown outranks a warning, because it may hide a failure.
    fn new(worst: Option<Severity>, unknown: Vec<Unknown>) -> Overall {
        let level = match worst {
            Some(Severity::Fail) => Level::Fail,
            _ if !unknown.is_empty() => Level::Unknown,
            Some(Severity::Warn) => Level::Warn,
            None => Level::Ok,
        };
        Overall { level, unknown }
    }

    /// Returns the level of a single run. It follows the checks, whose limits let the user tolerate some findings.
    ///
    /// With `is_strict`, a warning fails, and a guess or a running group without a verdict is unknown.
    pub(crate) fn of_checks(checks: &[Check], groups: &[GroupVerdict], is_strict: bool) -> Overall {
        let mut unknown =
            Vec::from_iter(checks.iter().filter_map(|check| Unknown::of_check(check.id, &check.completeness)));
        drop_repetitions(&mut unknown);

        if is_strict {
            let of_groups =
                |kind, text, next: &str| Unknown { kind, check: Some(CheckId::Groups), text, next: next.to_owned() };
            for check in checks.iter().filter(|check| check.is_guess) {
                let next = check.next.as_deref().unwrap_or("logbus lag");
                unknown.push(of_groups(UnknownKind::Guess, check.detail.clone(), next));
            }
            let undecided = Vec::from_iter(awaiting_verdict(groups));
            if let Some(first) = undecided.first() {
                let text = first.sentence() + &and_more(undecided.len());
                unknown.push(of_groups(UnknownKind::Pending, text, "logbus wait --until healthy"));
            }
        }

        let severity =
            |check: &Check| if check.is_failure(is_strict) { Some(Severity::Fail) } else { Severity::of(check.level) };
        Overall::new(checks.iter().filter_map(severity).min(), unknown)
    }

    /// Returns the level of a poller, whose findings are newer than its survey. `unknown` is what its polls lack.
    pub fn of_polls(
        findings: &[Finding],
        groups: &[GroupVerdict],
        survey: Option<&Survey>,
        mut unknown: Vec<Unknown>,
    ) -> Overall {
        // An outage explains why a survey or a group lacks data.
        if !findings.iter().any(Finding::hides_data) {
            if let Some(survey) = survey {
                let readings = survey.readings.iter();
                unknown.extend(readings.filter_map(|reading| Unknown::of_check(reading.check, &reading.completeness)));
                unknown.extend(survey.coverage.hidden.iter().map(|what| Unknown::new(UnknownKind::Hidden, what)));
            }
            let of_groups = group_check::unanswered(groups).map(Completeness::Unanswered);
            unknown.extend(of_groups.and_then(|completeness| Unknown::of_check(CheckId::Groups, &completeness)));
        }
        drop_repetitions(&mut unknown);

        Overall::new(findings.iter().map(|finding| finding.severity).min(), unknown)
    }

    /// Returns the reasons of one kind.
    pub fn unknown_of(&self, kind: UnknownKind) -> impl Iterator<Item = &Unknown> {
        self.unknown.iter().filter(move |unknown| unknown.kind == kind)
    }
}

/// Removes the reasons that follow from another one.
fn drop_repetitions(unknown: &mut Vec<Unknown>) {
    if unknown.iter().any(|reason| reason.kind == UnknownKind::Hidden) {
        unknown.retain(|reason| matches!(reason.check, None | Some(CheckId::Hidden | CheckId::Connectors)));
    }
    if unknown.iter().any(|reason| reason.check == Some(CheckId::Groups)) {
        unknown.retain(|reason| reason.check != Some(CheckId::Lag));
    }
}

/// Returns the running groups that have no verdict yet. One without members can only be stopped, and scripts wait for
/// a healthy cluster after they reset it.
pub(crate) fn awaiting_verdict(groups: &[GroupVerdict]) -> impl Iterator<Item = &GroupVerdict> {
    groups.iter().filter(|group| group.level() == Level::Unknown && group.may_have_members && !group.is_unanswered())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(level: Level, completeness: Completeness) -> Check {
        Check { level, completeness, ..Check::unknown(CheckId::Quorum, "") }
    }

    fn unanswered() -> Completeness {
        Completeness::Unanswered("timed out".to_owned())
    }

    /// Returns the level without and with `--strict`.
    fn levels(checks: &[Check]) -> [Level; 2] {
        [false, true].map(|is_strict| Overall::of_checks(checks, &[], is_strict).level)
    }

    #[test]
    fn an_unanswered_check_ranks_between_a_failure_and_a_warning() {
        let unknown = check(Level::Unknown, unanswered());
        assert_eq!(levels(&[check(Level::Ok, Completeness::Complete), unknown.clone()]), [Level::Unknown; 2]);
        assert_eq!(levels(&[check(Level::Fail, Completeness::Complete), unknown]), [Level::Fail; 2]);
        assert_eq!(levels(&[check(Level::Warn, unanswered())]), [Level::Unknown, Level::Fail]);
    }

    #[test]
    fn a_check_that_does_not_apply_or_awaits_a_verdict_is_green() {
        let checks = [Completeness::NotApplicable, Completeness::Pending].map(|why| check(Level::Unknown, why));
        assert_eq!(levels(&checks), [Level::Ok; 2]);
    }

    #[test]
    fn a_strict_run_fails_for_a_warning_but_is_unknown_for_a_guess() {
        let warning = check(Level::Warn, Completeness::Complete);
        let guess = Check { is_guess: true, ..warning.clone() };
        assert_eq!(levels(std::slice::from_ref(&guess)), [Level::Warn, Level::Unknown]);
        assert_eq!(levels(&[guess, warning]), [Level::Warn, Level::Fail]);
    }
}
