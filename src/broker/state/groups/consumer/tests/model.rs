//! Random histories of members with both protocols, with lost responses, crashes, timeouts and failovers.
//!
//! No two members may read a partition at the same time, a failover must not change the group, a lost assignment must
//! be repeated, and once the failures end, every partition must be read.

use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{RngSeed, TestRunner};

use super::super::member::{Partitions, by_topic};
use super::harness::{Coordinator, assigned, classic_join, of_t, request};
use crate::coordinator::Token;
use crate::groups::harness::{GROUP, sync_request};
use crate::groups::{Command, GroupResponse, Heartbeat, JoinResult, Leave, Leaving, Sync, subscription};
use logbus_model::ErrorCode;
use logbus_wire::codec::Reader;
use logbus_wire::records::consumer_group::ConsumerGroupCurrentMemberAssignmentValue;
use logbus_wire::schema::Message;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Consumer,
    /// Reports its partitions only to acknowledge an assignment, even after a timeout, as librdkafka does.
    Terse,
    Static,
    Eager,
    Cooperative,
}

impl Kind {
    fn is_classic(self) -> bool {
        matches!(self, Kind::Eager | Kind::Cooperative)
    }
}

#[derive(Clone, Debug)]
enum Step {
    Start(usize, Kind),
    /// The client takes its next step, if it runs.
    Poll {
        client: usize,
        loses_response: bool,
    },
    Leave(usize),
    Crash(usize),
    Pass(u64),
    AddPartition,
    FailOver {
        is_compacted: bool,
    },
}

const CLIENTS: usize = 4;

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let kind = prop::sample::select(vec![Kind::Consumer, Kind::Terse, Kind::Static, Kind::Eager, Kind::Cooperative]);
    let step = prop_oneof![
        6 => (0..CLIENTS, kind).prop_map(|(client, kind)| Step::Start(client, kind)),
        50 => (0..CLIENTS, prop::bool::weighted(0.1))
            .prop_map(|(client, loses_response)| Step::Poll { client, loses_response }),
        2 => (0..CLIENTS).prop_map(Step::Leave),
        1 => (0..CLIENTS).prop_map(Step::Crash),
        4 => (1..12_000u64).prop_map(Step::Pass),
        1 => Just(Step::AddPartition),
        2 => any::<bool>().prop_map(|is_compacted| Step::FailOver { is_compacted }),
    ];
    prop::collection::vec(step, 40..120)
}

#[derive(Debug)]
struct Client {
    kind: Kind,
    /// The source of a classic member's ID, which differs for each JoinGroup.
    name: String,
    id: String,
    epoch: i32,
    reading: Partitions,
    /// An assignment that a consumer has received and not applied yet.
    received: Option<Partitions>,
    /// The partitions in the last heartbeat that got a response.
    acknowledged: Partitions,
    /// The latest assignment, if all responses with it were lost.
    missed: Option<Partitions>,
    /// A classic member's request in flight.
    awaited: Option<Token>,
    must_join: bool,
}

struct World {
    coordinator: Coordinator,
    clients: [Option<Client>; CLIENTS],
    partitions: i32,
    started: usize,
    /// The planted bug: a new coordinator forgets which partitions members are still revoking.
    forgets_revocations: bool,
}

impl Client {
    fn lose_partitions(&mut self) {
        (self.reading, self.received, self.must_join) = (Partitions::new(), None, true);
    }

    fn heartbeat(&mut self, slot: usize, epoch: i32, loses_response: bool, coordinator: &mut Coordinator) {
        let mut request = request(&self.id, epoch, &self.reading);
        request.instance_id = (self.kind == Kind::Static).then(|| format!("instance-{slot}"));
        if self.kind == Kind::Terse && epoch > 0 {
            (request.rebalance_timeout_ms, request.subscribed_topic_names) = (-1, None);
            request.topic_partitions.take_if(|_| self.acknowledged == self.reading);
        }
        match coordinator.heartbeat(request) {
            response if loses_response => self.missed = response.ok().and_then(|r| assigned(&r)).or(self.missed.take()),
            Ok(response) => {
                (self.epoch, self.received) = (response.member_epoch, assigned(&response));
                let missed = self.missed.take().filter(|missed| epoch >= 0 && *missed != self.reading);
                assert!(missed.is_none() || self.received.is_some(), "{} was not told about {missed:?}", self.id);
                self.acknowledged.clone_from(&self.reading);
            }
            Err(_) => {
                self.lose_partitions();
                self.epoch = 0;
            }
        }
    }

    fn poll_classic(&mut self, coordinator: &mut Coordinator) {
        let response = match self.awaited.take() {
            Some(token) if !coordinator.responses.contains_key(&token) => return self.awaited = Some(token),
            Some(token) => coordinator.responses.remove(&token).unwrap(),
            None if self.must_join => {
                if self.kind == Kind::Eager {
                    self.reading.clear();
                }
                self.must_join = false;
                self.name.push('+');
                let join = classic_join(&self.name, &self.id, &self.reading);
                return self.awaited = Some(coordinator.send(Command::Join(join)));
            }
            None => {
                let generation = self.epoch;
                let member_id = self.id.clone();
                coordinator.call(Command::Heartbeat(Heartbeat {
                    group: GROUP.into(),
                    generation,
                    member_id,
                    instance_id: None,
                }))
            }
        };
        let error = match response {
            GroupResponse::Join(joined) if joined.error == ErrorCode::None => {
                (self.id, self.epoch) = (joined.member_id.to_string(), joined.generation);
                let assignments = assign_as_leader(&joined, coordinator);
                let sync = Sync { assignments, ..sync_request(&self.id, self.epoch, &[]) };
                return self.awaited = Some(coordinator.send(Command::Sync(sync)));
            }
            GroupResponse::Sync(synced) if synced.error == ErrorCode::None => {
                let assignment = subscription::parse_assignment(&synced.assignment).unwrap();
                let assigned: Partitions =
                    subscription::assigned_partitions(&assignment, coordinator.image()).collect();
                self.must_join |= !self.reading.is_subset(&assigned);
                return self.reading = assigned;
            }
            GroupResponse::Join(joined) => joined.error,
            GroupResponse::Sync(synced) => synced.error,
            GroupResponse::Heartbeat(error) => error,
            other => panic!("{other:?}"),
        };
        match error {
            ErrorCode::None => {}
            ErrorCode::RebalanceInProgress | ErrorCode::NotCoordinator => self.must_join = true,
            ErrorCode::IllegalGeneration => self.lose_partitions(),
            ErrorCode::UnknownMemberId => {
                self.lose_partitions();
                self.id.clear();
            }
            other => panic!("unexpected {other:?}"),
        }
    }
}

/// Assigns round-robin, and leaves out partitions that another member still owns, as a cooperative assignor does.
fn assign_as_leader(joined: &JoinResult, coordinator: &Coordinator) -> Vec<(String, bytes::Bytes)> {
    let image = coordinator.image();
    let owned = |metadata| subscription::owned_partitions(&subscription::parse(metadata).unwrap(), image).collect();
    let owned: Vec<Partitions> = joined.members.iter().map(|member| owned(&member.metadata)).collect();
    let protocol = &classic_join("", "", &Partitions::new()).protocols[0];
    let all = of_t(0..image.partition_count() as i32);
    let share = |rank: usize| {
        let is_free =
            |partition: &&_| owned.iter().enumerate().all(|(other, o)| other == rank || !o.contains(*partition));
        subscription::encode_assignment(
            by_topic(all.iter().skip(rank).step_by(owned.len()).filter(is_free)),
            protocol,
            image,
        )
    };
    joined.members.iter().enumerate().map(|(rank, member)| (member.member_id.to_string(), share(rank))).collect()
}

impl World {
    fn step(&mut self, step: &Step) -> Result<(), String> {
        let coordinator = &mut self.coordinator;
        match *step {
            Step::Start(slot, kind) if self.clients[slot].is_none() => {
                self.started += 1;
                let name = format!("m{}", self.started);
                let id = if kind.is_classic() { String::new() } else { name.clone() };
                self.clients[slot] = Some(Client {
                    kind,
                    name,
                    id,
                    epoch: 0,
                    reading: Partitions::new(),
                    received: None,
                    acknowledged: Partitions::new(),
                    missed: None,
                    awaited: None,
                    must_join: true,
                });
            }
            Step::Start(..) => {}
            Step::Poll { client: slot, loses_response } => match &mut self.clients[slot] {
                Some(client) if client.kind.is_classic() => client.poll_classic(coordinator),
                Some(client) => match client.received.take().filter(|received| *received != client.reading) {
                    Some(received) => client.reading = received,
                    None => client.heartbeat(slot, client.epoch, loses_response, coordinator),
                },
                None => {}
            },
            Step::Leave(slot) => match self.clients[slot].take() {
                Some(mut client) if client.kind == Kind::Static => client.heartbeat(slot, -2, false, coordinator),
                Some(mut client) if !client.kind.is_classic() => client.heartbeat(slot, -1, false, coordinator),
                Some(client) => {
                    let members = vec![Leaving { member_id: client.id, instance_id: None }];
                    coordinator.call(Command::Leave(Leave { group: GROUP.into(), members }));
                }
                None => {}
            },
            Step::Crash(slot) => self.clients[slot] = None,
            Step::Pass(ms) => coordinator.advance(ms),
            Step::AddPartition => {
                self.partitions += 1;
                coordinator.set_topics(&[("t", self.partitions)]);
                // A classic leader notices new partitions and rejoins.
                self.clients.iter_mut().flatten().for_each(|client| client.must_join = true);
            }
            Step::FailOver { is_compacted } => {
                let before = coordinator.describe();
                if self.forgets_revocations {
                    forget_revocations(coordinator);
                }
                coordinator.fail_over(is_compacted);
                if !self.forgets_revocations && coordinator.describe() != before {
                    return Err(format!("a failover changed {before:?} to {:?}", coordinator.describe()));
                }
            }
        }
        self.check_owners()
    }

    /// A client that the coordinator has expired counts as paused: its commits fail, and it stops at its next request.
    fn check_owners(&mut self) -> Result<(), String> {
        let classic = self.coordinator.shard.describe(GROUP).into_iter().flat_map(|group| group.members);
        let mut members: Vec<String> = classic.map(|member| member.member_id.to_string()).collect();
        members.extend(self.coordinator.describe().into_iter().flat_map(|group| group.members).map(|m| m.member_id));
        let mut read = Partitions::new();
        for client in self.clients.iter_mut().flatten() {
            if !members.contains(&client.id) {
                (client.reading, client.received) = (Partitions::new(), None);
                client
                    .awaited
                    .take_if(|token| matches!(self.coordinator.responses.get(token), Some(GroupResponse::Sync(_))));
            }
            if let Some((_, index)) = client.reading.iter().find(|partition| !read.insert(**partition)) {
                return Err(format!("partition {index} has two owners"));
            }
        }
        Ok(())
    }
}

fn forget_revocations(coordinator: &mut Coordinator) {
    for value in coordinator.log.iter_mut().filter(|record| record.key[1] == 8).filter_map(|r| r.value.as_mut()) {
        let mut current =
            ConsumerGroupCurrentMemberAssignmentValue::read(&mut Reader::new(value.slice(2..)), 0).unwrap();
        current.partitions_pending_revocation.clear();
        *value = [&[0, 0], &current.to_bytes(0)[..]].concat().into();
    }
}

fn run(steps: &[Step], forgets_revocations: bool) -> Result<(), String> {
    let mut coordinator = Coordinator::new(&[("t", 5)]);
    coordinator.configure(|config| config.assignment_interval_ms = 1_000);
    let mut world = World { coordinator, clients: Default::default(), partitions: 5, started: 0, forgets_revocations };
    steps.iter().try_for_each(|step| world.step(step))?;
    let is_settled = |world: &World| {
        let read: usize = world.clients.iter().flatten().map(|client| client.reading.len()).sum();
        world.clients.iter().all(Option::is_none) || read == world.partitions as usize
    };
    for _ in 0..100 {
        if is_settled(&world) {
            return Ok(());
        }
        (0..CLIENTS).try_for_each(|client| world.step(&Step::Poll { client, loses_response: false }))?;
        world.step(&Step::Pass(2_000))?;
    }
    Err(format!("some partitions are never read: {:?}", world.clients))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 128, rng_seed: RngSeed::Fixed(848), ..ProptestConfig::default() })]

    #[test]
    fn a_partition_never_has_two_owners_and_finally_has_one(steps in steps()) {
        prop_assert_eq!(run(&steps, false), Ok(()));
    }
}

#[test]
fn the_model_catches_a_coordinator_that_forgets_pending_revocations() {
    let mut runner = TestRunner::deterministic();
    let mut histories = std::iter::repeat_with(|| steps().new_tree(&mut runner).unwrap().current()).take(5_000);
    let failure = histories.find_map(|steps| run(&steps, true).err());
    assert!(failure.as_ref().is_some_and(|failure| failure.contains("two owners")), "{failure:?}");
}
