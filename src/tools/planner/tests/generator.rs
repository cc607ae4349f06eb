//! Generates clusters with unequal disks, racks, cordons, dead brokers, and heavy-tailed sizes and rates.

use crate::{Broker, Disk, Goal, Limits, Partition, Replica, Snapshot, Status};

pub(crate) struct Random(pub u64);

impl Random {
    /// SplitMix64, in `0..1`.
    fn unit(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let z = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((z ^ z >> 31) >> 11) as f64 / (1u64 << 53) as f64
    }

    pub fn below(&mut self, n: usize) -> usize {
        (self.unit() * n as f64) as usize
    }

    fn chance(&mut self, probability: f64) -> bool {
        self.unit() < probability
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }

    /// A Pareto distribution from 1 to 1000.
    fn heavy(&mut self) -> f64 {
        (1.0 - self.unit()).powf(-1.0 / 1.2).min(1000.0)
    }
}

pub(crate) struct Case {
    pub snapshot: Snapshot,
    pub goal: Goal,
    pub limits: Limits,
}

/// A small case has one disk per broker and only known figures, which is what the exact solver models.
pub(crate) fn case(random: &mut Random, is_small: bool) -> Case {
    let more_brokers = random.pick(&[4, 4, 9, 9, 30]);
    let per_broker = random.pick(&[2, 5, 12]);
    let count = 3 + random.below(if is_small { 4 } else { more_brokers });
    let partitions = 4 + random.below(if is_small { 16 } else { count * per_broker });
    let racks = random.pick(&[0, 0, 2, 3, 3, 4]);
    let used = count - random.pick(&[0, 0, 1, 1, 2]).min(count - 2);
    let mut snapshot = populated(random, count, used, racks, partitions, &[1, 2, 2, 3, 3, 3, 4]);
    let fill = random.pick(&[0.1, 0.4, 0.6, 0.75]);
    let sizes = random.pick(&[&[1.0][..], &[1.0], &[1.0, 1.0, 2.0, 4.0]]);
    add_disks(random, &mut snapshot, fill, sizes, if is_small { &[1] } else { &[1, 1, 1, 1, 2, 3] });
    if !is_small {
        add_trouble(random, &mut snapshot);
    }
    let up: Vec<i32> = snapshot.brokers.iter().filter(|b| b.status == Status::Up).map(|broker| broker.id).collect();
    let any = |random: &mut Random| random.below(count) as i32;
    let tolerance = random.pick(&[0.1, 0.1, 0.2]);
    let goal = match random.below(10) {
        0 | 1 => Goal::Drain([any(random), any(random)].into_iter().take(1 + random.below(2)).collect()),
        2 => Goal::Replace { old: any(random), new: random.pick(&up) },
        3 => Goal::Onto(up.iter().copied().filter(|id| *id == up[0] || random.chance(0.85)).collect()),
        4 => Goal::ReplicationFactor(1 + random.below(4)),
        5 => Goal::Balance { replicas: false, leaders: true, tolerance },
        n => Goal::Balance { replicas: true, leaders: n > 6, tolerance },
    };
    let goal = match goal {
        Goal::Replace { old, .. } if !is_small && random.chance(0.3) => Goal::Demote([old].into()),
        other => other,
    };
    let may_exclude = matches!(goal, Goal::Drain(_) | Goal::Balance { .. }) && random.chance(0.15);
    Case {
        snapshot,
        goal,
        limits: Limits { excluded: may_exclude.then(|| any(random)).into_iter().collect(), ..Limits::default() },
    }
}

/// Returns a cluster in three racks whose last tenth of the brokers is new.
pub(crate) fn large(random: &mut Random, brokers: usize, replicas: usize) -> Snapshot {
    let mut snapshot = populated(random, brokers, brokers * 9 / 10, 3, replicas / 3, &[3]);
    add_disks(random, &mut snapshot, 0.5, &[1.0, 1.0, 1.0, 2.0], &[1]);
    snapshot
}

fn populated(
    random: &mut Random,
    count: usize,
    used: usize,
    racks: usize,
    partitions: usize,
    factors: &[usize],
) -> Snapshot {
    let rack = |id: usize| (racks > 0).then(|| format!("rack-{}", id % racks));
    let brokers: Vec<_> = (0..count).map(|id| Broker { id: id as i32, rack: rack(id), ..Broker::default() }).collect();
    let mut all = Vec::new();
    let ignores_racks = random.pick(&[0.0, 0.0, 0.3]);
    let skew = random.pick(&[1.0, 1.0, 2.0]);
    for topic in 0.. {
        let factor = random.pick(factors).min(used);
        let size = random.pick(&[1, 3, 6, 12, 50]).min(partitions - all.len());
        let bytes = random.heavy() * random.pick(&[0.0, 1e8, 1e9, 1e9]);
        let is_uneven = random.chance(0.5);
        let rate = bytes / random.pick(&[1e3, 1e3, 1e4, 1e6]);
        let readers = Some(random.below(4) as u32);
        let is_rack_aware = racks > 0 && !random.chance(ignores_racks);
        for partition in 0..size as i32 {
            let share = if is_uneven { random.heavy().min(10.0) } else { 0.95 + random.unit() / 10.0 };
            let mut ids: Vec<usize> = Vec::new();
            while ids.len() < factor {
                let id = (random.unit().powf(skew) * used as f64) as usize;
                let is_crowded =
                    is_rack_aware && ids.len() < racks.min(used) && ids.iter().any(|other| other % racks == id % racks);
                ids.extend((!ids.contains(&id) && !is_crowded).then_some(id));
            }
            let replica = |id: &usize| Replica {
                broker: *id as i32,
                is_in_sync: true,
                bytes: Some((bytes * share) as u64),
                disk: 0,
            };
            all.push(Partition {
                topic: format!("topic-{topic:06}"),
                partition,
                replicas: ids.iter().map(replica).collect(),
                leader: Some(ids[0] as i32),
                min_isr: Some(factor.min(2)),
                bytes_in_per_second: Some(rate * share),
                readers,
            });
        }
        if all.len() == partitions {
            break;
        }
    }
    Snapshot { brokers, partitions: all }
}

/// Adds disks that are `fill` full on average. A disk that holds more than its size grows to be nearly full.
fn add_disks(random: &mut Random, snapshot: &mut Snapshot, fill: f64, sizes: &[f64], counts: &[usize]) {
    let replicas = snapshot.partitions.iter().flat_map(|partition| &partition.replicas);
    let mean = replicas.filter_map(|replica| replica.bytes).sum::<u64>() as f64 / snapshot.brokers.len() as f64;
    let unit = mean.max(1e9) / fill / (sizes.iter().sum::<f64>() / sizes.len() as f64);
    for broker in &mut snapshot.brokers {
        let count = random.pick(counts);
        let size = random.pick(sizes) * unit;
        let disk = |n| Disk { path: format!("/disk{n}"), total_bytes: size as u64 / count as u64, ..Disk::default() };
        broker.disks = (0..count).map(disk).collect();
    }
    for replica in snapshot.partitions.iter_mut().flat_map(|partition| &mut partition.replicas) {
        let disks = &mut snapshot.brokers[replica.broker as usize].disks;
        replica.disk = random.below(disks.len());
        disks[replica.disk].replica_bytes += replica.bytes.unwrap();
    }
    for disk in snapshot.brokers.iter_mut().flat_map(|broker| &mut broker.disks) {
        disk.total_bytes = disk.total_bytes.max((disk.replica_bytes as f64 / 0.9) as u64);
        disk.free_bytes = disk.total_bytes - disk.replica_bytes - disk.total_bytes / 25;
    }
}

fn add_trouble(random: &mut Random, snapshot: &mut Snapshot) {
    let count = snapshot.brokers.len();
    let is_old = random.chance(0.05);
    for status in [Status::Down, Status::Down, Status::Cordoned, Status::Unknown] {
        if random.chance(0.12) {
            snapshot.brokers[1 + random.below(count - 1)].status = status;
        }
    }
    if random.chance(0.05) {
        snapshot.brokers[random.below(count)].rack = None;
    }
    for broker in &mut snapshot.brokers {
        if is_old || matches!(broker.status, Status::Down | Status::Unknown) {
            broker.disks.clear();
        } else if broker.disks.len() > 1 {
            broker.disks[0].is_cordoned = random.chance(0.1);
        }
    }
    let lagging = random.pick(&[0.0, 0.0, 0.05]);
    for partition in &mut snapshot.partitions {
        for replica in &mut partition.replicas {
            let broker = &snapshot.brokers[replica.broker as usize];
            replica.is_in_sync = broker.status != Status::Down && !random.chance(lagging);
            replica.bytes = replica.bytes.filter(|_| matches!(broker.status, Status::Up | Status::Cordoned));
            replica.disk = replica.disk.min(broker.disks.len().saturating_sub(1));
        }
        partition.leader = partition.replicas.iter().find(|replica| replica.is_in_sync).map(|replica| replica.broker);
        partition.bytes_in_per_second = partition.bytes_in_per_second.filter(|_| partition.leader.is_some());
    }
}

/// Changes each partition's size and rate by up to 5%.
pub(crate) fn with_noise(snapshot: &Snapshot, random: &mut Random) -> Snapshot {
    let mut noisy = snapshot.clone();
    for partition in &mut noisy.partitions {
        let [size, rate] = [(); 2].map(|()| 0.95 + random.unit() / 10.0);
        partition.bytes_in_per_second = partition.bytes_in_per_second.map(|old| old * rate);
        for replica in &mut partition.replicas {
            let Some(old) = replica.bytes else { continue };
            let new = *replica.bytes.insert((old as f64 * size) as u64);
            if let Some(disk) = noisy.brokers[replica.broker as usize].disks.get_mut(replica.disk) {
                (disk.replica_bytes, disk.free_bytes) =
                    (disk.replica_bytes + new - old, (disk.free_bytes + old).saturating_sub(new));
            }
        }
    }
    noisy
}
