//! The cases that users have met.

use crate::failures::{brokers_needed, domains, loss};
use crate::schedule::next_batch;
use crate::{Broker, Disk, Goal, Limits, Move, Partition, Plan, PlanError, Replica, Snapshot, Status, plan};

const MB: u64 = 1_000_000;
const BALANCE: Goal = Goal::Balance { replicas: true, leaders: true, tolerance: 0.1 };

/// Returns brokers 1 to `count` with disks of 1000 MB, and topics as `(name, bytes, assignment)`.
fn cluster(count: i32, topics: &[(&str, u64, Vec<Vec<i32>>)]) -> Snapshot {
    let mut snapshot = Snapshot::default();
    for (topic, bytes, assignment) in topics {
        for (partition, ids) in (0..).zip(assignment) {
            let replica = |id: &i32| Replica { broker: *id, is_in_sync: true, bytes: Some(*bytes), disk: 0 };
            let topic = topic.to_string();
            let replicas = ids.iter().map(replica).collect();
            let leader = Some(ids[0]);
            let min_isr = Some(ids.len().min(2));
            let bytes_in_per_second = Some(0.0);
            snapshot.partitions.push(Partition {
                topic,
                partition,
                replicas,
                leader,
                min_isr,
                bytes_in_per_second,
                readers: Some(0),
            });
        }
    }
    for id in 1..=count {
        let replicas = snapshot.partitions.iter().flat_map(|partition| &partition.replicas);
        let replica_bytes = replicas.filter(|replica| replica.broker == id).filter_map(|replica| replica.bytes).sum();
        let disk =
            Disk { total_bytes: 1000 * MB, free_bytes: 1000 * MB - replica_bytes, replica_bytes, ..Disk::default() };
        snapshot.brokers.push(Broker { id, disks: vec![disk], ..Broker::default() });
    }
    snapshot
}

fn striped(partitions: i32, brokers: i32, factor: i32) -> Vec<Vec<i32>> {
    (0..partitions).map(|p| (0..factor).map(|n| (p + n) % brokers + 1).collect()).collect()
}

fn planned(snapshot: &Snapshot, goal: Goal) -> Result<Plan, PlanError> {
    plan(snapshot, &goal, &Limits::default())
}

fn replicas_after(plan: &Plan) -> Vec<usize> {
    plan.brokers.iter().map(|broker| broker.after.replicas).collect()
}

#[test]
fn a_drain_that_would_fill_a_disk_is_refused() {
    let mut snapshot = cluster(4, &[("orders", 10 * MB, striped(4, 3, 3))]);
    snapshot.brokers[3].disks[0] = Disk { total_bytes: 20 * MB, free_bytes: 20 * MB, ..Disk::default() };
    let error = planned(&snapshot, Goal::Drain([3].into())).unwrap_err().to_string();
    assert_eq!(
        error,
        "not enough disk space for orders-1 (9.5 MiB): broker 4 could take only 6.7 MiB more below the limit of 85%"
    );
}

#[test]
fn a_new_broker_leads_its_share_of_the_busy_topic() {
    for (bytes, factor) in [(100_000, 3), (10 * MB, 3), (10 * MB, 2), (10 * MB, 1)] {
        let snapshot =
            cluster(4, &[("__consumer_offsets", 0, striped(50, 3, 3)), ("events", bytes, striped(12, 3, factor))]);
        let plan = planned(&snapshot, BALANCE).unwrap();
        let mut leaders = [0; 4];
        for partition in snapshot.partitions.iter().filter(|partition| partition.topic == "events") {
            let moved = plan.moves.iter().find(|(m, _)| m.topic == "events" && m.partition == partition.partition);
            leaders[moved.map_or(partition.replicas[0].broker, |(m, _)| m.to[0]) as usize - 1] += 1;
        }
        assert_eq!((leaders, &plan.notes), ([3; 4], &Vec::new()), "{bytes} bytes, {factor} replicas");
    }
}

#[test]
fn a_drain_avoids_a_cordoned_broker_and_takes_its_replicas_along() {
    let mut snapshot = cluster(5, &[("a", MB, vec![vec![5, 4], vec![5, 1], vec![4, 2]])]);
    snapshot.brokers[3].status = Status::Cordoned;
    assert_eq!(replicas_after(&planned(&snapshot, Goal::Drain([5].into())).unwrap())[3..], [1, 0]);
}

fn stop(snapshot: &mut Snapshot, id: i32) {
    snapshot.brokers[id as usize - 1].status = Status::Down;
    for partition in &mut snapshot.partitions {
        partition.replicas.iter_mut().for_each(|replica| replica.is_in_sync &= replica.broker != id);
        partition.leader = partition.replicas.iter().find(|replica| replica.is_in_sync).map(|replica| replica.broker);
    }
}

fn leaders_after(plan: &Plan) -> Vec<usize> {
    plan.brokers.iter().map(|broker| broker.after.leaders).collect()
}

#[test]
fn a_partition_without_a_leader_is_left_out_and_named() {
    let mut snapshot = cluster(3, &[("a", MB, vec![vec![3], vec![3, 1]])]);
    stop(&mut snapshot, 3);
    let plan = planned(&snapshot, Goal::Drain([3].into())).unwrap();
    assert_eq!((replicas_after(&plan), &plan.left_out[0].partitions[..]), (vec![1, 1, 1], &["a-0".to_owned()][..]));
}

#[test]
fn a_drain_keeps_the_rack_of_a_stopped_broker_unless_that_is_excluded() {
    for is_rack_known in [true, false] {
        let mut snapshot = cluster(6, &[("a", MB, vec![vec![1, 2, 3], vec![4, 5, 6]])]);
        snapshot.brokers.iter_mut().for_each(|broker| broker.rack = Some((broker.id % 3).to_string()));
        stop(&mut snapshot, 6);
        snapshot.brokers[5].rack.take_if(|_| !is_rack_known);
        let goal = Goal::Drain([3].into());
        assert_eq!(planned(&snapshot, goal.clone()), Err(PlanError::RackIsDown { partition: "a-0".into(), broker: 6 }));
        assert!(plan(&snapshot, &goal, &Limits { excluded: [6].into(), ..Limits::default() }).is_ok());
    }
}

#[test]
fn a_replacement_takes_over_the_leaderships() {
    let snapshot = cluster(7, &[("a", MB, striped(60, 6, 3))]);
    assert_eq!(
        leaders_after(&planned(&snapshot, Goal::Replace { old: 1, new: 7 }).unwrap()),
        [0, 10, 10, 10, 10, 10, 10]
    );
    assert_eq!(leaders_after(&planned(&snapshot, Goal::Drain([1].into())).unwrap()), [0, 10, 10, 10, 10, 10, 10]);
}

#[test]
fn growing_a_cluster_keeps_quiet_topics_spread() {
    let names = Vec::from_iter((0..40).map(|n| format!("t{n:02}")));
    let bytes = |n: usize| if n < 4 { 20 * MB } else { 1000 * n as u64 };
    let topics = Vec::from_iter(names.iter().enumerate().map(|(n, name)| (&**name, bytes(n), striped(12, 6, 3))));
    let snapshot = cluster(9, &topics);
    let plan = planned(&snapshot, BALANCE).unwrap();
    for topic in snapshot.partitions.chunks(12) {
        let moved = |p: &Partition| plan.moves.iter().find(|(m, _)| m.topic == p.topic && m.partition == p.partition);
        let after = Vec::from_iter(topic.iter().map(|p| moved(p).map_or(p.brokers(), |(m, _)| m.to.clone())));
        let most =
            |counted: usize| (1..=9).map(|id| after.iter().filter(|ids| ids[..counted].contains(&id)).count()).max();
        assert!(most(3) <= Some(6) && most(1) <= Some(3), "{after:?}");
    }
    assert_eq!(replicas_after(&plan), [160; 9]);
}

#[test]
fn no_data_is_copied_to_level_disks_that_are_nearly_empty() {
    let with_bytes = |unit| cluster(2, &[("a", 5 * unit, vec![vec![1]; 10]), ("b", 3 * unit, vec![vec![2]; 10])]);
    let goal = Goal::Balance { replicas: true, leaders: false, tolerance: 0.1 };
    let mut spread = with_bytes(MB);
    spread
        .partitions
        .iter_mut()
        .for_each(|partition| partition.topic = format!("{}{}", partition.topic, partition.partition));
    assert_eq!(planned(&spread, goal.clone()).unwrap().bytes(), 0);
    assert!(planned(&with_bytes(10 * MB), goal).unwrap().bytes() > 0);
}

#[test]
fn a_demotion_spreads_the_leaderships_and_copies_nothing() {
    let snapshot = cluster(3, &[("a", MB, striped(12, 3, 3)), ("single", MB, vec![vec![1]])]);
    let plan = planned(&snapshot, Goal::Demote([1].into())).unwrap();
    assert_eq!((leaders_after(&plan), plan.bytes()), (vec![1, 6, 6], 0));
    assert!(plan.moves.iter().all(|(m, _)| m.to[2] == 1));
    assert_eq!(plan.left_out[0].partitions, ["single-0"]);
}

#[test]
fn a_move_to_a_broker_that_is_down_does_not_hold_up_the_others() {
    let mut snapshot = cluster(3, &[("a", 2 * MB, vec![vec![1]; 2])]);
    stop(&mut snapshot, 2);
    let [stuck, next] = [0, 1].map(|at| Move::new(&snapshot.partitions[at], vec![at as i32 + 2]));
    assert_eq!(next_batch(&snapshot, &[stuck], &[next], 85.0, Some(1)).moves, [0]);
}

#[test]
fn partitions_in_one_rack_are_spread() {
    let mut snapshot = cluster(6, &[("pay", MB, vec![vec![1, 2, 3], vec![4, 5, 6]])]);
    snapshot.brokers.iter_mut().for_each(|broker| broker.rack = Some(((broker.id - 1) / 3).to_string()));
    for goal in [BALANCE, Goal::Onto((1..=6).collect())] {
        let plan = planned(&snapshot, goal).unwrap();
        assert_eq!((plan.bytes(), replicas_after(&plan)), (2 * MB, vec![1; 6]));
    }
}

#[test]
fn a_hot_partition_is_named_as_the_reason() {
    let mut snapshot = cluster(3, &[("orders", MB, striped(3, 3, 1))]);
    snapshot.partitions[1].bytes_in_per_second = Some(3e6);
    let note = "the input of broker 2 stays 200% above the mean: orders-1 alone is 3.0 times a broker's share";
    assert_eq!(planned(&snapshot, BALANCE).unwrap().notes, [note]);
}

#[test]
fn an_unknown_size_counts_as_the_largest_of_the_topic() {
    let mut snapshot = cluster(3, &[("orders", 7 * MB, striped(2, 2, 1))]);
    snapshot.partitions[0].replicas[0].bytes = None;
    let plan = planned(&snapshot, Goal::Drain([1].into())).unwrap();
    assert_eq!((plan.bytes(), plan.warnings.len()), (7 * MB, 1));
}

#[test]
fn the_loss_of_each_broker_and_rack_is_evaluated() {
    let mut snapshot = cluster(4, &[("a", 300 * MB, vec![vec![1, 2], vec![1, 2, 3]]), ("b", 500 * MB, vec![vec![4]])]);
    snapshot.brokers.iter_mut().for_each(|broker| broker.rack = Some(((broker.id - 1) / 2).to_string()));
    let limits = Limits::default();
    let losses = domains(&snapshot).into_iter().map(|domain| loss(&snapshot, &domain.brokers, &limits));
    let losses: Vec<_> = losses.map(|l| (l.offline.len(), l.under_min_isr.len(), l.recovery.is_ok())).collect();
    assert_eq!(losses, [(0, 1, true), (0, 1, true), (0, 0, true), (1, 0, true), (1, 1, false), (1, 0, false)]);
    let needed = brokers_needed(&snapshot, &limits);
    assert_eq!((needed.for_replicas, needed.for_disks), (4, Some(4)));
}

#[test]
fn a_snapshot_that_contradicts_itself_is_refused() {
    let snapshot = cluster(2, &[("a", MB, vec![vec![1, 3]])]);
    assert!(matches!(planned(&snapshot, BALANCE), Err(PlanError::InvalidSnapshot(_))));
}
