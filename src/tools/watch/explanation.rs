//! Explains why a group rebalances or does not advance, for `logbus explain group` and the console.

use std::time::Duration;

use serde::Serialize;

use super::lag::{self, Measurement, Query, Sample};
use logbus_client::shortfall::{HEALTH_HINT, Part, Shortfall};
use logbus_client::{Cluster, StartAt};
use logbus_findings::declarations::{LoadedPolicy, PolicyConfig};
use logbus_findings::group::Reason;
use logbus_findings::group::details::BlockingRecord;
use logbus_findings::{Condition, Finding, GroupVerdict, Kind, Next};
use logbus_lag::Status;
use logbus_model::{TimestampMs, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::{self, DescribedGroup};
use logbus_ops::lag::diagnosis::{self, Observation};
use logbus_ops::lag::rebalances::Rebalance;
use logbus_ops::lag::{TopicLag, timeline};
use logbus_records::Encoding;
use logbus_text::{display, table::Table};
use logbus_transfer::browse::{self, Field, Limits, Position, Start, View};

/// The size to which a key or value is truncated.
const PREVIEW_BYTES: usize = 200;

/// The sentence that follows the stuck partitions.
pub const LATER_RECORD: &str = "The consumer may also fail on a later record of the same poll.";

/// The state of a group, and its causes.
#[derive(Serialize)]
pub struct Explanation {
    /// The group.
    pub group: String,
    /// The group type.
    #[serde(rename = "type")]
    pub kind: &'static str,
    /// The group state.
    pub state: String,
    /// The observations, as sentences.
    pub observations: Vec<Observation>,
    /// The recent rebalances, or `None` if the offsets topic could not be read.
    pub rebalances: Option<Vec<Rebalance>>,
    /// Why the group is behind, if the evidence decides that.
    pub reason: Option<Reason>,
    /// The partition with the blocking record, if a record is the cause.
    pub stuck_partitions: Vec<StuckPartition>,
    /// The preview that ends the main problem, or else advice.
    #[serde(skip)]
    pub next: Option<Next>,
}

/// A partition that does not advance, with its first unprocessed record.
#[derive(Serialize)]
pub struct StuckPartition {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The record's timestamp.
    pub timestamp: i64,
    /// The start of the key.
    pub key: Option<String>,
    /// The start of the value.
    pub value: Option<String>,
    /// The size of the whole value.
    pub value_size: usize,
    /// The reason why a value with a schema ID could not be decoded with the configured schemas.
    pub value_error: Option<String>,
}

impl StuckPartition {
    /// Describes the position, without the record's content.
    pub fn sentence(&self) -> String {
        let StuckPartition { topic, partition, offset, .. } = self;
        format!("{topic}-{partition} is stuck at offset {offset}, written at {}", display::time(self.timestamp))
    }
}

/// An explanation, and what it could not cover.
pub struct Observed {
    /// The explanation.
    pub explanation: Explanation,
    /// The lag on each topic, including the partitions whose offsets are unavailable.
    pub lags: Vec<TopicLag>,
    /// Each subject that could not be read, with its error.
    pub shortfalls: Vec<Shortfall>,
}

/// Watches a group's offsets for `sample`, and explains them. `view` decodes the records of stuck partitions, and
/// `has_schemas` is whether it has a source of schemas.
///
/// # Errors
/// [`OpsError`] if the group does not exist or cannot be described.
pub async fn observe(
    cluster: &Cluster,
    name: &str,
    sample: Duration,
    config: &PolicyConfig,
    view: &View,
    has_schemas: bool,
) -> Result<Observed, OpsError> {
    let names = [name.to_owned()];
    // A group that does not exist is reported without waiting for the sample.
    let (described, LoadedPolicy { policy, error }) = tokio::join!(describe(cluster, &names), config.load(cluster));
    described?;

    let query = Query { policy: &policy, needs_causes: true, ..Query::of(Some(&names), Sample::Fixed(sample)) };
    let measured = lag::measure(cluster, query).await?;

    let verdict = measured.verdict(name);
    let forecasts = measured.forecasts();
    let remarks = Vec::from_iter(measured.rows.iter().filter_map(diagnosis::remark));
    let Measurement { rows: lags, mut shortfalls, deliveries, .. } = measured;
    shortfalls.extend(error.map(|error| error.into_shortfall(Part::Groups).about("declarations").or_hint(HEALTH_HINT)));

    let topics: Vec<String> = lags.iter().map(|row| row.topic.clone()).collect();
    let timeline = timeline(cluster, name, &topics).await;
    let group = describe(cluster, &names).await?;

    let mut stuck_partitions = Vec::new();
    if let Some(BlockingRecord { topic, partition, offset, .. }) = verdict.record() {
        match read_record(cluster, topic, *partition, *offset, view, has_schemas).await {
            Ok(stuck) => stuck_partitions.extend(stuck),
            Err(error) => {
                let shortfall = error.into_shortfall(Part::Groups).about(&format!("{topic}-{partition}"));
                shortfalls.push(shortfall.or_hint(HEALTH_HINT));
            }
        }
    }

    let mut observations = diagnosis::observations(&group, timeline.as_ref(), TimestampMs::now().0);
    observations.extend(remarks);
    observations.extend(diagnosis::deliveries(&deliveries));
    observations.extend(causes(&verdict, &forecasts));

    let explanation = Explanation {
        reason: verdict.cause.as_ref().and_then(|cause| cause.reason),
        next: next_step(&verdict, &forecasts),
        observations,
        rebalances: timeline.map(|timeline| timeline.rebalances),
        group: group.group,
        kind: group.kind,
        state: group.state,
        stuck_partitions,
    };
    Ok(Observed { explanation, lags, shortfalls })
}

async fn describe(cluster: &Cluster, names: &[String]) -> Result<DescribedGroup, OpsError> {
    let described = groups::describe_any(cluster, names).await?.pop();
    Ok(described.ok_or_else(|| OpsError::Invalid("no group was given".to_owned()))?.1?)
}

/// Returns the cause of the lag, and the problems that the verdicts on the topics do not show.
fn causes(verdict: &GroupVerdict, forecasts: &[Finding]) -> Vec<Observation> {
    let mut all = Vec::new();
    if let Some(cause) = &verdict.cause {
        all.extend(cause.sentence.iter().map(|sentence| Observation::new("cause", format!("Cause: {sentence}."))));
        all.extend(cause.caution.iter().map(|caution| Observation::new("caution", format!("Caution: {caution}."))));
    }

    let of_members = verdict.findings.iter().filter(|found| found.id.kind == Kind::GroupSubscriptionsDiffer);
    all.extend(of_members.map(|found| Observation::new("subscriptions", format!("Warning: {found}."))));
    all.extend(forecasts.iter().map(|found| Observation::new("retention", format!("Warning: {found}."))));
    all
}

fn next_step(verdict: &GroupVerdict, forecasts: &[Finding]) -> Option<Next> {
    // A group that need not run has no finding for its rebalance loop.
    let has_problem = verdict.status >= Status::Warn || verdict.condition == Condition::Rebalancing;
    let is_guess = verdict.findings.iter().any(Finding::is_guess) && verdict.condition != Condition::Rebalancing;
    if has_problem && !is_guess {
        return Some(verdict.next());
    }

    let of_finding = verdict.findings.iter().chain(forecasts).next().map(|found| found.next.clone());
    of_finding.or_else(|| (verdict.status == Status::Unknown && verdict.cause.is_some()).then(|| verdict.next()))
}

async fn read_record(
    cluster: &Cluster,
    topic: &str,
    partition: i32,
    offset: i64,
    view: &View,
    has_schemas: bool,
) -> Result<Option<StuckPartition>, OpsError> {
    let limits = Limits { records: 1, bytes: 0, field_bytes: PREVIEW_BYTES, weigh: <[u8]>::len };
    let position = Position::First { partition: Some(partition), start: Start::At(StartAt::Offset(offset)) };
    let Some(record) = browse::page(cluster, topic, position, limits, view).await?.records.pop() else {
        return Ok(None);
    };
    let preview = |field: &Field| {
        String::from_utf8_lossy(&field.bytes).into_owned() + if field.is_truncated { "…" } else { "" }
    };
    Ok(Some(StuckPartition {
        topic: topic.to_owned(),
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

/// Returns a table with one row per rebalance.
pub fn rebalance_table(rebalances: &[Rebalance]) -> Table {
    let mut table = Table::new(&["TIME", ">GENERATION", "JOINED", "LEFT"]);
    let clients = |ids: Vec<&str>| if ids.len() > 2 { plural(ids.len(), "member") } else { ids.join(", ") };
    for Rebalance { time_ms, generation, joined, left, .. } in rebalances {
        let joined = clients(joined.iter().map(|member| member.client_id.as_str()).collect());
        let left = clients(left.iter().map(|departure| departure.member.client_id.as_str()).collect());
        table.row([display::time(*time_ms), generation.to_string(), joined, left]);
    }
    table
}
