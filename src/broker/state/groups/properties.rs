//! Property tests over arbitrary sequences of requests, delays, commits, write failures and failovers.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::harness::*;
use super::*;
use crate::coordinator::Token;
use logbus_model::ErrorCode;

#[derive(Clone, Debug)]
enum Step {
    Join { client: usize, known: bool, is_static: bool, protocols: usize },
    Sync { client: usize },
    Heartbeat { client: usize },
    Leave { client: usize },
    Commit { client: usize },
    SimpleCommit,
    DeleteGroup,
    Pass { ms: u64 },
    CommitNext,
    FailNext,
    FailOver,
}

fn step() -> impl Strategy<Value = Step> {
    let client = 0..4usize;
    prop_oneof![
        6 => (client.clone(), any::<bool>(), any::<bool>(), 0..3usize)
            .prop_map(|(client, known, is_static, protocols)| Step::Join { client, known, is_static, protocols }),
        5 => client.clone().prop_map(|client| Step::Sync { client }),
        4 => client.clone().prop_map(|client| Step::Heartbeat { client }),
        1 => client.clone().prop_map(|client| Step::Leave { client }),
        3 => client.prop_map(|client| Step::Commit { client }),
        1 => Just(Step::SimpleCommit),
        1 => Just(Step::DeleteGroup),
        4 => prop_oneof![Just(100u64), Just(3_000), Just(9_000), Just(70_000)].prop_map(|ms| Step::Pass { ms }),
        8 => Just(Step::CommitNext),
        1 => Just(Step::FailNext),
        1 => Just(Step::FailOver),
    ]
}

/// A client that keeps the state from its responses.
#[derive(Clone, Debug, Default)]
struct Client {
    member_id: String,
    generation: i32,
    instance: Option<String>,
    join: Option<Token>,
}

struct Simulation {
    harness: Harness,
    clients: Vec<Client>,
    sent: Vec<Token>,
    acknowledged: Option<i64>,
    commits: BTreeMap<Token, i64>,
    fresh: u64,
}

impl Simulation {
    fn step(&mut self, step: Step) {
        match step {
            Step::Join { client, known, is_static, protocols } => self.join(client, known, is_static, protocols),
            Step::Sync { client } => {
                let c = self.clients[client].clone();
                let others: Vec<String> = self.clients.iter().map(|c| c.member_id.clone()).collect();
                let mut sync = sync_request(&c.member_id, c.generation, &[]);
                sync.assignments = others.into_iter().map(|m| (m.clone(), bytes::Bytes::from(m))).collect();
                (sync.protocol, sync.instance_id) = (None, c.instance);
                let to = self.harness.send(Command::Sync(sync));
                self.sent.push(to);
            }
            Step::Heartbeat { client } => {
                let c = self.clients[client].clone();
                self.harness.heartbeat(&c.member_id, c.generation);
            }
            Step::Leave { client } => {
                let c = self.clients[client].clone();
                let leaving = vec![Leaving { member_id: c.member_id, instance_id: c.instance }];
                let to = self.harness.send(Command::Leave(Leave { group: GROUP.into(), members: leaving }));
                self.sent.push(to);
            }
            Step::Commit { client } => {
                let c = self.clients[client].clone();
                self.commit(&c.member_id, c.generation);
            }
            Step::SimpleCommit => self.commit("", -1),
            Step::DeleteGroup => {
                let to = self.harness.send(Command::DeleteGroups(vec![GROUP.into()]));
                self.sent.push(to);
            }
            Step::Pass { ms } => self.harness.advance(ms),
            Step::CommitNext => self.harness.commit_next(),
            Step::FailNext => self.harness.fail_next(ErrorCode::NotEnoughReplicas),
            Step::FailOver => {
                // The state machine does not respond to requests whose write was lost. The connection fails them.
                let lost: Vec<Token> =
                    self.harness.writes.iter().flat_map(|outcome| outcome.replies.iter().map(|r| r.to)).collect();
                self.sent.retain(|to| !lost.contains(to));
                self.harness.fail_over();
            }
        }
        self.process_responses();
    }

    fn join(&mut self, client: usize, known: bool, is_static: bool, protocols: usize) {
        self.fresh += 1;
        let c = &mut self.clients[client];
        if c.member_id.is_empty() || !known {
            c.member_id.clear();
            c.instance = is_static.then(|| format!("i{client}"));
        }
        let offers: &[&str] = [&["range"][..], &["range", "sticky"], &["sticky", "range"]][protocols];
        let to = self.harness.join(Join {
            member_id: c.member_id.clone(),
            instance_id: c.instance.clone(),
            fresh_id: self.fresh.to_string(),
            protocols: offers.iter().map(|name| protocol(name, &["t"])).collect(),
            ..join_request(&format!("c{client}"))
        });
        c.join = Some(to);
        self.sent.push(to);
    }

    fn commit(&mut self, member_id: &str, generation: i32) {
        self.fresh += 1;
        let offset = i64::try_from(self.fresh).unwrap();
        let to = self.harness.send(Command::Commit(commit_request(member_id, generation, "t", offset)));
        self.commits.insert(to, offset);
        self.sent.push(to);
    }

    fn process_responses(&mut self) {
        for client in &mut self.clients {
            let Some(GroupResponse::Join(response)) = client.join.and_then(|to| self.harness.responses.get(&to)) else {
                continue;
            };
            match response.error {
                ErrorCode::None | ErrorCode::MemberIdRequired => {
                    client.member_id = response.member_id.to_string();
                    client.generation = response.generation;
                }
                _ => client.member_id.clear(),
            }
            client.join = None;
        }
        let completed: Vec<Token> = self.commits.keys().copied().filter(|to| !self.harness.is_pending(*to)).collect();
        for to in completed {
            let offset = self.commits.remove(&to).unwrap();
            if self.harness.responses[&to] == GroupResponse::Commit(vec![ErrorCode::None]) {
                self.acknowledged = Some(offset);
            }
        }
    }

    fn check(&self, before: Option<(i32, GroupState)>, lost_leadership: bool) {
        let Some(group) = self.harness.shard.groups.get(GROUP) else { return };
        let parked = group.members.values().filter(|m| m.joining.is_some()).count();
        assert_eq!(parked, group.joining(), "wrong count of parked JoinGroups");
        for (instance, member) in &group.static_members {
            assert_eq!(group.members[member].instance_id.as_ref(), Some(instance));
        }
        assert!(group.leader.as_ref().is_none_or(|id| group.members.contains_key(id)) || group.members.is_empty());
        assert!(group.pending_joins.keys().all(|id| !group.members.contains_key(id)));
        assert!(group.pending_syncs.iter().all(|id| group.members.contains_key(id)));
        match group.state {
            GroupState::Empty => assert!(group.members.is_empty()),
            GroupState::PreparingRebalance => {
                assert!(group.join_phase.is_some(), "the join phase has no deadline");
                assert!(group.members.values().all(|m| m.syncing.is_none()));
            }
            GroupState::CompletingRebalance => {
                assert_eq!(parked, 0);
                assert!(group.protocol.is_some() && !group.members.is_empty());
            }
            GroupState::Stable => {
                assert_eq!(parked, 0);
                assert!(group.members.values().all(|m| m.syncing.is_none()), "a stable group has a parked SyncGroup");
                assert!(group.protocol.is_some() && !group.members.is_empty());
            }
        }
        if let (Some((generation, _)), false) = (before, lost_leadership) {
            assert!(group.generation >= generation, "the generation decreased");
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, ..ProptestConfig::default() })]

    #[test]
    fn group_stays_consistent_and_every_request_completes(steps in prop::collection::vec(step(), 1..120)) {
        let mut world = Harness::new(GroupConfig { max_size: 3, ..GroupConfig::default() });
        world.immediate = false;
        let mut play = Simulation {
            harness: world,
            clients: vec![Client::default(); 4],
            sent: Vec::new(),
            acknowledged: None,
            commits: BTreeMap::new(),
            fresh: 0,
        };
        for step in steps {
            let before = play.harness.shard.groups.get(GROUP).map(|g| (g.generation, g.state));
            // Deletion and expiry can remove acknowledged offsets and reset the generation.
            let forgets = matches!(step, Step::DeleteGroup | Step::CommitNext | Step::FailOver | Step::Pass { .. });
            play.step(step);
            play.check(before, forgets);
        }
        // With enough time and a healthy log, every request gets a response.
        for _ in 0..40 {
            while !play.harness.writes.is_empty() {
                play.harness.commit_next();
            }
            play.harness.advance(30_000);
            play.process_responses();
        }
        for to in &play.sent {
            prop_assert!(!play.harness.is_pending(*to), "request {to:?} got no response");
        }
    }

    #[test]
    fn reloaded_shard_matches_the_live_one(steps in prop::collection::vec(step(), 1..80)) {
        let mut world = Harness::new(GroupConfig::default());
        world.immediate = false;
        let mut play = Simulation {
            harness: world,
            clients: vec![Client::default(); 4],
            sent: Vec::new(),
            acknowledged: None,
            commits: BTreeMap::new(),
            fresh: 0,
        };
        for step in steps {
            play.step(step);
        }
        while !play.harness.writes.is_empty() {
            play.harness.commit_next();
        }
        let live = play.harness.shard.offset(GROUP, "t", 0).cloned();
        let stable = play.harness.shard.describe(GROUP).filter(|g| g.state == GroupState::Stable);
        play.harness.fail_over();
        prop_assert_eq!(live, play.harness.shard.offset(GROUP, "t", 0).cloned());
        if let Some(stable) = stable {
            prop_assert_eq!(Some(stable), play.harness.shard.describe(GROUP));
        }
    }

    #[test]
    fn an_acknowledged_commit_is_never_lost_without_a_deletion(steps in prop::collection::vec(step(), 1..120)) {
        let mut world = Harness::new(GroupConfig::default());
        world.immediate = false;
        let mut play = Simulation {
            harness: world,
            clients: vec![Client::default(); 4],
            sent: Vec::new(),
            acknowledged: None,
            commits: BTreeMap::new(),
            fresh: 0,
        };
        for step in steps.into_iter().filter(|s| !matches!(s, Step::DeleteGroup)) {
            play.step(step);
            prop_assert_eq!(play.acknowledged, play.harness.committed("t"));
        }
    }
}
