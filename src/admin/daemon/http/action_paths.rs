//! Routing for custom actions such as `brokers/7:drain`.
//!
//! The router cannot match a suffix after a path parameter, so the action is rewritten to a path segment of its own
//! before routing. An unsupported method on an action is then rejected as on any other route.

use axum::extract::Request;
use axum::http::{Method, Uri};
use axum::middleware::Next;
use axum::response::Response;

/// The actions, as (collection, action). Each is routed at `/~ACTION` below the resource.
const ACTIONS: [(&str, &str); 4] =
    [("clusters", "elect"), ("brokers", "drain"), ("partitions", "elect"), ("transactions", "abort")];

/// Rewrites the path of an action.
pub(crate) async fn rewrite(mut request: Request, next: Next) -> Response {
    if let Some(uri) = rewritten_uri(request.method(), request.uri()) {
        *request.uri_mut() = uri;
    }
    next.run(request).await
}

fn rewritten_uri(method: &Method, uri: &Uri) -> Option<Uri> {
    let (list, last) = uri.path().rsplit_once('/')?;
    let (name, action) = last.rsplit_once(':').or_else(|| split_encoded_colon(method, last))?;
    let noun = list.rsplit('/').next()?;
    let known = ACTIONS.iter().find(|known| **known == (noun, action))?.1;
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("{list}/{name}/~{known}{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}

/// Splits an action off at a percent-encoded colon, which some clients send. Applies only to POST: links also encode a
/// colon that is part of a name, and those links are only read.
fn split_encoded_colon<'a>(method: &Method, segment: &'a str) -> Option<(&'a str, &'a str)> {
    if method != Method::POST {
        return None;
    }
    segment.rsplit_once("%3A").or_else(|| segment.rsplit_once("%3a"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rewritten(method: Method, uri: &str) -> String {
        let uri = uri.parse().unwrap();
        rewritten_uri(&method, &uri).unwrap_or(uri).to_string()
    }

    #[test]
    fn rewrites_actions_for_every_method() {
        assert_eq!(rewritten(Method::POST, "/v3/clusters/c/brokers/7:drain"), "/v3/clusters/c/brokers/7/~drain");
        assert_eq!(rewritten(Method::GET, "/v3/clusters/c:elect?x=1"), "/v3/clusters/c/~elect?x=1");
        assert_eq!(
            rewritten(Method::POST, "/v3/clusters/c/transactions/a%3Ab:abort"),
            "/v3/clusters/c/transactions/a%3Ab/~abort"
        );
        assert_eq!(
            rewritten(Method::POST, "/v3/clusters/c/transactions/a%3aabort"),
            "/v3/clusters/c/transactions/a/~abort"
        );
    }

    #[test]
    fn leaves_names_with_colons_and_other_routes_unchanged() {
        for (method, uri) in [
            (Method::GET, "/v3/clusters/c/transactions/a%3Aabort"),
            (Method::GET, "/v3/clusters/c/transactions/a:b"),
            (Method::POST, "/v3/clusters/c/topics/t/configs:alter"),
            (Method::POST, "/v3/clusters/c/brokers/7:elect"),
            (Method::GET, "/"),
        ] {
            assert_eq!(rewritten(method, uri), uri);
        }
    }
}
