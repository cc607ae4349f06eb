//! `logbus groups delete` and `delete-offsets`.

use std::collections::BTreeMap;

use super::describe_command;
use crate::actions::Actions;
use crate::connect::Connect;
use crate::error::{CliError, Exit};
use crate::output::Output;
use logbus_client::{At, Cluster};
use logbus_model::ErrorCode;
use logbus_ops::{self as ops, OpsError, Refusal, groups};

/// Delete groups that have no members
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Groups to delete
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Output,
}

/// Delete a group's committed offsets for some topics
#[derive(Debug, clap::Args)]
pub struct OffsetsArgs {
    /// Consumer group
    group: String,
    /// Topic whose offsets to delete, as TOPIC or TOPIC:0,1,2; may be repeated
    #[arg(long = "topic", required = true, value_name = "TOPIC", value_parser = super::parse_topic)]
    topics: Vec<(String, Option<Vec<i32>>)>,
    /// Apply the change; without this flag, only show it
    #[arg(short, long, alias = "execute")]
    yes: bool,
    /// Only show the change (the default)
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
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
        let wanted = self.groups.clone();
        let mut actions = Actions::new(&self.output, "delete", "group", false)?;
        let results =
            self.connect.run(|cluster| async move { Ok::<_, CliError>(delete_each(&cluster, wanted).await) })?;
        if let [(_, Err(error)), rest @ ..] = &results[..]
            && rest.iter().all(|(_, result)| result.is_err())
        {
            return Err(error.clone().into());
        }
        for (name, result) in results {
            match result {
                Ok(Ok(())) => actions.succeeded(&name, &format!("deleted group {name}"))?,
                Ok(Err(refusal)) => actions.failed(&name, &delete_error(&name, &refusal)),
                Err(error) => actions.failed(&name, &error.into()),
            }
        }
        actions.finish("")
    }

    fn preview(&self) -> Result<Exit, CliError> {
        let wanted = self.groups.clone();
        let previews = self.connect.run(|cluster| async move { preview_deletion(&cluster, &wanted).await })?;
        let mut actions = Actions::new(&self.output, "delete", "group", true)?;
        for (name, preview) in previews {
            match preview {
                Ok(message) => actions.succeeded(&name, &message)?,
                Err(error) => actions.failed(&name, &error),
            }
        }
        actions.finish("add --yes to delete")
    }
}

type DeleteResult = ops::Result<Result<(), Refusal>>;

/// Returns, for each group, a description of its deletion or the reason that it would fail.
pub async fn preview_deletion(
    cluster: &Cluster,
    wanted: &[String],
) -> ops::Result<Vec<(String, Result<String, CliError>)>> {
    let preview = |(name, group): (String, Result<groups::DescribedGroup, logbus_client::ClientError>)| {
        let preview = group.map_err(CliError::from).and_then(|group| {
            groups::may_delete(&group).map_err(|refusal| delete_error(&name, &refusal))?;
            Ok(format!("would delete group {name} ({}, 0 members)", group.state))
        });
        (name, preview)
    };
    Ok(groups::describe_any(cluster, wanted).await?.into_iter().map(preview).collect())
}

/// Deletes the groups one at a time, so that earlier deletions are still reported if a coordinator does not respond.
async fn delete_each(cluster: &Cluster, wanted: Vec<String>) -> Vec<(String, DeleteResult)> {
    let mut results = Vec::with_capacity(wanted.len());
    for group in wanted {
        let result = groups::delete(cluster, std::slice::from_ref(&group)).await;
        let result = result.map(|outcomes| outcomes.into_iter().try_for_each(|outcome| outcome.result));
        results.push((group, result));
    }
    results
}

/// Returns the error for a group that cannot be deleted.
pub fn delete_error(group: &str, refusal: &Refusal) -> CliError {
    let hint = match refusal.code {
        ErrorCode::NonEmptyGroup => {
            format!("stop the group's consumers first; `{}` lists them", describe_command(group).flag("--members"))
        }
        _ => "`logbus groups list` shows the existing groups".into(),
    };
    CliError::failed(format!("cannot delete group {group}: {}", refusal.text())).with_code(refusal.code).with_hint(hint)
}

impl OffsetsArgs {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let (group, topics, yes) = (self.group.clone(), self.topics, self.yes);
        let group_name = self.group;
        let mut actions = Actions::new(&self.output, "delete", "offset", !yes)?;
        let results = self.connect.run(|cluster| async move {
            let mut partitions = Vec::new();
            for (topic, wanted) in topics {
                match wanted {
                    Some(wanted) => partitions.extend(wanted.into_iter().map(|p| (topic.clone(), p))),
                    None => {
                        let known = cluster.topic(&topic, true).await?.partitions;
                        partitions.extend(known.into_iter().map(|p| (topic.clone(), p.index)));
                    }
                }
            }
            if yes {
                groups::delete_offsets(&cluster, &group, &partitions).await
            } else {
                // Describe the group first: an offset fetch for an unknown group returns no offsets rather than an
                // error.
                let mut described = groups::describe_any(&cluster, std::slice::from_ref(&group)).await?;
                let Some((_, described)) = described.pop() else { return Ok(BTreeMap::new()) };
                let mut codes = groups::may_delete_offsets(&described?, &partitions)?;
                let committed = cluster.committed(&group, Some(&partitions)).await?;
                let is_committed = |at: &At| matches!(committed.get(at), Some(Ok(found)) if found.offset >= 0);
                codes.retain(|at, code| !code.is_ok() || is_committed(at));
                Ok::<_, OpsError>(codes)
            }
        })?;
        let verb = if yes { "deleted" } else { "would delete" };
        for ((topic, partition), code) in &results {
            let name = format!("{topic}-{partition}");
            if code.is_ok() {
                actions.succeeded(&name, &format!("{verb} the committed offset of {name}"))?;
            } else {
                let hint = match code {
                    ErrorCode::GroupSubscribedToTopic => {
                        format!(
                            "stop the group's consumers first; `{}` lists them",
                            describe_command(&group_name).flag("--members")
                        )
                    }
                    _ => format!("`{}` shows the group's committed offsets", describe_command(&group_name)),
                };
                let error = CliError::failed(format!("{name}: {}", code.message())).with_hint(hint);
                actions.failed(&name, &error);
            }
        }
        actions.finish("add --yes to delete")
    }
}
