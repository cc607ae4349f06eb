//! Generates `docs/reference/settings.md` from the config table.

use std::fmt::Write as _;

use super::setting::{Importance, Scope, Setting, Update};
use super::table;
use super::validate::{ConfigValidationError, validate_broker_config};

const INTRODUCTION: &str = "\
# Configuration reference

This page is generated from `src/base/config/table`; do not edit it.

Names and types match Apache Kafka 4.4, and so do the defaults, except for the flush and replication configs. logbus adds
`log.cache.bytes`, `log.retention.disk.usage.percent` and the settings that start with `logbus.`.

Without a config file, or with one that does not set `process.roles`, logbus runs as a single node with `node.id=1`,
`process.roles=broker,controller`, `listeners=PLAINTEXT://127.0.0.1:9092`, `log.dirs=./logbus-data` and a replication
factor of 1 for internal topics.

A description in **bold** marks a setting of high importance. *No effect* marks a setting that logbus accepts only so that
existing Kafka configs work unchanged. The node and the tools [warn about it](../broker/README.md#configs-without-effect).

| Update mode | How to change the setting |
|---|---|
| restart | Edit the config file and restart the node. |
| restart (dynamic in Kafka) | Edit the config file and restart the node. logbus rejects a dynamic change of `listeners` or \
`listener.security.protocol.map`. For the other settings, it stores the dynamic value with a warning, but never applies it. |
| per-listener | Set it at run time for one broker, with the prefix `listener.name.NAME.`. |
| per-broker | Set it at run time for one broker. |
| cluster-wide | Set it at run time for one broker, or as the default for all brokers. |
| dynamic | Set it at run time on the topic, group or subscription. |
";

/// Returns the content of `docs/reference/settings.md`. A test checks the committed copy, and `UPDATE_GOLDEN=1` rewrites it.
pub(crate) fn settings_markdown() -> String {
    let mut out = String::from(INTRODUCTION);
    for (scope, heading) in [
        (Scope::Broker, "Node"),
        (Scope::Topic, "Topic"),
        (Scope::Group, "Group"),
        (Scope::ClientMetrics, "Client metrics subscription"),
    ] {
        for (theme, rows) in table::themes(scope) {
            let title = if scope == Scope::Broker { format!("{heading}: {theme}") } else { (*heading).to_owned() };
            let _ = write!(
                out,
                "\n## {title}\n\n| Name | Type | Default | Valid values | Update mode | Description |\n\
                 |---|---|---|---|---|---|\n"
            );
            for setting in rows.iter().filter(|setting| !setting.internal) {
                write_row(&mut out, scope, setting);
            }
        }
    }
    out
}

/// Returns how a setting can be changed in logbus. [`Setting::update`] is Kafka's mode, which can promise more.
fn update_mode(scope: Scope, setting: &Setting) -> &'static str {
    if setting.ignored || setting.awaits.is_some() {
        return "-";
    }
    if scope != Scope::Broker {
        return "dynamic";
    }
    let rejection = validate_broker_config(setting.name, setting.default.unwrap_or_default(), false).err();
    match setting.update {
        Update::ReadOnly => "restart",
        _ if table::STARTUP_ONLY.contains(&setting.name) => "restart (dynamic in Kafka)",
        _ if matches!(rejection, Some(ConfigValidationError::NeedsListener(_))) => "per-listener",
        Update::PerBroker => "per-broker",
        Update::ClusterWide => "cluster-wide",
    }
}

fn write_row(out: &mut String, scope: Scope, setting: &Setting) {
    let default = match (setting.default, setting.required) {
        (Some(""), _) => "empty".to_owned(),
        (Some(text), _) => format!("`{text}`"),
        (None, true) => "required".to_owned(),
        (None, false) => "-".to_owned(),
    };
    let mode = update_mode(scope, setting);
    let mut doc = setting.doc.replace('|', "\\|");
    if setting.importance == Importance::High {
        doc = format!("**{doc}**");
    }
    if let Some(synonym) = setting.synonym {
        let _ = write!(doc, " Defaults to the broker's `{synonym}`.");
    }
    if setting.ignored {
        doc.push_str(" *No effect.*");
    }
    if let Some(feature) = setting.awaits {
        let _ = write!(doc, " *No effect: logbus does not support {feature} yet.*");
    }
    let valid = setting.valid.to_string();
    let valid = if valid.is_empty() { "-".to_owned() } else { format!("`{valid}`") };
    let kind = setting.kind.name().to_ascii_lowercase();
    let _ = writeln!(out, "| `{}` | {kind} | {default} | {valid} | {mode} | {doc} |", setting.name);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn committed_settings_page_is_up_to_date() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/settings.md");
        let fresh = settings_markdown();
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(path, &fresh).unwrap();
        }
        let committed = std::fs::read_to_string(path).unwrap_or_default();
        assert!(committed == fresh, "docs/reference/settings.md is stale: run UPDATE_GOLDEN=1 cargo test settings");
    }

    #[test]
    fn update_mode_shows_what_logbus_applies_at_run_time() {
        let mode = |name: &str| update_mode(Scope::Broker, table::find(Scope::Broker, name).unwrap());
        for name in table::STARTUP_ONLY.iter().copied() {
            assert_eq!(mode(name), "restart (dynamic in Kafka)", "{name}");
        }
        assert_eq!(mode("node.id"), "restart");
        assert_eq!(mode("ssl.keystore.location"), "per-listener");
        assert_eq!(mode("ssl.client.auth"), "per-broker");
        assert_eq!(mode("log.retention.ms"), "cluster-wide");
        assert_eq!(mode("num.io.threads"), "-");
    }
}
