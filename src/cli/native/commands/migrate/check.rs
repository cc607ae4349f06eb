//! `logbus migrate check`.

use serde::Serialize;

use super::Args;
use crate::display;
use crate::error::{CliError, Exit};
use crate::table::Table;
use logbus_model::plural;
use logbus_ops::doctor::Health;
use logbus_ops::migration::Finding;

#[derive(Serialize)]
struct Report<'a> {
    ready: bool,
    findings: &'a [Finding],
}

pub(super) fn run(args: &Args) -> Result<Exit, CliError> {
    let (_, findings) = args.check()?;
    let report = Report { ready: blockers(&findings).next().is_none(), findings: &findings };
    let names = || blockers(&findings).map(|finding| finding.check.to_owned()).collect();
    args.nodes.output.show_pages("migration-check", &report, names, |_| text(&findings), |_, _| table(&findings))?;
    verdict(args, &findings)
}

pub(super) fn blockers(findings: &[Finding]) -> impl Iterator<Item = &Finding> {
    findings.iter().filter(|finding| finding.health == Health::Failed)
}

/// Fails if a finding blocks the migration.
pub(super) fn verdict(args: &Args, findings: &[Finding]) -> Result<Exit, CliError> {
    match blockers(findings).count() {
        0 => Ok(Exit::Done),
        count => {
            let message = format!("the cluster cannot move to {} yet: {} failed", args.to(), plural(count, "check"));
            let hint = "fix what is marked FAIL, and run `logbus migrate check` again";
            Err(CliError::failed(message).with_exit(Exit::ConditionFails).with_hint(hint))
        }
    }
}

const fn label(health: Health) -> &'static str {
    match health {
        Health::Ok => "ok",
        Health::Warning => "WARN",
        Health::Failed => "FAIL",
    }
}

pub(super) fn text<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let line = |finding: &Finding| {
        let nodes = match &finding.nodes[..] {
            [] => String::new(),
            [id] => format!("node {id}: "),
            ids => format!("nodes {}: ", display::ids(ids)),
        };
        let hint = finding.hint.as_ref().map(|hint| format!("      hint: {hint}\n")).unwrap_or_default();
        let hint = crate::follow_up::complete(&hint);
        format!("{:<4}  {:<14}  {nodes}{}\n{hint}", label(finding.health), finding.check, finding.detail)
    };
    findings.into_iter().map(line).collect()
}

fn table(findings: &[Finding]) -> Table {
    let mut table = Table::new(&["STATE", "CHECK", "NODES", "DETAIL"]);
    for Finding { health, check, nodes, detail, .. } in findings {
        table.row([label(*health).to_owned(), (*check).to_owned(), display::ids(nodes), detail.clone()]);
    }
    table
}
