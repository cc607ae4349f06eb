//! Followers and changes of leader.

use super::*;

fn assign(tiered: &Tiered, replicas: &[i32]) {
    tiered.reassign(&serde_json::json!({"topic": "t", "partition": 0, "replicas": replicas}));
    let mut isr = replicas.to_vec();
    isr.sort_unstable();
    tiered.cluster.wait_for_isr("t", &isr);
}

#[test]
fn followers_delete_too_and_a_new_leader_counts_every_byte_once() {
    let mut tiered = Tiered::start(3, "");
    tiered.create("t", &format!("--assignment 1:2 {ONLY_REMOTE} -c retention.bytes={}", 29 * BATCH_BYTES));
    produce(&tiered.cluster.client(1), 0, 0..23);
    assert!(wait_until(|| tiered.local_segments(1) == [20] && tiered.local_segments(2) == [20]));
    tiered.restart_with(1, "");
    let leader = tiered.cluster.client(2);
    produce(&leader, 0, 23..33);
    assert!(wait_until(|| tiered.local_segments(1) == [30] && tiered.local_segments(2) == [30]));
    assert_reads(&leader, 0..33);
    produce(&leader, 0, 33..34);
    tiered.wait_for_objects(&[5, 10, 15, 20, 25]);
    assert_reads(&leader, 5..34);
}

#[test]
fn a_new_replica_copies_only_the_local_part_and_can_then_serve_the_whole_log() {
    let tiered = Tiered::start(2, "");
    tiered.create("t", &format!("--assignment 0 -c local.retention.bytes={}", 6 * BATCH_BYTES));
    produce(&tiered.cluster.client(0), 0, 0..23);
    wait_for_offset(&tiered.cluster.client(0), EARLIEST_LOCAL, 15);
    let as_follower = FetchRequest { replica_id: 1, ..fetch_request(&[(0, 3)]) };
    let moved = fetch(&tiered.cluster.client(0), &as_follower).remove(0);
    assert_eq!((moved.error_code, moved.log_start_offset), (ErrorCode::OffsetMovedToTieredStorage.code(), 0));

    assign(&tiered, &[1]);
    tiered.cluster.nodes[1].wait_for_log("starting the log at offset 15");
    assert_eq!(tiered.local_segments(1), [15, 20]);
    let leader = tiered.cluster.client(1);
    produce(&leader, 0, 23..24);
    assert_eq!(list_offset(&leader, EARLIEST), Ok((0, 0)));
    assert_reads(&leader, 0..24);

    tiered.cluster.tool("configs set --broker 0 follower.fetch.last.tiered.offset.enable=true --yes");
    assign(&tiered, &[1, 0]);
    tiered.cluster.nodes[0].wait_for_log("starting the log at offset 20");
}

#[test]
fn a_follower_that_starts_at_the_leaders_log_start_checkpoints_it_before_it_joins_the_isr() {
    let tiered = Tiered::start(2, "log.initial.task.delay.ms=3600000\n");
    tiered.create("t", &format!("--assignment 0 -c retention.bytes={}", 3 * BATCH_BYTES));
    produce(&tiered.cluster.client(0), 0, 0..13);
    wait_for_offset(&tiered.cluster.client(0), EARLIEST, 10);
    assign(&tiered, &[0, 1]);
    let checkpoint = fs::read_to_string(tiered.cluster.nodes[1].path("data/log-start-offset-checkpoint")).unwrap();
    assert_eq!(checkpoint, "0\n1\nt 0 10\n");
}
