//! Prints a plan: its moves, each broker before and after, and the goals that it does not reach.

use serde::Serialize;

use crate::display;
use crate::error::CliError;
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::partitions::reassign::{DEFAULT_THROTTLE, by_name, summary, table};
use logbus_model::format;
use logbus_ops::reassign::{Move, name};
use logbus_planner::{BrokerImpact, Load, Plan};

#[derive(Serialize)]
struct PlanOutput<'a> {
    moves: &'a [Move],
    replicas: usize,
    bytes: u64,
    /// The time that copying takes at the throttle, or at the default one.
    seconds: u64,
    brokers: &'a [BrokerImpact],
    notes: &'a [String],
}

/// Prints a plan.
pub fn show(impact: &Plan, throttle: Option<u64>, output: &Output) -> Result<(), CliError> {
    let (plan, rate) = (by_name(impact), throttle.unwrap_or(DEFAULT_THROTTLE));
    let (time, Plan { brokers, notes, .. }) = (impact.duration(rate), impact);
    let (moves, replicas, bytes) = (&plan.moves[..], plan.replicas(), plan.bytes());
    if moves.is_empty() && output.is_table() {
        print_out(if notes.is_empty() { "No reassignment is needed.\n" } else { "No reassignment would help.\n" })?;
    } else {
        let shown = PlanOutput { moves, replicas, bytes, seconds: time.as_secs(), brokers, notes };
        let names = || moves.iter().map(|m| name(&m.at())).collect();
        output.show("reassignment-plan", &shown, names, |_, style| table(&plan, style))?;
    }
    if !moves.is_empty() && output.is_table() {
        if !output.is_arranged() && !brokers.is_empty() {
            print_out(&format!("\n{}\n", broker_table(brokers).render()))?;
        }
        print_out(&format!("{}\n", summary(&plan)))?;
        if bytes > 0 && !brokers.is_empty() {
            let (time, rate) = (display::duration(time), format::byte_rate(rate as f64));
            print_out(&format!("Copying takes about {time} at {rate} per broker.\n"))?;
        }
    }
    notes.iter().for_each(|line| note!("note: {line}"));
    Ok(())
}

/// Each broker has one row for now and one for afterwards, which fits 80 columns.
fn broker_table(brokers: &[BrokerImpact]) -> Table {
    let mut table = Table::new(&[">BROKER", "WHEN", ">REPLICAS", ">LEADERS", ">SIZE", ">DISK", ">IN", ">OUT"]);
    let row = |id: i32, when: &str, load: &Load| {
        [
            id.to_string(),
            when.to_owned(),
            load.replicas.to_string(),
            load.leaders.to_string(),
            display::or_empty(load.bytes, format::size),
            display::or_empty(load.disk_percent, |percent| format!("{percent:.0}%")),
            display::or_empty(load.bytes_in_per_second, format::byte_rate),
            display::or_empty(load.bytes_out_per_second, format::byte_rate),
        ]
    };
    for BrokerImpact { broker_id, before, after, .. } in brokers {
        table.row(row(*broker_id, "before", before));
        table.row(row(*broker_id, "after", after));
    }
    table
}
