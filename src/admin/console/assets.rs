//! The read-only web UI at `/`. Its three files are embedded in the binary and load nothing external, so it works in an
//! air-gapped network.

use axum::Router;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::IntoResponse;
use axum::routing::get;

use crate::Daemon;

/// Allows only the daemon's own scripts, styles and data, so that a crafted topic name cannot inject anything.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(crate) fn router() -> Router<Daemon> {
    let file = |kind: &'static str, text: &'static str| get(move || async move { static_file(kind, text) });
    Router::new()
        .route("/", file("text/html; charset=utf-8", include_str!("static/index.html")))
        .route("/web/page.js", file("text/javascript; charset=utf-8", include_str!("static/page.js")))
        .route("/web/page.css", file("text/css; charset=utf-8", include_str!("static/page.css")))
}

fn static_file(kind: &'static str, text: &'static str) -> impl IntoResponse {
    let headers = [
        (CONTENT_TYPE, kind),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // The files change with the daemon's version.
        (CACHE_CONTROL, "no-cache"),
    ];
    (headers, text)
}
