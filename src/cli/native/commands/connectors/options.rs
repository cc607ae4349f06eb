//! The options that select a Connect cluster, and the input files of the `connect` commands.

use std::fs::File;
use std::future::Future;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::connection::{ConnectionArgs, block_on};
use crate::error::CliError;
use crate::route::RouteOptions;
use crate::{display, follow_up, progress};
use logbus_actions::Context;
use logbus_connect::{ConnectClient, ConnectClusters};
use logbus_findings::connectors::health;
use logbus_model::{SuggestedCommand, shell_word};
use logbus_records::Mask;
use logbus_settings::Service;

/// Far more than Connect can store: a config is one Kafka record.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The options `--connect-url` and `--connect-cluster`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ConnectUrl {
    /// URLs of Kafka Connect workers, separated by commas [env: LOGBUS_CONNECT_URL] [default: from the profile]
    #[arg(long, value_name = "URL,…", help_heading = "Cluster", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    connect_url: Option<String>,
    /// Connect cluster to use, if the profile has several
    #[arg(long, value_name = "NAME", help_heading = "Cluster")]
    connect_cluster: Option<String>,
}

impl ConnectUrl {
    /// Returns the selected Connect cluster or else all of them, or `None` if no URL is configured.
    pub fn clusters(&self, connection: &ConnectionArgs) -> Result<Option<ConnectClusters>, CliError> {
        connection.connect_clusters(self.connect_cluster.as_deref(), self.connect_url.as_deref())
    }
}

/// Returns the clusters, or the error for a missing URL.
pub(crate) fn require_url(clusters: Option<ConnectClusters>) -> Result<ConnectClusters, CliError> {
    clusters.ok_or_else(|| {
        CliError::usage("no Kafka Connect URL is configured").with_hint(
            "pass --connect-url http://HOST:8083, set LOGBUS_CONNECT_URL, or set logbus.connect.url in the profile",
        )
    })
}

/// Returns the client for a command that works on one Connect cluster.
pub(crate) fn one_client(clusters: &ConnectClusters) -> Result<ConnectClient, CliError> {
    clusters.only_or_default().cloned().map_err(|error| CliError::from(error).with_hint("add --connect-cluster NAME"))
}

/// The options of every `connect` command.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Workers {
    #[command(flatten)]
    url: ConnectUrl,
    /// Connection profile to use; see `logbus profiles` [env: LOGBUS_PROFILE]
    #[arg(short = 'C', long, value_name = "NAME", help_heading = "Cluster")]
    profile: Option<String>,
    /// Properties file with logbus.connect.* configs, such as credentials
    #[arg(long, value_name = "FILE", help_heading = "Cluster")]
    command_config: Option<PathBuf>,
    /// Timeout for each request, including retries during a rebalance
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = display::parse_duration, help_heading = "Cluster")]
    pub timeout: Duration,
    #[command(flatten)]
    route: RouteOptions,
}

impl Workers {
    fn connection(&self) -> ConnectionArgs {
        ConnectionArgs::new(None, self.profile.clone(), self.command_config.clone()).with_route(&self.route)
    }

    /// Returns the selected Connect cluster or else all of them, or an error if no URL is configured.
    pub fn clusters(&self) -> Result<ConnectClusters, CliError> {
        Ok(require_url(self.url.clusters(&self.connection())?)?.with_timeout(self.timeout))
    }

    /// Returns the client for one Connect cluster.
    pub fn client(&self) -> Result<ConnectClient, CliError> {
        one_client(&self.clusters()?)
    }

    /// Returns whether the profile hides fields of records, which a stack trace could quote.
    pub fn has_masks(&self) -> Result<bool, CliError> {
        Ok(!Mask::from_properties(&self.connection().properties()?).is_empty())
    }

    /// Returns the context for actions on connectors, and the name of its Connect cluster if there are several.
    pub fn context(&self) -> Result<(Context, Option<String>), CliError> {
        let (connection, ConnectUrl { connect_url, connect_cluster }) = (self.connection(), &self.url);
        let settings = connection.resolve_connect(connect_cluster.as_deref(), connect_url.as_deref())?;
        let context = connection.service_context(Service::Connect, &settings)?;
        let client = self.client()?;
        let url: String =
            self.url.connect_url.iter().map(|url| format!(" --connect-url {}", shell_word(url))).collect();
        let cluster = client.cluster().map(str::to_owned);
        Ok((Context { connect: Some(client), command_options: url + &context.command_options, ..context }, cluster))
    }

    /// Starts a suggested command that selects the same cluster.
    pub fn suggest(&self, subcommand: &'static str, connector: &str) -> SuggestedCommand {
        self.suggest_in(None, subcommand, connector)
    }

    /// Like [`Workers::suggest`], for a connector in this Connect cluster.
    pub fn suggest_in(&self, cluster: Option<&str>, subcommand: &'static str, connector: &str) -> SuggestedCommand {
        let command = health::command(subcommand, cluster.or(self.url.connect_cluster.as_deref())).arg(connector);
        follow_up::with_options(command)
    }
}

/// Runs requests to completion on this thread, with a spinner if they are slow.
pub(crate) fn wait_for<T, E>(requests: impl Future<Output = Result<T, E>>) -> Result<T, CliError>
where
    CliError: From<E>,
{
    Ok(block_on(progress::with_spinner("waiting for Kafka Connect", requests))??)
}

/// Reads a file, or stdin for `-`.
pub(crate) fn read_input(path: &Path) -> Result<Vec<u8>, CliError> {
    let unreadable = |error: io::Error| CliError::file("read", path, &error);
    let input: Box<dyn Read> =
        if path == Path::new("-") { Box::new(io::stdin()) } else { Box::new(File::open(path).map_err(unreadable)?) };
    let mut bytes = Vec::new();
    input.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes).map_err(unreadable)?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        let message = format!("cannot read {}: it is larger than {} MiB", path.display(), MAX_FILE_BYTES >> 20);
        return Err(CliError::failed(message).with_hint("check the path"));
    }
    Ok(bytes)
}
