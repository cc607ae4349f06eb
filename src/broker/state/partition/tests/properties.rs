//! Property tests for partition leadership under arbitrary event orders.

use super::*;

/// An event for the leader of three replicas.
#[derive(Clone, Debug)]
enum Event {
    Append,
    /// A follower fetches and appends the records.
    Fetch(usize),
    /// Time passes, and the leader checks for lagging followers.
    Shrink(i64),
    /// The controller handles the pending proposal. The response arrives or is lost.
    Decide {
        answered: bool,
    },
    /// The request is rejected or times out.
    Refuse(ErrorCode),
    /// The controller fences a follower and removes it from the ISR.
    Fence(usize),
    /// The controller unfences a follower.
    Unfence(usize),
    /// The leader receives the latest metadata.
    PublishMetadata,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        4 => Just(Event::Append),
        6 => (0..2usize).prop_map(Event::Fetch),
        2 => (1..2 * LAG).prop_map(Event::Shrink),
        3 => any::<bool>().prop_map(|answered| Event::Decide { answered }),
        1 => prop_oneof![
            Just(ErrorCode::IneligibleReplica),
            Just(ErrorCode::RequestTimedOut)
        ]
        .prop_map(Event::Refuse),
        1 => (0..2usize).prop_map(Event::Fence),
        1 => (0..2usize).prop_map(Event::Unfence),
        3 => Just(Event::PublishMetadata),
    ]
}

/// A leader, its followers' logs, and a controller that checks partition epochs.
struct Simulation {
    state: PartitionState,
    /// The controller's current assignment.
    controller: Assignment,
    log_end: i64,
    follower_ends: [i64; 2],
    active: [bool; 2],
    in_flight: Option<IsrProposal>,
    now: TimestampMs,
}

impl Simulation {
    pub(super) fn new() -> Simulation {
        let state = leader(&[1, 2, 3]);
        let controller = state.assignment().clone();
        Simulation {
            state,
            controller,
            log_end: 0,
            follower_ends: [0; 2],
            active: [true; 2],
            in_flight: None,
            now: NOW,
        }
    }

    pub(super) fn eligibility(&self, follower: usize) -> ReplicaEligibility {
        ReplicaEligibility { epoch: Some(9), active: self.active[follower], demoted: false }
    }

    fn apply(&mut self, event: Event) {
        let rules = rules(1);
        self.now = self.now + 1;
        match event {
            Event::Append => self.log_end += 1,
            Event::Fetch(follower) => {
                let fetch = fetch(follower as i32 + 2, self.follower_ends[follower]);
                let eligibility = self.eligibility(follower);
                let fetched = self.state.follower_fetched(&fetch, eligibility, ends(self.log_end), rules, self.now);
                self.in_flight = fetched.unwrap().proposal.or(self.in_flight.take());
                self.follower_ends[follower] = self.log_end;
            }
            Event::Shrink(ms) => {
                self.now = self.now + ms;
                let proposal = self.state.shrink(Offset(self.log_end), rules, self.now);
                self.in_flight = proposal.or(self.in_flight.take());
            }
            Event::Decide { answered } => {
                let Some(proposal) = self.in_flight.clone() else { return };
                let outcome = self.decide(&proposal);
                if answered && self.state.altered(&proposal, &outcome) != Altered::Retry {
                    self.in_flight = None;
                }
            }
            Event::Refuse(code) => {
                let Some(proposal) = self.in_flight.clone() else { return };
                // The controller can only reject a change that it has not applied.
                if proposal.partition_epoch == self.controller.partition_epoch
                    && self.state.altered(&proposal, &AlterOutcome::Refused(code)) != Altered::Retry
                {
                    self.in_flight = None;
                }
            }
            Event::Fence(follower) => {
                self.active[follower] = false;
                self.controller.isr.retain(|id| id.get() != follower as i32 + 2);
                self.controller.partition_epoch += 1;
            }
            Event::Unfence(follower) => self.active[follower] = true,
            Event::PublishMetadata => {
                self.state.assign(self.controller.clone(), Offset(self.log_end), self.now);
                for follower in 0..2 {
                    self.state.broker_changed(BrokerId(follower as i32 + 2), self.eligibility(follower));
                }
            }
        }
        self.state.advance(Offset(self.log_end), rules, self.now);
    }

    fn decide(&mut self, proposal: &IsrProposal) -> AlterOutcome {
        let active = |id: BrokerId| id.get() == 1 || self.active[id.get() as usize - 2];
        if proposal.partition_epoch != self.controller.partition_epoch {
            return AlterOutcome::Refused(ErrorCode::InvalidUpdateVersion);
        }
        if !proposal.isr.iter().all(|(id, _)| active(*id)) {
            return AlterOutcome::Refused(ErrorCode::IneligibleReplica);
        }
        self.controller.isr = proposal.isr.iter().map(|(id, _)| *id).collect();
        self.controller.partition_epoch += 1;
        accepted(self.controller.partition_epoch, &self.controller.isr.iter().map(|id| id.get()).collect::<Vec<_>>())
    }
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    /// Every electable replica has all committed records, even if responses are lost or late.
    #[test]
    fn every_isr_member_has_all_committed_records(
        events in proptest::collection::vec(event(), 1..120)
    ) {
        let mut world = Simulation::new();
        for event in events {
            let before = world.state.high_watermark();
            world.apply(event.clone());
            let high_watermark = world.state.high_watermark();
            prop_assert!(before <= high_watermark && high_watermark.get() <= world.log_end);
            for id in world.controller.isr.iter().filter(|id| id.get() != 1) {
                let end = world.follower_ends[id.get() as usize - 2];
                prop_assert!(high_watermark.get() <= end, "{event:?}: broker {id} ends at {end}, but the high watermark is {high_watermark}");
            }
        }
    }

    /// Once the metadata has propagated and all followers fetch, all replicas are in sync and all records are
    /// committed.
    #[test]
    fn all_replicas_eventually_join_the_isr(events in proptest::collection::vec(event(), 0..60)) {
        let mut world = Simulation::new();
        events.into_iter().for_each(|event| world.apply(event));
        for event in [Event::Unfence(0), Event::Unfence(1), Event::PublishMetadata] {
            world.apply(event);
        }
        for _ in 0..6 {
            for event in [Event::Fetch(0), Event::Fetch(1), Event::Decide { answered: true }, Event::PublishMetadata] {
                world.apply(event);
            }
        }
        prop_assert_eq!(world.controller.isr.len(), 3);
        prop_assert_eq!(world.state.high_watermark().get(), world.log_end);
    }
}
