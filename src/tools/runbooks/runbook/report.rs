//! The output and the result of a runbook.

use serde::{Serialize, Serializer};

use logbus_actions::ActionError;
use logbus_findings::Finding;

/// The result of a step. An error ends the runbook with that conclusion.
pub type Result<T> = std::result::Result<T, Conclusion>;

/// Everything that one run found and did.
#[derive(Debug, Serialize)]
pub struct Report {
    /// The runbook's name.
    pub runbook: &'static str,
    /// Whether changes were allowed.
    pub executed: bool,
    /// Whether a hook or an action was started.
    pub changed: bool,
    /// The result.
    #[serde(flatten)]
    pub conclusion: Conclusion,
    /// The findings before any change.
    pub findings: Vec<Finding>,
    /// The output, in order.
    pub lines: Vec<Line>,
}

/// The end of a run.
#[derive(Debug, Serialize)]
pub struct Conclusion {
    /// The class.
    pub outcome: Outcome,
    /// One line for people.
    pub summary: String,
    /// The error behind [`Outcome::Failed`].
    #[serde(skip)]
    pub error: Option<Box<ActionError>>,
}

impl<E: Into<ActionError>> From<E> for Conclusion {
    fn from(error: E) -> Conclusion {
        let error = error.into();
        Conclusion { outcome: Outcome::Failed, summary: error.message.clone(), error: Some(Box::new(error)) }
    }
}

/// The class of a [`Conclusion`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// There was nothing to do.
    Healthy,
    /// There was something to do, and the cluster now reports the intended state.
    Fixed,
    /// There are steps to take, but this run was a preview.
    Preview,
    /// The problem remains.
    Unresolved,
    /// The evidence is incomplete.
    Unknown,
    /// A hook or a request failed.
    Failed,
}

impl Outcome {
    /// Returns the stable name.
    pub const fn name(self) -> &'static str {
        match self {
            Outcome::Healthy => "healthy",
            Outcome::Fixed => "fixed",
            Outcome::Preview => "preview",
            Outcome::Unresolved => "unresolved",
            Outcome::Unknown => "unknown",
            Outcome::Failed => "failed",
        }
    }

    /// Returns whether the cluster is in the intended state.
    pub const fn is_success(self) -> bool {
        matches!(self, Outcome::Healthy | Outcome::Fixed)
    }

    /// Creates a conclusion with this outcome.
    pub fn because(self, reason: impl std::fmt::Display) -> Conclusion {
        let prefix = if self == Outcome::Unknown { "cannot tell: " } else { "" };
        Conclusion { outcome: self, summary: format!("{prefix}{reason}"), error: None }
    }
}

impl Serialize for Outcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// One line of output.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Line {
    /// The class.
    pub kind: LineKind,
    /// The text, which may change between releases.
    pub text: String,
}

/// The class of a [`Line`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineKind {
    /// A problem.
    Found,
    /// A risk, a step's result, or the reason why a step was skipped.
    Note,
    /// A step that starts now.
    Step,
    /// A step that a preview leaves out.
    Would,
    /// A step or decision for the user.
    Next,
    /// The way to revert a step.
    Undo,
}

impl LineKind {
    /// Returns the stable name.
    pub const fn name(self) -> &'static str {
        match self {
            LineKind::Found => "found",
            LineKind::Note => "note",
            LineKind::Step => "step",
            LineKind::Would => "would",
            LineKind::Next => "next",
            LineKind::Undo => "undo",
        }
    }
}

impl Serialize for LineKind {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}
