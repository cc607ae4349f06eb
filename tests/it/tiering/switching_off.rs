//! `remote.storage.enable=false`.

use super::*;

const SWITCH_OFF: &str = "configs set --topic t remote.storage.enable=false remote.log.delete.on.disable=true";

/// Starts three brokers. Broker 1 leads and has all 23 records on disk, and its follower, broker 2, only the last three.
fn with_short_follower() -> Tiered {
    let tiered = Tiered::start(3, "");
    tiered.cluster.tool("configs set --broker 2 log.local.retention.bytes=1 --yes");
    tiered.create("t", "--assignment 1:2");
    produce(&tiered.cluster.client(1), 0, 0..23);
    assert!(wait_until(|| tiered.local_segments(2) == [20]));
    tiered
}

fn assert_follower_gets_all_records(tiered: &mut Tiered) {
    assert!(wait_until(|| tiered.local_segments(2).first() == Some(&0)));
    tiered.cluster.wait_for_isr("t", &[1, 2]);
    tiered.cluster.nodes[1].stop();
    wait_for_offset(&tiered.cluster.client(2), LATEST, 23);
    assert_reads(&tiered.cluster.client(2), 0..23);
    assert_eq!(tiered.finding("records-lost").or_else(|| tiered.finding("records-set-aside")), None);
}

#[test]
fn a_follower_that_starts_later_than_the_leader_copies_the_log_again() {
    let mut tiered = with_short_follower();
    tiered.cluster.tool(&format!("{SWITCH_OFF} --execute"));
    assert_follower_gets_all_records(&mut tiered);
}

#[test]
fn a_follower_that_missed_the_switch_copies_the_log_again_when_it_returns() {
    let mut tiered = with_short_follower();
    tiered.cluster.nodes[2].stop();
    tiered.cluster.tool(&format!("{SWITCH_OFF} --execute"));
    tiered.cluster.nodes[2].restart();
    assert_follower_gets_all_records(&mut tiered);
}

#[test]
fn followers_that_producers_need_copy_the_log_one_after_the_other() {
    let tiered = Tiered::start(3, "");
    for broker in [1, 2] {
        tiered.cluster.tool(&format!("configs set --broker {broker} log.local.retention.bytes=1 --yes"));
    }
    tiered.create("t", "--assignment 0:1:2 -c min.insync.replicas=2");
    produce(&tiered.cluster.client(0), 0, 0..23);
    assert!(wait_until(|| tiered.local_segments(1) == [20] && tiered.local_segments(2) == [20]));
    tiered.cluster.tool(&format!("{SWITCH_OFF} --execute"));
    assert!(wait_until(|| [1, 2].iter().all(|node| tiered.local_segments(*node).first() == Some(&0))));
    tiered.cluster.wait_for_isr("t", &[0, 1, 2]);
}

#[test]
fn the_preview_counts_the_records_that_are_only_in_the_bucket() {
    let tiered = Tiered::start(1, "");
    tiered.create("t", "-p 1");
    produce(&tiered.cluster.client(0), 0, 0..23);
    let preview = || {
        let result = tiered.run(&format!("{SWITCH_OFF} --dry-run"));
        result.out + &result.err
    };
    assert!(preview().contains("deletes no records") && !preview().contains("permanently"), "{}", preview());
    tiered.cluster.tool("configs set --topic t local.retention.bytes=1 --yes");
    wait_for_offset(&tiered.cluster.client(0), EARLIEST_LOCAL, 20);
    assert!(preview().contains("t: 20 of 23 records (only in remote storage)"), "{}", preview());
}

#[test]
fn the_preview_counts_the_records_that_a_follower_lacks() {
    let result = with_short_follower().run(&format!("{SWITCH_OFF} --dry-run"));
    let preview = result.out + &result.err;
    assert!(preview.contains("t: up to 20 records on the leaders' disks"), "{preview}");
    assert!(!preview.contains("deletes no records"), "{preview}");
}

#[test]
fn the_objects_of_a_partition_that_was_offline_are_deleted_although_the_config_is_unset_again() {
    let mut tiered = Tiered::start(3, "");
    tiered.cluster.tool("topics create __remote_log_metadata --assignment 0");
    tiered.create("t", &format!("--assignment 1 {ONLY_REMOTE}"));
    produce(&tiered.cluster.client(1), 0, 0..11);
    wait_for_offset(&tiered.cluster.client(1), EARLIEST_LOCAL, 10);
    tiered.cluster.nodes[1].stop();
    tiered.cluster.tool(&format!("{SWITCH_OFF} --execute"));
    tiered.cluster.tool("configs unset --topic t remote.log.delete.on.disable --yes");
    tiered.cluster.nodes[1].restart();
    assert!(wait_until(|| files(&tiered.bucket()).is_empty()));
}
