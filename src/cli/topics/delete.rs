//! `logbus topics delete`.

use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_ops::topics::ListedTopic;
use logbus_ops::topics::busy::{Back, BusyTopic, busy};
use logbus_ops::workflows::topic_deletion::TopicDeletion;
use logbus_ops::{OpsError, Outcome, topics};

/// Delete topics and their records
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Names
    #[arg(required = true, value_name = "TOPIC")]
    names: Vec<String>,
    /// Delete; without it, show what would be deleted
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Show what would be deleted, as without --yes
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Accept a topic that is not there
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
                Ok(()) => actions.did(name, &format!("deleted {name}"))?,
                Err(refusal) if self.if_exists && refusal.code == ErrorCode::UnknownTopicOrPartition => {}
                Err(refusal) => actions.refused(name, &super::refusal_of("delete", name, refusal)),
            }
        }
        let exit = actions.finish("")?;

        let back = self.connect.run(|cluster| async move { Ok::<_, OpsError>(deletion.recreated(&cluster).await) })?;
        back.iter().for_each(|back| is_back(back).print());
        Ok(if back.is_empty() || exit != Exit::Done { exit } else { Exit::Partly })
    }

    fn preview(&self) -> Result<Exit, CliError> {
        let names = &self.names;
        let (listed, written) = self.connect.run(|cluster| async move {
            Ok::<_, OpsError>((topics::list(&cluster, true, true).await?, busy(&cluster, names).await?))
        })?;
        let mut actions = Actions::new(&self.output, "delete", "topic", true)?;
        for name in &self.names {
            match listed.iter().find(|t| t.name == *name) {
                Some(topic) => actions.did(name, &would_delete(topic))?,
                None if self.if_exists => {}
                None => actions.refused(name, &not_there(name)),
            }
        }
        written.iter().for_each(warn);
        actions.finish("add --yes to delete")
    }
}

/// What would go with a topic.
pub fn would_delete(topic: &ListedTopic) -> String {
    let ListedTopic { name, partitions, detail, .. } = topic;
    let records = display::or_empty(detail.records, display::count);
    let size = display::or_empty(detail.bytes, display::size);
    format!("would delete {name}: {partitions} partitions, {records} records, {size}")
}

/// There is nothing to delete.
pub fn not_there(name: &str) -> CliError {
    CliError::failed(format!("{name}: there is no such topic"))
        .with_hint("`logbus topics list` shows the topics there are")
}

fn warn(topic: &BusyTopic) {
    note!("{}", warning(topic));
}

/// Whoever writes has a deleted topic made anew, with as many partitions as the cluster makes by default.
pub fn warning(topic: &BusyTopic) -> String {
    let who = match topic.producers {
        0 => "records came within the last seconds".to_owned(),
        1 => "1 producer is at work".to_owned(),
        n => format!("{n} producers are at work"),
    };
    let then = match topic.is_made_anew {
        Some(false) => "they will fail once it is gone",
        _ => "unless they stop, they have it made anew with the cluster's defaults (auto.create.topics.enable)",
    };
    format!("warning: {} is still written to: {who}; {then}", topic.topic)
}

/// A topic that was deleted is there again.
pub fn is_back(back: &Back) -> CliError {
    let Back { before, partitions, replication_factor } = back;
    let name = &before.topic;
    let text = format!(
        "{name} is there again: a client that still uses it had it made, with {} and RF {replication_factor}; it \
         had {} and RF {}",
        count(*partitions),
        count(before.partitions),
        before.replication_factor
    );
    CliError::failed(text).with_hint(format!(
        "stop who writes (`{}`) and delete it again; or, to keep it, `{}`",
        SuggestedCommand::new("producers list").arg(name),
        SuggestedCommand::new("topics alter").arg(name).option("-p", before.partitions)
    ))
}

fn count(partitions: usize) -> String {
    format!("{partitions} partition{}", if partitions == 1 { "" } else { "s" })
}
