//! The outcome of a rule whose evidence a survey lacks.

use crate::reading::Reading;
use crate::rule::Outcome;
use crate::{CheckId, Unknown};
use logbus_ops::health::{Absence, Fact, Inspection};

/// Skips the check if the cluster does not offer the fact. Otherwise the check is unknown. `reading` has no value.
pub(crate) fn absent(inspection: &Inspection, fact: Fact, check: CheckId, reading: Reading) -> Outcome {
    let detail = match inspection.absences.of(fact) {
        Some(Absence::NotOffered) => return Outcome::default().with_reading(reading),
        Some(Absence::Failed(error)) => error.clone(),
        None => reading.detail,
    };
    Outcome::default().lacking([incomplete(check, &detail)]).with_reading(Reading { detail, ..reading })
}

/// Returns the reason for a check that an error has left without a result.
pub(crate) fn incomplete(check: CheckId, why: &str) -> Unknown {
    Unknown::error(format!("the check \"{}\" is incomplete: {why}", check.title()))
}
