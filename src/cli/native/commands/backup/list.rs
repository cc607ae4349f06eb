//! `logbus backup list`.

use serde::Serialize;

use super::{Source, count_if_included};
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::reporter::Reporter;
use crate::style::Style;
use crate::table::Table;
use crate::{display, note};
use logbus_client::shortfall::{Part, Shortfall};
use logbus_model::plural;
use logbus_transfer::backup::{Backup, Manifest, Run, TopicStatus};

/// Show the contents of a backup
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  logbus backup list nightly
  logbus backup list nightly --runs

The exit code is 4 if the backup is incomplete.")]
pub(crate) struct Args {
    #[command(flatten)]
    source: Source,
    /// List the runs that wrote the backup instead of its topics
    #[arg(long)]
    runs: bool,
    #[command(flatten)]
    output: Output,
}

/// The contents of a backup.
#[derive(Serialize)]
pub(super) struct Summary<'a> {
    cluster_id: Option<&'a str>,
    complete: bool,
    acls: Option<usize>,
    subjects: Option<usize>,
    topics: Vec<TopicSummary<'a>>,
    runs: &'a [Run],
    pub(super) shortfalls: Vec<Shortfall>,
}

#[derive(Serialize)]
struct TopicSummary<'a> {
    topic: &'a str,
    partitions: usize,
    records: i64,
    bytes: i64,
    max_timestamp_ms: Option<i64>,
    missed_offsets: i64,
    pruned_records: i64,
    groups: Vec<&'a str>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    superseded: bool,
    #[serde(flatten)]
    status: TopicStatus,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let backup = self.source.open(Backup::open_at, None)?;
        let summary = Summary::of(backup.manifest());
        let mut reporter = Reporter::new(&self.output);
        if self.runs {
            let names = || summary.runs.iter().map(|run| display::rfc3339(run.started_ms)).collect();
            reporter.show("backup-runs", summary.runs, names, |_, style| runs_table(summary.runs, style))?;
        } else {
            reporter.show("backup", &summary, || summary.names(), |wide, style| summary.table(wide, style))?;
        }
        if self.output.is_table() && !self.output.is_arranged() {
            reporter.print(&summary.footer())?;
        }

        let manifest = backup.manifest();
        note::warnings(&manifest.warnings(&|_| true));
        let mut unfinished = manifest.unfinished(&|_| true);
        if unfinished.is_empty() && !manifest.has_last_run_finished() {
            unfinished.push("the last run of the backup did not finish".to_owned());
        }
        let hint = "unless a run is still going on, run `logbus backup create` again";
        let unfinished = unfinished.into_iter().map(|fact| Shortfall::new(Part::Records, fact, hint));
        reporter.add_all("the backup is incomplete", &Vec::from_iter(unfinished.chain(summary.shortfalls.clone())));
        reporter.finish()
    }
}

impl Summary<'_> {
    pub(super) fn of(manifest: &Manifest) -> Summary<'_> {
        let topics = manifest.topics.iter().map(|(name, topic)| TopicSummary {
            topic: name,
            partitions: topic.partitions.len(),
            records: topic.records(),
            bytes: topic.bytes(),
            max_timestamp_ms: topic.max_timestamp_ms().filter(|&ms| ms >= 0),
            missed_offsets: topic.missed_offsets(),
            pruned_records: topic.pruned_records(),
            groups: topic.groups().collect(),
            superseded: topic.superseded,
            status: manifest.status(name, topic),
        });
        Summary {
            cluster_id: manifest.cluster_id.as_deref(),
            complete: manifest.is_complete(),
            acls: manifest.acl_count(),
            subjects: manifest.schemas.as_ref().map(|schemas| schemas.subjects.len()),
            topics: topics.collect(),
            runs: &manifest.runs,
            shortfalls: manifest.lacking(),
        }
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.topics.iter().map(|topic| topic.topic.to_owned()).collect()
    }

    pub(super) fn table(&self, wide: bool, style: Style) -> Table {
        let columns = [
            "TOPIC",
            ">PARTITIONS",
            ">RECORDS",
            ">SIZE",
            "NEWEST RECORD",
            ">GROUPS",
            "STATE",
            "COMPLETE AS OF",
            ">MISSED OFFSETS",
            ">PRUNED RECORDS",
        ];
        let shown = columns.len() - if wide { 0 } else { 2 };
        let mut table = Table::new(&columns[..shown]);
        for topic in &self.topics {
            let cells = [
                topic.topic.to_owned(),
                topic.partitions.to_string(),
                style.grouped(topic.records),
                style.size(topic.bytes),
                display::or_empty(topic.max_timestamp_ms, |ms| style.time(ms)),
                topic.groups.len().to_string(),
                state(topic).to_owned(),
                display::or_empty(topic.status.complete_as_of_ms, |ms| style.time(ms)),
                style.grouped(topic.missed_offsets),
                style.grouped(topic.pruned_records),
            ];
            table.row(cells.into_iter().take(shown));
        }
        table
    }

    /// Describes the amount of data, such as `2 topics with 7 records (1.2 KiB)`.
    pub(super) fn totals(&self) -> String {
        let records = plural(display::grouped(self.topics.iter().map(|topic| topic.records).sum()), "record");
        let size = display::size(self.topics.iter().map(|topic| topic.bytes).sum());
        format!("{} with {records} ({size})", plural(self.topics.len(), "topic"))
    }

    fn footer(&self) -> String {
        // A backup is only as recent as its oldest topic.
        let current = self.topics.iter().filter(|topic| !topic.superseded);
        let oldest_ms = current.filter_map(|topic| topic.status.complete_as_of_ms).min();
        let as_of_ms = oldest_ms.or(self.runs.last().map(|run| run.started_ms));
        format!(
            "{}, {} and {}\n{} backup of cluster {} as of {}\n",
            self.totals(),
            count_if_included(self.acls, "ACL"),
            count_if_included(self.subjects, "subject"),
            if self.complete { "complete" } else { "INCOMPLETE" },
            self.cluster_id.unwrap_or(display::EMPTY),
            display::or_empty(as_of_ms, display::time),
        )
    }
}

const fn state(topic: &TopicSummary<'_>) -> &'static str {
    match (topic.status.complete, topic.status.stale) {
        _ if topic.superseded => "superseded",
        (false, _) => "INCOMPLETE",
        _ if topic.missed_offsets > 0 || topic.status.may_lack_tombstones => "GAPS",
        (true, true) => "stale",
        (true, false) => "complete",
    }
}

fn runs_table(runs: &[Run], style: Style) -> Table {
    let mut table = Table::new(&["STARTED", "FINISHED", ">RECORDS", ">SIZE"]);
    for run in runs {
        let finished = display::or_empty(run.finished_ms, |ms| style.time(ms));
        table.row([style.time(run.started_ms), finished, style.grouped(run.records), style.size(run.bytes)]);
    }
    table
}
