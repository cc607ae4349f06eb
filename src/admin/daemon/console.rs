//! The web console: its static files, and the JSON API below `/api` that only they use.

pub(crate) mod api;
pub(crate) mod assets;
