//! The latency histogram of the broker's metrics.

pub use logbus_model::durations::{Durations, DurationsSnapshot};
