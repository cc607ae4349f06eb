//! `logbus top`: a live view of the cluster in the terminal.
//!
//! The crate follows the Elm architecture. [`Model`] holds the cluster state and the UI state. [`update`] is pure and
//! is the only writer of the UI state. `view` renders the model. `live` owns the clock and the pollers, whose results
//! `updater` applies on another thread. `play` replaces them with a recording. Any other I/O is an [`Effect`] in the
//! model, which `tasks` executes and completes with an event.
//!
//! The cluster state and its wording come from `logbus_watch`. This crate must contain no rules about the cluster and
//! no widget state.

mod diagnosis;
mod dialog;
mod export;
mod json;
mod keys;
mod live;
mod load;
mod menu;
mod model;
mod navigation;
mod once;
pub mod operations;
mod operator;
mod options;
mod play;
mod position;
mod problems;
mod prompt;
mod record;
mod replay;
mod replica_map;
mod rows;
mod run;
mod search;
mod sort_keys;
mod summary;
mod tasks;
mod terminal;
mod text;
mod trends;
mod update;
mod updater;
mod view;

pub use model::Screen;
pub use once::Outcome;
pub use operator::Operator;
pub use options::{Options, TopError, colour_from_env};
pub use play::replay;
pub use replay::moment_of;
pub use run::{poll_view, run_view};
pub use trends::{RecordCounts, TrafficRequest};
pub use update::Key;
#[cfg(test)]
use update::{Event, update};
