//! The options that select a Connect cluster, and the input files of the `connect` commands.

use std::fs::File;
use std::future::Future;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::connect::{Connect, block_on};
use crate::error::CliError;
use crate::{display, progress};
use logbus_actions::Context;
use logbus_connect::ConnectClient;
use logbus_model::{SuggestedCommand, shell_word};

/// Far more than Connect can store: a config is one Kafka record.
const MAX_FILE_BYTES: u64 = 16 << 20;

/// The `--connect-url` option.
#[derive(Clone, Debug, clap::Args)]
pub struct ConnectUrl {
    /// URLs of Kafka Connect workers, separated by commas [env: LOGBUS_CONNECT_URL] [default: from the profile]
    #[arg(long, value_name = "URL,…", help_heading = "Cluster", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    connect_url: Option<String>,
}

impl ConnectUrl {
    /// Returns a client, or `None` if no URL is configured.
    pub fn client(&self, connection: &Connect) -> Result<Option<ConnectClient>, CliError> {
        connection.connect_client(self.connect_url.as_deref())
    }
}

/// The options of every `connect` command.
#[derive(Clone, Debug, clap::Args)]
pub struct Workers {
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
}

impl Workers {
    /// Returns a client, or an error if no URL is configured.
    pub fn client(&self) -> Result<ConnectClient, CliError> {
        let connection = Connect::new(None, self.profile.clone(), self.command_config.clone());
        let client = self.url.client(&connection)?.ok_or_else(|| {
            CliError::usage("no Kafka Connect URL is configured").with_hint(
                "pass --connect-url http://HOST:8083, set LOGBUS_CONNECT_URL, or set logbus.connect.url in the profile",
            )
        })?;
        Ok(client.with_timeout(self.timeout))
    }

    /// Returns the context for actions on connectors.
    pub fn context(&self) -> Result<Context, CliError> {
        let context =
            Connect::new(None, self.profile.clone(), self.command_config.clone()).context_without_brokers()?;
        let url: String =
            self.url.connect_url.iter().map(|url| format!(" --connect-url {}", shell_word(url))).collect();
        Ok(Context { connect: Some(self.client()?), command_options: url + &context.command_options, ..context })
    }

    /// Starts a suggested command that selects the same cluster.
    pub fn suggest(&self, subcommand: &'static str, connector: &str) -> SuggestedCommand {
        let file = self.command_config.as_ref().map(|path| path.display().to_string());
        let options = [("--connect-url", &self.url.connect_url), ("-C", &self.profile), ("--command-config", &file)];
        let given = options.into_iter().filter_map(|(name, value)| Some((name, value.as_ref()?)));
        given.fold(SuggestedCommand::new(subcommand).arg(connector), |command, (name, value)| {
            command.option(name, value)
        })
    }
}

/// Runs requests to completion on this thread, with a spinner if they are slow.
pub fn wait_for<T, E>(requests: impl Future<Output = Result<T, E>>) -> Result<T, CliError>
where
    CliError: From<E>,
{
    Ok(block_on(progress::with_spinner("waiting for Kafka Connect", requests))??)
}

/// Reads a file, or stdin for `-`.
pub fn read_input(path: &Path) -> Result<Vec<u8>, CliError> {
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
