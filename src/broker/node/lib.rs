//! The broker, in three layers on the state machines of `state`: their tasks and files (`runtime`), request handlers with
//! one file per API family (`api`), and sockets (`net`). Each layer imports only the layers before it.

pub mod api;
pub mod format;
pub mod net;
pub mod runtime;
pub mod server;
#[cfg(test)]
#[path = "../../../tests/harness/skips/skip.rs"]
mod skip;
#[cfg(test)]
mod tests;

pub use runtime::broker::Broker;
pub use runtime::monitoring::loggers::allow_log_level_changes;
