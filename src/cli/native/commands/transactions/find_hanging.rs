//! `logbus transactions find-hanging`.

use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::shortfall::Partial;
use logbus_model::{SuggestedCommand, TimestampMs, plural};
use logbus_ops::transactions::{self, Hanging, HeldBack};

/// Find hanging transactions, which no coordinator will complete
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only search this topic, or those that match a pattern with * and ?; may be repeated [default: all topics]
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only search the replicas on this broker
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Only report transactions open longer than this; use the producers' largest transaction.timeout.ms
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = display::parse_duration)]
    older_than: Duration,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let topics = crate::patterns::topics(&self.connect, self.topics)?;
        let broker = self.broker;
        let max_age_ms = i64::try_from(self.older_than.as_millis()).unwrap_or(i64::MAX);
        let now = TimestampMs::now().0;
        let lists_younger = self.output.is_table() && max_age_ms > 0;
        let (searched, found, held) = self.connect.run(|cluster| async move {
            let partitions = transactions::partitions_to_search(&cluster, &topics, broker).await?;
            let found = transactions::find_hanging(&cluster, &partitions, broker, max_age_ms, now).await?;
            let needs_younger = lists_younger && found.is_complete();
            let held = if needs_younger { Some(transactions::held_back(&cluster, &partitions).await) } else { None };
            Ok::<_, logbus_ops::OpsError>((partitions.len(), found, held))
        })?;
        let found = reporter.take(found);
        let younger = held.map_or_else(String::new, |held| describe_younger(held, &found, now));
        if self.output.is_table() && found.is_empty() {
            if !reporter.is_complete() {
                return Ok(());
            }
            let limit = if max_age_ms > 0 {
                format!(" older than {}", display::duration(self.older_than))
            } else {
                String::new()
            };
            print_out(&format!(
                "No hanging transactions{limit} found in {}.\n{younger}",
                plural(searched, "partition")
            ))?;
            return Ok(());
        }
        let names = || found.iter().map(|h| format!("{}:{}", h.topic, h.partition)).collect();
        reporter.show("hanging_transactions", &found, names, |_, style| table(&found, now, style))?;
        if let Some(h) = found.first().filter(|_| self.output.is_table()) {
            let start = h.producer.transaction_start.unwrap_or_default();
            let abort = SuggestedCommand::new("transactions abort").arg(format!("{}:{}", h.topic, h.partition));
            let abort = crate::follow_up::with_options(abort.option("--start-offset", start));
            print_out(&format!("next: {abort}\n{younger}"))?;
        }
        Ok(())
    }
}

/// Describes the hanging transactions that the age limit left out, which `lag` and `explain lso` already report.
fn describe_younger(report: logbus_ops::Result<Partial<Vec<HeldBack>>>, found: &[Hanging], now: i64) -> String {
    let report = match report {
        Ok(report) => report.best_effort(),
        Err(error) => return format!("Younger transactions could not be checked: {error}\n"),
    };
    let is_listed = |held: &HeldBack| found.iter().any(|h| h.topic == held.topic && h.partition == held.partition);
    let line = |held: &HeldBack| {
        let producer = held.producer.as_ref()?.producer_id;
        let age = Style::Human.millis((now - held.began_ms()?).max(0));
        Some(format!("  {}-{}: producer {producer}, last record {age} ago\n", held.topic, held.partition))
    };
    let lines: String = report.iter().filter(|h| h.is_hanging() && !is_listed(h)).filter_map(line).collect();
    if lines.is_empty() {
        return lines;
    }
    format!("Hanging, but younger than --older-than:\n{lines}next: logbus explain lso\n")
}

fn table(found: &[Hanging], now: i64, style: Style) -> Table {
    let mut table = Table::new(&["TOPIC", ">P", ">START", ">PRODUCER", ">EPOCH", "LAST RECORD", ">OPEN FOR"]);
    for Hanging { topic, partition, producer: p } in found {
        table.row([
            topic.clone(),
            partition.to_string(),
            display::or_empty(p.transaction_start, |n| style.grouped(n)),
            p.producer_id.to_string(),
            p.producer_epoch.to_string(),
            style.time(p.last_timestamp_ms),
            style.since(p.last_timestamp_ms, now),
        ]);
    }
    table
}
