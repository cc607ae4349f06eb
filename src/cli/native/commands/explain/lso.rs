//! `logbus explain lso`.

use serde::Serialize;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::At;
use logbus_model::{SuggestedCommand, TimestampMs};
use logbus_ops::transactions::{self, Described, HeldBack};

/// Show the open transactions that block read_committed consumers
///
/// Consumers with isolation.level=read_committed read only up to the last stable offset (LSO), which is the first
/// offset of the partition's oldest open transaction.
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topics, patterns with * and ?, or partitions as TOPIC:PARTITION [default: all topics]
    #[arg(value_name = "TOPIC[:P]")]
    targets: Vec<String>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

#[derive(Clone, Copy, Serialize)]
struct Row<'a> {
    #[serde(flatten)]
    held: &'a HeldBack,
    /// Whether no coordinator can tell if the transaction is running or hanging.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    owner_unknown: bool,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let mut targets: Vec<(String, Option<i32>)> = Vec::new();
        for (typed, partition) in self.targets.iter().map(|target| parse_target(target)) {
            let topics = crate::patterns::topics(&self.connect, vec![typed])?;
            targets.extend(topics.into_iter().map(|topic| (topic, partition)));
        }

        let (checked, found) = self.connect.run(|cluster| async move {
            let topics: Vec<String> = targets.iter().map(|(topic, _)| topic.clone()).collect();
            let mut partitions = transactions::partitions_to_search(&cluster, &topics, None).await?;
            let is_wanted =
                |at: &At| targets.iter().any(|(topic, one)| *topic == at.0 && one.is_none_or(|one| one == at.1));
            partitions.retain(|at| targets.is_empty() || is_wanted(at));
            Ok::<_, logbus_ops::OpsError>((
                partitions.len(),
                transactions::held_back_by_anyone(&cluster, &partitions).await?,
            ))
        })?;

        let now = TimestampMs::now().0;
        let held_back = reporter.take(found.clone());
        let is_unknown = |held: &HeldBack| found.lacks_partition(&held.topic, held.partition);
        let rows: Vec<Row<'_>> = held_back.iter().map(|held| Row { held, owner_unknown: is_unknown(held) }).collect();
        if held_back.is_empty() && self.output.is_table() {
            if found.is_complete() && checked > 0 {
                let partitions = if checked == 1 { "partition" } else { "partitions" };
                note!("no open transaction blocks read_committed consumers ({checked} {partitions} checked)");
            }
        } else {
            let names = || held_back.iter().map(|h| format!("{}:{}", h.topic, h.partition)).collect();
            reporter.show("held-back", &rows, names, |_, style| table(&rows, now, style))?;
        }
        if self.output.is_table() {
            advice(&rows, now).iter().for_each(|line| note!("{line}"));
        }
        if checked == 0 {
            let error = CliError::failed(format!("partition {} does not exist", self.targets.join(", ")));
            return Err(error.with_hint("`logbus topics describe TOPIC` lists the partitions"));
        }
        reporter.set_has_result(found.shortfalls().len() < checked || !rows.is_empty());
        Ok(())
    }
}

fn parse_target(target: &str) -> (String, Option<i32>) {
    let both = target.rsplit_once(':').and_then(|(topic, partition)| Some((topic, partition.parse().ok()?)));
    both.map_or_else(|| (target.to_owned(), None), |(topic, partition)| (topic.to_owned(), Some(partition)))
}

fn table(rows: &[Row<'_>], now: i64, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">LSO", ">BEHIND", "TRANSACTION", "STATE", ">OPEN FOR", "ENDS"]);
    for &Row { held, owner_unknown } in rows {
        let transaction = held.transaction.as_ref();
        let producer = held.producer.as_ref();
        let producer_label = || producer.map(|p| format!("producer {}", p.producer_id));
        table.row([
            held.topic.clone(),
            held.partition.to_string(),
            style.grouped(held.stable_offset),
            style.grouped(held.end_offset - held.stable_offset),
            display::or_empty(transaction.map(|t| t.transactional_id.clone()).or_else(producer_label), |id| id),
            match (transaction, producer) {
                _ if owner_unknown => "unknown".to_owned(),
                (Some(transaction), _) => transaction.state.clone(),
                (None, Some(_)) => "hangs".to_owned(),
                (None, None) => "ended".to_owned(),
            },
            display::or_empty(held.began_ms(), |began| style.since(began, now)),
            if owner_unknown { String::new() } else { ends(held, now, style) },
        ]);
    }
    table
}

/// Returns the ENDS cell: when the transaction ends without intervention.
fn ends(held: &HeldBack, now: i64, style: Style) -> String {
    match (&held.transaction, &held.producer) {
        (Some(t), _) if t.state != "Ongoing" => "pending on coordinator".to_owned(),
        (Some(t), _) => {
            let left = t.started_ms.map(|started| started + i64::from(t.timeout_ms) - now);
            display::or_empty(left, |left| match left {
                ..0 => "overdue".to_owned(),
                _ => format!("within {}", style.millis(left)),
            })
        }
        (None, Some(_)) => "never".to_owned(),
        (None, None) => "now".to_owned(),
    }
}

/// Returns the next steps. Suggests an abort only for a hanging transaction, because any other may still commit.
fn advice(rows: &[Row<'_>], now: i64) -> Vec<String> {
    // Aborting a transaction that is still running would lose its records.
    let held_back: Vec<&HeldBack> = rows.iter().filter(|row| !row.owner_unknown).map(|row| row.held).collect();
    let is_running = |t: &Described| {
        t.state == "Ongoing" && t.started_ms.is_none_or(|started| now - started <= i64::from(t.timeout_ms))
    };
    let mut lines = Vec::new();
    if held_back.iter().filter_map(|held| held.transaction.as_ref()).any(is_running) {
        lines.push("Ongoing transactions are normal: each ends when its producer commits or".to_owned());
        lines.push("its timeout expires. Aborting one manually discards its records.".to_owned());
    }
    for HeldBack { topic, partition, producer, transaction, .. } in held_back {
        let command = match (transaction, producer.as_ref().and_then(|producer| producer.transaction_start)) {
            (Some(t), _) if is_running(t) => continue,
            (Some(t), _) => SuggestedCommand::new("transactions describe").arg(&t.transactional_id),
            (None, Some(start)) => SuggestedCommand::new("transactions abort")
                .arg(format!("{topic}:{partition}"))
                .option("--start-offset", start),
            (None, None) => continue,
        };
        let line = format!("next: {}", crate::follow_up::with_options(command));
        if !lines.contains(&line) {
            lines.push(line);
        }
    }
    lines
}
