//! Injects faults, within what the cluster guarantees to survive: fewer than `min.insync.replicas` replicas of a
//! partition are lost at a time, so every acknowledged record keeps a safe copy.
//!
//! A replica counts as lost from the fault that takes its records until it is back in sync. KIP-966 does not elect
//! a replica that shut down uncleanly while it was out of sync, so a broker that is killed during that time also counts
//! as lost. While one broker is lost, the others are therefore not killed, but they can be partitioned, paused, slowed
//! down or stopped cleanly.

mod disks;
mod late_requests;
mod tiers;

pub(super) use self::disks::{DiskFault, DiskFaults};
pub(super) use self::late_requests::outlived_producer_state;
pub(super) use self::tiers::{TierFault, TierFaults};
use super::message::{Addr, broker_id, broker_index};
use super::network::Machine;
use super::operator::Operator;
use super::time::{MS, Micros, SECOND};
use super::world::{StopKind, World};
use logbus_model::BrokerId;
use logbus_state::metadata::PartitionImage;

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(usize)]
pub enum Fault {
    /// `kill -9` of a machine's processes.
    Kill,
    /// `kill -9` on all machines at once. One of them may lose power, so that only unclean recovery keeps its records.
    KillAll,
    /// One machine loses power. Unsynced records are lost, and the last one may be torn.
    PowerCut,
    /// A machine comes back with an empty data directory.
    Wipe,
    /// A clean shutdown.
    CleanStop,
    /// SIGSTOP, and SIGCONT later.
    Pause,
    /// A network partition between two machines.
    Cut,
    /// A network partition in one direction.
    OneWayCut,
    /// A machine is partitioned from all others.
    Isolate,
    /// Messages are lost.
    Loss,
    /// Requests arrive a second time, late.
    Copies,
    /// A link is slow.
    Slow,
    /// A link delays all messages for a while and then releases them.
    Clog,
    /// A disk is slow.
    SlowDisk,
    /// A wall clock jumps.
    ClockJump,
    /// A partition is reassigned.
    Move,
    /// Writes to a partition pause and retention empties it, on one broker or on all.
    Expire,
}

impl Fault {
    /// All kinds.
    pub const ALL: [Fault; 17] = [
        Fault::Kill,
        Fault::KillAll,
        Fault::PowerCut,
        Fault::Wipe,
        Fault::CleanStop,
        Fault::Pause,
        Fault::Cut,
        Fault::OneWayCut,
        Fault::Isolate,
        Fault::Loss,
        Fault::Copies,
        Fault::Slow,
        Fault::Clog,
        Fault::SlowDisk,
        Fault::ClockJump,
        Fault::Move,
        Fault::Expire,
    ];

    /// Returns the name used in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Fault::Kill => "kill",
            Fault::KillAll => "kill_all",
            Fault::PowerCut => "power_cut",
            Fault::Wipe => "wipe",
            Fault::CleanStop => "clean_stop",
            Fault::Pause => "pause",
            Fault::Cut => "cut",
            Fault::OneWayCut => "one_way_cut",
            Fault::Isolate => "isolate",
            Fault::Loss => "loss",
            Fault::Copies => "copies",
            Fault::Slow => "slow_link",
            Fault::Clog => "clog",
            Fault::SlowDisk => "slow_disk",
            Fault::ClockJump => "clock_jump",
            Fault::Move => "move",
            Fault::Expire => "expire",
        }
    }
}

/// How often each kind happened, in the order of [`Fault::ALL`].
pub type FaultCounts = [u64; Fault::ALL.len()];

#[derive(Clone, Copy, Debug)]
enum Undo {
    Cut(Machine, Machine),
    Loss(Machine, Machine),
    Copies(Machine, Machine),
    Slow(Machine, Machine),
}

/// The fault injector.
pub(super) struct Nemesis {
    weights: [u64; Fault::ALL.len()],
    undo: Vec<(Micros, Undo)>,
    /// Partitions whose writes are paused, with the time at which retention empties them.
    quiet: Vec<(Micros, usize)>,
    /// The broker that lost records and is not in sync yet.
    lost: Option<usize>,
    pub operator: Operator,
    pub counts: FaultCounts,
    pub disks: DiskFaults,
    pub tiers: TierFaults,
}

impl Nemesis {
    /// Chooses a random weight for each kind of fault.
    pub(super) fn draw(world: &mut World, operator: Operator, disks: DiskFaults, tiers: TierFaults) -> Nemesis {
        let mut weights = Fault::ALL.map(|_| *world.rng.pick(&[0, 1, 3, 10]).unwrap_or(&1));
        weights[Fault::KillAll as usize] = weights[Fault::KillAll as usize].min(1);
        // Every run needs some disruptive faults to be useful.
        weights[Fault::Kill as usize] += 1;
        weights[Fault::Cut as usize] += 1;
        weights[Fault::PowerCut as usize] += 1;
        Nemesis {
            weights,
            undo: Vec::new(),
            quiet: Vec::new(),
            lost: None,
            operator,
            counts: [0; Fault::ALL.len()],
            disks,
            tiers,
        }
    }

    /// Ends expired faults and injects one more.
    pub(super) fn step(&mut self, world: &mut World) {
        self.end_expired_faults(world);
        self.expire(world);
        self.forget_recovered_broker(world);
        if world.rng.chance(15) {
            let index = world.rng.index(world.brokers.len());
            if let Some(broker) = world.brokers[index].broker_mut() {
                broker.sync();
            }
        }
        self.step_disks(world);
        self.step_tiers(world);
        self.operator.step(world, self.lost);
        let total = self.weights.iter().sum();
        // If a fault is not allowed right now, draw another.
        for _ in 0..8 {
            let mut at = world.rng.below(total);
            let chosen = Fault::ALL.into_iter().zip(self.weights).find_map(|(fault, weight)| {
                if at < weight {
                    return Some(fault);
                }
                at -= weight;
                None
            });
            let Some(fault) = chosen else { return };
            if self.inject(fault, world) {
                self.counts[fault as usize] += 1;
                return;
            }
        }
    }

    fn forget_recovered_broker(&mut self, world: &World) {
        self.lost = self.lost.filter(|index| !is_in_sync(world, *index));
    }

    fn end_expired_faults(&mut self, world: &mut World) {
        let now = world.now;
        let (over, rest) = std::mem::take(&mut self.undo).into_iter().partition(|(at, _): &(Micros, Undo)| *at <= now);
        self.undo = rest;
        let over: Vec<(Micros, Undo)> = over;
        for (_, undo) in over {
            match undo {
                Undo::Cut(from, to) => world.network.link(from, to).cut = false,
                Undo::Loss(from, to) => world.network.link(from, to).loss = 0,
                Undo::Copies(from, to) => world.network.link(from, to).copies = 0,
                Undo::Slow(from, to) => world.network.link(from, to).slow = 0,
            }
        }
    }

    /// Injects a fault if it is allowed now.
    fn inject(&mut self, fault: Fault, world: &mut World) -> bool {
        let nodes = world.plan.topology.nodes();
        let node = target(world);
        let until = world.now + world.rng.between(200 * MS, 6 * SECOND);
        match fault {
            Fault::Kill => self.kill(node, world),
            Fault::KillAll => {
                if self.lost.is_some() {
                    return false;
                }
                let may_lose_power =
                    world.plan.topology.broker_on(node).is_some_and(|index| self.may_lose_data(index, world));
                let loses_power = may_lose_power && world.machines[node].up && world.rng.chance(50);
                let others = (0..nodes).filter(|other| !loses_power || *other != node);
                let killed = others.filter(|other| self.kill(*other, world)).count();
                (loses_power && self.lose_data(node, StopKind::PowerCut, world)) || killed > 0
            }
            Fault::PowerCut => self.lose_data(node, StopKind::PowerCut, world),
            Fault::Wipe => self.lose_data(node, StopKind::Wiped, world),
            Fault::CleanStop => {
                let broker = world.plan.topology.broker_on(node).and_then(|index| world.brokers[index].broker_mut());
                broker.map(|broker| broker.stop()).is_some()
            }
            Fault::Pause => {
                let state = &mut world.machines[node];
                if !state.up || state.paused_until > world.now {
                    return false;
                }
                state.paused_until = until;
                true
            }
            Fault::Cut | Fault::OneWayCut | Fault::Loss | Fault::Copies | Fault::Slow | Fault::Clog => {
                let machines = world.plan.topology.machines();
                let other = partner(node, world);
                let both = matches!(fault, Fault::Cut | Fault::Slow) || world.rng.chance(50);
                self.degrade_link(fault, (node, other), until, world);
                if both && fault != Fault::OneWayCut {
                    self.degrade_link(fault, (other, node), until, world);
                }
                if fault == Fault::OneWayCut && world.rng.chance(50) {
                    // Block all outgoing or all incoming traffic of the node.
                    for machine in (0..machines).filter(|machine| *machine != node) {
                        let link = if other.is_multiple_of(2) { (node, machine) } else { (machine, node) };
                        self.degrade_link(fault, link, until, world);
                    }
                }
                true
            }
            Fault::Isolate => {
                for machine in (0..world.plan.topology.machines()).filter(|machine| *machine != node) {
                    self.degrade_link(fault, (node, machine), until, world);
                    self.degrade_link(fault, (machine, node), until, world);
                }
                true
            }
            Fault::SlowDisk => {
                world.machines[node].slow_disk_until = until;
                true
            }
            Fault::ClockJump => {
                let jump = world.rng.between(1, 8000) as i64 - 4000;
                let state = &mut world.machines[node];
                // Large enough to expire sessions early, but small enough that the cluster recovers in time.
                state.skew_ms = (state.skew_ms + jump).clamp(-6000, 6000);
                true
            }
            Fault::Move => {
                let part = world.rng.index(world.plan.topic.partitions);
                let mut replicas: Vec<BrokerId> = (0..world.brokers.len()).map(broker_id).collect();
                let topic = world.plan.topic;
                // If every broker already has a replica, a reassignment can only remove one and add it back later.
                let wanted = world.rng.between(topic.min_insync as u64, topic.replication as u64 + 1) as usize;
                while replicas.len() > wanted {
                    replicas.remove(world.rng.index(replicas.len()));
                }
                let first = world.rng.index(wanted);
                replicas.swap(0, first);
                world.admin(|controller, ctx| controller.move_replicas(part, &replicas, ctx))
            }
            Fault::Expire => {
                let part = world.rng.index(world.plan.topic.partitions);
                world.producers.iter_mut().for_each(|producer| producer.pause(part, until));
                self.quiet.push((until, part));
                true
            }
        }
    }

    /// Applies retention to paused partitions, unless a producer could still resend one of their records.
    fn expire(&mut self, world: &mut World) {
        let now = world.now;
        for (_, part) in self.quiet.extract_if(.., |(at, _)| *at <= now) {
            if !world.producers.iter().all(|producer| producer.is_idle(part)) {
                continue;
            }
            // Brokers run retention independently of each other.
            let all = world.rng.chance(50);
            let one = world.rng.index(world.brokers.len());
            for index in (0..world.brokers.len()).filter(|index| all || *index == one) {
                world.expire(index, part);
            }
        }
    }

    fn degrade_link(&mut self, fault: Fault, (from, to): (Machine, Machine), until: Micros, world: &mut World) {
        let loss = world.rng.between(3, 40);
        let copies = world.rng.between(5, 60);
        let slow = world.rng.between(MS, 120 * MS);
        let link = world.network.link(from, to);
        let undo = match fault {
            Fault::Loss => {
                link.loss = loss as u32;
                Undo::Loss(from, to)
            }
            Fault::Copies => {
                link.copies = copies as u32;
                Undo::Copies(from, to)
            }
            Fault::Slow => {
                link.slow = slow;
                Undo::Slow(from, to)
            }
            Fault::Clog => {
                link.clogged_until = until;
                return;
            }
            _ => {
                link.cut = true;
                Undo::Cut(from, to)
            }
        };
        self.undo.push((until, undo));
    }

    fn kill(&self, node: Machine, world: &mut World) -> bool {
        let is_broker = world.plan.topology.broker_on(node).is_some();
        if !world.machines[node].up || (is_broker && self.lost.is_some()) {
            return false;
        }
        let restart_at = world.now + world.rng.between(50 * MS, 5 * SECOND);
        world.stop_machine(node, StopKind::Killed, restart_at);
        true
    }

    /// Injects a fault that loses records, if every committed record has another safe copy.
    fn lose_data(&mut self, node: Machine, how: StopKind, world: &mut World) -> bool {
        if !world.machines[node].up {
            return false;
        }
        let Some(index) = world.plan.topology.broker_on(node) else {
            // A dedicated controller syncs its vote and log, so a power cut is equivalent to a kill.
            if how == StopKind::PowerCut {
                let restart_at = world.now + world.rng.between(50 * MS, 5 * SECOND);
                world.stop_machine(node, how, restart_at);
            }
            return how == StopKind::PowerCut;
        };
        if !self.may_lose_data(index, world) {
            return false;
        }
        let restart_at = world.now + world.rng.between(50 * MS, 5 * SECOND);
        world.stop_machine(node, how, restart_at);
        // Votes must survive a wiped broker, so a combined node's controller keeps its own disk.
        self.lost = Some(index);
        true
    }

    /// Returns whether the cluster guarantees to survive the loss of a broker's records now.
    fn may_lose_data(&self, index: usize, world: &World) -> bool {
        self.lost.is_none()
            && (0..world.brokers.len()).all(|index| is_registered(world, index))
            && has_safe_copies(world, index)
            && self.operator.tolerates_loss(world)
    }
}

/// Picks the machine for a fault, preferring partition leaders and the active controller.
fn target(world: &mut World) -> Machine {
    let any = world.rng.index(world.plan.topology.nodes());
    let chosen = match world.rng.below(10) {
        0..4 => {
            let part = world.rng.index(world.plan.topic.partitions);
            partition(world, part).and_then(|partition| broker_index(partition.leader))
        }
        4..6 => {
            let active = world.controllers.iter().position(super::controller::Controller::is_active);
            active.map(|index| world.plan.topology.machine(Addr::Controller(index)))
        }
        _ => None,
    };
    chosen.unwrap_or(any)
}

/// Picks the other end of a network fault, preferring machines that share a partition with `node`.
fn partner(node: Machine, world: &mut World) -> Machine {
    let machines = world.plan.topology.machines();
    let any = (node + 1 + world.rng.index(machines - 1)) % machines;
    match world.rng.below(10) {
        0..4 => return any,
        4..6 => {
            let active = world.controllers.iter().position(super::controller::Controller::is_active);
            let machine = active.map(|index| world.plan.topology.machine(Addr::Controller(index)));
            return machine.filter(|machine| *machine != node).unwrap_or(any);
        }
        _ => {}
    }
    let part = world.rng.index(world.plan.topic.partitions);
    let id = broker_id(node);
    let replicas: Vec<Machine> = partition(world, part)
        .filter(|partition| partition.has_replica(id))
        .map(|partition| {
            partition.replicas.iter().filter(|other| **other != id).filter_map(|id| broker_index(*id)).collect()
        })
        .unwrap_or_default();
    world.rng.pick(&replicas).copied().unwrap_or(any)
}

fn partition(world: &World, part: usize) -> Option<&PartitionImage> {
    world.newest_image().topic(super::controller::TOPIC)?.partition(part as i32).map(|partition| &**partition)
}

/// Returns whether the latest metadata has this broker's current incarnation registered and unfenced.
fn is_registered(world: &World, index: usize) -> bool {
    let image = world.newest_image();
    let id = broker_id(index);
    let epoch = world.brokers[index].broker().map(super::broker::Broker::epoch);
    image.is_active(id) && image.broker(id).map(|broker| broker.epoch) == epoch
}

/// Returns whether every partition of a broker has another in-sync replica.
fn has_safe_copies(world: &World, index: usize) -> bool {
    let id = broker_id(index);
    let topic = world.newest_image().topic(super::controller::TOPIC);
    let mut partitions = topic.into_iter().flat_map(|topic| topic.partitions.iter());
    partitions.all(|p| !p.has_replica(id) || p.isr.iter().any(|other| *other != id))
}

/// Returns whether a broker is back in the ISR of all its partitions.
fn is_in_sync(world: &World, index: usize) -> bool {
    let id = broker_id(index);
    let topic = world.newest_image().topic(super::controller::TOPIC);
    let mut partitions = topic.into_iter().flat_map(|topic| topic.partitions.iter());
    let has_all_dirs = world.brokers[index].broker().is_some_and(|broker| broker.offline_dir().is_none());
    has_all_dirs && is_registered(world, index) && partitions.all(|p| !p.has_replica(id) || p.isr.contains(&id))
}
