//! Fixtures for the tests of share state and of share groups.

use std::sync::Arc;

use crate::coordinator::{EncodedRecord, Machine, Millis, Now};
use crate::metadata::{MetadataChanges, MetadataImage};
use logbus_model::{TimestampMs, Uuid};
use logbus_wire::records::metadata::{MetadataRecord, PartitionRecord, TopicRecord};

pub(crate) fn at(monotonic: Millis) -> Now {
    Now { monotonic, wall: TimestampMs(1_000_000 + monotonic.cast_signed()) }
}

/// Returns an image with topics of these names, IDs and partition counts.
pub(crate) fn image(topics: &[(&str, Uuid, i32)]) -> Arc<MetadataImage> {
    let mut image = MetadataImage::default();
    for &(name, topic_id, partitions) in topics {
        let partition = |partition_id| PartitionRecord { topic_id, partition_id, ..Default::default() };
        let topic = MetadataRecord::TopicRecord(TopicRecord { name: name.to_owned(), topic_id });
        for record in [topic].into_iter().chain((0..partitions).map(partition).map(MetadataRecord::PartitionRecord)) {
            image.apply(&record, &mut MetadataChanges::default()).unwrap();
        }
    }
    Arc::new(image)
}

/// Replays a log into a new state machine.
pub(crate) fn replay<M: Machine>(config: M::Config, log: &[EncodedRecord]) -> M {
    let mut machine = M::new(Arc::new(config));
    for record in log {
        assert!(machine.replay(&record.key, record.value.as_deref()).unwrap());
    }
    machine
}

/// A seeded generator (SplitMix64).
pub(crate) struct Random(pub(crate) u64);

impl Random {
    pub(crate) fn below(&mut self, bound: u8) -> u8 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % u64::from(bound)) as u8
    }
}

/// Returns `problem` as an error unless `holds`.
pub(crate) fn ensure(holds: bool, problem: &'static str) -> Result<(), &'static str> {
    if holds { Ok(()) } else { Err(problem) }
}
