//! `logbus mcp`: serves the Model Context Protocol over stdio, with a daemon that opens no port and keeps no files.

use std::io::ErrorKind;

use super::admin::clusters::ReadOnlyClusterArgs;
use super::broker::{LogFormat, log};
use crate::error::{CliError, Exit};
use logbus_admin::{Daemon, DaemonConfig, McpTools, serve_mcp_on_stdio};

/// Serve diagnosis tools to an AI assistant (MCP over stdio)
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus mcp             the command that an MCP client starts; see docs/admin/mcp.md
  logbus mcp --records   also let the assistant read records and run SQL")]
pub(crate) struct Args {
    /// Also offer the tools that read records and run SQL; their results go to the model's provider
    #[arg(long)]
    records: bool,
    #[command(flatten)]
    cluster: ReadOnlyClusterArgs,
}

impl Args {
    /// Serves requests until stdin is closed.
    pub fn run(self) -> Result<Exit, CliError> {
        log::start(LogFormat::Text);
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(2)
            .enable_all()
            .build()
            .map_err(|e| CliError::failed(format!("cannot start the runtime: {e}")))?;

        let cluster = self.cluster.resolve("logbus mcp changes nothing, so a person must run the command")?;
        let config = DaemonConfig { clusters: vec![cluster], ..DaemonConfig::default() };
        let tools = if self.records { McpTools::WithRecords } else { McpTools::Diagnosis };

        let served = runtime.block_on(async { serve_mcp_on_stdio(Daemon::new(config), tools).await });
        // A cancelled query may still be running.
        runtime.shutdown_background();
        match served {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                Err(CliError::failed(format!("cannot exchange messages with the MCP client: {error}")))
            }
            _ => Ok(Exit::Done),
        }
    }
}
