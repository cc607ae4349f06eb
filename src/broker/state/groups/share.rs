//! Membership of share groups (KIP-932).

/// Configs of a share group.
#[derive(Clone, Debug, Default)]
pub struct ShareGroupConfig {}
