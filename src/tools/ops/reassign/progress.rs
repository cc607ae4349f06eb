//! Reassignment progress in bytes: the size of the new replicas compared with the leader's.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::requests::{self, Moving, OnDisk};
use crate::Result;
use logbus_client::{At, Cluster, Topics};
use logbus_model::CollectRows as _;

/// The progress of one partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionProgress {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// All replicas, including those being removed.
    pub replicas: Vec<i32>,
    /// The replicas being added.
    pub adding: Vec<i32>,
    /// The replicas that are removed at the end.
    pub removing: Vec<i32>,
    /// Bytes that the new replicas have copied.
    pub done_bytes: u64,
    /// Total bytes to copy.
    pub total_bytes: u64,
}

/// A snapshot of all reassignments in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The partitions, sorted by topic and partition.
    pub partitions: Vec<PartitionProgress>,
}

impl Progress {
    /// Returns the bytes that the new replicas have copied.
    pub fn done_bytes(&self) -> u64 {
        self.partitions.iter().map(|p| p.done_bytes).sum()
    }

    /// Returns the total bytes to copy.
    pub fn total_bytes(&self) -> u64 {
        self.partitions.iter().map(|p| p.total_bytes).sum()
    }

    /// Keeps the earlier sizes of partitions whose brokers did not report this time.
    pub fn remember(&mut self, earlier: &Progress) {
        let known: HashMap<(&str, i32), &PartitionProgress> =
            earlier.partitions.iter().map(|p| ((p.topic.as_str(), p.partition), p)).collect();
        for now in &mut self.partitions {
            let before = known.get(&(now.topic.as_str(), now.partition));
            if let Some(before) = before.filter(|before| before.adding == now.adding) {
                now.total_bytes = now.total_bytes.max(before.total_bytes);
                now.done_bytes = now.done_bytes.max(before.done_bytes);
            }
        }
    }

    /// Returns the bytes per second since an earlier snapshot. Partitions that completed in between count with their
    /// remaining bytes.
    pub fn rate_since(&self, earlier: &Progress, elapsed: Duration) -> f64 {
        let now: HashMap<(&str, i32), u64> =
            self.partitions.iter().map(|p| ((p.topic.as_str(), p.partition), p.done_bytes)).collect();
        let copied = earlier.partitions.iter().map(|p| {
            let has = now.get(&(p.topic.as_str(), p.partition)).copied().unwrap_or(p.total_bytes);
            has.saturating_sub(p.done_bytes)
        });
        let copied: u64 = copied.sum();
        if elapsed.is_zero() { 0.0 } else { copied as f64 / elapsed.as_secs_f64() }
    }

    /// Returns the remaining time at `rate`, or `None` if the rate is too low to estimate it.
    pub fn time_left(&self, rate: f64) -> Option<Duration> {
        let left = self.total_bytes().saturating_sub(self.done_bytes());
        if left == 0 {
            return Some(Duration::ZERO);
        }
        (rate >= 1.0).then(|| Duration::from_secs_f64((left as f64 / rate).min(1e9)))
    }
}

/// Polls the progress of all reassignments, or of some partitions. A replica whose broker reports no size counts as
/// empty.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable.
pub async fn poll(cluster: &Cluster, only: Option<&BTreeSet<At>>) -> Result<Progress> {
    let moving = requests::moving(cluster, only).await?;
    if moving.is_empty() {
        return Ok(Progress::default());
    }
    let topics: BTreeSet<&String> = moving.keys().map(|(topic, _)| topic).to_set();
    let topics: Vec<String> = topics.into_iter().cloned().collect();
    let metadata = cluster.metadata(Topics::Named(&topics)).await?;
    let leader = |at: &At| {
        let topic = metadata.topics.get(&at.0)?;
        topic.partitions.iter().find(|p| p.index == at.1).map(|p| p.leader).filter(|id| *id >= 0)
    };
    let wanted: BTreeSet<(At, i32)> = moving
        .iter()
        .flat_map(|(at, m)| m.adding.iter().copied().chain(leader(at)).map(|id| (at.clone(), id)))
        .filter(|(_, id)| metadata.brokers.contains_key(id))
        .to_set();
    let brokers: BTreeSet<i32> = wanted.iter().map(|(_, id)| *id).to_set();
    let mut found = BTreeMap::new();
    for broker in brokers {
        let here = wanted.iter().filter(|(_, id)| *id == broker).cloned().to_set();
        match requests::on_disk(cluster, &here).await {
            Ok(sizes) => found.extend(sizes),
            // A reassignment continues while a broker is down, so polling does too.
            Err(e) if e.is_retriable() => {}
            Err(e) => return Err(e),
        }
    }
    Ok(count(&moving, leader, &found))
}

fn count(
    moving: &BTreeMap<At, Moving>,
    leader: impl Fn(&At) -> Option<i32>,
    found: &BTreeMap<(At, i32), OnDisk>,
) -> Progress {
    let bytes = |at: &At, id: i32| found.get(&(at.clone(), id)).map_or(0, |on| on.bytes);
    let partition = |(at, m): (&At, &Moving)| {
        let whole = leader(at).map_or(0, |id| bytes(at, id));
        PartitionProgress {
            topic: at.0.clone(),
            partition: at.1,
            replicas: m.replicas.clone(),
            adding: m.adding.clone(),
            removing: m.removing.clone(),
            // A follower rolls and deletes segments at other offsets, so it may be slightly larger than the leader.
            done_bytes: m.adding.iter().map(|id| bytes(at, *id).min(whole)).sum(),
            total_bytes: whole.saturating_mul(m.adding.len() as u64),
        }
    };
    Progress { partitions: moving.iter().map(partition).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn computes_bytes_rate_and_time_left_from_the_new_replicas() {
        let at = |p: i32| ("t".to_owned(), p);
        let moving = |adding: &[i32]| Moving { replicas: vec![1], adding: adding.into(), removing: vec![1] };
        let moving = BTreeMap::from([(at(0), moving(&[2, 3])), (at(1), moving(&[2]))]);
        let has = |two: u64, three: u64, other: u64| {
            let on = |bytes: u64| OnDisk { current: Some("/d".into()), future: None, bytes };
            let of_first = [((at(0), 1), on(1000)), ((at(0), 2), on(two)), ((at(0), 3), on(three))];
            let of_second = [((at(1), 1), on(500)), ((at(1), 2), on(other))];
            count(&moving, |_| Some(1), &of_first.into_iter().chain(of_second).collect())
        };
        let first = has(100, 0, 0);
        let second = has(400, 200, 510);
        assert_eq!((first.done_bytes(), first.total_bytes()), (100, 2500));
        assert_eq!((second.done_bytes(), second.total_bytes()), (1100, 2500));
        assert!((second.rate_since(&first, Duration::from_secs(2)) - 500.0).abs() < 1e-9);
        assert_eq!(second.time_left(500.0), Some(Duration::from_millis(2800)));
        assert_eq!(second.time_left(0.0), None);
        // A broker that is down reports nothing, but its progress is kept.
        let mut away = has(0, 200, 510);
        away.remember(&second);
        assert_eq!((away.done_bytes(), away.total_bytes()), (1100, 2500));
        // A completed partition is no longer listed, and counts in full.
        assert!((Progress::default().rate_since(&first, Duration::from_secs(1)) - 2400.0).abs() < 1e-9);
    }
}
