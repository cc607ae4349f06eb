//! The console's API. It is shaped for the views and changes with them; scripts should use the REST API.

mod actions;
mod records;

use axum::Router;

use crate::Daemon;

/// Returns the routes below `/api`.
pub(crate) fn router() -> Router<Daemon> {
    Router::new().merge(actions::router()).merge(records::router())
}
