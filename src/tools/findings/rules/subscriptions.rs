//! Finds the groups whose members share a topic, but subscribe to different ones.

use super::groups::{cleared, findings_of};
use crate::Kind;
use crate::rule::{Input, Outcome};

pub(super) fn evaluate(input: &Input<'_>) -> Outcome {
    const KIND: Kind = Kind::GroupSubscriptionsDiffer;
    Outcome::of(findings_of(input, KIND)).with_cleared(cleared::with_verdict(input, KIND))
}
