//! Caches the recent commits and rebalances of groups, because reading them means scanning the offsets topic.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use logbus_client::Cluster;
use logbus_lag::Policy;
use logbus_ops::groups::{DescribedGroup, PartitionLag};
use logbus_ops::lag::{self, Activity, Scan, ScannedGroup};

const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// The next scan waits this many times as long as the last one took, so that a busy cluster is scanned less often.
const IDLE_FACTOR: u32 = 100;

/// The result of the last scan.
#[derive(Debug, Default)]
pub(super) struct ActivityCache {
    expires: Option<Instant>,
    scanned: Option<Instant>,
    /// The evidence by group, sorted by topic and partition.
    groups: HashMap<String, Vec<TopicEvidence>>,
    /// The topics of groups that no poll has seen with a subscription or a commit.
    pub(super) found_topics: Vec<(String, Vec<String>)>,
}

#[derive(Debug)]
struct TopicEvidence {
    topic: String,
    /// Each partition's index, the committed offset that the evidence is about, and the evidence.
    partitions: Vec<(i32, Option<i64>, Activity)>,
}

impl ActivityCache {
    /// Scans again if the last result has expired.
    pub(super) async fn refresh(
        &mut self,
        cluster: &Cluster,
        groups: &[DescribedGroup],
        rows: &[Vec<PartitionLag>],
        policy: &Policy,
    ) {
        let started = Instant::now();
        if self.expires.is_some_and(|expires| started < expires) {
            return;
        }
        let scan = if self.groups.is_empty() { Scan::First } else { Scan::Recent };
        let scanned = lag::scan_activities(cluster, groups, rows, policy, scan).await;
        self.groups.clear();
        self.scanned = Some(Instant::now());
        for ((group, rows), ScannedGroup { activities, uncommitted_topics }) in groups.iter().zip(rows).zip(scanned) {
            if !uncommitted_topics.is_empty() {
                self.found_topics.push((group.group.clone(), uncommitted_topics));
            }
            let entry = |row: &PartitionLag| {
                let activity = *activities.get(&(row.topic.clone(), row.partition))?;
                // The group's state supplies the rest, so most entries need not be stored.
                let is_evidence = activity != Activity::default().on_topic_of(group, &row.topic);
                is_evidence.then_some((row.partition, row.committed, activity))
            };
            let of_topic = |rows: &[PartitionLag]| {
                let mut partitions: Vec<_> = rows.iter().filter_map(entry).collect();
                partitions.shrink_to_fit();
                TopicEvidence { topic: rows[0].topic.clone(), partitions }
            };
            self.groups.insert(group.group.clone(), rows.chunk_by(|a, b| a.topic == b.topic).map(of_topic).collect());
        }
        self.expires = Some(Instant::now() + MIN_INTERVAL.max(started.elapsed() * IDLE_FACTOR));
    }

    /// Returns the evidence about a group on one partition.
    pub(super) fn get(&self, group: &DescribedGroup, row: &PartitionLag) -> Activity {
        let cached = self.groups.get(&group.group).and_then(|topics| {
            let partitions = &topics[topics.binary_search_by(|of| of.topic.cmp(&row.topic)).ok()?].partitions;
            Some(&partitions[partitions.binary_search_by_key(&row.partition, |(index, ..)| *index).ok()?])
        });
        let age_ms = self.scanned.map_or(0, |at| at.elapsed().as_millis() as i64);
        let activity = match cached {
            Some((_, committed, activity)) if *committed == row.committed => activity.aged(age_ms),
            Some((.., activity)) => activity.aged(age_ms).after_commit(),
            None => Activity::default(),
        };
        activity.on_topic_of(group, &row.topic)
    }
}
