//! The report of `logbus health` for people: each cause once with its effects, and the checks in a few lines.

use super::{format_value, table};
use crate::follow_up;
use crate::style::Style;
use crate::wrap::wrapped;
use logbus_cli_common::terminal::cell;
use logbus_findings::group::{left_out, undecided};
use logbus_findings::{Check, CheckId, Finding, Report, Severity};
use logbus_model::plural;
use logbus_ops::health::Level;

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
        text += &wrapped(if finding.severity == Severity::Fail { "FAIL  " } else { "WARN  " }, &finding.cause, INDENT);
        if !finding.effects.is_empty() {
            text += &wrapped(&" ".repeat(INDENT), &finding.effects.join(", "), INDENT);
        }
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
    // Without `--network`, that check was not requested.
    let is_requested = |check: &&Check| check.id != CheckId::Network || report.facts.network.is_some();
    let unexplained = others.into_iter().filter(|check| !report.is_explained(check)).filter(is_requested);
    let is_hidden_by_outage = |check: &&Check| check.level == Level::Unknown && !report.facts.evidence.is_complete();
    let (hidden, shown): (Vec<&Check>, Vec<&Check>) = unexplained.partition(is_hidden_by_outage);
    let mut text: String = shown.into_iter().map(line).collect();
    let is_behind_findings = report.check(CheckId::Groups).is_some_and(|check| report.is_explained(check));
    if let Some(groups) = undecided(&report.groups).filter(|_| is_behind_findings) {
        text += &wrapped("?     ", &format!("groups without a verdict: {groups}"), INDENT);
    }
    if !hidden.is_empty() {
        text += &format!("?     {} without a result while nodes do not respond\n", plural(hidden.len(), "check"));
    }
    let left_out = left_out(&report.groups).map(|groups| format!(", {groups}")).unwrap_or_default();
    text + &wrapped(
        "ok    ",
        &format!("{} passed{left_out}; -o wide lists every check", plural(passing.len(), "check")),
        INDENT,
    )
}

/// Returns the line of a check that does not pass.
fn line(check: &Check) -> String {
    let level = match check.level {
        Level::Fail => "FAIL  ",
        Level::Warn => "WARN  ",
        Level::Ok | Level::Unknown => "?     ",
    };
    let show = |value| format_value(value, check.unit, Style::Human);
    let value = check.value.map(|value| format!("{} (limit {})", show(value), show(check.limit)));
    let detail = Some(check.detail.clone()).filter(|detail| !detail.is_empty());
    let about = Vec::from_iter(value.into_iter().chain(detail)).join(", ");
    wrapped(level, &format!("{}: {}", check.title(), if about.is_empty() { "unknown" } else { &about }), INDENT)
}
