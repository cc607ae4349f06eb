//! The result of a health check.

use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use crate::CheckId;
use logbus_ops::health::{Level, Unit};

/// Whether a check has all the evidence that it needs. Its level alone does not say so: a check that does not apply is
/// unknown too, and one that warns may lack the evidence of a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Completeness {
    /// Nothing is missing.
    Complete,
    /// The cluster does not offer what the check needs, or the user did not request it.
    NotApplicable,
    /// Nothing has failed, but a group has no verdict yet.
    Pending,
    /// An error has left it unanswered, in whole or in part, for this reason.
    Unanswered(String),
}

/// The result of one health check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Check {
    /// The check. JSON also has its title, as `check`.
    #[serde(flatten, serialize_with = "serialize_id_and_title")]
    pub id: CheckId,
    /// The severity.
    pub level: Level,
    /// The measured value, or `None` if the cluster does not report it.
    pub value: Option<f64>,
    /// The threshold.
    pub limit: f64,
    /// The unit of the value and the limit.
    pub unit: Unit,
    /// The affected resources, or the reason why there is no value.
    pub detail: String,
    /// The next step, as in [`crate::Finding::next`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Whether it has all the evidence that it needs.
    #[serde(skip)]
    pub completeness: Completeness,
    /// Whether it warns only because of guesses.
    #[serde(skip)]
    pub is_guess: bool,
}

impl Check {
    /// Creates a counting check that an error has left unanswered.
    pub fn unknown(id: CheckId, why: &str) -> Check {
        Check {
            id,
            level: Level::Unknown,
            value: None,
            limit: 0.0,
            unit: Unit::Count,
            detail: why.to_owned(),
            next: None,
            completeness: Completeness::Unanswered(why.to_owned()),
            is_guess: false,
        }
    }

    /// Returns whether it makes the cluster unhealthy. With `is_strict`, a warning does too, unless it is a guess.
    pub fn is_failure(&self, is_strict: bool) -> bool {
        self.level == Level::Fail || is_strict && self.level == Level::Warn && !self.is_guess
    }

    /// Returns the name of the check, such as `under-replicated partitions`.
    pub const fn title(&self) -> &'static str {
        self.id.title()
    }

    /// Removes the result, for the given reason.
    pub(crate) fn mark_unknown(&mut self, why: String) {
        self.level = Level::Unknown;
        self.value = None;
        self.completeness = Completeness::Unanswered(why.clone());
        self.detail = why;
    }

    /// Makes a check unknown that has passed although some nodes did not respond. It keeps its value.
    pub(crate) fn mark_incomplete(&mut self) {
        self.level = Level::Unknown;
        let known = if self.detail.is_empty() { String::new() } else { format!(": {}", self.detail) };
        self.detail = format!("based on incomplete data{known}");
        self.completeness = Completeness::Unanswered("some nodes do not respond".to_owned());
    }
}

fn serialize_id_and_title<S: Serializer>(id: &CheckId, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serializer.serialize_map(Some(2))?;
    fields.serialize_entry("id", id)?;
    fields.serialize_entry("check", id.title())?;
    fields.end()
}
