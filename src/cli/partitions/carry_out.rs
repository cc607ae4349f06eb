//! What every command that moves replicas shares: showing a plan, and carrying it out with a throttle, a way back and a
//! bar.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use indicatif::{ProgressBar, ProgressStyle};
use serde::Serialize;

use crate::actions::Actions;
use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Output, say};
use crate::style::Style;
use crate::table::Table;
use logbus_cli_common::terminal;
use logbus_client::{At, read_text};
use logbus_model::SuggestedCommand;
use logbus_ops::configs::impact::min_isr_above;
use logbus_ops::reassign::apply::{self, Order, Seen};
use logbus_ops::reassign::prior_throttles::PriorThrottles;
use logbus_ops::reassign::throttle::Limits;
use logbus_ops::reassign::{Plan, file, name};

/// Copies smaller than this are over before a throttle would matter.
const UNTHROTTLED_WARNING_BYTES: u64 = 50_000_000;

/// How moves are carried out.
#[derive(Clone, Debug, clap::Args)]
pub struct Carrying {
    /// Bytes a second between brokers, 50MB for instance; slowed down while other replicas fall behind
    #[arg(long, value_name = "RATE", value_parser = rate, help_heading = "Moving")]
    throttle: Option<u64>,
    /// Where to write the way back, as a plan that `apply` and Kafka's tool take
    #[arg(long, value_name = "FILE", help_heading = "Moving")]
    undo: Option<PathBuf>,
    /// Start the moves and come back at once. The throttle stays until `logbus partitions reassign status` finds them done
    #[arg(long, help_heading = "Moving")]
    no_wait: bool,
    /// Wait until everything is where it shall be; what happens without it too
    #[arg(long, conflicts_with = "no_wait", help_heading = "Moving")]
    wait: bool,
}

/// A rate as people write it: `50MB`, `50MB/s`; the brokers take nothing below 1 byte a second.
pub fn rate(text: &str) -> Result<u64, String> {
    match display::parse_size(text.trim().trim_end_matches("/s"))? {
        0 => Err("a rate of 0 would stop the replicas for good".to_owned()),
        rate => Ok(rate),
    }
}

#[derive(Serialize)]
struct Shown<'a> {
    moves: &'a [logbus_ops::reassign::Move],
    replicas: usize,
    bytes: u64,
}

/// Prints a plan.
pub fn show(plan: &Plan, output: &Output) -> Result<(), CliError> {
    let shown = Shown { moves: &plan.moves, replicas: plan.replicas(), bytes: plan.bytes() };
    let names = || plan.moves.iter().map(|m| name(&m.at())).collect();
    if plan.moves.is_empty() && output.is_table() {
        return say("Nothing has to move.\n");
    }
    output.show("reassignment-plan", &shown, names, |_, style| table(plan, style))?;
    if output.is_table() { say(&format!("{}\n", sum(plan))) } else { Ok(()) }
}

/// What moves where, a row a partition.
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

/// What a plan comes to.
pub fn sum(plan: &Plan) -> String {
    let bytes = display::size(i64::try_from(plan.bytes()).unwrap_or(i64::MAX));
    format!("{} partitions change, {} replicas to copy, {bytes}", plan.moves.len(), plan.replicas())
}

/// The limits that stood before a move, as its way back has them; `None` for any other plan.
pub fn standing(path: &Path) -> Result<Option<PriorThrottles>, CliError> {
    read(path)?;
    let text = read_text(path).map_err(|e| CliError::file("read", path, &e))?;
    Ok(file::standing(&text))
}

/// Reads a plan from a file.
pub fn read(path: &Path) -> Result<BTreeMap<At, Vec<i32>>, CliError> {
    let text = read_text(path).map_err(|e| CliError::file("read", path, &e))?;
    let entries = file::parse(&text).and_then(|entries| file::check(&entries).map(|()| entries)).map_err(|e| {
        CliError::failed(format!("{} is not a plan: {e}", path.display()))
            .with_hint("`logbus partitions reassign plan --out FILE` writes one")
    })?;
    if let Some(((at, id), dir)) = file::log_dirs(&entries).into_iter().next() {
        let message = format!("{}: {} on broker {id} shall go to {dir}", path.display(), name(&at));
        return Err(CliError::failed(message)
            .with_hint("moves between log directories are made by `logbus partitions move-dir`"));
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

impl Carrying {
    /// Whether [`Carrying::carry_out`] returns only after the reassignment has finished.
    pub fn waits(&self) -> bool {
        !self.no_wait
    }

    /// Carries a plan out. The way back is written to `undo` if the operator named no file.
    pub fn carry_out(&self, connect: &Connect, output: &Output, plan: &Plan, undo: &Path) -> Result<Exit, CliError> {
        let mut actions = Actions::new(output, "move", "partition", false)?;
        if plan.moves.is_empty() {
            actions.say("Nothing has to move.")?;
            return actions.finish("");
        }
        let undo = self.undo.as_deref().unwrap_or(undo);
        let order = Order { throttle: self.throttle, undo };
        if self.throttle.is_none() && plan.bytes() >= UNTHROTTLED_WARNING_BYTES {
            note!("warning: copying without a throttle can slow down clients; see --throttle");
        }
        let bar = Bar::over(plan.bytes());
        let back = format!("the way back: {}", SuggestedCommand::new("partitions reassign apply").arg(undo.display()));
        let interrupted = connect.run(|cluster| async move {
            let throttle = apply::start(&cluster, plan, order).await?;
            if self.no_wait {
                return Ok::<_, CliError>(false);
            }
            tokio::select! {
                done = apply::finish(&cluster, plan, throttle.as_ref(), |seen| bar.show(seen)) => {
                    bar.finish();
                    say_down(&done?);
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
            // Whoever reads the error must know that there is a way back, if there is one.
            Err(error) if undo.exists() => {
                note!("{back}");
                return Err(error);
            }
            Err(error) => return Err(error),
        };
        let is_under_way = self.no_wait || interrupted;
        if is_under_way {
            actions.only_begun();
        }
        let verb = if is_under_way { "moving" } else { "moved" };
        actions.did_all("partition", plan.moves.iter().map(|m| name(&m.at())));
        actions.say(&format!("{verb}: {}", sum(plan)))?;
        actions.finish("")?;
        note!("{back}");
        if is_under_way {
            let status = SuggestedCommand::new("partitions reassign status");
            match self.throttle {
                Some(_) => note!(
                    "next: {}   shows how far it is; the throttle stays until this is run after the end",
                    status.arg(undo.display())
                ),
                None => note!("next: {status}   shows how far it is"),
            }
        }
        Ok(if interrupted { Exit::Partly } else { Exit::Done })
    }
}

/// A name for the way back that no earlier move has taken.
pub fn undo_file(what: &str) -> PathBuf {
    logbus_ops::undo::file(what)
}

/// Says which brokers keep the rate of a move that is over.
fn say_down(cleared: &Limits) {
    down(cleared).iter().for_each(|line| note!("{line}"));
}

fn down(cleared: &Limits) -> Vec<String> {
    let line = |id: &i32| {
        format!(
            "broker {id} is down and keeps its rate, which slows nothing now. When it is back: logbus brokers throttle \
             --clear --broker {id}"
        )
    };
    cleared.down.iter().map(line).collect()
}

/// Says which throttle was taken off, if one was.
pub fn say_cleared(cleared: &Limits) {
    words_of(cleared).iter().for_each(|line| note!("{line}"));
}

/// Which throttle was taken off, if one was, a line each.
pub fn words_of(cleared: &Limits) -> Vec<String> {
    let mut lines = down(cleared);
    if !cleared.moved_topics.is_empty() {
        let topics = cleared.moved_topics.iter().map(String::as_str).collect::<Vec<_>>().join(",");
        let brokers: Vec<i32> = cleared.brokers.keys().copied().collect();
        lines.push(format!("took the throttle off topics {topics} and brokers {}", display::ids(&brokers)));
    }
    lines
}

/// A bar on a terminal, nothing elsewhere.
struct Bar {
    bar: Option<ProgressBar>,
    total: u64,
}

impl Bar {
    fn over(total: u64) -> Bar {
        let bar = terminal::takes_bars().then(|| {
            let style = ProgressStyle::with_template("{bar:40} {bytes}/{total_bytes}  {msg}");
            ProgressBar::new(total).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
        });
        Bar { bar, total }
    }

    fn show(&self, seen: &Seen) {
        let Some(bar) = &self.bar else { return };
        // Partitions that have arrived are no longer counted: what is left is taken from the whole.
        let left = seen.progress.total_bytes().saturating_sub(seen.progress.done_bytes());
        bar.set_position(self.total.saturating_sub(left));
        let bytes = |n: f64| display::size(n as i64);
        let time =
            seen.progress.time_left(seen.rate).map_or_else(String::new, |t| format!("  {} left", display::duration(t)));
        let limit =
            seen.throttle.map_or_else(String::new, |rate| format!(", at most {}/s a broker", bytes(rate as f64)));
        let partitions = seen.progress.partitions.len();
        bar.set_message(format!("{}/s{limit}{time}  {partitions} partitions", bytes(seen.rate)));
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
    fn rates_are_sizes_a_second_and_never_nothing() {
        assert_eq!([rate("50MB"), rate("50MB/s"), rate("1MiB")], [Ok(50_000_000), Ok(50_000_000), Ok(1 << 20)]);
        assert!(rate("0").is_err() && rate("fast").is_err());
    }
}
