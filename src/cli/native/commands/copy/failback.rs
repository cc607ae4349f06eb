//! `logbus failback`.

use std::path::PathBuf;

use indicatif::ProgressBar;

use super::other_cluster::OtherCluster;
use crate::actions::Actions;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::topics::{CreateTopics, DeleteTopics};
use logbus_actions::{Action as _, ActionError, Mode};
use logbus_cli_common::terminal::supports_progress_bar;
use logbus_mirror::failback::{self, Failback, Replacement, Selection};
use logbus_model::plural;

/// Empty the topics that have moved to another cluster, to copy them back
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus failback 'orders*' --from-profile backup
  logbus failback --from-profile backup --discard prices --execute

Run it against the old cluster, after a failover or a planned cutover, with the
topics of that copy. It reads them in both clusters, and refuses if the other
one lacks a record or will soon delete it. Then it deletes the topics, and
creates them again with their replicas and configs. Afterwards, `logbus copy`
brings the records and the groups back.")]
pub(crate) struct FailbackArgs {
    /// Source topic or pattern of the copy [default: all topics whose copy `logbus failover` has fenced]
    #[arg(value_name = "FROM", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    from: Option<String>,
    /// Its destination topic or pattern, in the cluster that is in use [default: FROM]
    #[arg(value_name = "TO")]
    to: Option<String>,
    /// Leave out these topics of the old cluster, as names or patterns
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Connection profile of the cluster that is in use
    #[arg(long, value_name = "NAME")]
    from_profile: Option<String>,
    /// Bootstrap servers of that cluster
    #[arg(long, value_name = "HOST:PORT,…")]
    from_bootstrap_server: Option<String>,
    /// Client properties file for that cluster
    #[arg(long, value_name = "FILE")]
    from_command_config: Option<PathBuf>,
    /// Delete these topics even if they have records that the other cluster lacks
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
        crate::patterns::refuse_bare_wildcard(&self.discard, "name the topics")?;
        let other = OtherCluster {
            prefix: "from",
            servers: self.from_bootstrap_server.as_ref(),
            profile: self.from_profile.as_ref(),
            command_config: self.from_command_config.as_deref(),
        };
        let (config, properties) = self.connect.settings()?;
        let (active, _) = other.connect(&self.connect, &config, &properties)?;

        let patterns = self.from.clone().map(|from| (from.clone(), self.to.clone().unwrap_or(from)));
        let selection = Selection { patterns, exclude: self.exclude.clone() };
        let spinner = if supports_progress_bar() { ProgressBar::new_spinner() } else { ProgressBar::hidden() };
        let mut on_topic = |topic: &str| spinner.set_message(format!("comparing {topic}"));
        let planned =
            self.connect.run(async |old| failback::plan(&old, &active, &selection, &self.discard, &mut on_topic).await);
        spinner.finish_and_clear();
        let Failback { replacements, warnings } = planned?;

        let names = replacements.iter().map(|replacement| replacement.topic.name.clone()).collect();
        let (mut report, deleted) =
            self.connect.act(DeleteTopics { names, if_exists: false }, Mode::preview_unless(self.execute))?;
        report.warnings.extend(warnings);

        if self.execute {
            self.connect.run(async |old| {
                for replacement in replacements.iter().filter(|each| deleted.contains(&each.topic.name)) {
                    match replacement.create(&old).await {
                        Ok(()) => report.lines.push(describe("created", replacement)),
                        Err(error) => report.problems.push(not_created(error.to_string(), replacement)),
                    }
                }
                Ok::<_, CliError>(())
            })?;
        } else {
            report.lines.extend(replacements.iter().map(|replacement| describe("would create", replacement)));
        }
        actions.finish_with(&report, "add --execute to delete")
    }
}

fn describe(verb: &str, Replacement { topic }: &Replacement) -> String {
    let factor = topic.replication_factor.unwrap_or_default();
    let configs = plural(topic.configs.len(), "config");
    format!("{verb} topic {} again (replication factor {factor}, {configs})", topic.name)
}

/// Returns the error for a topic that was only deleted. Its hint is the last record of the topic's settings.
fn not_created(message: String, replacement: &Replacement) -> ActionError {
    let mut topic = replacement.topic.clone();
    topic.assignment.clear();
    let commands = CreateTopics { topics: vec![topic], if_not_exists: false }.commands(None);
    let command: String = commands.iter().map(ToString::to_string).collect();
    ActionError::failed(message).with_hint(format!("create it before you copy it back: `{command}`"))
}
