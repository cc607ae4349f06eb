//! Marks a description of brokers whose figures cover only what the principal may describe.

use serde::Serialize;

use logbus_client::Visibility;

/// A result, and whether ACLs hide a part of it.
#[derive(Serialize)]
pub(super) struct Viewed<'a, T> {
    #[serde(flatten)]
    result: &'a T,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) partial_view: bool,
    #[serde(skip)]
    gap: Option<String>,
}

impl<'a, T> Viewed<'a, T> {
    pub(super) fn new(result: &'a T, visibility: Visibility) -> Viewed<'a, T> {
        let gap = visibility.ignoring_groups().gap();
        Viewed { result, partial_view: gap.is_some(), gap }
    }

    pub(super) fn print_note(&self) {
        if let Some(gap) = &self.gap {
            note!("note: {gap}");
        }
    }
}
