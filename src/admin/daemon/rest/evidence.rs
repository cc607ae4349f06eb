//! Lists the nodes that did not respond in `Warning` headers (RFC 7234), so that clients know that a result may be
//! incomplete.

use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::middleware::Next;
use axum::response::Response;

use crate::ApiResult;
use crate::clusters::Caller;
use logbus_client::shortfall::{Part, Shortfall, facts};

/// Adds the `Warning` headers to responses to GET requests.
pub(crate) async fn add_warnings(caller: ApiResult<Caller>, request: Request, next: Next) -> Response {
    let (Ok(Caller(state)), &Method::GET) = (caller, request.method()) else { return next.run(request).await };
    let (mut missing, mut response) = tokio::join!(state.data.evidence.missing(&state.cluster), next.run(request));
    if state.grants.is_partial() {
        missing.push(Shortfall::new(Part::Topics, "the response has only what your grants cover", ""));
    }
    response.headers_mut().extend(warnings(facts(&missing)));
    response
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
