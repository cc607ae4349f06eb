//! The native commands. `commands` has one module for each, and `app` lists them.
//!
//! The other modules are shared, such as `connection` (connection options), `output`, `actions` (the output of a change)
//! and `error` (exit codes and hints). `usage` parses the command line, with `guess` for the words of other tools and
//! `help` for the layout of `--help`. Loops over records are in the crate `record_io`.

#[macro_use]
mod note;

mod actions;
mod app;
mod change;
mod client_file;
mod commands;
mod confirm;
mod connection;
#[cfg(test)]
mod conventions;
mod decoding;
mod effect;
mod error;
mod examples;
mod follow_up;
mod guess;
mod help;
mod nearest;
mod output;
mod overview;
mod patterns;
mod progress;
mod reporter;
mod route;
mod thresholds;
mod usage;
mod watch;
mod wrap;

use logbus_record_io::yaml;
use logbus_text::{display, style};

#[cfg(test)]
pub(crate) use app::Cli;
pub use app::{command, main};
pub use commands::docs;
use logbus_kafka_tools as kafka;
use logbus_text::table;
