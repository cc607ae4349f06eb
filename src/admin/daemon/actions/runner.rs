//! The types of a preview and a run.

use serde::Serialize;

use super::request::Request;
use crate::ApiResult;
use crate::access::Role;
use logbus_client::{BoxFuture, Cluster};

/// A caller's access to the cluster that an action changes.
#[derive(Clone)]
pub(crate) struct ActionContext {
    /// The caller's own client, so that their ACLs and the profile's restrictions apply.
    pub cluster: Cluster,
    /// The caller's role.
    pub role: Role,
}

/// The effect that an action would have.
#[derive(Default)]
pub(crate) struct Preview {
    /// Sentences about the effect.
    pub lines: Vec<String>,
    /// Sentences about data loss, or about the reason why the action cannot run now.
    pub warnings: Vec<String>,
    /// The affected resources.
    pub table: Option<Table>,
    /// The equivalent command, with secrets masked.
    pub command: String,
    /// The command for the audit log, if `command` holds the content of a record.
    pub audit_command: Option<String>,
    /// The name that the user must type, because the action is irreversible.
    pub confirm_with: Option<String>,
    /// Whether the action deletes, skips or denies something.
    pub is_destructive: bool,
    /// Whether only the cluster's state keeps the action from running, so that a later preview may succeed.
    pub is_blocked: bool,
}

/// Rows of text under a header.
#[derive(Debug, Default)]
pub(crate) struct Table {
    /// The columns.
    pub columns: Vec<Column>,
    /// The rows, each with one cell per column.
    pub rows: Vec<Vec<String>>,
}

/// A column of a [`Table`].
#[derive(Debug, Serialize)]
pub(crate) struct Column {
    /// The header.
    pub name: String,
    /// Whether the cells are numbers.
    pub is_numeric: bool,
}

/// Makes exactly the change that was previewed. It fails if the previewed state has changed in a way that matters.
pub(crate) type Run = Box<dyn FnOnce(ActionContext) -> BoxFuture<'static, ApiResult<RunResponse>> + Send>;

/// The result of an action that ran.
#[derive(Default, Serialize)]
pub(crate) struct RunResponse {
    pub(super) lines: Vec<String>,
    /// Whether a part of the action failed, or the cluster has not confirmed it. The lines then include the errors.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_errors: bool,
    pub(super) undo: Option<Request>,
    /// The change that has to run before `undo` can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) before_undo: Option<Request>,
}
