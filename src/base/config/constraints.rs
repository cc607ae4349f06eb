//! Constraints between settings, checked whenever a `BrokerConfig` is built.
//!
//! Kafka checks them at startup and on every dynamic change (`AbstractKafkaConfig.validateValues`,
//! `GroupCoordinatorConfig`, `ShareGroupConfig`). The error messages are Kafka's.

use super::broker::{BrokerConfig, ConfigError, Role};
use super::value::Value;

/// Valid compression codec ids (`CompressionType`).
const CODECS: std::ops::RangeInclusive<i64> = 0..=4;
/// The dedupe buffer must be larger than this for each cleaner thread.
const DEDUPE_BYTES_PER_THREAD: i64 = 1 << 20;

/// Validates a node's settings against each other.
pub(super) fn check(config: &BrokerConfig) -> Result<(), ConfigError> {
    check_logs(config)?;
    check_replication(config)?;
    check_connections(config)?;
    check_groups(config)?;
    check_quorum(config)?;
    check_roles(config)
}

fn require(condition: bool, message: impl Into<String>) -> Result<(), ConfigError> {
    if condition { Ok(()) } else { Err(ConfigError::Requirement(message.into())) }
}

fn number(config: &BrokerConfig, name: &str) -> Option<i64> {
    match config.value(name)? {
        Value::Int(v) => Some(i64::from(*v)),
        Value::Short(v) => Some(i64::from(*v)),
        Value::Long(v) => Some(*v),
        _ => None,
    }
}

/// Returns a numeric setting that always has a value, because the table gives it a default.
fn number_or_zero(config: &BrokerConfig, name: &str) -> i64 {
    number(config, name).unwrap_or_default()
}

fn check_logs(config: &BrokerConfig) -> Result<(), ConfigError> {
    require(config.log_roll_ms() >= 1, "log.roll.ms must be greater than or equal to 1")?;
    require(config.log_roll_jitter_ms() >= 0, "log.roll.jitter.ms must be greater than or equal to 0")?;
    require(config.log_retention_ms() != 0, "log.retention.ms must be unlimited (-1) or, greater than or equal to 1")?;
    let threads = number_or_zero(config, "log.cleaner.threads");
    require(threads >= 1, "log.cleaner.threads must be greater than or equal to 1")?;
    require(
        config.log_cleaner_dedupe_buffer_size() / threads > DEDUPE_BYTES_PER_THREAD,
        "log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.",
    )?;
    let dirs = config.log_dirs();
    let missing = config.cordoned_log_dirs().iter().filter(|dir| *dir != "*");
    let missing: Vec<&str> =
        missing.map(String::as_str).filter(|dir| !dirs.iter().any(|known| known.as_os_str() == *dir)).collect();
    require(
        missing.is_empty(),
        format!(
            "All entries in cordoned.log.dirs must be present in log.dirs or log.dir. Missing entries : {}",
            missing.join(", ")
        ),
    )?;
    for name in ["offsets.topic.compression.codec", "share.coordinator.state.topic.compression.codec"] {
        if let Some(codec) = number(config, name).filter(|codec| !CODECS.contains(codec)) {
            return Err(ConfigError::Conflict(format!("Unknown compression type id: {codec} ({name})")));
        }
    }
    Ok(())
}

fn check_replication(config: &BrokerConfig) -> Result<(), ConfigError> {
    let wait = i64::from(config.replica_fetch_wait_max_ms());
    require(
        wait <= i64::from(config.replica_socket_timeout_ms()),
        "replica.socket.timeout.ms should always be at least replica.fetch.wait.max.ms to prevent unnecessary socket timeouts",
    )?;
    require(
        wait <= config.replica_lag_time_max_ms(),
        "replica.fetch.wait.max.ms should always be less than or equal to replica.lag.time.max.ms to prevent frequent changes in ISR",
    )
}

/// Parses one `HOST:COUNT` of `max.connections.per.ip.overrides`. The brackets of an IPv6 address are optional.
pub(super) fn connection_override(pair: &str) -> Option<(String, usize)> {
    let (host, count) = pair.trim().rsplit_once(':').filter(|(host, _)| !host.contains(char::is_whitespace))?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    Some((host.to_owned(), usize::try_from(count.trim().parse::<i32>().ok()?).unwrap_or(0)))
}

fn check_connections(config: &BrokerConfig) -> Result<(), ConfigError> {
    let overrides = config.raw("max.connections.per.ip.overrides").unwrap_or_default();
    if let Some(pair) =
        overrides.split(',').map(str::trim).find(|pair| !pair.is_empty() && connection_override(pair).is_none())
    {
        return Err(ConfigError::Conflict(format!(
            "invalid entry `{pair}` in max.connections.per.ip.overrides: use HOST:COUNT"
        )));
    }
    let memory = config.queued_max_request_bytes();
    require(
        memory <= 0 || memory >= i64::from(config.socket_request_max_bytes()),
        "queued.max.request.bytes must be larger or equal to socket.request.max.bytes",
    )?;
    require(
        config.max_connections_per_ip() != 0 || !overrides.trim().is_empty(),
        "max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is set.",
    )?;
    let delay = number_or_zero(config, "connection.failed.authentication.delay.ms");
    let idle = config.connections_max_idle_ms();
    require(
        idle < 0 || delay < idle,
        format!(
            "connection.failed.authentication.delay.ms={delay} should always be less than connections.max.idle.ms={idle} \
             to prevent failed authentication responses from timing out"
        ),
    )
}

/// Checks that each group setting is within its minimum and maximum, and that the minimum does not exceed the maximum.
fn check_groups(config: &BrokerConfig) -> Result<(), ConfigError> {
    let value_of = |name: &String| number(config, name);
    // A setting that is not in the table imposes no constraint.
    let ordered =
        |less: &String, more: &String| value_of(less).zip(value_of(more)).is_none_or(|(less, more)| less <= more);
    let conflict = |message: String| Err(ConfigError::Conflict(message));
    for protocol in ["consumer", "share", "streams"] {
        for suffix in [
            "heartbeat.interval.ms",
            "session.timeout.ms",
            "assignment.interval.ms",
            "delivery.count.limit",
            "partition.max.record.locks",
            "record.lock.duration.ms",
        ] {
            let name = |bound: &str| format!("group.{protocol}.{bound}{suffix}");
            let min = name("min.");
            let value = name("");
            let max = name("max.");
            if !ordered(&min, &max) {
                return conflict(format!("{max} must be greater than or equal to {min}"));
            }
            if !ordered(&min, &value) {
                return conflict(format!("{value} must be greater than or equal to {min}"));
            }
            if !ordered(&value, &max) {
                return conflict(if suffix.ends_with("interval.ms") || suffix.ends_with("timeout.ms") {
                    format!("{value} must be less than or equal to {max}")
                } else {
                    format!("{max} must be greater than or equal to {value}")
                });
            }
        }
        let name = |suffix: &str| format!("group.{protocol}.{suffix}");
        let heartbeat = name("heartbeat.interval.ms");
        let session = name("session.timeout.ms");
        if value_of(&heartbeat).zip(value_of(&session)).is_some_and(|(heartbeat, session)| heartbeat >= session) {
            return conflict(format!("{heartbeat} must be less than {session}"));
        }
    }
    let above = |less: &str, more: &str| ordered(&less.to_owned(), &more.to_owned());
    if !above("group.share.max.size", "group.share.max.share.sessions") {
        return conflict(
            "group.share.max.share.sessions must be greater than or equal to group.share.max.size".to_owned(),
        );
    }
    if !above("group.streams.num.standby.replicas", "group.streams.max.standby.replicas") {
        let value = "group.streams.num.standby.replicas";
        let max = "group.streams.max.standby.replicas";
        return conflict(format!("{value} must be less than or equal to {max}"));
    }
    if !config.group_rebalance_protocols().iter().any(|protocol| protocol == "classic") {
        return conflict("Disabling the 'classic' protocol is not supported.".to_owned());
    }
    Ok(())
}

/// Checks the format of the controller addresses.
fn check_quorum(config: &BrokerConfig) -> Result<(), ConfigError> {
    let has_port = |address: &str| {
        address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.trim().parse::<u16>().is_ok())
    };
    let is_voter = |voter: &String| {
        voter.split_once('@').is_some_and(|(id, address)| id.trim().parse::<i32>().is_ok() && has_port(address))
    };
    if !config.controller_quorum_voters().iter().all(is_voter) {
        let message = "Invalid configuration value for controller.quorum.voters. Each entry should be in the form `{id}@{host}:{port}`.";
        return Err(ConfigError::Conflict(message.to_owned()));
    }
    match config.controller_quorum_bootstrap_servers().iter().find(|address| !has_port(address)) {
        Some(address) => Err(ConfigError::Conflict(format!(
            "Failed to parse host name from {address} for the configuration controller.quorum.bootstrap.servers. Each entry should be in the form \"{{host}}:{{port}}\""
        ))),
        None => Ok(()),
    }
}

/// Checks the listeners and voters against the node's roles. A mismatch would otherwise only fail later.
fn check_roles(config: &BrokerConfig) -> Result<(), ConfigError> {
    let early = match config.value("early.start.listeners") {
        Some(Value::List(names)) => names.as_slice(),
        _ => &[],
    };
    let is_known = |name: &&String| {
        config.is_controller_listener(name) || config.listeners().iter().any(|l| l.name.eq_ignore_ascii_case(name))
    };
    if let Some(name) = early.iter().find(|name| !is_known(name)) {
        return Err(ConfigError::Conflict(format!(
            "early.start.listeners contains listener {name}, but this is not contained in listeners or controller.listener.names"
        )));
    }
    if config.raw("inter.broker.listener.name").is_some() && config.raw("security.inter.broker.protocol").is_some() {
        let message = "Only one of inter.broker.listener.name and security.inter.broker.protocol should be set.";
        return Err(ConfigError::Conflict(message.to_owned()));
    }
    let is_broker = config.has_role(Role::Broker);
    let is_controller = config.has_role(Role::Controller);
    let has_listener = |own: bool| config.listeners().iter().any(|l| config.is_controller_listener(&l.name) == own);
    if !is_controller {
        require(
            !has_listener(true),
            "controller.listener.names must not contain a value appearing in the 'listeners' configuration when running KRaft with just the broker role",
        )?;
        let id = config.node_id().to_string();
        let voters = config.controller_quorum_voters().iter().filter_map(|voter| voter.split_once('@'));
        let voters: Vec<&str> = voters.map(|(id, _)| id.trim()).collect();
        require(
            !voters.contains(&id.as_str()),
            format!(
                "If process.roles contains just the 'broker' role, the node id {id} must not be included in the set of voters controller.quorum.voters=Set({})",
                voters.join(", ")
            ),
        )?;
    }
    if !is_broker {
        return require(
            !has_listener(false),
            "The listeners config must only contain KRaft controller listeners from controller.listener.names when process.roles=controller",
        );
    }
    require(
        has_listener(false),
        "There must be at least one broker advertised listener. Perhaps all listeners appear in controller.listener.names?",
    )?;
    // A single-node cluster needs no inter-broker listener.
    let is_alone =
        config.controller_quorum_voters().len() < 2 && config.controller_quorum_bootstrap_servers().is_empty();
    let inter_broker = config.inter_broker_listener_name();
    let known: Vec<&str> = config.advertised_listeners().iter().map(|l| l.name.as_str()).collect();
    require(
        is_alone || known.iter().any(|name| name.eq_ignore_ascii_case(&inter_broker)),
        format!(
            "inter.broker.listener.name must be a listener name defined in advertised.listeners. The valid options based on currently configured listeners are {}",
            known.join(",")
        ),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;

    /// `tests/data/golden/kafka-refusals.tsv` lists `name=value` settings with the result of starting Apache Kafka 4.4.0
    /// with them: `OK` or the error message.
    #[test]
    fn rejects_exactly_the_configs_that_kafka_rejects_at_startup() {
        let golden = include_str!("../../../tests/data/golden/kafka-refusals.tsv");
        let mut wrong = Vec::new();
        for line in golden.lines() {
            let (settings, kafka) = line.split_once('\t').unwrap();
            let mut file = Properties::parse_str(
                "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://h:9092,CONTROLLER://h:9093\n\
                 controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=h:9093\nlog.dirs=/tmp/x\n",
            );
            for setting in settings.split(" ; ") {
                let (name, value) = setting.split_once('=').unwrap();
                file.set(name, value);
            }
            let ours = BrokerConfig::from_properties(&file).err().map_or("OK".to_owned(), |e| e.kafka_message());
            // Where Kafka fails with an unrelated error ("/ by zero"), only the rejection is compared, not the message.
            let is_same = if kafka == "REFUSED" { ours != "OK" } else { ours == kafka };
            if !is_same {
                wrong.push(format!("{settings}\n  kafka:  {kafka}\n  logbus: {ours}"));
            }
        }
        assert!(wrong.is_empty(), "{} differ:\n{}", wrong.len(), wrong.join("\n"));
    }
}
