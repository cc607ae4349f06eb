//! The report of `logbus health` for people: each cause once with its effects, and the checks in a few lines.

use super::table;
use crate::follow_up;
use crate::style::Style;
use crate::wrap::wrapped;
use logbus_cli_common::terminal::cell;
use logbus_findings::group::{left_out, undecided};
use logbus_findings::{Check, CheckId, Finding, Next, Piece, Scope, Severity, UnknownKind};
use logbus_model::plural;
use logbus_ops::health::Level;
use logbus_watch::diagnosis::{Report, Request};

const MAX_FINDINGS: usize = 10;
/// Guesses have their own limit, so that they never take the place of a problem.
const MAX_GUESSES: usize = 3;
/// An effect that is longer than this is not only a count, and gets its own line.
const MAX_COUNT_CHARS: usize = 45;
/// The width of a level and the space after it.
const INDENT: usize = 6;

/// Returns the page. With `wide`, it has a line for every check.
pub(super) fn render(report: &Report, request: &Request, scope: Option<&Scope>, wide: bool) -> String {
    let mut text = findings(&report.evaluation.findings);
    if let Some(scope) = scope {
        text += &healthy_groups(report, scope);
    }

    text + &if wide {
        table(&report.evaluation.checks, Style::Human).render_with(false)
    } else {
        checks(report, request)
    }
}

/// Shows the verdict on each named group that has no problem, because that is the answer to the user's question.
fn healthy_groups(report: &Report, scope: &Scope) -> String {
    let healthy =
        report.groups.iter().filter(|group| scope.groups.contains(&group.group) && group.level() == Level::Ok);
    let line = |group: &logbus_findings::GroupVerdict| {
        let unread = plural(logbus_model::format::grouped(group.lag), "unread record");
        wrapped("ok    ", &format!("group {}: {}, {unread}", group.group, group.text), INDENT)
    };
    healthy.take(MAX_FINDINGS).map(line).collect()
}

fn findings(findings: &[Finding]) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let (guesses, problems): (Vec<&Finding>, Vec<&Finding>) = findings.iter().partition(|finding| finding.is_guess());

    let mut text = format!("{}:\n", plural(findings.len(), "finding"));
    text.extend(problems.iter().take(MAX_FINDINGS).map(|problem| entry(problem, &problem.effects)));
    if problems.len() > MAX_FINDINGS {
        text += &format!("{:INDENT$}and {} more, which -o json lists\n", "", problems.len() - MAX_FINDINGS);
    }

    for (index, guess) in guesses.iter().take(MAX_GUESSES).enumerate() {
        // They all have the same hint.
        text += &entry(guess, if index == 0 { &guess.effects } else { &[] });
    }
    if guesses.len() > MAX_GUESSES {
        let more = plural(guesses.len() - MAX_GUESSES, "more group");
        let advice = "`logbus lag` lists them, and a pattern such as 'test-*' declares many at once";
        text += &wrapped("WARN  ", &format!("and {more} like these; {advice}"), INDENT);
    }
    text + "\n"
}

fn entry(finding: &Finding, effects: &[String]) -> String {
    let mut text =
        wrapped(if finding.severity == Severity::Fail { "FAIL  " } else { "WARN  " }, &finding.cause, INDENT);

    // Counts can share a line, but clauses would run into each other.
    let is_clause = |effect: &String| effect.len() > MAX_COUNT_CHARS;
    for line in effects.chunk_by(|a, b| !is_clause(a) && !is_clause(b)) {
        text += &wrapped(&" ".repeat(INDENT), &line.join(", "), INDENT);
    }

    text + &next_step(&finding.next)
}

/// Returns the lines of a next step. Each command has its own, so that it can be copied.
fn next_step(next: &Next) -> String {
    let mut text = String::new();
    let mut label = "next: ";

    for piece in next.pieces() {
        match (piece, piece.command().map(follow_up::with_options)) {
            (_, Some(command)) if next.is_command() => text += &format!("{:INDENT$}{label}{command}\n", ""),
            (_, Some(command)) => text += &format!("{:INDENT$}{label}`{command}`\n", ""),
            (Piece::Text(advice), None) => {
                let advice = advice.trim_start_matches([';', ',', ' ']).trim_end();
                text += &wrapped(&" ".repeat(INDENT), &format!("{label}{}", cell(advice)), INDENT);
            }
            (_, None) => {}
        }
        label = "";
    }
    text
}

fn checks(report: &Report, request: &Request) -> String {
    let all = &report.evaluation.checks;
    let mut text = unanswered(report) + &skipped(all, request);

    let passing = Vec::from_iter(all.iter().filter(|check| check.level == Level::Ok));
    if let Some(probe) = passing.iter().find(|check| check.id == CheckId::Probe) {
        text += &wrapped("ok    ", &format!("wrote and read a record: {}", probe.detail), INDENT);
    }
    if !passing.is_empty() {
        let left_out = left_out(&report.groups).map(|groups| format!(", {groups}")).unwrap_or_default();
        let summary = format!("{} passed{left_out}; -o wide lists every check", plural(passing.len(), "check"));
        text += &wrapped("ok    ", &summary, INDENT);
    }
    text
}

/// Returns a line for each reason why checks have no result. Those that fail or warn are among the findings.
fn unanswered(report: &Report) -> String {
    let checks = &report.evaluation.checks;
    let open = Vec::from_iter(checks.iter().filter(|check| check.level == Level::Unknown && !check.is_skipped()));
    if !open.is_empty() && !report.evidence.is_complete() {
        return format!("?     {} without a result while nodes do not respond\n", plural(open.len(), "check"));
    }

    let mut by_reason: Vec<Vec<&Check>> = Vec::new();
    for check in open {
        match by_reason.iter_mut().find(|alike| alike[0].detail == check.detail) {
            Some(alike) => alike.push(check),
            None => by_reason.push(vec![check]),
        }
    }

    let mut text = String::new();
    for alike in by_reason {
        let name = match alike[..] {
            [check] => check.title().to_owned(),
            _ if alike[0].lacks == Some(UnknownKind::Hidden) => CheckId::Hidden.title().to_owned(),
            _ => format!("{} without a result", plural(alike.len(), "check")),
        };
        text += &wrapped("?     ", &format!("{name}: {}", alike[0].detail), INDENT);
    }

    let has_findings = report.evaluation.check(CheckId::Groups).is_some_and(|check| check.level <= Level::Warn);
    if let Some(groups) = undecided(&report.groups).filter(|_| has_findings) {
        text += &wrapped("?     ", &format!("groups without a verdict: {groups}"), INDENT);
    }
    text
}

/// Returns the line that names the checks that do not apply.
fn skipped(checks: &[Check], request: &Request) -> String {
    let mut names = Vec::new();
    if request.is_cluster_only {
        names.push("consumer groups and connectors (--cluster-only)");
    }

    for check in checks.iter().filter(|check| check.is_skipped()) {
        match check.id {
            CheckId::Groups | CheckId::Lag if request.is_cluster_only => {}
            // Few runs request it.
            CheckId::Network if request.thresholds.network.is_none() => {}
            _ => names.push(check.title()),
        }
    }

    if names.is_empty() {
        String::new()
    } else {
        wrapped("-     ", &format!("not checked: {}", names.join(", ")), INDENT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::SuggestedCommand;

    #[test]
    fn a_command_in_a_sentence_has_its_own_line_whatever_its_names_contain() {
        let next = Next::from("stop it if ").then(SuggestedCommand::new("lag").arg("a`'b")).then(" agrees; or wait");
        let expected = ["next: stop it if", r"`logbus lag 'a`'\''b'`", "agrees; or wait"];
        assert_eq!(Vec::from_iter(next_step(&next).lines().map(str::trim)), expected);
    }
}
