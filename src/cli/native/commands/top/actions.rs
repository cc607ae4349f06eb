//! Converts the operations of `top` to actions, and their reports to its dialogs.

use std::sync::Arc;

use parking_lot::Mutex;

use super::guide::Guide;
use super::profiles::ProfileSwitch;
use super::{topics, traffic, undo};
use crate::error::CliError;
use crate::table::{Side, Table};
use logbus_actions::groups::{DeclareGroups, DeleteGroup, ResetOffsets};
use logbus_actions::partitions::{CancelReassignments, ChangeThrottles, ElectLeaders, Goal, Partitions, Reassign};
use logbus_actions::topics::DeleteTopics;
use logbus_actions::{ActionError, AnyAction, Confirm, Consent, Context, Dialog, fix};
use logbus_findings::Finding;
use logbus_lag::Declaration;
use logbus_model::{TimestampMs, Warning};
use logbus_ops::elections::ElectionType;
use logbus_ops::groups::reset::{self, Scope};
use logbus_records::Decoder;
use logbus_settings::Color;
use logbus_text::times::parse_cutoff_time;
use logbus_tui::operations::{
    DeclareGroup, DemoStep, NewTopic, Operation, OperationResult, Plan, Preview, ResetTo, Sheet, TopicConfig,
};
use logbus_tui::{Operator, RecordCounts, TrafficRequest};
use logbus_watch::details::Setting;

/// Previews and runs the operations that the user selects in `top`.
pub(super) struct Dialogs {
    context: Context,
    /// The replication throttle of a new reassignment, in bytes per second.
    throttle: u64,
    /// The changes that this `top` has made and not undone, oldest first.
    changes: Mutex<Vec<Change>>,
    profiles: Arc<ProfileSwitch>,
    decoder: Arc<Decoder>,
    guide: Option<Arc<dyn Guide>>,
    /// The lines below the dashboard, unless a guide provides them.
    banner: Vec<String>,
}

#[derive(Clone, PartialEq, Eq)]
enum Change {
    /// Its number in the journal.
    Revertible(u64),
    /// Its description.
    Irreversible(String),
}

/// The plan of a preview, which runs at most once.
struct PendingRun {
    confirm: Mutex<Option<Confirm>>,
    /// The journal number of the change that it reverts.
    undoes: Option<u64>,
}

impl Dialogs {
    pub(super) fn new(context: Context, throttle: u64, profiles: Arc<ProfileSwitch>, decoder: Arc<Decoder>) -> Dialogs {
        Dialogs { context, throttle, changes: Mutex::default(), profiles, decoder, guide: None, banner: Vec::new() }
    }

    pub(super) fn with_banner(self, banner: Vec<String>) -> Dialogs {
        Dialogs { banner, ..self }
    }

    pub(super) fn with_guide(self, guide: Option<Arc<dyn Guide>>) -> Dialogs {
        Dialogs { guide, ..self }
    }

    async fn preview_operation(&self, operation: Operation) -> Result<Preview, CliError> {
        let action: Box<dyn AnyAction> = match operation.clone() {
            Operation::Undo => return self.preview_undo().await,
            Operation::DemoStep(step) => return Ok(Preview::plain(operation, step.explanation)),
            Operation::Fix { fix, .. } => fix::action(&fix, self.throttle),

            Operation::CreateTopic(NewTopic { name, partitions, replication_factor }) => {
                topics::create(name, partitions, replication_factor)
            }
            Operation::SetTopicConfig(TopicConfig { topic, name, value }) => topics::set_config(topic, name, value)?,
            Operation::DeleteTopic(topic) => Box::new(DeleteTopics { names: vec![topic], if_exists: false }),

            Operation::ResetOffsets(group, to) => Box::new(reset_offsets(group, to)?),
            Operation::DeclareGroup(declaration) => Box::new(declare_group(declaration)?),
            Operation::DeleteGroup(group) => Box::new(DeleteGroup(group)),

            Operation::Elect(topic, index) => {
                Box::new(ElectLeaders(ElectionType::Preferred, Partitions(Some(vec![(topic, index)]))))
            }
            Operation::Drain(id) => Box::new(Reassign::in_batches(Goal::Drain(vec![id]), Some(self.throttle))),
            Operation::CancelMoves(at) => {
                let partitions = at.map(|at| Partitions::of([at])).unwrap_or_default();
                Box::new(CancelReassignments { partitions, prior_throttles: None })
            }
            Operation::ClearThrottles => Box::new(ChangeThrottles::default()),
        };

        let dialog = action.dialog(&self.context).await?;
        Ok(preview_of(operation, dialog, None))
    }

    async fn preview_undo(&self) -> Result<Preview, CliError> {
        let last = self.changes.lock().last().cloned();
        let id = match last {
            Some(Change::Revertible(id)) => id,
            Some(Change::Irreversible(description)) => {
                self.changes.lock().pop();
                let error = CliError::failed(format!("the last change cannot be undone: {description}"));
                return Err(error.with_hint("press u again for the change before it"));
            }
            None => {
                let error = CliError::failed("there is no change from this top to undo");
                return Err(error.with_hint("`logbus undo` lists the earlier changes"));
            }
        };

        let dialog = undo::preview(&self.context, id).await?;
        if !dialog.report.has_changes && dialog.report.blocked.is_none() {
            // Otherwise the key would never reach the changes before this one.
            self.forget_change(id);
        }
        Ok(preview_of(Operation::Undo, dialog, Some(id)))
    }

    fn forget_change(&self, id: u64) {
        self.changes.lock().retain(|change| *change != Change::Revertible(id));
    }

    async fn run_demo_step(&self, step: &DemoStep) -> OperationResult<Vec<String>> {
        let guide = self.guide.as_ref().ok_or_else(|| vec!["only `logbus demo` has incidents".to_owned()])?;
        guide.run(step.key).await.map(|outcome| vec![outcome]).map_err(|error| vec![error])
    }
}

impl Operator for Dialogs {
    async fn preview(&self, operation: Operation) -> OperationResult<Preview> {
        self.preview_operation(operation).await.map_err(|error| error.lines())
    }

    async fn execute(&self, preview: Preview) -> OperationResult<Vec<String>> {
        if let Operation::DemoStep(step) = &preview.operation {
            return self.run_demo_step(step).await;
        }

        let expired = || vec!["the preview has expired: preview the action again".to_owned()];
        let run = preview.plan.and_then(|plan| plan.downcast::<PendingRun>().ok()).ok_or_else(expired)?;
        let confirm = run.confirm.lock().take().ok_or_else(expired)?;
        let report = confirm(self.context.clone(), Consent::Given).await.map_err(|error| lines(&error))?;

        match (run.undoes, report.journal_id) {
            (Some(id), _) if report.problems.is_empty() => self.forget_change(id),
            (None, Some(id)) => self.changes.lock().push(Change::Revertible(id)),
            (None, None) if report.has_changes => {
                let description = report.lines.first().cloned().unwrap_or_else(|| preview.operation.text());
                self.changes.lock().push(Change::Irreversible(description));
            }
            _ => {}
        }

        let notes = report.errors().flat_map(lines).chain(report.undo_hint());
        let notes = notes.map(|line| crate::follow_up::complete(&line));
        let warnings = report.warnings.iter().map(Warning::line);
        let text = report.lines.iter().cloned().chain(notes).chain(warnings).collect();
        if report.problems.is_empty() { Ok(text) } else { Err(text) }
    }

    fn incidents(&self) -> Vec<DemoStep> {
        self.guide.as_ref().map(|guide| guide.incidents()).unwrap_or_default()
    }

    fn banner(&self, problems: &[Finding], opened: Option<&Finding>) -> Vec<String> {
        match &self.guide {
            Some(guide) => guide.banner(problems, opened),
            None => self.banner.clone(),
        }
    }

    fn profile(&self) -> Option<String> {
        self.profiles.current.clone()
    }

    fn color(&self) -> Option<Color> {
        self.profiles.color
    }

    fn is_read_only(&self) -> bool {
        self.context.cluster.config().guard.is_read_only()
    }

    fn with_connection_options(&self, command: &str) -> String {
        crate::follow_up::complete_command(command)
    }

    async fn record_as_json(&self, topic: &str, partition: i32, offset: i64) -> Result<String, String> {
        let at = (topic.to_owned(), partition);
        super::records::as_json(self.context.cluster.clone(), Arc::clone(&self.decoder), at, offset).await
    }

    async fn topic_configs(&self, topic: &str) -> Result<Vec<Setting>, String> {
        topics::configs(&self.context.cluster, topic).await
    }

    async fn count_records(&self, request: TrafficRequest) -> RecordCounts {
        traffic::recent(&self.context.cluster, request.topics, request.times).await
    }

    fn select_next_profile(&self) -> Result<(), String> {
        if self.context.watcher.as_ref().is_some_and(|drains| drains.is_running()) {
            return Err("a reassignment is running, and top has to remove its throttle".to_owned());
        }
        self.profiles.select_next()
    }
}

fn reset_offsets(group: String, to: ResetTo) -> Result<ResetOffsets, CliError> {
    let to = match to {
        ResetTo::Earliest => reset::ResetTo::Earliest,
        ResetTo::Latest => reset::ResetTo::Latest,
        ResetTo::Time(text) => {
            let time = parse_cutoff_time(&text, TimestampMs::now().0).map_err(CliError::usage)?;
            reset::ResetTo::Time(TimestampMs(time))
        }
    };
    Ok(ResetOffsets::new(group, Scope::Committed, to))
}

fn declare_group(DeclareGroup { group, role, limit }: DeclareGroup) -> Result<DeclareGroups, CliError> {
    let declaration = role.map(|role| Declaration::parse(role, limit.as_deref()));
    Ok(DeclareGroups {
        pattern: group,
        declaration: declaration.transpose().map_err(CliError::usage)?,
        is_forced: false,
    })
}

fn preview_of(operation: Operation, dialog: Dialog, undoes: Option<u64>) -> Preview {
    let mut summary = dialog.report.lines.clone();
    summary.extend(dialog.obstacles().flat_map(lines));
    summary.extend(dialog.report.warnings.iter().map(Warning::line));
    if let Operation::Fix { advice: Some(advice), .. } = &operation {
        summary.push(format!("advice: {advice}"));
    }

    let Dialog { report, command, confirm } = dialog;
    let word_to_type = if report.deletes_records() { report.confirm_with } else { None };
    let plan = confirm.map(|confirm| Arc::new(PendingRun { confirm: Mutex::new(Some(confirm)), undoes }) as Plan);
    let sheet = report.table.map(sheet).unwrap_or_default();
    Preview { operation, summary, sheet, command: Some(command), word_to_type, plan }
}

fn lines(error: &ActionError) -> Vec<String> {
    CliError::from(error.clone()).lines()
}

fn sheet(table: Table) -> Sheet {
    let (columns, rows) = table.into_parts();
    Sheet { columns: columns.into_iter().map(|(name, side)| (name, side == Side::Right)).collect(), rows }
}
