//! The changes that the console can make. Each is previewed first, with the equivalent command.

/// Previews and runs actions.
pub trait ActionRunner: Send + Sync {}
