//! Decides whether a group without members is in use. A consumer that uses `assign()`, as Flink and Spark jobs do,
//! never joins its group, so only its commits show that it runs.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::groups::describe_one;
use crate::lag::commit_log;
use logbus_client::{At, Cluster};
use logbus_lag::{CommitSchedule, GroupHistory};
use logbus_model::{CollectRows, TimestampMs, format};

/// The longest wait for the next commit. It covers the default `auto.commit.interval.ms`.
const MAX_WAIT_MS: i64 = 7_000;
/// The time for which a single commit may be that of a running job with rare checkpoints.
const RECENT_MS: i64 = 900_000;
/// The longest time between two commits of a consumer that shows it to run, before a third confirms its schedule.
const MAX_FIRST_INTERVAL_MS: i64 = 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Whether a consumer that is not a member commits for a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Committing {
    /// None does.
    No,
    /// One has just committed again.
    Yes,
    /// One has committed regularly, and its next commit is not overdue yet.
    Probably(CommitSchedule),
    /// There are one or two recent commits, which may also be offset resets.
    Possibly,
    /// The group's commits cannot be read, and it has never had members.
    Unknown,
}

impl Committing {
    /// Describes the consumer, unless there is none.
    pub fn describe(self, group: &str) -> Option<String> {
        Some(match self {
            Committing::No => return None,
            Committing::Yes => format!("a consumer that uses assign() is still committing for group {group}"),
            Committing::Probably(schedule) => format!(
                "a consumer that uses assign() may still be running: group {group} commits about every {}, and has not \
                 missed a commit yet",
                format::millis(schedule.interval_ms)
            ),
            Committing::Possibly => format!(
                "group {group} has a recent commit without a member: unless that was a reset, a consumer that uses \
                 assign() may still be running"
            ),
            Committing::Unknown => format!(
                "a consumer that uses assign() may still be committing for group {group}: checking that needs the Read \
                 ACL on __consumer_offsets"
            ),
        })
    }
}

/// Checks whether a consumer that is not a member commits any of the partitions. A series of offset resets looks the
/// same at first, so it waits for the next commit if that is due soon.
pub async fn committing(cluster: &Cluster, group: &str, partitions: &[At]) -> Committing {
    // The history needs the leaders of the offsets topic, so they are looked up meanwhile.
    let offsets_topic = [logbus_model::OFFSETS_TOPIC.to_owned()];
    let (described, _) = tokio::join!(describe_one(cluster, group), cluster.recent_metadata(&offsets_topic));
    let described = described.ok();
    let Some(described) = described.filter(|group| group.state == "Empty" && !partitions.is_empty()) else {
        return Committing::No;
    };
    let Some(history) = commit_log::read(cluster, &[group]).await.remove(group) else {
        return if described.protocol_type.is_empty() { Committing::Unknown } else { Committing::No };
    };
    let is_selected = |topic: &str, index| partitions.iter().any(|at| at.0 == topic && at.1 == index);
    let schedule = |history: &GroupHistory| history.schedule_without_members(is_selected, TimestampMs::now().0);
    let Some(first) = schedule(&history) else {
        let is_recent = history.only_commit_ms(is_selected) > Some(TimestampMs::now().0 - RECENT_MS);
        return if is_recent { Committing::Possibly } else { Committing::No };
    };
    let wait_ms = first.overdue_ms - TimestampMs::now().0;
    if first.interval_ms > MAX_WAIT_MS {
        let is_regular = first.is_established
            || first.interval_ms <= MAX_FIRST_INTERVAL_MS && has_consumers_commit(cluster, group, partitions).await;
        return if is_regular { Committing::Probably(first) } else { Committing::Possibly };
    }
    let deadline = Instant::now() + Duration::from_millis(wait_ms.clamp(0, 2 * MAX_WAIT_MS).unsigned_abs());
    while Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let Some(history) = commit_log::read(cluster, &[group]).await.remove(group) else { return Committing::Unknown };
        if schedule(&history).is_some_and(|latest| latest.last_ms > first.last_ms) {
            return Committing::Yes;
        }
    }
    Committing::No
}

/// Returns whether a committed offset has a leader epoch. Most consumers commit one, and no reset does.
pub async fn has_consumers_commit(cluster: &Cluster, group: &str, partitions: &[At]) -> bool {
    let committed = cluster.committed(group, None).await.unwrap_or_default();
    partitions.iter().any(|at| matches!(committed.get(at), Some(Ok(offset)) if offset.leader_epoch >= 0))
}

/// What the offsets topic shows of a group's consumers.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Use {
    /// Whether a consumer that is not a member commits on a schedule.
    pub(crate) is_committing: bool,
    /// The time from which it is known to have had no consumer.
    pub(crate) unused_since_ms: Option<i64>,
}

/// Returns the use of each group whose commits can be read.
pub(crate) async fn recent(cluster: &Cluster, groups: &[&str]) -> BTreeMap<String, Use> {
    let histories = commit_log::read(cluster, groups).await;
    let now_ms = TimestampMs::now().0;
    let of = |history: GroupHistory| Use {
        is_committing: history.schedule_without_members(|_, _| true, now_ms).is_some_and(|found| found.is_established),
        unused_since_ms: history.unused_since_ms(),
    };
    histories.into_iter().map(|(group, history)| (group, of(history))).to_map()
}
