//! `logbus metrics`.

mod get;
mod list;
mod subscriptions;
mod watch;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};

use crate::connection::block_on;
use crate::display;
use crate::error::{CliError, Exit};
use crate::route::RouteOptions;
use logbus_ops::metrics::{self, Family, MetricsError, Sample};

/// Subcommands of `logbus metrics`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List a broker's metrics with their descriptions
    List(list::Args),
    /// Show the current values of metrics
    Get(get::Args),
    /// Poll metrics and show their rate of change
    Watch(watch::Args),
    /// List client metrics subscriptions
    Subscriptions(subscriptions::Args),
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        match self {
            Verb::List(args) => args.run(),
            Verb::Get(args) => args.run(),
            Verb::Watch(args) => args.run(),
            Verb::Subscriptions(args) => args.run(),
        }
    }
}

/// Options for connecting to a broker's admin daemon.
#[derive(Clone, Debug, Args)]
struct AdminOptions {
    /// URL of the broker's admin daemon
    #[arg(
        short,
        long,
        value_name = "URL",
        env = "LOGBUS_ADMIN",
        default_value = "http://127.0.0.1:8082",
        help_heading = "Cluster"
    )]
    admin: String,
    /// Java client properties file with the TLS and SASL configs
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    command_config: Option<PathBuf>,
    /// Request timeout
    #[arg(long, value_name = "TIME", default_value = "10s", value_parser = display::parse_duration, help_heading = "Cluster")]
    timeout: Duration,
    #[command(flatten)]
    route: RouteOptions,
}

impl AdminOptions {
    fn scrape(&self) -> Result<Vec<Family>, CliError> {
        let mut settings =
            self.command_config.as_deref().map(crate::client_file::load).transpose()?.unwrap_or_default();
        self.route.apply(&mut settings)?;
        Ok(block_on(metrics::get(&self.admin, &settings.resolved()?, self.timeout))??)
    }
}

impl From<MetricsError> for CliError {
    fn from(error: MetricsError) -> CliError {
        let message = error.to_string();
        let hint = "set --admin to the admin daemon's URL, which a logbus broker prints at startup";
        match error {
            MetricsError::Address(_) => {
                CliError::usage(message).with_hint("use http://HOST[:PORT][/PATH], or the same with https")
            }
            MetricsError::Security { .. } => CliError::failed(message).with_hint(
                "use --command-config with a file that sets ssl.truststore.location, sasl.mechanism and \
                 sasl.jaas.config",
            ),
            MetricsError::Refused { ref status, .. } if status.contains(" 401") => CliError::failed(message)
                .with_hint("authentication is required: pass the same --command-config file as for other commands"),
            MetricsError::Unreachable { .. } | MetricsError::Late(_) => {
                CliError::failed(message).with_exit(Exit::Unreachable).with_hint(hint)
            }
            MetricsError::Refused { .. } | MetricsError::Strange { .. } => CliError::failed(message).with_hint(hint),
        }
    }
}

/// Selects metrics by name, or by a prefix that ends in `*`, and by label.
#[derive(Clone, Debug, Args)]
struct MetricFilter {
    /// Metric names; end a name with * to match a prefix, as in `kafka_log_*`
    #[arg(required = true, value_name = "METRIC")]
    names: Vec<String>,
    /// Only show samples with this label
    #[arg(short, long = "label", value_name = "NAME=VALUE", value_parser = super::configs::parse_pair)]
    labels: Vec<(String, String)>,
}

impl MetricFilter {
    /// Returns the matching samples. Fails if a name matches no metric.
    fn select(&self, families: Vec<Family>) -> Result<Vec<Sample>, CliError> {
        for name in &self.names {
            if !families.iter().any(|family| name_matches(&family.name, name)) {
                return Err(CliError::failed(format!("metric {name} does not exist"))
                    .with_hint("run `logbus metrics list` to see the available metrics"));
            }
        }
        let is_selected = |family: &Family| self.names.iter().any(|name| name_matches(&family.name, name));
        let labelled = |sample: &Sample| self.labels.iter().all(|(name, value)| sample.labels.get(name) == Some(value));
        Ok(families.into_iter().filter(is_selected).flat_map(|family| family.samples).filter(labelled).collect())
    }
}

fn name_matches(name: &str, pattern: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |prefix| name.starts_with(prefix))
}

/// Formats a value, without a fraction if it is a whole number.
fn format_value(value: f64) -> String {
    if value.fract() == 0.0 && value.abs() < 1e15 { format!("{value:.0}") } else { format!("{value}") }
}
