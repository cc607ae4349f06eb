//! Consumer groups (KIP-848).

/// Configs of a consumer group.
#[derive(Clone, Debug, Default)]
pub struct ConsumerGroupConfig {}
