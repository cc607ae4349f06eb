//! What the loss of a broker or a rack would do, and how many brokers a cluster needs.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use crate::{Goal, Limits, Partition, Plan, PlanError, Snapshot, Status};
use logbus_model::CollectRows;
use logbus_model::SortRows as _;

/// The brokers that fail together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Domain {
    /// The rack, unless it is a single broker.
    pub rack: Option<String>,
    /// The brokers.
    pub brokers: BTreeSet<i32>,
}

/// The effect of a loss.
#[derive(Debug)]
pub struct Loss {
    /// The partitions that would have no in-sync replica.
    pub offline: Vec<String>,
    /// The other partitions that would reject writes with `acks=all`.
    pub under_min_isr: Vec<String>,
    /// The plan that recreates the lost replicas on the other brokers, where a copy is left.
    pub recovery: Result<Plan, PlanError>,
}

/// Returns each live broker, and then each rack.
pub fn domains(snapshot: &Snapshot) -> Vec<Domain> {
    let live = || snapshot.brokers.iter().filter(|broker| broker.status != Status::Down);
    let mut racks: BTreeMap<&String, BTreeSet<i32>> = BTreeMap::new();
    for (rack, id) in live().filter_map(|broker| Some((broker.rack.as_ref()?, broker.id))) {
        racks.entry(rack).or_default().insert(id);
    }
    let racks = racks.into_iter().map(|(rack, brokers)| Domain { rack: Some(rack.clone()), brokers });
    live().map(|broker| Domain { rack: None, brokers: [broker.id].into() }).chain(racks).collect()
}

/// Returns the effect of losing `brokers`, in addition to what is down now.
pub fn loss(snapshot: &Snapshot, brokers: &BTreeSet<i32>, limits: &Limits) -> Loss {
    let mut offline = Vec::new();
    let mut under_min_isr = Vec::new();
    let mut after = snapshot.clone();
    after.brokers.iter_mut().filter(|b| brokers.contains(&b.id)).for_each(|broker| broker.status = Status::Down);
    for partition in &mut after.partitions {
        let in_sync = partition.replicas.iter().filter(|replica| replica.is_in_sync && partition.leader.is_some());
        let left: Vec<i32> = in_sync.map(|replica| replica.broker).filter(|id| !brokers.contains(id)).collect();
        if left.is_empty() {
            offline.push(partition.name());
        } else if partition.min_isr.is_some_and(|min_isr| left.len() < min_isr) {
            under_min_isr.push(partition.name());
        }
        partition.leader = partition.leader.filter(|id| left.contains(id)).or(left.first().copied());
    }
    let down = after.brokers.iter().filter(|broker| broker.status == Status::Down).map(|broker| broker.id);
    Loss { offline, under_min_isr, recovery: crate::plan(&after, &Goal::Drain(down.to_set()), limits) }
}

/// The number of brokers that can hold today's replicas after one of them has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct BrokersNeeded {
    /// That number for the highest replication factor.
    pub for_replicas: usize,
    /// That number for the disk space, if it is known. Further brokers are assumed to be like the largest.
    pub for_disks: Option<usize>,
}

/// Returns a lower bound: it ignores racks, and that a replica cannot be split.
pub fn brokers_needed(snapshot: &Snapshot, limits: &Limits) -> BrokersNeeded {
    let for_replicas = snapshot.partitions.iter().map(|partition| partition.replicas.len()).max().unwrap_or(0) + 1;
    let stored = |partition: &Partition| Some(partition.bytes()? as f64 * partition.replicas.len() as f64);
    let bytes: Option<f64> = snapshot.partitions.iter().map(stored).sum();
    let up = snapshot.brokers.iter().filter(|broker| broker.status != Status::Down);
    let capacities = up.map(|broker| {
        let disks = broker.disks.iter().map(|disk| disk.replica_bytes as f64 + disk.headroom(limits.disk_percent));
        Some(disks.sum::<f64>()).filter(|bytes| *bytes > 0.0)
    });
    let for_disks = bytes.zip(capacities.collect::<Option<Vec<f64>>>()).and_then(|(mut bytes, mut capacities)| {
        capacities.sort_rows_by(|a, b| b.total_cmp(a));
        // The largest broker is the one that fails.
        let largest = *capacities.first()?;
        let mut count = 1;
        for capacity in &capacities[1..] {
            count += usize::from(bytes > 0.0);
            bytes -= capacity;
        }
        Some(count + (bytes / largest).ceil() as usize)
    });
    BrokersNeeded { for_replicas, for_disks }
}
