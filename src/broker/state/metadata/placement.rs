//! An index of the partitions on each broker, so that one broker's failure does not cost a scan of all partitions.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::{MetadataImage, PartitionImage, TopicImage};
use logbus_model::{BrokerId, PartitionId, Uuid};

/// The index, built on first use. Images share it until a replica assignment changes, so only the active controller
/// pays for it.
#[derive(Clone, Debug, Default)]
pub(super) struct Placement(Arc<OnceLock<Index>>);

#[derive(Debug, Default)]
struct Index {
    topics: Vec<Uuid>,
    /// Each partition as the position of its topic in `topics`, and its index.
    by_broker: BTreeMap<BrokerId, Vec<(u32, PartitionId)>>,
}

impl Placement {
    /// Discards the index, without affecting other images.
    pub(super) fn invalidate(&mut self) {
        match Arc::get_mut(&mut self.0) {
            Some(index) => drop(index.take()),
            None => *self = Placement::default(),
        }
    }
}

/// The index is derived data, so it does not distinguish images.
impl PartialEq for Placement {
    fn eq(&self, _: &Placement) -> bool {
        true
    }
}

impl Index {
    fn of(image: &MetadataImage) -> Index {
        let mut index = Index::default();
        for (position, topic) in (0..).zip(image.topics()) {
            index.topics.push(topic.id);
            for (id, partition) in topic.iter() {
                let former_replicas = partition.elr().iter().filter(|broker| !partition.has_replica(**broker));
                for broker in partition.replicas.iter().chain(former_replicas) {
                    index.by_broker.entry(*broker).or_default().push((position, id));
                }
            }
        }
        index
    }
}

impl MetadataImage {
    /// Returns the partitions that have a broker among their replicas or in their ELR, grouped by topic.
    pub fn partitions_on(
        &self,
        broker: BrokerId,
    ) -> impl Iterator<Item = (&TopicImage, impl Iterator<Item = (PartitionId, &PartitionImage)>)> {
        let index = self.placement.0.get_or_init(|| Index::of(self));
        let partitions = index.by_broker.get(&broker).map_or(&[][..], Vec::as_slice);
        partitions.chunk_by(|one, other| one.0 == other.0).filter_map(|of_topic| {
            let topic: &TopicImage = self.topic_by_id(index.topics[of_topic[0].0 as usize])?;
            Some((topic, of_topic.iter().filter_map(move |&(_, id)| Some((id, &**topic.partition(id)?)))))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::MetadataChanges;
    use logbus_wire::records::metadata::{
        MetadataRecord, PartitionChangeRecord, PartitionRecord, RemoveTopicRecord, TopicRecord,
    };

    #[test]
    fn the_index_follows_assignments_and_leaves_older_images_alone() {
        let topic_id = Uuid(7);
        let partition = |partition_id, replicas: &[i32]| -> MetadataRecord {
            PartitionRecord { topic_id, partition_id, replicas: replicas.to_vec(), ..Default::default() }.into()
        };
        let steps: [(MetadataRecord, &[PartitionId]); 5] = [
            (TopicRecord { name: "t".into(), topic_id }.into(), &[]),
            (partition(0, &[2, 3]), &[]),
            (partition(1, &[2, 1]), &[1]),
            (
                PartitionChangeRecord { topic_id, partition_id: 0, replicas: Some(vec![1]), ..Default::default() }
                    .into(),
                &[0, 1],
            ),
            (RemoveTopicRecord { topic_id }.into(), &[]),
        ];
        let on_first = |image: &MetadataImage| -> Vec<PartitionId> {
            image.partitions_on(BrokerId(1)).flat_map(|(_, partitions)| partitions.map(|(id, _)| id)).collect()
        };
        let mut image = MetadataImage::default();
        let mut earlier = Vec::new();
        for (record, expected) in steps {
            image.apply(&record, &mut MetadataChanges::default()).unwrap();
            earlier.push((image.clone(), expected));
            earlier.iter().for_each(|(image, expected)| assert_eq!(on_first(image), *expected));
        }
    }
}
