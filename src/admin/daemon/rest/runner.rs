//! Runs the actions of REST requests, and passes their descriptions to the audit log and their warnings to the client.

use std::sync::Arc;

use axum::extract::{FromRequestParts, Request};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::Response;
use parking_lot::Mutex;

use super::evidence;
use crate::access::audit::AuditNote;
use crate::clusters::Caller;
use crate::error::{ApiResult, Problem, one_line};
use logbus_actions::{Action, Consent, Context, Mode, Report, preview_or_run};

/// Maximum number and length of `Warning` headers. Proxies reject responses with large headers.
const MAX_WARNINGS: usize = 4;
const MAX_WARNING_CHARS: usize = 400;

/// What a handler adds to its response, whether it succeeds or fails.
#[derive(Default)]
struct Notes {
    audit: Option<AuditNote>,
    /// The texts of the `Warning` headers.
    warnings: Vec<String>,
    /// Whether a part of the change has failed or is unconfirmed.
    is_partial: bool,
}

/// An extractor that runs actions as the caller.
pub(crate) struct Runner {
    pub(super) context: Context,
    /// A request is an explicit order, as in Confluent's API, so it is its own consent.
    consent: Consent,
    notes: Arc<Mutex<Notes>>,
}

impl Runner {
    /// Returns the runner for a request that can delete records as a side effect, which only `execute=true` confirms.
    pub(super) fn confirmed_by(self, execute: bool) -> Runner {
        Runner { consent: Consent::from_flag(execute), ..self }
    }

    /// Runs or previews an action on one resource, whose error becomes the response.
    pub(super) async fn run<A: Action>(&self, action: A, validate_only: bool) -> ApiResult<(Report, A::Output)> {
        let (mut report, output) = self.run_each(action, validate_only).await?;
        let error = report.items.iter_mut().find_map(|item| item.error.take());
        error.map_or(Ok((report, output)), |error| Err(error.into()))
    }

    /// Runs or previews an action whose response has a result for each resource.
    pub(super) async fn run_each<A: Action>(
        &self,
        action: A,
        validate_only: bool,
    ) -> logbus_actions::Result<(Report, A::Output)> {
        self.notes.lock().audit = validate_only.then_some(AuditNote::Preview);
        let (report, output) = preview_or_run(&self.context, action, Mode::new(validate_only, self.consent)).await?;
        self.note_warnings(&report);
        Ok((report, output))
    }

    fn note_warnings(&self, report: &Report) {
        let warnings = report
            .problems
            .iter()
            .chain(&report.denied)
            .map(one_line)
            .chain(report.warnings.iter().map(ToString::to_string));
        let shorten = |text: String| text.replace("\n ", "").chars().take(MAX_WARNING_CHARS).collect();

        let mut notes = self.notes.lock();
        notes.warnings = warnings.take(MAX_WARNINGS).map(shorten).collect();
        notes.is_partial = report.errors().next().is_some();
    }
}

impl<S: Sync> FromRequestParts<S> for Runner {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> ApiResult<Runner> {
        let Caller(caller) = Caller::from_request_parts(parts, state).await?;
        let notes: Arc<Mutex<Notes>> = parts.extensions.get().cloned().unwrap_or_default();
        let shared = Arc::clone(&notes);
        let audit = Arc::new(move |text| shared.lock().audit = Some(AuditNote::Change(text)));
        Ok(Runner { context: Context { audit, ..caller.action_context() }, consent: Consent::Given, notes })
    }
}

/// Attaches the handler's notes to its response.
pub(super) async fn attach_notes(mut request: Request, next: Next) -> Response {
    let notes = Arc::<Mutex<Notes>>::default();
    request.extensions_mut().insert(Arc::clone(&notes));
    let mut response = next.run(request).await;
    let Notes { audit, warnings, is_partial } = std::mem::take(&mut *notes.lock());
    response.headers_mut().extend(evidence::warnings(warnings));
    if response.status().is_success() {
        response.headers_mut().extend(evidence::partial(is_partial));
    }
    if let Some(note) = audit {
        response.extensions_mut().insert(note);
    }
    response
}
