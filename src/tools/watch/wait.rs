//! Conditions that a script can wait for. Each check runs once, and returns the reason if the condition does not hold.

mod healthy;

use std::collections::BTreeSet;
use std::time::Duration;

pub use self::healthy::HealthPoller;
use crate::diagnosis::Request;
use crate::lag::{self, Query, Sample};
use logbus_client::{At, Cluster, ErrorKind, Topics};
use logbus_model::{ErrorCode, plural};
use logbus_ops::evidence::Evidence;
use logbus_ops::groups::{self, PartitionLag};
use logbus_ops::lag::{GroupPosition, TopicLag, describe_past_end, discount_markers};
use logbus_ops::reassign::progress;
use logbus_ops::{OpsError, Result, in_sync, restart};

/// A condition to wait for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// No health check fails, and no error has left one unanswered.
    Healthy,
    /// The topics exist, and every partition has a leader.
    TopicReady(Vec<String>),
    /// The topics do not exist.
    TopicGone(Vec<String>),
    /// Every replica of the topics, or of all topics, is in sync.
    InSync(Vec<String>),
    /// The groups have no members.
    GroupEmpty(Vec<String>),
    /// The groups are in the Stable state.
    GroupStable(Vec<String>),
    /// The lag of each group is at most this many records.
    LagBelow(Vec<String>, u64),
    /// At least this many brokers are live.
    Brokers(usize),
    /// No reassignment is in progress.
    NoMoves,
    /// The broker can be restarted safely.
    CanRestart(i32),
    /// The broker is live and in sync. This also holds before a restart.
    Recovered(i32),
}

/// Checks the condition once. The inner error says why it does not hold.
pub async fn holds(cluster: &Cluster, condition: &Condition) -> Result<Result<(), String>> {
    let evidence = Evidence::gather(cluster).await?;
    if !evidence.has_controller() {
        return Ok(summarize(evidence.missing.iter().map(ToString::to_string).collect()));
    }
    let result = evaluate(cluster, condition).await?;
    // A condition holds only if all nodes responded. An unreachable node may also be the reason why it does not hold.
    let unreachable = summarize(evidence.missing.iter().map(ToString::to_string).collect());
    Ok(match (result, unreachable) {
        (Err(why), Err(unreachable)) => Err(format!("{why}; {unreachable}")),
        (result, unreachable) => result.and(unreachable),
    })
}

async fn evaluate(cluster: &Cluster, condition: &Condition) -> Result<Result<(), String>> {
    match condition {
        Condition::Healthy => HealthPoller::new(cluster, Request::default()).poll_once().await,
        Condition::TopicReady(topics) => topics_ready(cluster, topics).await,
        Condition::TopicGone(topics) => topics_gone(cluster, topics).await,
        Condition::InSync(topics) => in_sync(cluster, topics).await,
        Condition::GroupEmpty(names) => groups_are(cluster, names, |group| group.is_inactive()).await,
        Condition::GroupStable(names) => groups_are(cluster, names, |group| group.state == "Stable").await,
        Condition::LagBelow(names, limit) => lag_below(cluster, names, *limit).await,
        Condition::Brokers(wanted) => {
            let live = cluster.metadata(Topics::None).await?.brokers.len();
            Ok(if live >= *wanted { Ok(()) } else { Err(format!("{live} of {} available", plural(wanted, "broker"))) })
        }
        Condition::NoMoves => {
            let progress = progress::poll(cluster, None).await?;
            let moving = progress.partitions.len();
            Ok(if moving == 0 { Ok(()) } else { Err(format!("{} being reassigned", plural(moving, "partition"))) })
        }
        Condition::CanRestart(id) => {
            let blockers: Vec<String> = restart::blockers(cluster, *id).await?.into_iter().map(|b| b.text).collect();
            Ok(if blockers.is_empty() {
                Ok(())
            } else {
                Err(format!("broker {id} cannot be restarted safely: {}", blockers.join("; ")))
            })
        }
        Condition::Recovered(id) => Ok(summarize(restart::not_recovered(cluster, *id).await?)),
    }
}

/// Joins the reasons why a condition does not hold.
fn summarize(all: Vec<String>) -> Result<(), String> {
    match all.len() {
        0 => Ok(()),
        1..=3 => Err(all.join(", ")),
        n => Err(format!("{} and {} more", all[..3].join(", "), n - 3)),
    }
}

async fn topics_ready(cluster: &Cluster, topics: &[String]) -> Result<Result<(), String>> {
    let metadata = cluster.metadata(Topics::Named(topics)).await?;
    let state = |name: &String| match metadata.topics.get(name) {
        Some(t) if t.error.is_ok() && !t.partitions.is_empty() => {
            let leaderless = t.partitions.iter().filter(|p| p.leader < 0).count();
            (leaderless > 0).then(|| format!("{name}: {} without a leader", plural(leaderless, "partition")))
        }
        Some(t) if !matches!(t.error, ErrorCode::None | ErrorCode::UnknownTopicOrPartition) => {
            Some(format!("{name}: {}", t.error.message()))
        }
        _ => Some(format!("{name} does not exist")),
    };
    Ok(summarize(topics.iter().filter_map(state).collect()))
}

async fn topics_gone(cluster: &Cluster, topics: &[String]) -> Result<Result<(), String>> {
    cluster.check_not_hidden(topics).await?;
    let metadata = cluster.metadata(Topics::Named(topics)).await?;
    let exists =
        |name: &&String| metadata.topics.get(*name).is_some_and(|t| t.error != ErrorCode::UnknownTopicOrPartition);
    Ok(summarize(topics.iter().filter(exists).map(|name| format!("{name} still exists")).collect()))
}

async fn in_sync(cluster: &Cluster, topics: &[String]) -> Result<Result<(), String>> {
    if topics.is_empty() {
        let visibility = cluster.visibility().await?.ignoring_cluster().ignoring_groups();
        visibility.require("cannot tell whether all topics are in sync")?;
    }
    cluster.check_not_hidden(topics).await?;
    let metadata = cluster.metadata(if topics.is_empty() { Topics::All } else { Topics::Named(topics) }).await?;
    let adding = in_sync::adding_replicas(cluster, &metadata).await;
    let mut behind = Vec::new();
    for topic in metadata.topics.values() {
        if !topic.error.is_ok() {
            behind.push(format!("{}: {}", topic.name, topic.error.message()));
        }
        let shrunk = topic.partitions.iter().filter(|p| !in_sync::out_of(&topic.name, p, &adding).is_empty()).count();
        if shrunk > 0 {
            behind.push(format!(
                "{}: {shrunk} of {} out of sync",
                topic.name,
                plural(topic.partitions.len(), "partition")
            ));
        }
    }
    Ok(summarize(behind))
}

async fn groups_are(
    cluster: &Cluster,
    names: &[String],
    predicate: impl Fn(&groups::DescribedGroup) -> bool,
) -> Result<Result<(), String>> {
    let mut unmet = Vec::new();
    for (name, described) in groups::describe(cluster, names).await? {
        match described {
            Ok(group) if predicate(&group) => {}
            Ok(group) => {
                unmet.push(format!("{name} is {} with {}", group.state, plural(group.members.len(), "member")))
            }
            Err(e) if e.kind() == ErrorKind::Denied => return Err(e.into()),
            Err(e) => unmet.push(e.to_string()),
        }
    }
    Ok(summarize(unmet))
}

/// Returns the reason why a group's lag is not known to be within `limit`.
fn above_limit(name: &str, rows: &[PartitionLag], limit: u64) -> Option<String> {
    let lag: u64 = rows.iter().filter_map(|row| row.lag).map(|lag| u64::try_from(lag).unwrap_or(0)).sum();
    // The lag is unknown if the leader does not respond, or if a non-empty partition has no commit and the total
    // exceeds the limit.
    let is_unknown = |row: &&PartitionLag| match row.error {
        Some(ErrorCode::UnknownTopicOrPartition) => false,
        Some(_) => true,
        None => row.committed.is_none() && row.end > row.start && lag > limit,
    };
    let past = rows.iter().find_map(|row| Some((row, row.position().filter(GroupPosition::is_past_end)?)));
    if !rows.iter().any(|row| row.committed.is_some() && (row.lag.is_some() || is_unknown(&row))) {
        return Some(format!("{name} has no committed offsets"));
    }
    if let Some((row, standing)) = past {
        let description = describe_past_end(row.committed?, standing.end);
        return Some(format!("{name} on {}-{}: {description}", row.topic, row.partition));
    }
    let unknown: Vec<&PartitionLag> = rows.iter().filter(is_unknown).collect();
    if let Some(first) = unknown.first() {
        let place = format!("{}-{}", first.topic, first.partition);
        return Some(format!(
            "the lag of {name} is unknown in {}, including {place}",
            plural(unknown.len(), "partition")
        ));
    }
    (lag > limit).then(|| format!("{name} is {} behind", plural(lag, "record")))
}

async fn lag_below(cluster: &Cluster, names: &[String], limit: u64) -> Result<Result<(), String>> {
    let mut above = Vec::new();
    for name in names {
        let described = match groups::describe_any_type(cluster, name).await {
            Ok(described) => described,
            Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => {
                above.push(format!("group {name} does not exist"));
                continue;
            }
            Err(e) => return Err(OpsError::from(e)),
        };
        let mut rows = groups::all_partition_offsets(cluster, &described).await?;
        discount_markers(cluster, &mut rows).await;
        if !described.members.is_empty() && above_limit(name, &rows, limit).is_some() {
            discount_skipped(cluster, name, &mut rows).await?;
        }
        above.extend(above_limit(name, &rows, limit));
    }
    Ok(summarize(above))
}

/// Removes the partitions without a commit whose records a running consumer has skipped.
async fn discount_skipped(cluster: &Cluster, group: &str, rows: &mut Vec<PartitionLag>) -> Result<()> {
    if rows.iter().all(|row| row.committed.is_some() || row.lag == Some(0)) {
        return Ok(());
    }
    let names = [group.to_owned()];
    let measured = lag::measure(cluster, Query::of(Some(&names), Sample::Fixed(Duration::ZERO))).await?;
    let all = measured.rows.iter().flat_map(TopicLag::assessed);
    let skipped: BTreeSet<At> = all.filter(|(_, verdict)| verdict.is_skipped).map(|(row, _)| row.at()).collect();
    rows.retain(|row| row.committed.is_some() || !skipped.contains(&row.at()));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(partition: i32, committed: Option<i64>, start: i64, end: i64) -> PartitionLag {
        PartitionLag {
            topic: "t".into(),
            partition,
            committed,
            leader_epoch: None,
            start: Some(start),
            end: Some(end),
            lag: Some(GroupPosition { committed, start, end }.lag()),
            member: None,
            error: None,
        }
    }

    #[test]
    fn lag_is_below_a_limit_only_if_every_partition_proves_it() {
        let done = row(0, Some(7), 0, 7);
        let reason = |row: PartitionLag| above_limit("g", &[done.clone(), row], 0).unwrap_or_default();
        assert_eq!(reason(row(1, Some(10), 1_000, 1_000)), "", "deleted records are not lag");
        assert_eq!(reason(row(1, None, 5, 5)), "", "the partition is empty");
        assert_eq!(reason(row(1, Some(998), 0, 1_000)), "g is 2 records behind");
        assert_eq!(reason(row(1, None, 0, 9)), "the lag of g is unknown in 1 partition, including t-1");
        assert_eq!(reason(row(1, Some(5_000), 0, 0)), "g on t-1: committed offset 5,000 is past the log end offset 0");
        let offline = PartitionLag { lag: None, end: None, error: Some(ErrorCode::LeaderNotAvailable), ..done.clone() };
        assert!(reason(offline).starts_with("the lag of g is unknown"));
        assert_eq!(above_limit("g", &[row(0, None, 0, 9)], 100).unwrap(), "g has no committed offsets");
    }
}
