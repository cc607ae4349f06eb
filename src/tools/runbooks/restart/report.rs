//! The progress and the result of a rolling restart.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Proof;
use logbus_client::ClientError;
use logbus_model::{Warning, plural};
use logbus_ops::OpsError;

/// The plan or the result of a rolling restart.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// Whether this is a result, not a preview.
    pub executed: bool,
    /// The nodes, in the order of their restarts.
    pub brokers: Vec<Step>,
    /// Warnings about nodes that are gone, and about weaker evidence.
    pub warnings: Vec<Warning>,
    /// The reason why the run stopped, or why it could not start now.
    pub failure: Option<Failure>,
}

impl Report {
    /// Returns whether the command has run for any node.
    pub fn has_started(&self) -> bool {
        self.brokers.iter().any(|step| step.state != State::Pending)
    }
}

/// The restart of one node.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Step {
    /// `node.id`.
    pub id: i32,
    /// The advertised host, or an empty string for a broker that the cluster no longer lists.
    pub host: String,
    /// The advertised port, or -1.
    pub port: i32,
    /// Whether the node was the active controller when it was last checked.
    pub active_controller: bool,
    /// Whether the node was down before its restart.
    pub down: bool,
    /// The progress.
    pub state: State,
    /// The reasons why the node cannot be restarted now.
    pub blockers: Vec<String>,
    /// The evidence of a new process.
    pub proof: Option<Proof>,
    /// Number of partitions that it leads again, or `None` if the election has not succeeded.
    pub leaders_restored: Option<usize>,
}

/// The progress of one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum State {
    /// The command has not run.
    #[default]
    Pending,
    /// The command has been started, and the node has not recovered.
    Unfinished,
    /// A new process runs, and its replicas are in sync.
    Restarted,
}

/// The reason why a run stopped.
#[derive(Clone, Debug, Serialize, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    /// The stable ID.
    pub cause: Cause,
    /// One line for people.
    pub message: String,
    /// The items behind the message.
    pub details: Vec<String>,
    /// The suggested next step.
    pub hint: Option<String>,
    /// The error behind [`Cause::Cluster`].
    #[serde(skip)]
    pub error: Option<Box<OpsError>>,
}

/// The kind of a [`Failure`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// The cluster is unreachable, or it or the profile refused a request.
    Cluster,
    /// A node is unknown, or its address is unusable.
    InvalidNode,
    /// The progress file is unusable, or belongs to another run.
    Progress,
    /// The restart is not safe.
    Blocked,
    /// The command failed or timed out.
    HookFailed,
    /// There is no evidence of a new process.
    NotRestarted,
    /// The node did not return, or its replicas are not in sync.
    NotRecovered,
    /// Another node went down or restarted.
    OtherBroker,
    /// A signal stopped the run.
    Interrupted,
}

impl Failure {
    pub(super) fn new(cause: Cause, message: impl Into<String>, hint: impl Into<String>) -> Failure {
        Failure { cause, message: message.into(), details: Vec::new(), hint: Some(hint.into()), error: None }
    }

    pub(super) fn with_details(self, details: Vec<String>) -> Failure {
        Failure { details, ..self }
    }
}

impl From<OpsError> for Failure {
    fn from(error: OpsError) -> Failure {
        let message = error.to_string();
        let hint = error.hint();
        Failure { cause: Cause::Cluster, message, details: Vec::new(), hint, error: Some(Box::new(error)) }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        OpsError::from(error).into()
    }
}

/// The progress of one node. Its text follows `broker ID: `.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// The restart is not safe yet, for these reasons.
    Blocked(Vec<String>),
    /// The command starts.
    Running,
    /// An earlier run started the command, so it does not run again.
    Resumed,
    /// The command has exited, and the old process still runs.
    StillRunning,
    /// The node does not respond.
    Down,
    /// A new process runs.
    Returned(Proof),
    /// The node has not recovered yet, for these reasons.
    Recovering(Vec<String>),
    /// The node is in sync, and leads this many partitions again.
    Done(Option<usize>),
    /// Something needs attention, but the run continues.
    Remark(String),
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Event::Blocked(reasons) => write!(f, "waiting until a restart is safe: {}", reasons.join("; ")),
            Event::Running => f.write_str("running the command"),
            Event::Resumed => f.write_str("the command has already been started"),
            Event::StillRunning => f.write_str("waiting for the old process to stop"),
            Event::Down => f.write_str("not responding, waiting for it to return"),
            Event::Returned(proof) => write!(f, "back ({proof})"),
            Event::Recovering(reasons) => write!(f, "recovering: {}", reasons.join("; ")),
            Event::Done(None | Some(0)) => f.write_str("in sync"),
            Event::Done(Some(leaders)) => write!(f, "in sync, {} restored", plural(*leaders, "leader")),
            Event::Remark(text) => f.write_str(text),
        }
    }
}
