//! The share session with one leader. The leader stores the session and numbers its requests by epoch. The first
//! request lists all partitions, and later ones only the changes.

use std::collections::{BTreeMap, BTreeSet};

use logbus_model::{CollectRows, Uuid};

/// The acknowledgement type of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Acknowledge {
    /// There is no record at this offset.
    Gap = 0,
    /// The record was processed.
    Accept = 1,
    /// The record should be delivered again.
    Release = 2,
    /// The record should not be delivered again.
    Reject = 3,
}

/// A topic id and a partition index.
pub(super) type TopicIdPartition = (Uuid, i32);

/// Acknowledgement types by offset.
pub(super) type Acknowledgements = BTreeMap<i64, Acknowledge>;

/// A range of consecutive offsets with the same acknowledgement type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) first: i64,
    pub(super) last: i64,
    pub(super) verdict: Acknowledge,
}

/// Groups acknowledgements into ranges of consecutive offsets, as the protocol requires.
pub(super) fn runs(verdicts: &Acknowledgements) -> Vec<Run> {
    let mut runs: Vec<Run> = Vec::new();
    for (&offset, &verdict) in verdicts {
        match runs.last_mut() {
            Some(run) if run.last + 1 == offset && run.verdict == verdict => run.last = offset,
            _ => runs.push(Run { first: offset, last: offset, verdict }),
        }
    }
    runs
}

/// A session with one leader.
#[derive(Debug, Default)]
pub(super) struct Session {
    /// The epoch of the next request. 0 opens the session.
    epoch: i32,
    /// The partitions that the leader has in the session.
    partitions: BTreeSet<TopicIdPartition>,
    /// Acknowledgements that have not been sent yet.
    pub(super) pending_acks: BTreeMap<TopicIdPartition, Acknowledgements>,
}

/// The partitions and acknowledgements of one request.
#[derive(Debug, Default)]
pub(super) struct SessionUpdate {
    pub(super) epoch: i32,
    pub(super) topics: BTreeMap<TopicIdPartition, Acknowledgements>,
    pub(super) forgotten: Vec<TopicIdPartition>,
}

impl Session {
    /// The epoch that closes a session.
    pub(super) const FINAL_EPOCH: i32 = -1;

    pub(super) const fn is_open(&self) -> bool {
        self.epoch > 0
    }

    fn next_epoch(&mut self) -> i32 {
        let epoch = self.epoch;
        self.epoch = if epoch == i32::MAX { 1 } else { epoch + 1 };
        epoch
    }

    /// Builds the next ShareFetch update for the partitions in `wanted`.
    pub(super) fn fetch(&mut self, wanted: &BTreeSet<TopicIdPartition>) -> SessionUpdate {
        let epoch = self.next_epoch();
        let mut topics: BTreeMap<TopicIdPartition, Acknowledgements> =
            wanted.difference(&self.partitions).map(|key| (*key, Acknowledgements::new())).to_map();
        // A new session has no acquired records to acknowledge.
        if epoch > 0 {
            topics.extend(std::mem::take(&mut self.pending_acks));
        }
        let forgotten = self.partitions.difference(wanted).copied().collect();
        self.partitions.clone_from(wanted);
        SessionUpdate { epoch, topics, forgotten }
    }

    /// Builds the next ShareAcknowledge update. Returns `None` if nothing is pending or the session is not open.
    pub(super) fn acknowledge(&mut self) -> Option<SessionUpdate> {
        if !self.is_open() || self.pending_acks.is_empty() {
            return None;
        }
        Some(SessionUpdate {
            epoch: self.next_epoch(),
            topics: std::mem::take(&mut self.pending_acks),
            forgotten: Vec::new(),
        })
    }

    /// Builds the final update, which releases all unacknowledged records. Returns `None` if the session was never
    /// opened.
    pub(super) fn close(&mut self) -> Option<SessionUpdate> {
        let was_open = self.is_open();
        self.epoch = 0;
        self.partitions.clear();
        let topics = std::mem::take(&mut self.pending_acks);
        was_open.then_some(SessionUpdate { epoch: Session::FINAL_EPOCH, topics, forgotten: Vec::new() })
    }

    /// Resets the session and returns the acknowledgements that can no longer be sent.
    pub(super) fn reset(&mut self) -> BTreeMap<TopicIdPartition, Acknowledgements> {
        self.epoch = 0;
        self.partitions.clear();
        std::mem::take(&mut self.pending_acks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const T: Uuid = Uuid(7);

    fn wanted(partitions: &[i32]) -> BTreeSet<TopicIdPartition> {
        partitions.iter().map(|p| (T, *p)).collect()
    }

    #[test]
    fn groups_consecutive_offsets_of_the_same_type() {
        use Acknowledge::{Accept, Gap, Reject};
        let verdicts = Acknowledgements::from([(3, Accept), (4, Accept), (5, Gap), (7, Reject), (8, Reject)]);
        let actual: Vec<(i64, i64, i8)> =
            runs(&verdicts).iter().map(|run| (run.first, run.last, run.verdict as i8)).collect();
        assert_eq!(actual, [(3, 4, 1), (5, 5, 0), (7, 8, 3)]);
    }

    #[test]
    fn only_the_first_request_lists_all_partitions() {
        let mut session = Session::default();
        let first = session.fetch(&wanted(&[0, 1]));
        assert_eq!((first.epoch, first.topics.len()), (0, 2));
        session.pending_acks.insert((T, 1), Acknowledgements::from([(5, Acknowledge::Accept)]));
        let second = session.fetch(&wanted(&[1, 2]));
        assert_eq!(second.epoch, 1);
        assert_eq!(second.topics.keys().copied().collect::<Vec<_>>(), [(T, 1), (T, 2)]);
        assert_eq!(second.topics[&(T, 1)].len(), 1);
        assert_eq!(second.forgotten, [(T, 0)]);
        assert!(session.fetch(&wanted(&[1, 2])).topics.is_empty());
    }

    #[test]
    fn sends_no_acknowledgements_before_the_session_is_open() {
        let mut session = Session::default();
        session.pending_acks.insert((T, 0), Acknowledgements::from([(1, Acknowledge::Accept)]));
        assert!(session.acknowledge().is_none());
        assert!(session.fetch(&wanted(&[0])).topics[&(T, 0)].is_empty());
        let actual = session.acknowledge().unwrap();
        assert_eq!((actual.epoch, actual.topics.len()), (1, 1));
        assert_eq!(session.close().unwrap().epoch, Session::FINAL_EPOCH);
        assert!(session.close().is_none());
    }
}
