//! Tiered topics, with a directory as the bucket. `make test-tiering` uses an S3 server and real clients.

mod evidence;
mod failures;
mod full_disks;
mod lifecycle;
mod lost_disks;
mod reads;
mod repairs;
mod replicas;
mod short_leaders;
mod switching_off;
mod tools;

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::harness::{CommandResult, command_result, logbus, wait_until};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of, code};
use logbus_model::{ErrorCode, TimestampMs};
use logbus_wire::batch::batches;
use logbus_wire::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, PartitionData};
use logbus_wire::messages::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING_UPLOAD: i64 = -6;

/// Every record is a batch of this size, and a segment holds [`PER_SEGMENT`] of them.
const BATCH_BYTES: i64 = 273;
const PER_SEGMENT: i64 = 5;
/// The timestamp of offset 0. Each later record is a second younger.
const FIRST_TIMESTAMP: i64 = 1_600_000_000_000;
/// Keeps only the active segment on disk.
const ONLY_REMOTE: &str = "-c local.retention.bytes=1";

/// Brokers that share a bucket. Their topic is `t`.
struct Tiered {
    cluster: NodeCluster,
    root: tempfile::TempDir,
}

impl Tiered {
    fn start(nodes: usize, settings: &str) -> Tiered {
        let root = tempfile::tempdir().unwrap();
        fs::create_dir(root.path().join("bucket")).unwrap();
        let mut all = format!(
            "remote.log.storage.system.enable=true\nlogbus.remote.storage.url=file://{}/bucket\n\
             remote.log.manager.task.interval.ms=50\nrlmm.config.remote.log.metadata.topic.num.partitions=2\n\
             rlmm.config.remote.log.metadata.topic.replication.factor={nodes}\n\
             rlmm.config.remote.log.metadata.topic.min.isr=1\nreplica.fetch.backoff.ms=50\n",
            root.path().display()
        );
        for topic in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
            all += &format!("{topic}.replication.factor=1\n{topic}.num.partitions=1\n");
        }
        all += "transaction.state.log.min.isr=1\nshare.coordinator.state.topic.min.isr=1\n";
        Tiered { cluster: NodeCluster::start(nodes, &(all + settings)), root }
    }

    fn create(&self, topic: &str, options: &str) {
        let segment_bytes = BATCH_BYTES * PER_SEGMENT;
        let retention = if options.contains("-c retention.ms") { "" } else { "-c retention.ms=-1" };
        self.cluster.tool(&format!(
            "topics create {topic} -c remote.storage.enable=true -c internal.segment.bytes={segment_bytes} {retention} {options}"
        ));
    }

    /// Starts one broker whose topic has 23 records, the first 20 only in the bucket.
    fn filled() -> (Tiered, TestClient) {
        let tiered = Tiered::start(1, "");
        tiered.create("t", &format!("-p 1 {ONLY_REMOTE}"));
        let client = tiered.cluster.client(0);
        produce(&client, 0, 0..23);
        wait_for_offset(&client, EARLIEST_LOCAL, 20);
        (tiered, client)
    }

    fn bucket(&self) -> PathBuf {
        self.root.path().join("bucket")
    }

    /// Makes every request to the bucket fail, or succeed again.
    fn set_bucket_down(&self, is_down: bool) {
        let (up, down) = (self.bucket(), self.root.path().join("unmounted"));
        if is_down { fs::rename(up, down) } else { fs::rename(down, up) }.unwrap();
    }

    /// Returns the `.log` objects, by partition and base offset.
    fn objects(&self) -> Vec<PathBuf> {
        files(&self.bucket()).into_iter().filter(|path| path.extension().is_some_and(|kind| kind == "log")).collect()
    }

    fn wait_for_objects(&self, bases: &[i64]) {
        let found = || self.objects().iter().map(|path| base_offset(path)).collect::<Vec<_>>();
        assert!(wait_until(|| found() == bases), "{:?}", found());
    }

    /// Deletes all objects, as if the bucket had been replaced with a new one.
    fn empty_bucket(&self) {
        // One step, so that no upload gets in between.
        for directory in fs::read_dir(self.bucket()).unwrap().map(Result::unwrap).collect::<Vec<_>>() {
            fs::rename(directory.path(), self.root.path().join(directory.file_name())).unwrap();
        }
    }

    /// Returns the base offsets of partition 0's segments on a broker's disk.
    fn local_segments(&self, node: usize) -> Vec<i64> {
        let all = files(&self.cluster.nodes[node].path(""));
        let is_segment = |path: &&PathBuf| {
            path.parent().unwrap().ends_with("t-0") && path.extension().is_some_and(|kind| kind == "log")
        };
        all.iter().filter(is_segment).map(|path| base_offset(path)).collect()
    }

    /// Starts the reassignment of one partition.
    fn reassign(&self, partition: &serde_json::Value) {
        let plan = self.root.path().join("plan.json");
        fs::write(&plan, serde_json::json!({"version": 1, "partitions": [partition]}).to_string()).unwrap();
        let mut command = logbus(["kafka-reassign-partitions", "--execute", "--reassignment-json-file"]);
        let result =
            command_result(command.arg(plan).args(["--bootstrap-server", self.cluster.address(0)]).output().unwrap());
        assert_eq!(result.code, 0, "{result:?}");
    }

    /// Stops a broker, and starts it with more configs.
    fn restart_with(&mut self, node: usize, settings: &str) -> TestClient {
        let config = self.cluster.nodes[node].config();
        self.while_stopped(node, || {
            fs::write(&config, fs::read_to_string(&config).unwrap() + "\n" + settings).unwrap()
        });
        self.cluster.client(node)
    }

    fn while_stopped(&mut self, node: usize, change: impl FnOnce()) {
        let process = &mut self.cluster.nodes[node];
        process.stop();
        change();
        process.restart();
        process.wait_for_status("ready");
    }

    /// Runs a native command against the first broker.
    fn run(&self, line: &str) -> CommandResult {
        command_result(logbus(line.split_whitespace()).args(["-b", self.cluster.address(0)]).output().unwrap())
    }

    /// Returns a finding of `logbus health`, which must then fail.
    fn finding(&self, id: &str) -> Option<serde_json::Value> {
        let health = ["health", "--sample", "0s", "-o", "json", "-b", self.cluster.address(0)];
        let result = command_result(logbus(health).output().unwrap());
        let report: serde_json::Value = serde_json::from_str(&result.out).unwrap_or_else(|_| panic!("{result:?}"));
        let checks = report["data"].as_array().unwrap_or_else(|| panic!("{report}"));
        let mut findings = checks.iter().filter_map(|check| check["findings"].as_array()).flatten();
        findings.find(|finding| finding["id"] == id).inspect(|_| assert_eq!(result.code, 5)).cloned()
    }

    #[track_caller]
    fn wait_for_finding(&self, id: &str) -> serde_json::Value {
        let mut found = None;
        wait_until(|| {
            found = self.finding(id);
            found.is_some()
        });
        found.unwrap()
    }

    #[track_caller]
    fn wait_for_no_finding(&self, id: &str) {
        assert!(wait_until(|| self.finding(id).is_none()), "{:?}", self.finding(id));
    }
}

/// Returns the files under a directory, sorted.
fn files(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut found: Vec<_> = entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect();
    found.sort();
    found
}

fn copy_dir(from: &Path, to: &Path) {
    assert!(std::process::Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

fn base_offset(path: &Path) -> i64 {
    path.file_name().unwrap().to_str().unwrap()[..20].parse().unwrap()
}

fn timestamp_of(offset: i64) -> i64 {
    FIRST_TIMESTAMP + offset * 1_000
}

fn record(offset: i64) -> Vec<u8> {
    let batch = batch_of(format!("{offset:200}").as_bytes(), TimestampMs(timestamp_of(offset)));
    assert_eq!(batch.len() as i64, BATCH_BYTES);
    batch
}

fn produce(client: &TestClient, partition: i32, offsets: std::ops::Range<i64>) {
    for offset in offsets {
        assert!(wait_until(|| code(&client.produce("t", partition, record(offset))) == ErrorCode::None));
    }
}

/// Returns the offset and leader epoch of partition 0 for a timestamp or a special value.
fn list_offset(client: &TestClient, timestamp: i64) -> Result<(i64, i32), ErrorCode> {
    let partitions = vec![ListOffsetsPartition { timestamp, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: "t".to_owned(), partitions }];
    let found = client
        .send(&ListOffsetsRequest { replica_id: -1, topics, ..Default::default() })
        .topics
        .remove(0)
        .partitions
        .remove(0);
    match ErrorCode::from_code(found.error_code) {
        ErrorCode::None => Ok((found.offset, found.leader_epoch)),
        code => Err(code),
    }
}

#[track_caller]
fn wait_for_offset(client: &TestClient, timestamp: i64, expected: i64) {
    let is_reached = wait_until(|| list_offset(client, timestamp).is_ok_and(|(offset, _)| offset == expected));
    assert!(is_reached, "{:?}", list_offset(client, timestamp));
}

/// Waits until a new leader of partition 0 has found the end of its log.
#[track_caller]
fn wait_for_leader(client: &TestClient) {
    assert!(wait_until(|| list_offset(client, LATEST).is_ok()), "{:?}", list_offset(client, LATEST));
}

/// Builds a fetch from these partitions and offsets, which waits for records as long as a test may.
fn fetch_request(positions: &[(i32, i64)]) -> FetchRequest {
    let wanted = |&(partition, fetch_offset)| FetchPartition {
        partition,
        fetch_offset,
        partition_max_bytes: 1 << 20,
        ..Default::default()
    };
    let topics = vec![FetchTopic {
        topic: "t".to_owned(),
        partitions: positions.iter().map(wanted).collect(),
        ..Default::default()
    }];
    FetchRequest { max_wait_ms: 200_000, min_bytes: 1, topics, ..Default::default() }
}

fn fetch(client: &TestClient, request: &FetchRequest) -> Vec<PartitionData> {
    client.send_version(request, 12).responses.remove(0).partitions
}

fn offsets_in(data: &PartitionData) -> Vec<i64> {
    batches(data.records.as_deref().unwrap_or_default()).map(|batch| batch.unwrap().0.base_offset.get()).collect()
}

/// Asserts that a consumer of partition 0 reads exactly these records.
#[track_caller]
fn assert_reads(client: &TestClient, offsets: impl IntoIterator<Item = i64>) {
    let expected: Vec<Vec<u8>> = offsets.into_iter().map(|offset| format!("{offset:200}").into_bytes()).collect();
    assert_eq!(client.read("t", 0, expected.len()), expected);
}
