//! Directories with tiered topics: when logbus takes them over, and when it refuses.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use logbus_log::{AppendOptions, BatchToAppend, Log, RecoverySpec};
use logbus_model::TimestampMs;
use logbus_state::metadata::ConfigKind;
use logbus_wire::batch::BatchHeader;
use logbus_wire::records::metadata::{ConfigRecord, MetadataRecord};

use crate::support::harness::{Broker, CommandResult, command_result, free_port, logbus};
use crate::support::node::Node;
use crate::support::test_client::{TestClient, batch_of};

const ENABLE: &str = "remote.log.storage.system.enable=true";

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

/// Returns a stopped broker whose directory looks as if Kafka had tiered the topic `archive`.
fn left_by_kafka(overrides: &[&str]) -> Broker {
    let mut broker = Broker::with(overrides);
    let client = TestClient::connect(&broker.bootstrap());
    client.create("archive", 1, &[]);
    assert_eq!(client.produce("archive", 0, batch_of(b"old", TimestampMs::now())).error_code, 0);
    assert!(broker.terminate().success());
    enable_tiering_as_kafka(&broker.data(), "archive");
    let cache = broker.data().join("remote-log-index-cache");
    fs::create_dir(&cache).unwrap();
    fs::write(cache.join("0_AAAAAAAAAAAAAAAAAAAAAQ.index"), [0; 8]).unwrap();
    broker
}

/// Starts a broker that must exit, and returns its standard error.
fn refusal(data: &Path, overrides: &[&str]) -> String {
    let listener = format!("PLAINTEXT://127.0.0.1:{}", free_port());
    let mut command = logbus(["broker", "--admin-listener", "none", "--listener", &listener, "--data-dir"]);
    command.arg(data).args(overrides.iter().flat_map(|setting| ["--override", setting]));
    let refused = Node::spawn(command).wait_for_exit();
    assert_ne!(refused.code, 0, "{}", refused.err);
    refused.err
}

/// Returns the settings of Aiven's plugin for a directory.
fn plugin(root: &Path) -> Vec<String> {
    vec![
        ENABLE.to_owned(),
        "remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager".to_owned(),
        "rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage".to_owned(),
        format!("rsm.config.storage.root={}", root.display()),
        "rsm.config.key.prefix=prod/".to_owned(),
    ]
}

fn run(broker: &Broker, words: &[&str]) -> CommandResult {
    command_result(logbus(words).args(["-b", &broker.bootstrap()]).output().unwrap())
}

#[test]
fn a_node_that_cannot_read_its_tiered_topic_fails_startup_before_any_file_changes() {
    let broker = left_by_kafka(&[]);
    let before = files(&broker.data());
    for (overrides, reason) in [
        (&[][..], "Set remote.log.storage.system.enable=true"),
        (&[ENABLE], "set logbus.remote.storage.url"),
        (&[ENABLE, "rsm.config.encryption.enabled=true"], "encrypted segments"),
    ] {
        let error = refusal(&broker.data(), overrides);
        assert!(error.contains("remote.storage.enable=true: archive") && error.contains(reason), "{error}");
    }
    let error = refusal(&broker.data(), &[ENABLE, "logbus.remote.storage.url=bucket/prod"]);
    assert!(error.contains("invalid logbus.remote.storage.url"), "{error}");
    assert!(files(&broker.data()) == before, "a file changed");
}

#[test]
fn a_node_with_another_plugin_starts_with_a_warning_and_refuses_tiered_topics() {
    let broker = Broker::with(&[ENABLE, "remote.log.storage.manager.class.name=a.Mine", "rsm.config.dir=/tier"]);
    assert!(!broker.wait_for_log("tiered storage is off").contains("unknown setting"));
    let refused = run(&broker, &["topics", "create", "t", "--config", "remote.storage.enable=true"]);
    assert!(refused.code != 0 && refused.err.contains("Tiered Storage functionality is disabled"), "{refused:?}");
}

#[test]
fn the_settings_of_aivens_plugin_suffice_to_start_and_to_pass_migrate_check() {
    let root = tempfile::tempdir().unwrap();
    let settings = plugin(root.path());
    let mut broker = left_by_kafka(&settings.iter().map(String::as_str).collect::<Vec<_>>());
    broker.restart();
    assert_eq!(TestClient::connect(&broker.bootstrap()).read("archive", 0, 1), [b"old"]);
    assert_eq!(files(&broker.data().join("remote-log-index-cache")).len(), 1);

    let check = |more: &str| {
        let file = root.path().join("server.properties");
        let node =
            "process.roles=broker,controller\nnode.id=1\nlisteners=PLAINTEXT://127.0.0.1:1,CONTROLLER://127.0.0.1:2";
        fs::write(&file, format!("{node}\n{}\n{more}", settings.join("\n"))).unwrap();
        run(&broker, &["migrate", "check", file.to_str().unwrap()]).out
    };
    let readable = format!(
        "WARN  tiered storage  node 1: according to the files, logbus can read archive from file://{}/prod/",
        root.path().display()
    );
    let unreadable = "FAIL  tiered storage  node 1: logbus cannot read the remote segments of archive";
    for (report, expected) in [
        (check(""), readable.as_str()),
        (check("rsm.config.encryption.enabled=true"), unreadable),
        (check("logbus.remote.storage.url=file:///elsewhere"), unreadable),
        (run(&broker, &["migrate", "check"]).out, "FAIL  tiered storage  node 1: cannot check the bucket of archive"),
    ] {
        assert!(report.contains(expected), "{report}");
    }
}
