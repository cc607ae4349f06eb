//! Builds and publishes metadata images from committed records.

use std::sync::Arc;

use super::apply::ApplyError;
use super::changes::MetadataChanges;
use super::image::{LogPosition, MetadataImage};
use logbus_model::{LeaderEpoch, Offset, SortRows as _};
use logbus_wire::records::metadata::{MetadataRecord, PartitionRecord};

/// A transition from one published image to the next.
#[derive(Clone, Debug)]
pub struct MetadataUpdate {
    /// Previous image.
    pub old: Arc<MetadataImage>,
    /// New image.
    pub new: Arc<MetadataImage>,
    /// Differences between the two.
    pub changes: MetadataChanges,
}

/// A record that cannot be applied at its position in the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LoadError {
    /// The record is inconsistent with the image.
    #[error("metadata log offset {offset}: {source}")]
    Apply {
        /// Offset of the record.
        offset: Offset,
        /// The inconsistency.
        source: ApplyError,
    },
    /// A misplaced transaction marker.
    #[error("metadata log offset {offset}: {what}")]
    Transaction {
        /// Offset of the marker.
        offset: Offset,
        /// Description of the problem.
        what: &'static str,
    },
}

/// Builds images from committed records. The records of a metadata transaction (KIP-868) are not published until it
/// ends, so an image never shows a partial operation.
#[derive(Clone, Debug, Default)]
pub struct MetadataLoader {
    /// Image with all records applied, including an open transaction.
    working: MetadataImage,
    changes: MetadataChanges,
    /// The image and the accumulated changes at the start of the open transaction.
    before_transaction: Option<(MetadataImage, MetadataChanges)>,
    /// Partitions of the open transaction that came before a lower one of their topic. A migration from ZooKeeper writes
    /// them in any order.
    early_partitions: Vec<PartitionRecord>,
    published: Arc<MetadataImage>,
    /// Position of the last record, even if it changed nothing or is in an open transaction.
    last: LogPosition,
}

impl MetadataLoader {
    /// Starts from an image, usually one read from a snapshot.
    pub fn new(image: MetadataImage) -> MetadataLoader {
        let last = image.position();
        MetadataLoader { working: image.clone(), published: Arc::new(image), last, ..Default::default() }
    }

    /// Returns the position of the last record loaded.
    pub fn last(&self) -> LogPosition {
        self.last
    }

    /// Returns the latest image without a partial transaction.
    pub fn stable(&self) -> &MetadataImage {
        self.before_transaction.as_ref().map_or(&self.working, |(image, _)| image)
    }

    /// Returns whether a transaction is open.
    pub fn in_transaction(&self) -> bool {
        self.before_transaction.is_some()
    }

    /// Advances the position past a control record.
    pub fn skip(&mut self, offset: Offset, epoch: LeaderEpoch) {
        self.advance(offset, epoch);
    }

    /// Sets the level of `kraft.version`, from a control record or from the node's initial state.
    pub fn set_kraft_version(&mut self, level: i16) {
        self.working.kraft_version = level;
        // Voter changes are not part of a transaction.
        if let Some((before, _)) = &mut self.before_transaction {
            before.kraft_version = level;
        }
    }

    fn advance(&mut self, offset: Offset, epoch: LeaderEpoch) {
        self.last = LogPosition { offset, epoch };
        self.working.position = self.last;
    }

    /// Loads the committed record at `offset`.
    ///
    /// # Errors
    /// Fails if the record is inconsistent with the image, or is a misplaced transaction marker.
    pub fn load(&mut self, offset: Offset, epoch: LeaderEpoch, record: &MetadataRecord) -> Result<(), LoadError> {
        let invalid = |what| Err(LoadError::Transaction { offset, what });
        match record {
            MetadataRecord::BeginTransactionRecord(_) => {
                if self.in_transaction() {
                    return invalid("BeginTransactionRecord inside an open transaction");
                }
                // Move the changes instead of cloning them. During a full replay they cover the whole log so far.
                self.before_transaction = Some((self.working.clone(), std::mem::take(&mut self.changes)));
            }
            MetadataRecord::EndTransactionRecord(_) => match self.before_transaction.take() {
                Some((_, before)) => {
                    self.apply_early_partitions().map_err(|source| LoadError::Apply { offset, source })?;
                    let later = std::mem::replace(&mut self.changes, before);
                    self.changes.merge(later);
                }
                None => return invalid("EndTransactionRecord without an open transaction"),
            },
            MetadataRecord::AbortTransactionRecord(_) => match self.before_transaction.take() {
                Some((image, changes)) => {
                    (self.working, self.changes) = (image, changes);
                    self.early_partitions.clear();
                }
                None => return invalid("AbortTransactionRecord without an open transaction"),
            },
            MetadataRecord::PartitionRecord(partition) if self.in_transaction() && self.is_early(partition) => {
                self.early_partitions.push(partition.clone());
            }
            other => {
                self.working.apply(other, &mut self.changes).map_err(|source| LoadError::Apply { offset, source })?
            }
        }
        self.advance(offset, epoch);
        Ok(())
    }

    fn is_early(&self, partition: &PartitionRecord) -> bool {
        let topic = self.working.topic_by_id(partition.topic_id);
        let index = usize::try_from(partition.partition_id);
        topic.zip(index.ok()).is_some_and(|(topic, index)| index > topic.partitions.len())
    }

    fn apply_early_partitions(&mut self) -> Result<(), ApplyError> {
        let mut partitions = std::mem::take(&mut self.early_partitions);
        partitions.sort_rows_by_key(|partition| partition.partition_id);
        partitions.into_iter().try_for_each(|partition| self.working.apply(&partition.into(), &mut self.changes))
    }

    /// Returns the update since the last call, or `None` if the image has not advanced or a transaction is open.
    pub fn publish(&mut self) -> Option<MetadataUpdate> {
        if self.in_transaction() || self.working.position() == self.published.position() {
            return None;
        }
        let new = Arc::new(self.working.clone());
        let old = std::mem::replace(&mut self.published, Arc::clone(&new));
        Some(MetadataUpdate { old, new, changes: std::mem::take(&mut self.changes) })
    }

    /// Replaces the state with a snapshot's image and returns the differences.
    pub fn replace(&mut self, image: MetadataImage) -> MetadataUpdate {
        let old = Arc::clone(&self.published);
        *self = MetadataLoader::new(image);
        let new = Arc::clone(&self.published);
        let changes = MetadataChanges::skipped(&old, &new);
        MetadataUpdate { old, new, changes }
    }
}

impl MetadataImage {
    /// Sets the position of an image read from a snapshot.
    #[must_use]
    pub fn at(mut self, position: LogPosition) -> MetadataImage {
        self.position = position;
        self
    }

    /// Sets the level of `kraft.version` from a snapshot's control records.
    #[must_use]
    pub fn with_kraft_version(mut self, level: i16) -> MetadataImage {
        self.kraft_version = level;
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Uuid;
    use logbus_wire::records::metadata::{
        AbortTransactionRecord, BeginTransactionRecord, EndTransactionRecord, TopicRecord, ZkMigrationStateRecord,
    };

    fn topic(n: u128) -> MetadataRecord {
        MetadataRecord::TopicRecord(TopicRecord { name: format!("t{n}"), topic_id: Uuid(1000 + n) })
    }

    fn begin() -> MetadataRecord {
        MetadataRecord::BeginTransactionRecord(BeginTransactionRecord::default())
    }

    fn load(loader: &mut MetadataLoader, records: &[MetadataRecord]) -> Result<(), LoadError> {
        for record in records {
            loader.load(loader.last().offset.next(), LeaderEpoch(1), record)?;
        }
        Ok(())
    }

    #[test]
    fn kraft_version_is_published_with_the_next_image() {
        let mut loader = MetadataLoader::default();
        load(&mut loader, &[begin(), topic(1)]).unwrap();
        loader.skip(loader.last().offset.next(), LeaderEpoch(1));
        loader.set_kraft_version(1);
        assert_eq!(loader.stable().kraft_version(), 1);
        load(&mut loader, &[MetadataRecord::AbortTransactionRecord(AbortTransactionRecord::default())]).unwrap();
        assert_eq!(loader.publish().unwrap().new.kraft_version(), 1, "an abort does not revert kraft.version");
    }

    #[test]
    fn transaction_is_published_atomically() {
        let mut loader = MetadataLoader::default();
        load(&mut loader, &[begin(), topic(1), topic(2)]).unwrap();
        assert!(loader.publish().is_none());
        assert_eq!(loader.stable().topic_count(), 0);
        load(&mut loader, &[MetadataRecord::EndTransactionRecord(EndTransactionRecord::default())]).unwrap();
        let update = loader.publish().unwrap();
        assert_eq!((update.old.topic_count(), update.new.topic_count()), (0, 2));
        assert_eq!(update.new.offset(), Offset(3));
        assert_eq!(update.changes.topics().count(), 2);
    }

    #[test]
    fn merges_changes_before_in_and_after_a_transaction() {
        let mut loader = MetadataLoader::default();
        let end = MetadataRecord::EndTransactionRecord(EndTransactionRecord::default());
        load(&mut loader, &[topic(1), begin(), topic(2), end, topic(3)]).unwrap();
        let update = loader.publish().unwrap();
        assert_eq!(update.changes.topics().collect::<Vec<_>>(), [Uuid(1001), Uuid(1002), Uuid(1003)]);
    }

    #[test]
    fn an_aborted_transaction_leaves_nothing_behind() {
        let mut loader = MetadataLoader::default();
        let abort = MetadataRecord::AbortTransactionRecord(AbortTransactionRecord::default());
        load(&mut loader, &[topic(1), begin(), topic(2), abort]).unwrap();
        let update = loader.publish().unwrap();
        assert!(update.new.topic("t1").is_some() && update.new.topic("t2").is_none());
        assert_eq!(update.changes.topics().count(), 1);
        assert_eq!(update.new.offset(), Offset(3));
    }

    #[test]
    fn loads_the_log_of_a_migration_from_zookeeper() {
        let state = |zk_migration_state| MetadataRecord::from(ZkMigrationStateRecord { zk_migration_state });
        let partition = |partition_id| {
            let topic_id = Uuid(1001);
            let replicas = vec![partition_id];
            MetadataRecord::from(PartitionRecord { partition_id, topic_id, replicas, ..PartitionRecord::default() })
        };
        let end = || MetadataRecord::from(EndTransactionRecord::default());
        let mut loader = MetadataLoader::default();
        let copied = [begin(), topic(1), partition(3), partition(0), partition(2), partition(1), state(1), end()];
        load(&mut loader, &[state(2)]).and_then(|()| load(&mut loader, &copied)).unwrap();
        let partitions = &loader.stable().topic("t1").unwrap().partitions;
        assert_eq!(partitions.iter().map(|p| p.replicas[0].get()).collect::<Vec<_>>(), [0, 1, 2, 3]);
        assert_eq!(loader.stable().check_zk_migration_finished(), Err(ApplyError::ZkMigration(1)));
        load(&mut loader, &[state(3)]).unwrap();
        assert_eq!(loader.stable().check_zk_migration_finished(), Ok(()));
        assert!(matches!(load(&mut loader, &[begin(), partition(5), end()]), Err(LoadError::Apply { .. })));
    }

    #[test]
    fn rejects_misplaced_transaction_markers() {
        let end = MetadataRecord::EndTransactionRecord(EndTransactionRecord::default());
        assert!(matches!(load(&mut MetadataLoader::default(), &[end]), Err(LoadError::Transaction { .. })));
        assert!(matches!(
            load(&mut MetadataLoader::default(), &[begin(), begin()]),
            Err(LoadError::Transaction { .. })
        ));
    }

    #[test]
    fn snapshot_replaces_the_image_and_reports_changes() {
        let mut loader = MetadataLoader::default();
        load(&mut loader, &[topic(1), topic(2)]).unwrap();
        loader.publish();
        let mut other = MetadataLoader::default();
        load(&mut other, &[topic(2), topic(3), topic(4)]).unwrap();
        let update = loader.replace(other.stable().clone());
        assert_eq!(update.changes.topics().collect::<Vec<_>>(), [Uuid(1001), Uuid(1003), Uuid(1004)]);
        assert_eq!(loader.last().offset, Offset(2));
    }
}
