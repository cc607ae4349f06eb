//! The result of a health check.

use serde::{Serialize, Serializer};

use crate::CheckId;
use logbus_ops::health::{Level, Unit};

/// The result of one health check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Check {
    /// The check. JSON has its title.
    #[serde(rename = "check", serialize_with = "serialize_title")]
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
    /// The command that shows more detail.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

impl Check {
    /// Creates a counting check that has no result.
    pub fn unknown(id: CheckId, why: &str) -> Check {
        let detail = why.to_owned();
        Check { id, level: Level::Unknown, value: None, limit: 0.0, unit: Unit::Count, detail, next: None }
    }

    /// Returns the name of the check, such as `under-replicated partitions`.
    pub const fn title(&self) -> &'static str {
        self.id.title()
    }

    /// Removes the result, for the given reason.
    pub(crate) fn mark_unknown(&mut self, why: String) {
        self.level = Level::Unknown;
        self.value = None;
        self.detail = why;
    }

    /// Makes a check unknown that has passed although some nodes did not respond. It keeps its value.
    pub(crate) fn mark_incomplete(&mut self) {
        self.level = Level::Unknown;
        let known = if self.detail.is_empty() { String::new() } else { format!(": {}", self.detail) };
        self.detail = format!("based on incomplete data{known}");
    }
}

fn serialize_title<S: Serializer>(id: &CheckId, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(id.title())
}
