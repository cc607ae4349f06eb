//! The order and the pace of a plan's moves.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::disks::Space;
use crate::{Broker, Partition, PlanError, Snapshot, Status};
use logbus_model::CollectRows;
use logbus_model::SortRows as _;

/// The number of replicas that one broker sends or receives at a time.
pub const DEFAULT_MOVES_PER_BROKER: u32 = 5;
/// A smaller replica is copied in a moment, so it counts as a fraction of a move.
const SMALL_BYTES: u64 = 1 << 20;
const SMALL_PER_MOVE: u32 = 20;

/// A change to one partition's replicas or their order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    /// The topic.
    pub topic: String,
    /// The partition.
    pub partition: i32,
    /// The current replicas.
    pub from: Vec<i32>,
    /// The target replicas, the preferred leader first.
    pub to: Vec<i32>,
    /// The log directory of each new replica on a broker with several disks.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub log_dirs: BTreeMap<i32, String>,
}

impl Move {
    /// Creates the move of a partition to other replicas.
    pub fn new(partition: &Partition, to: Vec<i32>) -> Move {
        Move {
            topic: partition.topic.clone(),
            partition: partition.partition,
            from: partition.brokers(),
            to,
            log_dirs: BTreeMap::new(),
        }
    }

    /// Returns the topic and the partition.
    pub fn at(&self) -> (String, i32) {
        (self.topic.clone(), self.partition)
    }

    /// Returns `topic-partition`.
    pub fn name(&self) -> String {
        format!("{}-{}", self.topic, self.partition)
    }

    /// Returns the brokers that get a replica.
    pub fn adding(&self) -> impl Iterator<Item = i32> + Clone {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }
}

/// The free space while moves start and end.
struct Simulation<'a> {
    snapshot: &'a Snapshot,
    sizes: Vec<u64>,
    space: Space,
    limit_percent: f64,
}

impl<'a> Simulation<'a> {
    fn new(snapshot: &'a Snapshot, limit_percent: f64) -> Simulation<'a> {
        Simulation { snapshot, sizes: snapshot.copy_sizes(), space: Space::new(snapshot, limit_percent), limit_percent }
    }

    fn partition(&self, m: &Move) -> Option<(&'a Partition, u64)> {
        let index = self.snapshot.partition_index(&m.topic, m.partition)?;
        Some((&self.snapshot.partitions[index], self.sizes[index]))
    }

    fn targets(&self, m: &Move) -> Vec<usize> {
        m.adding().filter_map(|id| self.snapshot.broker_index(id)).collect()
    }

    /// Returns the disk for a move's replica on a broker: the planned one, or else the one with the most space.
    fn disk(&self, m: &Move, broker: usize) -> usize {
        let Broker { id, disks, .. } = &self.snapshot.brokers[broker];
        let planned = disks.iter().position(|disk| m.log_dirs.get(id) == Some(&disk.path) && !disk.is_cordoned);
        planned.unwrap_or_else(|| self.space.roomiest(broker).0)
    }

    /// Takes the space for a move's new replicas, and returns their log directories.
    fn start(&mut self, m: &Move) -> Result<BTreeMap<i32, String>, PlanError> {
        let bytes = self.partition(m).map_or(0, |(_, bytes)| bytes);
        let places = Vec::from_iter(self.targets(m).into_iter().map(|broker| (broker, self.disk(m, broker))));
        if let Some(&(broker, disk)) =
            places.iter().find(|(broker, disk)| self.space.on_disk(*broker, *disk) < bytes as f64)
        {
            return Err(PlanError::NoSpace {
                partition: m.name(),
                bytes,
                broker: self.snapshot.brokers[broker].id,
                headroom: self.space.on_disk(broker, disk) as u64,
                limit_percent: self.limit_percent,
                is_for_racks: false,
            });
        }
        places.iter().for_each(|(broker, disk)| self.space.take(*broker, *disk, bytes));
        Ok(places.into_iter().filter_map(|(broker, disk)| self.snapshot.brokers[broker].log_dir(disk)).to_map())
    }

    /// Takes the space that a running move has not written yet.
    fn reserve_rest(&mut self, m: &Move) {
        let Some((partition, bytes)) = self.partition(m) else { return };
        for broker in self.targets(m) {
            let id = self.snapshot.brokers[broker].id;
            let copy = partition.replicas.iter().find(|replica| replica.broker == id && replica.bytes.is_some());
            let disk = copy.map_or(self.disk(m, broker), |replica| replica.disk);
            self.space.take(broker, disk, bytes.saturating_sub(copy.and_then(|replica| replica.bytes).unwrap_or(0)));
        }
    }

    fn finish(&mut self, m: &Move) {
        let Some((partition, _)) = self.partition(m) else { return };
        for replica in partition.replicas.iter().filter(|replica| !m.to.contains(&replica.broker)) {
            if let Some(broker) = self.snapshot.broker_index(replica.broker) {
                self.space.release(broker, replica.disk, replica.bytes.unwrap_or(0));
            }
        }
    }
}

/// Orders moves so that each has its space once the earlier ones have finished. The partitions that are nearest to
/// their minimum ISR go first, and then the largest.
pub(crate) fn order(snapshot: &Snapshot, mut moves: Vec<Move>, limit_percent: f64) -> Result<Vec<Move>, PlanError> {
    let mut simulation = Simulation::new(snapshot, limit_percent);
    let urgency = |m: &Move| {
        let (partition, bytes) = simulation.partition(m)?;
        let in_sync = partition.replicas.iter().filter(|replica| replica.is_in_sync).count();
        let spare = in_sync.saturating_sub(partition.min_isr.unwrap_or(1));
        Some((if in_sync < partition.replicas.len() { spare } else { usize::MAX }, !bytes))
    };
    let mut keyed: Vec<_> = moves.drain(..).map(|m| (urgency(&m), m)).collect();
    keyed.sort_rows_by_key(|(urgency, _)| *urgency);
    let mut pending: Vec<Move> = keyed.into_iter().map(|(_, m)| m).collect();
    while !pending.is_empty() {
        let before = moves.len();
        let mut error = None;
        for m in std::mem::take(&mut pending) {
            match simulation.start(&m) {
                Ok(log_dirs) => {
                    simulation.finish(&m);
                    moves.push(Move { log_dirs, ..m });
                }
                Err(reason) => {
                    error.get_or_insert(reason);
                    pending.push(m);
                }
            }
        }
        if let Some(error) = error.filter(|_| moves.len() == before) {
            return Err(error);
        }
    }
    Ok(moves)
}

/// The moves to start now.
#[derive(Debug, Default, PartialEq)]
pub struct Batch {
    /// Their positions among the pending moves.
    pub moves: Vec<usize>,
    /// The reason why the first of the others waits, if that is free space.
    pub lack_of_space: Option<PlanError>,
}

/// Chooses the next moves from `pending`, which is in the plan's order. Without `moves_per_broker`, only free space
/// limits them.
pub fn next_batch(
    snapshot: &Snapshot,
    running: &[Move],
    pending: &[Move],
    limit_percent: f64,
    moves_per_broker: Option<u32>,
) -> Batch {
    let mut simulation = Simulation::new(snapshot, limit_percent);
    let mut batch = Batch::default();
    let mut window =
        Window { used: BTreeMap::new(), size: moves_per_broker.map_or(u32::MAX, |n| n.saturating_mul(SMALL_PER_MOVE)) };
    for m in running {
        simulation.reserve_rest(m);
        window.take(&Window::needs(&simulation, m));
    }
    // A later move must not take the space that an earlier one waits for, or neither might ever finish.
    let mut full = BTreeSet::new();
    for (position, m) in pending.iter().enumerate() {
        let started =
            if m.adding().any(|id| full.contains(&id)) { Err(None) } else { simulation.start(m).map_err(Some) };
        if let Err(error) = started {
            full.extend(m.adding());
            batch.lack_of_space = batch.lack_of_space.or(error);
            continue;
        }
        let needs = Window::needs(&simulation, m);
        if window.has_room(&needs) {
            window.take(&needs);
            batch.moves.push(position);
        }
    }
    batch
}

/// The copies that each broker is sending or receiving.
struct Window {
    used: BTreeMap<Side, u32>,
    size: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Side {
    Sending(i32),
    Receiving(i32),
}

impl Window {
    fn needs(simulation: &Simulation<'_>, m: &Move) -> Vec<(Side, u32)> {
        // Without a leader, nothing is being copied.
        let Some((Partition { leader: Some(leader), .. }, bytes)) = simulation.partition(m) else { return Vec::new() };
        let weight = if bytes < SMALL_BYTES { 1 } else { SMALL_PER_MOVE };
        // Nor is anything copied to a broker that is down, so such a move does not hold up the others.
        let is_up = |id: &i32| simulation.snapshot.broker(*id).is_some_and(|broker| broker.status != Status::Down);
        m.adding()
            .filter(is_up)
            .flat_map(|id| [(Side::Sending(*leader), weight), (Side::Receiving(id), weight)])
            .collect()
    }

    fn has_room(&self, needs: &[(Side, u32)]) -> bool {
        let total = |side: &Side| needs.iter().filter(|need| need.0 == *side).map(|need| need.1).sum::<u32>();
        needs.iter().all(|(side, _)| self.used.get(side).is_none_or(|used| used + total(side) <= self.size))
    }

    fn take(&mut self, needs: &[(Side, u32)]) {
        needs.iter().for_each(|(side, weight)| *self.used.entry(*side).or_default() += weight);
    }
}
