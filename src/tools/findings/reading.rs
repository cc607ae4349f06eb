//! A measured value and its limit, which a check shows.

use crate::{CheckId, Evidence, Finding, Kind, Next, Severity, Subject};
use logbus_model::format;
use logbus_ops::health::Unit;

/// Maximum number of items to name in a detail. The rest are counted.
pub(crate) const MAX_NAMED: usize = 5;

/// A measured value and its limit. It has no level, because only findings have a severity.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Reading {
    /// `None` if there is no value.
    pub(crate) value: Option<f64>,
    pub(crate) limit: f64,
    pub(crate) unit: Unit,
    /// The affected resources, or the reason why there is no value.
    pub(crate) detail: String,
}

impl Reading {
    pub(crate) const fn new(value: f64, limit: f64, unit: Unit, detail: String) -> Reading {
        Reading { value: Some(value), limit, unit, detail }
    }

    pub(crate) const fn count(count: usize, limit: u64, detail: String) -> Reading {
        Reading::new(count as f64, limit as f64, Unit::Count, detail)
    }

    /// Counts findings, and names the first.
    pub(crate) fn of_findings(findings: &[Finding]) -> Reading {
        Reading::count(findings.len(), 0, findings.first().map(|first| first.cause.clone()).unwrap_or_default())
    }

    /// Creates a reading without a value. Unless its rule lacks something, the check then does not apply.
    pub(crate) fn absent(limit: f64, unit: Unit, why: impl Into<String>) -> Reading {
        Reading { value: None, limit, unit, detail: why.into() }
    }

    pub(crate) fn is_above_limit(&self) -> bool {
        self.value.is_some_and(|value| value > self.limit)
    }

    /// Returns a finding about the whole cluster that is named after its check.
    pub(crate) fn finding(&self, check: CheckId, kind: Kind, severity: Severity, next: impl Into<Next>) -> Finding {
        let Reading { value, limit, unit, .. } = *self;
        let title = check.title();
        let cause = match (value, unit) {
            (Some(value), Unit::Ms) => format!("{title} is {value:.0} ms"),
            (Some(value), Unit::Percent) => format!("{title} is at {value:.0}%"),
            (Some(value), Unit::PerMinute) => format!("{value:.0} {title} per minute"),
            (Some(value), Unit::Count) => format!("{title} ({})", format::grouped(value as u64)),
            (None, _) => title.to_owned(),
        };

        Finding {
            effects: Vec::from_iter((!self.detail.is_empty()).then(|| self.detail.clone())),
            evidence: Evidence::Limit { value, limit, unit },
            ..Finding::new(kind, Subject::Cluster, severity, cause, next)
        }
    }
}

/// Joins the first few names, and counts the others.
pub(crate) fn abbreviated_list(names: impl IntoIterator<Item = impl ToString>) -> String {
    let mut names = names.into_iter().map(|name| name.to_string());
    let mut text = names.by_ref().take(MAX_NAMED).collect::<Vec<_>>().join(", ");

    let more = names.count();
    if more > 0 {
        text.push_str(&format!(" and {more} more"));
    }
    text
}

/// Does the same for partitions.
pub(crate) fn partition_list<'a>(partitions: impl IntoIterator<Item = &'a (String, i32)>) -> String {
    abbreviated_list(partitions.into_iter().map(|(topic, partition)| format!("{topic}-{partition}")))
}
