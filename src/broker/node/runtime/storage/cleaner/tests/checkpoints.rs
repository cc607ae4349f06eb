//! No checkpoint entry outlives the records that it describes.

use std::sync::Arc;

use super::node::{LARGE_KEY_TABLE, NOW, Node, Recreated, assignment, clean};
use logbus_log::files::{
    CLEANER_OFFSET_CHECKPOINT, LOG_START_OFFSET_CHECKPOINT, RECOVERY_POINT_CHECKPOINT, REPLICATION_OFFSET_CHECKPOINT,
    read_offsets, read_written,
};
use logbus_model::Offset;

/// Returns the highest entry on disk in each of the five checkpoint files.
fn stored(node: &Node) -> Vec<i64> {
    let files = [
        CLEANER_OFFSET_CHECKPOINT,
        LOG_START_OFFSET_CHECKPOINT,
        RECOVERY_POINT_CHECKPOINT,
        REPLICATION_OFFSET_CHECKPOINT,
    ];
    let dir = node.partition().log_dir();
    let all = files.into_iter().map(|file| read_offsets(&dir.join(file)).unwrap()).chain([read_written(&dir)]);
    all.map(|entries| entries.into_values().max().map_or(0, Offset::get)).collect()
}

fn with_all_checkpoints() -> Node {
    let node = Node::new(1, assignment(1, 0, &[1], &[1]));
    (0..3).for_each(|_| node.fill_segment());
    node.delete_records(Offset(2));
    node.clean(NOW);
    node.checkpoint(true);
    // The portable version does not store written offsets.
    let files = if logbus_platform::IS_PORTABLE { 4 } else { 5 };
    assert!(!stored(&node)[..files].contains(&0), "{:?}", stored(&node));
    node
}

#[test]
fn a_recreated_topic_inherits_no_checkpoint() {
    for how in [Recreated::WhileRunning, Recreated::InMetadataLog, Recreated::InSnapshot] {
        let mut node = with_all_checkpoints();
        node.recreate_topic(how);
        assert_eq!(stored(&node), [0; 5], "{how:?}");
        node.send(None, &[(1, true), (1, false)]);
        (0..4).for_each(|_| node.fill_segment());
        node.restart(false);
        node.clean_until_expired(|| node.fill_segment());
        assert_eq!((node.live_keys(), node.partition().log_start()), (vec![], Offset::ZERO), "{how:?}");
    }
}

#[test]
fn a_truncation_lowers_every_checkpoint_on_disk() {
    let mut node = with_all_checkpoints();
    node.truncate(Offset::ZERO);
    assert_eq!(stored(&node), [0; 5]);
}

#[test]
fn a_log_that_lost_its_tail_lowers_every_checkpoint_when_it_is_opened() {
    let mut node = with_all_checkpoints();
    // As if the broker was killed between the truncation and the checkpoints.
    node.partition().lock().log.truncate_to(Offset(6), NOW).unwrap();
    node.restart(false);
    assert!(stored(&node).iter().all(|entry| *entry <= node.end().0), "{:?}", stored(&node));
}

#[test]
fn a_pass_over_a_deleted_topic_leaves_no_checkpoint_for_its_successor() {
    // The topic is recreated at each point of the pass in turn, also after its last read.
    for at in 0..12 {
        let mut node = Node::new(1, assignment(1, 0, &[1], &[1]));
        (1..10).for_each(|key| node.send(None, &[(key, true)]));
        let replicas = Arc::clone(node.replicas());
        let partition = Arc::clone(node.partition());
        let mut calls = 0..;
        clean(&replicas, &partition, NOW, LARGE_KEY_TABLE, &mut || {
            if calls.next() == Some(at) {
                node.recreate_topic(Recreated::WhileRunning);
            }
            true
        });
        assert_eq!(stored(&node)[0] == 0, partition.is_gone(), "at {at}");
    }
}

#[test]
fn a_truncation_during_a_pass_is_not_a_disk_failure_and_leaves_no_checkpoint() {
    let mut node = Node::new(1, assignment(1, 0, &[1], &[1]));
    (0..3).for_each(|_| node.fill_segment());
    let replicas = Arc::clone(node.replicas());
    let partition = Arc::clone(node.partition());
    clean(&replicas, &partition, NOW, LARGE_KEY_TABLE, &mut || {
        node.truncate(Offset(7));
        true
    });
    assert_eq!(stored(&node)[0], 0);
}
