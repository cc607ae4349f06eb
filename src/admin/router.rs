//! Combines the routes of the daemon with their middleware.

use std::sync::Arc;

use axum::Router;
use axum::extract::DefaultBodyLimit;
use axum::http::StatusCode;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::get;

use crate::http::idempotency::{self, IdempotencyCache};
use crate::http::{BODY_LIMIT, action_paths, allowed_hosts, middleware, public_url};
use crate::rest::{self, health, openapi};
use crate::{Daemon, Problem, access, clusters, console, metrics};

/// Builds the router. A request passes through the layers from last to first.
pub(crate) fn build(daemon: &Daemon) -> Router {
    let api = Router::new()
        .nest("/v3", rest::routes::router())
        .nest("/api", console::api::router())
        .layer(from_fn_with_state(Arc::<IdempotencyCache>::default(), idempotency::deduplicate))
        .layer(from_fn(middleware::enforce_timeout));
    let routes = api
        .merge(access::sign_in::router())
        .merge(console::assets::router())
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(metrics::scrape::serve))
        .route("/openapi.json", get(openapi::serve))
        .fallback(|| async { Problem::new(StatusCode::NOT_FOUND, 404, "HTTP 404 Not Found") })
        .method_not_allowed_fallback(|| async {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, 405, "HTTP 405 Method Not Allowed")
        })
        .layer(DefaultBodyLimit::max(BODY_LIMIT))
        .layer(from_fn_with_state(daemon.clone(), access::guard))
        .layer(from_fn_with_state(daemon.clone(), allowed_hosts::check))
        .layer(from_fn(middleware::add_request_id))
        .layer(from_fn(middleware::add_security_headers))
        .with_state(daemon.clone());
    // These layers rewrite the path, so they must run before the route is chosen.
    Router::new()
        .fallback_service(routes)
        .layer(from_fn_with_state(daemon.clone(), clusters::select))
        .layer(from_fn(action_paths::rewrite))
        .layer(from_fn_with_state(daemon.clone(), public_url::strip_prefix))
}
