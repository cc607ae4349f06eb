//! Command-line parsers that behave like the Java libraries that Kafka's tools use.

pub mod argparse;
pub mod commands;
pub mod jopt;
pub mod options;
pub mod usage;
