//! The remote segments of every partition.

use std::collections::BTreeMap;

use crate::event::Event;
use crate::remote_log::RemoteLog;
use crate::segment::{RemotePartition, RemoteSegment, SegmentState};
use logbus_model::{BrokerId, Offset, PartitionId, TimestampMs, Uuid};

static EMPTY: RemoteLog = RemoteLog::new();

/// The result of replaying `__remote_log_metadata`. Of deleted segments it keeps only where the last one ended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    partitions: BTreeMap<(Uuid, PartitionId), (RemotePartition, RemoteLog)>,
}

impl Catalog {
    /// Applies an event. A repeated or late one has no effect, because states only move forward.
    pub fn apply(&mut self, event: Event) {
        let key = event.partition().key();
        let (_, log) = self.partitions.entry(key).or_insert_with(|| (event.partition().clone(), RemoteLog::new()));
        match event {
            Event::Added { segment, .. } => log.add(segment),
            Event::Updated { id, state, custom, broker, time, .. } => log.update(id, state, custom, broker, time),
            Event::PartitionDeleted { is_finished: true, .. } => *log = RemoteLog::new(),
            Event::PartitionDeleted { is_finished: false, .. } => {}
        }
        if *log == EMPTY {
            self.partitions.remove(&key);
        }
    }

    /// Records whether this broker has found all objects of a finished copy. Returns whether that has changed.
    pub fn set_missing(&mut self, key: (Uuid, PartitionId), id: Uuid, is_missing: bool) -> bool {
        self.partitions.get_mut(&key).is_some_and(|(_, log)| log.set_missing(id, is_missing))
    }

    /// Returns the remote segments of a partition, which may be none.
    pub fn log(&self, key: (Uuid, PartitionId)) -> &RemoteLog {
        self.partitions.get(&key).map_or(&EMPTY, |(_, log)| log)
    }

    /// Returns every partition that has segments.
    pub fn partitions(&self) -> impl Iterator<Item = (&RemotePartition, &RemoteLog)> {
        self.partitions.values().filter(|(_, log)| !log.is_empty()).map(|(partition, log)| (partition, log))
    }

    /// Returns events that rebuild the catalog.
    pub(crate) fn snapshot(&self) -> impl Iterator<Item = Event> {
        self.partitions.values().flat_map(|(partition, log)| {
            let end = log.deleted_end();
            let deleted = (end > Offset::ZERO).then(|| RemoteSegment {
                id: Uuid::ZERO,
                start: Offset::ZERO,
                end,
                max_timestamp: TimestampMs::NONE,
                size: 0,
                epochs: Box::default(),
                has_txn_index: false,
                custom: None,
                state: SegmentState::DeleteFinished,
                broker: BrokerId::NONE,
                changed: TimestampMs::NONE,
            });
            let segments = deleted.into_iter().chain(log.segments().cloned());
            segments.map(|segment| Event::Added { partition: partition.clone(), segment })
        })
    }
}
