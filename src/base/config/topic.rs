//! Typed topic config: the topic's overrides, with the broker's values as defaults.

use super::broker::BrokerConfig;
use super::setting::Scope;
use super::table;
use super::value::Value;

/// The parsed `cleanup.policy`. Both flags can be set, or neither.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Delete segments past their retention.
    pub delete: bool,
    /// Keep only the newest record of each key.
    pub compact: bool,
}

/// Codec of stored batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicCompression {
    /// Keep the producer's codec.
    Producer,
    Uncompressed,
    Gzip,
    Snappy,
    Lz4,
    Zstd,
}

/// The source of record timestamps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer sets the timestamp.
    CreateTime,
    /// The broker sets the timestamp.
    LogAppendTime,
}

/// A topic's effective config. Times are in milliseconds and sizes in bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicConfig {
    pub segment_bytes: u32,
    pub segment_ms: i64,
    pub segment_jitter_ms: i64,
    pub segment_index_bytes: u32,
    pub index_interval_bytes: u32,
    pub preallocate: bool,
    /// Number of records between flushes; `i64::MAX` leaves flushing to the operating system.
    pub flush_messages: i64,
    pub flush_ms: i64,
    /// -1 means no limit.
    pub retention_bytes: i64,
    /// -1 means forever.
    pub retention_ms: i64,
    pub file_delete_delay_ms: i64,
    pub cleanup_policy: CleanupPolicy,
    pub delete_retention_ms: i64,
    pub min_compaction_lag_ms: i64,
    pub max_compaction_lag_ms: i64,
    pub min_cleanable_dirty_ratio: f64,
    pub max_message_bytes: u32,
    pub compression: TopicCompression,
    pub compression_gzip_level: i32,
    pub compression_lz4_level: i32,
    pub compression_zstd_level: i32,
    pub timestamp_type: TimestampType,
    pub timestamp_before_max_ms: i64,
    pub timestamp_after_max_ms: i64,
    pub min_insync_replicas: u32,
    pub unclean_leader_election: bool,
    pub leader_throttled_replicas: Vec<String>,
    pub follower_throttled_replicas: Vec<String>,
}

impl TopicConfig {
    /// Applies a topic's overrides to the broker's values.
    ///
    /// Invalid overrides are ignored. Overrides are validated before they are stored, so only another release can have
    /// written one, and it must not take the partition offline.
    pub fn new<'a>(broker: &BrokerConfig, overrides: impl IntoIterator<Item = (&'a str, &'a str)>) -> TopicConfig {
        let own = overrides.into_iter().filter_map(|(name, text)| parse_override(name, text)).collect();
        let read = Reader { broker, override_of: own };
        let cleanup = read.list("cleanup.policy");
        TopicConfig {
            segment_bytes: match read.override_of("internal.segment.bytes") {
                Some(Value::Int(bytes)) => unsigned(i64::from(*bytes)),
                _ => unsigned(read.number("segment.bytes")),
            },
            segment_ms: read.number("segment.ms"),
            segment_jitter_ms: read.number("segment.jitter.ms"),
            segment_index_bytes: unsigned(read.number("segment.index.bytes")),
            index_interval_bytes: unsigned(read.number("index.interval.bytes")),
            preallocate: read.flag("preallocate"),
            flush_messages: read.number("flush.messages"),
            flush_ms: read.number("flush.ms"),
            retention_bytes: read.number("retention.bytes"),
            retention_ms: read.number("retention.ms"),
            file_delete_delay_ms: read.number("file.delete.delay.ms"),
            cleanup_policy: CleanupPolicy {
                delete: cleanup.iter().any(|policy| policy == "delete"),
                compact: cleanup.iter().any(|policy| policy == "compact"),
            },
            delete_retention_ms: read.number("delete.retention.ms"),
            min_compaction_lag_ms: read.number("min.compaction.lag.ms"),
            max_compaction_lag_ms: read.number("max.compaction.lag.ms"),
            min_cleanable_dirty_ratio: match read.value("min.cleanable.dirty.ratio") {
                Some(Value::Double(ratio)) => ratio,
                _ => 0.5,
            },
            max_message_bytes: unsigned(read.number("max.message.bytes")),
            compression: match read.text("compression.type").as_str() {
                "uncompressed" => TopicCompression::Uncompressed,
                "gzip" => TopicCompression::Gzip,
                "snappy" => TopicCompression::Snappy,
                "lz4" => TopicCompression::Lz4,
                "zstd" => TopicCompression::Zstd,
                _ => TopicCompression::Producer,
            },
            compression_gzip_level: level(read.number("compression.gzip.level")),
            compression_lz4_level: level(read.number("compression.lz4.level")),
            compression_zstd_level: level(read.number("compression.zstd.level")),
            timestamp_type: match read.text("message.timestamp.type").as_str() {
                "LogAppendTime" => TimestampType::LogAppendTime,
                _ => TimestampType::CreateTime,
            },
            timestamp_before_max_ms: read.number("message.timestamp.before.max.ms"),
            timestamp_after_max_ms: read.number("message.timestamp.after.max.ms"),
            min_insync_replicas: unsigned(read.number("min.insync.replicas")),
            unclean_leader_election: read.flag("unclean.leader.election.enable"),
            leader_throttled_replicas: read.list("leader.replication.throttled.replicas"),
            follower_throttled_replicas: read.list("follower.replication.throttled.replicas"),
        }
    }
}

/// Returns a topic's effective value of one setting as text, resolved as by [`TopicConfig::new`]. Returns `None` if the
/// setting is unknown or null.
pub fn effective_topic_value(broker: &BrokerConfig, overrides: &[(&str, &str)], name: &str) -> Option<String> {
    let own = overrides.iter().filter(|(known, _)| *known == name).find_map(|(_, text)| parse_override(name, text));
    own.map(|(_, value)| value).or_else(|| inherited(broker, name)).map(|value| value.to_java())
}

fn parse_override(name: &str, text: &str) -> Option<(&'static str, Value)> {
    let setting = table::find(Scope::Topic, name)?;
    Some((setting.name, Value::parse_stored(setting, text).ok()?))
}

/// Returns the value that a topic inherits if it does not override a setting (`LogConfig` built from the broker's
/// values).
pub(super) fn inherited(broker: &BrokerConfig, name: &str) -> Option<Value> {
    let long = |ms: i64| Some(Value::Long(ms));
    let setting = table::find(Scope::Topic, name)?;
    match setting.synonym {
        Some("log.retention.ms") => long(broker.log_retention_ms()),
        Some("log.roll.ms") => long(broker.log_roll_ms()),
        Some("log.roll.jitter.ms") => long(broker.log_roll_jitter_ms()),
        Some("log.flush.interval.ms") => long(broker.log_flush_interval_ms()),
        Some(synonym) => broker.value(synonym).cloned(),
        None => setting.default.and_then(|text| Value::parse(setting, text).ok()),
    }
}

struct Reader<'b> {
    broker: &'b BrokerConfig,
    override_of: Vec<(&'static str, Value)>,
}

impl Reader<'_> {
    fn override_of(&self, name: &str) -> Option<&Value> {
        self.override_of.iter().find(|(known, _)| *known == name).map(|(_, value)| value)
    }

    fn value(&self, name: &str) -> Option<Value> {
        self.override_of(name).cloned().or_else(|| inherited(self.broker, name))
    }

    fn number(&self, name: &str) -> i64 {
        match self.value(name) {
            Some(Value::Long(v)) => v,
            Some(Value::Int(v)) => i64::from(v),
            _ => 0,
        }
    }

    fn flag(&self, name: &str) -> bool {
        self.value(name) == Some(Value::Boolean(true))
    }

    fn text(&self, name: &str) -> String {
        match self.value(name) {
            Some(Value::Text(text)) => text,
            _ => String::new(),
        }
    }

    fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Some(Value::List(items)) => items,
            _ => Vec::new(),
        }
    }
}

fn unsigned(number: i64) -> u32 {
    u32::try_from(number.max(0)).unwrap_or(u32::MAX)
}

fn level(number: i64) -> i32 {
    i32::try_from(number).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;

    #[test]
    fn a_topic_without_overrides_has_kafkas_defaults() {
        let topic = TopicConfig::new(&BrokerConfig::standalone(), []);
        assert_eq!(topic.segment_bytes, 1 << 30);
        assert_eq!(topic.retention_ms, 604_800_000);
        assert_eq!(topic.retention_bytes, -1);
        assert_eq!(topic.max_message_bytes, 1_048_588);
        assert_eq!(topic.cleanup_policy, CleanupPolicy { delete: true, compact: false });
        assert_eq!(topic.compression, TopicCompression::Producer);
        assert_eq!(topic.timestamp_type, TimestampType::CreateTime);
        assert_eq!((topic.flush_messages, topic.flush_ms), (1, i64::MAX));
        assert_eq!(topic.segment_ms, 604_800_000);
    }

    #[test]
    fn overrides_take_precedence_over_broker_values_and_defaults() {
        let file = Properties::parse_str("log.retention.minutes=1\nlog.segment.bytes=2097152\ncompression.type=zstd\n");
        let (broker, _) = BrokerConfig::from_properties(&file).unwrap();
        let topic = TopicConfig::new(&broker, [("retention.ms", "5"), ("cleanup.policy", "compact,delete")]);
        assert_eq!(topic.retention_ms, 5);
        assert_eq!(topic.segment_bytes, 2_097_152);
        assert_eq!(topic.compression, TopicCompression::Zstd);
        assert_eq!(topic.cleanup_policy, CleanupPolicy { delete: true, compact: true });
        assert_eq!(TopicConfig::new(&broker, []).retention_ms, 60_000);
    }

    #[test]
    fn a_single_value_resolves_like_the_typed_config() {
        let file = Properties::parse_str("log.retention.minutes=1\nlog.local.retention.ms=7\n");
        let (broker, _) = BrokerConfig::from_properties(&file).unwrap();
        let own =
            [("local.retention.ms", "soon"), ("remote.storage.enable", " TRUE"), ("cleanup.policy", "delete, compact")];
        for (name, value) in [
            ("retention.ms", Some("60000")),
            ("local.retention.ms", Some("7")),
            ("remote.storage.enable", Some("true")),
            ("remote.log.copy.disable", Some("false")),
            ("cleanup.policy", Some("delete,compact")),
            ("new.setting", None),
        ] {
            assert_eq!(effective_topic_value(&broker, &own, name).as_deref(), value, "{name}");
        }
    }

    #[test]
    fn ignores_invalid_and_unknown_overrides() {
        let topic = TopicConfig::new(&BrokerConfig::standalone(), [("retention.ms", "soon"), ("new.setting", "1")]);
        assert_eq!(topic.retention_ms, 604_800_000);
    }

    #[test]
    fn internal_segment_bytes_can_be_below_the_minimum() {
        let topic = TopicConfig::new(&BrokerConfig::standalone(), [("internal.segment.bytes", "1000")]);
        assert_eq!(topic.segment_bytes, 1000);
    }
}
