//! A full disk on one of three brokers: writes with `acks=all` continue on the other two.

use std::fs;
use std::time::{Duration, Instant};

use logbus_log::files::RESERVE_FILE;
use logbus_model::{ErrorCode, TimestampMs};

use crate::support::harness::{Broker, TinyDisk, asserts_timing, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::test_client::{TestClient, batch_of, code};

/// Starts three nodes, with the partitions of node 3 on `disk`. With this lag time, no wait for a replica ends by itself.
fn cluster_on(disk: &TinyDisk) -> LocalCluster {
    let cluster = LocalCluster::start(3, &["replica.lag.time.max.ms=600000", "min.insync.replicas=2"]);
    cluster.run_ok("stop 3");
    let (config, metadata) = (cluster.node(3).join("server.properties"), cluster.node(3).join("data"));
    let dirs = format!("log.dirs={}\nmetadata.log.dir={}\n", disk.path().display(), metadata.display());
    fs::write(&config, fs::read_to_string(&config).unwrap() + &dirs).unwrap();
    let identity = fs::read_to_string(metadata.join("meta.properties")).unwrap();
    let shared: Vec<&str> = identity.lines().filter(|line| !line.starts_with("directory.id")).collect();
    let identity = format!("{}\ndirectory.id=ZnVsbC1kaXNrLW9mLW4tMw\n", shared.join("\n"));
    fs::write(disk.path().join("meta.properties"), identity).unwrap();
    cluster.run_ok("start 3");
    cluster
}

fn isr(cluster: &LocalCluster) -> Vec<i32> {
    let mut isr = cluster.metadata().map(|all| all.topics["t"].partitions[0].isr.clone()).unwrap_or_default();
    isr.sort_unstable();
    isr
}

#[test]
fn writes_continue_whenever_the_disk_of_a_follower_or_the_leader_fills() {
    let Some(disk) = TinyDisk::mount("a full disk in a cluster", 16) else { return };
    let (cluster, filler) = (cluster_on(&disk), disk.path().join("filler"));
    cluster.tool("topics create t --assignment 3:1:2");
    let (load, began) = (cluster.load("t", 0), Instant::now());
    for leads in [true, false, true] {
        if leads {
            cluster.tool("partitions elect t:0");
        }
        assert!(wait_until(|| (cluster.leader("t", 0) == 3) == leads));
        assert!(fs::write(&filler, vec![0; 16 << 20]).is_err());
        assert!(wait_until(|| isr(&cluster) == [1, 2]), "{:?}", isr(&cluster));
        // This outlasts the backoff of the full replica, which then fetches again.
        let until = Instant::now() + Duration::from_millis(1500);
        while Instant::now() < until {
            load.wait_for_more(20);
        }
        fs::remove_file(&filler).unwrap();
        cluster.wait_until_in_sync();
    }
    let report = load.stop();
    let longest = report.max_latency(began, Instant::now());
    eprintln!("the slowest write took {longest:?}");
    assert!(longest < Duration::from_secs(2) || !asserts_timing(), "{longest:?}");
    assert_eq!(cluster.read("t", 0), (0..report.records).collect::<Vec<_>>());
}

#[test]
fn a_replica_that_moved_away_is_deleted_at_once_from_a_disk_with_little_free_space() {
    let Some(disk) = TinyDisk::mount("a move from a small disk", 64) else { return };
    let cluster = cluster_on(&disk);
    cluster.tool("topics create t --assignment 3:1");
    let load = cluster.load("t", 0);
    load.wait_for_more(20);
    let records = load.stop().records;
    let has_log = || {
        fs::read_dir(disk.path()).unwrap().flatten().any(|entry| entry.file_name().to_string_lossy().starts_with("t-0"))
    };
    assert!(has_log());
    cluster.tool("partitions reassign move t:0 --replicas 1,2 --execute");
    assert!(wait_until(|| isr(&cluster) == [1, 2] && !has_log()), "{:?}", isr(&cluster));
    assert_eq!(cluster.read("t", 0), (0..records).collect::<Vec<_>>());
}

#[test]
#[ignore = "slow: make test-full"]
fn deleting_records_frees_the_disk_of_a_replica_that_has_left_the_isr() {
    let Some(disk) = TinyDisk::mount("DeleteRecords for a full follower", 16) else { return };
    let cluster = cluster_on(&disk);
    cluster.tool("topics create t --assignment 1:2:3 --config segment.bytes=1048576");
    cluster.tool("bench produce t -n 20000 -s 1000 --batch-records 100");
    assert!(wait_until(|| isr(&cluster) == [1, 2]));
    cluster.tool("topics trim t --offset 10000 --yes");
    cluster.wait_until_in_sync();
}

#[test]
fn a_full_disk_stores_the_plan_of_a_reassignment() {
    let Some(disk) = TinyDisk::mount("a plan on a full disk", 16) else { return };
    let broker = Broker::with(&[&format!("log.dirs={}", disk.path().display())]);
    assert!(wait_until(|| disk.path().join(RESERVE_FILE).exists()));
    assert!(fs::write(disk.path().join("filler"), vec![0; 16 << 20]).is_err());
    assert!(wait_until(|| !disk.path().join(RESERVE_FILE).exists()));

    let client = TestClient::connect(&broker.bootstrap());
    for (topic, expected) in [("t", ErrorCode::KafkaStorageError), ("__logbus_reassignment", ErrorCode::None)] {
        client.create(topic, 1, &[]);
        assert_eq!(code(&client.produce(topic, 0, batch_of(b"{}", TimestampMs::now()))), expected, "{topic}");
    }
}
