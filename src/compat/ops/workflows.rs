//! Operations that take several steps.

pub use logbus_ops::workflows::*;

pub mod drain;
