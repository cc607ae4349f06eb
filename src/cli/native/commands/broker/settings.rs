//! Loads the broker's configuration from file, environment and flags, and formats new log directories.

use std::fs;
use std::path::Path;

use super::Broker;
use super::container::{self, Files, Startup};
use crate::commands::storage::format::{names_other_controllers, refuse_lost_metadata};
use crate::commands::zookeeper_config;
use crate::error::CliError;
use logbus_broker::format;
use logbus_client::text_file::not_text;
use logbus_config::{BrokerConfig, ConfigError, ListenerError};
use logbus_log::files::META_PROPERTIES_FILE;
use logbus_model::Properties;

/// Derives the effective configuration, if the node starts with the conventions of the image.
pub(super) fn derive(args: &Broker) -> Result<Option<Startup>, CliError> {
    let files = if args.from_env {
        Files { base: args.config.as_deref(), effective: args.effective_config.as_deref() }
    } else if container::is_image() && container::needs_lock(&with_flags(args)?) {
        Files { base: None, effective: args.config.as_deref() }
    } else {
        return Ok(None);
    };
    Startup::derive(files, &|properties| apply_flags(args, properties)).map(Some)
}

fn with_flags(args: &Broker) -> Result<Properties, CliError> {
    let mut properties = read(args.config.as_deref())?;
    apply_flags(args, &mut properties)?;
    Ok(properties)
}

/// Returns the validated configuration: that of `startup`, or else the config file with the flags on top.
pub(super) fn load(args: &Broker, startup: Option<&Startup>) -> Result<BrokerConfig, CliError> {
    let properties;
    if let Some(startup) = startup {
        startup.report_variables();
        properties = startup.node_config()?;
    } else {
        container::warn_if_ignored();
        properties = with_flags(args)?;
        zookeeper_config::refuse_for_new_node(&properties)?;
    }

    let (config, warnings) = BrokerConfig::from_properties(&properties)
        .map_err(|e| CliError::failed(e.to_string()).with_hint(hint(&e, args.from_env)))?;
    if let Some(warning) = warnings.iter().find(|warning| warning.weakens_security()) {
        return Err(CliError::failed(warning.to_string())
            .with_hint("the node does not start with this setting, because it would be less secure than configured"));
    }
    for warning in warnings {
        tracing::warn!("{warning}");
    }

    if let Some(startup) = startup {
        startup.check(&config)?;
    }
    Ok(config)
}

/// Writes a config file. Other users cannot read it, because it may contain passwords.
pub(super) fn write(path: &Path, properties: &Properties) -> Result<(), CliError> {
    logbus_platform::permissions::write_private(path, properties.to_editable_text())
        .map_err(|e| CliError::file("write", path, &e))
}

pub(super) fn read(file: Option<&Path>) -> Result<Properties, CliError> {
    let Some(path) = file else { return Ok(Properties::new()) };
    let bytes = fs::read(path).map_err(|e| CliError::file("read", path, &e))?;
    Properties::read_of_node(&bytes).map_err(|e| CliError::file("read", path, &not_text(e)))
}

fn apply_flags(args: &Broker, properties: &mut Properties) -> Result<(), CliError> {
    if let Some(dir) = &args.data_dir {
        properties.set("log.dirs", &dir.display().to_string());
        properties.remove("log.dir");
    }
    if let Some(listener) = &args.listener {
        let listener = if listener.contains("://") { listener.clone() } else { format!("PLAINTEXT://{listener}") };
        properties.set("listeners", &listener);
        // The file's advertised listeners refer to the listeners that were just replaced.
        properties.remove("advertised.listeners");
    }
    if let Some(admin) = &args.admin_listener {
        properties.set("logbus.admin.listener", if admin == "none" { "" } else { admin });
    }
    if let Some(id) = args.node_id {
        properties.set("node.id", &id.to_string());
        properties.remove("broker.id");
    }
    for pair in &args.overrides {
        let (key, value) = pair
            .split_once('=')
            .ok_or_else(|| CliError::usage(format!("invalid --override {pair}: expected KEY=VALUE")))?;
        properties.set(key.trim(), value.trim());
    }
    Ok(())
}

fn hint(error: &ConfigError, is_from_env: bool) -> &'static str {
    match error {
        ConfigError::Listener(ListenerError::NothingToAdvertise(_)) if is_from_env => {
            "set KAFKA_ADVERTISED_LISTENERS to the addresses that clients connect to"
        }
        ConfigError::Listener(ListenerError::NothingToAdvertise(_)) => {
            "use `--listener :PORT` to advertise this machine's host name, or `--override \
             advertised.listeners=PLAINTEXT://HOST:PORT`"
        }
        _ => "see docs/reference/settings.md for all configs",
    }
}

/// Formats the log directories if they are new, unless that would start a quorum beside an existing one.
pub(super) fn format_if_new(config: &BrokerConfig) -> Result<(), CliError> {
    if !config.metadata_log_dir().join(META_PROPERTIES_FILE).exists() {
        if names_other_controllers(config) {
            // The start then fails, with advice on how to join them.
            return Ok(());
        }
        refuse_lost_metadata(config)?;
    }

    format::format_if_new(config).map_err(|e| {
        CliError::failed(e.to_string()).with_hint("run `logbus storage info` to inspect the log directories")
    })
}
