//! Deletes some of a group's committed offsets.

use std::collections::BTreeMap;

use super::{Selection, members_hint, offsets_hint, with_topics};
use crate::{Action, ActionError, Context, Report, Resources, Result, Risk};
use logbus_client::At;
use logbus_model::{ErrorCode, SuggestedCommand};
use logbus_ops::groups::{self, saved};

/// Deletes a group's committed offsets for some topics.
pub struct DeleteOffsets {
    /// The group.
    pub group: String,
    /// The partitions.
    pub topics: Vec<Selection>,
}

impl Action for DeleteOffsets {
    type Plan = Vec<At>;
    /// The partitions whose offsets are deleted.
    type Output = Vec<At>;

    fn title(&self) -> String {
        format!("delete offsets of group {}", self.group)
    }

    fn commands(&self, _: Option<&Vec<At>>) -> Vec<SuggestedCommand> {
        vec![with_topics(SuggestedCommand::new("groups delete-offsets").arg(&self.group), &self.topics).flag("--yes")]
    }

    async fn plan(&self, context: &Context, _: bool) -> Result<Vec<At>> {
        let mut partitions = Vec::new();
        for (topic, selected) in &self.topics {
            let indexes = match selected {
                Some(indexes) => indexes.clone(),
                None => context.cluster.topic(topic, true).await?.partitions.iter().map(|p| p.index).collect(),
            };
            partitions.extend(indexes.into_iter().map(|index| (topic.clone(), index)));
        }
        Ok(partitions)
    }

    fn resources(&self, partitions: &Vec<At>) -> Resources {
        Resources {
            at_risk: vec![("group", self.group.clone())],
            ..Resources::topics(partitions.iter().map(|at| &at.0))
        }
        .at_risk()
    }

    async fn preview(&self, Context { cluster, .. }: &Context, partitions: &Vec<At>) -> Result<(Report, Vec<At>)> {
        let mut codes = BTreeMap::new();
        // Describe the group first: an offset fetch for an unknown group returns no offsets rather than an error.
        for (_, group) in groups::describe_any(cluster, std::slice::from_ref(&self.group)).await? {
            codes = groups::may_delete_offsets(&group?, partitions)?;
        }
        let committed = cluster.committed(&self.group, Some(partitions)).await?;
        codes.retain(|at, code| !code.is_ok() || matches!(committed.get(at), Some(Ok(found)) if found.offset >= 0));
        Ok(self.report("would delete", codes))
    }

    async fn run(&self, context: &Context, partitions: &Vec<At>) -> Result<(Report, Vec<At>)> {
        Ok(self.report("deleted", groups::delete_offsets(&context.cluster, &self.group, partitions).await?))
    }

    async fn verify(&self, context: &Context, _: &Vec<At>, deleted: &Vec<At>) -> Result<bool> {
        Ok(saved::save(&context.cluster, &self.group, Some(deleted)).await?.offsets.iter().all(|s| s.offset.is_none()))
    }
}

impl DeleteOffsets {
    fn report(&self, verb: &str, codes: BTreeMap<At, ErrorCode>) -> (Report, Vec<At>) {
        let mut report = Report { risk: Risk::Destructive, ..Report::default() };
        for ((topic, partition), code) in &codes {
            let name = format!("{topic}-{partition}");
            let error = ActionError::failed(format!("{name}: {}", code.message())).with_code(*code);
            let result = match code {
                ErrorCode::None => Ok(format!("{verb} the committed offset of {name}")),
                ErrorCode::GroupSubscribedToTopic => Err(error.with_hint(members_hint(&self.group))),
                _ => Err(error.with_hint(offsets_hint(&self.group))),
            };
            report.add(&name, result);
        }
        (report, codes.into_iter().filter(|(_, code)| code.is_ok()).map(|(at, _)| at).collect())
    }
}
