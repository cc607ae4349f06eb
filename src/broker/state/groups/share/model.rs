//! A model test of a share group and its share coordinator, with lost responses, late requests, expiring sessions,
//! changing topics and failovers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::assignor::Partition;
use super::tests::{beat, environment, load};
use super::{StateAction, StateChange};
use crate::coordinator::{EncodedRecord, Machine, Millis, Token};
use crate::groups::{Command, LEAVE_EPOCH, Shard};
use crate::metadata::MetadataImage;
use crate::share_state::testing::{Random, at, ensure, image, replay};
use crate::share_state::{self, SharePartitionKey, ShareStateConfig};
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::{initialize_share_group_state as initialize, write_share_group_state as write};

const MEMBERS: [&str; 4] = ["a", "b", "c", "d"];
const SUBSCRIPTIONS: [&[&str]; 3] = [&["t"], &["t", "u"], &["u", "missing"]];

type Check = Result<(), &'static str>;

#[derive(Clone, Copy, PartialEq)]
enum Bug {
    /// An initialization is reported as done before it is sent.
    AssignsTooEarly,
    /// A retry has the state epoch of the first attempt.
    ReusesStateEpoch,
}

#[derive(Default)]
struct Client {
    epoch: i32,
    subscription: usize,
    /// Whether the coordinator is known to have the subscription.
    is_in_sync: bool,
    assigned: BTreeSet<Partition>,
}

struct Simulation {
    random: Random,
    bug: Option<Bug>,
    now: Millis,
    topics: [(&'static str, Uuid, i32); 2],
    image: Arc<MetadataImage>,
    groups: Shard,
    log: Vec<EncodedRecord>,
    state: share_state::Shard,
    clients: [Client; 4],
    /// Initializations on their way, each with whether the group still waits for its result.
    in_flight: Vec<(StateChange, bool)>,
    /// The start offsets that members have advanced to.
    progress: BTreeMap<Partition, i64>,
}

fn key((topic_id, partition): Partition) -> SharePartitionKey {
    SharePartitionKey { group: "g".into(), topic_id, partition }
}

impl Simulation {
    fn run(seed: u64, bug: Option<Bug>) -> Check {
        let mut simulation = Simulation {
            random: Random(seed),
            bug,
            now: 0,
            topics: [("t", Uuid(100), 2), ("u", Uuid(200), 1)],
            image: Arc::default(),
            groups: load(&[], Arc::default(), 0),
            log: Vec::new(),
            state: replay(ShareStateConfig::default(), &[]),
            clients: Default::default(),
            in_flight: Vec::new(),
            progress: BTreeMap::new(),
        };
        simulation.publish();
        for _ in 0..120 {
            simulation.step()?;
            simulation.check_progress()?;
        }
        simulation.settle()
    }

    fn step(&mut self) -> Check {
        let client = usize::from(self.random.below(4));
        let pick = usize::from(self.random.below(u8::MAX));
        match self.random.below(32) {
            0..=13 => return self.heartbeat(client, pick % 6 == 0),
            14 => (self.clients[client].subscription, self.clients[client].is_in_sync) = (pick % 3, false),
            15 => self.leave(client),
            16..=19 => self.pass([300, 1_200, 1_200, 31_000][pick % 4]),
            20..=23 if !self.in_flight.is_empty() => self.deliver(pick % self.in_flight.len()),
            24..=25 if !self.in_flight.is_empty() => {
                let index = pick % self.in_flight.len();
                if std::mem::take(&mut self.in_flight[index].1) {
                    self.finish(&self.in_flight[index].0.clone(), ErrorCode::CoordinatorNotAvailable);
                }
            }
            26..=27 => return self.fail_over(pick % 2 == 0),
            28 => {
                let (_, id, partitions) = &mut self.topics[client % 2];
                if pick % 3 == 0 {
                    id.0 += 1
                } else {
                    *partitions += 1
                }
                self.publish();
            }
            29 if pick % 2 == 0 => self.administer(client),
            _ => {}
        }
        Ok(())
    }

    fn publish(&mut self) {
        self.image = image(&self.topics);
        self.groups.set_environment(environment(Arc::clone(&self.image)));
        self.state.set_image(Arc::clone(&self.image));
        self.state.remove_deleted_topics();
        self.progress.retain(|(topic, _), _| self.image.topic_by_id(*topic).is_some());
    }

    fn pass(&mut self, ms: Millis) {
        self.now += ms;
        assert!(self.groups.tick(at(self.now)).is_empty());
    }

    fn leave(&mut self, index: usize) {
        let _ = beat(&mut self.groups, MEMBERS[index], LEAVE_EPOCH, None, self.now);
        self.clients[index] = Client::default();
    }

    fn heartbeat(&mut self, index: usize, is_response_lost: bool) -> Check {
        let client = &mut self.clients[index];
        let subscription = SUBSCRIPTIONS[client.subscription];
        let topics = (!client.is_in_sync).then_some(subscription);
        let Ok((response, change)) = beat(&mut self.groups, MEMBERS[index], client.epoch, topics, self.now) else {
            *client = Client { subscription: client.subscription, ..Client::default() };
            return Ok(());
        };
        client.is_in_sync = !is_response_lost;
        ensure(response.member_epoch >= client.epoch.max(1), "a member epoch went backward")?;
        let mut granted = BTreeSet::new();
        if !is_response_lost {
            client.epoch = response.member_epoch;
            if let Some(assignment) = response.assignment {
                let topics = assignment.topic_partitions.iter();
                granted.extend(topics.flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index))));
                client.assigned.clone_from(&granted);
            }
        }
        match change {
            Some(change) if self.bug == Some(Bug::AssignsTooEarly) => self.finish(&change, ErrorCode::None),
            change => self.in_flight.extend(change.map(|change| (change, true))),
        }
        granted.into_iter().try_for_each(|partition| self.consume(partition, subscription))
    }

    /// Advances the start offset of an assigned partition, as its leader would.
    fn consume(&mut self, partition: Partition, subscription: &[&str]) -> Check {
        let Some(topic) = self.image.topic_by_id(partition.0) else { return Ok(()) };
        ensure(subscription.contains(&topic.name.as_str()), "a member got a topic that it does not subscribe to")?;
        let summary = self.state.summarize(&key(partition)).unwrap();
        let state_epoch = summary.state_epoch;
        let start_offset = summary.start_offset + 10;
        let data = write::PartitionData { state_epoch, start_offset, ..Default::default() };
        ensure(self.state.write(&key(partition), &data, at(0)).is_ok(), "an assigned partition has no state")?;
        self.progress.insert(partition, start_offset);
        Ok(())
    }

    fn check_progress(&self) -> Check {
        let start_of = |partition| self.state.summarize(&key(partition)).unwrap().start_offset;
        ensure(self.progress.iter().all(|(partition, start)| start_of(*partition) == *start), "a partition was reset")
    }

    fn deliver(&mut self, index: usize) {
        let (change, is_awaited) = self.in_flight.remove(index);
        let results = self.send(&change);
        if is_awaited {
            self.groups.finish_share_state_change(&change, results, at(self.now));
        }
    }

    fn finish(&mut self, change: &StateChange, result: ErrorCode) {
        self.groups.finish_share_state_change(change, vec![result; change.topics.len()], at(self.now));
    }

    fn send(&mut self, change: &StateChange) -> Vec<ErrorCode> {
        let mut results = vec![ErrorCode::None; change.topics.len()];
        for (topic, result) in change.topics.iter().zip(&mut results) {
            for (&partition, &start_offset) in &topic.partitions {
                let key = key((topic.topic_id, partition));
                let sent = match change.action {
                    StateAction::Delete => self.state.delete(&key).map(drop),
                    StateAction::Initialize { state_epoch } => {
                        let state_epoch = if self.bug == Some(Bug::ReusesStateEpoch) { 1 } else { state_epoch };
                        let data = initialize::PartitionData { partition, state_epoch, start_offset };
                        self.state.initialize(&key, &data, at(0)).map(drop)
                    }
                };
                *result = sent.map_or_else(|error| error.code, |()| *result);
            }
        }
        results
    }

    /// Stops the members, and then alters offsets, deletes offsets, or deletes the group.
    fn administer(&mut self, action: usize) {
        (0..MEMBERS.len()).for_each(|index| self.leave(index));
        let topic = self.topics[0].1;
        let now = at(self.now);
        let change = match action {
            0 | 1 => self.groups.alter_share_offsets("g", BTreeMap::from([(topic, BTreeMap::from([(1, 3)]))]), now),
            2 => self.groups.delete_share_offsets("g", Some(&[topic]), now),
            // A new group starts with a low epoch, which cannot fence the requests of its predecessor.
            _ if self.in_flight.is_empty() => self.groups.delete_share_offsets("g", None, now),
            _ => return,
        };
        let Ok(Some(change)) = change else { return };
        for topic in &change.topics {
            self.progress.retain(|(id, index), _| *id != topic.topic_id || !topic.partitions.contains_key(index));
        }
        let results = self.send(&change);
        self.groups.finish_share_state_change(&change, results, now);
        if action == 3 {
            assert!(self.groups.handle(Token(0), Command::DeleteGroups(vec!["g".to_owned()]), now).records.is_empty());
            assert!(!self.groups.is_share_group("g"));
        }
    }

    fn fail_over(&mut self, compacts: bool) -> Check {
        self.log.extend(self.groups.take_journal().records);
        if compacts {
            let mut seen = BTreeSet::new();
            self.log.reverse();
            self.log.retain(|record| seen.insert(record.key.clone()) && record.value.is_some());
            self.log.reverse();
        }
        let loaded = load(&self.log, Arc::clone(&self.image), self.now);
        let view = |shard: &Shard| (shard.describe_share_group("g"), shard.share_partitions("g"));
        ensure(view(&loaded) == view(&self.groups), "the log differs from memory")?;
        self.groups = loaded;
        self.in_flight.iter_mut().for_each(|(_, is_awaited)| *is_awaited = false);
        Ok(())
    }

    /// Checks that, without failures, every member gets work and every subscribed partition a member.
    fn settle(&mut self) -> Check {
        for _ in 0..5 {
            self.pass(1_000);
            (0..MEMBERS.len()).try_for_each(|index| self.heartbeat(index, false))?;
            while !self.in_flight.is_empty() {
                self.deliver(0);
            }
        }
        self.check_progress()?;
        let group = self.groups.describe_share_group("g").unwrap();
        ensure(self.clients.iter().all(|c| c.epoch == group.group_epoch && !c.assigned.is_empty()), "not settled")?;
        let names = self.clients.iter().flat_map(|client| SUBSCRIPTIONS[client.subscription]);
        let topics = names.filter_map(|name| self.image.topic(name));
        let subscribed: BTreeSet<Partition> = topics.flat_map(|t| t.iter().map(|(index, _)| (t.id, index))).collect();
        let assigned = self.clients.iter().flat_map(|client| client.assigned.iter().copied()).collect();
        ensure(subscribed == assigned, "a partition has no member")
    }
}

#[test]
fn members_get_initialized_partitions_whose_progress_is_never_reset() {
    for seed in 0..40 {
        assert_eq!(Simulation::run(seed, None), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_model_catches_planted_bugs() {
    let catches = |bug, problem| (0..40).any(|seed| Simulation::run(seed, Some(bug)) == Err(problem));
    assert!(catches(Bug::AssignsTooEarly, "an assigned partition has no state"));
    assert!(catches(Bug::ReusesStateEpoch, "a partition was reset"));
}
