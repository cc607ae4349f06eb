//! Marks a result that may be incomplete, and gives the reasons in `Warning` headers (RFC 7234).

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::Response;

use crate::ApiResult;
use crate::clusters::Caller;
use logbus_client::shortfall::{Part, Shortfall, facts};

/// The header that distinguishes an incomplete result from one whose warnings have no bearing on it.
pub(crate) const PARTIAL: HeaderName = HeaderName::from_static("x-partial-result");

/// Adds the `Warning` headers to responses to GET requests.
pub(crate) async fn add_warnings(caller: ApiResult<Caller>, request: Request, next: Next) -> Response {
    let (Ok(Caller(state)), &Method::GET) = (caller, request.method()) else { return next.run(request).await };
    let (mut missing, mut response) = tokio::join!(state.data.evidence.missing(&state.cluster), next.run(request));
    if state.grants.is_partial() {
        missing.push(Shortfall::new(Part::Topics, "the response has only what your grants cover", ""));
    }

    let headers = response.headers_mut();
    for value in warnings(facts(&missing)).values() {
        headers.append(header::WARNING, value.clone());
    }
    headers.extend(partial(!missing.is_empty()));
    response
}

/// Returns the header for an incomplete result, or none.
pub(crate) fn partial(is_partial: bool) -> HeaderMap {
    HeaderMap::from_iter(is_partial.then(|| (PARTIAL, HeaderValue::from_static("true"))))
}

/// Returns the headers that report what a result lacks.
pub(crate) fn lacking(descriptions: Vec<String>) -> HeaderMap {
    let mut headers = partial(!descriptions.is_empty());
    headers.extend(warnings(descriptions));
    headers
}

/// Converts descriptions to `Warning` headers.
pub(crate) fn warnings(descriptions: Vec<String>) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for description in descriptions {
        let text: String =
            description.chars().map(|c| if c.is_ascii_graphic() || c == ' ' { c } else { '?' }).collect();
        let text = text.replace(['"', '\\'], "'");
        if let Ok(value) = HeaderValue::from_str(&format!("199 logbus \"{text}\"")) {
            headers.append(header::WARNING, value);
        }
    }
    headers
}
