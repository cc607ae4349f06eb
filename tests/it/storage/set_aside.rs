//! Records that were set aside or lost: how they are reported, when they are deleted, and how they are restored.

use std::fs;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use logbus_log::files::{REPLICATION_OFFSET_CHECKPOINT, stray_dir_name};
use logbus_model::{Offset, TimestampMs, TopicName, TopicPartition};
use logbus_removal::set_aside::{self, Manifest, Offsets, Tail};
use logbus_removal::{DeleteCause, SetAsideCause};
use logbus_set_aside::{Entry, follow_log_start};
use serde_json::Value;

use crate::support::harness::{Broker, CommandResult, command_result, logbus, repository, wait_until};
use crate::support::http::{cluster, get};
use crate::support::node_cluster::NodeCluster;
use crate::support::test_client::{TestClient, batch_of};

const QUICK_CHECKS: [&str; 2] = ["log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"];

fn run(broker: &Broker, line: &str) -> CommandResult {
    command_result(logbus(line.split(' ')).args(["-b", &broker.bootstrap()]).output().unwrap())
}

fn storage(broker: &Broker, args: &[&str]) -> CommandResult {
    command_result(logbus(["storage", "set-aside"]).arg(broker.data()).args(args).output().unwrap())
}

fn data(result: &CommandResult) -> Value {
    let document: Value = serde_json::from_str(&result.out).unwrap_or_else(|_| panic!("{}{}", result.out, result.err));
    document["data"].clone()
}

fn listed(broker: &Broker) -> Vec<Value> {
    data(&storage(broker, &["-o", "json"])).as_array().unwrap().clone()
}

fn id_of(broker: &Broker, reason: &str) -> String {
    listed(broker).iter().find(|row| row["reason"] == reason).unwrap()["id"].as_str().unwrap().to_owned()
}

fn produce(broker: &Broker, topic: &str, values: &[&str]) {
    let client = TestClient::connect(&broker.bootstrap());
    for value in values {
        assert!(
            wait_until(|| client.produce(topic, 0, batch_of(value.as_bytes(), TimestampMs::now())).error_code == 0)
        );
    }
}

fn read(broker: &Broker, topic: &str, count: usize) -> Vec<String> {
    let values = TestClient::connect(&broker.bootstrap()).read(topic, 0, count);
    values.into_iter().map(|value| String::from_utf8(value).unwrap()).collect()
}

/// Returns a stopped broker whose topics have the records a, b and c.
fn stopped_with(topics: &[&str]) -> Broker {
    let mut broker = Broker::with(&QUICK_CHECKS);
    for topic in topics {
        TestClient::connect(&broker.bootstrap()).create(topic, 1, &[]);
        produce(&broker, topic, &["a", "b", "c"]);
    }
    broker.terminate();
    broker
}

fn manifest(reason: SetAsideCause) -> Manifest {
    Manifest::new(reason, Offset(0), TimestampMs::now())
}

/// Sets a copy of a topic's log aside, and returns its directory.
fn set_copy_aside(broker: &Broker, topic: &str, manifest: Manifest) -> PathBuf {
    let partition = TopicPartition::new(TopicName::new(topic).unwrap(), 0);
    let (copy, stray) = (broker.data().join("copy"), broker.data().join(stray_dir_name(&partition)));
    fs::create_dir(&copy).unwrap();
    for file in fs::read_dir(broker.data().join(partition.to_string())).unwrap().flatten() {
        fs::copy(file.path(), copy.join(file.file_name())).unwrap();
    }
    set_aside::replica(&copy, &stray, &partition, manifest).unwrap();
    stray
}

/// Returns the exit code of `health`, its findings' IDs and its output.
fn health(broker: &Broker) -> (i32, Vec<String>, String) {
    let result = run(broker, "health --sample 0 --disk 100 --strict -o json");
    let checks = data(&result);
    let findings = checks.as_array().unwrap().iter().flat_map(|check| check["findings"].as_array().unwrap());
    (result.code, findings.map(|found| found["id"].as_str().unwrap().to_owned()).collect(), result.out)
}

#[test]
fn a_loss_fails_every_frontend_until_it_is_discarded_and_a_routine_cause_fails_none() {
    let mut broker = stopped_with(&["moved", "orders", "twice"]);
    set_copy_aside(&broker, "moved", manifest(SetAsideCause::NotAssigned));
    set_copy_aside(&broker, "twice", manifest(SetAsideCause::Duplicate));
    let lost = Some(Offsets { first: 3, end: 10 });
    set_copy_aside(&broker, "orders", Manifest { lost, ..manifest(SetAsideCause::Diverged) });
    broker.restart();

    assert!(
        wait_until(|| health(&broker).1 == ["records-lost:orders-0", "records-set-aside:1"]),
        "{:?}",
        health(&broker)
    );
    let (code, _, output) = health(&broker);
    assert!(code == 5 && output.contains("orders-0 lost the committed offsets 3 to 9"), "{output}");
    assert!(run(&broker, "top --once -o json").out.contains("records-lost:orders-0"));
    assert!(get(&broker, &format!("{}/health", cluster(&broker))).body.contains("records-lost:orders-0"));
    assert!(get(&broker, "/metrics").body.contains("\nlogbus_log_lost_records 7\n"));

    for reason in ["diverged", "duplicate"] {
        assert_eq!(storage(&broker, &["--discard", &id_of(&broker, reason), "--execute"]).code, 0);
    }
    assert!(wait_until(|| health(&broker).0 == 0), "{:?}", health(&broker));
    assert!(health(&broker).2.contains("(not-assigned)"));
}

#[test]
fn what_is_set_aside_expires_and_follows_retention_and_delete_records() {
    let mut broker = stopped_with(&["trimmed", "retained", "expired", "foreign"]);
    let [trimmed, retained, expired, foreign] = ["trimmed", "retained", "expired", "foreign"]
        .map(|topic| set_copy_aside(&broker, topic, manifest(SetAsideCause::NotAssigned)));
    fs::remove_file(foreign.join(set_aside::MANIFEST_FILE)).unwrap();
    broker.restart();
    let change = |line: &str| assert!(wait_until(|| run(&broker, line).code == 0), "{}", run(&broker, line).err);

    change("topics trim trimmed --offset 2 --yes");
    assert!(wait_until(|| Manifest::read(&trimmed).unwrap().unwrap().log_start == 2));
    change("topics trim trimmed --offset 3 --yes");
    change("configs set --topic retained retention.ms=1 --yes");
    assert!(wait_until(|| !trimmed.exists() && !retained.exists()), "{}", broker.log());
    assert!(expired.exists());
    change("configs set --all-brokers logbus.log.set.aside.retention.ms=0 --yes");
    assert!(wait_until(|| !expired.exists()));
    assert!(foreign.exists());
}

#[test]
fn a_clean_shutdown_leaves_no_file_of_a_stray_replica_that_kafka_would_trust() {
    let mut broker = stopped_with(&["orders"]);
    let stray = set_copy_aside(&broker, "orders", manifest(SetAsideCause::NotAssigned));
    fs::write(stray.join("leader-epoch-checkpoint"), [0; 9]).unwrap();
    let names = || fs::read_dir(&stray).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    let is_trusted = |name: String| name.ends_with("index") || name == "leader-epoch-checkpoint";
    assert!(names().any(|name| name.ends_with(".index")));
    broker.restart();
    broker.terminate();
    assert!(broker.data().join(".kafka_cleanshutdown").exists() && !names().any(is_trusted));

    assert_eq!(storage(&broker, &["--restore", &id_of(&broker, "not-assigned")]).code, 0);
    broker.restart();
    assert_eq!(read(&broker, "orders", 3), ["a", "b", "c"]);
}

#[test]
fn a_restored_replica_replaces_the_log_which_can_be_restored_in_turn() {
    let mut broker = stopped_with(&["orders", "recreated"]);
    set_copy_aside(&broker, "orders", manifest(SetAsideCause::NotAssigned));
    let other = set_copy_aside(&broker, "recreated", manifest(SetAsideCause::UnknownTopic));
    fs::write(other.join("partition.metadata"), "version: 0\ntopic_id: AAAAAAAAAAAAAAAAAAAABQ").unwrap();
    broker.restart();
    produce(&broker, "orders", &["d"]);
    let id = id_of(&broker, "not-assigned");
    assert!(storage(&broker, &["--restore", &id]).err.contains("a running broker uses"));
    broker.terminate();
    assert!(storage(&broker, &["--restore", &id_of(&broker, "unknown-topic")]).err.contains("was recreated"));

    let before = listed(&broker);
    let preview = storage(&broker, &["--restore", &id, "--dry-run"]);
    assert!(preview.out.starts_with("Would restore offsets 0 to 2 of orders-0\nWould set aside"), "{preview:?}");
    assert_eq!(listed(&broker), before);

    let checkpoint = broker.data().join(REPLICATION_OFFSET_CHECKPOINT);
    fs::set_permissions(&checkpoint, fs::Permissions::from_mode(0o640)).unwrap();
    assert_eq!(data(&storage(&broker, &["--restore", &id, "-o", "json"]))["last_offset"], 2);
    assert_eq!(checkpoint.metadata().unwrap().mode() & 0o777, 0o640);
    broker.restart();
    produce(&broker, "orders", &["e"]);
    assert_eq!(read(&broker, "orders", 4), ["a", "b", "c", "e"]);
    assert!(!health(&broker).2.contains("records-lost"));

    broker.kill();
    assert_eq!(storage(&broker, &["--restore", &id_of(&broker, "replaced")]).code, 0);
    broker.restart();
    produce(&broker, "orders", &["f"]);
    assert_eq!(read(&broker, "orders", 5), ["a", "b", "c", "d", "f"]);
}

#[test]
fn a_tail_is_dumped_on_its_own_and_restored_in_place_of_later_records() {
    let mut broker = stopped_with(&["orders"]);
    produce_after_restart(&mut broker, "later");
    // The records a to c and `later` become a tail from offset 1, and other records take their place.
    let log = broker.data().join("orders-0");
    let segment = log.join(format!("{:020}.log", 0));
    let (original, position) = (fs::read(&segment).unwrap(), batch_of(b"a", TimestampMs::now()).len());
    let tail = Tail::begin(&log, &Manifest { truncated_to: Some(1), ..manifest(SetAsideCause::Diverged) }).unwrap();
    tail.split_off(&segment, position as u64, &format!("{:020}.log", 1)).unwrap();
    for file in fs::read_dir(&log).unwrap().flatten().map(|file| file.path()) {
        if file.extension().is_some_and(|suffix| suffix != "log" && suffix != "metadata") {
            fs::remove_file(file).unwrap();
        }
    }
    for name in [REPLICATION_OFFSET_CHECKPOINT, "recovery-point-offset-checkpoint", "logbus-written-offset-checkpoint"]
    {
        let _ = fs::remove_file(broker.data().join(name));
    }
    produce_after_restart(&mut broker, "instead");

    let dump = |path: &Path| command_result(logbus(["dump-log", "-p"]).arg(path).output().unwrap()).out;
    let (of_log, of_tail) = (dump(log.as_path()), dump(tail.dir().unwrap()));
    assert!(of_log.contains("instead") && !of_log.contains("later") && of_tail.contains("later"), "{of_log}{of_tail}");

    let before = fs::read(&segment).unwrap();
    let preview = data(&storage(&broker, &["--restore", &id_of(&broker, "diverged"), "--dry-run", "-o", "json"]));
    assert_eq!((preview["first_offset"].as_i64(), preview["last_offset"].as_i64()), (Some(1), Some(3)));
    assert_eq!(preview["replaced_bytes"], before.len() - position);
    assert_eq!((fs::read(&segment).unwrap(), listed(&broker).len()), (before, 1));

    let restored = storage(&broker, &["--restore", &id_of(&broker, "diverged")]);
    assert!(restored.out.starts_with("Restored offsets 1 to 3 of orders-0\n"), "{}{}", restored.out, restored.err);
    assert_eq!(fs::read(&segment).unwrap(), original[..position]);
    broker.restart();
    produce(&broker, "orders", &["new"]);
    assert_eq!(read(&broker, "orders", 5), ["a", "b", "c", "later", "new"]);
    let rows = listed(&broker);
    assert!(rows.len() == 1 && dump(rows[0]["path"].as_str().unwrap().as_ref()).contains("instead"), "{rows:?}");
}

/// Returns three running nodes whose topic `orders` has the records `kept` and `later`. Node 2 has set aside `lost`.
fn replicated_with_a_lost_record() -> NodeCluster {
    let mut cluster = NodeCluster::start(3, "");
    cluster.tool("topics create orders --assignment 2:1");
    cluster.produce(2, "orders", b"kept");
    cluster.nodes[1].stop();
    cluster.produce(2, "orders", b"lost");
    cluster.nodes[2].stop();
    cluster.nodes[1].restart();
    let elect = || logbus(["partitions", "elect", "orders:0", "--unclean", "--yes", "-b", cluster.address(0)]).output();
    assert!(wait_until(|| elect().is_ok() && cluster.isr(0, "orders") == [1]));
    cluster.produce(1, "orders", b"later");
    cluster.nodes[2].restart();
    cluster.wait_for_isr("orders", &[1, 2]);
    cluster
}

/// Runs `storage set-aside` for node 2.
fn storage_of(cluster: &NodeCluster, args: &[&str]) -> CommandResult {
    command_result(logbus(["storage", "set-aside"]).arg(cluster.nodes[2].path("data")).args(args).output().unwrap())
}

/// Runs a command line that starts with `logbus` and may end with a redirection, in the directory of node 2.
fn run_line(cluster: &NodeCluster, line: &str) {
    let (words, file) = line.split_once(" > ").map_or((line, None), |(words, file)| (words, Some(file)));
    let mut command = logbus(words.split_whitespace().skip(1));
    command.current_dir(cluster.nodes[2].path("")).env("LOGBUS_BOOTSTRAP_SERVER", cluster.address(0));
    let result = command_result(command.output().unwrap());
    assert_eq!(result.code, 0, "{line}: {result:?}");
    if let Some(file) = file {
        fs::write(cluster.nodes[2].path(file), result.out).unwrap();
    }
}

#[test]
fn the_manual_writes_the_lost_records_of_a_replicated_partition_back_while_all_nodes_run() {
    let cluster = replicated_with_a_lost_record();
    let entry = data(&storage_of(&cluster, &["-o", "json"]))[0].clone();
    let page = fs::read_to_string(repository().join("docs/tools/offline-repair.md")).unwrap();
    let section = page.split("### Write them back\n").nth(1).unwrap();
    let commands = section.split("```text\n").nth(1).unwrap().split("```").next().unwrap();
    let commands = commands.replace("TOPIC", "orders").replace("PARTITION", "0");
    let commands = commands.replace("PATH", entry["path"].as_str().unwrap());
    commands.lines().for_each(|line| run_line(&cluster, line));
    assert_eq!(cluster.client(0).read("orders", 0, 3), [&b"kept"[..], b"later", b"lost"]);
}

#[test]
fn a_restore_on_a_follower_prints_the_commands_that_write_the_records_back() {
    let mut cluster = replicated_with_a_lost_record();
    cluster.nodes[2].stop();
    let restored = storage_of(&cluster, &["--restore", storage_of(&cluster, &["-o", "name"]).out.trim()]);
    assert_eq!(restored.code, 0, "{restored:?}");
    restored.err.lines().filter(|line| line.starts_with("  logbus ")).for_each(|line| run_line(&cluster, line));
    cluster.nodes[2].restart();
    cluster.wait_for_isr("orders", &[1, 2]);
    assert_eq!(cluster.client(0).read("orders", 0, 3), [&b"kept"[..], b"later", b"lost"]);
}

#[test]
fn restored_records_keep_their_offsets_if_the_partition_is_first_reassigned_to_their_broker() {
    let mut cluster = replicated_with_a_lost_record();
    cluster.tool("partitions reassign move orders:0 --replicas 2 --execute");
    cluster.nodes[2].stop();
    let restored = storage_of(&cluster, &["--restore", storage_of(&cluster, &["-o", "name"]).out.trim()]);
    assert_eq!(restored.code, 0, "{restored:?}");
    cluster.nodes[2].restart();
    cluster.nodes[2].wait_for_status("ready");
    cluster.produce(2, "orders", b"new");
    cluster.tool("partitions reassign move orders:0 --replicas 2,1 --execute");
    cluster.nodes[2].stop();
    assert_eq!(cluster.client(0).read("orders", 0, 3), [&b"kept"[..], b"lost", b"new"]);
}

#[test]
fn several_entries_are_discarded_at_once_unless_an_id_is_unknown() {
    let broker = stopped_with(&["a", "b", "c"]);
    for topic in ["a", "b", "c"] {
        set_copy_aside(&broker, topic, manifest(SetAsideCause::NotAssigned));
    }
    let ids = Vec::from_iter(listed(&broker).iter().map(|row| row["id"].as_str().unwrap().to_owned()));
    assert_eq!(storage(&broker, &["--discard", &format!("{},unknown", ids[0]), "--execute"]).code, 1);
    assert!(storage(&broker, &["--discard", &ids[0]]).err.contains("add --execute"));
    assert_eq!(listed(&broker).len(), 3);

    let discarded = storage(&broker, &["--discard", &ids[..2].join(","), "--discard", &ids[0], "--execute"]);
    assert_eq!(discarded.code, 0, "{discarded:?}");
    assert_eq!(storage(&broker, &["-o", "name"]).out.trim(), ids[2]);
}

#[test]
fn a_migration_to_kafka_warns_until_what_is_set_aside_is_discarded() {
    let mut broker = stopped_with(&["orders"]);
    set_copy_aside(&broker, "orders", manifest(SetAsideCause::NotAssigned));
    broker.restart();
    let check = || run(&broker, "migrate check --to kafka");
    assert!(wait_until(|| check().code == 0 && check().out.contains("WARN  set aside")), "{:?}", check());
    assert!(check().out.contains(&format!("logbus storage set-aside {}", broker.data().display())), "{:?}", check());
    assert_eq!(storage(&broker, &["--discard", &id_of(&broker, "not-assigned"), "--yes"]).code, 0);
    assert!(wait_until(|| !check().out.contains("set aside")));
}

#[test]
fn what_the_broker_removes_from_a_set_aside_replica_is_no_damage() {
    let root = tempfile::tempdir().unwrap();
    let stray = root.path().join(stray_dir_name(&TopicPartition::new(TopicName::new("t").unwrap(), 0)));
    fs::create_dir(&stray).unwrap();
    for file in fs::read_dir(repository().join("tests/data/fixtures/segments/kafka-log/t-0")).unwrap().flatten() {
        fs::copy(file.path(), stray.join(file.file_name())).unwrap();
    }
    manifest(SetAsideCause::NotAssigned).write(&stray).unwrap();
    let entry = || Entry::read(&stray).unwrap().unwrap();
    let dump = |options: &[&str]| {
        let result = command_result(logbus(["dump-log"]).arg(root.path()).args(options).output().unwrap());
        assert_eq!(result.code, 0, "{result:?}");
        result.out
    };

    // The second segment starts at offset 54.
    follow_log_start(&entry(), 56, &[]).unwrap();
    dump(&[]);
    let records = dump(&["-p", "-o", "csv", "--columns", "offset,deleted", "--to-offset", "56"]);
    assert_eq!(records, "OFFSET,DELETED\n54,yes\n55,yes\n56,\n");
    entry().delete_oldest(1, DeleteCause::OutOfSpace).unwrap();
    dump(&[]);
    entry().force_recovery().unwrap();
    dump(&[]);
    Manifest { lost: Some(Offsets { first: 1, end: 2 }), ..manifest(SetAsideCause::Diverged) }.write(&stray).unwrap();
    entry().delete_oldest(usize::MAX, DeleteCause::Retention).unwrap();
    dump(&[]);
}

fn produce_after_restart(broker: &mut Broker, value: &str) {
    broker.restart();
    produce(broker, "orders", &[value]);
    broker.terminate();
}
