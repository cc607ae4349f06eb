//! Code shared by the native commands and the Kafka-named tools: exit codes, signals, line input, terminal output and the JSON
//! form of records.

pub mod commits;
pub mod dump_json;
mod exit;
pub mod interrupt;
pub mod lines;
pub mod pipe;
pub mod prompt;
pub mod record_json;
pub mod run_future;
pub mod stdout;

pub use exit::Exit;
pub use logbus_text::terminal;
