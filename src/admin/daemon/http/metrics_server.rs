//! A server that has only `/metrics`, for commands that run no daemon.

use std::future::{pending, ready};
use std::sync::Arc;

use axum::Router;
use axum::http::header::CONTENT_TYPE;
use axum::routing::get;
use rustix::process::{Resource, getrlimit};
use tokio::net::TcpListener;

use super::server::{self, Limits};

/// Serves the text that `page` returns at `/metrics`, for as long as the runtime lives.
pub fn spawn_metrics_server(listener: TcpListener, page: Arc<dyn Fn() -> String + Send + Sync>) {
    let scrape = move || ready(([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], page()));
    let router = Router::new().route("/metrics", get(scrape));
    let limits = Limits::for_open_files(getrlimit(Resource::Nofile).current);
    logbus_tasks::spawn(server::run(listener, router, None, limits, pending()));
}
