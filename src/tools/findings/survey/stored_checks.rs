//! Reads the checks of a recording. [`Check`] is released, and cannot be deserialized because its title is static.

use serde::{Deserialize, Deserializer};

use logbus_ops::health::{Check, CheckId, Level, Unit};

#[derive(Deserialize)]
struct StoredCheck {
    check: String,
    #[serde(with = "StoredLevel")]
    level: Level,
    value: Option<f64>,
    limit: f64,
    #[serde(with = "StoredUnit")]
    unit: Unit,
    detail: String,
    next: Option<String>,
}

#[derive(Deserialize)]
#[serde(remote = "Level", rename_all = "lowercase")]
enum StoredLevel {
    Fail,
    Warn,
    Ok,
    Unknown,
}

#[derive(Deserialize)]
#[serde(remote = "Unit", rename_all = "kebab-case")]
enum StoredUnit {
    Count,
    Ms,
    Percent,
    PerMinute,
}

/// Reads a list of checks, and skips those that a later release has added.
pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Check>, D::Error> {
    let convert = |StoredCheck { check, level, value, limit, unit, detail, next }| {
        Some(Check { check: CheckId::from_title(&check)?.title(), level, value, limit, unit, detail, next })
    };
    Ok(Vec::<StoredCheck>::deserialize(deserializer)?.into_iter().filter_map(convert).collect())
}
