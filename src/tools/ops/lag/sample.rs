//! Collects evidence about groups beyond their offsets: from the offsets topic, and by polling their members.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use super::commit_log;
use super::history::{Activity, GroupHistory, RebalanceLoop};
use crate::groups::{self, DescribedGroup, PartitionLag};
use crate::{OpsError, Refusal, Result};
use logbus_client::{At, Cluster, Topics};
use logbus_model::{CollectRows as _, ErrorCode, OFFSETS_TOPIC, TimestampMs};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Each polled group costs a request per interval, so larger selections are not polled.
const MAX_POLLED_GROUPS: usize = 10;

/// Waits until the sample is over. Meanwhile it keeps `groups` up to date and returns the membership changes that it saw.
pub(super) async fn poll_members(
    cluster: &Cluster,
    groups: &mut [DescribedGroup],
    started: Instant,
    sample: Duration,
) -> HashMap<String, GroupHistory> {
    let mut histories: HashMap<String, GroupHistory> = HashMap::new();
    let polled = if groups.len() <= MAX_POLLED_GROUPS { groups } else { &mut [] };
    let names: Vec<String> = polled.iter().map(|group| group.group.clone()).collect();
    loop {
        for group in &*polled {
            histories.entry(group.group.clone()).or_default().observe(TimestampMs::now().0, group);
        }
        let left = sample.saturating_sub(started.elapsed());
        if left.is_zero() {
            return histories;
        }
        tokio::time::sleep(left.min(POLL_INTERVAL)).await;
        // If a poll fails, the last description stays. Fetching the offsets afterwards reports a lost coordinator.
        let described = tokio::time::timeout(POLL_INTERVAL, groups::describe_any(cluster, &names)).await;
        for (group, (_, latest)) in polled.iter_mut().zip(described.ok().and_then(Result::ok).unwrap_or_default()) {
            if let Ok(latest) = latest {
                *group = latest;
            }
        }
    }
}

/// Reads the histories of the groups that have a lag or no known partitions.
pub(super) async fn read_histories(
    cluster: &Cluster,
    groups: &[DescribedGroup],
    rows: &[Vec<PartitionLag>],
) -> HashMap<String, GroupHistory> {
    let needs_history = |(group, rows): &(&DescribedGroup, &Vec<PartitionLag>)| {
        !group.is_share() && (rows.is_empty() || rows.iter().any(|row| row.lag > Some(0)))
    };
    let names: Vec<&str> = groups.iter().zip(rows).filter(needs_history).map(|(group, _)| &*group.group).collect();
    commit_log::read(cluster, &names).await
}

/// Returns the evidence about each group on each of its partitions, given the offsets that were fetched before.
pub async fn activities(
    cluster: &Cluster,
    groups: &[DescribedGroup],
    rows: &[Vec<PartitionLag>],
) -> Vec<BTreeMap<At, Activity>> {
    let mut histories = read_histories(cluster, groups, rows).await;
    let now_ms = TimestampMs::now().0;
    let of_group = |(group, rows): (&DescribedGroup, &Vec<PartitionLag>)| {
        let activities = histories.remove(&group.group).unwrap_or_default().activities(group, rows, now_ms);
        rows.iter().map(|row| (row.topic.clone(), row.partition)).zip(activities).collect()
    };
    groups.iter().zip(rows).map(of_group).collect()
}

/// Returns those of `groups` that are in a rebalance loop.
pub(crate) async fn rebalance_loops(cluster: &Cluster, groups: &[&str]) -> BTreeMap<String, RebalanceLoop> {
    let histories = commit_log::read(cluster, groups).await;
    let now_ms = TimestampMs::now().0;
    histories.into_iter().filter_map(|(group, history)| Some((group, history.rebalance_loop(now_ms)?))).to_map()
}

/// Reports partitions of the offsets topic without a leader. No broker lists their groups, and none returns an error.
pub(crate) async fn missing_coordinators(cluster: &Cluster) -> Result<Option<(String, OpsError)>> {
    let metadata = cluster.metadata(Topics::Named(&[OFFSETS_TOPIC.to_owned()])).await?;
    let offline = metadata.topics.values().flat_map(|topic| &topic.partitions).filter(|p| p.leader < 0).count();
    let subject = "some groups".to_owned();
    let message = format!("their coordinator is unavailable (offline partitions of {OFFSETS_TOPIC}: {offline})");
    let refusal = Refusal { code: ErrorCode::CoordinatorNotAvailable, message: Some(message) };
    Ok((offline > 0).then(|| (subject.clone(), refusal.about(subject))))
}
