//! The latency histogram of the broker's metrics.

pub use logbus_model::durations::{Durations, DurationsSnapshot};

pub use crate::compat::runtime_durations::*;
