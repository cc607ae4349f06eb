//! Shared by all commands that reassign replicas: shows a plan, and executes it with a throttle, an undo file and a
//! progress bar.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;

use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, print_out};
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal;
use logbus_client::{At, read_text};
use logbus_model::{SuggestedCommand, plural};
use logbus_ops::configs::impact::min_isr_above;
use logbus_ops::reassign::apply::{self, ProgressUpdate, StartOptions};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::throttle::Limits;
use logbus_ops::reassign::{Plan, file, name};

/// Plan size from which a missing throttle causes a warning. Smaller copies finish before a throttle would matter.
const UNTHROTTLED_WARNING_BYTES: u64 = 50_000_000;

/// Flags that control how a reassignment is executed.
#[derive(Clone, Debug, clap::Args)]
pub struct ExecuteArgs {
    /// Limit replication to this many bytes per second, such as 50MB; lowered while other replicas lag
    #[arg(long, value_name = "RATE", value_parser = parse_rate, help_heading = "Reassignment")]
    throttle: Option<u64>,
    /// Path of the undo file, a plan that `reassign apply` and kafka-reassign-partitions accept
    #[arg(long, value_name = "FILE", help_heading = "Reassignment")]
    undo: Option<PathBuf>,
    /// Start the reassignment and exit. The throttle stays until `logbus partitions reassign status` sees it finish
    #[arg(long, help_heading = "Reassignment")]
    no_wait: bool,
    /// Wait for the reassignment to finish (the default)
    #[arg(long, conflicts_with = "no_wait", help_heading = "Reassignment")]
    wait: bool,
}

/// Parses a rate such as `50MB` or `50MB/s`. Brokers require at least 1 byte per second.
pub fn parse_rate(text: &str) -> Result<u64, String> {
    match display::parse_size(text.trim().trim_end_matches("/s"))? {
        0 => Err("the rate must be above 0, or replication would stop".to_owned()),
        rate => Ok(rate),
    }
}

#[derive(Serialize)]
struct PlanOutput<'a> {
    moves: &'a [logbus_ops::reassign::Move],
    replicas: usize,
    bytes: u64,
}

/// Prints a plan.
pub fn show(plan: &Plan, output: &Output) -> Result<(), CliError> {
    let shown = PlanOutput { moves: &plan.moves, replicas: plan.replicas(), bytes: plan.bytes() };
    let names = || plan.moves.iter().map(|m| name(&m.at())).collect();
    if plan.moves.is_empty() && output.is_table() {
        return print_out("No reassignment is needed.\n");
    }
    output.show("reassignment-plan", &shown, names, |_, style| table(plan, style))?;
    if output.is_table() { print_out(&format!("{}\n", summary(plan))) } else { Ok(()) }
}

/// Builds the table of a plan, with one row per partition.
pub fn table(plan: &Plan, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", "FROM", "TO", ">COPIES", ">SIZE"]);
    for m in &plan.moves {
        table.row([
            m.topic.clone(),
            m.partition.to_string(),
            display::ids(&m.from),
            display::ids(&m.to),
            m.adding().count().to_string(),
            style.size(i64::try_from(m.bytes).unwrap_or(i64::MAX)),
        ]);
    }
    table
}

/// Summarizes a plan in one line.
pub fn summary(plan: &Plan) -> String {
    let bytes = display::size(i64::try_from(plan.bytes()).unwrap_or(i64::MAX));
    format!("{}, {} to copy, {bytes}", plural(plan.moves.len(), "partition"), plural(plan.replicas(), "replica"))
}

/// Reads the throttles that an undo file recorded before its reassignment. Returns `None` for any other plan.
pub fn read_prior_throttles(path: &Path) -> Result<Option<PriorThrottles>, CliError> {
    read(path)?;
    let text = read_text(path).map_err(|e| CliError::file("read", path, &e))?;
    Ok(file::prior_throttles(&text))
}

/// Reads a plan from a file.
pub fn read(path: &Path) -> Result<BTreeMap<At, Vec<i32>>, CliError> {
    let text = read_text(path).map_err(|e| CliError::file("read", path, &e))?;
    let entries = file::parse(&text).and_then(|entries| file::check(&entries).map(|()| entries)).map_err(|e| {
        CliError::failed(format!("{} is not a valid reassignment plan: {e}", path.display()))
            .with_hint("`logbus partitions reassign plan --out FILE` generates one")
    })?;
    if let Some(((at, id), dir)) = file::log_dirs(&entries).into_iter().next() {
        let message = format!("{}: the plan moves {} on broker {id} to log directory {dir}", path.display(), name(&at));
        return Err(CliError::failed(message)
            .with_hint("use `logbus partitions move-dir` to move replicas between log directories"));
    }
    Ok(file::replicas(&entries))
}

/// Warns if the plan leaves a topic with fewer replicas than its `min.insync.replicas`.
pub fn warn_min_isr(connect: &Connect, plan: &Plan) -> Result<(), CliError> {
    let mut factors: BTreeMap<String, usize> = BTreeMap::new();
    for shrinking in plan.moves.iter().filter(|m| m.to.len() < m.from.len()) {
        let factor = factors.entry(shrinking.topic.clone()).or_insert(usize::MAX);
        *factor = shrinking.to.len().min(*factor);
    }
    if !factors.is_empty() {
        let excesses = connect.run(|cluster| async move { min_isr_above(&cluster, &factors).await })?;
        crate::configs::impact::warn_min_isr(&excesses);
    }
    Ok(())
}

impl ExecuteArgs {
    /// Returns whether [`ExecuteArgs::execute`] waits for the reassignment to finish.
    pub fn waits(&self) -> bool {
        !self.no_wait
    }

    /// Executes a plan. The undo file is written to `undo` unless `--undo` was given.
    pub fn execute(&self, connect: &Connect, output: &Output, plan: &Plan, undo: &Path) -> Result<Exit, CliError> {
        let mut actions = Actions::new(output, "move", "partition", false)?;
        if plan.moves.is_empty() {
            actions.print("No reassignment is needed.")?;
            return actions.finish("");
        }
        let undo = self.undo.as_deref().unwrap_or(undo);
        let options = StartOptions { throttle: self.throttle, undo };
        if self.throttle.is_none() && plan.bytes() >= UNTHROTTLED_WARNING_BYTES {
            note!("warning: copying without a throttle can slow down clients; see --throttle");
        }
        let bar = Bar::new(plan.bytes());
        let undo_hint = format!("to undo: {}", SuggestedCommand::new("partitions reassign apply").arg(undo.display()));
        let interrupted = connect.run(|cluster| async move {
            let throttle = apply::start(&cluster, plan, options).await?;
            if self.no_wait {
                return Ok::<_, CliError>(false);
            }
            tokio::select! {
                done = apply::finish(&cluster, plan, throttle.as_ref(), |seen| bar.update(seen)) => {
                    bar.finish();
                    print_down_brokers(&done?);
                    Ok(false)
                }
                _ = tokio::signal::ctrl_c() => {
                    bar.finish();
                    Ok(true)
                }
            }
        });
        let interrupted = match interrupted {
            Ok(interrupted) => interrupted,
            // The user needs the undo command most after a failure, so print it if the file was written.
            Err(error) if undo.exists() => {
                note!("{undo_hint}");
                return Err(error);
            }
            Err(error) => return Err(error),
        };
        let in_progress = self.no_wait || interrupted;
        if in_progress {
            actions.mark_in_progress();
        }
        let verb = if in_progress { "moving" } else { "moved" };
        actions.all_succeeded("partition", plan.moves.iter().map(|m| name(&m.at())));
        actions.print(&format!("{verb}: {}", summary(plan)))?;
        actions.finish("")?;
        note!("{undo_hint}");
        if in_progress {
            let status = SuggestedCommand::new("partitions reassign status");
            match self.throttle {
                Some(_) => note!(
                    "next: {}   shows the progress, and removes the throttle once the reassignment has finished",
                    status.arg(undo.display())
                ),
                None => note!("next: {status}   shows the progress"),
            }
        }
        Ok(if interrupted { Exit::Partly } else { Exit::Done })
    }
}

/// Returns an undo file name that no earlier reassignment has used.
pub fn undo_file(operation: &str) -> PathBuf {
    logbus_ops::undo::file(operation)
}

/// Reports the brokers that were down and still have the throttle of a finished reassignment.
fn print_down_brokers(cleared: &Limits) {
    down_broker_lines(cleared).iter().for_each(|line| note!("{line}"));
}

fn down_broker_lines(cleared: &Limits) -> Vec<String> {
    let line = |id: &i32| {
        format!(
            "broker {id} is down and still has its throttle rate, which has no effect now. When it is back, run: \
             logbus brokers throttle --clear --broker {id}"
        )
    };
    cleared.down.iter().map(line).collect()
}

/// Prints which throttles were removed, if any.
pub fn print_cleared(cleared: &Limits) {
    cleared_lines(cleared).iter().for_each(|line| note!("{line}"));
}

/// Describes the removed throttles, and the brokers that still have one, one per line.
pub fn cleared_lines(cleared: &Limits) -> Vec<String> {
    let mut lines = down_broker_lines(cleared);
    if !cleared.moved_topics.is_empty() {
        let topics = cleared.moved_topics.iter().map(String::as_str).collect::<Vec<_>>().join(",");
        let brokers: Vec<i32> = cleared.brokers.keys().copied().collect();
        lines.push(format!("removed the throttle from topics {topics} and brokers {}", display::ids(&brokers)));
    }
    lines
}

/// A progress bar that is drawn only on a terminal.
struct Bar {
    bar: Option<ProgressBar>,
    total: u64,
}

impl Bar {
    fn new(total: u64) -> Bar {
        let bar = terminal::supports_progress_bar().then(|| {
            let style = ProgressStyle::with_template("{bar:40} {bytes}/{total_bytes}  {msg}");
            ProgressBar::new(total).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        Bar { bar, total }
    }

    fn update(&self, update: &ProgressUpdate) {
        let Some(bar) = &self.bar else { return };
        // Finished partitions drop out of the progress report, so subtract the remaining bytes from the total.
        let left = update.progress.total_bytes().saturating_sub(update.progress.done_bytes());
        bar.set_position(self.total.saturating_sub(left));
        let bytes = |n: f64| display::size(n as i64);
        let time = update
            .progress
            .time_left(update.rate)
            .map_or_else(String::new, |t| format!("  {} left", display::duration(t)));
        let limit = update
            .throttle
            .map_or_else(String::new, |rate| format!(", throttled to {}/s per broker", bytes(rate as f64)));
        let partitions = plural(update.progress.partitions.len(), "partition");
        bar.set_message(format!("{}/s{limit}{time}  {partitions}", bytes(update.rate)));
    }

    fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_rates_and_rejects_zero() {
        assert_eq!(
            [parse_rate("50MB"), parse_rate("50MB/s"), parse_rate("1MiB")],
            [Ok(50_000_000), Ok(50_000_000), Ok(1 << 20)]
        );
        assert!(parse_rate("0").is_err() && parse_rate("fast").is_err());
    }
}
