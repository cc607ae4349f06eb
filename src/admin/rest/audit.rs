//! Lets a handler describe its change for the audit log, whether it then succeeds or fails.

use std::convert::Infallible;
use std::sync::Arc;

use axum::extract::{FromRequestParts, Request};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use parking_lot::Mutex;

use crate::access::audit::AuditNote;

/// Maximum number of items that a note lists.
const MAX_LISTED: usize = 20;

/// An extractor for the note of the request. The last note counts.
#[derive(Clone, Default)]
pub(crate) struct Audit(Arc<Mutex<Option<AuditNote>>>);

impl Audit {
    /// Notes the change that the request asks for, in the imperative, because it may still fail.
    pub(super) fn change(&self, text: String) {
        self.change_unless(false, text);
    }

    /// Notes a change, or that it is only previewed.
    pub(super) fn change_unless(&self, validate_only: bool, text: String) {
        *self.0.lock() = Some(if validate_only { AuditNote::Preview } else { AuditNote::Change(text) });
    }
}

impl<S: Sync> FromRequestParts<S> for Audit {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Audit, Infallible> {
        Ok(parts.extensions.get::<Audit>().cloned().unwrap_or_default())
    }
}

/// Attaches the handler's note to its response.
pub(super) async fn attach_note(mut request: Request, next: Next) -> Response {
    let audit = Audit::default();
    request.extensions_mut().insert(audit.clone());
    let mut response = next.run(request).await;
    if let Some(note) = audit.0.lock().take() {
        response.extensions_mut().insert(note);
    }
    response
}

/// Joins the first items of a list, and counts the others.
pub(super) fn list(items: impl IntoIterator<Item = String>) -> String {
    let mut items = items.into_iter();
    let listed = items.by_ref().take(MAX_LISTED).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 if listed.is_empty() => "none".to_owned(),
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
