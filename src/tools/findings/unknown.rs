//! What a diagnosis could not see.

use crate::{CheckId, Need, Next};
use logbus_model::SuggestedCommand;

/// The kind of reason why a cluster is not known to be healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownKind {
    /// A request failed, a node does not respond, or a rule has covered only a part of its subjects.
    Error,
    /// ACLs or grants hide a part of the cluster.
    Hidden,
    /// Nothing has failed, but a poll is still to come.
    Pending,
    /// A running group has no verdict yet, or a part that hides no outage is late. Only `--strict` counts it.
    Undecided,
    /// A group may be a dead service. Only `--strict` counts it.
    Guess,
}

/// A reason why a cluster is not known to be healthy.
#[derive(Clone, Debug, PartialEq)]
pub struct Unknown {
    /// The kind of reason.
    pub kind: UnknownKind,
    /// The check whose rule reports it, unless it is about a poll. The evaluation fills this in.
    pub check: Option<CheckId>,
    /// A sentence that says what is unknown, and why.
    pub text: String,
    /// The command that shows more, or what to change.
    pub next: Next,
}

impl Unknown {
    /// Creates a reason whose next step is `logbus doctor`.
    pub fn new(kind: UnknownKind, text: impl Into<String>) -> Unknown {
        Unknown { kind, check: None, text: text.into(), next: SuggestedCommand::new("doctor").into() }
    }

    /// Creates the reason for a failed request.
    pub fn error(text: impl Into<String>) -> Unknown {
        Unknown::new(UnknownKind::Error, text)
    }

    /// Replaces the next step.
    #[must_use]
    pub fn with_next(self, next: impl Into<Next>) -> Unknown {
        Unknown { next: next.into(), ..self }
    }
}

/// What the collector lacks of some parts. No check that needs one of them passes.
#[derive(Clone, Debug)]
pub struct Gap {
    /// The parts.
    pub needs: Vec<Need>,
    /// The reason.
    pub unknown: Unknown,
    /// Whether their data is absent or out of date. Their rules then clear nothing, and show only the last known state.
    /// Otherwise the data is current, but does not cover the whole cluster.
    pub is_stale: bool,
}
