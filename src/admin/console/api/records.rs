//! The record browser.

use axum::Router;

use crate::Daemon;

pub(super) fn router() -> Router<Daemon> {
    Router::new()
}
