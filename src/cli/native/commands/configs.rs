//! `logbus configs`.

mod describe;
pub mod impact;
pub mod set;

use clap::{Arg, Args, Subcommand};

use crate::error::{CliError, Exit};
use logbus_ops::configs::Resource;

/// Subcommands of `logbus configs`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show configs and the source of each value
    Describe(describe::Args),
    /// Set configs
    Set(set::SetArgs),
    /// Remove config overrides, restoring the inherited values
    Unset(set::UnsetArgs),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::Describe(args) => args.run(),
            Verb::Set(args) => args.run(),
            Verb::Unset(args) => args.run(),
        }
    }
}

/// Flags that select the config resource.
#[derive(Clone, Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct ConfigResourceArgs {
    /// Configs of a topic
    #[arg(long, value_name = "NAME")]
    topic: Option<String>,
    /// Configs of one broker
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Cluster-wide default configs of all brokers
    #[arg(long)]
    all_brokers: bool,
    /// Configs of a group
    #[arg(long, value_name = "NAME")]
    group: Option<String>,
    /// Log levels of one broker, or of one controller with --bootstrap-controller
    #[arg(long, value_name = "ID")]
    broker_logger: Option<i32>,
    /// Configs of a client metrics subscription
    #[arg(long, value_name = "NAME")]
    client_metrics: Option<String>,
}

impl ConfigResourceArgs {
    fn resource(&self) -> Resource {
        match self {
            ConfigResourceArgs { topic: Some(name), .. } => Resource::topic(name),
            ConfigResourceArgs { group: Some(name), .. } => Resource::group(name),
            ConfigResourceArgs { client_metrics: Some(name), .. } => Resource::client_metrics(name),
            ConfigResourceArgs { broker_logger: Some(id), .. } => Resource::broker_logger(*id),
            ConfigResourceArgs { broker, .. } => Resource::broker(*broker),
        }
    }
}

/// Restricts `--bootstrap-controller` to `--broker-logger`. The previews of other resources need the brokers.
fn only_for_loggers(option: Arg) -> Arg {
    option.conflicts_with_all(["topic", "broker", "all_brokers", "group", "client_metrics"])
}

/// Parses `name=value`. The value may be empty or contain `=`.
pub(crate) fn parse_pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.trim().is_empty() => Ok((name.trim().to_owned(), value.to_owned())),
        _ => Err(format!("expected NAME=VALUE, got `{text}`")),
    }
}
