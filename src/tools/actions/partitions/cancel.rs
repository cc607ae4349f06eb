//! Cancels reassignments.

use std::collections::{BTreeMap, BTreeSet};

use super::Partitions;
use super::throttle::cleared_lines;
use crate::command::Optional as _;
use crate::{Action, Context, Purpose, Report, Resources, Result, Role};
use logbus_client::At;
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::requests::{self, Moving};
use logbus_ops::reassign::{apply, name};
use logbus_text::{display, table::Table};

/// Cancels reassignments. The partitions keep their original replicas.
pub struct CancelReassignments {
    /// The partitions.
    pub partitions: Partitions,
    /// The throttles to restore, from the reassignment's undo file.
    pub prior_throttles: Option<PriorThrottles>,
}

impl Action for CancelReassignments {
    /// The selected partitions, and the reassignments among them.
    type Plan = (Option<BTreeSet<At>>, BTreeMap<At, Moving>);
    type Output = Vec<At>;

    fn title(&self) -> String {
        format!("cancel the reassignments of {}", self.partitions.text())
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, plan: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        // Without partitions, the command would cancel the reassignments of every topic.
        let partitions = match plan {
            Some((Some(selected), moving)) if moving.is_empty() => Partitions::of(selected.clone()),
            Some((Some(_), moving)) => Partitions::of(moving.keys().cloned()),
            _ => self.partitions.clone(),
        };
        vec![
            SuggestedCommand::new("partitions reassign cancel")
                .options("--partition", partitions.arguments())
                .flag("--execute"),
        ]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Self::Plan> {
        let selected = self.partitions.expand(&context.cluster).await?.map(BTreeSet::from_iter);
        let moving = requests::moving(&context.cluster, selected.as_ref()).await?;
        Ok((selected, moving))
    }

    fn resources(&self, (_, moving): &Self::Plan) -> Resources {
        Resources::topics(moving.keys().map(|at| &at.0))
    }

    async fn preview(&self, _: &Context, (_, moving): &Self::Plan) -> Result<(Report, Vec<At>)> {
        let mut table = Table::new(&["TOPIC", ">P", "REPLICAS", "ADDING", "REMOVING"]);
        for ((topic, partition), m) in moving {
            let [replicas, adding, removing] = [&m.replicas, &m.adding, &m.removing].map(|ids| display::ids(ids));
            table.row([topic.clone(), partition.to_string(), replicas, adding, removing]);
        }
        let partitions: Vec<At> = moving.keys().cloned().collect();
        let mut report = Report { table: Some(table), ..report("would cancel", &partitions) };
        report.lines[0].extend(report.has_changes.then_some(" and keep the original replicas"));
        Ok((report, partitions))
    }

    fn difference(&self, (_, previewed): &Self::Plan, (_, current): &Self::Plan) -> Option<String> {
        let replaced = previewed.iter().find(|(at, shown)| current.get(*at).is_some_and(|now| now != *shown));
        replaced.map(|(at, _)| format!("the reassignment of {} changed", name(at)))
    }

    async fn run(&self, context: &Context, (selected, moving): &Self::Plan) -> Result<(Report, Vec<At>)> {
        let prior = self.prior_throttles.clone().or_else(|| context.watcher.as_ref()?.prior_throttles());
        let unfinished = super::unfinished::Unfinished::find(context).await?;
        let prior = prior.or_else(|| Some(unfinished.as_ref()?.record.job.throttle.clone()?.1));
        if selected.is_none() {
            context.watcher.iter().for_each(|watcher| watcher.stop());
        }
        let only = moving.keys().cloned().collect();
        let (cancelled, cleared) = apply::cancel(&context.cluster, Some(&only), prior.as_ref()).await?;
        if let Some(unfinished) = unfinished.filter(|unfinished| selected.is_none() && !unfinished.is_running) {
            unfinished.discard(&context.cluster).await?;
        }
        let mut report = report("cancelled", &cancelled);
        report.lines.extend(cleared_lines(&cleared));
        Ok((report, cancelled))
    }

    async fn verify(&self, context: &Context, _: &Self::Plan, cancelled: &Vec<At>) -> Result<bool> {
        Ok(requests::moving(&context.cluster, Some(&cancelled.iter().cloned().collect())).await?.is_empty())
    }
}

fn report(verb: &str, partitions: &[At]) -> Report {
    match partitions {
        [] => Report::unchanged("No reassignment is in progress."),
        [one] => Report::new(format!("{verb} the reassignment of {}", name(one))),
        all => Report::new(format!("{verb} {}", plural(all.len(), "reassignment"))),
    }
}
