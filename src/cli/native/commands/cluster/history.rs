//! `logbus cluster history`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::Serialize;

use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Output;
use crate::patterns;
use crate::style::Style;
use crate::table::Table;
use logbus_model::TimestampMs;
use logbus_offline::history::{Broker, Change, ChangeFilter, History, HistoryError, Partition, Subject, read};

/// Show leader, ISR and config changes from a metadata log (offline)
#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    /// A logbus or Apache Kafka metadata.log.dir, its __cluster_metadata-0, or one segment or snapshot
    #[arg(long, value_name = "DIR")]
    metadata_dir: PathBuf,
    /// Show the history of this topic, or of those that match a pattern with * and ?, instead of the brokers
    #[arg(short, long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Only show this partition of the topic
    #[arg(short, long, value_name = "ID", requires = "topic")]
    partition: Option<i32>,
    /// Show the state at this time, such as 2026-11-22T14:00:00Z, @1700000000 or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, conflicts_with_all = ["since", "until"])]
    at: Option<String>,
    /// Only show changes at or after this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Only show changes before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    #[command(flatten)]
    output: Output,
}

/// State of a topic at a point in time.
#[derive(Serialize)]
struct TopicAtTime {
    time_ms: i64,
    topic: String,
    configs: BTreeMap<String, String>,
    partitions: Vec<PartitionAtTime>,
}

#[derive(Serialize)]
struct PartitionAtTime {
    partition: i32,
    #[serde(flatten)]
    state: Partition,
    since_ms: i64,
    what: String,
    why: String,
}

#[derive(Serialize)]
struct BrokerAtTime {
    broker: i32,
    #[serde(flatten)]
    state: Broker,
    since_ms: i64,
    what: String,
    why: String,
}

/// Returns the topics that a history mentions, including deleted ones.
fn topics_of(history: &History) -> Vec<String> {
    let mut topics = BTreeSet::new();
    for change in &history.changes {
        if let Subject::Topic { topic } | Subject::Partition { topic, .. } = &change.subject {
            topics.insert(topic.clone());
        }
    }
    Vec::from_iter(topics)
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        let now = TimestampMs::now().0;
        let time = |text: &Option<String>| {
            text.as_deref().map(|text| display::parse_time(text, now)).transpose().map_err(CliError::usage)
        };
        let at = time(&self.at)?;
        let from_ms = time(&self.since)?;
        let to_ms = time(&self.until)?.map(|until| until.saturating_sub(1));

        let mut history = read(&self.metadata_dir).map_err(|error| {
            let hint = match error {
                HistoryError::File { .. } => "`logbus dump-log` shows the readable part of the file",
                _ => "set --metadata-dir to the metadata.log.dir of a controller or broker, such as logbus-data",
            };
            CliError::failed(error.to_string()).with_hint(hint)
        })?;

        let topics = patterns::select_topics_of(&topics_of(&history), Vec::from_iter(self.topic.clone()));
        let topics = topics.require_matches("topic")?;
        topics.iter().try_for_each(|topic| self.check_exists(topic, &history))?;

        if let Some(at) = at {
            if history.begins_ms.is_none_or(|begins| at < begins) {
                let then = display::time(at);
                return Err(CliError::failed(format!("the metadata log does not go back to {then}"))
                    .with_hint(covered_range(&history)));
            }
            history.changes.retain(|change| change.time_ms <= at);
        }

        let show = |topic: Option<&str>| {
            let topic = topic.map(str::to_owned);
            match (at, topic) {
                (Some(at), Some(topic)) => self.topic_at(topic, at, &history),
                (Some(_), None) => self.brokers_at(&history),
                (None, topic) => {
                    self.show_changes(&history, &ChangeFilter { topic, partition: self.partition, from_ms, to_ms })
                }
            }
        };
        if topics.is_empty() {
            show(None)
        } else {
            patterns::for_each(&topics, &self.output, |topic| show(Some(topic)))
        }
    }

    fn check_exists(&self, topic: &str, history: &History) -> Result<(), CliError> {
        let filter =
            ChangeFilter { topic: Some(topic.to_owned()), partition: self.partition, from_ms: None, to_ms: None };
        if history.changes.iter().any(|change| filter.matches(change)) {
            return Ok(());
        }

        let label = self.partition.map_or_else(|| topic.to_owned(), |partition| format!("{topic}-{partition}"));
        Err(CliError::failed(format!("{label} is not in this metadata log")).with_hint(covered_range(history)))
    }

    fn show_changes(&self, history: &History, wanted: &ChangeFilter) -> Result<Exit, CliError> {
        let rows: Vec<&Change> = history.changes.iter().filter(|change| wanted.matches(change)).collect();
        let names = || rows.iter().map(|change| subject(&change.subject)).collect();
        self.output.show("cluster-history", &rows, names, |wide, style| changes_table(&rows, wide, style))?;
        if rows.is_empty() && self.output.is_table() {
            note!("no changes in that time range; {}", covered_range(history));
        }
        Ok(Exit::Done)
    }

    fn topic_at(&self, topic: String, at: i64, history: &History) -> Result<Exit, CliError> {
        let mut partitions = BTreeMap::new();
        let mut configs = BTreeMap::new();
        let mut exists = false;
        for change in &history.changes {
            match &change.subject {
                Subject::Partition { topic: name, partition } if *name == topic => {
                    if let Some(state) = &change.partition_state {
                        partitions.insert(*partition, (state.clone(), change));
                    }
                }
                Subject::Topic { topic: name } if *name == topic => match &change.config {
                    Some((key, Some(value))) => drop(configs.insert(key.clone(), value.clone())),
                    Some((key, None)) => drop(configs.remove(key)),
                    None => {
                        exists = change.what != DELETED;
                        partitions.clear();
                        if !exists {
                            configs.clear();
                        }
                    }
                },
                _ => {}
            }
        }
        if !exists && partitions.is_empty() {
            let then = display::time(at);
            return Err(
                CliError::failed(format!("topic {topic} did not exist at {then}")).with_hint(covered_range(history))
            );
        }
        let wanted = |partition: i32| self.partition.is_none_or(|wanted| wanted == partition);
        let rows = partitions.into_iter().filter(|(partition, _)| wanted(*partition));
        let rows = rows.map(|(partition, (state, change))| PartitionAtTime {
            partition,
            state,
            since_ms: change.time_ms,
            what: change.what.clone(),
            why: change.why.clone(),
        });
        let then = TopicAtTime { time_ms: at, topic, configs, partitions: rows.collect() };
        let names = || then.partitions.iter().map(|p| format!("{}-{}", then.topic, p.partition)).collect();
        self.output.show("topic-at", &then, names, |_, style| partitions_table(&then.partitions, style))?;
        if self.output.is_table() && !then.configs.is_empty() {
            let settings: Vec<String> = then.configs.iter().map(|(key, value)| format!("{key}={value}")).collect();
            note!("config overrides at that time: {}", settings.join(", "));
        }
        Ok(Exit::Done)
    }

    fn brokers_at(&self, history: &History) -> Result<Exit, CliError> {
        let mut brokers: BTreeMap<i32, BrokerAtTime> = BTreeMap::new();
        for change in &history.changes {
            let Subject::Broker { broker } = change.subject else { continue };
            match change.broker_state {
                Some(state) => {
                    let what = change.what.clone();
                    let why = change.why.clone();
                    brokers.insert(broker, BrokerAtTime { broker, state, since_ms: change.time_ms, what, why });
                }
                None => drop(brokers.remove(&broker)),
            }
        }
        let rows: Vec<BrokerAtTime> = brokers.into_values().collect();
        let names = || rows.iter().map(|row| row.broker.to_string()).collect();
        self.output.show("brokers-at", &rows, names, |_, style| brokers_table(&rows, style))?;
        Ok(Exit::Done)
    }
}

/// Description of the change that deletes a topic.
const DELETED: &str = "deleted";

/// Describes the time range that the log covers.
fn covered_range(history: &History) -> String {
    match (history.begins_ms, history.ends_ms) {
        (Some(begins), Some(ends)) => {
            let what = if history.begins_with_snapshot { "a snapshot at" } else { "" };
            format!(
                "the log covers {what}{}{} to {}",
                if what.is_empty() { "" } else { " " },
                display::time(begins),
                display::time(ends)
            )
        }
        _ => "the log contains no records".to_owned(),
    }
}

fn subject(subject: &Subject) -> String {
    match subject {
        Subject::Partition { topic, partition } => format!("{topic}-{partition}"),
        Subject::Topic { topic } => topic.clone(),
        Subject::Broker { broker } => format!("broker {broker}"),
    }
}

fn changes_table(rows: &[&Change], wide: bool, style: Style) -> Table {
    let mut columns = vec!["TIME", ">OFFSET", "OF", ">LEADER", ">EPOCH", "ISR", "WHAT", "WHY"];
    if wide {
        columns.extend(["REPLICAS", ">CONTROLLER EPOCH"]);
    }
    let mut table = Table::new(&columns);
    for change in rows {
        let state = change.partition_state.as_ref();
        let mut row = vec![
            style.time_millis(change.time_ms),
            style.grouped(change.offset),
            subject(&change.subject),
            leader(state),
            display::or_empty(state, |p| p.leader_epoch.to_string()),
            display::or_empty(state, |p| display::ids(&p.isr)),
            change.what.clone(),
            change.why.clone(),
        ];
        if wide {
            row.push(display::or_empty(state, |p| display::ids(&p.replicas)));
            row.push(change.controller_epoch.to_string());
        }
        table.row(row);
    }
    table
}

fn leader(state: Option<&Partition>) -> String {
    display::or_empty(state, |p| p.leader.map_or_else(|| "none".to_owned(), |id| id.to_string()))
}

fn partitions_table(rows: &[PartitionAtTime], style: Style) -> Table {
    let mut table =
        Table::new(&[">P", ">LEADER", ">EPOCH", "ISR", "REPLICAS", "ADDING", "REMOVING", "SINCE", "BY", "WHY"]);
    for row in rows {
        table.row([
            row.partition.to_string(),
            leader(Some(&row.state)),
            row.state.leader_epoch.to_string(),
            display::ids(&row.state.isr),
            display::ids(&row.state.replicas),
            display::ids(&row.state.adding),
            display::ids(&row.state.removing),
            style.time_millis(row.since_ms),
            row.what.clone(),
            row.why.clone(),
        ]);
    }
    table
}

fn brokers_table(rows: &[BrokerAtTime], style: Style) -> Table {
    let mut table = Table::new(&[">BROKER", "STATE", "SINCE", "BY", "WHY"]);
    for row in rows {
        let state = match (row.state.fenced, row.state.in_controlled_shutdown) {
            (true, _) => "fenced",
            (false, true) => "stopping",
            (false, false) => "ok",
        };
        table.row([
            row.broker.to_string(),
            state.to_owned(),
            style.time_millis(row.since_ms),
            row.what.clone(),
            row.why.clone(),
        ]);
    }
    table
}
