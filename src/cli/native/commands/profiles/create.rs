//! `logbus profiles create`.

use std::path::PathBuf;

use super::save::SaveOptions;
use crate::client_file;
use crate::error::{CliError, Exit};
use logbus_client_files::Draft;

/// Create a connection profile
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Profile name
    #[arg(value_name = "NAME")]
    name: String,
    /// Bootstrap servers, as HOST:PORT[,HOST:PORT…]
    #[arg(short = 'b', long = "bootstrap-server", value_name = "HOST:PORT,…")]
    bootstrap: Option<String>,
    /// Properties file of the Java client, librdkafka or kcat to copy into the profile
    #[arg(long, value_name = "FILE")]
    command_config: Option<PathBuf>,
    #[command(flatten)]
    options: SaveOptions,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let (source, draft) = match &self.command_config {
            Some(path) => (path.display().to_string(), client_file::draft(path)?),
            None => (format!("profile {}", self.name), Draft::default()),
        };
        self.options.save(&self.name, &source, draft, self.bootstrap.as_deref())?;
        Ok(Exit::Done)
    }
}
