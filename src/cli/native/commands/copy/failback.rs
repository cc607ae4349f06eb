//! `logbus failback`.

use std::path::PathBuf;

use super::other_cluster::OtherCluster;
use crate::actions::Actions;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::topics::DeleteTopics;
use logbus_mirror::failback;

/// Delete the topics that have failed over, to copy them back
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus failback --from-profile backup
  logbus failback --from-profile backup --discard prices --execute

Run it against the old cluster. It refuses while a topic there may have records
that `logbus recover` has not copied. Afterwards, `logbus copy` brings the
topics and their groups back.")]
pub struct FailbackArgs {
    /// Connection profile of the cluster that is in use
    #[arg(long, value_name = "NAME")]
    from_profile: Option<String>,
    /// Bootstrap servers of that cluster
    #[arg(long, value_name = "HOST:PORT,…")]
    from_bootstrap_server: Option<String>,
    /// Client properties file for that cluster
    #[arg(long, value_name = "FILE")]
    from_command_config: Option<PathBuf>,
    /// Delete these topics even if they have records that were not copied
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',')]
    discard: Vec<String>,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl FailbackArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "delete", "topic", !self.execute)?;
        let other = OtherCluster {
            prefix: "from",
            servers: self.from_bootstrap_server.as_ref(),
            profile: self.from_profile.as_ref(),
            command_config: self.from_command_config.as_deref(),
        };
        let (config, properties) = self.connect.settings()?;
        let (active, _) = other.connect(&self.connect, &config, &properties)?;
        let names = self.connect.run(async |old| failback::topics(&old, &active, &self.discard).await)?;
        let (report, _) = self.connect.act(DeleteTopics { names, if_exists: false }, !self.execute)?;
        actions.finish_with(&report, "add --execute to delete")
    }
}
