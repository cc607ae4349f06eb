//! The checks of `logbus health` and the findings as metrics.

use super::Source::{Cluster, Total};
use super::view::View;
use super::{Family, gauge};
use crate::metrics::prometheus::{Samples, flag};
use logbus_findings::{Check, CheckId, Finding};
use logbus_ops::health::{Level, Unit};
use logbus_watch::inventory::survey;

pub(super) const FAMILIES: &[Family] = &[
    gauge(
        "logbus_health_up",
        "1 if there is a recent result of the health checks, otherwise 0.",
        Total(|view| Some(flag(has_survey(view)))),
    ),
    gauge(
        "logbus_health_age_seconds",
        "Time since the health checks last ran.",
        Total(|view| Some(view.age(view.health.as_ref()?.at))),
    ),
    gauge(
        "logbus_health_level",
        "1 for the overall level of the cluster (ok, warn, fail or unknown), and 0 for the others.",
        Cluster(overall_level),
    ),
    gauge(
        "logbus_health_check_level",
        "1 for the level of a health check (ok, warn, fail or unknown), and 0 for the others.",
        Cluster(levels),
    ),
    gauge(
        "logbus_health_check_value",
        "The value that a health check measured.",
        Cluster(|view, out| checks(view).for_each(|check| out.add_known(&labels(check), check.value))),
    ),
    gauge(
        "logbus_health_check_limit",
        "The threshold of a health check.",
        Cluster(|view, out| checks(view).for_each(|check| out.add(&labels(check), check.limit))),
    ),
    gauge(
        "logbus_health_check_info",
        "Always 1, for each health check that fails or warns, with its detail and the next command as labels.",
        Cluster(details),
    ),
    gauge(
        "logbus_finding",
        "Always 1, for each finding, with its ID, kind, subject and level as labels.",
        Cluster(findings),
    ),
    gauge(
        "logbus_forecast_seconds",
        "Time until a broker's disk is full, or until retention can delete a group's unread records.",
        Cluster(forecasts),
    ),
];

fn forecasts(view: &View<'_>, out: &mut Samples<'_>) {
    let current = view.evaluation().findings.iter().filter(|finding| finding.is_current);
    for finding in current.filter(|finding| finding.forecast_ms().is_some()) {
        let id = finding.id.to_string();
        let subject = finding.id.subject.to_string();
        let labels = [("id", &*id), ("kind", finding.id.kind.name()), ("subject", &subject)];
        out.add_known(&labels, finding.forecast_ms().map(|ms| ms as f64 / 1000.0));
    }
}

fn findings(view: &View<'_>, out: &mut Samples<'_>) {
    // A finding lasts until it is cleared. But a cluster that is down has no values from before.
    let findings = view.evaluation().findings.iter().filter(|finding| view.is_up || finding.is_current);
    for Finding { id, severity, .. } in findings {
        let subject = id.subject.to_string();
        let level = name(severity.level());
        out.add(&[("id", &id.to_string()), ("kind", id.kind.name()), ("subject", &subject), ("level", level)], 1.0);
    }
}

/// Returns the checks. Without a survey, there is only that of the connectors, which needs none.
fn checks<'a>(view: &'a View<'_>) -> impl Iterator<Item = &'a Check> {
    let has_survey = has_survey(view);
    // `logbus_group_verdict` has the groups. As a check, they would also trigger the critical alert for failed checks.
    let exported = view.evaluation().checks.iter().filter(|check| check.id != CheckId::Groups);
    exported.filter(move |check| has_survey || check.id == CheckId::Connectors)
}

/// A survey from before an outage does not count.
fn has_survey(view: &View<'_>) -> bool {
    view.is_up && survey::current(view.cluster).is_some()
}

pub(super) const fn name(level: Level) -> &'static str {
    match level {
        Level::Ok => "ok",
        Level::Warn => "warn",
        Level::Fail => "fail",
        Level::Unknown => "unknown",
    }
}

const fn labels(check: &Check) -> [(&'static str, &'static str); 2] {
    let unit = match check.unit {
        Unit::Count => "count",
        Unit::Ms => "ms",
        Unit::Percent => "percent",
        Unit::PerMinute => "per-minute",
    };
    [("check", check.title()), ("unit", unit)]
}

fn overall_level(view: &View<'_>, out: &mut Samples<'_>) {
    let level = view.evaluation().overall(false).level;
    out.add_state(&[], "level", &["ok", "warn", "fail", "unknown"], name(level));
}

fn levels(view: &View<'_>, out: &mut Samples<'_>) {
    for check in checks(view) {
        out.add_state(&[("check", check.title())], "level", &["ok", "warn", "fail", "unknown"], name(check.level));
    }
}

fn details(view: &View<'_>, out: &mut Samples<'_>) {
    for check in checks(view).filter(|check| matches!(check.level, Level::Fail | Level::Warn)) {
        let next = check.next.as_ref().map(ToString::to_string).unwrap_or_default();
        out.add(
            &[("check", check.title()), ("level", name(check.level)), ("detail", &check.detail), ("next", &next)],
            1.0,
        );
    }
}
