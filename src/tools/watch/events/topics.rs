//! Events of topics that were created, deleted, recreated or grown.

use std::collections::BTreeMap;

use super::{Batch, partitions};
use crate::inventory::Absence;
use crate::merge::find_topic;
use crate::samples::TopicSample;
use crate::snapshot::ClusterSnapshot;
use logbus_model::{Uuid, plural};

/// The topics that have left the metadata, but are not known to be deleted. ACLs can hide a topic in the same way.
#[derive(Clone, Debug, Default)]
pub(super) struct Topics {
    has_polled: bool,
    missing: BTreeMap<String, Missing>,
}

#[derive(Clone, Copy, Debug)]
struct Missing {
    id: Uuid,
    partitions: usize,
    is_hidden: bool,
}

impl Topics {
    pub(super) fn update(&mut self, old: &[TopicSample], cluster: &ClusterSnapshot, batch: &mut Batch) {
        if !std::mem::replace(&mut self.has_polled, true) && old.is_empty() {
            return;
        }
        let new = &cluster.snapshot.topics;
        let [mut created, mut recreated, mut grown, mut visible] = [const { Vec::new() }; 4];
        let creation = if cluster.is_partial_view() { "created or made visible by an ACL" } else { "created" };
        let summary = |t: &TopicSample| Missing { id: t.id, partitions: t.partitions.len(), is_hidden: false };
        for topic in new {
            let name = &topic.name;
            let count = topic.partitions.len();
            match find_topic(old, name).map(summary).or_else(|| self.missing.remove(name)) {
                None => created.push((name.clone(), format!("topic {name} {creation}"))),
                Some(was) if is_other_topic(was.id, topic.id) => {
                    let before = was.partitions;
                    let after = plural(count, "partition");
                    let size = if before == count { after } else { format!("{before} → {after}") };
                    recreated.push((name.clone(), format!("topic {name} deleted and created again ({size})")));
                }
                Some(was) if was.is_hidden => visible.push((name.clone(), format!("topic {name} is visible again"))),
                // A topic whose metadata has an error is listed without partitions.
                Some(was) if (1..count).contains(&was.partitions) => {
                    grown.push((
                        name.clone(),
                        format!("topic {name} grew from {} to {count} partitions", was.partitions),
                    ));
                }
                Some(_) => {}
            }
        }
        batch.push_many(false, &format!("topics {creation}"), created);
        batch.push_many(false, "topics deleted and created again", recreated);
        batch.push_many(false, "topics grew", grown);
        batch.push_many(false, "topics are visible again", visible);
        partitions::report(old, new, batch);
        let gone = old.iter().filter(|was| find_topic(new, &was.name).is_none());
        self.missing.extend(gone.map(|topic| (topic.name.clone(), summary(topic))));
        // A source without an inventory has only the metadata as evidence.
        if cluster.history.inventory.is_none() {
            self.resolve(|_| Some(Absence::Deleted), batch);
        }
    }

    /// Reports the missing topics for which the reason is now known.
    pub(super) fn resolve(&mut self, absence_of: impl Fn(&str) -> Option<Absence>, batch: &mut Batch) {
        let mut deleted = Vec::new();
        let mut hidden = Vec::new();
        self.missing.retain(|name, missing| {
            let absence = absence_of(name);
            match absence {
                Some(Absence::Deleted) => deleted.push((name.clone(), format!("topic {name} deleted"))),
                Some(Absence::Hidden) if !missing.is_hidden => {
                    missing.is_hidden = true;
                    hidden.push((name.clone(), format!("topic {name} is now hidden by ACLs")));
                }
                _ => {}
            }
            absence != Some(Absence::Deleted)
        });
        batch.push_many(false, "topics deleted", deleted);
        batch.push_many(false, "topics are now hidden by ACLs", hidden);
    }
}

/// Returns whether two IDs prove that a topic was recreated. An upgrade gives IDs to existing topics (KIP-516).
pub(crate) fn is_other_topic(before: Uuid, after: Uuid) -> bool {
    before != after && before != Uuid::ZERO && after != Uuid::ZERO
}
