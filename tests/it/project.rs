//! What the project says of itself: its documents, examples, runbooks, and the order of its rooms.

mod completion;
mod docs;
mod examples;
mod house;
mod packaging;
mod runbook;
mod runbooks;
mod shift;
