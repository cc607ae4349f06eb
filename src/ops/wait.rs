//! Conditions that a script waits for, each asked once: it holds, or it does not and here is why.

use std::time::Duration;

use super::evidence::Evidence;
use super::groups::{self, PartitionLag};
use super::health::{self, Level, Limits, Look};
use super::in_sync;
use super::lag::{GroupPosition, Verdict, discount_markers};
use super::reassign::progress;
use super::restart;
use crate::{OpsError, Result};
use logbus_client::{Cluster, Topics};
use logbus_model::ErrorCode;

/// What is waited for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Condition {
    /// No check of `health` fails.
    Healthy,
    /// Topics are there, every partition with a leader.
    TopicReady(Vec<String>),
    /// Topics are gone.
    TopicGone(Vec<String>),
    /// Every replica is in sync, of some topics or of all.
    InSync(Vec<String>),
    /// Groups have no members.
    GroupEmpty(Vec<String>),
    /// Groups have members, and all their partitions are shared out.
    GroupStable(Vec<String>),
    /// Groups have at most so many records left in each topic.
    LagBelow(Vec<String>, u64),
    /// So many brokers serve.
    Brokers(usize),
    /// No reassignment is under way.
    NoMoves,
    /// A broker can be restarted without anybody noticing.
    CanRestart(i32),
    /// A broker that was restarted has all that it had.
    Recovered(i32),
}

/// Whether it holds now; if not, what is missing.
pub async fn holds(cluster: &Cluster, condition: &Condition) -> Result<Result<(), String>> {
    let evidence = Evidence::gather(cluster).await?;
    if !evidence.is_led() {
        return Ok(missing(evidence.missing.iter().map(ToString::to_string).collect()));
    }
    let told = told(cluster, condition).await?;
    // What seems to hold needs everybody's word, and what does not may have no other cause.
    let silent = missing(evidence.missing.iter().map(ToString::to_string).collect());
    Ok(match (told, silent) {
        (Err(why), Err(silent)) => Err(format!("{why}; {silent}")),
        (told, silent) => told.and(silent),
    })
}

async fn told(cluster: &Cluster, condition: &Condition) -> Result<Result<(), String>> {
    match condition {
        Condition::Healthy => healthy(cluster).await,
        Condition::TopicReady(topics) => topics_ready(cluster, topics).await,
        Condition::TopicGone(topics) => topics_gone(cluster, topics).await,
        Condition::InSync(topics) => in_sync(cluster, topics).await,
        Condition::GroupEmpty(names) => groups_are(cluster, names, |group| group.is_inactive()).await,
        Condition::GroupStable(names) => groups_are(cluster, names, |group| group.state == "Stable").await,
        Condition::LagBelow(names, limit) => lag_below(cluster, names, *limit).await,
        Condition::Brokers(wanted) => {
            let live = cluster.metadata(Topics::None).await?.brokers.len();
            Ok(if live >= *wanted { Ok(()) } else { Err(format!("{live} of {wanted} brokers serve")) })
        }
        Condition::NoMoves => {
            let progress = progress::look(cluster, None).await?;
            let moving = progress.partitions.len();
            Ok(if moving == 0 { Ok(()) } else { Err(format!("{moving} partitions move")) })
        }
        Condition::CanRestart(id) => {
            let verdict = restart::can_restart(cluster, *id).await?;
            let reasons = verdict.reasons.len();
            Ok(if verdict.can_restart { Ok(()) } else { Err(format!("broker {id} is needed, for {reasons} reasons")) })
        }
        Condition::Recovered(id) => Ok(missing(restart::not_recovered(cluster, *id).await?)),
    }
}

fn missing(all: Vec<String>) -> Result<(), String> {
    match all.len() {
        0 => Ok(()),
        1..=3 => Err(all.join(", ")),
        n => Err(format!("{} and {} more", all[..3].join(", "), n - 3)),
    }
}

async fn healthy(cluster: &Cluster) -> Result<Result<(), String>> {
    let look = Look { sample: Duration::ZERO, network: None };
    let checks = health::check(cluster, look, &Limits::default()).await?;
    let failed = checks.iter().filter(|check| check.level == Level::Fail);
    Ok(missing(failed.map(|check| format!("{}: {}", check.check, check.detail)).collect()))
}

async fn topics_ready(cluster: &Cluster, topics: &[String]) -> Result<Result<(), String>> {
    let metadata = cluster.metadata(Topics::Named(topics)).await?;
    let state = |name: &String| match metadata.topics.get(name) {
        Some(t) if t.error.is_ok() && !t.partitions.is_empty() => {
            let leaderless = t.partitions.iter().filter(|p| p.leader < 0).count();
            (leaderless > 0).then(|| format!("{name}: {leaderless} partitions have no leader"))
        }
        Some(t) if !matches!(t.error, ErrorCode::None | ErrorCode::UnknownTopicOrPartition) => {
            Some(format!("{name}: {}", t.error.message()))
        }
        _ => Some(format!("{name} is not there")),
    };
    Ok(missing(topics.iter().filter_map(state).collect()))
}

async fn topics_gone(cluster: &Cluster, topics: &[String]) -> Result<Result<(), String>> {
    let metadata = cluster.metadata(Topics::Named(topics)).await?;
    let is_there =
        |name: &&String| metadata.topics.get(*name).is_some_and(|t| t.error != ErrorCode::UnknownTopicOrPartition);
    Ok(missing(topics.iter().filter(is_there).map(|name| format!("{name} is there")).collect()))
}

async fn in_sync(cluster: &Cluster, topics: &[String]) -> Result<Result<(), String>> {
    let metadata = cluster.metadata(if topics.is_empty() { Topics::All } else { Topics::Named(topics) }).await?;
    let made = in_sync::made(cluster, &metadata).await;
    let mut behind = Vec::new();
    for topic in metadata.topics.values() {
        if !topic.error.is_ok() {
            behind.push(format!("{}: {}", topic.name, topic.error.message()));
        }
        let shrunk = topic.partitions.iter().filter(|p| !in_sync::out_of(&topic.name, p, &made).is_empty()).count();
        if shrunk > 0 {
            behind.push(format!("{}: {shrunk} of {} partitions are not in sync", topic.name, topic.partitions.len()));
        }
    }
    Ok(missing(behind))
}

async fn groups_are(
    cluster: &Cluster,
    names: &[String],
    is_so: impl Fn(&groups::DescribedGroup) -> bool,
) -> Result<Result<(), String>> {
    let mut not = Vec::new();
    for (name, described) in groups::describe(cluster, names).await? {
        match described {
            Ok(group) if is_so(&group) => {}
            Ok(group) => not.push(format!("{name} is {} with {} members", group.state, group.members.len())),
            Err(e) => not.push(e.to_string()),
        }
    }
    Ok(missing(not))
}

/// Why a group is not known to be so near to the ends.
fn above_limit(name: &str, rows: &[PartitionLag], limit: u64) -> Option<String> {
    let lag: u64 = rows.iter().filter_map(|row| row.lag).map(|lag| u64::try_from(lag).unwrap_or(0)).sum();
    // No lag can be told where the leader does not answer, nor where nothing was committed yet of more than may be left.
    let is_open = |row: &&PartitionLag| match row.error {
        Some(ErrorCode::UnknownTopicOrPartition) => false,
        Some(_) => true,
        None => row.committed.is_none() && row.end > row.start && lag > limit,
    };
    let past = rows.iter().find_map(|row| Some((row, row.standing().filter(GroupPosition::is_past_end)?)));
    if !rows.iter().any(|row| row.committed.is_some() && row.lag.is_some()) {
        return Some(format!("{name} has committed nothing"));
    }
    if let Some((row, standing)) = past {
        let verdict = Verdict::PastEnd { committed: row.committed?, end: standing.end };
        return Some(format!("{name} on {}-{}: {verdict}", row.topic, row.partition));
    }
    let open: Vec<&PartitionLag> = rows.iter().filter(is_open).collect();
    if let Some(first) = open.first() {
        let place = format!("{}-{}", first.topic, first.partition);
        return Some(format!("the lag of {name} is not known in {} partitions, {place} for one", open.len()));
    }
    (lag > limit).then(|| format!("{name} is {lag} records behind"))
}

async fn lag_below(cluster: &Cluster, names: &[String], limit: u64) -> Result<Result<(), String>> {
    let mut above = Vec::new();
    for name in names {
        let described = match groups::describe_one(cluster, name).await {
            Ok(described) => described,
            Err(e) if e.code() == Some(ErrorCode::GroupIdNotFound) => {
                above.push(format!("group {name} is not there"));
                continue;
            }
            Err(e) => return Err(OpsError::from(e)),
        };
        let mut rows = groups::whole_offsets(cluster, &described).await?;
        discount_markers(cluster, &mut rows).await;
        above.extend(above_limit(name, &rows, limit));
    }
    Ok(missing(above))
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
    fn a_lag_is_below_a_limit_only_where_every_partition_proves_it() {
        let done = row(0, Some(7), 0, 7);
        let said = |row: PartitionLag| above_limit("g", &[done.clone(), row], 0).unwrap_or_default();
        assert_eq!(said(row(1, Some(10), 1_000, 1_000)), "", "what is gone is no lag");
        assert_eq!(said(row(1, None, 5, 5)), "", "nothing is there");
        assert_eq!(said(row(1, Some(998), 0, 1_000)), "g is 2 records behind");
        assert_eq!(said(row(1, None, 0, 9)), "the lag of g is not known in 1 partitions, t-1 for one");
        assert_eq!(said(row(1, Some(5_000), 0, 0)), "g on t-1: committed 5,000 lies past the end 0");
        let dark = PartitionLag { lag: None, end: None, error: Some(ErrorCode::LeaderNotAvailable), ..done.clone() };
        assert!(said(dark).starts_with("the lag of g is not known"));
        assert_eq!(above_limit("g", &[row(0, None, 0, 9)], 100).unwrap(), "g has committed nothing");
    }
}
