//! The topic config in the form that partitions use.

use std::sync::Arc;

use logbus_config::{self as config, BrokerConfig, TopicCompression, TopicConfig};
use logbus_log::{CompactionRules, LogConfig};
use logbus_state::partition::IsrRules;
use logbus_state::produce::ProduceRules;
use logbus_state::replication::ThrottledReplicas;
use logbus_wire::batch::TimestampType;
use logbus_wire::compression::{Codec, Compression};

/// Maximum decompressed size of a produced batch whose records must be inspected. With the codec's own buffers this
/// stays below 64 MiB, and it is below the limit of readers ([`logbus_wire::compression::DEFAULT_DECOMPRESSED_LIMIT`]).
const DECOMPRESSED_LIMIT: usize = 48 << 20;

/// A topic's config, resolved for use by its partitions.
#[derive(Clone, Debug, PartialEq)]
pub struct PartitionConfig {
    /// Config for the log crate.
    pub log: Arc<LogConfig>,
    /// Validation rules for produced batches.
    pub produce: ProduceRules,
    /// `min.insync.replicas`.
    pub min_insync: usize,
    /// `replica.lag.time.max.ms`.
    pub max_lag_ms: i64,
    /// `leader.replication.throttled.replicas`.
    pub leader_throttled: ThrottledReplicas,
    /// `follower.replication.throttled.replicas`.
    pub follower_throttled: ThrottledReplicas,
    /// Whether `cleanup.policy` contains `delete`.
    pub deletes: bool,
    /// Compaction rules, if `cleanup.policy` contains `compact`.
    pub compaction: Option<CompactionRules>,
}

impl PartitionConfig {
    /// Returns the minimum ISR size and the maximum follower lag.
    pub(crate) const fn isr_rules(&self) -> IsrRules {
        IsrRules { min_insync: self.min_insync, max_lag_ms: self.max_lag_ms }
    }

    /// Returns whether a record is synced before it counts towards the high watermark.
    pub(crate) fn syncs_every_append(&self) -> bool {
        self.log.flush_messages == Some(1)
    }

    /// Resolves a topic's config on top of the broker's.
    pub(crate) fn from_topic(topic: &TopicConfig, broker: &BrokerConfig) -> PartitionConfig {
        let positive = |n: i64| (n >= 0).then_some(n);
        let finite = |n: i64| (n != i64::MAX).then_some(n);
        let level = |codec: Codec, level: i32| Some(Compression { codec, level });
        PartitionConfig {
            log: Arc::new(LogConfig {
                segment_bytes: u64::from(topic.segment_bytes),
                // Only closed segments are compacted, so they must roll within the maximum compaction lag
                // (`LogConfig.maxSegmentMs`).
                segment_ms: if topic.cleanup_policy.compact {
                    topic.segment_ms.min(topic.max_compaction_lag_ms)
                } else {
                    topic.segment_ms
                },
                segment_jitter_ms: topic.segment_jitter_ms,
                index_interval_bytes: topic.index_interval_bytes,
                segment_index_bytes: topic.segment_index_bytes,
                retention_ms: positive(topic.retention_ms),
                retention_bytes: u64::try_from(topic.retention_bytes).ok(),
                delete_old_segments: topic.cleanup_policy.delete,
                flush_messages: finite(topic.flush_messages).and_then(|n| u64::try_from(n).ok()),
                flush_ms: finite(topic.flush_ms),
                file_delete_delay_ms: topic.file_delete_delay_ms,
                producer_id_expiration_ms: i64::from(broker.producer_id_expiration_ms()),
                preallocate: topic.preallocate,
            }),
            produce: ProduceRules {
                max_message_bytes: topic.max_message_bytes as usize,
                segment_bytes: topic.segment_bytes as usize,
                compression: match topic.compression {
                    TopicCompression::Producer => None,
                    TopicCompression::Uncompressed => Some(Compression::NONE),
                    TopicCompression::Snappy => Some(Compression::of(Codec::Snappy)),
                    TopicCompression::Gzip => level(Codec::Gzip, topic.compression_gzip_level),
                    TopicCompression::Lz4 => level(Codec::Lz4, topic.compression_lz4_level),
                    TopicCompression::Zstd => level(Codec::Zstd, topic.compression_zstd_level),
                },
                timestamp_type: match topic.timestamp_type {
                    config::TimestampType::CreateTime => TimestampType::CreateTime,
                    config::TimestampType::LogAppendTime => TimestampType::LogAppendTime,
                },
                timestamp_before_max_ms: topic.timestamp_before_max_ms,
                timestamp_after_max_ms: topic.timestamp_after_max_ms,
                compacted: topic.cleanup_policy.compact,
                decompressed_limit: DECOMPRESSED_LIMIT,
            },
            min_insync: topic.min_insync_replicas as usize,
            max_lag_ms: broker.replica_lag_time_max_ms(),
            leader_throttled: ThrottledReplicas::read(&topic.leader_throttled_replicas),
            follower_throttled: ThrottledReplicas::read(&topic.follower_throttled_replicas),
            deletes: topic.cleanup_policy.delete,
            compaction: topic.cleanup_policy.compact.then_some(CompactionRules {
                min_dirty_ratio: topic.min_cleanable_dirty_ratio,
                min_lag_ms: topic.min_compaction_lag_ms,
                max_lag_ms: topic.max_compaction_lag_ms,
                delete_retention_ms: topic.delete_retention_ms,
            }),
        }
    }
}
