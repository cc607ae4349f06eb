//! Reads the findings of a recorded survey.

use serde::{Deserialize, Deserializer};

use crate::{Evidence, Finding, Kind, Severity, Subject};
use logbus_ops::health::Unit;

/// A finding about the whole cluster, whose ID is the name of its kind.
#[derive(Deserialize)]
struct StoredFinding {
    id: String,
    level: Severity,
    cause: String,
    effects: Vec<String>,
    next: String,
    evidence: StoredLimit,
}

#[derive(Deserialize)]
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
        let kind = Kind::ALL.iter().find(|kind| kind.name() == self.id)?;
        let StoredLimit { value, limit, unit } = self.evidence;
        Some(Finding {
            effects: self.effects,
            evidence: Evidence::Limit { value, limit, unit },
            ..Finding::new(*kind, Subject::Cluster, self.level, self.cause, self.next)
        })
    }
}

/// Reads a list of findings, and skips the kinds that a later release has added.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
    let stored = Vec::<StoredFinding>::deserialize(deserializer)?;
    Ok(stored.into_iter().filter_map(StoredFinding::into_finding).collect())
}
