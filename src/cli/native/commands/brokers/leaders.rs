//! The leader elections of `logbus brokers rebalance --leaders` and `demote`.

use crate::actions::print_notes;
use crate::commands::partitions::execute::Ran;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::{Output, print_out};
use logbus_actions::partitions::{ElectLeaders, Partitions};
use logbus_actions::{Consent, Mode};
use logbus_model::{Warning, plural};
use logbus_ops::elections::ElectionType;
use logbus_planner::{Plan, Status};

/// Completes the preview of a plan with its elections. `purpose` follows "add --execute to".
pub(super) fn preview(
    Ran { exit, plan, elections, .. }: &Ran,
    purpose: &str,
    output: &Output,
) -> Result<Exit, CliError> {
    print(&format!("{} would get a new leader", plural(elections.len(), "partition")), output)?;
    if output.is_table() && !(elections.is_empty() && plan.moves.is_empty()) {
        print_out(&format!("Nothing was changed: add --execute to {purpose}.\n"))?;
    }
    Ok(*exit)
}

/// Elects the leaders after a plan has run. Its execution has tried that, but a plan without moves has none.
pub(super) fn elect(
    connect: &ConnectionArgs,
    Ran { exit, elections, .. }: &Ran,
    output: &Output,
) -> Result<Exit, CliError> {
    let (report, _) = connect
        .act(ElectLeaders(ElectionType::Preferred, Partitions::of(elections.clone())), Mode::Run(Consent::Absent))?;
    let refused = report.items.iter().filter(|item| item.error.is_some()).count();
    print(&format!("{} got a new leader", plural(elections.len() - refused, "partition")), output)?;
    Ok(exit.or(if print_notes(&report) == Exit::Done { Exit::Done } else { Exit::Partly }))
}

fn print(summary: &str, output: &Output) -> Result<(), CliError> {
    if output.is_table() && !output.is_arranged() {
        return print_out(&format!("{summary}\n"));
    }
    note!("{summary}");
    Ok(())
}

/// Warns if a broker has too few replicas to lead its share.
pub(super) fn warn_of_imbalance(plan: &Plan, excluded: &std::collections::BTreeSet<i32>) {
    let eligible =
        plan.brokers.iter().filter(|broker| broker.status == Status::Up && !excluded.contains(&broker.broker_id));
    let counts = Vec::from_iter(eligible.map(|broker| (broker.after.leaders, broker.after.replicas, broker.broker_id)));
    let partitions: usize = counts.iter().map(|(leaders, ..)| leaders).sum();
    if let (Some((min, replicas, id)), Some((max, ..))) = (counts.iter().min(), counts.iter().max())
        && max - min > 1
        && *replicas < partitions / counts.len()
    {
        note::warning(&Warning::observation(format!(
            "leaders are still unbalanced: broker {id} has too few in-sync replicas to lead more partitions"
        )));
        note!("hint: `logbus brokers rebalance --leaders --replicas` also moves replicas");
    }
}
