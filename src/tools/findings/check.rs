//! A health check. It shows a reading, and has the level of its rules' findings.

use serde::ser::SerializeMap as _;
use serde::{Serialize, Serializer};

use crate::reading::Reading;
use crate::{CheckId, Finding, Next, Unknown, UnknownKind};
use logbus_ops::health::{Level, Unit};

/// The result of one health check.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Check {
    /// The check. JSON also has its title, as `check`.
    #[serde(flatten, serialize_with = "serialize_id_and_title")]
    pub id: CheckId,
    /// The severity of its worst finding. Without one, it is unknown if it lacks evidence or does not apply.
    pub level: Level,
    /// The measured value, or `None` if the cluster does not report it.
    pub value: Option<f64>,
    /// The threshold.
    pub limit: f64,
    /// The unit of the value and the limit.
    pub unit: Unit,
    /// The affected resources, or the reason why there is no value.
    pub detail: String,
    /// The next step of its worst finding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next: Option<Next>,
    /// What its rules could not see, if anything.
    #[serde(skip)]
    pub lacks: Option<UnknownKind>,
    /// Whether it warns only because of guesses.
    #[serde(skip)]
    pub is_guess: bool,
}

impl Check {
    /// Derives a check. `causes` are the findings and the effects of its rules.
    pub(crate) fn of(id: CheckId, reading: Reading, causes: &[&Finding], unseen: Option<&Unknown>) -> Check {
        let Reading { value, limit, unit, detail } = reading;
        let lacks = unseen.map(|unseen| unseen.kind);
        let mut check =
            Check { id, level: Level::Unknown, value, limit, unit, detail, next: None, lacks, is_guess: false };

        if !causes.is_empty() {
            check.set_causes(causes);
        } else if let Some(unseen) = unseen {
            // A value that lacks a part of the cluster would be read as a result.
            if check.value.take().is_some() || check.detail.is_empty() {
                check.detail.clone_from(&unseen.text);
            }
        } else if value.is_some() {
            check.level = Level::Ok;
        }
        check
    }

    /// Takes the level and the next step of the worst of these, if there is one.
    pub(crate) fn set_causes(&mut self, causes: &[&Finding]) {
        let Some(worst) = causes.iter().min_by_key(|finding| (finding.severity, finding.is_guess())) else { return };

        self.level = worst.severity.level();
        self.is_guess = worst.is_guess();
        self.next = Some(worst.next.clone());
        if self.detail.is_empty() {
            self.detail.clone_from(&worst.cause);
        }
    }

    /// Returns whether the cluster does not offer what it needs, or the user did not request it.
    pub fn is_skipped(&self) -> bool {
        self.level == Level::Unknown && self.lacks.is_none()
    }

    /// Returns whether it makes the cluster unhealthy. With `is_strict`, a warning does too, unless it is a guess.
    pub fn is_failure(&self, is_strict: bool) -> bool {
        self.level == Level::Fail || is_strict && self.level == Level::Warn && !self.is_guess
    }

    /// Returns the name of the check, such as `under-replicated partitions`.
    pub const fn title(&self) -> &'static str {
        self.id.title()
    }
}

fn serialize_id_and_title<S: Serializer>(id: &CheckId, serializer: S) -> Result<S::Ok, S::Error> {
    let mut fields = serializer.serialize_map(Some(2))?;
    fields.serialize_entry("id", id)?;
    fields.serialize_entry("check", id.title())?;
    fields.end()
}
