//! The changes that `top` can make. They are plain data: the caller's [`Operator`](crate::Operator) previews and
//! executes them.

use std::any::Any;
use std::sync::Arc;

use logbus_findings::Fix;
use logbus_lag::DeclaredRole;

/// An operation that changes the cluster.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// Elects the preferred leaders of a topic, or of one partition.
    Elect(String, Option<i32>),
    /// Creates a topic.
    CreateTopic(NewTopic),
    /// Sets a config of a topic, or removes its override.
    SetTopicConfig(TopicConfig),
    /// Deletes a topic and its records.
    DeleteTopic(String),
    /// Resets the committed offsets of a group.
    ResetOffsets(String, ResetTo),
    /// Declares the role of a group, or removes its declaration.
    DeclareGroup(DeclareGroup),
    /// Deletes a group.
    DeleteGroup(String),
    /// Moves every replica off a broker.
    Drain(i32),
    /// Cancels the reassignment of one partition, or all reassignments.
    CancelMoves(Option<(String, i32)>),
    /// Removes the replication throttles.
    ClearThrottles,
    /// Applies a fix.
    Fix {
        /// The fix.
        fix: Fix,
        /// What its finding says about when the fix is right.
        advice: Option<String>,
    },
    /// Reverts the last change that was made from this `top`.
    Undo,
    /// Causes an incident of the demo.
    DemoStep(DemoStep),
}

/// A topic to create. A missing number means the cluster's default.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewTopic {
    /// The name.
    pub name: String,
    /// The number of partitions.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replication_factor: Option<i16>,
}

/// A change to one config of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicConfig {
    /// The topic.
    pub topic: String,
    /// The name of the config.
    pub name: String,
    /// The value as the user typed it, or `None` to remove the override.
    pub value: Option<String>,
}

/// The target of an offset reset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResetTo {
    /// The log start offset.
    Earliest,
    /// The log end offset.
    Latest,
    /// The first record at or after a time, given as the user typed it.
    Time(String),
}

/// The declaration of a group, or its removal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclareGroup {
    /// The group.
    pub group: String,
    /// The role, or `None` to remove the declaration.
    pub role: Option<DeclaredRole>,
    /// The limit as the user typed it.
    pub limit: Option<String>,
}

/// Something that the demo does to its brokers or its applications.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DemoStep {
    /// Its key in the menu of incidents, which also identifies it.
    pub key: char,
    /// A short imperative description, such as `crash broker 3`.
    pub title: String,
    /// What will happen, in whole sentences.
    pub explanation: Vec<String>,
}

impl DeclareGroup {
    fn text(&self) -> String {
        let group = &self.group;
        match self.role {
            Some(DeclaredRole::Service) => format!("declare group {group} a service"),
            Some(DeclaredRole::Job) => format!("declare group {group} a batch job"),
            Some(DeclaredRole::Ignored) => format!("ignore group {group}"),
            None => format!("remove the declaration of group {group}"),
        }
    }
}

impl Operation {
    /// Returns a short description.
    pub fn text(&self) -> String {
        match self {
            Operation::Elect(topic, None) => format!("elect preferred leaders for {topic}"),
            Operation::Elect(topic, Some(partition)) => format!("elect the preferred leader for {topic}-{partition}"),
            Operation::CreateTopic(topic) => format!("create topic {}", topic.name),
            Operation::SetTopicConfig(TopicConfig { topic, name, value: Some(_) }) => {
                format!("set {name} of topic {topic}")
            }
            Operation::SetTopicConfig(TopicConfig { topic, name, value: None }) => {
                format!("reset {name} of topic {topic} to its default")
            }
            Operation::DeleteTopic(topic) => format!("delete topic {topic} and its records"),
            Operation::ResetOffsets(group, ResetTo::Earliest) => format!("reset group {group} to the earliest offsets"),
            Operation::ResetOffsets(group, ResetTo::Latest) => format!("reset group {group} to the latest offsets"),
            Operation::ResetOffsets(group, ResetTo::Time(time)) if time.is_empty() => {
                format!("reset group {group} to a time")
            }
            Operation::ResetOffsets(group, ResetTo::Time(time)) => format!("reset group {group} to {time}"),
            Operation::DeclareGroup(declaration) => declaration.text(),
            Operation::DeleteGroup(group) => format!("delete group {group} and its offsets"),
            Operation::Drain(broker) => format!("drain broker {broker}: move all replicas to other brokers"),
            Operation::CancelMoves(None) => "cancel all reassignments".to_owned(),
            Operation::CancelMoves(Some((topic, partition))) => {
                format!("cancel the reassignment of {topic}-{partition}")
            }
            Operation::ClearThrottles => "remove all replication throttles".to_owned(),
            Operation::Fix { fix: Fix::SkipRecord { group, topic, partition, offset }, .. } => {
                format!("skip offset {offset} of {topic}-{partition} for group {group}")
            }
            Operation::Fix { fix, .. } => fix.label()[..1].to_lowercase() + &fix.label()[1..],
            Operation::Undo => "undo the last change".to_owned(),
            Operation::DemoStep(step) => step.title.clone(),
        }
    }
}

/// The result of a dry run of an operation.
#[derive(Clone, Debug)]
pub struct Preview {
    /// The operation.
    pub operation: Operation,
    /// The effects, one sentence per line.
    pub summary: Vec<String>,
    /// The affected resources, one per row.
    pub sheet: Sheet,
    /// The equivalent command line, if there is one.
    pub command: Option<String>,
    /// The word that the user must type to confirm, if the operation deletes records.
    pub word_to_type: Option<String>,
    /// The plan to execute, exactly as shown. `None` if nothing can or needs to be done.
    pub plan: Option<Plan>,
}

impl Preview {
    /// Returns the preview of an operation that needs no plan, and has only these lines to show.
    pub fn plain(operation: Operation, summary: Vec<String>) -> Preview {
        let plan: Plan = Arc::new(());
        Preview { operation, summary, sheet: Sheet::default(), command: None, word_to_type: None, plan: Some(plan) }
    }
}

/// What the operator needs to execute a preview. `top` only passes it back.
pub type Plan = Arc<dyn Any + Send + Sync>;

/// Rows of text under a header.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sheet {
    /// The name of each column, and whether it is numeric.
    pub columns: Vec<(String, bool)>,
    /// The rows.
    pub rows: Vec<Vec<String>>,
}

/// A value, or the lines of the error that the equivalent command would print.
pub type OperationResult<T> = Result<T, Vec<String>>;
