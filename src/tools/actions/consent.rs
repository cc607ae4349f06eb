//! The rule that a change which deletes records, or cannot be undone, runs only with the user's consent.

use crate::{ActionError, Failure, Report, Result, Risk};

/// Whether the user has accepted that a change may delete records or be permanent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consent {
    /// The user passed `--execute`, answered yes, or sent a request that orders exactly this loss.
    Given,
    /// The user has not said so. Silence is a no.
    Absent,
}

/// What a caller wants done with an action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Show the change.
    Preview,
    /// Make the change.
    Run(Consent),
}

impl Mode {
    /// Returns the mode of a command that shows a preview until it gets `--execute`.
    pub const fn preview_unless(execute: bool) -> Mode {
        if execute { Mode::Run(Consent::Given) } else { Mode::Preview }
    }

    /// Returns the mode of a command that acts at once, and has no way to confirm a change.
    pub const fn run_unless(dry_run: bool) -> Mode {
        Mode::new(dry_run, Consent::Absent)
    }

    /// Returns the mode of a command that acts at once.
    pub const fn new(dry_run: bool, consent: Consent) -> Mode {
        if dry_run { Mode::Preview } else { Mode::Run(consent) }
    }
}

impl Consent {
    /// Returns the consent that a flag such as `--execute` gives.
    pub const fn from_flag(is_set: bool) -> Consent {
        if is_set { Consent::Given } else { Consent::Absent }
    }

    /// Fails with the refusal of a change, if it has one, unless consent is given.
    pub(crate) fn require(self, refusal: Option<ActionError>) -> Result<()> {
        refusal.filter(|_| self == Consent::Absent).map_or(Ok(()), Err)
    }
}

/// Returns the error of running a previewed change without consent, if it needs consent. `title` is an imperative.
pub(crate) fn refusal_of(title: &str, preview: &Report) -> Option<ActionError> {
    if !preview.is_permanent() {
        return None;
    }
    // Consent would not help, so the obstacle is the better message.
    if let Some(blocked) = &preview.blocked {
        return Some(blocked.clone());
    }

    let harm = if preview.risk == Risk::DeletesRecords { "can delete records" } else { "cannot be undone" };
    let effects = preview.warnings.iter().flat_map(|warning| warning.text.lines());
    Some(refusal(title, harm).with_details(effects.map(str::to_owned).collect()))
}

/// Like [`refusal_of`], for a change of which only the worst case is known. `cause` has prevented its preview.
pub(crate) fn refusal_of_unassessed(title: &str, worst: Risk, cause: Option<&ActionError>) -> Option<ActionError> {
    if worst < Risk::Irreversible {
        return None;
    }

    let harm = if worst == Risk::DeletesRecords { "may delete records" } else { "may be permanent" };
    Some(match cause {
        None => refusal(title, harm),
        // The change itself would fail for the same reason.
        Some(cause)
            if cause.code.is_some() || cause.is_conflict() || cause.is_guarded() || cause.failure != Failure::Other =>
        {
            cause.clone()
        }
        Some(cause) => refusal(title, harm).with_details(vec![format!("its risks are unknown: {}", cause.message)]),
    })
}

fn refusal(title: &str, harm: &str) -> ActionError {
    ActionError {
        failure: Failure::Unconfirmed,
        message: format!("refusing to {title} without confirmation, because that {harm}"),
        hint: Some("nothing was changed; add --execute to confirm it, or --dry-run to preview it".to_owned()),
        hint_is_for_commands: true,
        ..ActionError::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::ErrorCode;

    #[test]
    fn only_a_permanent_change_needs_consent() {
        let is_refused = |report: Report| {
            assert!(Consent::Given.require(refusal_of("do it", &report)).is_ok());
            Consent::Absent
                .require(refusal_of("do it", &report))
                .is_err_and(|error| error.failure == Failure::Unconfirmed)
        };

        assert!(is_refused(Report { risk: Risk::DeletesRecords, ..Report::new("") }));
        assert!(is_refused(Report { risk: Risk::Irreversible, ..Report::new("") }));
        assert!(is_refused(Report { confirm_with: Some("t".to_owned()), ..Report::new("") }));
        assert!(!is_refused(Report { risk: Risk::Destructive, ..Report::new("") }));
        assert!(!is_refused(Report { risk: Risk::DeletesRecords, ..Report::unchanged("") }));
    }

    #[test]
    fn an_unknown_risk_counts_as_the_worst_one() {
        let slow = ActionError::failed("the cluster did not respond in time");
        let check =
            |consent: Consent, worst, cause| consent.require(refusal_of_unassessed("do it", worst, Some(cause)));

        assert_eq!(check(Consent::Absent, Risk::DeletesRecords, &slow).unwrap_err().failure, Failure::Unconfirmed);
        assert!(check(Consent::Given, Risk::DeletesRecords, &slow).is_ok());
        assert!(check(Consent::Absent, Risk::Destructive, &slow).is_ok());

        let invalid = ActionError::failed("invalid").with_code(ErrorCode::InvalidConfig);
        assert_eq!(check(Consent::Absent, Risk::DeletesRecords, &invalid).unwrap_err().message, "invalid");
    }
}
