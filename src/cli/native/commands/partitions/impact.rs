//! Prints a plan: its moves, its summary, each broker before and after, and the goals that it does not reach.

use serde::Serialize;

use crate::display;
use crate::error::CliError;
use crate::output::{Output, print_out};
use crate::table::Table;
use logbus_actions::partitions::reassign::{DEFAULT_THROTTLE, by_name, summary, table};
use logbus_model::format;
use logbus_planner::{BrokerImpact, LeftOut, Load, Move, Plan, Status};

const SIZE_UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
const RATE_UNITS: [&str; 4] = ["B/S", "kB/S", "MB/S", "GB/S"];

#[derive(Serialize)]
struct PlanOutput<'a> {
    moves: Vec<MoveOutput<'a>>,
    replicas: usize,
    bytes: u64,
    /// The time that copying takes at the throttle, or at the default one.
    duration_ms: u64,
    brokers: &'a [BrokerImpact],
    notes: &'a [String],
    left_out: &'a [LeftOut],
}

#[derive(Serialize)]
struct MoveOutput<'a> {
    topic: &'a str,
    partition: i32,
    from: &'a [i32],
    to: &'a [i32],
    bytes: u64,
}

impl<'a> MoveOutput<'a> {
    fn of((m, bytes): &'a (Move, u64)) -> MoveOutput<'a> {
        MoveOutput { topic: &m.topic, partition: m.partition, from: &m.from, to: &m.to, bytes: *bytes }
    }
}

/// Prints a plan. The moves come first, so that the summary stays on the screen.
pub(crate) fn show(plan: &Plan, throttle: Option<u64>, output: &Output) -> Result<(), CliError> {
    let (rate, Plan { brokers, notes, left_out, .. }) = (throttle.unwrap_or(DEFAULT_THROTTLE), plan);
    let time = plan.duration(rate);
    let bytes = plan.bytes();
    let moves = by_name(plan).into_iter().map(MoveOutput::of).collect();
    let shown = PlanOutput {
        moves,
        replicas: plan.replicas(),
        bytes,
        duration_ms: time.as_millis() as u64,
        brokers,
        notes,
        left_out,
    };
    let names = || by_name(plan).into_iter().map(|(m, _)| m.name()).collect();
    let show_moves = || output.show("reassignment-plan", &shown, names, |_, style| table(plan, style));
    if !output.is_table() {
        show_moves()?;
    } else if plan.moves.is_empty() {
        print_out(match (left_out.is_empty(), notes.is_empty()) {
            (true, true) => "No reassignment is needed.\n",
            (true, false) => "No reassignment would help.\n",
            (false, _) => "No partition can be reassigned now.\n",
        })?;
    } else if output.is_arranged() {
        show_moves()?;
        print_out(&format!("{}\n", summary(plan)))?;
    } else {
        show_moves()?;
        print_out(&format!("\n{}\n", summary(plan)))?;
        if bytes > 0 && !brokers.is_empty() {
            let time = display::duration(time);
            let rate = format::byte_rate(rate as f64);
            print_out(&format!("Copying takes about {time} at {rate} per broker.\n"))?;
        }
        if !brokers.is_empty() {
            print_out(&format!("\n{}\n", broker_table(brokers).render()))?;
        }
    }
    notes.iter().for_each(|line| note!("note: {line}"));
    Ok(())
}

/// Returns the unit in which the largest value has at most three digits before the point, and its size.
fn unit(units: &[&'static str], step: f64, values: impl Iterator<Item = f64>) -> (&'static str, f64) {
    let largest = values.fold(0.0, f64::max);
    let power = (0..units.len()).find(|power| largest < 1000.0 * step.powi(*power as i32)).unwrap_or(units.len() - 1);
    (units[power], step.powi(power as i32))
}

/// Each broker has one row. A value that changes is shown as `before→after`.
fn broker_table(brokers: &[BrokerImpact]) -> Table {
    let loads = || brokers.iter().flat_map(|broker| [broker.before, broker.after]);
    let (size_unit, size) = unit(&SIZE_UNITS, 1024.0, loads().filter_map(|load| Some(load.bytes? as f64)));
    let rates = loads().flat_map(|load| [load.bytes_in_per_second, load.bytes_out_per_second]).flatten();
    let (rate_unit, rate) = unit(&RATE_UNITS, 1000.0, rates);
    let scaled = |value: Option<f64>, unit: f64| {
        display::or_empty(value.map(|value| value / unit), |value| {
            format!("{value:.*}", usize::from(value > 0.0 && value < 10.0))
        })
    };
    let [size_title, in_title, out_title] =
        [format!(">{size_unit}"), format!(">IN {rate_unit}"), format!(">OUT {rate_unit}")];
    let mut table =
        Table::new(&["BROKER", "RACK", ">REPLICAS", ">LEADERS", &size_title, ">DISK %", &in_title, &out_title]);
    for BrokerImpact { broker_id, rack, status, before, after, .. } in brokers {
        let change = |cell: &dyn Fn(&Load) -> String| match (cell(before), cell(after)) {
            (before, after) if before == after => before,
            (before, after) => format!("{before}→{after}"),
        };
        let state = match status {
            Status::Up => "",
            Status::Cordoned => " cordoned",
            Status::Unknown => " unknown",
            Status::Down => " down",
        };
        table.row([
            format!("{broker_id}{state}"),
            rack.clone().unwrap_or_default(),
            change(&|load| load.replicas.to_string()),
            change(&|load| load.leaders.to_string()),
            change(&|load| scaled(load.bytes.map(|bytes| bytes as f64), size)),
            change(&|load| display::or_empty(load.disk_percent, |percent| format!("{percent:.0}"))),
            change(&|load| scaled(load.bytes_in_per_second, rate)),
            change(&|load| scaled(load.bytes_out_per_second, rate)),
        ]);
    }
    table
}
