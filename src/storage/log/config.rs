//! The topic configs that a log uses. The caller derives them from the topic's configuration.

/// The configuration of a log. Logs with the same configuration share one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// `segment.bytes`: a segment is rolled before it would exceed this size.
    pub segment_bytes: u64,
    /// `segment.ms`: a segment is rolled when a batch is this much later than the segment's first.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: the maximum jitter subtracted from `segment_ms`. It differs for each segment.
    pub segment_jitter_ms: i64,
    /// `index.interval.bytes`: a batch is indexed once more than this many bytes were written since the last index
    /// entry.
    pub index_interval_bytes: u32,
    /// `segment.index.bytes`: the maximum size of each index file. A segment is rolled when an index is full.
    pub segment_index_bytes: u32,
    /// `retention.ms`: `None` means no limit.
    pub retention_ms: Option<i64>,
    /// `retention.bytes`: `None` means no limit.
    pub retention_bytes: Option<u64>,
    /// Whether `cleanup.policy` includes `delete`. If not, only segments below the log start offset are deleted.
    pub delete_old_segments: bool,
    /// `flush.messages`: `None` leaves flushing to the operating system.
    pub flush_messages: Option<u64>,
    /// `flush.ms`: `None` leaves flushing to the operating system.
    pub flush_ms: Option<i64>,
    /// `file.delete.delay.ms`: how long the renamed files of deleted segments are kept.
    pub file_delete_delay_ms: i64,
    /// `producer.id.expiration.ms`: the idle time after which a producer's state expires.
    pub producer_id_expiration_ms: i64,
    /// `preallocate`: reserve `segment_bytes` of disk for a new segment.
    pub preallocate: bool,
}

impl Default for LogConfig {
    /// Returns Kafka's defaults.
    fn default() -> LogConfig {
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * 3_600_000,
            segment_jitter_ms: 0,
            index_interval_bytes: 4096,
            segment_index_bytes: 10 << 20,
            retention_ms: Some(7 * 24 * 3_600_000),
            retention_bytes: None,
            delete_old_segments: true,
            flush_messages: None,
            flush_ms: None,
            file_delete_delay_ms: 60_000,
            producer_id_expiration_ms: 24 * 3_600_000,
            preallocate: false,
        }
    }
}

impl LogConfig {
    /// Returns the maximum number of entries in an offset index.
    pub(crate) const fn max_offset_entries(&self) -> usize {
        (self.segment_index_bytes / 8) as usize
    }

    /// Returns the maximum number of entries in a time index.
    pub(crate) const fn max_time_entries(&self) -> usize {
        (self.segment_index_bytes / 12) as usize
    }
}
