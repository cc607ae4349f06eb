//! A log directory that cannot be opened at startup, or that was replaced by an empty one (KIP-858). Its replicas
//! remain the only valid copies, the broker creates no empty logs in their place, and all records are available once
//! the directory is back.

use std::fs;
use std::path::PathBuf;

use logbus::model::{ErrorCode, TimestampMs};
use logbus::wire::messages::describe_log_dirs::DescribeLogDirsRequest;

use crate::support::harness::{Broker, Ran, logbus, ran, wait_until};
use crate::support::talk::{Talk, batch_of, code};

const PARTITIONS: i32 = 4;

/// A broker with log directories `a`, which also holds the metadata log, and `b`. Topic `orders` has one record in
/// every partition.
struct Site {
    broker: Broker,
    root: tempfile::TempDir,
}

impl Site {
    fn start() -> Site {
        let root = tempfile::tempdir().unwrap();
        let log_dirs = format!("log.dirs={0}/a,{0}/b", root.path().display());
        let broker = Broker::with(&[&log_dirs, "leader.imbalance.check.interval.seconds=1"]);
        let site = Site { broker, root };
        let talk = site.talk();
        talk.create("orders", PARTITIONS, &[]);
        for partition in 0..PARTITIONS {
            assert_eq!(site.produce("orders", partition), ErrorCode::None);
        }
        site
    }

    fn talk(&self) -> Talk {
        Talk::with(&self.broker.bootstrap())
    }

    fn dir(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Returns a partition whose log is in `dir`.
    fn partition_in(&self, dir: &str) -> i32 {
        let holds = |partition: &i32| self.dir(dir).join(format!("orders-{partition}")).exists();
        (0..PARTITIONS).find(holds).unwrap()
    }

    fn produce(&self, topic: &str, partition: i32) -> ErrorCode {
        code(&self.talk().produce(topic, partition, batch_of(b"one", TimestampMs::now())))
    }

    fn elect(&self, words: &str) -> Ran {
        let command = format!("partitions elect {words} -b {}", self.broker.bootstrap());
        ran(logbus(command.split_whitespace()).output().unwrap())
    }

    fn read(&self, partition: i32) -> usize {
        self.talk().read("orders", partition, 1).len()
    }
}

#[test]
fn replicas_in_a_directory_that_cannot_be_opened_return_with_the_directory() {
    let mut site = Site::start();
    let (here, lost) = (site.partition_in("a"), site.partition_in("b"));
    site.broker.terminate();
    // Replace the lock file with a directory, which cannot be opened even by root.
    let lock = site.dir("b").join(".lock");
    fs::remove_file(&lock).unwrap();
    fs::create_dir(&lock).unwrap();

    for _ in 0..2 {
        site.broker.start_again();
        site.broker.log_with("the replica is offline because its log directory is not available");
        assert_eq!(site.read(here), 1);
        let refused = site.elect(&format!("orders:{lost} --unclean --dry-run"));
        assert!(refused.out.contains("refused: Eligible topic partition leaders are not available."), "{refused:?}");
        assert_eq!(site.produce("orders", lost), ErrorCode::NotLeaderOrFollower);
        assert!(!site.dir("a").join(format!("orders-{lost}")).exists());
        let dirs = site.talk().ask(&DescribeLogDirsRequest::default()).results;
        let offline = dirs.iter().find(|dir| dir.log_dir.ends_with("/b")).unwrap();
        assert_eq!(ErrorCode::from_code(offline.error_code), ErrorCode::KafkaStorageError);
        site.broker.kill();
    }
    site.broker.start_again();
    site.talk().create("new", 1, &[]);
    assert_eq!(site.produce("new", 0), ErrorCode::None, "new replicas go to the online directory");

    site.broker.terminate();
    fs::remove_dir(&lock).unwrap();
    site.broker.start_again();
    for partition in 0..PARTITIONS {
        assert_eq!(site.read(partition), 1, "orders-{partition}");
    }
}

#[test]
fn last_replica_on_a_replaced_disk_leads_only_after_an_unclean_election() {
    let mut site = Site::start();
    let lost = site.partition_in("b");
    site.broker.terminate();
    fs::rename(site.dir("b"), site.dir("away")).unwrap();
    // A broker without a config file formats new directories automatically.
    site.broker.start_again();
    site.broker.log_with("the last in-sync replica is offline because its log directory is missing");
    assert_eq!(site.produce("orders", lost), ErrorCode::NotLeaderOrFollower);

    site.broker.terminate();
    fs::remove_dir_all(site.dir("b")).unwrap();
    fs::rename(site.dir("away"), site.dir("b")).unwrap();
    site.broker.start_again();
    assert_eq!(site.read(lost), 1, "the record is available when the disk is back");

    site.broker.terminate();
    fs::remove_dir_all(site.dir("b")).unwrap();
    site.broker.start_again();
    let given_up = site.elect(&format!("orders:{lost} --unclean --yes"));
    assert_eq!(given_up.code, 0, "{given_up:?}");
    assert!(wait_until(|| site.produce("orders", lost) == ErrorCode::None));
    site.broker.kill();
    site.broker.start_again();
    assert_eq!(site.read(lost), 1);
}
