//! Finds the topics whose clients have moved to the active cluster, by a failover or a planned cutover.

use std::collections::BTreeMap;

use super::Moved;
use crate::notes::{self, Note};
use crate::{Result, blocked, fence, listed};
use logbus_client::{Cluster, glob_matches};
use logbus_model::Warning;
use logbus_ops::topics::{self, DescribedTopic};
use logbus_transfer::copy;
use logbus_transfer::transfer::TopicIdentity;

const PARTITIONS_PER_REQUEST: i32 = 2_000;

/// The topics of a fail back, as the copy to the active cluster has selected them.
#[derive(Debug)]
pub struct Selection {
    /// The copy's source and destination patterns. Without them, every topic whose copy is fenced is selected.
    pub patterns: Option<(String, String)>,
    /// The names or patterns of the old cluster's topics to leave out.
    pub exclude: Vec<String>,
}

/// A topic, and what a standby has noted about it.
struct Noted<'a> {
    topic: &'a TopicIdentity,
    note: Option<&'a Note>,
}

/// How an old topic relates to the topic that the patterns pair it with.
enum Relation {
    /// That topic is its copy, as far as the notes show. The comparison of their records decides the rest.
    Moved,
    /// A standby copies it there, and neither a failover nor a last copy has ended that.
    HasStandby,
    /// That topic is not its copy.
    Unrelated,
}

fn relation(old: &Noted<'_>, copy: &Noted<'_>) -> Relation {
    // This catches a command that names one cluster twice, or swaps the two.
    let is_reversed = old.note.and_then(|note| note.origins.first()).is_some_and(|origin| origin.matches(copy.topic));
    if is_reversed || old.topic.matches(copy.topic) {
        return Relation::Unrelated;
    }

    match copy.note {
        Some(note) if note.origins.first().is_some_and(|origin| !origin.matches(old.topic)) => Relation::Unrelated,
        Some(note) if note.failed_over_ms.is_none() && note.source_offsets.is_none() => Relation::HasStandby,
        _ => Relation::Moved,
    }
}

impl Selection {
    /// Returns the selected topics that have moved, and a warning if the patterns also match others.
    pub(super) async fn find(&self, old: &Cluster, active: &Cluster) -> Result<(Vec<Moved>, Option<Warning>)> {
        let (mut pairs, notes) = match &self.patterns {
            Some((from, to)) => {
                (copy::match_topics(old, active, from, to).await?, notes::read_if_allowed(active).await?)
            }
            None => {
                let notes = notes::read(active).await?;
                (Vec::from_iter(notes.iter().filter_map(fenced_pair)), notes)
            }
        };
        pairs.retain(|(name, _)| !self.exclude.iter().any(|pattern| glob_matches(pattern, name)));

        let (names, copy_names): (Vec<String>, Vec<String>) = pairs.iter().cloned().unzip();
        let originals = fence::identities(old, &names).await?;
        let copies = fence::identities(active, &copy_names).await?;
        let old_notes = notes::listed(old).await?;

        let mut moved = BTreeMap::new();
        let mut with_standby = Vec::new();
        let mut unrelated = Vec::new();
        for (name, copy_name) in pairs {
            let original = originals.get(&name).map(|topic| Noted { topic, note: old_notes.get(&name) });
            let copy = copies.get(&copy_name).map(|topic| Noted { topic, note: notes.get(&copy_name) });
            match original.zip(copy).map(|(original, copy)| relation(&original, &copy)) {
                Some(Relation::Moved) => drop(moved.insert(name, copy_name)),
                Some(Relation::HasStandby) => with_standby.push(name),
                Some(Relation::Unrelated) | None => unrelated.push(name),
            }
        }

        if !with_standby.is_empty() {
            let message = format!("the standby of {} has neither failed over nor finished", listed(&with_standby));
            let hint = "leave such a topic out with --exclude; if its clients have moved, fence it with `failover` in \
                        the other cluster first";
            return Err(blocked(message, hint));
        }
        if moved.is_empty() {
            let hint = "run this against the old cluster, and name the one that is in use with --from-profile; after a \
                        planned cutover, also pass the copy's FROM and TO";
            return Err(blocked("no topic of this cluster has failed over to the other one", hint));
        }

        let mut old_topics = describe(old, &Vec::from_iter(moved.keys().cloned())).await?;
        let mut active_topics = describe(active, &Vec::from_iter(moved.values().cloned())).await?;
        let describe_pair = |(name, copy): (String, String)| {
            let copied_offsets = notes.get(&copy).and_then(|note| note.source_offsets);
            Some(Moved { old: old_topics.remove(&name)?, copy: active_topics.remove(&copy)?, copied_offsets })
        };
        let warning = (self.patterns.is_some() && !unrelated.is_empty()).then(|| {
            Warning::observation(format!("left out {}, of which the other cluster has no copy", listed(&unrelated)))
        });
        Ok((moved.into_iter().filter_map(describe_pair).collect(), warning))
    }
}

/// Returns the names of a fenced topic's source and of the topic itself.
fn fenced_pair((copy, note): (&String, &Note)) -> Option<(String, String)> {
    note.failed_over_ms?;
    Some((note.origins.first()?.topic.clone(), copy.clone()))
}

async fn describe(cluster: &Cluster, names: &[String]) -> Result<BTreeMap<String, DescribedTopic>> {
    let mut described = BTreeMap::new();
    for (name, topic) in topics::describe(cluster, Some(names), PARTITIONS_PER_REQUEST).await? {
        let topic = topic.map_err(|refusal| refusal.about(&name))?;
        described.insert(name, topic);
    }
    Ok(described)
}
