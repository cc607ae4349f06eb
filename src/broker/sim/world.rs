//! The simulated world: machines, processes, the event queue and the event loop.

use super::broker::{Broker, BrokerDisk, read_late};
use super::client::{Auditor, Consumer, Producer};
use super::context::Ctx;
use super::controller::Controller;
use super::history::{History, Part, Setup};
use super::invariants::{Oracle, check_copies};
use super::machine::MachineState;
use super::message::{Addr, Message};
use super::nemesis::outlived_producer_state;
use super::network::{Machine, Network};
use super::plan::Plan;
use super::queue::Queue;
use super::raft::Raft;
use super::remote::Remote;
use super::rng::Rng;
use super::time::{BROKER_TICK, CLIENT_TICK, CONTROLLER_TICK, MS, Micros};
use logbus_model::Offset;

/// A scheduled event.
#[derive(Debug)]
pub(super) enum Event {
    /// A message arrives. For a message that is lost with its connection, `life` is the receiver's generation at send
    /// time. The sender may have stopped, because sent data can wait in the receiver's buffers.
    Deliver { from: Addr, to: Addr, message: Message, life: Option<u32> },
    /// A process runs its periodic work. Carries the generation of its machine.
    Tick(Addr, u32),
    /// A controller's disk write completes.
    Wrote(usize, u32),
    /// A machine starts again.
    Start(Machine, u32),
}

/// A running broker, or the disk of a stopped one.
pub(super) enum Slot {
    /// The broker is running.
    Up(Box<Broker>),
    /// The broker is stopped.
    Down(Box<BrokerDisk>),
    /// A temporary placeholder while the state changes within one call.
    Moving,
}

impl Slot {
    /// Returns the broker if it is running.
    pub(super) fn broker(&self) -> Option<&Broker> {
        match self {
            Slot::Up(broker) => Some(broker),
            Slot::Down(_) | Slot::Moving => None,
        }
    }

    pub(super) fn broker_mut(&mut self) -> Option<&mut Broker> {
        match self {
            Slot::Up(broker) => Some(broker),
            Slot::Down(_) | Slot::Moving => None,
        }
    }
}

/// The way in which a process stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StopKind {
    /// A clean shutdown.
    Clean,
    /// `kill -9`: written data survives.
    Killed,
    /// A power cut: unsynced data may be lost.
    PowerCut,
    /// The data directory is empty afterwards.
    Wiped,
    /// The data directory is empty afterwards, and the log directories have new IDs.
    DiskReplaced,
    /// The process is killed and its logs are deleted, but their checkpoints remain.
    LogsDeleted,
}

/// The whole state of a simulation.
pub(super) struct World {
    pub plan: Plan,
    pub now: Micros,
    pub rng: Rng,
    queue: Queue<Event>,
    pub network: Network,
    pub machines: Vec<MachineState>,
    pub controllers: Vec<Controller>,
    pub brokers: Vec<Slot>,
    pub producers: Vec<Producer>,
    pub consumers: Vec<Consumer>,
    pub auditor: Auditor,
    pub remote: Remote,
    pub oracle: Oracle,
    pub history: History,
    pub events: u64,
    /// The broker with a failed disk. It cannot start until the disk is repaired.
    pub failed_disk: Option<usize>,
    /// Number of batches lost to power cuts, failed disks and wipes.
    pub batches_lost: u64,
    fingerprint: u64,
    /// The metadata offset and number of committed records at the last [`World::check_electable_replicas`].
    last_checked: (Offset, usize),
    incarnations: u64,
    sent: Vec<(Addr, Addr, Message)>,
    reconnects: Vec<(Addr, Addr)>,
}

macro_rules! ctx {
    ($world:expr, $addr:expr) => {
        Ctx {
            now: $world.now,
            wall: $world.machines[$world.plan.topology.machine($addr)].wall($world.now),
            rng: &mut $world.rng,
            remote: &mut $world.remote,
            oracle: &mut $world.oracle,
            history: &mut $world.history,
            bug: $world.plan.bug,
            sent: &mut $world.sent,
            reconnects: &mut $world.reconnects,
        }
    };
}

impl World {
    /// Creates a world before its first event.
    pub(super) fn new(plan: Plan, mut rng: Rng) -> World {
        let Plan { topology, topic, .. } = plan;
        let mut history = History::new(Setup::default());
        let parts: Vec<Part> =
            (0..topic.partitions).map(|part| history.part(super::controller::TOPIC, part as i32)).collect();
        let controllers = (0..topology.controllers).map(|place| {
            let raft = Raft::new(place, topology.controllers, 0, &mut rng);
            Controller::new(place, topology, topic, raft)
        });
        let controllers = controllers.collect();
        let brokers = (0..topology.brokers).map(|place| {
            let disk = BrokerDisk::new(topic.partitions);
            Slot::Up(Box::new(Broker::new(place, topology, topic, place as u64 + 1, disk)))
        });
        let brokers = brokers.collect();
        let producers = plan.producers;
        let last = topology.clients - 1;
        let mut name = |kind: &str, n: usize| history.client(&format!("{kind}{n}"));
        let of = |n: usize, client| Producer::new(n, client, parts.clone(), topology.brokers, plan.busy);
        let producers_made = (0..producers).map(|n| of(n, name("p", n))).collect();
        let of = |n: usize, client| Consumer::new(n, client, parts.clone(), topology.brokers);
        let consumers = (producers..last).map(|n| of(n, name("c", n))).collect();
        let auditor = Auditor::new(last, parts, topology.brokers);
        let mut world = World {
            plan,
            now: 0,
            queue: Queue::default(),
            network: Network::new(topology.machines(), plan.delay),
            machines: vec![MachineState::default(); topology.machines()],
            controllers,
            brokers,
            producers: producers_made,
            consumers,
            auditor,
            remote: Remote::new(plan.tiering, topology.brokers),
            oracle: Oracle::default(),
            history,
            events: 0,
            failed_disk: None,
            batches_lost: 0,
            fingerprint: 0xcbf2_9ce4_8422_2325,
            last_checked: (Offset::NONE, 0),
            incarnations: topology.brokers as u64,
            sent: Vec::new(),
            reconnects: Vec::new(),
            rng,
        };
        for addr in (0..topology.controllers)
            .map(Addr::Controller)
            .chain((0..topology.brokers).map(Addr::Broker))
            .chain((0..topology.clients).map(Addr::Client))
        {
            let at = world.rng.below(20 * MS);
            world.queue.push(at, Event::Tick(addr, 0));
        }
        world
    }

    /// Returns a hash of all events so far.
    pub(super) const fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Processes events until `until`. Stops early and returns `false` if an invariant is violated.
    pub(super) fn run(&mut self, until: Micros) -> bool {
        while let Some((at, event)) = self.queue.pop() {
            if at > until {
                self.queue.push(at, event);
                break;
            }
            self.now = at;
            self.handle_event(event);
            if self.oracle.has_violations() {
                return false;
            }
        }
        self.now = until;
        true
    }

    fn handle_event(&mut self, event: Event) {
        let addr = match &event {
            Event::Deliver { to, .. } => *to,
            Event::Tick(addr, _) => *addr,
            Event::Wrote(place, _) => Addr::Controller(*place),
            Event::Start(machine, life) => {
                let machine = *machine;
                let life = *life;
                if self.machines[machine].generation == life && self.failed_disk != Some(machine) {
                    self.start(machine);
                }
                return;
            }
        };
        let machine = self.plan.topology.machine(addr);
        let state = self.machines[machine];
        if state.paused_until > self.now {
            self.queue.push(state.paused_until, event);
            return;
        }
        let is_dead = match &event {
            Event::Deliver { life: Some(life), .. } | Event::Tick(_, life) | Event::Wrote(_, life) => {
                state.generation != *life
            }
            Event::Deliver { .. } | Event::Start(..) => false,
        };
        if is_dead || !state.up {
            return;
        }
        self.record_event(machine, &event);
        self.remote.advance(self.now);
        if self.plan.trace {
            eprintln!("{:>12} {event:?}", self.now);
        }
        match event {
            Event::Deliver { from, to, message, .. } => self.deliver(from, to, message),
            Event::Tick(addr, life) => self.tick(addr, life),
            Event::Wrote(place, _) => self.controllers[place].complete_write(&mut ctx!(self, addr)),
            Event::Start(..) => {}
        }
        if let Addr::Controller(place) = addr {
            self.write(place);
        }
        self.send_all();
        self.check_electable_replicas();
        if std::mem::take(&mut self.remote.needs_check) {
            check_copies(self);
        }
    }

    /// Checks the ISR and ELR members after records or metadata were committed.
    fn check_electable_replicas(&mut self) {
        let newest = self.controllers.iter().map(Controller::image).max_by_key(|image| image.offset());
        // The controller that committed the most may be down. The others then have stale metadata, which no election
        // would use.
        let Some(image) = newest.filter(|image| image.offset() >= self.last_checked.0) else { return };
        let seen = (image.offset(), self.oracle.ledger.total());
        if std::mem::replace(&mut self.last_checked, seen) == seen {
            return;
        }
        let Some(topic) = image.topic(super::controller::TOPIC) else { return };
        for (part, partition) in topic.iter() {
            for id in partition.isr.iter().chain(partition.elr()) {
                // Skip a broker that is fenced or registered with another epoch, because it cannot be elected.
                let epoch = image.broker(*id).filter(|broker| broker.is_active()).map(|broker| broker.epoch);
                let Some(place) = super::message::broker_index(*id) else { continue };
                if let Some(broker) = self.brokers[place].broker().filter(|broker| Some(broker.epoch()) == epoch) {
                    let part = part as usize;
                    self.oracle.check_electable(part, place, broker.replicas()[part].log().end());
                }
            }
        }
    }

    fn record_event(&mut self, machine: Machine, event: &Event) {
        self.events += 1;
        let kind = match event {
            Event::Deliver { message, .. } => message.kind(),
            Event::Tick(..) => 100,
            Event::Wrote(..) => 101,
            Event::Start(..) => 102,
        };
        let word = self.now ^ (machine as u64) << 48 ^ kind << 56;
        self.fingerprint = (self.fingerprint ^ word).wrapping_mul(0x0000_0100_0000_01b3).rotate_left(23);
    }

    /// Passes a message to its receiver.
    pub(super) fn deliver(&mut self, from: Addr, to: Addr, mut message: Message) {
        if let (Addr::Broker(broker), Message::Produce { part, batch, .. }) = (to, &message)
            && outlived_producer_state(self, broker, *part, batch)
        {
            self.network.counts.lost += 1;
            return;
        }
        if let (Addr::Broker(leader), Message::ReplicaFetched { got, .. }) = (from, &mut message)
            && let Some(leader) = self.brokers[leader].broker()
        {
            read_late(leader, got);
        }
        match to {
            Addr::Controller(place) => self.controllers[place].receive(from, message, &mut ctx!(self, to)),
            Addr::Broker(place) => {
                if let Some(broker) = self.brokers[place].broker_mut() {
                    broker.receive(from, message, &mut ctx!(self, to));
                }
            }
            Addr::Client(n) => {
                let producers = self.producers.len();
                let last = self.plan.topology.clients - 1;
                if n < producers {
                    self.producers[n].receive(message, &mut ctx!(self, to));
                } else if n < last {
                    self.consumers[n - producers].receive(message, &mut ctx!(self, to));
                } else {
                    self.auditor.receive(message, &mut ctx!(self, to));
                }
            }
        }
    }

    fn tick(&mut self, addr: Addr, life: u32) {
        let after = match addr {
            Addr::Controller(place) => {
                self.controllers[place].tick(&mut ctx!(self, addr));
                CONTROLLER_TICK
            }
            Addr::Broker(place) => {
                let mut stop = None;
                if let Some(broker) = self.brokers[place].broker_mut() {
                    broker.tick(&mut ctx!(self, addr));
                    if broker.must_exit(self.now) && !self.plan.bug.hides_disk_failures() {
                        stop = Some(StopKind::Killed);
                    } else if broker.may_stop() {
                        stop = Some(StopKind::Clean);
                    }
                }
                if let Some(how) = stop {
                    let restart_at = self.now + self.rng.between(200 * MS, 3000 * MS);
                    self.stop_machine(place, how, restart_at);
                    return;
                }
                BROKER_TICK
            }
            Addr::Client(n) => {
                let producers = self.producers.len();
                let last = self.plan.topology.clients - 1;
                if n < producers {
                    self.producers[n].tick(&mut ctx!(self, addr));
                } else if n < last {
                    self.consumers[n - producers].tick(&mut ctx!(self, addr));
                } else {
                    self.auditor.tick(&mut ctx!(self, addr));
                }
                CLIENT_TICK
            }
        };
        self.queue.push(self.now + after, Event::Tick(addr, life));
    }

    /// Starts a controller's pending disk write.
    fn write(&mut self, place: usize) {
        let machine = self.plan.topology.machine(Addr::Controller(place));
        if self.controllers[place].begin_write() {
            let state = &self.machines[machine];
            let done = self.now + state.disk_delay(self.plan.disk, self.now);
            self.queue.push(done, Event::Wrote(place, state.generation));
        }
    }

    fn send_all(&mut self) {
        for (from, to) in std::mem::take(&mut self.reconnects) {
            self.network.reconnect(self.plan.topology.machine(from), self.plan.topology.machine(to));
        }
        let mut sent = std::mem::take(&mut self.sent);
        for (from, to, mut message) in sent.drain(..) {
            let machine = self.plan.topology.machine(from);
            if let Message::Heartbeat { delays, .. } = &mut message {
                *delays = Some(Box::new(super::delays::report(self, machine)));
            }

            let target = self.plan.topology.machine(to);
            let class = message.class();
            let life = self.machines[target].generation;
            let [first, copy] = self.network.send((machine, target), class, life, self.now, &mut self.rng);
            if let Some(at) = copy {
                // The duplicate comes from a proxy, so it is not tied to a connection.
                self.queue.push(at, Event::Deliver { from, to, message: message.clone(), life: None });
            }
            if let Some(at) = first {
                let life = (class != super::network::Delivery::Single).then_some(life);
                self.queue.push(at, Event::Deliver { from, to, message, life });
            }
        }
        self.sent = sent;
    }

    /// Stops a machine's processes and schedules their restart at `restart_at`. Returns the number of lost batches.
    pub(super) fn stop_machine(&mut self, machine: Machine, how: StopKind, restart_at: Micros) -> usize {
        let mut lost = 0;
        let state = &mut self.machines[machine];
        state.up = false;
        state.generation += 1;
        state.paused_until = 0;
        let life = state.generation;
        if let Some(place) = self.plan.topology.broker_on(machine)
            && let Slot::Up(broker) = std::mem::replace(&mut self.brokers[place], Slot::Moving)
        {
            let epoch = broker.epoch();
            let mut disk = broker.stopped(how == StopKind::Clean);
            match how {
                StopKind::Clean | StopKind::Killed => lost = disk.lose_failed_writes(&mut self.rng),
                StopKind::PowerCut => lost = disk.lose_power(&mut self.rng),
                StopKind::Wiped => {
                    lost = disk.batches();
                    disk.wipe();
                }
                StopKind::DiskReplaced => {
                    lost = disk.batches();
                    disk.replace();
                    self.oracle.losses.replaced_disks.insert(place);
                }
                StopKind::LogsDeleted => {
                    lost = disk.batches();
                    disk.delete_logs();
                    self.oracle.losses.deleted_logs.insert(place);
                }
            }
            if lost > 0 && self.plan.bug.claims_clean_shutdown() {
                disk.claim_clean(epoch);
            }
            for (part, (start, end)) in disk.bounds().enumerate() {
                self.oracle.restarts.ended(part, place, start, end);
            }
            self.brokers[place] = Slot::Down(Box::new(disk));
        }
        if let Some(place) = self.plan.topology.controller_on(machine) {
            let power_lost = matches!(how, StopKind::PowerCut | StopKind::Wiped | StopKind::DiskReplaced);
            let now = self.now;
            let topology = self.plan.topology;
            let topic = self.plan.topic;
            let raft = Raft::new(place, topology.controllers, now, &mut self.rng);
            let old = std::mem::replace(&mut self.controllers[place], Controller::new(place, topology, topic, raft));
            self.controllers[place] = old.restarted(power_lost, now, &mut self.rng);
        }
        self.queue.push(restart_at, Event::Start(machine, life));
        self.batches_lost += lost as u64;
        lost
    }

    /// Fails a log directory of a running broker. See [`Broker::fail_dir`].
    pub(super) fn fail_disk(&mut self, place: usize, dir: usize, keeps_fetching: bool) {
        let Some(broker) = self.brokers[place].broker_mut() else { return };
        broker.fail_dir(dir, keeps_fetching, &mut ctx!(self, Addr::Broker(place)));
        self.failed_disk = Some(place);
        self.send_all();
    }

    /// Brings the failed disk back without its unsynced data, and restarts its broker.
    pub(super) fn repair_disk(&mut self) {
        let Some(place) = self.failed_disk.take() else { return };
        match self.brokers[place].broker_mut() {
            Some(broker) => broker.stop(),
            None => self.start(place),
        }
    }

    /// Starts the processes of a machine.
    pub(super) fn start(&mut self, machine: Machine) {
        let state = &mut self.machines[machine];
        if state.up {
            return;
        }
        state.up = true;
        let life = state.generation;
        if let Some(place) = self.plan.topology.broker_on(machine) {
            if let Slot::Down(mut disk) = std::mem::replace(&mut self.brokers[place], Slot::Moving) {
                if self.plan.bug.forgets_ends() {
                    disk.reset_empty_logs();
                }
                for (part, (start, end)) in disk.bounds().enumerate() {
                    self.oracle.restarts.started(part, place, start, end);
                }
                self.incarnations += 1;
                let topology = self.plan.topology;
                let topic = self.plan.topic;
                let broker = Broker::new(place, topology, topic, self.incarnations, *disk);
                self.brokers[place] = Slot::Up(Box::new(broker));
            }
            self.queue.push(self.now + MS, Event::Tick(Addr::Broker(place), life));
        }
        if let Some(place) = self.plan.topology.controller_on(machine) {
            self.queue.push(self.now + MS, Event::Tick(Addr::Controller(place), life));
        }
    }

    /// Sends an admin request to the active controller. Returns `false` if there is none or it changed nothing.
    pub(super) fn admin(&mut self, request: impl FnOnce(&mut Controller, &mut Ctx<'_>) -> bool) -> bool {
        let Some(place) = self.controllers.iter().position(Controller::is_active) else { return false };
        let changed = request(&mut self.controllers[place], &mut ctx!(self, Addr::Controller(place)));
        self.write(place);
        self.send_all();
        changed
    }

    /// Deletes a partition's committed records on one broker. In a tiered topic, only a leader does, and only some.
    pub(super) fn expire(&mut self, place: usize, part: usize) {
        match self.brokers[place].broker_mut() {
            Some(broker) if self.plan.tiering.is_enabled => {
                broker.delete_records(part, &mut ctx!(self, Addr::Broker(place)));
            }
            Some(broker) => broker.expire(part),
            None => {}
        }
    }

    /// Starts the final read, during which retention deletes nothing.
    pub(super) fn begin_audit(&mut self) {
        self.remote.rules.retention = logbus_tiering::Limits::default();
        self.auditor.begin();
    }

    /// Returns the latest committed image of any controller.
    pub(super) fn newest_image(&self) -> &logbus_state::metadata::MetadataImage {
        let newest = self.controllers.iter().map(Controller::image).max_by_key(|image| image.offset());
        newest.unwrap_or_else(|| self.controllers[0].image())
    }
}
