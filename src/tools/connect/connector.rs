//! Connectors and their tasks.

use std::fmt;

use logbus_model::SortRows;
use serde::{Deserialize, Serialize};

use crate::config::{CLASS_KEY, Config};
use crate::secrets::Secrets;
use crate::trace;

/// The state of a connector or task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum State {
    /// Running on a worker.
    Running,
    /// Paused by a user. The tasks keep their resources.
    Paused,
    /// Stopped by a user. The connector has no tasks (KIP-875).
    Stopped,
    /// Restarting.
    Restarting,
    /// Not assigned to a worker.
    Unassigned,
    /// Failed. Connect does not restart it.
    Failed,
    /// Not reported yet, or unknown to this version of logbus.
    #[default]
    #[serde(other)]
    Unknown,
}

impl State {
    /// Returns Connect's name for the state, such as `RUNNING`.
    pub const fn name(self) -> &'static str {
        match self {
            State::Running => "RUNNING",
            State::Paused => "PAUSED",
            State::Stopped => "STOPPED",
            State::Restarting => "RESTARTING",
            State::Unassigned => "UNASSIGNED",
            State::Failed => "FAILED",
            State::Unknown => "UNKNOWN",
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A connector, with its secrets masked.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Connector {
    /// The name.
    pub name: String,
    /// `source`, `sink` or `unknown`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The value of `connector.class`.
    pub class: String,
    /// The state of the connector instance. It stays `RUNNING` when tasks fail.
    pub state: State,
    /// The worker that runs the connector instance, as `host:port`.
    pub worker: Option<String>,
    /// The cause of the connector's failure, or else that of its first failed task. See [`Task::cause`].
    pub cause: Option<String>,
    /// The stack trace, if the connector instance has failed and traces were requested.
    pub trace: Option<String>,
    /// The tasks, sorted by ID.
    pub tasks: Vec<Task>,
    /// The config.
    pub config: Config,
}

/// A task of a connector.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Task {
    /// The ID, counted from 0.
    pub id: u32,
    /// The state.
    pub state: State,
    /// The worker that runs the task, as `host:port`.
    pub worker: Option<String>,
    /// The exception classes of the failure. If traces were requested, the root cause with its message.
    pub cause: Option<String>,
    /// The stack trace, if the task has failed and traces were requested.
    pub trace: Option<String>,
}

/// Whether to keep stack traces and their messages, which can quote records.
#[derive(Clone, Copy)]
pub(crate) enum Traces {
    Drop,
    Keep,
}

/// Returns the name that identifies a connector within a Kafka cluster: `orders`, or `etl/orders` if there are several
/// Connect clusters.
pub fn connector_id(connect_cluster: Option<&str>, name: &str) -> String {
    connect_cluster.map_or_else(|| name.to_owned(), |cluster| format!("{cluster}/{name}"))
}

/// A connector with its Connect cluster. Connectors in different clusters can have the same name.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct ConnectorRef<'a> {
    /// The Connect cluster, if the Kafka cluster has several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect_cluster: Option<&'a str>,
    /// The connector.
    #[serde(flatten)]
    pub connector: &'a Connector,
}

impl ConnectorRef<'_> {
    /// Returns the [`connector_id`].
    pub fn id(&self) -> String {
        connector_id(self.connect_cluster, &self.name)
    }
}

impl std::ops::Deref for ConnectorRef<'_> {
    type Target = Connector;

    fn deref(&self) -> &Connector {
        self.connector
    }
}

impl Connector {
    /// Pairs the connector with its Connect cluster.
    pub const fn in_cluster<'a>(&'a self, connect_cluster: Option<&'a str>) -> ConnectorRef<'a> {
        ConnectorRef { connect_cluster, connector: self }
    }

    /// Returns the tasks that are in a state.
    pub fn tasks_in(&self, state: State) -> impl Iterator<Item = &Task> {
        self.tasks.iter().filter(move |task| task.state == state)
    }

    /// Returns whether the connector or one of its tasks has failed.
    pub fn has_failed(&self) -> bool {
        self.state == State::Failed || self.tasks_in(State::Failed).next().is_some()
    }

    /// Returns the consumer group of a sink connector.
    pub fn group(&self) -> Option<String> {
        let overridden = self.config.get("consumer.override.group.id").cloned().flatten();
        (self.kind == "sink").then(|| overridden.unwrap_or_else(|| format!("connect-{}", self.name)))
    }

    pub(crate) fn new(name: String, info: &Info, status: Status, secrets: &Secrets, traces: Traces) -> Connector {
        let task = |instance: Instance| {
            let (cause, trace) = match traces {
                Traces::Drop => (instance.trace.as_deref().and_then(trace::classes), None),
                Traces::Keep => {
                    let trace = instance.trace.map(|trace| secrets.mask_text(&trace));
                    (trace.as_deref().and_then(trace::cause), trace)
                }
            };
            Task { id: instance.id, state: instance.state, worker: instance.worker_id, cause, trace }
        };
        let Task { state, worker, cause, trace, .. } = task(status.connector);
        let mut tasks: Vec<Task> = status.tasks.into_iter().map(task).collect();
        tasks.sort_rows_by_key(|task| task.id);
        Connector {
            name,
            kind: info.kind.clone().unwrap_or_else(|| "unknown".to_owned()),
            class: info.class().to_owned(),
            state,
            worker,
            cause: cause.or_else(|| tasks.iter().find_map(|task| task.cause.clone())),
            trace,
            tasks,
            config: secrets.mask_config(&info.config),
        }
    }
}

/// The response to `GET /connectors/NAME`. Its config is not masked.
#[derive(Default, Deserialize)]
pub(crate) struct Info {
    pub config: Config,
    #[serde(rename = "type")]
    kind: Option<String>,
}

impl Info {
    fn class(&self) -> &str {
        self.config.get(CLASS_KEY).and_then(Option::as_deref).unwrap_or_default()
    }
}

/// The response to `GET /connectors/NAME/status`.
#[derive(Default, Deserialize)]
pub(crate) struct Status {
    connector: Instance,
    tasks: Vec<Instance>,
}

#[derive(Default, Deserialize)]
struct Instance {
    #[serde(default)]
    id: u32,
    state: State,
    worker_id: Option<String>,
    trace: Option<String>,
}
