//! `logbus transactions find-hanging`.

use std::time::Duration;

use crate::connect::Connect;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::{Listing, print_out};
use crate::style::Style;
use crate::table::Table;
use logbus_model::{SuggestedCommand, TimestampMs, plural};
use logbus_ops::transactions::{self, Hanging, Search};

/// Find hanging transactions, which no coordinator will complete
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Only search this topic; may be repeated [default: all topics]
    #[arg(long = "topic", value_name = "TOPIC")]
    topics: Vec<String>,
    /// Only search the replicas on this broker
    #[arg(long, value_name = "ID")]
    broker: Option<i32>,
    /// Only report transactions open longer than this; use the producers' largest transaction.timeout.ms
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = display::parse_duration)]
    older_than: Duration,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(self) -> Result<Exit, CliError> {
        let (topics, broker) = (self.topics, self.broker);
        let max_age_ms = i64::try_from(self.older_than.as_millis()).unwrap_or(i64::MAX);
        let now = TimestampMs::now().0;
        let (searched, found) = self.connect.run(|cluster| async move {
            let partitions = transactions::partitions_to_search(&cluster, &topics, broker).await?;
            let found = transactions::find_hanging(&cluster, &partitions, broker, max_age_ms, now).await?;
            Ok::<_, logbus_ops::OpsError>((partitions.len(), found))
        })?;
        let Search { found, untold: unreported } = found;
        let failed = unreported.first().map(|((topic, partition), refusal)| {
            let (searched, failed) = (plural(searched - unreported.len(), "partition"), unreported.len());
            let context = format!("searched {searched}, but could not search {failed}, including {topic}-{partition}");
            CliError::from(refusal.clone().about(context)).with_exit(Exit::Partly)
        });
        if self.output.is_table() && found.is_empty() {
            if let Some(failed) = failed {
                return Err(failed);
            }
            print_out(&format!("No hanging transactions found in {}.\n", plural(searched, "partition")))?;
            return Ok(Exit::Done);
        }
        let names = || found.iter().map(|h| format!("{}:{}", h.topic, h.partition)).collect();
        self.output.show("hanging_transactions", &found, names, |_, style| table(&found, now, style))?;
        if let Some(h) = found.first().filter(|_| self.output.is_table()) {
            let start = h.producer.transaction_start.unwrap_or_default();
            let abort = SuggestedCommand::new("transactions abort").arg(format!("{}:{}", h.topic, h.partition));
            print_out(&format!("next: {}\n", abort.option("--start-offset", start)))?;
        }
        failed.map_or(Ok(Exit::Done), Err)
    }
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
