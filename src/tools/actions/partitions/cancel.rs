//! Cancels reassignments.

use std::collections::{BTreeMap, BTreeSet};

use super::Partitions;
use super::throttle::{cleared_line, down_broker_lines};
use crate::command::Optional as _;
use crate::metadata::find_topic;
use crate::{Action, ActionError, Context, Purpose, Report, Resources, Result, Role};
use logbus_client::{At, Cluster, Topics};
use logbus_model::{ErrorCode, SuggestedCommand, Warning, plural};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::requests::{self, Moving};
use logbus_ops::reassign::throttle::Limits;
use logbus_ops::reassign::{apply, name};
use logbus_reassignment::{OpenPlan, Plans};
use logbus_text::{display, table::Table};

/// Cancels reassignments. The partitions keep their original replicas.
pub struct CancelReassignments {
    /// The partitions.
    pub partitions: Partitions,
    /// The throttles to restore, from the reassignment's undo file.
    pub prior_throttles: Option<PriorThrottles>,
}

/// The selected partitions, and the reassignments among them.
pub struct Selection {
    partitions: Option<BTreeSet<At>>,
    moving: BTreeMap<At, Moving>,
    plans: Plans,
}

/// The partitions whose move was, or would be, cancelled.
pub struct CancelledMoves {
    /// Those that were moving.
    pub started: Vec<At>,
    /// Those that a plan had not started.
    pub not_started: Vec<At>,
    /// The throttles that were removed.
    pub cleared: Limits,
}

impl Selection {
    fn not_started(&self) -> Vec<At> {
        let all = self.plans.open.iter().flat_map(|plan| plan.record.not_started());
        all.filter(|at| !self.moving.contains_key(at) && self.partitions.as_ref().is_none_or(|only| only.contains(at)))
            .collect()
    }

    async fn check_partitions_exist(&self, cluster: &Cluster) -> Result<()> {
        let Some(partitions) = &self.partitions else { return Ok(()) };
        let topics = Vec::from_iter(BTreeSet::from_iter(partitions.iter().map(|at| at.0.clone())));
        let metadata = cluster.metadata(Topics::Named(&topics)).await?;

        for at in partitions {
            if !find_topic(&metadata, &at.0)?.partitions.iter().any(|partition| partition.index == at.1) {
                let error = ActionError::failed(format!("partition {} does not exist", name(at)));
                return Err(error.with_code(ErrorCode::UnknownTopicOrPartition));
            }
        }
        Ok(())
    }

    fn report(&self, verb: &str, moves: &CancelledMoves) -> Report {
        let is_whole = self.partitions.is_none();
        let mut lines = Vec::from_iter(
            self.plans
                .open
                .iter()
                .filter(|plan| is_whole && !plan.record.unfinished(&self.moving).is_empty())
                .map(|plan| format!("{verb} the plan to {}", plan.record.job.title)),
        );
        match &moves.started[..] {
            [] => {}
            [one] => lines.push(format!("{verb} the reassignment of {}", name(one))),
            all => lines.push(format!("{verb} {}", plural(all.len(), "reassignment"))),
        }
        if !moves.not_started.is_empty() {
            lines.push(format!("{verb} {} that had not started", plural(moves.not_started.len(), "move")));
        }
        let report = match lines.is_empty() {
            true if self.plans.missing().is_some() => Report::unchanged("No partition is moving now."),
            true => Report::unchanged("No reassignment is in progress."),
            false => Report { has_changes: true, lines, ..Report::default() },
        };
        let have_all_started =
            self.partitions.as_ref().is_some_and(|selected| selected.iter().all(|at| self.moving.contains_key(at)));
        let unseen_plan = self.plans.missing().filter(|_| !have_all_started);
        let problem = unseen_plan.map(|error| ActionError::from(error).about("more moves may start"));
        Report { problems: Vec::from_iter(problem), warnings: Vec::from_iter(self.plans.hidden()), ..report }
    }
}

impl Action for CancelReassignments {
    type Plan = Selection;
    type Output = CancelledMoves;

    fn title(&self) -> String {
        format!("cancel the reassignments of {}", self.partitions.text())
    }

    fn role(&self) -> Role {
        Role::Operator
    }

    fn commands(&self, plan: Option<&Self::Plan>) -> Vec<SuggestedCommand> {
        // Without partitions, the command would cancel the reassignments of every topic.
        let partitions = match plan {
            Some(Selection { partitions: Some(selected), moving, plans })
                if moving.is_empty() || !plans.open.is_empty() =>
            {
                Partitions::of(selected.clone())
            }
            Some(Selection { partitions: Some(_), moving, .. }) => Partitions::of(moving.keys().cloned()),
            _ => self.partitions.clone(),
        };
        vec![
            SuggestedCommand::new("partitions reassign cancel")
                .options("--partition", partitions.arguments())
                .flag("--execute"),
        ]
    }

    async fn plan(&self, context: &Context, _: Purpose) -> Result<Selection> {
        let partitions = self.partitions.expand(&context.cluster).await?.map(BTreeSet::from_iter);
        let mut plans = Plans::read_for_change(&context.cluster).await?;
        plans.check_throttles(&context.cluster).await?;
        let moving = requests::moving(&context.cluster, partitions.as_ref()).await?;
        let selection = Selection { partitions, moving, plans };

        // A mistyped name must not look like a reassignment that has ended.
        if selection.moving.is_empty() && selection.not_started().is_empty() && self.prior_throttles.is_none() {
            selection.check_partitions_exist(&context.cluster).await?;
        }
        Ok(selection)
    }

    fn resources(&self, selection: &Selection) -> Resources {
        Resources::topics(selection.moving.keys().map(|at| &at.0))
    }

    fn needs_assessment(&self) -> bool {
        false
    }

    async fn preview(&self, _: &Context, selection: &Selection) -> Result<(Report, CancelledMoves)> {
        let mut table = Table::new(&["TOPIC", ">P", "REPLICAS", "ADDING", "REMOVING"]);
        for ((topic, partition), m) in &selection.moving {
            let [replicas, adding, removing] = [&m.replicas, &m.adding, &m.removing].map(|ids| display::ids(ids));
            table.row([topic.clone(), partition.to_string(), replicas, adding, removing]);
        }
        let started = selection.moving.keys().cloned().collect();
        let moves = CancelledMoves { started, not_started: selection.not_started(), cleared: Limits::default() };
        let mut report = Report { table: Some(table), ..selection.report("would cancel", &moves) };
        report.lines.extend(report.has_changes.then(|| "the partitions keep their original replicas".to_owned()));
        Ok((report, moves))
    }

    fn difference(&self, previewed: &Selection, current: &Selection) -> Option<String> {
        let was_shown = |id: &String| previewed.plans.open.iter().any(|plan| plan.record.job.id == *id);
        if !current.plans.open.iter().all(|plan| was_shown(&plan.record.job.id)) {
            return Some("another reassignment was started".to_owned());
        }
        let replaced =
            previewed.moving.iter().find(|(at, shown)| current.moving.get(*at).is_some_and(|now| now != *shown));
        replaced.map(|(at, _)| format!("the reassignment of {} changed", name(at)))
    }

    async fn run(&self, Context { cluster, .. }: &Context, selection: &Selection) -> Result<(Report, CancelledMoves)> {
        let mut moves =
            CancelledMoves { started: Vec::new(), not_started: selection.not_started(), cleared: Limits::default() };
        for plan in &selection.plans.open {
            let cancelled = plan.cancel(cluster, selection.partitions.as_ref()).await?;
            moves.started.extend(cancelled.started);
            moves.cleared = cancelled.cleared;
        }
        // Other tools may have started these.
        let others = selection.moving.keys().filter(|at| !moves.started.contains(at)).cloned().collect();
        moves.started.extend(apply::cancel_moves(cluster, Some(&others)).await?);
        moves.not_started.retain(|at| !moves.started.contains(at));
        let has_own_throttle = selection.plans.open.iter().any(OpenPlan::manages_throttles);
        if !has_own_throttle && selection.plans.missing().is_none() {
            moves.cleared = apply::settle(cluster, self.prior_throttles.as_ref()).await?;
        }
        let mut report = selection.report("cancelled", &moves);
        report.lines.extend(cleared_line(&moves.cleared));
        report.warnings.extend(down_broker_lines(&moves.cleared).into_iter().map(Warning::observation));
        Ok((report, moves))
    }

    async fn verify(&self, context: &Context, _: &Selection, moves: &CancelledMoves) -> Result<bool> {
        Ok(requests::moving(&context.cluster, Some(&moves.started.iter().cloned().collect())).await?.is_empty())
    }
}
