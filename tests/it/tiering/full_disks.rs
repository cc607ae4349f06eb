//! An outage of the bucket that fills the disks.

use super::*;
use crate::support::harness::TinyDisk;

/// Moves the partitions of a broker to `disk`. Its metadata log stays on another disk.
fn move_to_disk(tiered: &mut Tiered, node: usize, disk: &TinyDisk) {
    let metadata = tiered.cluster.nodes[node].path("data");
    let identity = fs::read_to_string(metadata.join("meta.properties")).unwrap();
    let shared: Vec<&str> = identity.lines().filter(|line| !line.starts_with("directory.id")).collect();
    let identity = format!("{}\ndirectory.id={}\n", shared.join("\n"), logbus_model::Uuid::random());
    fs::write(disk.path().join("meta.properties"), identity).unwrap();

    let dirs = format!("log.dirs={}\nmetadata.log.dir={}\n", disk.path().display(), metadata.display());
    tiered.restart_with(node, &dirs);
}

/// Produces a large record to whichever broker leads the partition, and returns whether it was accepted.
fn accepts_record(tiered: &Tiered) -> bool {
    let batch = batch_of(&vec![b'x'; 100_000], TimestampMs::now());
    let accepts = |node| code(&tiered.cluster.client(node).produce("t", 0, batch.clone())) == ErrorCode::None;
    (0..tiered.cluster.nodes.len()).any(accepts)
}

/// Fills the disks of a cluster while its bucket is down, calls `while_full`, and brings the bucket back.
fn recovers_from_full_disks(nodes: usize, while_full: impl FnOnce(&mut Tiered, &[TinyDisk])) {
    let disks: Option<Vec<TinyDisk>> = (0..nodes).map(|_| TinyDisk::mount("uploads from a full disk", 16)).collect();
    let Some(disks) = disks else { return };
    let min_isr = nodes.min(2);
    let settings = format!("min.insync.replicas={min_isr}\nrlmm.config.remote.log.metadata.topic.min.isr={min_isr}\n");
    let mut tiered = Tiered::start(nodes, &settings);
    for (node, disk) in disks.iter().enumerate() {
        move_to_disk(&mut tiered, node, disk);
    }
    let configs = format!("-c remote.storage.enable=true -c segment.bytes=1048576 {ONLY_REMOTE}");
    tiered.cluster.tool(&format!("topics create t -p 1 -r {nodes} {configs}"));

    tiered.set_bucket_down(true);
    for _ in 0..40 {
        assert!(wait_until(|| accepts_record(&tiered)));
    }
    for (node, disk) in tiered.cluster.nodes.iter().zip(&disks) {
        assert!(wait_until(|| disk.path().join(logbus_log::files::RESERVE_FILE).exists()));
        assert!(fs::write(disk.path().join("filler"), vec![0; 16 << 20]).is_err());
        node.wait_for_log("the disk is full");
    }
    assert!(!accepts_record(&tiered));
    while_full(&mut tiered, &disks);

    tiered.set_bucket_down(false);
    assert!(wait_until(|| accepts_record(&tiered)), "{}", tiered.cluster.nodes[0].log());
    tiered.cluster.wait_for_isr("t", &Vec::from_iter(0..nodes as i32));
}

#[test]
fn uploads_free_a_full_disk_when_the_bucket_returns() {
    recovers_from_full_disks(1, |_, _| {});
}

#[test]
#[ignore = "slow: make test-full"]
fn uploads_free_the_full_disks_of_all_replicas_after_a_restart() {
    recovers_from_full_disks(3, |tiered, disks| {
        tiered.cluster.nodes.iter_mut().for_each(|node| node.kill());
        // Without a checkpoint of the high watermark, nothing can be uploaded until a follower has joined the ISR.
        for disk in disks {
            let _ = fs::remove_file(disk.path().join("replication-offset-checkpoint"));
        }
        tiered.cluster.nodes.iter_mut().for_each(|node| node.restart());
        tiered.cluster.nodes.iter().for_each(|node| drop(node.wait_for_ready_line()));

        // The third replica may stay out of the ISR until it has space, and its node does not report "ready" until then.
        let statuses = || Vec::from_iter(tiered.cluster.nodes.iter().map(|node| node.status()));
        let ready_nodes = || statuses().iter().filter(|status| *status == "ready").count();
        assert!(wait_until(|| ready_nodes() >= 2), "{:?}", statuses());
    });
}

#[test]
#[ignore = "slow: make test-full"]
fn a_long_outage_records_only_the_first_attempts_to_upload_a_segment() {
    let tiered = Tiered::start(1, "");
    tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
    let client = tiered.cluster.client(0);
    let end_of = |partition| client.fetch("__remote_log_metadata", partition, 0).high_watermark;
    let events = || end_of(0) + end_of(1);

    tiered.set_bucket_down(true);
    produce(&client, 0, 0..6);
    assert!(wait_until(|| events() >= 3));
    // This outlasts the backoffs before the next two attempts.
    std::thread::sleep(std::time::Duration::from_secs(4));
    assert_eq!(events(), 3);

    tiered.set_bucket_down(false);
    wait_for_offset(&client, EARLIEST_LOCAL, 5);
    assert_reads(&client, 0..6);
}
