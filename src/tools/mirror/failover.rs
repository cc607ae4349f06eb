//! Promotes a standby without its source: fences the copy in the destination, and says what it had not copied.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::Serialize;

use crate::notes::{self, Note, Notes};
use crate::{Result, blocked, fence, listed};
use logbus_client::shortfall::{Part, Shortfall, facts};
use logbus_client::{Cluster, LocalBoxFuture, Topics, glob_matches};
use logbus_model::{CollectRows, TimestampMs, Warning, plural};
use logbus_ops::OpsError;
use logbus_ops::groups::translated::STANDBY_GROUP;
use logbus_ops::topic_patterns::TopicSelection;
use logbus_transfer::transfer::hidden;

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
    pub problems: Vec<String>,
    /// The same, with their remedies.
    #[serde(skip)]
    pub shortfalls: Vec<Shortfall>,
    /// What could not be checked, or is left to the operator.
    pub warnings: Vec<Warning>,
    /// The number of topics that this run has fenced.
    pub fenced: usize,
    /// Whether the topics come from several clusters, so that a failover must name them.
    #[serde(skip)]
    pub needs_selection: bool,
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

/// Reports on the selected topics that a standby has written. With `executes`, it fences
/// them, and returns once a running standby has had the time to stop.
///
/// # Errors
/// Fails if nothing is selected, if it is unclear which source is lost, or if the fence cannot be stored.
pub fn run<'f>(
    cluster: &'f Cluster,
    selection: &'f TopicSelection,
    executes: bool,
) -> LocalBoxFuture<'f, Result<Failover>> {
    Box::pin(async move {
        let mut notes = notes::read(cluster).await?;
        notes.retain(|topic, _| !selection.exclude.iter().any(|pattern| glob_matches(pattern, topic)));
        let (selected, left_out) = select(cluster, selection, &notes).await?;

        let sources = if selection.include.is_empty() { ambiguous_sources(&notes) } else { Vec::new() };
        let ambiguity = format!("standbys of {} write to this cluster", plural(sources.len(), "cluster"));
        if executes && !sources.is_empty() {
            let hint =
                "name the topics of the lost cluster; `logbus failover -o wide` shows the source of each".to_owned();
            return Err(OpsError::Blocked { message: ambiguity, details: sources, hint }.into());
        }

        let mut fenced = 0;
        let mut shortfalls = Vec::new();
        if executes {
            let now = TimestampMs::now().0;
            notes = selected.iter().map(|topic| (topic.clone(), notes.remove(topic).unwrap_or_default())).to_map();
            for note in notes.values_mut().filter(|note| note.failed_over_ms.is_none()) {
                (note.failed_over_ms, fenced) = (Some(now), fenced + 1);
            }
            // This comes first, so that a refusal leaves no fence behind.
            commit_fences(cluster, &notes, fenced > 0).await?;
            if let Err(error) = store_for_good(cluster, &notes).await {
                let fact = format!("the fence will expire with the offsets of group {STANDBY_GROUP}: {error}");
                shortfalls.push(Shortfall::new(
                    Part::Topics,
                    fact,
                    "disable the standby, or run the command again when the cause is gone",
                ));
            }
        }

        let mut failover = Failover { fenced, needs_selection: !sources.is_empty(), ..describe(&selected, &notes) };
        if failover.needs_selection {
            failover
                .warnings
                .push(Warning::observation(format!("{ambiguity}; -o wide shows the source of each topic")));
        }
        if !left_out.is_empty() {
            let topics = listed(&left_out);
            let text = format!("left out {topics}, which no standby has noted; name a topic to fence it too");
            failover.warnings.push(Warning::observation(text));
        }

        failover.shortfalls.extend(shortfalls);
        if selection.include.iter().all(|pattern| pattern == "*") {
            failover.shortfalls.extend(hidden::topics(cluster, &["*".to_owned()], &selection.exclude, &[]).await?);
        }
        failover.problems = facts(&failover.shortfalls);
        Ok(failover)
    })
}

/// Describes each source cluster, if there are several and a topic could still be fenced.
fn ambiguous_sources(notes: &Notes) -> Vec<String> {
    let mut sources: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (topic, note) in notes {
        if let Some(cluster) = note.origins.first().and_then(|origin| origin.cluster.as_deref()) {
            sources.entry(cluster).or_default().push(topic.clone());
        }
    }
    if sources.len() < 2 || notes.values().all(|note| note.failed_over_ms.is_some()) {
        return Vec::new();
    }

    sources.into_iter().map(|(cluster, topics)| format!("from cluster {cluster}: {}", listed(&topics))).collect()
}

async fn store_for_good(cluster: &Cluster, fences: &Notes) -> logbus_ops::Result<()> {
    fence::write(cluster, fences).await?;
    fence::check_retention(cluster).await
}

/// Commits the fences as notes too, for a standby that cannot see their topic. With `waits`, it returns once a running
/// standby has had the time to stop.
async fn commit_fences(cluster: &Cluster, fences: &Notes, waits: bool) -> Result<()> {
    for _ in 0..MAX_ATTEMPTS {
        notes::write(cluster, fences).await?;
        if waits {
            tokio::time::sleep(SETTLE_TIME).await;
        }
        let committed = notes::committed(cluster).await?;
        if fences.keys().all(|topic| committed.get(topic).is_some_and(|note| note.failed_over_ms.is_some())) {
            return Ok(());
        }
    }
    Err(blocked("a standby keeps removing the fence", "stop it, and repeat the failover"))
}

/// Returns the topics to fence, and the others that a pattern matches.
async fn select(cluster: &Cluster, selection: &TopicSelection, notes: &Notes) -> Result<(Vec<String>, Vec<String>)> {
    if selection.include.is_empty() {
        if notes.is_empty() {
            let hint = "run this against the standby's destination; if its notes have expired, name the topics";
            return Err(blocked("no standby has written to this cluster", hint));
        }
        return Ok((notes.keys().cloned().collect(), Vec::new()));
    }

    let metadata = cluster.metadata(Topics::All).await?;
    selection.check_not_hidden(cluster, &metadata).await?;
    let matched = selection.select_in_cluster(&metadata)?;
    if matched.is_empty() {
        return Err(blocked("--exclude leaves out every selected topic", "exclude fewer topics"));
    }

    // A pattern may also match this cluster's own topics. Only a name, or a pattern whose notes have all expired, selects those.
    let has_no_note = |pattern: &&String| !notes.keys().any(|topic| glob_matches(pattern, topic));
    let without_notes = Vec::from_iter(selection.include.iter().filter(has_no_note));
    let is_selected =
        |topic: &String| notes.contains_key(topic) || without_notes.iter().any(|pattern| glob_matches(pattern, topic));
    Ok(matched.into_iter().partition(is_selected))
}

fn describe(selected: &[String], notes: &Notes) -> Failover {
    let mut failover = Failover::default();
    let mut without_groups = 0;
    let mut noted = BTreeSet::new();
    for topic in selected {
        let Note { origins, complete_until_ms, lag_records, groups_synced_ms, problems, failed_over_ms, .. } =
            notes.get(topic).cloned().unwrap_or_default();
        noted.extend(problems);
        if origins.is_empty() {
            noted.insert(format!("no standby has noted {topic}, so one that copies it may not see the fence: stop it"));
        }
        noted.extend(complete_until_ms.is_none().then(|| format!("it is unknown how much of {topic} was copied")));
        without_groups += usize::from(groups_synced_ms.is_none());
        let topic = topic.clone();
        let source_cluster = origins.into_iter().next().and_then(|origin| origin.cluster);
        failover.topics.push(FailoverTopic {
            topic,
            source_cluster,
            complete_until_ms,
            lag_records,
            groups_synced_ms,
            failed_over_ms,
        });
    }
    let hint = "check each of these before you start the clients that it affects";
    failover.shortfalls = noted.into_iter().map(|fact| Shortfall::new(Part::Records, fact, hint)).collect();
    if without_groups > 0 {
        let topics = plural(without_groups, "topic");
        let text = format!("no sync of group offsets is noted for {topics}; check that each group has one");
        failover.warnings.push(Warning::observation(text));
    }
    failover
}
