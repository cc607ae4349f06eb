//! Finds the groups whose committed offsets went backward.

use super::groups::{cleared, findings_of};
use crate::Kind;
use crate::rule::{Input, Outcome};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    Outcome::of(findings_of(input, Kind::GroupRewound)).with_cleared(cleared::with_verdict(input, Kind::GroupRewound))
}
