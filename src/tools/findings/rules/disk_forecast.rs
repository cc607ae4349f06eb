//! Reports the disks that are forecast to be full. Only a poller has forecasts.

use crate::Kind;
use crate::rule::{Input, Outcome};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    let forecasts = input.snapshot.forecasts.iter().filter(|finding| finding.id.kind == Kind::DiskFilling);
    Outcome::of(forecasts.cloned()).with_cleared(super::disk::cleared(input.snapshot))
}
