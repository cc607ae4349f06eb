//! Replays the events of remote segments, and counts the uploads that did not finish.

use std::collections::{BTreeMap, HashMap, VecDeque};

use logbus_model::{PartitionId, Uuid};
use logbus_tiering::{Catalog, Event, RemoteLog, RemotePartition, RemoteSegment, SegmentState};

/// Number of unfinished attempts per partition that stay in the catalog. An outage would otherwise fill the memory.
const MAX_OPEN_ATTEMPTS: usize = 8;
/// An attempt for another segment within this time continues a run of failures: retention has deleted the first one.
const MAX_RETRY_GAP_MS: i64 = 600_000;

/// A topic ID and a partition index.
pub(crate) type Key = (Uuid, PartitionId);

/// The attempts to upload a partition's oldest segment since its last finished copy. The last one may be running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Attempts {
    pub(crate) count: u32,
    pub(crate) first_ms: i64,
    pub(crate) last_ms: i64,
    /// The offsets and the size of the last attempt's segment.
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) bytes: u64,
}

/// The uploads of a partition. Kafka deletes a failed attempt at once, so the catalog does not have them.
#[derive(Debug, Default)]
struct UploadHistory {
    attempts: Option<Attempts>,
    open: VecDeque<Uuid>,
    finished_ms: Option<i64>,
}

/// The result of the events so far.
#[derive(Debug, Default)]
pub(crate) struct Replay {
    catalog: Catalog,
    segments: usize,
    uploads: HashMap<Key, UploadHistory>,
    /// When each broker last finished a copy.
    finished_by: BTreeMap<i32, i64>,
}

impl Replay {
    /// Returns the number of entries, which decides the memory use.
    pub(crate) fn len(&self) -> usize {
        self.segments + self.uploads.len()
    }

    pub(crate) fn log(&self, key: Key) -> &RemoteLog {
        self.catalog.log(key)
    }

    pub(crate) fn attempts(&self, key: Key) -> Option<Attempts> {
        self.uploads.get(&key)?.attempts
    }

    /// Returns when a copy of the partition last finished.
    pub(crate) fn finished_ms(&self, key: Key) -> Option<i64> {
        self.uploads.get(&key)?.finished_ms
    }

    /// Returns when a broker last finished a copy of any partition.
    pub(crate) fn finished_by(&self, broker: i32) -> Option<i64> {
        self.finished_by.get(&broker).copied()
    }

    pub(crate) fn apply(&mut self, event: Event) {
        let key = event.partition().key();
        let mut superseded = None;
        match &event {
            Event::Added { partition, segment } if self.log(key).get(segment.id).is_none() => {
                superseded = self.count_attempt(partition, segment);
            }
            Event::Updated { id, state: SegmentState::CopyFinished, broker, time, .. } => {
                let end = self.log(key).get(*id).map(|segment| segment.end.0);
                let history = self.uploads.entry(key).or_default();
                history.attempts.take_if(|attempts| end > Some(attempts.start));
                history.open.retain(|open| open != id);
                history.finished_ms = history.finished_ms.max(Some(time.0));
                let latest = self.finished_by.entry(broker.get()).or_default();
                *latest = time.0.max(*latest);
            }
            _ => {}
        }
        [Some(event), superseded].into_iter().flatten().for_each(|event| self.apply_to_catalog(key, event));
        if self.log(key).is_empty() && self.attempts(key).is_none() {
            self.uploads.remove(&key);
        }
    }

    /// Counts a started copy. Returns the event that removes an old failed one from the catalog, if there are too many.
    fn count_attempt(&mut self, partition: &RemotePartition, segment: &RemoteSegment) -> Option<Event> {
        if segment.state != SegmentState::CopyStarted {
            return None;
        }
        let history = self.uploads.entry(partition.key()).or_default();
        let start = segment.start.0;
        let now = segment.changed.0;
        let is_retry = |last: &Attempts| last.start == start || now.saturating_sub(last.last_ms) < MAX_RETRY_GAP_MS;
        let (earlier, first_ms) =
            history.attempts.filter(is_retry).map_or((0, now), |last| (last.count, last.first_ms));
        let count = earlier.saturating_add(1);
        let end = segment.end.0;
        history.attempts = Some(Attempts { count, first_ms, last_ms: now, start, end, bytes: segment.size });
        history.open.push_back(segment.id);
        if history.open.len() <= MAX_OPEN_ATTEMPTS {
            return None;
        }
        let oldest = self.catalog.log(partition.key()).get(history.open.pop_front()?)?;
        Some(Event::update(partition, oldest, SegmentState::DeleteFinished, oldest.broker, oldest.changed))
    }

    fn apply_to_catalog(&mut self, key: Key, event: Event) {
        let id = match &event {
            Event::Added { segment, .. } => Some(segment.id),
            Event::Updated { id, .. } => Some(*id),
            Event::PartitionDeleted { .. } => None,
        };
        let count =
            |log: &RemoteLog| id.map_or_else(|| log.segments().count(), |id| usize::from(log.get(id).is_some()));
        let before = count(self.log(key));
        self.catalog.apply(event);
        self.segments = self.segments + count(self.log(key)) - before;
    }
}
