//! What all Kafka-named tools share: the parsers of Kafka's command lines, Java's formats and errors, and the report for
//! JSON output.

pub mod captured;
pub mod cluster;
pub mod grammar;
pub mod java;
pub mod profile;
pub mod report;
