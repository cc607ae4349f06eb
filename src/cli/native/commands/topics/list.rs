//! `logbus topics list`.

use crate::connection::ConnectionArgs;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use logbus_client::Cluster;
use logbus_model::TimestampMs;
use logbus_ops::topics::{self, Figures, ListedTopic};

/// List topics with their size and state
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// Only the topics that match one of these patterns, with * and ?
    #[arg(value_name = "PATTERN", value_parser = crate::patterns::parse)]
    patterns: Vec<String>,
    /// Include internal topics
    #[arg(long)]
    internal: bool,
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
        let figures = if self.output.needs_rows() { Figures::SizesAndGaps } else { Figures::None };
        let shows_internal = self.internal || self.patterns.iter().any(|pattern| pattern.starts_with('_'));
        let operation = async |cluster: Cluster| {
            let (listed, view) = tokio::join!(topics::list(&cluster, shows_internal, figures), cluster.visibility());
            Ok::<_, CliError>((listed?, view?))
        };
        let ((mut listed, view), evidence) = self.connect.run_with_evidence("querying all brokers", operation)?;
        let has_topics = !listed.is_empty();
        listed.retain(|listed| crate::patterns::is_listed(&self.patterns, &listed.name));

        reporter.add_evidence(&evidence);
        reporter.note_view(view.ignoring_cluster().ignoring_groups());
        let names = || listed.iter().map(|t| t.name.clone()).collect();
        reporter.show("topics", &listed, names, |wide, style| table(&listed, evidence.is_complete(), wide, style))?;

        if !has_topics && reporter.is_complete() && view.all_topics && self.output.is_table() {
            note!("no topics; next: logbus topics create NAME");
        }
        if listed.iter().any(|topic| topic.detail.size().is_estimate() && topic.detail.size().bytes().is_some()) {
            note!("~ marks an estimate: __remote_log_metadata cannot be read, or lacks some remote segments");
        }
        if listed.iter().any(|topic| topic.detail.is_records_upper_bound) && self.output.is_table() {
            note!("≤ marks an upper bound: the count includes transaction markers and compacted records");
        }
        Ok(())
    }
}

/// Returns the STATE cell. `is_complete` is whether every node responded.
fn state(topic: &ListedTopic, is_complete: bool) -> String {
    match (topic.offline, topic.under_replicated) {
        (0, 0) if is_complete => "ok".into(),
        (0, 0) => "not known".into(),
        (0, n) => format!("{n} under-replicated"),
        (n, _) => format!("{n} without leader"),
    }
}

fn table(listed: &[ListedTopic], is_complete: bool, wide: bool, style: Style) -> Table {
    let mut columns = vec!["TOPIC", ">PARTITIONS", ">RF", ">SIZE", ">RECORDS", "LAST RECORD", "STATE"];
    if wide {
        columns.push("ID");
    }
    let mut table = Table::new(&columns);
    let now = TimestampMs::now().0;
    for topic in listed {
        let size = topic.detail.size();
        let bound = if topic.detail.is_records_upper_bound && !style.is_exact() { "≤" } else { "" };
        let mut row = vec![
            topic.name.clone(),
            topic.partitions.to_string(),
            topic.replica_counts.map_or(topic.replication_factor.to_string(), |(min, max)| format!("{min}-{max}")),
            style.estimated_size(size.bytes(), size.is_estimate()),
            display::or_empty(topic.detail.records, |n| format!("{bound}{}", style.count(n))),
            display::or_empty(topic.detail.last_record_ms, |ms| style.ago(ms, now)),
            state(topic, is_complete),
        ];
        if wide {
            row.push(topic.id.clone().unwrap_or_default());
        }
        table.row(row);
    }
    table
}
