//! Sends admin requests while faults are active: unregisters brokers, changes the voter set, and changes configs.
//!
//! Like the nemesis, the operator stays within what the cluster guarantees to survive. While a broker has lost records,
//! it does not unregister the others or lower `min.insync.replicas` to 1.

use super::controller::{TOPIC, topic_config};
use super::message::broker_id;
use super::raft::replica_key;
use super::rng::Rng;
use super::world::World;
use logbus_model::{BrokerId, Uuid};
use logbus_state::metadata::ConfigResource;
use logbus_state::voters::{ReplicaKey, VoterSetChange};

/// The kinds of admin requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Operation {
    /// Unregisters a broker, usually one that is down. It registers again when it restarts.
    Unregister,
    /// Adds or removes a voter.
    ChangeVoters,
    /// Adds or removes a voter with a wrong node id or directory id.
    WrongVoter,
    /// Changes `min.insync.replicas` of the topic or the cluster.
    MinIsr,
    /// Enables or disables `unclean.leader.election.enable`.
    UncleanElection,
}

impl Operation {
    pub(super) const ALL: [Operation; 5] = [
        Operation::Unregister,
        Operation::ChangeVoters,
        Operation::WrongVoter,
        Operation::MinIsr,
        Operation::UncleanElection,
    ];

    pub(super) const fn name(self) -> &'static str {
        match self {
            Operation::Unregister => "unregister",
            Operation::ChangeVoters => "change_voters",
            Operation::WrongVoter => "wrong_voter",
            Operation::MinIsr => "set_min_isr",
            Operation::UncleanElection => "set_unclean_election",
        }
    }
}

/// The operator of one run.
pub(super) struct Operator {
    rng: Rng,
    /// The probability of each operation per step, in percent.
    rates: [u32; Operation::ALL.len()],
    /// The last metadata offset of an operation that weakens durability and may still be committed.
    proposed_up_to: i64,
    /// How often each operation was done, in the order of [`Operation::ALL`].
    pub counts: [u64; Operation::ALL.len()],
}

impl Operator {
    /// Draws the rates. Even seeds have no operations, so that their time goes to the data path.
    pub(super) fn draw(seed: u64) -> Operator {
        let mut rng = Rng::new(!seed);
        let rates = Operation::ALL.map(|operation| {
            let choices = match operation {
                _ if seed.is_multiple_of(2) => [0; 4],
                // An unclean election suspends the checks of committed records, so few runs allow one.
                Operation::UncleanElection => [0, 0, 0, 10],
                Operation::Unregister => [0, 10, 30, 30],
                Operation::ChangeVoters | Operation::WrongVoter | Operation::MinIsr => [0, 3, 10, 20],
            };
            choices[rng.index(choices.len())]
        });
        Operator { rng, rates, proposed_up_to: -1, counts: [0; Operation::ALL.len()] }
    }

    /// Sends the requests of one step. `lost` is the broker that has lost records and is not in sync again.
    pub(super) fn step(&mut self, world: &mut World, lost: Option<usize>) {
        for operation in Operation::ALL {
            if !self.rng.chance(self.rates[operation as usize]) {
                continue;
            }
            let is_done = match operation {
                Operation::Unregister => self.unregister(world, lost),
                Operation::ChangeVoters => self.change_voters(world, false),
                Operation::WrongVoter => self.change_voters(world, true),
                Operation::MinIsr => self.set_min_isr(world, lost),
                Operation::UncleanElection => {
                    let value = Some(self.rng.chance(40).to_string());
                    let resource = ConfigResource::topic(TOPIC);
                    world.admin(|controller, ctx| {
                        controller.set_config(resource, "unclean.leader.election.enable", value, ctx)
                    })
                }
            };
            self.counts[operation as usize] += u64::from(is_done);
        }
    }

    /// Returns whether the configs in effect promise that the loss of one replica loses no committed record.
    pub(super) fn tolerates_loss(&self, world: &World) -> bool {
        let image = world.newest_image();
        let mut brokers = world.brokers.iter().filter_map(|slot| slot.broker());
        image.offset().get() >= self.proposed_up_to
            && topic_config::<usize>(image, "min.insync.replicas") != Some(1)
            && brokers.all(|broker| broker.min_isr() > 1)
    }

    fn unregister(&mut self, world: &mut World, lost: Option<usize>) -> bool {
        let down: Vec<usize> = (0..world.brokers.len()).filter(|index| !world.machines[*index].up).collect();
        let any = self.rng.index(world.brokers.len());
        let index = lost.or_else(|| self.rng.pick(&down).copied()).unwrap_or(any);
        if world.machines[index].up && !self.rng.chance(10) {
            return false;
        }
        let is_done = world.admin(|controller, ctx| controller.unregister(broker_id(index), ctx));
        if is_done {
            self.note_proposal(world);
            if let Some(broker) = world.brokers[index].broker_mut() {
                broker.restart_when_unregistered();
            }
        }
        is_done
    }

    fn set_min_isr(&mut self, world: &mut World, lost: Option<usize>) -> bool {
        // The cluster default stays above 1, so that deleting the topic's override is always safe.
        let (resource, value) = match self.rng.below(8) {
            0 | 1 if lost.is_none() => (ConfigResource::topic(TOPIC), Some(1)),
            0..5 => (ConfigResource::topic(TOPIC), Some(self.rng.between(2, 4))),
            5 => (ConfigResource::topic(TOPIC), None),
            _ => (ConfigResource::all_brokers(), Some(self.rng.between(2, 4))),
        };
        let text = value.map(|value| value.to_string());
        let is_done = world.admin(|controller, ctx| controller.set_config(resource, "min.insync.replicas", text, ctx));
        if is_done && value == Some(1) {
            self.note_proposal(world);
        }
        is_done
    }

    fn note_proposal(&mut self, world: &World) {
        let ends = world.controllers.iter().map(|controller| controller.raft.end() as i64 - 1);
        self.proposed_up_to = ends.fold(self.proposed_up_to, i64::max);
    }

    /// Adds an observer, or removes a voter. With `is_wrong`, the request names a replica that does not exist.
    fn change_voters(&mut self, world: &mut World, is_wrong: bool) -> bool {
        let node = self.rng.index(world.controllers.len());
        let real = replica_key(node);
        let key = match self.rng.below(4) {
            _ if !is_wrong => real,
            0 => ReplicaKey { id: BrokerId(999), ..real },
            1 => ReplicaKey { directory_id: Uuid::ZERO, ..real },
            2 => ReplicaKey { directory_id: replica_key((node + 1) % world.controllers.len()).directory_id, ..real },
            _ => ReplicaKey { directory_id: Uuid(9_999), ..real },
        };
        world.admin(|controller, ctx| {
            let is_voter = controller.raft.voters().contains(&real);
            let change = if is_voter { VoterSetChange::Remove(key) } else { VoterSetChange::Add(key) };
            let is_accepted = controller.change_voters(change, ctx);
            if is_accepted && is_wrong {
                ctx.oracle
                    .report_violation("a voter change with a wrong id is refused", format!("{change:?} was accepted"));
            }
            is_accepted || is_wrong
        })
    }
}
