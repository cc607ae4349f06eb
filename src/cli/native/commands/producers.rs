//! `logbus producers`.

use clap::Subcommand;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::At;
use logbus_client::shortfall::Part;
use logbus_ops::topic_patterns::is_pattern;
use logbus_ops::transactions::{self, Producer};

/// Subcommands of `logbus producers`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List the active producers of a topic's partitions
    List(Args),
}

/// List the active producers of a topic's partitions
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Topic, by name or by a pattern with * and ?
    topic: String,
    /// Only show these partitions
    #[arg(short, long = "partition", value_name = "ID", value_delimiter = ',')]
    partitions: Vec<i32>,
    /// Query the replicas on this broker instead of the leaders
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

/// A producer's state in one partition.
#[derive(Debug, serde::Serialize)]
struct Row {
    topic: String,
    partition: i32,
    #[serde(flatten)]
    producer: Producer,
}

impl Verb {
    /// Runs the subcommand.
    pub fn run(self) -> Result<Exit, CliError> {
        let Verb::List(args) = self;
        args.run()
    }
}

impl Args {
    fn run(self) -> Result<Exit, CliError> {
        Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(reporter))
    }

    fn report(self, reporter: &mut Reporter) -> Result<(), CliError> {
        let has_pattern = is_pattern(&self.topic);
        let topics = crate::patterns::topics(&self.connect, vec![self.topic])?;
        let wanted = self.partitions;
        let broker = self.broker;
        let found = self.connect.run(|cluster| async move {
            let all = transactions::partitions_to_search(&cluster, &topics, broker).await?;
            let requested: Vec<At> = match wanted[..] {
                [] => all,
                _ => topics.iter().flat_map(|topic| wanted.iter().map(|index| (topic.clone(), *index))).collect(),
            };
            transactions::describe_producers(&cluster, &requested, broker).await
        })?;

        reporter.set_has_result(found.is_empty() || found.iter().any(|(_, producers)| producers.is_ok()));
        let mut rows = Vec::new();
        for ((topic, partition), producers) in found {
            match producers {
                Ok(all) => {
                    rows.extend(all.into_iter().map(|producer| Row { topic: topic.clone(), partition, producer }));
                }
                Err(refusal) => reporter.add_error(Part::Partitions, refusal.about(format!("{topic}-{partition}"))),
            }
        }

        let names = || rows.iter().map(|row| row.producer.producer_id.to_string()).collect();
        reporter.show("producers", &rows, names, |_, style| table(&rows, has_pattern, style))
    }
}

fn table(rows: &[Row], shows_topic: bool, style: Style) -> Table {
    let mut columns = Vec::from_iter(shows_topic.then_some("TOPIC"));
    columns.extend([">P", ">PRODUCER", ">EPOCH", ">COORD EPOCH", ">LAST SEQ", "LAST RECORD", ">OPEN SINCE OFFSET"]);
    let mut table = Table::new(&columns);

    let known = |n: i32| display::or_empty((n >= 0).then_some(n), |n| n.to_string());
    for Row { topic, partition, producer: p } in rows {
        let mut row = Vec::from_iter(shows_topic.then(|| topic.clone()));
        row.extend([
            partition.to_string(),
            p.producer_id.to_string(),
            p.producer_epoch.to_string(),
            known(p.coordinator_epoch),
            known(p.last_sequence),
            display::or_empty((p.last_timestamp_ms >= 0).then_some(p.last_timestamp_ms), |ms| style.time(ms)),
            display::or_empty(p.transaction_start, |n| style.grouped(n)),
        ]);
        table.row(row);
    }
    table
}
