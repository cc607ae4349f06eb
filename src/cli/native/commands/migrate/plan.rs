//! `logbus migrate plan`.

use std::fmt::Write as _;

use serde::Serialize;

use super::{Args, check};
use crate::error::{CliError, Exit};
use crate::table::Table;
use logbus_model::plural;
use logbus_ops::migration::{self, CLIENTS_CHECK, Finding, POWER_CUT_CHECK, Plan, QuorumEffect, Software};

#[derive(Serialize)]
struct Report<'a> {
    #[serde(flatten)]
    plan: &'a Plan,
    blockers: Vec<&'a Finding>,
}

pub(super) fn run(args: &Args) -> Result<Exit, CliError> {
    let (status, findings) = args.check()?;
    let plan = migration::plan(&status, args.to());
    let report = Report { plan: &plan, blockers: check::blockers(&findings).collect() };
    let names = || plan.steps.iter().map(|step| step.node.to_string()).collect();
    args.nodes.output.show_pages("migration-plan", &report, names, |_| text(&report), |_, _| table(&plan))?;

    for finding in findings.iter().filter(|finding| [POWER_CUT_CHECK, CLIENTS_CHECK].contains(&finding.check)) {
        let hint = finding.hint.as_ref().map(|hint| format!("; {hint}")).unwrap_or_default();
        crate::note::warning(&logbus_model::Warning::observation(format!("{}{hint}", finding.detail)));
    }
    check::verdict(args, &findings)
}

fn describe_effect(effect: QuorumEffect, to: Software) -> String {
    match effect {
        QuorumEffect::Follows => format!("it follows {}'s leader, but cannot vote", to.other()),
        QuorumEffect::Handover => format!("{to} takes over; no controller is active until this node is up"),
        QuorumEffect::Joins => "it votes again".to_owned(),
    }
}

fn text(Report { plan: Plan { to, steps, .. }, blockers }: &Report<'_>) -> String {
    let from = to.other();
    let mut text = String::new();
    if !blockers.is_empty() {
        let _ = writeln!(text, "Fix this first:\n{}", check::text(blockers.iter().copied()));
    }
    if steps.is_empty() {
        return text + &format!("Every node runs {to}.\n");
    }
    let _ = writeln!(text, "{} from {from} to {to}, on the same directories:", plural(steps.len(), "step"));
    for (number, step) in (1..).zip(steps) {
        let node = step.node;
        let _ = writeln!(text, "\n{number}. Node {node} ({}): stop {from} with SIGTERM, and start {to}.", step.roles);
        if let Some(effect) = step.quorum {
            let _ = writeln!(text, "   quorum:    {}", describe_effect(effect, *to));
        }
        let _ = writeln!(text, "   check:     `logbus migrate status` shows {to} on node {node}, and exits with 0");
        let _ = writeln!(text, "   rollback:  stop {to} on node {node}, and start {from}");
    }
    text + "\n`logbus runbook migrate` carries out these steps.\n"
}

fn table(plan: &Plan) -> Table {
    let mut table = Table::new(&[">STEP", ">NODE", "ROLES", "QUORUM"]);
    for (number, step) in (1_usize..).zip(&plan.steps) {
        let effect = crate::display::or_empty(step.quorum, |effect| describe_effect(effect, plan.to));
        table.row([number.to_string(), step.node.to_string(), step.roles.to_owned(), effect]);
    }
    table
}
