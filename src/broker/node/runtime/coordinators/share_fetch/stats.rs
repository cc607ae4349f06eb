//! Metrics of the delivery to share groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::live::Phase;
use crate::runtime::broker::Broker;
use logbus_model::TopicPartition;
use logbus_state::share_partition::{AcknowledgeType, Acknowledgements};

/// Numbers of records since startup.
#[derive(Debug, Default)]
pub(super) struct Counters {
    acknowledged: [AtomicU64; AcknowledgeType::ALL.len()],
    pub(super) lock_timeouts: AtomicU64,
    pub(super) dead_lettered: AtomicU64,
    pub(super) dead_letters_failed: AtomicU64,
}

impl Counters {
    pub(super) fn acknowledged(&self, acknowledgements: &Acknowledgements) {
        for (offsets, kind) in acknowledgements.runs() {
            self.acknowledged[kind as usize].fetch_add(offsets.end.abs_diff(offsets.start), Ordering::Relaxed);
        }
    }
}

/// A snapshot of a broker's delivery to share groups. The totals count records since startup.
#[derive(Clone, Debug)]
pub struct ShareStats {
    /// Open share sessions.
    pub sessions: usize,
    /// Confirmed acknowledgements, by the name of their type.
    pub acknowledged: Vec<(&'static str, u64)>,
    /// Records whose lock expired.
    pub lock_timeouts: u64,
    /// Records written to dead-letter topics.
    pub dead_lettered: u64,
    /// Records that were archived although they could not be written to their dead-letter topic.
    pub dead_letters_failed: u64,
    /// The share partitions that are loaded.
    pub partitions: Vec<SharePartitionStats>,
}

/// A snapshot of one share partition.
#[derive(Clone, Debug)]
pub struct SharePartitionStats {
    /// The group id.
    pub group: Arc<str>,
    /// The partition.
    pub partition: TopicPartition,
    /// Offsets from the start offset up to the last one that was delivered.
    pub in_flight: i64,
    /// Records that members have locked.
    pub acquired: i64,
    /// Deliveries that were not a record's first, since the group began to fetch from this leader.
    pub redelivered: u64,
}

impl ShareStats {
    /// Takes a snapshot.
    pub fn of(broker: &Broker) -> ShareStats {
        let leader = broker.groups.share_leader();
        let registry = leader.registry.lock();
        let shares: Vec<_> = registry.groups.values().flat_map(|partitions| partitions.values()).cloned().collect();
        let sessions = registry.sessions.count();
        drop(registry);
        let partitions = shares.iter().filter_map(|share| {
            let inner = share.inner.lock();
            let Phase::Loaded(state) = &inner.phase else { return None };
            Some(SharePartitionStats {
                group: Arc::clone(&share.group),
                partition: share.partition.name().clone(),
                in_flight: state.in_flight_count(),
                acquired: state.acquired_count(),
                redelivered: inner.redelivered,
            })
        });
        let counters = &leader.counters;
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        let names = AcknowledgeType::ALL.iter().map(|kind| kind.name());
        ShareStats {
            sessions,
            acknowledged: names.zip(counters.acknowledged.iter().map(read)).collect(),
            lock_timeouts: read(&counters.lock_timeouts),
            dead_lettered: read(&counters.dead_lettered),
            dead_letters_failed: read(&counters.dead_letters_failed),
            partitions: partitions.collect(),
        }
    }
}
