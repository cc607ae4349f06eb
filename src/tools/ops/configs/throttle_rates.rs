//! The names of the configs that throttle replication.

/// Broker config: bytes per second sent by throttled leader replicas.
pub const LEADER_RATE: &str = "leader.replication.throttled.rate";
/// Broker config: bytes per second fetched by throttled follower replicas.
pub const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
/// Broker config: bytes per second for moves between log directories.
pub const LOG_DIRS_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
