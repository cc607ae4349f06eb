//! A cluster that `logbus cluster` configures, starts and stops, and a producer load that can detect gaps.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use logbus_client::{
    ClientConfig, Cluster, Consumer, ConsumerConfig, Metadata, Producer, ProducerConfig, ProducerRecord, StartAt,
    Topics,
};
use serde_json::Value;

use crate::support::harness::{CommandResult, command_result, logbus, wait_until};

/// A cluster in its own directory. Dropping it kills its processes and removes the directory.
pub struct LocalCluster {
    directory: tempfile::TempDir,
    bootstrap: String,
}

impl LocalCluster {
    /// Creates and starts a cluster with config overrides, each as `name=value`.
    pub fn start(nodes: usize, settings: &[&str]) -> LocalCluster {
        LocalCluster::with_options(&format!("--nodes {nodes}"), settings)
    }

    /// Like [`LocalCluster::start`], with other options for `logbus cluster start`.
    pub fn with_options(options: &str, settings: &[&str]) -> LocalCluster {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let mut cluster = LocalCluster { directory, bootstrap: String::new() };
        let overrides = settings.iter().map(|setting| format!(" --override {setting}")).collect::<String>();
        cluster.run_ok(&format!("start {options} -o json{overrides}"));
        let addresses: Vec<String> = cluster.status().iter().map(|node| text(&node["kafka"])).collect();
        cluster.bootstrap = addresses.join(",");
        cluster
    }

    /// Returns the addresses of all brokers, as bootstrap servers.
    pub fn bootstrap(&self) -> &str {
        &self.bootstrap
    }

    /// Returns the cluster's directory, for `--dir`.
    pub fn directory(&self) -> PathBuf {
        self.directory.path().join("c")
    }

    /// Returns a node's directory.
    pub fn node(&self, id: i32) -> PathBuf {
        self.directory.path().join(format!("c/node-{id}"))
    }

    /// Runs a `logbus cluster` subcommand on this cluster.
    pub fn run(&self, command_line: &str) -> CommandResult {
        let mut command = logbus(["cluster"]);
        command.args(command_line.split_whitespace()).arg("--dir").arg(self.directory());
        command_result(command.output().expect("the binary is built"))
    }

    /// Runs a `logbus cluster` subcommand and asserts that it succeeds.
    pub fn run_ok(&self, command_line: &str) -> CommandResult {
        let result = self.run(command_line);
        assert_eq!(result.code, 0, "cluster {command_line}\n{}{}", result.out, result.err);
        result
    }

    /// Runs a native command against the cluster.
    pub fn try_tool(&self, command_line: &str) -> CommandResult {
        let mut command = logbus(command_line.split_whitespace());
        command_result(command.args(["-b", &self.bootstrap]).output().expect("the binary is built"))
    }

    /// Runs a native command against the cluster and asserts that it succeeds.
    pub fn tool(&self, command_line: &str) -> CommandResult {
        let result = self.try_tool(command_line);
        assert_eq!(result.code, 0, "{command_line}\n{}{}", result.out, result.err);
        result
    }

    /// Returns the status of each node, from `logbus cluster status -o json`.
    pub fn status(&self) -> Vec<Value> {
        let document: Value = serde_json::from_str(&self.run_ok("status -o json").out).expect("a JSON document");
        document["data"].as_array().expect("a list of nodes").clone()
    }

    /// Returns the state of each node, in order.
    pub fn states(&self) -> Vec<String> {
        self.status().iter().map(|node| text(&node["state"])).collect()
    }

    /// Waits for an active controller and returns its node ID.
    pub fn controller(&self) -> i32 {
        let mut found = None;
        wait_until(|| {
            let status = self.status();
            found = status.iter().find(|node| node["quorum"] == "leader").and_then(|node| node["id"].as_i64());
            found.is_some()
        });
        i32::try_from(found.expect("an active controller")).expect("an id")
    }

    /// Returns the cluster metadata from any broker that responds.
    pub fn metadata(&self) -> Option<Metadata> {
        let mut config = self.client();
        config.set_timeout(Duration::from_secs(5));
        runtime().block_on(Cluster::new(config).metadata(Topics::All)).ok()
    }

    /// Returns a client config with all brokers as bootstrap servers.
    pub fn client(&self) -> ClientConfig {
        ClientConfig::new(self.bootstrap.split(',').map(str::to_owned).collect())
    }

    /// Waits until a partition has a leader and returns its ID.
    pub fn leader(&self, topic: &str, partition: usize) -> i32 {
        let mut leader = -1;
        wait_until(|| {
            let metadata = self.metadata();
            let found = metadata.and_then(|m| Some(m.topics.get(topic)?.partitions.get(partition)?.leader));
            leader = found.unwrap_or(-1);
            leader >= 0
        });
        assert!(leader >= 0, "{topic}-{partition} has no leader");
        leader
    }

    /// Waits until every replica of every partition is in sync.
    pub fn wait_until_in_sync(&self) {
        let is_in_sync = |metadata: Metadata| {
            let mut partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
            partitions.all(|p| p.leader >= 0 && p.isr.len() == p.replicas.len() && p.offline.is_empty())
        };
        assert!(
            wait_until(|| self.metadata().is_some_and(is_in_sync)),
            "replicas are still out of sync{}",
            self.logs()
        );
    }

    /// Produces to a partition, one record at a time, until the load is stopped.
    pub fn load(&self, topic: &str, partition: i32) -> Load {
        Load::start(self.client(), topic.to_owned(), partition)
    }

    /// Reads all values of a partition.
    pub fn read(&self, topic: &str, partition: i32) -> Vec<u64> {
        runtime().block_on(async {
            let at = vec![((topic.to_owned(), partition), StartAt::Earliest)];
            let cluster = Cluster::new(self.client());
            let mut consumer = Consumer::assign(cluster, ConsumerConfig::default(), at).await.expect("a consumer");
            let mut values = Vec::new();
            loop {
                let polled = consumer.poll(Duration::from_millis(1500)).await.expect("the broker responds");
                if polled.is_empty() {
                    return values;
                }
                for records in polled {
                    let after = records.for_each(|record| {
                        let value = record.value.and_then(|value| std::str::from_utf8(value).ok()?.parse().ok());
                        values.push(value.expect("a number"));
                        true
                    });
                    consumer.used_until(topic, partition, after.expect("valid records"));
                }
            }
        })
    }

    fn logs(&self) -> String {
        let log = |id| std::fs::read_to_string(self.node(id).join("broker.log")).unwrap_or_default();
        (1..=5).map(|id| format!("\n--- log of node {id}\n{}", log(id))).filter(|log| log.len() > 30).collect()
    }
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let _ = writeln!(std::io::stderr(), "{}\n---", self.logs());
        }
        let ids: Vec<String> = (1..=5).filter(|id| self.node(*id).exists()).map(|id| id.to_string()).collect();
        if !ids.is_empty() {
            self.run(&format!("kill {}", ids.join(" ")));
        }
    }
}

/// A producer that sends one record at a time with `acks=all`. Each value is the number of records before it.
pub struct Load {
    stop: Arc<AtomicBool>,
    sent: Arc<AtomicU64>,
    thread: JoinHandle<LoadReport>,
}

/// The result of a [`Load`].
#[derive(Debug)]
pub struct LoadReport {
    /// Number of acknowledged records. Their values count up from 0.
    pub records: u64,
    /// Send time and acknowledgement latency of each record.
    pub latencies: Vec<(Instant, Duration)>,
}

impl LoadReport {
    /// Returns the highest latency among the records that were in flight between `from` and `until`.
    pub fn max_latency(&self, from: Instant, until: Instant) -> Duration {
        let at = self.latencies.iter().filter(|(sent, took)| *sent + *took >= from && *sent <= until);
        at.map(|(_, took)| *took).max().unwrap_or_default()
    }
}

impl Load {
    fn start(config: ClientConfig, topic: String, partition: i32) -> Load {
        let (stop, sent) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let thread = std::thread::spawn({
            let (stop, sent) = (Arc::clone(&stop), Arc::clone(&sent));
            move || runtime().block_on(produce(config, &topic, partition, &stop, &sent))
        });
        let load = Load { stop, sent, thread };
        load.wait_for_more(20);
        load
    }

    /// Waits until `records` more records are acknowledged.
    pub fn wait_for_more(&self, records: u64) {
        let target = self.sent.load(Ordering::Acquire) + records;
        let reached = wait_until(|| self.sent.load(Ordering::Acquire) >= target || self.thread.is_finished());
        assert!(reached && !self.thread.is_finished(), "the load is stalled");
    }

    /// Stops the load. Fails the test if any record could not be delivered.
    pub fn stop(self) -> LoadReport {
        self.stop.store(true, Ordering::Release);
        self.thread.join().expect("every record is eventually acknowledged")
    }
}

async fn produce(config: ClientConfig, topic: &str, partition: i32, stop: &AtomicBool, sent: &AtomicU64) -> LoadReport {
    let settings = ProducerConfig { linger: Duration::ZERO, ..ProducerConfig::default() };
    let mut producer = Producer::new(Cluster::new(config), settings);
    let mut took = Vec::new();
    while !stop.load(Ordering::Acquire) {
        let value = sent.load(Ordering::Acquire).to_string().into_bytes();
        let record =
            ProducerRecord { topic, partition: Some(partition), value: Some(&value), ..ProducerRecord::default() };
        let from = Instant::now();
        producer.send(&record).await.expect("the producer accepts the record");
        producer.flush().await.expect("a record is acknowledged");
        took.push((from, from.elapsed()));
        sent.fetch_add(1, Ordering::AcqRel);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    LoadReport { records: producer.delivered(), latencies: took }
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime")
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}
