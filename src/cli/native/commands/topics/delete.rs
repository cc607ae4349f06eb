//! `logbus topics delete`.

use std::collections::BTreeSet;

use crate::actions::Actions;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_actions::Mode;
use logbus_actions::topics::DeleteTopics;
use logbus_client::{Metadata, Topic, Topics, glob_matches};
use logbus_ops::topic_patterns::is_pattern;

/// Delete topics and their records
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topics to delete, by name or by a pattern with * and ?. A pattern never matches an internal topic, or a name
    /// that starts with _
    #[arg(required_unless_present = "all", value_name = "TOPIC")]
    names: Vec<String>,
    /// Allow a pattern that has only wildcards. Without a name, select all that `*` matches
    #[arg(long)]
    all: bool,
    /// Apply the change; without this flag, only show it
    #[arg(short = 'y', long, alias = "yes")]
    execute: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    /// Do not fail if a topic does not exist, or if a pattern matches none
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let actions = Actions::new(&self.output, "delete", "topic", !self.execute)?;
        let names = self.selected_topics()?;
        if names.is_empty() {
            return actions.finish("no topic matches");
        }

        let action = DeleteTopics { names, if_exists: self.if_exists };
        actions.finish_with(&self.connect.act(action, Mode::preview_unless(self.execute))?.0, "add --execute to delete")
    }

    /// Returns the typed names, followed by the other topics that the patterns match.
    fn selected_topics(&self) -> Result<Vec<String>, CliError> {
        if !self.all {
            crate::patterns::refuse_bare_wildcard(&self.names, "add --all")?;
        }

        let typed = if self.names.is_empty() { vec!["*".to_owned()] } else { self.names.clone() };
        let (patterns, mut names): (Vec<_>, Vec<_>) = typed.into_iter().partition(|name| is_pattern(name));
        if patterns.is_empty() {
            return Ok(names);
        }

        let metadata = self.connect.run(|cluster| async move { cluster.metadata(Topics::All).await })?;
        let mut matched = BTreeSet::new();
        for pattern in &patterns {
            let found = matching(&metadata, pattern);
            if found.is_empty() && !self.if_exists {
                return Err(crate::patterns::no_match("topic", pattern));
            }
            matched.extend(found);
        }

        matched.retain(|name| !names.contains(name));
        names.extend(matched);
        Ok(names)
    }
}

/// Returns the topics that a pattern selects. Services keep their state in topics such as `_schemas`, which brokers do
/// not mark as internal.
fn matching(metadata: &Metadata, pattern: &str) -> Vec<String> {
    let is_selected =
        |topic: &&Topic| !topic.internal && !topic.name.starts_with('_') && glob_matches(pattern, &topic.name);
    metadata.topics.values().filter(is_selected).map(|topic| topic.name.clone()).collect()
}
