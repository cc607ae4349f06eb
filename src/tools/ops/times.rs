//! Parses and formats human-readable times and durations.

pub use logbus_text::times::*;
