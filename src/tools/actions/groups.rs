//! Actions on consumer groups and their committed offsets.

mod backup;
mod changes;
mod declare;
mod delete;
mod delete_all;
mod delete_offsets;
mod reset;
mod restore;

pub use changes::{OffsetChange, OffsetChanges};
pub use declare::DeclareGroups;
pub use delete::DeleteGroup;
pub use delete_all::DeleteAllGroups;
pub use delete_offsets::DeleteOffsets;
pub use reset::{Reset, ResetOffsets};
pub use restore::{OffsetsSource, RestoreOffsets};

use crate::journal::later_changes::has_committed;
use crate::{ActionError, Context, Result};
use logbus_client::{At, Cluster};
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_ops::groups::{saved, undo_file};
use logbus_ops::usage::{self, Committing};
use logbus_text::display;

/// A topic with some of its partitions, or with `None` for all.
pub type Selection = (String, Option<Vec<i32>>);

/// Adds a `--topic` for each selection.
fn with_topics(command: SuggestedCommand, topics: &[Selection]) -> SuggestedCommand {
    topics.iter().fold(command, |command, (topic, partitions)| match partitions {
        Some(partitions) => command.option("--topic", format!("{topic}:{}", display::ids(partitions))),
        None => command.option("--topic", topic),
    })
}

fn offsets_hint(group: &str) -> String {
    format!("`{}` shows the group's committed offsets", SuggestedCommand::new("groups describe").arg(group))
}

fn members_hint(group: &str) -> String {
    let members = SuggestedCommand::new("groups describe").arg(group).flag("--members");
    format!("stop the group's consumers first; `{members}` lists them")
}

/// Checks whether a consumer that is not a member commits these offsets. The user's own resets are no such consumer.
async fn committing(context: &Context, group: &str, offsets: &[(At, Option<i64>)]) -> Committing {
    let partitions = Vec::from_iter(offsets.iter().map(|(at, _)| at.clone()));
    match Box::pin(usage::committing(&context.cluster, group, &partitions)).await {
        Committing::Possibly | Committing::Unknown
            if has_committed(&context.cluster, context.journal.as_ref(), group, offsets).await =>
        {
            Committing::No
        }
        // A series of resets looks like a schedule. The daemon has no journal, but it has undo files.
        Committing::Probably(schedule)
            if (undo_file::explains_commit(group, schedule.last_ms)
                || has_committed(&context.cluster, context.journal.as_ref(), group, offsets).await)
                && !usage::has_consumers_commit(&context.cluster, group, &partitions).await =>
        {
            Committing::No
        }
        committing => committing,
    }
}

/// Refuses offsets that were saved for another cluster, or for earlier topics with the same names.
fn check_same_origin(differences: &[String]) -> Result<()> {
    if differences.is_empty() {
        return Ok(());
    }

    let message = format!("{}, so the group could skip or repeat records", differences.join("; "));
    let hint = "`logbus copy --translate-offsets` translates offsets; --force applies them as they are";
    Err(ActionError::blocked(message, hint))
}

/// Refuses to create the group with the empty name. Kafka accepts its commits for old clients, but no consumer can join it.
async fn check_group_name(cluster: &Cluster, group: &str) -> Result<()> {
    if group.is_empty() && saved::save(cluster, group, None).await?.offsets.is_empty() {
        let error = ActionError::failed("the group's name is empty").with_code(ErrorCode::InvalidGroupId);
        return Err(error.with_hint("name the group; if a script passes a variable, check that it is set"));
    }
    Ok(())
}

/// Returns a warning if ACLs may hide some of a group's offsets, which the coordinator leaves out without an error.
async fn hidden_offsets(cluster: &Cluster, group: &str, subject: &str) -> Result<Option<String>> {
    if let Some(has_any) = cluster.has_hidden_offsets(group).await? {
        return Ok(has_any.then(|| format!("{subject} leaves out the offsets of topics that your grants do not cover")));
    }
    let warning = format!("{subject} leaves out any offsets of topics that this principal may not describe");
    Ok((!cluster.visibility().await?.all_topics).then_some(warning))
}
