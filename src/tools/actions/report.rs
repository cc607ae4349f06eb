//! The description of a change, before or after it is made.

use std::path::PathBuf;

use crate::journal::{self, Step};
use crate::{ActionError, Result};
use logbus_connect::Transition;
use logbus_lag::Declaration;
use logbus_model::{SuggestedCommand, Warning, plural};
use logbus_text::table::Table;

/// Maximum number of items in a [`list`].
const MAX_LISTED: usize = 20;

/// The description of a change, before or after it is made.
#[derive(Default)]
pub struct Report {
    /// Whether there is, or was, anything to change.
    pub has_changes: bool,
    /// The effect, the summary first.
    pub lines: Vec<String>,
    /// Risks and side effects.
    pub warnings: Vec<Warning>,
    /// The result for each resource, if they can fail separately.
    pub items: Vec<Item>,
    /// The affected resources.
    pub table: Option<Table>,
    /// The effect of a reassignment on each broker.
    pub brokers: Vec<logbus_planner::BrokerImpact>,
    /// In a preview, the harm that the change can do.
    pub risk: Risk,
    /// In a preview, the name that a user must type, because the change cannot be undone.
    pub confirm_with: Option<String>,
    /// In a preview, the reason why the cluster's state does not allow the change now.
    pub blocked: Option<ActionError>,
    /// In a preview, the reason why the role, the profile or ACLs do not allow the change.
    pub denied: Option<ActionError>,
    /// After a run, evidence that the result is not the intended one.
    pub problems: Vec<ActionError>,
    /// After a run, how to revert it.
    pub undo: Option<Undo>,
    /// After a run, the parts of the change. The journal takes them, and adds those of a group's undo file.
    pub steps: Vec<Step>,
    /// Whether the run has resumed a change that the journal has already.
    pub is_resumed: bool,
    /// After a run, the file whose content it has applied. That may be the undo file of another change.
    pub applied_file: Option<PathBuf>,
    /// After a run, the number under which `logbus undo` can revert it.
    pub journal_id: Option<u64>,
    /// After a run, whether reverting it may delete records.
    pub undo_may_delete_records: bool,
}

/// The result for one resource.
pub struct Item {
    /// The resource's name.
    pub name: String,
    /// Its error.
    pub error: Option<ActionError>,
}

/// The harm that a change can do, the least first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Risk {
    /// It removes nothing.
    #[default]
    None,
    /// It deletes, skips or denies something.
    Destructive,
    /// It cannot be undone.
    Irreversible,
    /// It deletes records.
    DeletesRecords,
}

/// What reverts a change.
pub enum Undo {
    /// The file with a group's previous offsets.
    Offsets(PathBuf),
    /// The file with the previous replica assignment.
    Replicas(PathBuf),
    /// The previous configs or quotas. `None` means that one was not set.
    Values(Vec<(String, Option<String>)>),
    /// Removing the ACLs that were added, or adding those that were removed.
    Acls,
    /// The transition to a connector's previous state.
    Connector(Transition),
    /// The previous declaration of a group or a pattern, if it had one.
    Declaration(Option<Declaration>),
}

impl Undo {
    /// Returns the undo file, if there is one.
    pub const fn file(&self) -> Option<&PathBuf> {
        if let Undo::Offsets(file) | Undo::Replicas(file) = self { Some(file) } else { None }
    }

    /// Returns the line that shows how to apply the undo file.
    pub fn hint(&self) -> Option<String> {
        self.command().map(|command| format!("to undo: {command}"))
    }

    /// Returns the command that applies the undo file.
    pub fn command(&self) -> Option<SuggestedCommand> {
        Some(match self {
            Undo::Offsets(file) => SuggestedCommand::new("groups undo-reset").arg(file.display()).flag("--execute"),
            other => SuggestedCommand::new("partitions reassign apply").arg(other.file()?.display()),
        })
    }
}

impl Report {
    /// Creates the report of a change.
    pub(crate) fn new(summary: impl Into<String>) -> Report {
        Report { has_changes: true, ..Report::unchanged(summary) }
    }

    /// Creates the report of an action that has nothing to do.
    pub fn unchanged(summary: impl Into<String>) -> Report {
        Report { lines: vec![summary.into()], ..Report::default() }
    }

    /// Adds the sentence or the error for one resource.
    pub(crate) fn add(&mut self, name: &str, result: Result<String>) {
        self.has_changes |= result.is_ok();
        let error = result.map(|line| self.lines.push(line)).err();
        self.items.push(Item { name: name.to_owned(), error });
    }

    /// Blocks a preview in which any resource has an error. `noun` is their type.
    pub(crate) fn block_unless_complete(&mut self, noun: &str) {
        let failed =
            Vec::from_iter(self.items.iter().filter(|item| item.error.is_some()).map(|item| item.name.clone()));
        if !failed.is_empty() {
            let count = plural(failed.len(), noun);
            let message = format!("nothing is deleted, because {count} cannot be deleted: {}", list(failed));
            self.blocked = Some(ActionError::blocked(message, "select only the others"));
        }
    }

    /// Returns the command that reverts the change, or only previews an undo that may delete records. Without a journal,
    /// the command applies the undo file.
    pub fn undo_command(&self) -> Option<SuggestedCommand> {
        match self.journal_id {
            Some(id) if self.undo_may_delete_records => Some(journal::preview_command(id)),
            Some(id) => Some(journal::undo_command(id)),
            None => self.undo.as_ref()?.command(),
        }
    }

    /// Returns the line that shows that command.
    pub fn undo_hint(&self) -> Option<String> {
        self.undo_command().map(|command| format!("to undo: {command}"))
    }

    /// Returns whether it previews a change that deletes records or cannot be undone.
    pub fn is_permanent(&self) -> bool {
        self.has_changes && (self.risk >= Risk::Irreversible || self.confirm_with.is_some())
    }

    /// Returns whether it previews a change that can run, and that is worth a question.
    pub fn is_risky(&self) -> bool {
        (self.risk != Risk::None || self.confirm_with.is_some()) && self.has_changes && self.blocked.is_none()
    }

    /// Returns whether it previews a change that can run, and that deletes records.
    pub fn deletes_records(&self) -> bool {
        self.risk == Risk::DeletesRecords && self.has_changes && self.blocked.is_none()
    }

    /// Returns the errors of the resources, and then the problems.
    pub fn errors(&self) -> impl Iterator<Item = &ActionError> {
        self.items.iter().filter_map(|item| item.error.as_ref()).chain(&self.problems)
    }

    /// Returns the first error if every resource has one.
    pub fn failure(&self) -> Option<&ActionError> {
        self.items.first()?.error.as_ref().filter(|_| self.items.iter().all(|item| item.error.is_some()))
    }
}

/// Keeps the first of equal warnings.
pub(crate) fn without_repeats(warnings: impl IntoIterator<Item = Warning>) -> Vec<Warning> {
    let mut seen = std::collections::BTreeSet::new();
    warnings.into_iter().filter(|warning| seen.insert(warning.clone())).collect()
}

/// Joins the first items of a list, and counts the others.
pub fn list(items: impl IntoIterator<Item = String>) -> String {
    list_dyn(&mut items.into_iter())
}

fn list_dyn(items: &mut dyn Iterator<Item = String>) -> String {
    let listed = (&mut *items).take(MAX_LISTED).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 if listed.is_empty() => "none".to_owned(),
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}
