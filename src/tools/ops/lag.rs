//! Consumer lag in records and seconds, with rates, the time to drain, and a verdict with its reason.

mod commit_log;
pub mod diagnosis;
mod held;
mod history;
pub mod rebalances;
mod sample;
mod standstill;
mod unread;
mod verdict;
mod waiting;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Deref;
use std::time::{Duration, Instant};

use serde::Serialize;

pub use crate::groups::position::GroupPosition;
pub use commit_log::timeline;
pub use held::held_back;
pub use history::{Activity, Commits, RebalanceLoop};
pub use sample::activities;
pub(crate) use sample::{missing_coordinators, rebalance_loops};
pub(crate) use unread::discount_markers;
pub use verdict::{Facts, Reader, Verdict, Watched, evaluate, evaluate_with};

use crate::groups::{self, Deliveries, DescribedGroup, ListedGroup, PartitionLag, ReportedDeliveries};
use crate::transactions::HeldBack;
use crate::{OpsError, Result};
use logbus_client::{At, Cluster, Isolation, OffsetAt};
use logbus_model::plural;
use logbus_model::{CollectRows as _, SortRows as _, TimestampMs};

pub use waiting::{Next, Unread, first_unread, since as waiting_since};

/// A timestamp further ahead than this is not clock skew, and says nothing about how long its record has waited.
const MAX_CLOCK_SKEW_MS: i64 = 10_000;
/// Window over which the arrival rate is estimated if there is no sample.
const ARRIVAL_WINDOW: Duration = Duration::from_secs(60);

/// A group's lag on one topic.
#[derive(Clone, Debug, Serialize)]
pub struct TopicLag {
    /// The group.
    pub group: String,
    /// The topic.
    pub topic: String,
    /// The group's state.
    pub state: String,
    /// Number of members.
    pub members: usize,
    /// Number of records not yet consumed, including partitions without a committed offset. `None` if the lag of a
    /// partition is unknown. In that case, [`TopicLag::min_unread`] gives a lower bound.
    pub lag: Option<i64>,
    /// Age of the oldest unread record, in milliseconds.
    pub lag_ms: Option<i64>,
    /// Number of records that were deleted before the group read them.
    pub deleted_unread: i64,
    /// Records produced per second, from the growth of the log end offsets during the sample. Without a sample, it is
    /// an estimate from record timestamps, which no verdict uses.
    pub in_rate: Option<f64>,
    /// Records consumed per second, over the sample, or over the latest commits if the sample is too short.
    pub out_rate: Option<f64>,
    /// Seconds until the lag reaches zero at these rates.
    pub drains_in_s: Option<f64>,
    /// The verdict on the worst partition.
    pub verdict: Verdict,
    /// The partitions that the verdict applies to, largest lag first. Empty if it applies to all.
    pub worst: Vec<i32>,
    /// The lag and verdict of each partition.
    pub partitions: Vec<PartitionVerdict>,
}

impl TopicLag {
    /// Describes the verdict and the partitions that it applies to.
    pub fn reason(&self) -> String {
        let places = match *self.worst {
            [] => None,
            [one] => Some(format!("{}-{one}", self.topic)),
            [first, ref more @ ..] => Some(format!("{}-{first} and {} more", self.topic, more.len())),
        };
        let mut text = match (&self.verdict, places) {
            // Name the partitions: a plain "no commits" would contradict the consume rate of the others.
            (Verdict::Stalled, Some(places)) => format!("stalled: no commits for {places}"),
            (Verdict::Stalled, None) if self.members == 0 => "stalled: keeps committing the same offset".to_owned(),
            (verdict, Some(places)) => format!("{verdict} ({places})"),
            (verdict, None) => verdict.to_string(),
        };
        let unknown = self.unknown_partitions();
        if unknown > 0 && !matches!(self.verdict, Verdict::Untold { .. }) {
            text.push_str(&format!("; lag unknown in {unknown} of {} partitions", self.partitions.len()));
        }
        if self.lag > Some(0) && self.min_unread() == 0 {
            text.push_str("; only markers or aborted records are left");
        }
        if self.verdict.is_standstill() || self.verdict == Verdict::NoCommits {
            if history::is_rebalancing(&self.state) {
                text.push_str("; rebalancing now");
            } else if self.members == 0 && self.verdict != Verdict::Stalled {
                text.push_str("; no members");
            }
        }
        if self.deleted_unread > 0 {
            text.push_str(&format!(
                "; {} deleted unread",
                plural(verdict::with_separators(self.deleted_unread), "record")
            ));
        }
        text
    }

    /// Returns the number of partitions whose lag is unknown, for example because they have no leader.
    pub fn unknown_partitions(&self) -> usize {
        self.partitions.iter().filter(|p| p.is_unknown()).count()
    }

    /// Returns the lag without the partitions whose lag is unknown, and without those in which only transaction markers
    /// and aborted records are left.
    pub fn min_unread(&self) -> i64 {
        let has_records = |p: &&PartitionVerdict| p.lag_ms != Some(0) || p.waiting_since_ms.is_some();
        self.partitions.iter().filter(has_records).filter_map(|p| p.lag).sum()
    }

    /// Returns whether a committed offset is past the log end offset, which makes the lag unreliable.
    pub fn is_past_end(&self) -> bool {
        self.partitions.iter().any(|p| matches!(p.verdict, Verdict::PastEnd { .. }))
    }
}

/// A group's position in one partition, with its verdict.
#[derive(Clone, Debug, Serialize)]
pub struct PartitionVerdict {
    /// The offsets and the lag.
    #[serde(flatten)]
    pub standing: PartitionLag,
    /// Age of the oldest unread record, in milliseconds.
    pub lag_ms: Option<i64>,
    /// Timestamp of that record, in milliseconds since the Unix epoch. A live display uses it to keep the age current.
    pub waiting_since_ms: Option<i64>,
    /// Number of records that were deleted before the group read them.
    pub deleted_unread: i64,
    /// The verdict.
    pub verdict: Verdict,
}

impl PartitionVerdict {
    /// Returns whether the first unread record is older than a consumer with default configs leaves it uncommitted.
    #[doc(hidden)]
    pub fn has_old_records(&self) -> bool {
        self.lag_ms.is_none_or(|ms| ms >= verdict::TWO_COMMITS_MS)
    }
}

impl Deref for PartitionVerdict {
    type Target = PartitionLag;

    fn deref(&self) -> &PartitionLag {
        &self.standing
    }
}

/// The measured lags, and the errors for those that could not be measured.
#[derive(Clone, Debug, Default)]
pub struct Lags {
    /// One row per group and topic.
    pub rows: Vec<TopicLag>,
    /// Each failed subject, such as `group billing` or `groups of broker 3`, with its error.
    pub untold: Vec<(String, OpsError)>,
}

/// Maximum sample duration while some brokers do not respond.
const MAX_DEGRADED_SAMPLE: Duration = Duration::from_secs(1);

/// Returns the lag of the given groups, or of all consumer groups, with one row per topic. Waits for `sample` to
/// measure consume rates. A zero `sample` skips that.
///
/// # Errors
/// [`OpsError`] if the cluster is unreachable. A failure of one group, coordinator or partition does not hide the
/// others.
pub async fn lag(cluster: &Cluster, only: Option<&[String]>, sample: Duration) -> Result<Lags> {
    Ok(measure(cluster, only, sample, true).await?.0)
}

/// The deliveries of share groups, by group and topic. `None` if a partition's leader does not report them.
pub type TopicDeliveries = BTreeMap<(String, String), Option<Deliveries>>;

/// Like [`lag`], and also returns the deliveries of share groups.
///
/// # Errors
/// As [`lag`].
pub async fn lag_with_deliveries(
    cluster: &Cluster,
    only: Option<&[String]>,
    sample: Duration,
) -> Result<(Lags, TopicDeliveries)> {
    let (lags, groups) = measure(cluster, only, sample, true).await?;
    let share_groups: BTreeSet<&str> = groups.iter().filter(|g| g.is_share()).map(|g| &*g.group).to_set();
    let rows: Vec<&TopicLag> = lags.rows.iter().filter(|row| share_groups.contains(&*row.group)).collect();
    let mut wanted = Vec::new();
    for row in &rows {
        wanted.extend(row.partitions.iter().map(|p| (&*row.group, &*row.topic, p.partition)));
    }
    let reported = ReportedDeliveries::fetch(cluster, wanted).await;
    let total = |row: &TopicLag| {
        let parts = row.partitions.iter().map(|p| reported.get(&row.group, &row.topic, p.partition));
        ((row.group.clone(), row.topic.clone()), Deliveries::total(parts))
    };
    let deliveries = rows.into_iter().map(total).collect();
    Ok((lags, deliveries))
}

/// Returns the current lag of some groups without reading the offsets topic. This is cheap enough for every metrics
/// scrape, but leaves most verdicts unknown.
///
/// # Errors
/// As [`lag`].
pub async fn current_lag(cluster: &Cluster, groups: &[String]) -> Result<Lags> {
    Ok(measure(cluster, Some(groups), Duration::ZERO, false).await?.0)
}

async fn measure(
    cluster: &Cluster,
    only: Option<&[String]>,
    sample: Duration,
    with_history: bool,
) -> Result<(Lags, Vec<DescribedGroup>)> {
    let mut failures = Vec::new();
    let described = match only {
        None => {
            let (listed, silent) = groups::list_consuming(cluster).await?;
            failures.extend(silent.into_iter().map(|(id, why)| {
                let subject = format!("groups of broker {id}");
                (subject.clone(), why.about(subject))
            }));
            failures.extend(missing_coordinators(cluster).await?);
            let is_reader = |g: &ListedGroup| matches!(g.protocol_type.as_str(), "consumer" | "share" | "streams" | "");
            let readers: Vec<ListedGroup> = listed.into_iter().filter(is_reader).collect();
            groups::describe_listed(cluster, &readers).await?
        }
        Some(names) => groups::describe_any(cluster, names).await?,
    };
    let mut groups = Vec::with_capacity(described.len());
    for (name, result) in described {
        match result {
            Ok(group) => groups.push(group),
            Err(e) => failures.push((subject(&name), e.into())),
        }
    }
    let at = Instant::now();
    let before = groups::offsets_of(cluster, &groups).await?;
    // During an outage, a quick partial result matters more than consume rates.
    let has_no_errors = |offsets: &Result<Vec<PartitionLag>>| {
        offsets.as_ref().is_ok_and(|partitions| partitions.iter().all(|partition| partition.error.is_none()))
    };
    let is_complete = failures.is_empty() && before.iter().all(has_no_errors);
    let sample = if is_complete { sample } else { sample.min(MAX_DEGRADED_SAMPLE) };
    let mut histories = HashMap::new();
    let (read, after) = if sample.is_zero() || groups.is_empty() {
        (None, before)
    } else {
        histories = sample::poll_members(cluster, &mut groups, at, sample).await;
        let seconds = at.elapsed().as_secs_f64();
        let after = groups::offsets_of(cluster, &groups).await?;
        (Some((before, seconds)), after)
    };
    let mut lags_by_group = Vec::with_capacity(after.len());
    for (group, result) in groups.iter().zip(after) {
        lags_by_group.push(result.unwrap_or_else(|e| {
            failures.push((subject(&group.group), e));
            Vec::new()
        }));
    }
    if with_history {
        histories.extend(sample::read_histories(cluster, &groups, &lags_by_group).await);
    }
    let history_ms = TimestampMs::now().0;
    for (group, rows) in groups.iter().zip(&mut lags_by_group).filter(|(_, rows)| rows.is_empty()) {
        let Some(history) = histories.get(&group.group) else { continue };
        let is_active = !group.members.is_empty() || history.rebalance_loop(history_ms).is_some();
        if is_active && !group.is_share() && failures.iter().all(|(failed, _)| *failed != subject(&group.group)) {
            *rows = group.uncommitted_offsets(cluster, history.topics()).await?;
        }
    }
    let all: Vec<&PartitionLag> = lags_by_group.iter().flatten().collect();
    let (waiting, arrival, held) = tokio::join!(
        first_unread(cluster, &lags_by_group),
        async { if sample.is_zero() { estimate_arrival_rates(cluster, &all).await } else { BTreeMap::new() } },
        held_back(cluster, all.iter().copied())
    );
    let time_ms = TimestampMs::now().0;
    let mut rows = Vec::new();
    for (at, (group, partitions)) in groups.iter().zip(&lags_by_group).enumerate() {
        let old = read.as_ref().and_then(|(before, seconds)| Some((before[at].as_ref().ok()?.as_slice(), *seconds)));
        let activities = histories.remove(&group.group).unwrap_or_default().activities(group, partitions, history_ms);
        let now = Snapshot { waiting: &waiting[at], activities: &activities, arrival: &arrival, held: &held, time_ms };
        rows.extend(by_topic(group, partitions, old, &now));
    }
    Ok((Lags { rows, untold: failures }, groups))
}

fn subject(group: &str) -> String {
    format!("group {group}")
}

/// Partition data other than offsets, as of the end of the sample.
struct Snapshot<'a> {
    /// The group's first unread record, by partition.
    waiting: &'a BTreeMap<At, Unread>,
    /// The evidence for each of the group's partitions, in their order.
    activities: &'a [Activity],
    /// The estimate of records produced per second, by partition. Empty if there is a sample.
    arrival: &'a BTreeMap<At, f64>,
    /// Partitions with an open transaction.
    held: &'a BTreeMap<At, HeldBack>,
    /// The current time in milliseconds.
    time_ms: i64,
}

/// Returns a group's lag on each topic. `old` holds its earlier offsets and their age in seconds.
fn by_topic(
    group: &DescribedGroup,
    partitions: &[PartitionLag],
    old: Option<(&[PartitionLag], f64)>,
    now: &Snapshot<'_>,
) -> Vec<TopicLag> {
    let owned: BTreeSet<&At> = group.members.iter().flat_map(|member| &member.assignment).collect();
    // During a rebalance, any member may get any partition.
    let is_settled = group.state == "Stable";
    let is_plausible = |written: &i64| *written <= now.time_ms + MAX_CLOCK_SKEW_MS;
    let facts = |p: &PartitionLag| {
        let at = (p.topic.clone(), p.partition);
        let next = now.waiting.get(&at).and_then(|unread| unread.next);
        Facts {
            standing: p.position(),
            counted: if next == Some(Next::Nothing) { Some(0) } else { p.lag },
            is_read: !group.members.is_empty() && (!is_settled || owned.contains(&at)),
            waits_ms: next.and_then(Next::written).filter(is_plausible).map(|since| lag_ms(since, now.time_ms)),
            in_rate: old
                .and_then(|(before, seconds)| Some((p.end? - find_partition(before, p)?.end?).max(0) as f64 / seconds)),
            watched: old.and_then(|(before, seconds)| {
                let before = find_partition(before, p)?;
                Some(Watched { seconds, moved: p.committed? - before.committed?, lag_before: before.lag? })
            }),
        }
    };
    let known: Vec<_> = partitions.iter().zip(now.activities).map(|(p, activity)| (p, facts(p), activity)).collect();
    let mut readers: BTreeMap<Option<usize>, Reader> = BTreeMap::new();
    known.iter().for_each(|(p, facts, activity)| readers.entry(p.member).or_default().add_with(facts, activity));
    // Rows are sorted by topic and partition.
    let topics = known.chunk_by(|(a, ..), (b, ..)| a.topic == b.topic);
    topics.map(|topic| row(group, topic, &readers, old.is_some(), now)).collect()
}

/// Returns the age at `now` of a record with the timestamp `since`.
pub fn lag_ms(since: i64, now: i64) -> i64 {
    (now - since).max(0)
}

fn row(
    group: &DescribedGroup,
    partitions: &[(&PartitionLag, Facts, &Activity)],
    readers: &BTreeMap<Option<usize>, Reader>,
    is_sampled: bool,
    now: &Snapshot<'_>,
) -> TopicLag {
    let evaluated = |(p, facts, activity): &(&PartitionLag, Facts, &Activity)| {
        let unread = now.waiting.get(&(p.topic.clone(), p.partition));
        let waiting_since_ms = unread.and_then(|unread| unread.next?.written());
        let waits_ms = waiting_since_ms.map(|since| lag_ms(since, now.time_ms));
        let (verdict, drains_in_s) = match p.reason() {
            Some(reason) => (Verdict::Untold { reason }, None),
            None => evaluate_with(facts, &readers.get(&p.member).copied().unwrap_or_default(), activity),
        };
        let mut evaluated = PartitionVerdict {
            standing: (*p).clone(),
            lag_ms: if facts.counted == Some(0) { Some(0) } else { waits_ms },
            waiting_since_ms,
            deleted_unread: p.position().map_or(0, |standing| standing.deleted_unread()),
            verdict,
        };
        evaluated.apply_held_back(now.held, unread.map(|unread| unread.offset), activity);
        (evaluated, drains_in_s)
    };
    // A sum over some of the partitions would understate each figure just when it matters most.
    let is_complete = partitions.iter().all(|(p, ..)| !p.is_unknown());
    let out_rates = partitions.iter().filter_map(|(_, facts, activity)| verdict::out_rate(facts, activity));
    let out_rate = out_rates.fold(0.0, |a, b| a + b);
    let estimate = |p: &PartitionLag| now.arrival.get(&(p.topic.clone(), p.partition)).copied();
    let in_rate =
        partitions.iter().filter_map(|(p, facts, _)| facts.in_rate.or_else(|| estimate(p))).reduce(|a, b| a + b);
    let (partitions, drains): (Vec<PartitionVerdict>, Vec<Option<f64>>) = partitions.iter().map(evaluated).unzip();
    let (verdict, worst) = worst_verdict(&partitions);
    TopicLag {
        group: group.group.clone(),
        topic: partitions[0].topic.clone(),
        state: group.state.clone(),
        members: group.members.len(),
        lag: partitions.iter().filter_map(|p| p.lag).reduce(|a, b| a + b).filter(|_| is_complete),
        lag_ms: partitions.iter().filter_map(|p| p.lag_ms).max().filter(|_| is_complete),
        deleted_unread: partitions.iter().map(|p| p.deleted_unread).sum(),
        in_rate: in_rate.filter(|_| is_complete),
        out_rate: (is_sampled && is_complete).then_some(out_rate),
        // The topic is drained when its last partition is.
        drains_in_s: drains.into_iter().flatten().reduce(f64::max).filter(|_| verdict.is_ok()),
        verdict,
        worst,
        partitions,
    }
}

/// Finds the same partition in another sorted sample.
fn find_partition<'a>(rows: &'a [PartitionLag], wanted: &PartitionLag) -> Option<&'a PartitionLag> {
    let at = rows.binary_search_by(|row| (&row.topic, row.partition).cmp(&(&wanted.topic, wanted.partition)));
    at.ok().map(|at| &rows[at])
}

/// Returns the worst verdict among a topic's partitions, and the partitions that have it, largest lag first. The list
/// is empty if the verdict applies to all.
fn worst_verdict(partitions: &[PartitionVerdict]) -> (Verdict, Vec<i32>) {
    let severity = partitions.iter().map(|p| p.verdict.severity()).max().unwrap_or(0);
    let mut alike: Vec<&PartitionVerdict> = partitions.iter().filter(|p| p.verdict.severity() == severity).collect();
    alike.sort_rows_by_key(|p| std::cmp::Reverse(p.lag));
    let verdict = alike.first().map_or(Verdict::Ok, |p| p.verdict.clone());
    if alike.len() == partitions.len() && !(verdict.is_partition_specific() && partitions.len() > 1) {
        return (verdict, Vec::new());
    }
    (verdict, alike.iter().map(|p| p.partition).collect())
}

/// Estimates each partition's arrival rate over the last minute from record timestamps. It misses backfilled records.
async fn estimate_arrival_rates(cluster: &Cluster, rows: &[&PartitionLag]) -> BTreeMap<At, f64> {
    let since = TimestampMs::now() + -(ARRIVAL_WINDOW.as_millis() as i64);
    let wanted = rows.iter().map(|row| ((row.topic.clone(), row.partition), OffsetAt::Time(since)));
    let Ok(found) = cluster.list_offsets(wanted.collect::<Vec<_>>(), Isolation::ReadUncommitted).await else {
        return BTreeMap::new();
    };
    let rate = |row: &&PartitionLag| {
        let at = (row.topic.clone(), row.partition);
        let first = found.get(&at)?.as_ref().ok()?.offset;
        let arrived = if first < 0 { 0 } else { row.end? - first };
        Some((at, arrived.max(0) as f64 / ARRIVAL_WINDOW.as_secs_f64()))
    };
    rows.iter().filter_map(rate).collect()
}

#[cfg(test)]
mod tests;

pub use crate::compat::lag::*;
