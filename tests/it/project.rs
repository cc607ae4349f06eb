//! Checks of the project itself: its docs, examples, runbooks and crate layering.

mod completion;
mod docs;
mod examples;
mod house;
mod kafka_command_lines;
mod packaging;
mod record_fixtures;
mod rest_walkthrough;
mod runbooks;
mod skips;
mod version;
