//! Caches the recent commits and rebalances of groups, because reading them means scanning the offsets topic.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use logbus_client::{At, Cluster};
use logbus_ops::groups::{DescribedGroup, PartitionLag};
use logbus_ops::lag::{self, Activity};

const MIN_INTERVAL: Duration = Duration::from_secs(10);
/// The next scan waits this many times as long as the last one took, so that a busy cluster is scanned less often.
const IDLE_FACTOR: u32 = 100;

/// The result of the last scan.
#[derive(Debug, Default)]
pub(super) struct ActivityCache {
    expires: Option<Instant>,
    /// The evidence by group and partition, with the committed offset that it is about.
    groups: HashMap<String, BTreeMap<At, (Option<i64>, Activity)>>,
}

impl ActivityCache {
    /// Scans again if the last result has expired.
    pub(super) async fn refresh(&mut self, cluster: &Cluster, groups: &[DescribedGroup], rows: &[Vec<PartitionLag>]) {
        let started = Instant::now();
        if self.expires.is_some_and(|expires| started < expires) {
            return;
        }
        let activities = lag::activities(cluster, groups, rows).await;
        self.groups.clear();
        for ((group, rows), activities) in groups.iter().zip(rows).zip(activities) {
            let entry = |row: &PartitionLag| {
                let at = (row.topic.clone(), row.partition);
                let activity = *activities.get(&at)?;
                Some((at, (row.committed, activity)))
            };
            self.groups.insert(group.group.clone(), rows.iter().filter_map(entry).collect());
        }
        self.expires = Some(Instant::now() + MIN_INTERVAL.max(started.elapsed() * IDLE_FACTOR));
    }

    /// Returns the evidence about a group on one partition.
    pub(super) fn get(&self, group: &DescribedGroup, row: &PartitionLag) -> Activity {
        let cached = self.groups.get(&group.group).and_then(|all| all.get(&(row.topic.clone(), row.partition)));
        let activity = match cached {
            Some((committed, activity)) if *committed == row.committed => *activity,
            Some((_, activity)) => activity.after_commit(),
            None => Activity::default(),
        };
        activity.in_state_of(group)
    }
}
