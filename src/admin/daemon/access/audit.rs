//! The audit log: one event for every change, record read, query and sign-in.

mod details;
mod event;
mod file;
mod reads;

use std::time::{Duration, Instant};

use axum::RequestExt as _;
use axum::body::HttpBody as _;
use axum::extract::{ConnectInfo, MatchedPath, RawPathParams, Request};
use axum::http::request::Parts;
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use parking_lot::Mutex;

pub use event::{AuditEvent, ClientChange, EventKind, Outcome};
pub use file::AuditFile;
pub(crate) use reads::RecentReads;

use self::details::Details;
use super::{Identity, permissions};
use crate::http::REPLAYED;
use crate::http::middleware::REQUEST_ID;
use crate::{ConnectionInfo, Daemon, Problem};

/// Maximum number of denials per minute for callers who did not authenticate. Anyone could fill the disk with them.
const MAX_ANONYMOUS_DENIALS: u32 = 600;
/// Maximum length of a text that comes from the client, in bytes.
const MAX_TEXT_LEN: usize = 1_000;

/// A handler's description of its request, attached to the response. Without one, the route describes the change.
#[derive(Clone, Debug)]
pub(crate) enum AuditNote {
    /// The request only previewed a change, so it is not audited.
    Preview,
    /// The request made or attempted this change. The text holds no secret and no record content.
    Change(String),
}

/// The destination of audit events.
pub trait AuditSink: Send + Sync {
    /// Records an event.
    fn record(&self, event: &AuditEvent);
}

/// Limits the rate of denials for callers who did not authenticate.
#[derive(Default)]
pub(crate) struct DenialLimiter(Mutex<Window>);

#[derive(Default)]
struct Window {
    start: Option<Instant>,
    admitted: u32,
    left_out: u64,
}

impl DenialLimiter {
    /// Returns how many events were left out before this one, or `None` to leave it out as well.
    fn admit(&self, now: Instant) -> Option<u64> {
        let mut window = self.0.lock();
        if window.start.is_none_or(|start| now - start >= Duration::from_secs(60)) {
            (window.start, window.admitted) = (Some(now), 0);
        }
        if window.admitted == MAX_ANONYMOUS_DENIALS {
            window.left_out += 1;
            return None;
        }
        window.admitted += 1;
        Some(std::mem::take(&mut window.left_out))
    }
}

/// An event in progress. It is recorded on drop, so that neither a panic nor a shutdown loses it.
pub(crate) struct Audit {
    daemon: Daemon,
    event: AuditEvent,
    details: Details,
    is_preview: bool,
    /// Whether the event is left out if it repeats a recent one and is not a denial.
    is_deduplicated: bool,
}

impl Audit {
    /// Starts the event of a change or a read. `subject` is the Schema Registry subject that the request changes.
    pub(crate) fn of_request(
        daemon: &Daemon,
        request: &Parts,
        identity: Option<&Identity>,
        cluster: Option<String>,
        subject: Option<&str>,
    ) -> Audit {
        let is_read = request.method.is_safe() || permissions::is_query_request(&request.extensions);
        let kind = if is_read { EventKind::Read } else { EventKind::Change };
        // The query string of a read can have a search text, which is record content.
        let target =
            request.uri.path_and_query().map_or("", |target| if is_read { target.path() } else { target.as_str() });
        // Show a custom action as clients write it.
        let line = format!("{} {}", request.method, target.replace("/~", ":"));
        let mut audit =
            Audit::of_session(daemon, request, kind, &line, identity.and_then(|caller| caller.user.clone()));
        audit.event.cluster = cluster;
        audit.event.client_change = subject.map(|subject| ClientChange::Subject(truncated(subject)));
        audit.event.request = Some(truncated(&line));
        audit
    }

    /// Starts the event of signing in or out.
    pub(super) fn of_session(
        daemon: &Daemon,
        request: &Parts,
        kind: EventKind,
        method: &str,
        user: Option<String>,
    ) -> Audit {
        let event = AuditEvent {
            user,
            address: request.extensions.get::<ConnectInfo<ConnectionInfo>>().map(|info| info.peer_addr),
            forwarded_for: header(request, "x-forwarded-for"),
            request_id: header(request, REQUEST_ID.as_str()),
            ..AuditEvent::new(kind, truncated(method))
        };
        Audit { daemon: daemon.clone(), event, details: Details::default(), is_preview: false, is_deduplicated: false }
    }

    pub(super) fn succeed(mut self) {
        self.event.outcome = Outcome::Done;
    }

    pub(crate) fn deny(mut self, problem: &Problem) {
        self.event.outcome = if problem.status().is_server_error() { Outcome::Failed } else { Outcome::Denied };
        self.event.status = Some(problem.status().as_u16());
        self.event.reason = Some(truncated(&problem.clone().into_message()));
    }

    /// Runs a record read or a query, and records its outcome. Unlike a change, it ends if the client disconnects.
    pub(crate) async fn read(mut self, request: Request, next: Next) -> Response {
        self.is_deduplicated = request.method().is_safe();
        let response = next.run(request).await;
        self.finish(&response);
        response
    }

    /// Runs a change and records its outcome.
    pub(crate) async fn run(mut self, mut request: Request, next: Next) -> Response {
        if request.extensions().get::<MatchedPath>().is_some_and(|route| !permissions::carries_records(route.as_str()))
        {
            request = request.map(|body| self.details.watch(body));
        }
        self.event.client_change = client_change(&mut request).await.or(self.event.client_change.take());
        // In a task of its own, the change runs to its end even if the client disconnects.
        let task = logbus_tasks::spawn(async move {
            let response = next.run(request).await;
            self.finish(&response);
            response
        });
        task.await.unwrap_or_else(|_| Problem::internal("the request failed").into_response())
    }

    fn finish(mut self, response: &Response) {
        match response.extensions().get::<AuditNote>() {
            Some(AuditNote::Preview) => self.is_preview = true,
            Some(AuditNote::Change(text)) => self.event.change.clone_from(text),
            None => {}
        }
        if let Some(change) = response.extensions().get::<ClientChange>() {
            self.event.client_change = Some(change.clone());
        }
        self.event.status = Some(response.status().as_u16());
        let reported = response.extensions().get::<Outcome>().copied();
        let of_status = if self.event.kind == EventKind::Change { Outcome::of_change } else { Outcome::of_status };
        self.event.outcome = match reported.unwrap_or_else(|| of_status(response.status())) {
            _ if response.headers().contains_key(REPLAYED) => Outcome::Replayed,
            Outcome::Done if response.body().size_hint().exact().is_none() => Outcome::Started,
            outcome => outcome,
        };
    }
}

impl Drop for Audit {
    fn drop(&mut self) {
        let is_repeat = self.is_deduplicated
            && self.event.outcome != Outcome::Denied
            && !self.daemon.recent_reads().is_new(&self.event, Instant::now());
        if self.is_preview || is_repeat {
            return;
        }
        if self.event.user.is_none() && self.event.reason.is_some() {
            let Some(left_out) = self.daemon.denial_limiter().admit(Instant::now()) else { return };
            self.event.left_out = left_out;
        }
        self.event.details = self.details.summary();
        match &self.daemon.config().audit {
            Some(sink) => sink.record(&self.event),
            None => self.event.log(),
        }
    }
}

async fn client_change(request: &mut Request) -> Option<ClientChange> {
    let parameters = request.extract_parts::<RawPathParams>().await.ok()?;
    let name = parameters.iter().last()?.1.to_owned();
    match request.extensions().get::<MatchedPath>()?.as_str().rsplit('/').next()? {
        "offsets:reset" | "offsets:undo-reset" => Some(ClientChange::Offsets(name)),
        "records" | "records:batch" => Some(ClientChange::Records(name)),
        _ => None,
    }
}

fn header(request: &Parts, name: &str) -> Option<String> {
    Some(truncated(request.headers.get(name)?.to_str().ok()?))
}

fn truncated(text: &str) -> String {
    let end = text.floor_char_boundary(MAX_TEXT_LEN);
    format!("{}{}", &text[..end], if end < text.len() { "…" } else { "" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn denials_over_the_limit_are_counted_in_the_next_event() {
        let limiter = DenialLimiter::default();
        let start = Instant::now();
        let admitted = (0..MAX_ANONYMOUS_DENIALS + 7).filter_map(|_| limiter.admit(start));
        assert_eq!(admitted.count(), MAX_ANONYMOUS_DENIALS as usize);
        let later = start + Duration::from_secs(60);
        assert_eq!([limiter.admit(later), limiter.admit(later)], [Some(7), Some(0)]);
    }
}
