//! `logbus topics skew`.

use std::time::Duration;

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::patterns;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_model::plural;
use logbus_ops::topics::skew::{Skew, skew};

/// Show hot partitions and hot keys
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus topics skew orders
  logbus topics skew orders --sample 100000 --keys 20
  logbus topics skew orders --max 2               exit code 5 if a partition exceeds twice the mean")]
pub(crate) struct Args {
    /// Topic to analyze, by name or by a pattern with * and ?
    topic: String,
    /// Time window for measuring rates
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = display::parse_duration)]
    window: Duration,
    /// Number of recent records to sample for keys; 0 disables sampling
    #[arg(long, value_name = "RECORDS", default_value_t = 10_000)]
    sample: u64,
    /// Number of keys to show
    #[arg(long, value_name = "N", default_value_t = 10)]
    keys: usize,
    /// Exit with code 5 if a partition has more than this multiple of the mean
    #[arg(long, value_name = "FACTOR")]
    max: Option<f64>,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Listing,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let topics = patterns::topics(&self.connect, vec![self.topic.clone()])?;
        patterns::for_each(&topics, &self.output, |topic| {
            Reporter::new(&self.output).read(self.connect.clone(), |reporter| self.report(topic, reporter))
        })
    }

    fn report(&self, topic: &str, reporter: &mut Reporter) -> Result<(), CliError> {
        let measured =
            self.connect.run(async |cluster| skew(&cluster, topic, self.window, self.sample, self.keys).await)?;
        let skew = reporter.take(measured);

        let names = || skew.partitions.iter().map(|p| format!("{}-{}", skew.topic, p.partition)).collect();
        reporter.show_pages("skew", &skew, names, |_| details(&skew), |_, style| partitions(&skew, style))?;

        if let Some(max) = self.max.filter(|max| skew.worst() > *max) {
            let error =
                CliError::failed(format!("a partition of {} has {:.1} times the mean", skew.topic, skew.worst()));
            let hint = format!("--max is {max}; use a different or salted key to spread records more evenly");
            return Err(error.with_exit(Exit::ConditionFails).with_hint(hint));
        }
        Ok(())
    }
}

fn details(skew: &Skew) -> String {
    let mut text = partitions(skew, Style::Human).render();
    if !skew.keys.is_empty() {
        let mut table = Table::new(&["KEY", ">P", ">RECORDS", ">%"]);
        for key in &skew.keys {
            table.row([
                key.key.as_deref().map_or_else(|| "(none)".to_owned(), |key| key.chars().take(60).collect()),
                key.partition.to_string(),
                display::grouped(i64::try_from(key.records).unwrap_or(i64::MAX)),
                format!("{:.1}", key.records as f64 * 100.0 / skew.sampled.max(1) as f64),
            ]);
        }
        let sampled = plural(display::grouped(i64::try_from(skew.sampled).unwrap_or(i64::MAX)), "record");
        text.push_str(&format!("\nkeys of the last {sampled}\n{}", table.render()));
    }
    text
}

fn partitions(skew: &Skew, style: Style) -> Table {
    let mut table = Table::new(&[">P", ">LEADER", ">RECORDS", ">OF MEAN", ">SIZE", ">IN/S", ">IN OF MEAN"]);
    for share in &skew.partitions {
        table.row([
            share.partition.to_string(),
            display::or_empty(share.leader, |id| id.to_string()),
            style.count(share.records),
            format!("{:.2}", share.of_mean),
            display::or_empty(share.bytes, |bytes| style.size(bytes)),
            style.rate(share.records_per_second),
            format!("{:.2}", share.rate_of_mean),
        ]);
    }
    table
}
