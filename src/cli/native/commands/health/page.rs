//! The report of `logbus health` for people: the findings first, and the passing checks in one line.

use super::{format_value, table};
use crate::follow_up;
use crate::style::Style;
use crate::wrap::wrapped;
use logbus_cli_common::terminal::cell;
use logbus_findings::group::count_ignored;
use logbus_findings::{Finding, Report, Severity};
use logbus_model::plural;
use logbus_ops::health::{Check, Level};

const MAX_FINDINGS: usize = 10;
/// The width of a level and the space after it.
const INDENT: usize = 6;

/// Returns the page. With `wide`, it has a line for every check.
pub(super) fn render(report: &Report, wide: bool) -> String {
    let checks = if wide { table(&report.checks, Style::Human).render_with(false) } else { checks(report) };
    findings(&report.findings) + &checks
}

fn findings(findings: &[Finding]) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let mut text = format!("{}:\n", plural(findings.len(), "finding"));
    for finding in findings.iter().take(MAX_FINDINGS) {
        text += &wrapped(
            if finding.severity == Severity::Fail { "FAIL  " } else { "WARN  " },
            &finding.to_string(),
            INDENT,
        );
        // A command stays on one line, so that it can be copied.
        text += &format!("{:INDENT$}{}\n", "", follow_up::complete(&format!("next: {}", cell(&finding.next))));
    }
    if findings.len() > MAX_FINDINGS {
        text += &format!("{:INDENT$}and {} more, which -o json lists\n", "", findings.len() - MAX_FINDINGS);
    }
    text + "\n"
}

fn checks(report: &Report) -> String {
    let (passing, others): (Vec<&Check>, Vec<&Check>) =
        report.checks.iter().partition(|check| check.level == Level::Ok);
    let mut text: String =
        others.into_iter().map(|check| line(check, report.of_check(check).next().is_some())).collect();
    let ignored = Some(count_ignored(&report.groups)).filter(|count| *count > 0);
    let ignored = ignored.map(|count| format!(", {} ignored", plural(count, "group"))).unwrap_or_default();
    text += &format!("ok    {} passed{ignored}; -o wide lists every check\n", plural(passing.len(), "check"));
    text
}

/// Returns the line of a check that does not pass. Its details are left out if a finding has them.
fn line(check: &Check, has_findings: bool) -> String {
    let level = match check.level {
        Level::Fail => "FAIL  ",
        Level::Warn => "WARN  ",
        Level::Ok | Level::Unknown => "?     ",
    };
    let show = |value| format_value(value, check.unit, Style::Human);
    let value = check.value.map(|value| format!("{} (limit {})", show(value), show(check.limit)));
    let detail = Some(check.detail.clone()).filter(|detail| !detail.is_empty() && (!has_findings || value.is_none()));
    let about = Vec::from_iter(value.into_iter().chain(detail)).join(", ");
    wrapped(level, &format!("{}: {}", check.check, if about.is_empty() { "unknown" } else { &about }), INDENT)
}
