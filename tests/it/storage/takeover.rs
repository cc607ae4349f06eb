//! Directories that logbus refuses to take over.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;

use logbus::log::{AppendOptions, BatchToAppend, Log, RecoverySpec};
use logbus::model::TimestampMs;
use logbus::state::metadata::ConfigKind;
use logbus::wire::batch::BatchHeader;
use logbus::wire::records::metadata::{ConfigRecord, MetadataRecord};

use crate::support::harness::{Broker, command_result, free_port, logbus, wait_for_exit};
use crate::support::test_client::{TestClient, batch_of};

fn files(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let contents = |path: PathBuf| {
        if path.is_dir() { files(&path) } else { BTreeMap::from([(path.clone(), fs::read(path).unwrap())]) }
    };
    fs::read_dir(dir).unwrap().flat_map(|entry| contents(entry.unwrap().path())).collect()
}

/// Appends the record with which Kafka enables tiered storage for a topic, and removes logbus's own files.
fn enable_tiering_as_kafka(data: &Path, topic: &str) {
    let record = MetadataRecord::ConfigRecord(ConfigRecord {
        resource_type: ConfigKind::Topic.code(),
        resource_name: topic.to_owned(),
        name: "remote.storage.enable".to_owned(),
        value: Some("true".to_owned()),
    });
    let now = TimestampMs::now();
    let (mut log, _) =
        Log::open(&data.join("__cluster_metadata-0"), Arc::default(), RecoverySpec::default(), now).unwrap();
    let bytes = batch_of(&record.to_value(0), now);
    let batch = BatchToAppend { header: BatchHeader::parse(&bytes).unwrap(), bytes: &bytes };
    log.append(&[batch], log.latest_epoch().unwrap(), now, &AppendOptions::default()).unwrap();
    for file in fs::read_dir(data).unwrap().map(Result::unwrap) {
        if file.file_name().to_string_lossy().starts_with("logbus-") {
            fs::remove_file(file.path()).unwrap();
        }
    }
}

#[test]
fn topic_with_tiered_storage_fails_startup_before_any_file_changes() {
    let mut broker = Broker::start();
    let client = TestClient::connect(&broker.bootstrap());
    client.create("archive", 1, &[]);
    assert_eq!(client.produce("archive", 0, batch_of(b"old", TimestampMs::now())).error_code, 0);
    assert!(broker.terminate().success());
    enable_tiering_as_kafka(&broker.data(), "archive");
    let before = files(&broker.data());

    let listener = format!("PLAINTEXT://127.0.0.1:{}", free_port());
    let mut command = logbus(["broker", "--admin-listener", "none", "--listener", &listener, "--data-dir"]);
    let mut child = command.arg(broker.data()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    if wait_for_exit(&mut child).is_none() {
        child.kill().unwrap();
    }
    let refused = command_result(child.wait_with_output().unwrap());
    assert!(refused.code != 0 && refused.err.contains("remote.storage.enable=true: archive"), "{}", refused.err);
    assert!(files(&broker.data()) == before, "a file changed");
}
