//! Caches the recent commits and rebalances of groups, because reading them means scanning the offsets topic.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use super::parts::ByPartition;
use super::poller::now_ms;
use super::positions::Polled;
use logbus_client::{At, Cluster};
use logbus_lag::{GroupHistory, Jump, Policy, ReadError};
use logbus_ops::groups::{DescribedGroup, PartitionLag};
use logbus_ops::lag::{self, Activity, Extent, Histories};

const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// The next scan waits this many times as long as the last one took, so that a busy cluster is scanned less often.
const IDLE_FACTOR: u32 = 100;

/// The result of the last scan.
#[derive(Debug, Default)]
pub(super) struct ActivityCache {
    expires: Option<Instant>,
    groups: HashMap<String, GroupEvidence>,
    /// The records that were produced per second before the first poll. Later polls measure that themselves.
    in_rates: ByPartition<f64>,
    /// The changes of members that a sample has seen. They stand in for an offsets topic that cannot be read.
    polled_members: HashMap<String, GroupHistory>,
    /// The topics of groups that no poll has seen with a subscription or a commit.
    pub(super) found_topics: Vec<(String, Vec<String>)>,
}

#[derive(Debug)]
struct GroupEvidence {
    at: i64,
    error: Option<ReadError>,
    /// Sorted by topic.
    topics: Vec<TopicEvidence>,
}

#[derive(Debug)]
struct TopicEvidence {
    topic: String,
    /// Each partition's index, the committed offset that the evidence is about, and the evidence.
    partitions: Vec<(i32, Option<i64>, Activity)>,
}

impl ActivityCache {
    /// Scans the last hour of the groups with unread records, if the last result has expired.
    pub(super) async fn refresh(&mut self, cluster: &Cluster, groups: &[Polled<'_>], policy: &Policy) {
        let started = Instant::now();
        if self.expires.is_some_and(|expires| started < expires) {
            return;
        }

        let wanted = groups.iter().filter(|(_, rows)| needs_history(rows));
        let histories = Histories::read(cluster, &names(wanted), Extent::HOUR).await;
        let activities = lag::summarize(cluster, &histories.complete, groups, policy).await;

        self.groups.clear();
        self.in_rates = ByPartition::new();
        self.store(groups, activities, &histories);
        self.finish_scan(started);
    }

    /// Replaces the evidence about some groups with that of these histories, and looks for jumps in them.
    pub(super) async fn replace(
        &mut self,
        cluster: &Cluster,
        groups: &[Polled<'_>],
        histories: &mut Histories,
        policy: &Policy,
    ) {
        for (group, _) in groups {
            if let Some(polled) = self.polled_members.get(&group.group) {
                histories.complete.entry(group.group.clone()).or_insert_with(|| polled.clone());
            }
        }

        let mut activities = lag::summarize(cluster, &histories.complete, groups, policy).await;
        let now = now_ms();
        for ((group, rows), activities) in groups.iter().zip(&mut activities) {
            let Some(history) = histories.complete.get(&group.group) else { continue };
            for (row, activity) in rows.iter().zip(activities) {
                activity.jump = jump(history, row, now);
            }
        }
        self.store(groups, activities, histories);
    }

    /// Sets the time of the next scan, after one that has begun at `started`.
    pub(super) fn finish_scan(&mut self, started: Instant) {
        self.expires = Some(Instant::now() + MIN_INTERVAL.max(started.elapsed() * IDLE_FACTOR));
    }

    fn store(&mut self, groups: &[Polled<'_>], activities: Vec<Vec<Activity>>, histories: &Histories) {
        let at = now_ms();
        for (&(group, rows), activities) in groups.iter().zip(activities) {
            let history = histories.complete.get(&group.group);
            if let Some(history) = history.filter(|_| rows.is_empty() && !group.is_share()) {
                let topics = history.uncommitted_topics(!group.members.is_empty(), at);
                self.found_topics.extend((!topics.is_empty()).then(|| (group.group.clone(), topics.to_vec())));
            }

            let mut activities = activities.into_iter();
            let of_topic = |rows: &[PartitionLag]| {
                // The group's state supplies the rest, so most entries need not be stored.
                let none = Activity::default().on_topic_of(group, &rows[0].topic);
                let known = rows.iter().zip(&mut activities).filter(|(_, activity)| *activity != none);
                let mut partitions =
                    Vec::from_iter(known.map(|(row, activity)| (row.partition, row.committed, activity)));
                partitions.shrink_to_fit();
                TopicEvidence { topic: rows[0].topic.clone(), partitions }
            };
            let topics = rows.chunk_by(|a, b| a.topic == b.topic).map(of_topic).collect();

            let is_read = history.is_some_and(|history| history.covered_from_ms().is_some());
            let error = histories.error.filter(|_| !is_read);
            self.groups.insert(group.group.clone(), GroupEvidence { at, error, topics });
        }
    }

    /// Returns the rows whose arrival rate is unknown.
    pub(super) fn without_rate<'a>(&self, groups: &[Polled<'a>]) -> Vec<&'a PartitionLag> {
        groups.iter().flat_map(|(_, rows)| *rows).filter(|row| self.in_rate(row).is_none()).collect()
    }

    pub(super) fn add_rates(&mut self, rates: BTreeMap<At, f64>) {
        for ((topic, partition), rate) in rates {
            self.in_rates.entry(topic).or_default().insert(partition, rate);
        }
    }

    pub(super) fn in_rate(&self, row: &PartitionLag) -> Option<f64> {
        self.in_rates.get(&row.topic)?.get(&row.partition).copied()
    }

    /// Adds the members of a poll.
    pub(super) fn note_members(&mut self, groups: &[DescribedGroup]) {
        let now = now_ms();
        for group in groups {
            let history = self.polled_members.entry(group.group.clone()).or_default();
            history.observe_members(now, group.members.iter().map(|member| member.id.clone()).collect());
            history.subscribe(now, group.members.iter().map(|member| (member.id.clone(), member.subscribed.clone())));
        }
    }

    /// Returns the evidence about a group on one partition.
    pub(super) fn get(&self, group: &DescribedGroup, row: &PartitionLag, now: i64) -> Activity {
        let known = self.groups.get(&group.group);
        let cached = known.and_then(|GroupEvidence { topics, .. }| {
            let partitions = &topics[topics.binary_search_by(|of| of.topic.cmp(&row.topic)).ok()?].partitions;
            Some(&partitions[partitions.binary_search_by_key(&row.partition, |(index, ..)| *index).ok()?])
        });

        let age_ms = known.map_or(0, |known| now - known.at);
        let activity = match cached {
            Some((_, committed, activity)) if *committed == row.committed => activity.aged(age_ms),
            Some((.., activity)) => activity.aged(age_ms).after_commit(),
            None => Activity::default(),
        };
        let history_error = known.and_then(|known| known.error);
        Activity { in_rate: self.in_rate(row), history_error, ..activity.on_topic_of(group, &row.topic) }
    }
}

/// Returns the IDs of the groups that have a history. Share groups have none.
pub(super) fn names<'a, 'b: 'a>(groups: impl IntoIterator<Item = &'a Polled<'b>>) -> Vec<&'b str> {
    groups.into_iter().filter(|(group, _)| !group.is_share()).map(|(group, _)| group.group.as_str()).collect()
}

/// Returns whether a group's history can change its verdict: it has unread records, or no known partitions.
fn needs_history(rows: &[PartitionLag]) -> bool {
    let has_unread = |row: &PartitionLag| row.lag > Some(0) || row.position().is_some_and(|p| p.deleted_unread() > 0);
    rows.is_empty() || rows.iter().any(has_unread)
}

/// Returns the commit that has jumped from an offset which is now deleted.
fn jump(history: &GroupHistory, row: &PartitionLag, now: i64) -> Option<Jump> {
    let start = row.start.filter(|start| *start > 0)?;
    history.jump(&row.topic, row.partition, now).filter(|jump| jump.from < start)
}
