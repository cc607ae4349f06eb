//! The command line: the native commands, and the Kafka-named tools in `kafka`.

pub mod kafka;

pub use logbus_cli::*;
