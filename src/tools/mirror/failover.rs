//! Promotes a standby without its source: fences the copy in the destination, and says what it had not copied.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Serialize;

use crate::notes::{self, Note, Notes};
use crate::{Plan, Result, blocked};
use logbus_client::{Cluster, LocalBoxFuture, Topics};
use logbus_model::{CollectRows, TimestampMs, format};
use logbus_ops::groups::translated::STANDBY_GROUP;
use logbus_ops::topic_patterns::TopicSelection;
use logbus_transfer::copy;

/// The time for which a standby relies on its last check of the fence.
pub(crate) const LEASE: Duration = Duration::from_secs(1);
/// The time in which a running standby stops: its lease, and a round that starts at the end of it.
const SETTLE_TIME: Duration = Duration::from_millis(2_500);
/// A standby that has just checked the fence can overwrite it with its own note.
const MAX_ATTEMPTS: usize = 4;

/// The state of a standby, as its notes have it.
#[derive(Debug, Default, Serialize)]
pub struct Failover {
    /// The selected topics.
    pub topics: Vec<FailoverTopic>,
    /// The reasons why more is missing than the records after each topic's time.
    pub problems: BTreeSet<String>,
    /// What could not be checked, or is left to the operator.
    pub warnings: Vec<String>,
    /// The number of topics that this run has fenced.
    pub fenced: usize,
}

/// A topic of the destination. Times are in milliseconds since the Unix epoch.
#[derive(Debug, Serialize)]
pub struct FailoverTopic {
    /// Its name.
    pub topic: String,
    /// The ID of the cluster that it was copied from.
    pub source_cluster: Option<String>,
    /// The time before which it has all records of its source.
    pub complete_until_ms: Option<i64>,
    /// The offsets that it lacked when the standby last reached the source.
    pub lag_records: Option<u64>,
    /// The time at which the offsets of its groups were last synced.
    pub groups_synced_ms: Option<i64>,
    /// The time of its failover.
    pub failed_over_ms: Option<i64>,
}

/// Reports on the topics that match `patterns`, or else on all that a standby has written. With `executes`, it fences
/// them, and returns once a running standby has had the time to stop.
///
/// # Errors
/// Fails if nothing is selected, or if the fence cannot be stored.
pub fn run<'f>(cluster: &'f Cluster, patterns: &'f [String], executes: bool) -> LocalBoxFuture<'f, Result<Failover>> {
    Box::pin(async move {
        let mut notes = notes::read(cluster).await?;
        let (selected, mut fenced) = (select(cluster, patterns, &notes).await?, BTreeSet::new());
        let now = TimestampMs::now().0;
        for attempt in (0..=MAX_ATTEMPTS).filter(|_| executes) {
            let note = |topic: &String| notes.get(topic).cloned().unwrap_or_default();
            let open = Vec::from_iter(selected.iter().filter(|topic| note(topic).failed_over_ms.is_none()));
            if open.is_empty() && attempt > 0 {
                break;
            } else if attempt == MAX_ATTEMPTS {
                let message = format!("a standby keeps removing the fence of topic {}", open[0]);
                return Err(blocked(message, "stop it: releases without `logbus failover` ignore the fence"));
            }
            // Committing all of them again postpones their expiry.
            let fence = |topic: &String| {
                let note = note(topic);
                (topic.clone(), Note { failed_over_ms: note.failed_over_ms.or(Some(now)), ..note })
            };
            notes::write(cluster, &selected.iter().map(fence).to_map()).await?;
            if !open.is_empty() {
                tokio::time::sleep(SETTLE_TIME).await;
            }
            fenced.extend(open);
            notes = notes::read(cluster).await?;
        }
        let mut failover = Failover { fenced: fenced.len(), ..describe(&selected, &notes) };
        failover.problems.extend(
            cluster.visibility().await?.ignoring_cluster().ignoring_groups().gap().filter(|_| patterns.is_empty()),
        );
        Ok(failover)
    })
}

async fn select(cluster: &Cluster, patterns: &[String], notes: &Notes) -> Result<Vec<String>> {
    if !patterns.is_empty() {
        let selection = TopicSelection { include: patterns.to_vec(), exclude: Vec::new() };
        let metadata = cluster.metadata(Topics::All).await?;
        selection.check_not_hidden(cluster, &metadata).await?;
        return Ok(selection.select_in_cluster(&metadata)?);
    }
    if notes.is_empty() {
        let hint = "run this against the standby's destination; if its notes have expired, name the topics";
        return Err(blocked("no standby has written to this cluster", hint));
    }
    Ok(notes.keys().cloned().collect())
}

fn describe(selected: &[String], notes: &Notes) -> Failover {
    let (mut failover, mut without_groups) = (Failover::default(), 0);
    for topic in selected {
        let Note { origins, complete_until_ms, lag_records, groups_synced_ms, problems, failed_over_ms } =
            notes.get(topic).cloned().unwrap_or_default();
        failover.problems.extend(problems);
        failover
            .problems
            .extend(complete_until_ms.is_none().then(|| format!("it is unknown how much of {topic} was copied")));
        without_groups += usize::from(groups_synced_ms.is_none());
        let (topic, source_cluster) = (topic.clone(), origins.into_iter().next().and_then(|origin| origin.cluster));
        failover.topics.push(FailoverTopic {
            topic,
            source_cluster,
            complete_until_ms,
            lag_records,
            groups_synced_ms,
            failed_over_ms,
        });
    }
    if without_groups > 0 {
        let topics = logbus_model::plural(without_groups, "topic");
        failover
            .warnings
            .push(format!("no sync of group offsets is noted for {topics}; check that each group has one"));
    }
    failover
}

/// Returns the destinations among `pairs` that were fenced against this copy, each with the time of its failover.
pub(crate) async fn fenced(plan: &Plan, pairs: &[(String, String)], notes: &Notes) -> Result<Vec<(String, i64)>> {
    let mut fenced = Vec::new();
    let job = &plan.template;
    for (from, to) in pairs {
        let Some(Note { failed_over_ms: Some(time), origins, .. }) = notes.get(to) else { continue };
        // A copy within the new cluster is one of its applications.
        let is_origin = origins.first().is_some_and(|origin| origin.topic == *from && from != to);
        if is_origin || !copy::is_same_cluster(&job.source, &job.destination).await? {
            fenced.push((to.clone(), *time));
        }
    }
    Ok(fenced)
}

/// Fails if one of the destinations was fenced against this copy.
pub(crate) async fn check_not_fenced(plan: &Plan, pairs: &[(String, String)]) -> Result<()> {
    let notes = notes::read_if_allowed(&plan.template.destination).await?;
    let Some((topic, time)) = fenced(plan, pairs, &notes).await?.into_iter().next() else { return Ok(()) };
    let age = format::millis((TimestampMs::now().0 - time).max(0) / 1_000 * 1_000);
    Err(blocked(
        format!("the copy is fenced: topic {topic} failed over to the destination {age} ago"),
        format!(
            "without --follow and --translate-offsets, the command appends the missing records; if the failover was a \
             mistake, delete group {STANDBY_GROUP} in the destination"
        ),
    ))
}
