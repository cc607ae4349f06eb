//! Writes and reads the findings of a recorded survey.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;

use crate::evaluation::SurveyOutcomes;
use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_ops::health::Unit;

/// A finding with its subject, whose type the ID does not show.
#[derive(Serialize)]
struct WithSubject<'a> {
    #[serde(flatten)]
    finding: &'a Finding,
    subject: &'a Subject,
}

#[derive(Deserialize)]
struct StoredFinding {
    id: String,
    /// Recordings of 0.7.0 have only findings about the whole cluster.
    subject: Option<Subject>,
    level: Severity,
    cause: String,
    effects: Vec<String>,
    next: String,
    evidence: Value,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct StoredLimit {
    value: Option<f64>,
    limit: f64,
    #[serde(with = "StoredUnit")]
    unit: Unit,
}

#[derive(Deserialize)]
#[serde(remote = "Unit", rename_all = "kebab-case")]
enum StoredUnit {
    Count,
    Ms,
    Percent,
    PerMinute,
}

impl StoredFinding {
    fn into_finding(self) -> Option<Finding> {
        let name = self.id.split_once(':').map_or(self.id.as_str(), |(name, _)| name);
        let kind = Kind::ALL.iter().find(|kind| kind.name() == name)?;

        let evidence = match StoredLimit::deserialize(&self.evidence) {
            Ok(StoredLimit { value, limit, unit }) => Evidence::Limit { value, limit, unit },
            Err(_) => Evidence::Recorded(self.evidence),
        };
        let subject = self.subject.unwrap_or(Subject::Cluster);
        Some(Finding {
            effects: self.effects,
            evidence,
            ..Finding::new(*kind, subject, self.level, self.cause, self.next)
        })
    }
}

pub(super) fn serialize<S: Serializer>(outcomes: &SurveyOutcomes, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(outcomes.findings().map(|finding| WithSubject { finding, subject: &finding.id.subject }))
}

/// Reads a list of findings, and skips the kinds that a later release has added.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<SurveyOutcomes, D::Error> {
    let stored = Vec::<StoredFinding>::deserialize(deserializer)?;
    Ok(SurveyOutcomes::of_recorded(stored.into_iter().filter_map(StoredFinding::into_finding).collect()))
}
