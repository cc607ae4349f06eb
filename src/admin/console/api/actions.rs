//! Previews and runs the console's actions.

use axum::Router;

use crate::Daemon;

pub(super) fn router() -> Router<Daemon> {
    Router::new()
}
