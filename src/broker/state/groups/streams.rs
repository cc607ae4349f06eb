//! Streams groups (KIP-1071).

/// Configs of a streams group.
#[derive(Clone, Debug, Default)]
pub struct StreamsGroupConfig {}
