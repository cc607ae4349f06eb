//! Chooses the change that frees space on a full disk. A move is preferred, because it deletes nothing.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{Disk, fullest_dir};
use crate::Fix;
use crate::collect::configs::TopicConfig;
use crate::collect::topics::INTERNAL_TOPICS;
use crate::collect::{Collected, responding_brokers};
use logbus_model::SortRows as _;
use logbus_ops::health::{self, Inspection};
use logbus_ops::log_dirs::LogDirDescription;

/// A fix aims at this many percentage points below the limit, and leaves them free on the disk that it moves to.
const HEADROOM: f64 = 5.0;
/// A change that frees a smaller part of the disk, in percent, is not worth its cost.
const MIN_RELIEF: i64 = 1;
/// The smallest `segment.bytes`.
const MIB: i64 = 1 << 20;

/// The replicas of one topic on a full disk.
struct Case<'a> {
    broker: i32,
    topic: &'a str,
    /// Their partitions and sizes, largest first.
    replicas: Vec<(i32, i64)>,
    /// The usage to aim at, in percent.
    goal: f64,
    /// The space to free for that.
    excess_bytes: i64,
    min_relief_bytes: i64,
    /// The space that a deletion has to free, so that the disk is below its limit.
    min_deleted_bytes: i64,
    free_bytes: i64,
}

pub(super) fn choose(collected: &Collected, disk: &Disk, dir: &LogDirDescription, limit: f64) -> Option<Fix> {
    let topic = disk.content.topic.as_deref()?;
    let inspection = &collected.inspection;
    // The moves may be what fills the disk, or may be about to relieve it.
    if inspection.facts.moving.iter().flatten().any(|(moving, _)| moving == topic) {
        return None;
    }

    let own = dir.replicas.iter().filter(|replica| replica.topic == topic && !replica.is_future);
    let mut replicas = Vec::from_iter(own.map(|replica| (replica.partition, replica.size)));
    replicas.sort_rows_by_key(|(_, bytes)| Reverse(*bytes));

    let goal = (limit - HEADROOM).max(0.0);
    let case = Case {
        broker: disk.broker,
        topic,
        replicas,
        goal,
        excess_bytes: -space_below(dir, goal)?,
        min_relief_bytes: (dir.total_bytes? * MIN_RELIEF / 100).max(1),
        min_deleted_bytes: -space_below(dir, limit)?,
        free_bytes: dir.usable_bytes?,
    };
    case.best_move(inspection).or_else(|| {
        let config = collected.topics.configs.as_ref()?.value.topics.get(topic)?;
        case.size_limit(config, disk.content.bytes_per_second > Some(0))
    })
}

/// Returns the bytes that a disk can take until it is so many percent full.
pub(super) fn space_below(dir: &LogDirDescription, percent: f64) -> Option<i64> {
    Some(dir.usable_bytes? - (dir.total_bytes? as f64 * (1.0 - percent / 100.0)) as i64)
}

impl Case<'_> {
    /// Returns the move that frees most. Its partitions have the same replicas, so that no other replica has to move.
    fn best_move(&self, inspection: &Inspection) -> Option<Fix> {
        let mut by_peers: BTreeMap<BTreeSet<i32>, Vec<(i32, i64)>> = BTreeMap::new();
        let responding = responding_brokers(&inspection.facts);
        for &(index, bytes) in &self.replicas {
            let Some(partition) = health::partition(&inspection.metadata, self.topic, index) else { continue };
            let peers = BTreeSet::from_iter(partition.replicas.iter().copied().filter(|id| *id != self.broker));
            if partition.leader >= 0 && peers.iter().all(|id| responding.contains(id)) {
                by_peers.entry(peers).or_default().push((index, bytes));
            }
        }

        let rack = |id: i32| inspection.metadata.brokers.get(&id).and_then(|broker| broker.rack.as_deref());
        let mut moves = Vec::new();
        for &target in responding.iter().filter(|id| **id != self.broker) {
            let dir = fullest_dir(&inspection.facts, target);
            let Some(space) = dir.and_then(|dir| space_below(dir, self.goal)) else { continue };

            for (peers, replicas) in by_peers.iter().filter(|(peers, _)| !peers.contains(&target)) {
                let keeps_racks = rack(target) == rack(self.broker) || peers.iter().all(|id| rack(*id) != rack(target));
                let (partitions, bytes) = self.fitting(replicas, space);
                if keeps_racks && bytes >= self.min_relief_bytes {
                    moves.push(((bytes.min(self.excess_bytes), space), partitions, peers, target));
                }
            }
        }

        let (_, mut partitions, peers, target) = moves.into_iter().max_by_key(|(merit, ..)| *merit)?;
        partitions.sort_rows();
        let onto = peers.iter().copied().chain([target]).collect();
        Some(Fix::MovePartitions { topic: self.topic.to_owned(), partitions, onto })
    }

    /// Returns the partitions that fit into `space`, up to the excess, and their size.
    fn fitting(&self, replicas: &[(i32, i64)], space: i64) -> (Vec<i32>, i64) {
        let mut partitions = Vec::new();
        let mut total = 0;
        for &(partition, bytes) in replicas {
            if total < self.excess_bytes && bytes > 0 && total + bytes <= space {
                partitions.push(partition);
                total += bytes;
            }
        }
        (partitions, total)
    }

    /// Returns a `retention.bytes` that frees the excess, or at least ends the finding while a tenth of the records stay.
    fn size_limit(&self, config: &TopicConfig, is_growing: bool) -> Option<Fix> {
        // A compacted topic holds state, and the local segments of a tiered one have their own limit.
        if !config.has_delete || config.is_compacted || config.is_tiered || INTERNAL_TOPICS.contains(&self.topic) {
            return None;
        }
        let &(_, largest) = self.replicas.first()?;
        // Such a limit may have just been set, and the files that it has deleted stay for `file.delete.delay.ms`.
        if config.retention_bytes.is_some_and(|current| current <= largest) {
            return None;
        }

        let count = self.replicas.len() as i64;
        let share = (self.replicas.iter().map(|(_, bytes)| bytes).sum::<i64>() - self.excess_bytes) / count;
        let whole_mib = |bytes: i64| (bytes / MIB).max(1) * MIB;

        // Retention deletes whole segments, so a replica keeps up to one more than its limit.
        let limit_with = |segment_bytes: i64| whole_mib((share - segment_bytes).max(largest / 10));
        let is_effective = |limit: i64, segment_bytes: i64| {
            let freed: i64 = self.replicas.iter().map(|(_, bytes)| (bytes - limit - segment_bytes).max(0)).sum();
            freed >= self.min_relief_bytes.max(self.min_deleted_bytes)
        };
        let topic = self.topic.to_owned();

        let limit = limit_with(config.segment_bytes);
        if is_effective(limit, config.segment_bytes) {
            return Some(Fix::LimitTopicSize { topic, retention_bytes: limit, segment_bytes: None });
        }

        // A large segment is deleted only once smaller ones after it hold the limit, and those need free space.
        let limit = whole_mib(limit_with(0).min(self.free_bytes / count / 4));
        let segment_bytes = whole_mib(limit / 4);
        let helps = is_growing && segment_bytes < config.segment_bytes && is_effective(limit, segment_bytes);
        helps.then_some(Fix::LimitTopicSize { topic, retention_bytes: limit, segment_bytes: Some(segment_bytes) })
    }
}
