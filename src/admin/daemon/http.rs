//! The HTTP server, and the middleware that does not depend on a route.

pub(crate) mod action_paths;
pub(crate) mod allowed_hosts;
mod connections;
pub(crate) mod listen;
pub(crate) mod metrics_server;
pub(crate) mod middleware;
pub(crate) mod public_url;
pub(crate) mod routing;
mod send_timeout;
pub(crate) mod server;
pub(crate) mod tls_files;

use axum::http::HeaderName;

/// The header that marks a replayed response.
pub(crate) const REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");
/// Maximum size of a request body in bytes. Large enough for a topic with thousands of replica assignments.
pub(crate) const BODY_LIMIT: usize = 1 << 20;
