//! Followers and copies in another log directory never keep a record that was deleted or aborted.

use std::time::{Duration, SystemTime};

use super::node::{DELETE_RETENTION_MS, LARGE_KEY_TABLE, NOW, Node, assignment, clean};
use logbus_log::MAX_REPLICA_WAIT_MS;
use logbus_model::Offset;

const DELETED: u8 = 1;
const ABORTED: u8 = 2;
const KEPT: u8 = 3;
const ALL: &[i32] = &[1, 2, 3];

/// Writes a value and opens a transaction.
fn begin(leader: &Node) {
    leader.send(None, &[(DELETED, true)]);
    leader.send(Some(1), &[(ABORTED, true)]);
    leader.fill_segment();
}

/// Deletes the value, aborts the transaction, and commits another of the same producer.
fn cancel(leader: &Node) {
    leader.end_transaction(1, false);
    leader.send(None, &[(DELETED, false)]);
    leader.send(Some(1), &[(KEPT, true)]);
    leader.end_transaction(1, true);
}

fn has_tombstone(node: &Node) -> bool {
    node.consume().iter().any(|(_, key, has_value)| *key == DELETED && !has_value)
}

/// Returns three replicas. The third left the ISR after [`begin`] and missed [`cancel`].
fn with_one_out_of_sync() -> [Node; 3] {
    let mut nodes = [1, 2, 3].map(|id| Node::new(id, assignment(1, 0, ALL, ALL)));
    begin(&nodes[0]);
    nodes[1..].iter().for_each(|follower| follower.catch_up_with(&nodes[0]));
    nodes.iter_mut().for_each(|node| node.assign(&assignment(1, 0, ALL, &[1, 2])));
    cancel(&nodes[0]);
    nodes
}

#[test]
fn returning_replica_gets_tombstones_from_any_leader() {
    for leader in [1, 2] {
        let mut nodes = with_one_out_of_sync();
        for pass in 0..4 {
            nodes[0].fill_segment();
            nodes[1].catch_up_with(&nodes[0]);
            nodes[..2].iter().for_each(|node| node.clean(NOW + pass * DELETE_RETENTION_MS));
            nodes[..2].iter_mut().for_each(|node| node.restart(pass % 2 == 0));
        }
        nodes.iter_mut().for_each(|node| node.assign(&assignment(leader, 1, ALL, &[1, 2])));
        let [first, second, away] = &nodes;
        let (leader, follower) = if leader == 1 { (first, second) } else { (second, first) };
        follower.catch_up_with(leader);
        away.catch_up_with(leader);
        assert_eq!(away.live_keys(), [KEPT]);
        assert_eq!(away.partition().lock().log.cuts(), 0, "the log is not copied again");
    }
}

#[test]
fn tombstones_expire_once_all_replicas_are_in_sync_again() {
    let mut nodes = with_one_out_of_sync();
    nodes.iter_mut().for_each(|node| node.assign(&assignment(1, 0, ALL, ALL)));
    nodes[0].clean_until_expired(|| {
        nodes[0].fill_segment();
        nodes[1..].iter().for_each(|follower| follower.catch_up_with(&nodes[0]));
    });
    assert!(!has_tombstone(&nodes[0]));
}

#[test]
fn replica_that_missed_expired_tombstones_copies_the_log_again() {
    let [leader, follower, mut away] = with_one_out_of_sync();
    for pass in 0..4 {
        leader.fill_segment();
        follower.catch_up_with(&leader);
        leader.clean(NOW + pass * (DELETE_RETENTION_MS + MAX_REPLICA_WAIT_MS));
    }
    assert!(!has_tombstone(&leader));
    let long_ago = SystemTime::now() - Duration::from_millis(MAX_REPLICA_WAIT_MS.unsigned_abs());
    for file in std::fs::read_dir(away.partition().log_dir().join("t-0")).unwrap() {
        std::fs::File::open(file.unwrap().path()).unwrap().set_modified(long_ago).unwrap();
    }
    for _ in 0..2 {
        away.restart(false);
        away.fetch_once(&leader);
    }
    away.catch_up_with(&leader);
    assert_eq!(away.live_keys(), [KEPT]);
}

#[test]
fn new_replica_starts_over_if_the_next_leader_has_compacted_more() {
    let [mut first, mut second] = [1, 2].map(|id| Node::new(id, assignment(1, 0, &[1, 2], &[1, 2])));
    begin(&first);
    cancel(&first);
    second.clean_until_expired(|| {
        first.fill_segment();
        second.catch_up_with(&first);
    });
    assert!(has_tombstone(&first) && !has_tombstone(&second));
    let growing = assignment(1, 0, ALL, &[1, 2]);
    let mut added = Node::new(3, growing.clone());
    first.assign(&growing);
    added.fetch_once(&first);
    added.restart(false);
    for node in [&mut first, &mut second, &mut added] {
        node.assign(&assignment(2, 1, ALL, &[1, 2]));
    }
    added.catch_up_with(&second);
    assert_eq!(added.live_keys(), [KEPT]);
    assert!(!added.partition().log_dir().join("t-0/logbus-catch-up").exists());
}

fn single() -> Node {
    let node = Node::new(1, assignment(1, 0, &[1], &[1]));
    begin(&node);
    node
}

#[test]
fn cleaning_pauses_while_a_replica_moves_to_another_log_directory() {
    let node = single();
    node.begin_move();
    assert!(node.continue_move(1));
    cancel(&node);
    node.clean_until_expired(|| node.fill_segment());
    assert!(!node.continue_move(100));
    assert_eq!(node.live_keys(), [KEPT]);
    node.clean_until_expired(|| node.fill_segment());
    assert!(!has_tombstone(&node), "cleaning resumes");
}

#[test]
fn log_dir_move_aborts_a_running_pass() {
    let node = single();
    cancel(&node);
    node.fill_segment();
    let before = node.consume();
    clean(node.replicas(), node.partition(), NOW, LARGE_KEY_TABLE, &mut || {
        node.begin_move();
        true
    });
    assert_eq!(node.consume(), before);
}

#[test]
fn log_dir_move_starts_over_if_the_log_was_compacted() {
    let mut node = single();
    node.begin_move();
    assert!(node.continue_move(1) && node.abandon_move());
    cancel(&node);
    node.clean_until_expired(|| node.fill_segment());
    node.restart(false);
    assert!(node.continue_move(0) && !node.continue_move(100));
    assert_eq!((node.live_keys(), node.partition().log_start()), (vec![KEPT], Offset::ZERO));
}
