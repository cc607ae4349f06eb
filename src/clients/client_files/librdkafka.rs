//! Translates librdkafka's configs to those of the Java client.

mod sasl;
mod tls;
mod tuning;

use crate::dialect::Dialect;
use crate::{BOOTSTRAP, Draft, Problem};
pub(crate) use sasl::jaas_entry;

/// librdkafka's other name for `bootstrap.servers`.
pub(crate) const BROKER_LIST: &str = "metadata.broker.list";
/// The prefix of the Schema Registry's TLS configs.
pub(crate) const REGISTRY: &str = "schema.registry.";

/// A shell command for librdkafka, and the path of a program for Java.
pub(crate) const KINIT: &str = "sasl.kerberos.kinit.cmd";

/// The port of a server that has none.
pub(crate) const DEFAULT_PORT: u16 = 9092;

/// Returns whether only librdkafka has this config, and it selects the cluster or the credentials.
fn is_connection_config(key: &str) -> bool {
    key == BROKER_LIST
        || sasl::CONFIGS.contains(&key)
        || tls::CONFIGS.contains(&key.strip_prefix(REGISTRY).unwrap_or(key))
}

/// Returns whether a setting selects the cluster or the credentials in a way that only librdkafka understands.
pub(crate) fn is_connection_setting(key: &str, value: &str) -> bool {
    is_connection_config(key) || key == KINIT && value.contains([' ', '%'])
}

/// Returns whether only librdkafka has this config.
pub(crate) fn is_config(key: &str) -> bool {
    is_connection_config(key) || tuning::is_config(key)
}

/// Returns whether only librdkafka has this config, or accepts this value for it.
pub(crate) fn is_own_setting(key: &str, value: &str) -> bool {
    is_config(key) || tuning::java_value(key, value).is_some()
}

/// Replaces librdkafka's configs in a draft.
pub(crate) fn translate(draft: &mut Draft) -> Result<(), Problem> {
    if draft.dialect != Dialect::Java {
        tuning::translate(draft)?;
    }
    rename(draft, BROKER_LIST, BOOTSTRAP)?;
    rename(draft, "sasl.mechanisms", "sasl.mechanism")?;
    if draft.dialect != Dialect::Java {
        rewrite(draft, BOOTSTRAP, |list| with_ports(list.split(','), DEFAULT_PORT).join(","));
        rewrite(draft, "security.protocol", str::to_ascii_uppercase);
        rewrite(draft, "sasl.mechanism", str::to_ascii_uppercase);
    }
    tls::translate(draft, "")?;
    tls::translate(draft, REGISTRY)?;
    sasl::translate(draft)
}

/// Moves a value to the Java client's name for it.
fn rename(draft: &mut Draft, from: &str, to: &str) -> Result<(), Problem> {
    let Some(value) = draft.take(from) else { return Ok(()) };
    if draft.get(to).is_some_and(|other| other != value.trim()) {
        return draft.refuse(Problem::new(format!("{from} contradicts {to}"), "remove one of them"));
    }
    draft.values.set(to, value);
    Ok(())
}

fn rewrite(draft: &mut Draft, key: &str, change: fn(&str) -> String) {
    if let Some(value) = draft.get(key).filter(|value| !logbus_config::has_placeholder(value)).map(change) {
        draft.values.set(key, value);
    }
}

/// Adds a port to the addresses that have none, and drops empty ones.
pub(crate) fn with_ports<'a>(addresses: impl Iterator<Item = &'a str>, port: u16) -> Vec<String> {
    let complete = |address: &str| {
        let host = address.split_once("://").map_or(address, |(_, host)| host);
        if host.ends_with(']') || !host.contains(':') { format!("{address}:{port}") } else { address.to_owned() }
    };
    addresses.map(str::trim).filter(|address| !address.is_empty()).map(complete).collect()
}

/// Parses a boolean as librdkafka does.
fn flag(draft: &mut Draft, key: &str) -> Result<Option<bool>, Problem> {
    match draft.take(key).map(|value| value.trim().to_ascii_lowercase()).as_deref() {
        None => Ok(None),
        Some("true" | "t" | "1") => Ok(Some(true)),
        Some("false" | "f" | "0") => Ok(Some(false)),
        Some(_) => draft.refuse(Problem::new(format!("{key} is not a boolean"), "use true or false")).map(|()| None),
    }
}
