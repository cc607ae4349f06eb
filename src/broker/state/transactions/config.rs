//! Transaction coordinator config.

use super::transaction::Level;

/// Broker configs for transactions, with Kafka's defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// The cluster's `transaction.version`, used for aborts that the coordinator initiates.
    pub level: Level,
    /// `transaction.max.timeout.ms`.
    pub max_timeout_ms: i32,
    /// `transactional.id.expiration.ms`: how long an ID without an open transaction is kept.
    pub id_expiration_ms: i64,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
    pub abort_interval_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiry_interval_ms: i64,
}

impl Default for TransactionConfig {
    fn default() -> TransactionConfig {
        TransactionConfig {
            level: Level(2),
            max_timeout_ms: 900_000,
            id_expiration_ms: 7 * 24 * 60 * 60 * 1_000,
            abort_interval_ms: 10_000,
            expiry_interval_ms: 3_600_000,
        }
    }
}
