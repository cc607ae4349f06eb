//! Every request of the console, and the response to its run. The public [`Action`] and [`Outcome`] cannot grow, so
//! newer actions have private types.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::action::check_names;
use super::editors::EditorAction;
use super::maintenance::Maintenance;
use super::{Action, ActionContext, Outcome, Plan, input};
use crate::ApiResult;
use crate::access::Role;
use crate::clusters::undo_files::UndoFiles;
use logbus_actions::{AnyAction, Undo};
use logbus_client::BoxFuture;

/// A change that the console requests. It has no `Debug`, because it may hold secrets and records.
#[derive(Clone, Serialize)]
#[serde(untagged)]
pub(crate) enum Request {
    /// An action that an [`ActionRunner`](super::ActionRunner) can also take.
    Public(Action),
    Maintenance(Maintenance),
    Editor(EditorAction),
}

impl<'de> Deserialize<'de> for Request {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Request, D::Error> {
        // An untagged enum would hide which field is wrong.
        let json = Value::deserialize(deserializer)?;
        let request = match json["type"].as_str() {
            Some(kind) if Maintenance::TYPES.contains(&kind) => serde_json::from_value(json).map(Request::Maintenance),
            _ if EditorAction::is_in(&json) => serde_json::from_value(json).map(Request::Editor),
            _ => serde_json::from_value(json).map(Request::Public),
        };
        request.map_err(D::Error::custom)
    }
}

impl Request {
    /// Returns the request as a public action, if it is one.
    pub(crate) const fn public(&self) -> Option<&Action> {
        if let Request::Public(action) = self { Some(action) } else { None }
    }

    /// Returns a short imperative description, and the role that the action requires.
    pub(crate) fn title_and_role(&self) -> (String, Role) {
        match self {
            Request::Public(action) => (action.title(), action.required_role()),
            Request::Maintenance(request) => request.title_and_role(),
            Request::Editor(request) => {
                let (title, role) = request.action().title_and_role();
                (super::render::capitalize(&title), role)
            }
        }
    }

    /// Checks the number and the lengths of the names in the request.
    pub(crate) fn check_limits(&self) -> Result<(), String> {
        match self {
            Request::Public(action) => action.check_limits(),
            Request::Maintenance(request) => check_names(request.names()),
            Request::Editor(request) => request.check(),
        }
    }

    pub(super) fn parse(self, files: &UndoFiles) -> logbus_actions::Result<Box<dyn AnyAction>> {
        match self {
            Request::Public(action) => input::parse(action, &|id, subject| files.find(id, subject)),
            Request::Maintenance(request) => request.parse(&|id, subject| files.find(id, subject)),
            Request::Editor(request) => Ok(request.action()),
        }
    }

    /// Returns the request that reverts this one after it has run.
    pub(super) fn undo(self, undo: Undo, files: &UndoFiles) -> Option<Request> {
        match self {
            Request::Public(action) => input::undo(action, undo, files).map(Request::Public),
            Request::Maintenance(request) => request.undo(undo, files),
            Request::Editor(request) => request.undo(undo).map(Request::Editor),
        }
    }
}

/// Like [`Plan`], for any request.
pub(crate) type Run = Box<dyn FnOnce(ActionContext) -> BoxFuture<'static, ApiResult<RunResponse>> + Send>;

/// Like [`Outcome`], for any request.
#[derive(Default, Serialize)]
pub(crate) struct RunResponse {
    pub(super) lines: Vec<String>,
    /// Whether a part of the action failed, or the cluster has not confirmed it. The lines then include the errors.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) has_errors: bool,
    pub(super) undo: Option<Request>,
}

/// Adapts the plan of an [`ActionRunner`](super::ActionRunner).
pub(crate) fn run_of(plan: Plan) -> Run {
    Box::new(|context| {
        Box::pin(async {
            let Outcome { lines, undo } = plan(context).await?;
            Ok(RunResponse { lines, has_errors: false, undo: undo.map(Request::Public) })
        })
    })
}
