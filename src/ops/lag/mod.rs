//! Lag that means something: records, seconds, rates, the time to drain, and a verdict with its reason.

mod held;
mod position;
mod verdict;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::time::{Duration, Instant};

use serde::Serialize;

pub use held::held_back;
pub use position::GroupPosition;
pub use verdict::{Facts, Reader, Verdict, Watched, judge};

use crate::groups::{self, DescribedGroup, ListedGroup, PartitionLag};
use crate::transactions::HeldBack;
use crate::{OpsError, Result};
use logbus_client::{At, Cluster, Isolation, OffsetAt};
use logbus_model::{SortRows as _, TimestampMs};

pub use waiting::{Next, since as waiting_since};

/// How far back the rate of arrival is measured.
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
    /// Its members.
    pub members: usize,
    /// Records not read yet, with those of partitions where nothing was ever committed; `None` when no partition tells.
    pub lag: Option<i64>,
    /// How long the oldest record that was not read has been waiting, in milliseconds.
    pub lag_ms: Option<i64>,
    /// Records that were deleted before the group had read them.
    pub deleted_unread: i64,
    /// Records that arrive a second, over the last minute.
    pub in_rate: Option<f64>,
    /// Records read a second, over the sample.
    pub out_rate: Option<f64>,
    /// Seconds until nothing waits, at these rates.
    pub drains_in_s: Option<f64>,
    /// What to think of it: the verdict on its worst partition.
    pub verdict: Verdict,
    /// The partitions that the verdict is about, the one that is furthest behind first; none when it is about all.
    pub worst: Vec<i32>,
    /// Each partition.
    pub partitions: Vec<JudgedPartition>,
}

impl TopicLag {
    /// The verdict, and which partitions it is about.
    pub fn reason(&self) -> String {
        let places = match *self.worst {
            [] => None,
            [one] => Some(format!("{}-{one}", self.topic)),
            [first, ref more @ ..] => Some(format!("{}-{first} and {} more", self.topic, more.len())),
        };
        let mut text = match (&self.verdict, places) {
            // Beside the rate at which it reads the others, "commits nothing" would be a contradiction.
            (Verdict::Stalled, Some(places)) => format!("stalled: commits nothing in {places}"),
            (verdict, Some(places)) => format!("{verdict} ({places})"),
            (verdict, None) => verdict.to_string(),
        };
        if self.deleted_unread > 0 {
            text.push_str(&format!("; {} records were deleted unread", verdict::grouped(self.deleted_unread)));
        }
        text
    }

    /// Whether the group stands past the end of a partition, so that its lag says little.
    pub fn is_past_end(&self) -> bool {
        self.partitions.iter().any(|p| matches!(p.verdict, Verdict::PastEnd { .. }))
    }
}

/// Where a group stands in a partition, and what to think of it.
#[derive(Clone, Debug, Serialize)]
pub struct JudgedPartition {
    /// Where it stands.
    #[serde(flatten)]
    pub standing: PartitionLag,
    /// How long the oldest record that was not read has been waiting, in milliseconds.
    pub lag_ms: Option<i64>,
    /// When that record was written, in milliseconds since 1970: who shows the lag for longer lets it grow by this.
    pub waiting_since_ms: Option<i64>,
    /// Records that were deleted before the group had read them.
    pub deleted_unread: i64,
    /// What to think of it.
    pub verdict: Verdict,
}

impl Deref for JudgedPartition {
    type Target = PartitionLag;

    fn deref(&self) -> &PartitionLag {
        &self.standing
    }
}

/// What is known of the lag of groups, and what is not.
#[derive(Clone, Debug, Default)]
pub struct Lags {
    /// A row a group and topic.
    pub rows: Vec<TopicLag>,
    /// What did not answer, `group billing` or `groups of broker 3`, and why.
    pub untold: Vec<(String, OpsError)>,
}

/// How long groups are watched at most while brokers are missing.
const SAMPLE_IN_TROUBLE: Duration = Duration::from_secs(1);

/// The lag of some groups, or of all consumer groups, a row a topic. Waits for `sample` to see how fast they read;
/// zero leaves that out.
///
/// # Errors
/// [`OpsError`] when the cluster cannot be asked. What one group, coordinator or partition does not tell hides no other.
pub async fn lag(cluster: &Cluster, only: Option<&[String]>, sample: Duration) -> Result<Lags> {
    let mut untold = Vec::new();
    let described = match only {
        None => {
            let (listed, silent) = groups::list(cluster, &[], &[]).await?;
            untold.extend(silent.into_iter().map(|(id, why)| {
                let subject = format!("groups of broker {id}");
                (subject.clone(), why.about(subject))
            }));
            let is_reader = |g: &ListedGroup| matches!(g.protocol_type.as_str(), "consumer" | "share" | "streams" | "");
            let readers: Vec<ListedGroup> = listed.into_iter().filter(is_reader).collect();
            groups::describe_listed(cluster, &readers).await?
        }
        Some(names) => groups::describe_any(cluster, names).await?,
    };
    let mut groups = Vec::with_capacity(described.len());
    for (name, answer) in described {
        match answer {
            Ok(group) => groups.push(group),
            Err(e) => untold.push((subject(&name), e.into())),
        }
    }
    let at = Instant::now();
    let before = groups::offsets_of(cluster, &groups).await?;
    // Where brokers do not tell all, what is known is wanted now, and how fast somebody reads later.
    let tells_all = |offsets: &Result<Vec<PartitionLag>>| {
        offsets.as_ref().is_ok_and(|partitions| partitions.iter().all(|partition| partition.error.is_none()))
    };
    let is_whole = untold.is_empty() && before.iter().all(tells_all);
    let sample = if is_whole { sample } else { sample.min(SAMPLE_IN_TROUBLE) };
    let (read, after) = if sample.is_zero() || groups.is_empty() {
        (None, before)
    } else {
        tokio::time::sleep(sample.saturating_sub(at.elapsed())).await;
        let seconds = at.elapsed().as_secs_f64();
        let after = groups::offsets_of(cluster, &groups).await?;
        (Some((before, seconds)), after)
    };
    let mut standing = Vec::with_capacity(after.len());
    for (group, told) in groups.iter().zip(after) {
        standing.push(told.unwrap_or_else(|e| {
            untold.push((subject(&group.group), e));
            Vec::new()
        }));
    }
    let all: Vec<&PartitionLag> = standing.iter().flatten().collect();
    let (waiting, arrival, held) = tokio::join!(
        waiting::since(cluster, &standing),
        arrival(cluster, &all),
        held_back(cluster, all.iter().copied())
    );
    let time_ms = TimestampMs::now().0;
    let mut rows = Vec::new();
    for (at, (group, partitions)) in groups.iter().zip(&standing).enumerate() {
        let old = read.as_ref().and_then(|(before, seconds)| Some((before[at].as_ref().ok()?.as_slice(), *seconds)));
        let now = Now { waiting: &waiting[at], arrival: &arrival, held: &held, time_ms };
        rows.extend(by_topic(group, partitions, old, &now));
    }
    Ok(Lags { rows, untold })
}

fn subject(group: &str) -> String {
    format!("group {group}")
}

/// What the cluster says of partitions beside their ends.
struct Now<'a> {
    /// By topic and partition, what a group reads next.
    waiting: &'a BTreeMap<At, Next>,
    /// By topic and partition, records that arrive a second.
    arrival: &'a BTreeMap<At, f64>,
    /// Partitions in which a transaction is open.
    held: &'a BTreeMap<At, HeldBack>,
    /// The time, in milliseconds.
    time_ms: i64,
}

/// A group's lag on each topic; `old` is where it stood, and so many seconds ago.
fn by_topic(
    group: &DescribedGroup,
    partitions: &[PartitionLag],
    old: Option<(&[PartitionLag], f64)>,
    now: &Now<'_>,
) -> Vec<TopicLag> {
    let owned: BTreeSet<&At> = group.members.iter().flat_map(|member| &member.assignment).collect();
    // While partitions are shared out, any member may get any.
    let is_settled = group.state == "Stable";
    let facts = |p: &PartitionLag| {
        let at = (p.topic.clone(), p.partition);
        let next = now.waiting.get(&at);
        Facts {
            standing: p.standing(),
            counted: if next == Some(&Next::Nothing) { Some(0) } else { p.lag },
            is_read: !group.members.is_empty() && (!is_settled || owned.contains(&at)),
            waits_ms: next.and_then(|next| next.written()).map(|since| lag_ms(since, now.time_ms)),
            in_rate: now.arrival.get(&at).copied(),
            watched: old.and_then(|(before, seconds)| {
                let before = find(before, p)?;
                Some(Watched { seconds, moved: p.committed? - before.committed?, lag_before: before.lag? })
            }),
        }
    };
    let known: Vec<(&PartitionLag, Facts)> = partitions.iter().map(|p| (p, facts(p))).collect();
    let mut readers: BTreeMap<Option<usize>, Reader> = BTreeMap::new();
    known.iter().for_each(|(p, facts)| readers.entry(p.member).or_default().add(facts));
    // Rows come by topic and partition.
    let topics = known.chunk_by(|(a, _), (b, _)| a.topic == b.topic);
    topics.map(|topic| row(group, topic, &readers, old.map(|(_, seconds)| seconds), now)).collect()
}

/// For how long a record that was written at `since` has been waiting.
pub fn lag_ms(since: i64, now: i64) -> i64 {
    (now - since).max(0)
}

fn row(
    group: &DescribedGroup,
    partitions: &[(&PartitionLag, Facts)],
    readers: &BTreeMap<Option<usize>, Reader>,
    seconds: Option<f64>,
    now: &Now<'_>,
) -> TopicLag {
    let judged = |(p, facts): &(&PartitionLag, Facts)| {
        let (verdict, drains_in_s) = match p.reason() {
            Some(reason) => (Verdict::Untold { reason }, None),
            None => judge(facts, &readers.get(&p.member).copied().unwrap_or_default()),
        };
        let mut judged = JudgedPartition {
            standing: (*p).clone(),
            lag_ms: if facts.counted == Some(0) { Some(0) } else { facts.waits_ms },
            waiting_since_ms: now.waiting.get(&(p.topic.clone(), p.partition)).and_then(|next| next.written()),
            deleted_unread: p.standing().map_or(0, |standing| standing.deleted_unread()),
            verdict,
        };
        judged.explain(now.held);
        (judged, drains_in_s)
    };
    let read: i64 = partitions.iter().filter_map(|(_, facts)| Some(facts.watched?.moved.max(0))).sum();
    let in_rate = partitions.iter().filter_map(|(_, facts)| facts.in_rate).reduce(|a, b| a + b);
    let (partitions, drains): (Vec<JudgedPartition>, Vec<Option<f64>>) = partitions.iter().map(judged).unzip();
    let (verdict, worst) = worst(&partitions);
    TopicLag {
        group: group.group.clone(),
        topic: partitions[0].topic.clone(),
        state: group.state.clone(),
        members: group.members.len(),
        lag: partitions.iter().filter_map(|p| p.lag).reduce(|a, b| a + b),
        lag_ms: partitions.iter().filter_map(|p| p.lag_ms).max(),
        deleted_unread: partitions.iter().map(|p| p.deleted_unread).sum(),
        in_rate,
        out_rate: seconds.map(|seconds| read as f64 / seconds),
        // It is done when its last partition is.
        drains_in_s: drains.into_iter().flatten().reduce(f64::max).filter(|_| verdict.is_ok()),
        verdict,
        worst,
        partitions,
    }
}

/// The row of the same partition at another look.
fn find<'a>(rows: &'a [PartitionLag], wanted: &PartitionLag) -> Option<&'a PartitionLag> {
    let at = rows.binary_search_by(|row| (&row.topic, row.partition).cmp(&(&wanted.topic, wanted.partition)));
    at.ok().map(|at| &rows[at])
}

/// What to think of a topic: a group is as well as the worst of its partitions. The second is which these are, the one
/// with the largest lag first; none where all are alike.
fn worst(partitions: &[JudgedPartition]) -> (Verdict, Vec<i32>) {
    let severity = partitions.iter().map(|p| p.verdict.severity()).max().unwrap_or(0);
    let mut alike: Vec<&JudgedPartition> = partitions.iter().filter(|p| p.verdict.severity() == severity).collect();
    alike.sort_rows_by_key(|p| std::cmp::Reverse(p.lag));
    let verdict = alike.first().map_or(Verdict::Ok, |p| p.verdict.clone());
    if alike.len() == partitions.len() && !(verdict.has_figure() && partitions.len() > 1) {
        return (verdict, Vec::new());
    }
    (verdict, alike.iter().map(|p| p.partition).collect())
}

/// Records that arrived a second in each partition over the last minute: the log's own times tell it without waiting.
async fn arrival(cluster: &Cluster, rows: &[&PartitionLag]) -> BTreeMap<At, f64> {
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
mod tests {
    use super::*;
    use crate::groups::Member;
    use crate::transactions::Producer;

    /// A partition with 1000 records, of which so many are read.
    fn standing(partition: i32, committed: i64) -> PartitionLag {
        PartitionLag {
            topic: "t".into(),
            partition,
            committed: Some(committed),
            leader_epoch: None,
            start: Some(0),
            end: Some(1_000),
            lag: Some(1_000 - committed),
            member: Some(0),
            error: None,
        }
    }

    fn group(partitions: i32) -> DescribedGroup {
        let member = Member {
            id: "m".into(),
            instance_id: None,
            client_id: String::new(),
            host: String::new(),
            subscribed: Vec::new(),
            assignment: (0..partitions).map(|p| ("t".to_owned(), p)).collect(),
            target: Vec::new(),
            epoch: None,
            upgraded: None,
        };
        DescribedGroup {
            group: "g".into(),
            kind: "Classic",
            state: "Stable".into(),
            protocol_type: "consumer".into(),
            assignor: String::new(),
            coordinator: 1,
            coordinator_address: String::new(),
            group_epoch: None,
            assignment_epoch: None,
            members: vec![member],
        }
    }

    fn judged(before: &[PartitionLag], after: &[PartitionLag]) -> TopicLag {
        judged_beside(&BTreeMap::new(), before, after)
    }

    fn judged_beside(held: &BTreeMap<At, HeldBack>, before: &[PartitionLag], after: &[PartitionLag]) -> TopicLag {
        let (waiting, arrival) = (BTreeMap::new(), BTreeMap::new());
        let now = Now { waiting: &waiting, arrival: &arrival, held, time_ms: 0 };
        by_topic(&group(24), after, Some((before, 10.0)), &now).remove(0)
    }

    #[test]
    fn one_stuck_partition_of_many_is_seen_and_named() {
        let mut before: Vec<_> = (0..24).map(|p| standing(p, 1_000)).collect();
        let mut after = before.clone();
        (before[7], after[7]) = (standing(7, 100), standing(7, 100));
        let told = judged(&before, &after);
        assert_eq!(told.reason(), "stalled: commits nothing in t-7");
        assert_eq!((told.drains_in_s, told.worst.as_slice()), (None, &[7][..]));
        after[9] = standing(9, 40);
        assert_eq!(judged(&before, &after).reason(), "rewound: went back by 960 records (t-9)");
    }

    #[test]
    fn who_works_off_one_partition_after_the_other_is_not_called_stalled() {
        let before: Vec<_> = (0..24).map(|p| standing(p, 100)).collect();
        let mut after = before.clone();
        after[3] = standing(3, 900);
        let told = judged(&before, &after);
        assert_eq!((told.out_rate, &told.verdict), (Some(80.0), &Verdict::OthersFirst { seconds: 10 }));
    }

    #[test]
    fn who_waits_for_a_transaction_to_end_is_not_called_stalled() {
        let held = HeldBack {
            topic: "t".into(),
            partition: 3,
            stable_offset: 400,
            end_offset: 1_000,
            producer: Some(Producer {
                producer_id: 7,
                producer_epoch: 0,
                coordinator_epoch: 0,
                last_sequence: 0,
                last_timestamp_ms: 0,
                transaction_start: Some(400),
            }),
            transaction: None,
        };
        let beside = |committed| {
            let same: Vec<_> = (0..4).map(|p| standing(p, if p == 3 { committed } else { 1_000 })).collect();
            judged_beside(&BTreeMap::from([(("t".to_owned(), 3), held.clone())]), &same, &same).reason()
        };
        assert_eq!(beside(400), "held back: waits for a transaction of producer 7 that hangs (t-3)");
        assert_eq!(beside(399), "stalled: commits nothing in t-3", "there is one more that it may read");
    }

    #[test]
    fn records_that_nobody_committed_or_that_are_gone_are_told() {
        let mut now = vec![standing(0, 1_000), PartitionLag { committed: None, lag: Some(1_000), ..standing(1, 0) }];
        let told = judged(&now, &now);
        assert_eq!((told.lag, told.reason().as_str()), (Some(1_000), "no offset committed (t-1)"));
        now[1] = PartitionLag { committed: Some(10), start: Some(1_000), lag: Some(0), ..standing(1, 10) };
        let told = judged(&now, &now);
        assert_eq!((told.lag, told.reason().as_str()), (Some(0), "ok; 990 records were deleted unread"));
        now[1] = PartitionLag { committed: Some(5_000), lag: Some(1_000), ..standing(1, 0) };
        let told = judged(&now, &now);
        assert_eq!((told.is_past_end(), told.verdict.is_ok()), (true, false), "{}", told.reason());
    }

    #[test]
    fn what_is_so_of_all_partitions_names_none() {
        let same: Vec<_> = (0..24).map(|p| standing(p, 100)).collect();
        assert_eq!(judged(&same, &same).reason(), "stalled: has members, commits nothing");
        let mut dark = same.clone();
        dark[3] = PartitionLag {
            end: None,
            lag: None,
            error: Some(logbus_model::ErrorCode::LeaderNotAvailable),
            ..standing(3, 5)
        };
        let done: Vec<_> = dark.iter().map(|p| PartitionLag { lag: p.lag.map(|_| 0), ..p.clone() }).collect();
        assert_eq!(judged(&same, &done).reason(), "not known: no leader (t-3)");
    }
}
