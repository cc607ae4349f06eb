//! `logbus failover`.

use crate::connection::ConnectionArgs;
use crate::error::{CliError, Exit};
use crate::note;
use crate::output::Output;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_mirror::failover::{self, Failover};
use logbus_model::plural;
use logbus_ops::topic_patterns::TopicSelection;

/// Fence a standby after a disaster, and show what is missing
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus failover                       show how far the standby has got
  logbus failover --execute             fence every standby
  logbus failover 'orders*' --execute   fence only the copy of these topics

Run it against the standby's destination. It does not need the source. A fenced
standby stops, and never starts again. The exit code is 4 if it lacks more than
the latest records.")]
pub(crate) struct FailoverArgs {
    /// Topics or patterns in this cluster, such as the standby's TO [default: all that a standby has written, if they have one source cluster]
    #[arg(value_name = "TOPIC", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    topics: Vec<String>,
    /// Leave out these topics, as names or patterns
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',')]
    exclude: Vec<String>,
    /// Fence the standby
    #[arg(long, alias = "yes", short_alias = 'y')]
    execute: bool,
    /// Only show the state of the standby (the default)
    #[arg(long, conflicts_with = "execute")]
    dry_run: bool,
    #[command(flatten)]
    connect: ConnectionArgs,
    #[command(flatten)]
    output: Output,
}

impl FailoverArgs {
    /// Runs the command.
    pub fn run(self) -> Result<Exit, CliError> {
        self.output.validate(&Failover::default(), |wide, style| table(&Failover::default(), wide, style))?;
        crate::change::note_run(!self.execute);

        let selection = TopicSelection { include: self.topics.clone(), exclude: self.exclude.clone() };
        let result = self.connect.run(async |cluster| failover::run(&cluster, &selection, self.execute).await)?;

        let names = || result.topics.iter().map(|topic| topic.topic.clone()).collect();
        let page = |wide| format!("{}\n{}", table(&result, wide, Style::Human).render(), self.summary(&result));
        let mut reporter = Reporter::new(&self.output);
        reporter.show_pages("failover", &result, names, page, |wide, style| table(&result, wide, style))?;
        note::warnings(&result.warnings);
        reporter.add_all("the standby may lack more than the latest records", &result.shortfalls);
        reporter.finish()
    }

    fn summary(&self, result: &Failover) -> String {
        let open = result.topics.iter().filter(|topic| topic.failed_over_ms.is_none()).count();
        let outcome = match (open, result.fenced) {
            (0, 0) => "The standby is already fenced.".to_owned(),
            (0, fenced) => format!("Fenced the standby of {}.", plural(fenced, "topic")),
            _ if result.needs_selection => "Nothing was changed: name the topics, and add --execute.".to_owned(),
            _ => format!("Nothing was changed: add --execute to fence the standby of {}.", plural(open, "topic")),
        };
        format!("Records that reached the source after COMPLETE UNTIL may be missing.\n{outcome}\n")
    }
}

fn table(result: &Failover, is_wide: bool, style: Style) -> Table {
    let columns = ["TOPIC", "COMPLETE UNTIL", ">BEHIND", "GROUPS SYNCED", "FAILED OVER", "SOURCE CLUSTER"];
    let count = if is_wide { columns.len() } else { 4 };
    let mut table = Table::new(&columns[..count]);
    for topic in &result.topics {
        let time = |ms: Option<i64>| ms.map(|ms| style.time(ms));
        let behind = topic.lag_records.map(|count| style.grouped(i64::try_from(count).unwrap_or(i64::MAX)));
        let complete = time(topic.complete_until_ms);
        let synced = time(topic.groups_synced_ms);
        let cells = [
            Some(topic.topic.clone()),
            complete,
            behind,
            synced,
            time(topic.failed_over_ms),
            topic.source_cluster.clone(),
        ];
        table.row(cells.into_iter().take(count).map(Option::unwrap_or_default));
    }
    table
}
