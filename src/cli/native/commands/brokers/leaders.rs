//! The leader elections of `logbus brokers rebalance --leaders`.

use std::collections::BTreeMap;

use crate::actions::print_notes;
use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::partitions::{ElectLeaders, Partitions};
use logbus_ops::elections::{ElectionOutcome, ElectionType};
use logbus_ops::reassign::leaders::{elections_after, leader_counts};
use logbus_ops::reassign::{Layout, Plan};
use logbus_watch::format::plural;

/// Prints the number of elections. Returns whether any election is needed.
pub(super) fn preview(layout: &Layout, plan: &Plan, output: &Output) -> Result<bool, CliError> {
    let wanted = elections_after(layout, plan);
    let summary = format!("{} would get a new leader", plural(wanted.len(), "partition", "partitions"));
    report(layout, plan, &leader_counts(layout, &wanted), &summary, output, plan.moves.is_empty())?;
    Ok(!wanted.is_empty())
}

/// Elects the preferred leaders after `plan` has run, and prints each broker's leader count.
pub(super) fn elect(connect: &ConnectionArgs, layout: &Layout, plan: &Plan, output: &Output) -> Result<Exit, CliError> {
    let mut wanted = elections_after(layout, plan);
    let action = ElectLeaders(ElectionType::Preferred, Partitions::of(wanted.keys().cloned()));
    let (result, elections) = connect.act(action, false)?;
    let elections = elections.into_iter().map(|row| row.election);
    for refused in elections.filter(|election| matches!(election.outcome, ElectionOutcome::Refused(_))) {
        wanted.remove(&(refused.topic, refused.partition));
    }
    let summary = format!("{} got a new leader", plural(wanted.len(), "partition", "partitions"));
    report(layout, plan, &leader_counts(layout, &wanted), &summary, output, true)?;
    Ok(if print_notes(&result) == Exit::Done { Exit::Done } else { Exit::Partly })
}

fn report(
    layout: &Layout,
    plan: &Plan,
    after: &BTreeMap<i32, usize>,
    summary: &str,
    output: &Output,
    has_table: bool,
) -> Result<(), CliError> {
    let target = plan.target();
    let mut table = Table::new(&[">BROKER", ">REPLICAS", ">LEADERS BEFORE", ">LEADERS AFTER"]);
    let mut counts = Vec::new();
    for (id, before) in leader_counts(layout, &BTreeMap::new()) {
        let hosted = layout.partitions.iter().filter(|(at, p)| target.get(*at).unwrap_or(&p.replicas).contains(&id));
        let (replicas, leaders) = (hosted.count(), after.get(&id).copied().unwrap_or(0));
        table.row([id.to_string(), replicas.to_string(), before.to_string(), leaders.to_string()]);
        counts.push((leaders, replicas, id));
    }
    if output.is_table() && !output.is_arranged() {
        let table = if has_table { format!("\n{}", table.render()) } else { String::new() };
        print_out(&format!("{table}{summary}\n"))?;
    } else {
        note!("{summary}");
    }
    if let (Some((min, replicas, id)), Some((max, ..))) = (counts.iter().min(), counts.iter().max())
        && max - min > 1
        && *replicas < layout.partitions.len() / counts.len()
    {
        note!(
            "warning: leaders are still unbalanced: broker {id} has too few in-sync replicas to lead more partitions"
        );
        note!("hint: `logbus brokers rebalance --leaders --replicas` also moves replicas");
    }
    Ok(())
}
