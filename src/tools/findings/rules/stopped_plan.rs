//! Finds a reassignment plan that has moves left, and no process to start them.

use crate::collect::{Collected, Unread};
use crate::reading::Reading;
use crate::rule::{Input, Outcome};
use crate::{CheckId, Fix, Kind, Severity};
use logbus_ops::health::Unit;

pub(super) fn evaluate(_: &Input<'_>, collected: &Collected) -> Outcome {
    let state = match &collected.plans {
        Ok(state) => state,
        Err(Unread::NotOffered(_)) => return Outcome::default(),
        Err(Unread::Skipped) => return Outcome::unchecked(),
        Err(Unread::Failed(unknown)) => {
            return Outcome::default().with_reading(Reading::absent(0.0, Unit::Count, "")).lacking([unknown.clone()]);
        }
    };
    let Some(plan) = &state.stopped else { return Outcome::default() };

    let reading = Reading::count(plan.moves_left, 0, plan.headline.clone());
    let finding = reading.finding(CheckId::StoppedPlan, Kind::PlanStopped, Severity::Warn, Fix::ResumePlan);
    Outcome::of([finding]).with_reading(reading)
}
