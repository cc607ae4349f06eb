//! Marks a description of brokers whose figures cover only what the principal may describe.

use serde::Serialize;

use crate::reporter::Reporter;
use logbus_client::Visibility;

/// A result, and whether ACLs hide a part of it.
#[derive(Serialize)]
pub(super) struct Viewed<'a, T> {
    #[serde(flatten)]
    result: &'a T,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) partial_view: bool,
}

impl<'a, T> Viewed<'a, T> {
    pub(super) fn new(result: &'a T, visibility: Visibility, reporter: &mut Reporter) -> Viewed<'a, T> {
        reporter.note_view(visibility.ignoring_groups());
        Viewed { result, partial_view: visibility.ignoring_groups() != Visibility::COMPLETE }
    }
}
