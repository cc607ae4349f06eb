//! Consumer configuration, with the Java client's config names.

use std::time::Duration;

use crate::assignor::Assignor;
use crate::{ClientError, Isolation, Properties, Result};
use logbus_model::TimestampMs;

/// The position at which to start consuming a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartAt {
    /// The log start offset.
    Earliest,
    /// The end of the log.
    Latest,
    /// A given offset.
    Offset(i64),
    /// This many records before the end. Markers, aborted records and the gaps of compaction do not count.
    BeforeEnd(i64),
    /// The first record at or after a timestamp, or the end of the log if there is none.
    Time(TimestampMs),
}

/// The group protocol (`group.protocol`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GroupProtocol {
    /// Members join together, and the group leader computes the assignment.
    #[default]
    Classic,
    /// The coordinator computes the assignment, and members reconcile incrementally (KIP-848).
    Consumer,
}

/// Configs that the coordinator controls under the consumer protocol.
const CLASSIC_ONLY: &[&str] = &["partition.assignment.strategy", "heartbeat.interval.ms", "session.timeout.ms"];
/// Configs that do not apply to classic groups, whose members compute the assignment themselves.
const CONSUMER_ONLY: &[&str] = &["group.remote.assignor"];

/// The configuration of a consumer.
#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    /// `group.id`.
    pub group: Option<String>,
    /// `group.instance.id` (KIP-345).
    pub instance_id: Option<String>,
    /// `isolation.level`.
    pub isolation: Isolation,
    /// `auto.offset.reset`. With `None`, a missing or out-of-range position is an error.
    pub reset: Option<StartAt>,
    /// Where to continue after a position that is out of range, in place of `reset`.
    pub out_of_range: Option<StartAt>,
    /// `fetch.min.bytes`.
    pub min_bytes: i32,
    /// `fetch.max.bytes`.
    pub max_bytes: i32,
    /// `max.partition.fetch.bytes`.
    pub max_partition_bytes: i32,
    /// `fetch.max.wait.ms`.
    pub max_wait: Duration,
    /// `auto.commit.interval.ms`; `None` when `enable.auto.commit` is off.
    pub auto_commit: Option<Duration>,
    /// `session.timeout.ms`.
    pub session_timeout: Duration,
    /// `max.poll.interval.ms`: the time that members have to rejoin.
    pub rebalance_timeout: Duration,
    /// `heartbeat.interval.ms`.
    pub heartbeat: Duration,
    /// `partition.assignment.strategy`: the supported assignors, in order of preference.
    pub assignors: Vec<Assignor>,
    /// `exclude.internal.topics`: whether a pattern subscription skips internal topics.
    pub exclude_internal: bool,
    /// `group.protocol`.
    pub protocol: GroupProtocol,
    /// `group.remote.assignor`, for [`GroupProtocol::Consumer`]. If unset, the coordinator chooses.
    pub remote_assignor: Option<String>,
    /// Whether to record assignment changes for [`crate::Consumer::take_rebalances`]. If set, `poll` returns both before and
    /// after it rejoins the group.
    pub report_rebalances: bool,
}

impl Default for ConsumerConfig {
    /// Returns the defaults of the Java 4.x consumer.
    fn default() -> ConsumerConfig {
        ConsumerConfig {
            group: None,
            instance_id: None,
            isolation: Isolation::ReadUncommitted,
            reset: Some(StartAt::Latest),
            out_of_range: None,
            min_bytes: 1,
            max_bytes: 50 << 20,
            max_partition_bytes: 1 << 20,
            max_wait: Duration::from_millis(500),
            auto_commit: Some(Duration::from_secs(5)),
            session_timeout: Duration::from_secs(45),
            rebalance_timeout: Duration::from_secs(300),
            heartbeat: Duration::from_secs(3),
            assignors: Assignor::OFFERED.to_vec(),
            exclude_internal: true,
            protocol: GroupProtocol::Classic,
            remote_assignor: None,
            report_rebalances: false,
        }
    }
}

impl ConsumerConfig {
    /// Creates a config from Java client properties.
    ///
    /// # Errors
    /// [`ClientError::Config`] for a value that is invalid or does not apply to the group protocol.
    pub fn from_properties(properties: &Properties) -> Result<ConsumerConfig> {
        let properties = &crate::config::resolve_own(properties)?;
        let mut config = ConsumerConfig::default();
        config.group = properties.get("group.id").filter(|id| !id.is_empty()).map(str::to_owned);
        config.instance_id = properties.get("group.instance.id").filter(|id| !id.is_empty()).map(str::to_owned);
        config.isolation = match properties.get("isolation.level") {
            None | Some("read_uncommitted") => Isolation::ReadUncommitted,
            Some("read_committed") => Isolation::ReadCommitted,
            Some(other) => {
                return Err(ClientError::Config(format!(
                    "invalid isolation.level={other}: expected read_uncommitted or read_committed"
                )));
            }
        };
        config.reset = match properties.get("auto.offset.reset") {
            None | Some("latest") => Some(StartAt::Latest),
            Some("earliest") => Some(StartAt::Earliest),
            Some("none") => None,
            Some(other) => {
                let text = format!("invalid auto.offset.reset={other}: expected earliest, latest or none");
                return Err(ClientError::Config(text));
            }
        };
        config.min_bytes = properties.number("fetch.min.bytes")?.unwrap_or(config.min_bytes);
        config.max_bytes = properties.number("fetch.max.bytes")?.unwrap_or(config.max_bytes);
        config.max_partition_bytes =
            properties.number("max.partition.fetch.bytes")?.unwrap_or(config.max_partition_bytes);
        config.max_wait = properties.millis("fetch.max.wait.ms")?.unwrap_or(config.max_wait);
        let every = properties.millis("auto.commit.interval.ms")?.unwrap_or(Duration::from_secs(5));
        config.auto_commit = properties.flag("enable.auto.commit")?.unwrap_or(true).then_some(every);
        config.session_timeout = properties.millis("session.timeout.ms")?.unwrap_or(config.session_timeout);
        config.rebalance_timeout = properties.millis("max.poll.interval.ms")?.unwrap_or(config.rebalance_timeout);
        config.heartbeat = properties.millis("heartbeat.interval.ms")?.unwrap_or(config.heartbeat);
        config.exclude_internal = properties.flag("exclude.internal.topics")?.unwrap_or(true);
        config.protocol = match properties.get("group.protocol").map(str::to_ascii_lowercase).as_deref() {
            None | Some("classic") => GroupProtocol::Classic,
            Some("consumer") => GroupProtocol::Consumer,
            Some(other) => {
                return Err(ClientError::Config(format!(
                    "invalid group.protocol={other}: expected classic or consumer"
                )));
            }
        };
        let set = |key: &str| properties.get(key).filter(|value| !value.is_empty());
        config.remote_assignor = set("group.remote.assignor").map(str::to_owned);
        let (others, name) = match config.protocol {
            GroupProtocol::Classic => (CONSUMER_ONLY, "CLASSIC"),
            GroupProtocol::Consumer => (CLASSIC_ONLY, "CONSUMER"),
        };
        let unsupported: Vec<&str> = others.iter().copied().filter(|key| set(key).is_some()).collect();
        if !unsupported.is_empty() {
            let text = format!("{} cannot be set when group.protocol={name}", unsupported.join(", "));
            return Err(ClientError::Config(text));
        }
        Ok(config)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_configs_of_the_other_group_protocol() {
        let refused = |pairs: &[(&str, &str)]| {
            let mut properties = Properties::default();
            pairs.iter().for_each(|(key, value)| properties.set(key, value));
            ConsumerConfig::from_properties(&properties).map(drop).map_err(|error| error.to_string())
        };
        let timed = ("session.timeout.ms", "9000");
        assert_eq!(refused(&[timed]), Ok(()));
        assert_eq!(
            refused(&[timed, ("heartbeat.interval.ms", "300"), ("group.protocol", "consumer")]),
            Err("heartbeat.interval.ms, session.timeout.ms cannot be set when group.protocol=CONSUMER".to_owned())
        );
        let assignor = ("group.remote.assignor", "uniform");
        assert_eq!(refused(&[assignor, ("group.protocol", "consumer")]), Ok(()));
        assert_eq!(refused(&[assignor]), Err("group.remote.assignor cannot be set when group.protocol=CLASSIC".into()));
    }
}
