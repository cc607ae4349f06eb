//! Rare sequences of faults. They are scripted, because any change to the simulator gives a seed another run.

use super::super::bug::Bug;
use super::super::client::{Consumer, Producer};
use super::super::context::Ctx;
use super::super::controller::{Controller, TOPIC, TOPIC_ID, TopicPlan};
use super::super::invariants::converges;
use super::super::log::{Batch, SimLog};
use super::super::message::{Addr, Message, broker_id, broker_index};
use super::super::nemesis::outlived_producer_state;
use super::super::plan::Plan;
use super::super::rng::Rng;
use super::super::time::{MS, Micros, SECOND};
use super::super::world::{StopKind, World};
use logbus_log::producers::AppendDecision;
use logbus_model::{ErrorCode, LeaderEpoch, Offset};
use logbus_state::metadata::{ConfigResource, DirectoryId, PartitionImage, RecoveryState};
use logbus_wire::messages::alter_partition::{
    AlterPartitionRequest, AlterPartitionRequestPartitionData, AlterPartitionRequestTopicData, BrokerState,
};

/// Returns a cluster with dedicated controllers and one partition, and its brokers with the leader first.
fn cluster() -> (World, [usize; 3]) {
    let mut rng = Rng::new(1);
    let mut plan = Plan::draw(&mut rng, Bug::None, false);
    (plan.topology.brokers, plan.topology.combined, plan.topic.partitions) = (3, false, 1);
    let mut world = World::new(plan, rng);
    pass(&mut world, 5);
    let leader = broker_index(partition(&world).leader).unwrap();
    (world, [0, 1, 2].map(|n| (leader + n) % 3))
}

#[track_caller]
fn pass(world: &mut World, seconds: u64) {
    assert!(world.run(world.now + seconds * SECOND), "{:?}", world.oracle.take());
}

fn partition(world: &World) -> &PartitionImage {
    world.newest_image().partition(TOPIC, 0).unwrap()
}

fn log(world: &World, broker: usize) -> &SimLog {
    world.brokers[broker].broker().unwrap().replicas()[0].log()
}

fn violated_rules(world: &mut World) -> Vec<&'static str> {
    world.oracle.take().into_iter().map(|violation| violation.rule).collect()
}

#[test]
fn partition_recovers_from_a_late_heartbeat_after_a_controlled_shutdown() {
    let (mut world, [leader, eligible, other]) = cluster();
    for broker in [other, eligible] {
        world.stop_machine(broker, StopKind::Killed, Micros::MAX);
        pass(&mut world, 5);
    }
    assert_eq!(partition(&world).elr(), [broker_id(eligible)]);
    let broker = broker_id(leader);
    let epoch = world.brokers[leader].broker().unwrap().epoch();
    let controller = Addr::Controller(world.controllers.iter().position(Controller::is_active).unwrap());
    world.stop_machine(leader, StopKind::Killed, Micros::MAX);
    for want_shut_down in [true, true, false] {
        let offset = Offset(epoch);
        let heartbeat = Message::Heartbeat {
            id: 0,
            broker,
            epoch,
            offset,
            want_shut_down,
            offline_dir: None,
            logs: Vec::new(),
            delays: None,
        };
        world.deliver(Addr::Broker(leader), controller, heartbeat);
    }
    for broker in [eligible, leader, other] {
        world.start(broker);
        pass(&mut world, 1);
    }
    assert!(converges(&mut world), "{:?}", world.oracle.take());
}

#[test]
fn a_replica_that_kept_its_records_leads_after_a_crash_of_all_brokers() {
    let (mut world, [leader, intact, other]) = cluster();
    world.stop_machine(intact, StopKind::Killed, Micros::MAX);
    for broker in [other, leader] {
        assert!(world.stop_machine(broker, StopKind::PowerCut, Micros::MAX) > 0);
    }
    pass(&mut world, 10);
    for broker in [leader, other, intact] {
        assert_eq!(broker_index(partition(&world).leader), None);
        world.start(broker);
        pass(&mut world, 5);
    }
    assert_eq!(broker_index(partition(&world).leader), Some(intact));
    assert!(converges(&mut world), "{:?}", world.oracle.take());
}

#[test]
fn a_leader_with_a_slow_disk_leaves_the_isr_and_returns_while_another_broker_is_down() {
    let (mut world, [slow, ..]) = cluster();
    world.machines[slow].slow_disk_until = Micros::MAX;
    world.plan.disk = 2 * MS;
    pass(&mut world, 3);
    assert!(!partition(&world).isr.contains(&broker_id(slow)));

    let leader = broker_index(partition(&world).leader).unwrap();
    world.stop_machine(leader, StopKind::Killed, Micros::MAX);
    pass(&mut world, 6);
    assert!(partition(&world).isr.contains(&broker_id(slow)));
    assert_ne!(partition(&world).leader, broker_id(slow));

    world.start(leader);
    assert!(converges(&mut world), "{:?}", world.oracle.take());
    assert_eq!((world.oracle.demotions.demoted, world.oracle.demotions.restored), (1, 1));
}

/// Returns three combined nodes after some traffic.
fn combined_nodes(seed: u64, is_synced: bool, min_insync: usize) -> World {
    let mut rng = Rng::new(seed);
    let mut plan = Plan::draw(&mut rng, Bug::None, false);
    plan.topology.brokers = 3;
    plan.topology.combined = true;
    plan.topic = TopicPlan { partitions: 1, replication: 3, min_insync, is_synced };

    let mut world = World::new(plan, rng);
    pass(&mut world, 8);
    world
}

/// Cuts the power of all running nodes, and starts those in `returning`.
fn cut_power(world: &mut World, returning: [usize; 2]) {
    for node in 0..3 {
        if world.machines[node].up {
            world.stop_machine(node, StopKind::PowerCut, Micros::MAX);
        }
    }
    for node in returning {
        world.start(node);
    }
}

#[test]
fn synced_replicas_continue_after_a_power_cut_from_which_one_node_never_returns() {
    for (seed, min_insync, dead) in (0..24).map(|seed| (seed, 1 + seed as usize % 2, seed as usize % 3)) {
        let mut world = combined_nodes(seed, true, min_insync);
        let returning = [(dead + 1) % 3, (dead + 2) % 3];
        cut_power(&mut world, returning);
        if seed >= 12 {
            // The power fails again while the controller waits for the session of the dead node.
            pass(&mut world, 3);
            cut_power(&mut world, returning);
        }

        pass(&mut world, 10);
        let resumed = world.now;
        pass(&mut world, 5);
        assert!(world.producers.iter().all(|producer| producer.made_progress_since(resumed)), "seed {seed}");
        assert_eq!((partition(&world).isr.len(), partition(&world).recovery), (2, RecoveryState::Recovered));

        world.start(dead);
        assert!(converges(&mut world), "seed {seed}: {:?}", world.oracle.take());
        assert!(world.oracle.losses.reported.is_empty());
    }
}

#[test]
fn unsynced_replicas_wait_for_a_node_that_does_not_return() {
    let mut world = combined_nodes(1, false, 2);
    cut_power(&mut world, [0, 1]);
    pass(&mut world, 20);
    assert_eq!(broker_index(partition(&world).leader), None);
}

#[test]
fn a_synced_replica_that_had_left_the_isr_does_not_lead_after_a_power_cut() {
    let mut world = combined_nodes(1, true, 1);
    let leader = broker_index(partition(&world).leader).unwrap();
    let [behind, wiped] = [(leader + 1) % 3, (leader + 2) % 3];
    world.stop_machine(behind, StopKind::Killed, Micros::MAX);
    pass(&mut world, 10);

    world.stop_machine(wiped, StopKind::Wiped, Micros::MAX);
    cut_power(&mut world, [behind, wiped]);
    pass(&mut world, 20);
    assert_eq!(broker_index(partition(&world).leader), None);

    world.start(leader);
    assert!(converges(&mut world), "{:?}", world.oracle.take());
}

#[test]
fn a_replica_whose_log_has_vanished_stays_offline_until_another_one_leads() {
    let (mut world, [leader, eligible, other]) = cluster();
    for (broker, how) in [(other, StopKind::Killed), (eligible, StopKind::Clean), (leader, StopKind::LogsDeleted)] {
        world.stop_machine(broker, how, Micros::MAX);
        pass(&mut world, 5);
    }

    world.start(leader);
    pass(&mut world, 5);
    assert_eq!(partition(&world).directory_of(broker_id(leader)), Some(DirectoryId::LOST));

    world.start(eligible);
    world.start(other);
    assert!(converges(&mut world), "{:?}", world.oracle.take());
    assert!(world.oracle.losses.reported.is_empty());
}

#[test]
fn a_replaced_disk_is_reported_as_a_loss_only_if_no_other_replica_was_in_sync() {
    for was_alone in [false, true] {
        let (mut world, [leader, followers @ ..]) = cluster();
        for (name, value) in [("unclean.leader.election.enable", "true"), ("min.insync.replicas", "1")] {
            let topic = ConfigResource::topic(TOPIC);
            assert!(world.admin(|controller, ctx| controller.set_config(topic, name, Some(value.into()), ctx)));
            pass(&mut world, 1);
        }

        if was_alone {
            for follower in followers {
                world.stop_machine(follower, StopKind::Killed, Micros::MAX);
            }
            pass(&mut world, 10);
        }
        world.stop_machine(leader, StopKind::DiskReplaced, Micros::MAX);
        pass(&mut world, 5);

        for broker in followers.into_iter().chain([leader]) {
            world.start(broker);
            pass(&mut world, 10);
        }

        let expected = if was_alone { vec![(0, leader)] } else { Vec::new() };
        assert_eq!(world.oracle.losses.reported, expected);
    }
}

#[test]
fn controller_that_accepts_stale_isr_changes_is_caught() {
    for (bug, expected) in [(Bug::None, None), (Bug::NoEpochCheck, Some("whoever may lead has what is committed"))] {
        let (mut world, brokers @ [leader, wiped, _]) = cluster();
        world.plan.bug = bug;
        let state = |broker: usize| BrokerState {
            broker_id: broker_id(broker).get(),
            broker_epoch: world.brokers[broker].broker().unwrap().epoch(),
        };
        let change = AlterPartitionRequestPartitionData {
            leader_epoch: partition(&world).leader_epoch.get(),
            partition_epoch: partition(&world).partition_epoch,
            new_isr_with_epochs: brokers.map(state).into(),
            ..Default::default()
        };
        let sender = state(leader);
        let topics = vec![AlterPartitionRequestTopicData { topic_id: TOPIC_ID, partitions: vec![change] }];
        let request =
            Box::new(AlterPartitionRequest { broker_id: sender.broker_id, broker_epoch: sender.broker_epoch, topics });

        // The request arrives after a follower has returned with an empty disk, and before it has fetched.
        world.stop_machine(wiped, StopKind::Wiped, world.now + SECOND);
        world.network.link(wiped, leader).cut = true;
        pass(&mut world, 8);
        let controller = Addr::Controller(world.controllers.iter().position(Controller::is_active).unwrap());
        world.deliver(Addr::Broker(leader), controller, Message::Alter { id: 0, request });
        world.run(world.now + 2 * SECOND);
        assert_eq!(violated_rules(&mut world).first().copied(), expected);
    }
}

#[test]
fn consumer_position_beyond_the_leaders_log_is_a_violation() {
    let (mut world, [leader, ..]) = cluster();
    let offset = log(&world, leader).end().next();
    let epoch = partition(&world).leader_epoch;
    world.deliver(Addr::Client(0), Addr::Broker(leader), Message::Fetch { id: 0, part: 0, offset, epoch, max: 1 });
    assert_eq!(violated_rules(&mut world), ["what consumers read stays there"]);
}

/// Runs a consumer whose fetch in leader epoch 0 is out of range, although the leader of `next_epoch` has the offset.
fn reset_consumer(next_epoch: LeaderEpoch, ctx: &mut Ctx<'_>) {
    let mut consumer = Consumer::new(0, ctx.history.client("reader"), vec![ctx.history.part(TOPIC, 0)], 3);
    for _ in 0..100 {
        // Every tick refreshes the metadata. The leader changes in the first tick that also sends a fetch.
        ctx.now += 5 * SECOND;
        let mut rejected = None;
        consumer.tick(ctx);
        while let Some((_, _, request)) = ctx.sent.pop() {
            match request {
                Message::Fetch { id, .. } => rejected = Some(id),
                Message::Metadata { id } => {
                    let epoch = if rejected.is_some() { next_epoch } else { LeaderEpoch(0) };
                    consumer.receive(Message::MetadataResponse { id, leaders: vec![(Some(0), epoch)] }, ctx);
                    if let Some(id) = rejected {
                        let result = Err(ErrorCode::OffsetOutOfRange);
                        consumer.receive(Message::Fetched { id, part: 0, result }, ctx);
                    }
                }
                Message::ListOffsets { id, part, epoch, end: false } => {
                    let result = Ok(Offset::ZERO);
                    return consumer.receive(Message::ListOffsetsResponse { id, part, epoch, result }, ctx);
                }
                _ => {}
            }
        }
    }
    panic!("the consumer did not request the log start offset");
}

#[test]
fn only_a_new_leader_may_have_an_offset_that_was_out_of_range() {
    for (epoch, expected) in [(0, &["what consumers read stays there"][..]), (1, &[])] {
        let (mut world, _) = cluster();
        assert!(world.admin(|_, ctx| {
            reset_consumer(LeaderEpoch(epoch), ctx);
            true
        }));
        assert_eq!(violated_rules(&mut world), expected);
    }
}

#[test]
fn late_produce_request_is_dropped_only_if_the_leader_never_had_records_of_its_producer() {
    let (mut world, [leader, wiped, other]) = cluster();
    world.producers.iter_mut().for_each(Producer::stop);
    pass(&mut world, 2);
    let late = *log(&world, leader).batches().last().unwrap();
    let end = log(&world, leader).end();
    let produce = |world: &mut World, broker, batch| {
        world.deliver(Addr::Client(0), Addr::Broker(broker), Message::Produce { id: 0, part: 0, batch });
        log(world, broker).end()
    };
    world.brokers[leader].broker_mut().unwrap().expire(0);
    assert!(!outlived_producer_state(&world, leader, 0, &late), "producer state survives retention");
    assert_eq!(produce(&mut world, leader, late), end);

    world.stop_machine(wiped, StopKind::Wiped, world.now + SECOND);
    pass(&mut world, 8);
    assert!(world.admin(|controller, ctx| controller.move_replicas(0, &[wiped, other].map(broker_id), ctx)));
    pass(&mut world, 2);
    assert_eq!(partition(&world).leader, broker_id(wiped));
    assert_eq!(log(&world, wiped).validate(&late.header), Ok(AppendDecision::Append));
    assert_eq!(produce(&mut world, wiped, late), end);

    let mut next = Batch { value: late.value + late.count() as u64, ..late };
    next.header.base_sequence = late.header.last_sequence().advance(1);
    assert_eq!(produce(&mut world, wiped, next), end + next.count());
    assert!(!outlived_producer_state(&world, wiped, 0, &late), "the leader knows the producer again");
    assert_eq!(produce(&mut world, wiped, late), end + next.count());
}
