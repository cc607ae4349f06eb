//! librdkafka's configs for producing and consuming.

use super::rename;
use crate::dialect::Dialect;
use crate::{Draft, Problem};

/// Configs that the Java client has under another name.
const RENAMED: [(&str, &str); 14] = [
    ("auto.commit.enable", "enable.auto.commit"),
    ("compression.codec", "compression.type"),
    ("fetch.message.max.bytes", "max.partition.fetch.bytes"),
    ("fetch.wait.max.ms", "fetch.max.wait.ms"),
    ("max.in.flight", IN_FLIGHT),
    ("message.max.bytes", "max.request.size"),
    ("message.send.max.retries", "retries"),
    ("message.timeout.ms", DELIVERY_TIMEOUT),
    ("queue.buffering.max.ms", "linger.ms"),
    ("request.required.acks", "acks"),
    ("topic.acks", "acks"),
    ("topic.auto.offset.reset", "auto.offset.reset"),
    ("topic.compression.type", "compression.type"),
    ("topic.request.timeout.ms", "request.timeout.ms"),
];

/// Configs of librdkafka's logging, queues and sockets, which change neither the records nor the security.
#[rustfmt::skip]
const INTERNAL: &[&str] = &[
    "api.version.fallback.ms", "api.version.request", "api.version.request.timeout.ms", "batch.num.messages",
    "broker.address.family", "broker.address.ttl", "broker.version.fallback", "builtin.features",
    "consume.callback.max.messages", "coordinator.query.interval.ms", "debug", "delivery.report.only.error",
    "enable.auto.offset.store", "enable.partition.eof", "enable.random.seed", "enable.sparse.connections",
    "fetch.error.backoff.ms", "fetch.queue.backoff.ms", "internal.termination.signal", "log.connection.close", "log.queue",
    "log.thread.name", "log_level", "message.copy.max.bytes", "produce.offset.report",
    "queue.buffering.backpressure.threshold", "queue.buffering.max.kbytes", "queue.buffering.max.messages",
    "queued.max.messages.kbytes", "queued.min.messages", "receive.message.max.bytes", "reconnect.backoff.jitter.ms",
    "socket.blocking.max.ms", "socket.keepalive.enable", "socket.max.fails", "socket.nagle.disable",
    "socket.receive.buffer.bytes", "socket.send.buffer.bytes", "socket.timeout.ms", "statistics.interval.ms",
    "sticky.partitioning.linger.ms", "topic.metadata.propagation.max.ms", "topic.metadata.refresh.fast.cnt",
    "topic.metadata.refresh.fast.interval.ms", "topic.metadata.refresh.interval.ms", "topic.metadata.refresh.sparse",
];

/// Configs whose absence a user could notice, with the reason why logbus ignores them.
const IGNORED: [(&str, &str); 6] = [
    ("enable.gapless.guarantee", "logbus has no equivalent"),
    ("offset.store.method", "logbus commits offsets to the broker"),
    ("offset.store.path", "logbus commits offsets to the broker"),
    ("offset.store.sync.interval.ms", "logbus commits offsets to the broker"),
    ("plugin.library.paths", "logbus does not load plugins"),
    ("topic.blacklist", "logbus shows all topics"),
];

/// Those of them without which a command would read or write other records.
const CHANGES_RESULT: [&str; 3] = ["enable.gapless.guarantee", "offset.store.method", "topic.blacklist"];

/// Names that linger in Java files from before Kafka 0.9. Applying them there could weaken a delivery guarantee.
const OLD_JAVA_NAMES: [&str; 3] = ["auto.commit.enable", "message.send.max.retries", "request.required.acks"];

const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const DELIVERY_TIMEOUT: &str = "delivery.timeout.ms";
const PARTITIONER: &str = "partitioner";
const LEVEL: &str = "compression.level";

fn is_listed(key: &str) -> bool {
    [LEVEL, PARTITIONER].contains(&key)
        || INTERNAL.contains(&key)
        || RENAMED.iter().chain(&IGNORED).any(|(name, _)| *name == key)
}

/// Returns the name of a config without the `topic.` that kcat allows before it.
fn without_prefix(key: &str) -> &str {
    key.strip_prefix("topic.").filter(|rest| is_listed(rest)).unwrap_or(key)
}

/// Returns whether only librdkafka has this config.
pub(crate) fn is_config(key: &str) -> bool {
    is_listed(without_prefix(key))
}

/// Returns Java's spelling of a value that only librdkafka accepts.
pub(crate) fn java_value(key: &str, value: &str) -> Option<&'static str> {
    match (key, value) {
        ("auto.offset.reset", "smallest" | "beginning") => Some("earliest"),
        ("auto.offset.reset", "largest" | "end") => Some("latest"),
        ("auto.offset.reset", "error") => Some("none"),
        _ => None,
    }
}

/// Renames the configs that Java has too, and drops the others.
pub(crate) fn translate(draft: &mut Draft) -> Result<(), Problem> {
    for key in OLD_JAVA_NAMES {
        if draft.dialect == Dialect::Either && draft.take(key).is_some() {
            draft.ignore(key, "the Java client ignores it too; use Java's name for it");
        }
    }
    let keys: Vec<String> = draft.values.iter().map(|(key, _)| key.to_owned()).collect();
    for key in keys.iter().filter(|key| without_prefix(key) != key.as_str()) {
        rename(draft, key, without_prefix(key))?;
    }
    if draft.get("compression.codec") == Some("inherit") {
        draft.values.remove("compression.codec");
    }
    for (from, to) in RENAMED {
        rename(draft, from, to)?;
    }
    if let Some(value) = draft.get("auto.offset.reset").and_then(|value| java_value("auto.offset.reset", value)) {
        draft.values.set("auto.offset.reset", value);
    }
    // For librdkafka, zero means no limit.
    if draft.get(DELIVERY_TIMEOUT) == Some("0") {
        draft.values.set(DELIVERY_TIMEOUT, i32::MAX.to_string());
    }
    // Java's producer is idempotent by default, which allows five requests.
    if draft.get(IN_FLIGHT).and_then(|value| value.parse::<u32>().ok()).is_some_and(|requests| requests > 5)
        && draft.get("enable.idempotence") != Some("false")
    {
        draft.values.set(IN_FLIGHT, "5");
    }
    if let Some(level) = draft.take(LEVEL).filter(|level| level.trim() != "-1")
        && let Some(codec) = draft.get("compression.type").filter(|codec| ["gzip", "lz4", "zstd"].contains(codec))
    {
        let key = format!("compression.{codec}.level");
        draft.set_default(&key, &level);
    }
    for (key, reason) in IGNORED {
        let is_equivalent = |value: &str| matches!(value, "broker" | "false");
        if draft.take(key).is_some_and(|value| !is_equivalent(value.trim())) {
            if CHANGES_RESULT.contains(&key) {
                let message = format!("{key} is not supported: {reason}");
                draft.refuse(Problem::new(message, "remove the setting to run without it"))?;
            } else {
                draft.ignore(key, reason);
            }
        }
    }
    INTERNAL.iter().for_each(|key| draft.values.remove(key));
    Ok(())
}
