//! A plan under construction, and the hard limits on each change. Brokers and partitions are positions in the snapshot.

use std::collections::{BTreeMap, BTreeSet};

use crate::disks::Space;
use crate::racks::Racks;
use crate::spread::Leaderships;
use crate::{Goal, Limits, Move, Partition, Snapshot, Status};
use logbus_model::CollectRows;
use logbus_model::SortRows as _;

/// Whether a replica may use the space that another move frees.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FreedSpace {
    Reused,
    Ignored,
}

/// The place of a replica.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Slot {
    pub broker: usize,
    pub disk: usize,
    pub bytes: u64,
    pub is_in_sync: bool,
    pub is_new: bool,
}

pub(crate) struct Placement {
    pub original: Vec<Slot>,
    pub slots: Vec<Slot>,
    /// The size of a new replica.
    pub bytes: u64,
    /// The number of replicas that it must end with.
    pub factor: usize,
    /// Whether it has a leader, and every replica that stays is in sync. Otherwise only forced moves touch it.
    pub is_healthy: bool,
}

impl Placement {
    pub(crate) fn brokers(&self) -> impl Iterator<Item = usize> + Clone {
        self.slots.iter().map(|slot| slot.broker)
    }

    pub(crate) fn slot(&self, broker: usize) -> Option<&Slot> {
        self.slots.iter().find(|slot| slot.broker == broker)
    }

    pub(crate) fn original_slot(&self, broker: usize) -> Option<&Slot> {
        self.original.iter().find(|slot| slot.broker == broker)
    }

    /// Returns the size of a replica on a broker, which has none now.
    pub(crate) fn bytes_on(&self, broker: usize) -> u64 {
        self.original_slot(broker).map_or(self.bytes, |slot| slot.bytes)
    }
}

pub(crate) struct Draft<'a> {
    pub snapshot: &'a Snapshot,
    pub placements: Vec<Placement>,
    /// The partitions of each broker.
    pub hosted: Vec<BTreeSet<usize>>,
    /// The brokers that may get replicas.
    pub targets: Vec<usize>,
    pub is_target: Vec<bool>,
    pub racks: Racks,
    pub space: Space,
    pub disk_percent: f64,
    /// Whether a search has ended at its limit of work.
    pub is_cut_short: bool,
    freed: FreedSpace,
    /// The number of new replicas, by broker and disk.
    new_on_disk: BTreeMap<(usize, usize), usize>,
}

impl<'a> Draft<'a> {
    /// Starts from the current assignment, without the replicas that the goal removes.
    pub(crate) fn new(snapshot: &'a Snapshot, goal: &Goal, limits: &Limits, freed: FreedSpace) -> Draft<'a> {
        let may_get = snapshot.brokers.iter().map(|b| limits.check_target(snapshot, b.id).is_ok() && !goal.empties(b));
        let is_target: Vec<bool> = may_get.collect();
        let mut draft = Draft {
            snapshot,
            placements: Vec::with_capacity(snapshot.partitions.len()),
            hosted: vec![BTreeSet::new(); is_target.len()],
            targets: (0..is_target.len()).filter(|broker| is_target[*broker]).collect(),
            racks: Racks::new(snapshot, &is_target),
            is_target,
            space: Space::new(snapshot, limits.disk_percent),
            disk_percent: limits.disk_percent,
            is_cut_short: false,
            freed,
            new_on_disk: BTreeMap::new(),
        };
        for (partition, bytes) in snapshot.partitions.iter().zip(snapshot.copy_sizes()) {
            draft.push(partition, bytes, goal);
        }
        draft
    }

    fn push(&mut self, partition: &Partition, bytes: u64, goal: &Goal) {
        let snapshot = self.snapshot;
        let index = self.placements.len();
        let slots = partition.replicas.iter().filter_map(|replica| {
            let broker = snapshot.broker_index(replica.broker)?;
            let is_in_sync = replica.is_in_sync;
            Some(Slot { broker, disk: replica.disk, bytes: replica.bytes.unwrap_or(bytes), is_in_sync, is_new: false })
        });
        let original: Vec<Slot> = slots.collect();
        original.iter().for_each(|slot| _ = self.hosted[slot.broker].insert(index));
        let must_change = partition.leader.is_some() && goal.requires_move(snapshot, partition);
        let factor = match goal {
            Goal::ReplicationFactor(factor) if must_change => (*factor).max(1),
            _ => original.len(),
        };
        let broker = |slot: &Slot| &snapshot.brokers[slot.broker];
        let is_evicted =
            |slot: &Slot| must_change && (goal.empties(broker(slot)) || broker(slot).status == Status::Cordoned);
        // A smaller replica set must not keep a lagging replica in place of one that is in sync.
        let drops_lagging = factor < original.len() && original.iter().any(is_evicted);
        let leaves = |slot: &&Slot| is_evicted(slot) || drops_lagging && !slot.is_in_sync;
        let leaving: Vec<usize> = original.iter().filter(leaves).map(|slot| slot.broker).collect();
        let mut staying = original.iter().filter(|slot| !leaves(slot));
        let is_healthy = partition.leader.is_some() && staying.all(|s| s.is_in_sync && broker(s).status == Status::Up);
        self.placements.push(Placement { slots: original.clone(), original, bytes, factor, is_healthy });
        leaving.into_iter().for_each(|broker| self.remove(index, broker));
    }

    pub(crate) fn reuses_space(&self) -> bool {
        self.freed == FreedSpace::Reused
    }

    /// Returns whether a later plan would have choices that this one lacks: to use freed space, or to move a replica to
    /// another disk of a broker by way of a second broker.
    pub(crate) fn waits_for_space(&self) -> bool {
        let is_displaced = |(index, placement): (usize, &Placement)| {
            let mut left = placement.original.iter().filter(|old| placement.slot(old.broker).is_none());
            left.any(|old| !self.fits(index, old.broker, 0.0) && self.space.roomiest(old.broker).1 >= old.bytes as f64)
        };
        !self.reuses_space() || self.placements.iter().enumerate().any(is_displaced)
    }

    /// Returns whether a broker has the space for a replica, and `margin` more of all its bytes.
    pub(crate) fn fits(&self, partition: usize, broker: usize, margin: f64) -> bool {
        let placement = &self.placements[partition];
        match placement.original_slot(broker) {
            // A replica may always stay, unless others have taken its place.
            Some(slot) if !self.reuses_space() || !self.new_on_disk.contains_key(&(broker, slot.disk)) => true,
            Some(slot) => self.space.on_disk(broker, slot.disk) >= slot.bytes as f64,
            None if margin == 0.0 => self.space.roomiest(broker).1 >= placement.bytes as f64,
            None => {
                let stored = self.snapshot.brokers[broker].disks.iter().map(|disk| disk.replica_bytes).max();
                let bytes = placement.bytes as f64;
                self.space.roomiest(broker).1 >= bytes + margin * (bytes + stored.unwrap_or(0) as f64)
            }
        }
    }

    /// Returns whether a replica may move without being forced to, and the racks are spread no worse for it.
    pub(crate) fn may_move(&self, partition: usize, from: usize, to: usize) -> bool {
        let placement = &self.placements[partition];
        let others = || placement.brokers().filter(|broker| *broker != from);
        self.is_target[from]
            && self.is_target[to]
            && placement.slot(to).is_none()
            && placement.slot(from).is_some_and(|slot| slot.is_new || placement.is_healthy)
            && placement.original_slot(to).is_none_or(|slot| slot.is_in_sync)
            && self.racks.count(others(), to) <= self.racks.count(others(), from)
    }

    /// Returns whether a replica may take over as the preferred leader.
    pub(crate) fn may_lead(&self, partition: usize, from: usize, to: usize) -> bool {
        let placement = &self.placements[partition];
        let is_cordoned = |broker: usize| self.snapshot.brokers[broker].status == Status::Cordoned;
        from != to
            && placement.slots[0].broker == from
            && self.is_target[from]
            && self.is_target[to]
            && placement.slot(to).is_some_and(|slot| slot.is_in_sync)
            && self.snapshot.partitions[partition].leader.is_some()
            && !placement.brokers().any(is_cordoned)
    }

    pub(crate) fn add(&mut self, partition: usize, broker: usize) {
        let placement = &mut self.placements[partition];
        let disk = self.space.roomiest(broker).0;
        let new = Slot { broker, disk, bytes: placement.bytes, is_in_sync: true, is_new: true };
        let slot = placement.original_slot(broker).copied().unwrap_or(new);
        placement.slots.push(slot);
        self.hosted[broker].insert(partition);
        if slot.is_new {
            *self.new_on_disk.entry((broker, disk)).or_default() += 1;
        }
        if slot.is_new || self.reuses_space() {
            self.space.take(broker, slot.disk, slot.bytes);
        }
    }

    pub(crate) fn remove(&mut self, partition: usize, broker: usize) {
        let slots = &mut self.placements[partition].slots;
        let Some(position) = slots.iter().position(|slot| slot.broker == broker) else { return };
        let slot = slots.remove(position);
        self.hosted[broker].remove(&partition);
        if slot.is_new
            && let Some(count @ 2..) = self.new_on_disk.remove(&(broker, slot.disk))
        {
            self.new_on_disk.insert((broker, slot.disk), count - 1);
        }
        if slot.is_new || self.reuses_space() {
            self.space.release(broker, slot.disk, slot.bytes);
        }
    }

    pub(crate) fn set_leader(&mut self, partition: usize, broker: usize) {
        let slots = &mut self.placements[partition].slots;
        if let Some(position) = slots.iter().position(|slot| slot.broker == broker) {
            slots.swap(0, position);
        }
    }

    /// Puts the replicas in their old order, with new ones in the gaps.
    pub(crate) fn order_replicas(&mut self) {
        for placement in &mut self.placements {
            let mut new = placement.slots.iter().filter(|slot| slot.is_new);
            let filled = placement.original.iter().filter_map(|old| placement.slot(old.broker).or_else(|| new.next()));
            let mut slots: Vec<Slot> = filled.copied().collect();
            slots.extend(new);
            placement.slots = slots;
        }
    }

    /// Chooses a successor for each preferred leader that is gone: the replica whose broker leads the least.
    pub(crate) fn choose_preferred_leaders(&mut self) {
        let mut led = Leaderships::default();
        let mut orphans = Vec::new();
        for (index, (placement, partition)) in self.placements.iter().zip(&self.snapshot.partitions).enumerate() {
            let first = placement.slots[0].broker;
            if first == placement.original[0].broker {
                led.add(partition, self.snapshot.brokers[first].id);
            } else {
                orphans.push((partition.output(placement.factor), index));
            }
        }
        orphans.sort_rows_by(|a, b| b.0.total_cmp(&a.0));
        for (_, index) in orphans {
            let slots = &mut self.placements[index].slots;
            let partition = &self.snapshot.partitions[index];
            let id = |slot: &Slot| self.snapshot.brokers[slot.broker].id;
            let rank = |at: &usize| {
                let slot = &slots[*at];
                (!slot.is_in_sync, !self.is_target[slot.broker], led.rank(partition, id(slot)))
            };
            let successor = (0..slots.len()).min_by_key(rank).unwrap_or(0);
            slots[..=successor].rotate_right(1);
            led.add(partition, id(&slots[0]));
        }
    }

    pub(crate) fn moves(&self) -> Vec<Move> {
        let changed = self.placements.iter().zip(&self.snapshot.partitions);
        let changed = changed.filter(|(now, _)| !now.brokers().eq(now.original.iter().map(|slot| slot.broker)));
        let id = |broker: usize| self.snapshot.brokers[broker].id;
        let log_dir = |slot: &Slot| self.snapshot.brokers[slot.broker].log_dir(slot.disk).filter(|_| slot.is_new);
        let to_move = |(now, partition): (&Placement, _)| Move {
            log_dirs: now.slots.iter().filter_map(log_dir).to_map(),
            ..Move::new(partition, now.brokers().map(id).collect())
        };
        changed.map(to_move).collect()
    }
}
