//! The console producer and consumers.

pub mod consumer;
pub(super) mod formatter;
pub(super) mod line_reader;
mod old_formatter;
pub(super) mod options;
mod output;
pub mod producer;
pub(super) mod schemas;
pub mod share_consumer;
