//! Incidents of disks and logs.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use logbus_model::TimestampMs;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic};

use super::frontends::{Frontends, Outcome};
use super::traffic::Traffic;
use crate::support::harness::{Broker, TinyDisk, wait_until};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of};

const FIRST_SEGMENT: &str = "00000000000000000000.log";

/// Produces records of 100 kB to `t`.
fn produce(broker: &Broker, records: usize) {
    let client = TestClient::connect(&broker.bootstrap());
    for _ in 0..records {
        assert!(wait_until(|| client.produce("t", 0, batch_of(&[b'x'; 100_000], TimestampMs::now())).error_code == 0));
    }
}

/// Starts a broker whose topic `t` has one closed segment and an active one.
fn filled(configs: &[&str]) -> Broker {
    let broker = Broker::with(configs);
    TestClient::connect(&broker.bootstrap()).create("t", 1, &["segment.bytes=1048576"]);
    produce(&broker, 15);
    broker
}

/// Returns a stopped broker with the log directories `a` and `b` in `root`, and the topic `t` in one of them.
fn stopped_with_two_directories(root: &Path) -> Broker {
    let mut broker = filled(&[&format!("log.dirs={0}/a,{0}/b", root.display())]);
    broker.terminate();
    broker
}

/// Corrupts the first record of a replica.
fn flip_bit(replica: &Path) {
    let segment = replica.join(FIRST_SEGMENT);
    let mut bytes = fs::read(&segment).unwrap();
    bytes[70] ^= 1;
    fs::write(segment, bytes).unwrap();
}

fn copy_dir(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// A copy of a broker's data directory.
pub struct DiskImage(tempfile::TempDir);

impl DiskImage {
    pub fn take(broker: &mut Broker) -> DiskImage {
        let directory = tempfile::tempdir().unwrap();
        broker.terminate();
        copy_dir(&broker.data(), &directory.path().join("data"));
        broker.restart();
        DiskImage(directory)
    }

    pub fn restore(self, broker: &mut Broker) {
        broker.terminate();
        fs::remove_dir_all(broker.data()).unwrap();
        fs::rename(self.0.path().join("data"), broker.data()).unwrap();
        broker.restart();
    }
}

pub fn a_log_directory_cannot_be_opened() -> Outcome {
    let root = tempfile::tempdir().unwrap();
    let mut broker = stopped_with_two_directories(root.path());
    // Even root cannot open a directory as the lock file.
    let lock = root.path().join("b/.lock");
    fs::remove_file(&lock).unwrap();
    fs::create_dir(&lock).unwrap();
    broker.restart();
    Some(Frontends::start(&broker.bootstrap()).agree_on(&["fail log-dir-offline:1"]))
}

pub fn the_only_replica_is_on_an_unmounted_disk() -> Outcome {
    let mut broker = filled(&[]);
    broker.terminate();
    let replica = broker.data().join("t-0");
    fs::remove_dir_all(&replica).unwrap();
    std::os::unix::fs::symlink(broker.data().with_file_name("unmounted"), &replica).unwrap();
    broker.restart();
    Some(Frontends::start(&broker.bootstrap()).agree_on(&["fail partitions-offline"]))
}

pub fn an_unclean_election_loses_a_record() -> Outcome {
    let mut cluster = NodeCluster::start(3, "");
    cluster.tool("topics create t --assignment 1:2");
    cluster.produce(1, "t", b"kept");
    cluster.nodes[1].stop();
    cluster.produce(2, "t", b"lost");
    cluster.nodes[2].stop();
    cluster.nodes[1].restart();
    cluster.nodes[1].wait_for_status("ready");

    cluster.tool("partitions elect t:0 --unclean --yes");
    cluster.produce(1, "t", b"later");
    cluster.nodes[2].restart();
    Some(Frontends::start(cluster.address(0)).agree_on(&["fail records-lost:t-0"]))
}

pub fn two_log_directories_have_the_same_replica() -> Outcome {
    let root = tempfile::tempdir().unwrap();
    let mut broker = stopped_with_two_directories(root.path());
    let mut replicas = ["a/t-0", "b/t-0"].map(|path| root.path().join(path));
    replicas.sort_by_key(|replica| !replica.exists());
    copy_dir(&replicas[0], &replicas[1]);
    broker.restart();
    Some(Frontends::start(&broker.bootstrap()).agree_on(&["warn records-set-aside:1"]))
}

pub fn a_broker_starts_from_an_older_disk() -> Outcome {
    let mut broker = filled(&[]);
    let image = DiskImage::take(&mut broker);
    produce(&broker, 5);
    let frontends = Frontends::start(&broker.bootstrap());
    frontends.agree_on(&[]);

    image.restore(&mut broker);
    Some(frontends.agree_on(&["fail end-offset-rewound:t-0"]))
}

pub fn a_consumer_reaches_a_flipped_bit() -> Outcome {
    let mut broker = filled(&[]);
    broker.terminate();
    flip_bit(&broker.data().join("t-0"));
    broker.restart();

    // The broker closes the connection if it finds the damage while it sends the batch.
    let partitions = vec![FetchPartition { partition_max_bytes: 1 << 20, ..FetchPartition::default() }];
    let topics = vec![FetchTopic { topic: "t".to_owned(), partitions, ..FetchTopic::default() }];
    let _ = TestClient::connect(&broker.bootstrap()).try_send(&FetchRequest { topics, ..FetchRequest::default() });
    broker.wait_for_log("the log is corrupt");

    Some(Frontends::start(&broker.bootstrap()).agree_on(&["fail segment-corrupt:t-0"]))
}

pub fn the_cleaner_reaches_a_flipped_bit() -> Outcome {
    let broker = filled(&["log.cleaner.backoff.ms=100"]);
    flip_bit(&broker.data().join("t-0"));
    let frontends = Frontends::start(&broker.bootstrap());
    frontends.tool("configs set --topic t cleanup.policy=compact --yes");
    Some(frontends.agree_on(&["warn compaction-failed", "fail segment-corrupt:t-0"]))
}

pub fn a_coordinator_reaches_a_flipped_bit() -> Outcome {
    let mut broker = filled(&["offsets.topic.num.partitions=1"]);
    let frontends = Frontends::start(&broker.bootstrap());
    for offset in [10, 15] {
        frontends.tool(&format!("groups reset-offsets g --topic t --to-offset {offset} --create --execute"));
    }
    broker.terminate();
    flip_bit(&broker.data().join("__consumer_offsets-0"));
    broker.restart();
    Some(frontends.agree_on(&["fail coordinator-unavailable", "fail segment-corrupt:__consumer_offsets-0"]))
}

pub fn another_program_fills_the_disk() -> Outcome {
    let disk = TinyDisk::mount("a full disk", 100)?;
    let broker = Broker::with(&[&format!("log.dirs={}/data", disk.path().display())]);
    let space = rustix::fs::statvfs(disk.path()).unwrap();
    let free_bytes = space.f_bavail * space.f_frsize;
    fs::write(disk.path().join("other"), vec![1; free_bytes as usize - (10 << 20)]).unwrap();
    Some(Frontends::start(&broker.bootstrap()).agree_on(&["fail disk-full:1"]))
}

pub fn a_topic_without_retention_fills_the_disk() -> Outcome {
    let disk = TinyDisk::mount("a filling disk", 100)?;
    let broker =
        Broker::with(&[&format!("log.dirs={}", disk.path().display()), "log.retention.check.interval.ms=1000"]);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("t", 1, &[]);

    // Pacing by the clock keeps the rate at 200 kB per second on a slow machine.
    let started = Instant::now();
    let mut batches = 0;
    let _traffic = Traffic::repeat(move || {
        while batches < started.elapsed().as_millis() / 100 {
            client.produce("t", 0, batch_of(&[0; 20_000], TimestampMs::now()));
            batches += 1;
        }
    });
    Some(Frontends::start(&broker.bootstrap()).agree_on(&["warn disk-filling:1"]))
}
