//! A broker that tiers to a directory, and a way to make its uploads fail.

use std::path::PathBuf;

use serde_json::Value;

use super::harness::{Broker, CommandResult, logbus, run_with_stdin, wait_until};
use super::test_client::{TestClient, batch_of};
use logbus_model::TimestampMs;

/// Size of a record's value. Ten records fill a segment.
const VALUE_BYTES: usize = 100_000;

pub struct TieredBroker {
    pub broker: Broker,
    pub client: TestClient,
    directory: tempfile::TempDir,
}

impl TieredBroker {
    pub fn start() -> TieredBroker {
        TieredBroker::with_metadata_replicas(1)
    }

    /// With more than one replica, the broker cannot create the metadata topic.
    pub fn with_metadata_replicas(replicas: usize) -> TieredBroker {
        TieredBroker::with(&[&format!("rlmm.config.remote.log.metadata.topic.replication.factor={replicas}")])
    }

    /// Starts a broker with more config overrides, each as `name=value`.
    pub fn with(overrides: &[&str]) -> TieredBroker {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("bucket")).unwrap();
        let defaults = [
            "remote.log.storage.system.enable=true",
            &format!("logbus.remote.storage.url=file://{}/bucket", directory.path().display()),
            "remote.log.manager.task.interval.ms=100",
            "log.retention.check.interval.ms=100",
            "rlmm.config.remote.log.metadata.topic.replication.factor=1",
        ];
        let broker = Broker::with(&[&defaults, overrides].concat());
        TieredBroker { client: TestClient::connect(&broker.bootstrap()), broker, directory }
    }

    /// Creates a topic with one partition that keeps about two segments on disk.
    pub fn create(&self, topic: &str) {
        let configs = ["remote.storage.enable=true", "segment.bytes=1048576", "local.retention.bytes=1100000"];
        self.client.create(topic, 1, &configs);
    }

    /// Produces records, and returns their size in the log.
    pub fn produce(&self, topic: &str, records: usize) -> usize {
        self.produce_at(topic, records, TimestampMs::now())
    }

    pub fn produce_at(&self, topic: &str, records: usize, timestamp: TimestampMs) -> usize {
        let batch = batch_of(&[b'x'; VALUE_BYTES], timestamp);
        (0..records).for_each(|_| assert_eq!(self.client.produce(topic, 0, batch.clone()).error_code, 0));
        records * batch.len()
    }

    pub fn run(&self, words: &str) -> CommandResult {
        run_with_stdin(logbus(words.split(' ')).args(["-b", &self.broker.bootstrap()]), "")
    }

    pub fn json(&self, words: &str) -> Value {
        let done = self.run(&format!("{words} -o json"));
        serde_json::from_str::<Value>(&done.out).unwrap_or_else(|_| panic!("{words}: {}", done.err))["data"].take()
    }

    /// Waits until `topics describe` shows a value for partition 0, at a JSON pointer.
    pub fn wait_for(&self, topic: &str, pointer: &str, value: impl Into<Value>) {
        let (value, extent) = (value.into(), || self.json(&format!("topics describe {topic}"))[0]["extents"][0].take());
        assert!(wait_until(|| extent().pointer(pointer) == Some(&value)), "{pointer} is not {value}: {}", extent());
    }

    fn bucket(&self) -> PathBuf {
        self.directory.path().join("bucket")
    }

    /// Returns the `.log` objects in the bucket, by partition and base offset.
    pub fn objects(&self) -> Vec<PathBuf> {
        let mut objects = Vec::new();
        let mut paths = vec![self.bucket()];
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(std::fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path()));
            } else if path.extension().is_some_and(|extension| extension == "log") {
                objects.push(path);
            }
        }
        objects.sort();
        objects
    }

    /// Makes uploads fail, and returns the shell command that repairs the bucket.
    pub fn break_bucket(&self) -> String {
        let (bucket, away) = (self.bucket(), self.directory.path().join("away"));
        std::fs::rename(&bucket, &away).unwrap();
        std::fs::write(&bucket, "").unwrap();
        format!("rm {0} && mv -T {1} {0}", bucket.display(), away.display())
    }
}
