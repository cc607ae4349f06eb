//! `logbus explain group`.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;

use crate::connect::Connect;
use crate::decoding::Decoding;
use crate::display;
use crate::error::{CliError, Exit};
use crate::output::Listing;
use crate::partial_result::PartialResult;
use crate::table::Table;
use logbus_actions::with_connection_options;
use logbus_cli_common::terminal::cell;
use logbus_client::{Cluster, StartAt};
use logbus_model::{SuggestedCommand, TimestampMs, plural};
use logbus_ops::OpsError;
use logbus_ops::browse::{self, Field, Limits, Position, Start, View};
use logbus_ops::groups::{self, DescribedGroup};
use logbus_ops::lag::diagnosis::{self, Finding};
use logbus_ops::lag::rebalances::{Rebalance, Timeline};
use logbus_ops::lag::{self, Lags, PartitionVerdict, TopicDeliveries, Verdict};
use logbus_records::Encoding;

/// Maximum number of stuck partitions whose next record is read.
const MAX_RECORDS: usize = 5;
/// The size to which a key or value is truncated.
const PREVIEW_BYTES: usize = 200;
const LINE_WIDTH: usize = 80;

/// Show why a group rebalances or does not advance
///
/// The history covers the last hour, and needs the Read ACL on __consumer_offsets.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// Group of any type
    group: String,
    /// How long to watch the group's offsets
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = display::parse_duration)]
    sample: Duration,
    #[command(flatten)]
    connect: Connect,
    #[command(flatten)]
    decoding: Decoding,
    #[command(flatten)]
    output: Listing,
}

#[derive(Serialize)]
struct Explanation {
    group: String,
    #[serde(rename = "type")]
    kind: &'static str,
    state: String,
    findings: Vec<Finding>,
    /// Null if the offsets topic could not be read.
    rebalances: Option<Vec<Rebalance>>,
    stuck_partitions: Vec<StuckPartition>,
    next: Option<String>,
}

/// A partition that does not advance, with its first unprocessed record.
#[derive(Serialize)]
struct StuckPartition {
    topic: String,
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Option<String>,
    value: Option<String>,
    value_size: usize,
    /// The reason why a value with a schema ID could not be decoded with the configured schemas.
    value_error: Option<String>,
}

struct Observed {
    group: DescribedGroup,
    timeline: Option<Timeline>,
    lags: Lags,
    deliveries: TopicDeliveries,
    stuck: Vec<Result<Option<StuckPartition>, (String, OpsError)>>,
}

impl Args {
    pub(super) fn run(self) -> Result<Exit, CliError> {
        self.connect.clone().verify_after(|| self.report())
    }

    fn report(&self) -> Result<Exit, CliError> {
        let decoder = self.decoding.decoder(&self.connect)?;
        let has_schemas = decoder.has_schemas();
        let view = View::new(Arc::new(decoder), "", 0).map_err(CliError::failed)?;
        let observe = |cluster| async move { self.observe(&cluster, &view, has_schemas).await };
        let (Observed { group, timeline, lags, deliveries, stuck }, evidence) =
            self.connect.run_with_evidence("watching the group", observe)?;
        let mut missing = PartialResult::from_evidence(&evidence);
        missing.add_partitions(&group.group, lags.rows.iter().flat_map(|row| &row.partitions).map(|p| &p.standing));
        lags.untold.iter().for_each(|(subject, error)| missing.add(subject, error.clone()));
        let stuck =
            stuck.into_iter().filter_map(|read| read.map_err(|(subject, error)| missing.add(&subject, error)).ok()?);
        let stuck_partitions: Vec<StuckPartition> = stuck.collect();
        let next = self.next_command(&lags, &stuck_partitions, &group);
        let mut findings = diagnosis::findings(&group, timeline.as_ref(), &lags.rows, TimestampMs::now().0);
        findings.extend(diagnosis::deliveries(&deliveries));
        let explanation = Explanation {
            findings,
            rebalances: timeline.map(|timeline| timeline.rebalances),
            next: next.map(|command| with_connection_options(&command, &self.connect.typed_options())),
            group: group.group,
            kind: group.kind,
            state: group.state,
            stuck_partitions,
        };
        let (names, page) = (|| vec![self.group.clone()], |wide| page(&explanation, wide));
        self.output.show_pages("group_explanation", &explanation, names, page, |_, _| table(&explanation))?;
        Ok(missing.finish(true))
    }

    async fn observe(&self, cluster: &Cluster, view: &View, has_schemas: bool) -> Result<Observed, OpsError> {
        let names = std::slice::from_ref(&self.group);
        let describe = || async {
            let described = groups::describe_any(cluster, names).await?.pop();
            Ok::<_, OpsError>(described.ok_or_else(|| OpsError::Invalid("no group was given".to_owned()))?.1?)
        };
        // A group that does not exist is reported without waiting for the sample.
        describe().await?;
        let (lags, deliveries) = lag::lag_with_deliveries(cluster, Some(names), self.sample).await?;
        let topics: Vec<String> = lags.rows.iter().map(|row| row.topic.clone()).collect();
        let (timeline, group) = (lag::timeline(cluster, &self.group, &topics).await, describe().await?);
        let mut stuck = Vec::new();
        for partition in diagnosis::stuck_partitions(&lags.rows).into_iter().take(MAX_RECORDS) {
            let subject = format!("{}-{}", partition.topic, partition.partition);
            stuck.push(next_record(cluster, partition, view, has_schemas).await.map_err(|error| (subject, error)));
        }
        Ok(Observed { group, timeline, lags, deliveries, stuck })
    }

    /// Returns the command that shows more about the main problem. None of them changes anything.
    fn next_command(&self, lags: &Lags, stuck: &[StuckPartition], group: &DescribedGroup) -> Option<SuggestedCommand> {
        if let Some(StuckPartition { topic, partition, offset, .. }) = stuck.first() {
            let consume = SuggestedCommand::new("consume").arg(topic).option("-p", partition).option("--from", offset);
            return Some(consume.flag("-n 1 -f json"));
        }
        if let Some(row) = lags.rows.iter().find(|row| matches!(row.verdict, Verdict::HeldBack { .. })) {
            return Some(SuggestedCommand::new("explain lso").arg(&row.topic));
        }
        if !matches!(group.state.as_str(), "Stable" | "Empty") {
            return Some(SuggestedCommand::new("groups describe").arg(&self.group));
        }
        let needs_sample = lags.rows.iter().any(|row| row.verdict != Verdict::Ok);
        needs_sample.then(|| SuggestedCommand::new("lag").arg(&self.group).flag("--sample 1m"))
    }
}

async fn next_record(
    cluster: &Cluster,
    stuck: &PartitionVerdict,
    view: &View,
    has_schemas: bool,
) -> Result<Option<StuckPartition>, OpsError> {
    let start = Start::At(stuck.committed.map_or(StartAt::Earliest, StartAt::Offset));
    let limits = Limits { records: 1, bytes: 0, field_bytes: PREVIEW_BYTES, weigh: <[u8]>::len };
    let position = Position::First { partition: Some(stuck.partition), start };
    let Some(record) = browse::page(cluster, &stuck.topic, position, limits, view).await?.records.pop() else {
        return Ok(None);
    };
    let preview = |field: &Field| {
        String::from_utf8_lossy(&field.bytes).into_owned() + if field.is_truncated { "…" } else { "" }
    };
    Ok(Some(StuckPartition {
        topic: stuck.topic.clone(),
        partition: record.partition,
        offset: record.offset,
        timestamp: record.timestamp_ms,
        key: record.key.as_ref().map(preview),
        value: record.value.as_ref().map(preview),
        value_size: record.value.as_ref().map_or(0, |value| value.size),
        value_error: match record.value.map(|value| value.encoding) {
            Some(Encoding::Undecodable(_, reason)) if has_schemas => Some(reason),
            _ => None,
        },
    }))
}

/// Breaks text at spaces, and indents all lines but the first.
fn wrapped(text: &str) -> String {
    let (mut lines, mut width) = (String::new(), 0);
    for word in cell(text).split(' ') {
        let length = word.chars().count();
        let (separator, start) = match width {
            0 => ("", 0),
            _ if width + 1 + length > LINE_WIDTH => ("\n  ", 2),
            _ => (" ", width + 1),
        };
        lines.extend([separator, word]);
        width = start + length;
    }
    lines + "\n"
}

fn page(explanation: &Explanation, wide: bool) -> String {
    let mut text: String = explanation.findings.iter().map(|finding| wrapped(&finding.text)).collect();
    for stuck in &explanation.stuck_partitions {
        let StuckPartition { topic, partition, offset, .. } = stuck;
        let (time, size) = (display::time(stuck.timestamp), display::size(stuck.value_size as i64));
        text.push_str(&format!("\n{}-{partition} is stuck at offset {offset}, written at {time}:\n", cell(topic)));
        text.push_str(&format!("  key: {}\n", cell(stuck.key.as_deref().unwrap_or("null"))));
        text.push_str(&format!("  value ({size}): {}\n", cell(stuck.value.as_deref().unwrap_or("null"))));
        text.extend(stuck.value_error.iter().map(|reason| format!("  cannot be decoded: {}\n", cell(reason))));
    }
    if !explanation.stuck_partitions.is_empty() {
        text.push_str("The consumer may also fail on a later record of the same poll.\n");
    }
    if let Some(rebalances) = explanation.rebalances.as_ref().filter(|all| wide && !all.is_empty()) {
        text.push_str(&format!("\n{}", rebalance_table(rebalances).render()));
    }
    text.extend(explanation.next.iter().map(|command| format!("next: {command}\n")));
    text
}

fn rebalance_table(rebalances: &[Rebalance]) -> Table {
    let mut table = Table::new(&["TIME", ">GENERATION", "JOINED", "LEFT"]);
    let clients = |ids: Vec<&str>| if ids.len() > 2 { plural(ids.len(), "member") } else { ids.join(", ") };
    for Rebalance { time_ms, generation, joined, left, .. } in rebalances {
        let joined = clients(joined.iter().map(|member| member.client_id.as_str()).collect());
        let left = clients(left.iter().map(|departure| departure.member.client_id.as_str()).collect());
        table.row([display::time(*time_ms), generation.to_string(), joined, left]);
    }
    table
}

fn table(explanation: &Explanation) -> Table {
    let mut table = Table::new(&["KIND", "FINDING"]);
    explanation.findings.iter().for_each(|finding| table.row([finding.kind.to_owned(), finding.text.clone()]));
    table
}
