//! `logbus topics delete`.

use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_model::{ErrorCode, SuggestedCommand, plural};
use logbus_ops::topics::busy::{BusyTopic, RecreatedTopic, busy};
use logbus_ops::topics::{ListedTopic, SizedTopic};
use logbus_ops::workflows::topic_deletion::TopicDeletion;
use logbus_ops::{OpsError, Outcome, topics};

/// Delete topics and their records
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topics to delete
    #[arg(required = true, value_name = "TOPIC")]
    names: Vec<String>,
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Do not fail if a topic does not exist
    #[arg(long)]
    if_exists: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        if !self.yes {
            return self.preview();
        }
        let mut actions = Actions::new(&self.output, "delete", "topic", false)?;
        let names = &self.names;
        let deletion = &self.connect.run(|cluster| async move { TopicDeletion::run(&cluster, names).await })?;
        deletion.active.iter().for_each(warn);
        for Outcome { name, result } in &deletion.outcomes {
            match result {
                Ok(()) => actions.succeeded(name, &format!("deleted topic {name}"))?,
                Err(refusal) if self.if_exists && refusal.code == ErrorCode::UnknownTopicOrPartition => {}
                Err(refusal) => actions.failed(name, &super::topic_error("delete", name, refusal)),
            }
        }
        let exit = actions.finish("")?;

        let recreated =
            self.connect.run(|cluster| async move { Ok::<_, OpsError>(deletion.recreated(&cluster).await) })?;
        recreated.iter().for_each(|recreated| recreated_error(recreated).print());
        Ok(if recreated.is_empty() || exit != Exit::Done { exit } else { Exit::Partly })
    }

    fn preview(&self) -> Result<Exit, CliError> {
        let names = &self.names;
        let (listed, active) = self.connect.run(|cluster| async move {
            cluster.check_not_hidden(names).await?;
            Ok::<_, OpsError>((topics::list_with_tiers(&cluster, true, true).await?, busy(&cluster, names).await?))
        })?;
        let mut actions = Actions::new(&self.output, "delete", "topic", true)?;
        for name in &self.names {
            match listed.iter().find(|t| t.topic.name == *name) {
                Some(topic) => actions.succeeded(name, &would_delete(topic))?,
                None if self.if_exists => {}
                None => actions.failed(name, &not_found(name)),
            }
        }
        active.iter().for_each(warn);
        actions.finish("add --yes to delete")
    }
}

/// Describes what deleting a topic would remove.
pub fn would_delete(sized: &SizedTopic) -> String {
    let ListedTopic { name, partitions, detail, .. } = &sized.topic;
    let records = detail.records.map(|records| plural(display::count(records), "record"));
    let records = records.unwrap_or_else(|| "an unknown number of records".to_owned());
    let size = match (sized.size().bytes().map(display::size), sized.remote) {
        (Some(size), None) => size,
        (Some(size), Some(_)) => format!("about {size} including remote storage"),
        (None, None) => "size unknown".to_owned(),
        (None, Some(_)) => "size unknown, including remote storage".to_owned(),
    };
    let consequence = match name.as_str() {
        "_schemas" => {
            ", which erases the Schema Registry, so that records become unreadable; `logbus schemas export` saves it"
        }
        _ if sized.topic.internal => ", an internal topic in which the cluster keeps its own state",
        _ => "",
    };
    format!("would delete topic {name} ({}, {records}, {size}){consequence}", plural(partitions, "partition"))
}

/// Returns the error for a topic that does not exist.
pub fn not_found(name: &str) -> CliError {
    CliError::failed(format!("topic {name} does not exist"))
        .with_code(ErrorCode::UnknownTopicOrPartition)
        .with_hint("`logbus topics list` shows the existing topics")
}

fn warn(topic: &BusyTopic) {
    note!("{}", warning(topic));
}

/// Returns the warning for a topic that is still being written to. Its producers may auto-create it again with the
/// cluster's defaults.
pub fn warning(topic: &BusyTopic) -> String {
    let activity = match topic.producers {
        0 => "records arrived in the last few seconds".to_owned(),
        1 => "1 producer is active".to_owned(),
        n => format!("{n} producers are active"),
    };
    let consequence = match topic.is_made_anew {
        Some(false) => "writes will fail once it is deleted",
        _ => "further writes will recreate it with the cluster's defaults (auto.create.topics.enable)",
    };
    format!("warning: topic {} is still being written to: {activity}; {consequence}", topic.topic)
}

/// Returns the error for a deleted topic that a client has auto-created again.
pub fn recreated_error(recreated: &RecreatedTopic) -> CliError {
    let RecreatedTopic { before, partitions, replication_factor } = recreated;
    let name = &before.topic;
    let text = format!(
        "topic {name} was recreated by a client that still uses it, with {} and replication factor \
         {replication_factor}; it had {} and replication factor {}",
        plural(partitions, "partition"),
        plural(before.partitions, "partition"),
        before.replication_factor
    );
    CliError::failed(text).with_hint(format!(
        "stop its producers (`{}`) and delete it again; or, to keep it, run `{}`",
        SuggestedCommand::new("producers list").arg(name),
        SuggestedCommand::new("topics alter").arg(name).option("-p", before.partitions)
    ))
}
