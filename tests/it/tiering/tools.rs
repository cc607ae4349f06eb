//! What the tools report about a bucket that fails, and about a migration back to Kafka.

use std::process::{Command, Stdio};

use super::*;
use crate::support::harness::{CommandResult, collect, signal_term, wait_for_output};

const HINT: &str = "hint: the broker's log has the cause";
/// A time between the second and the third record.
const REMOTE_TIME: &str = "2020-09-13T12:26:41.500Z";

fn command(tiered: &Tiered, line: &str) -> Command {
    let mut command = logbus(line.split_whitespace());
    command.args(["-b", tiered.cluster.address(0)]).current_dir(tiered.root.path());
    command
}

fn run(tiered: &Tiered, line: &str) -> CommandResult {
    command_result(command(tiered, line).output().unwrap())
}

/// Asserts that every read of the remote part fails with `error`, and points to the leader's log.
fn assert_reads_fail(tiered: &Tiered, error: ErrorCode) {
    let reads = [
        ("consume t --from-beginning --until end".to_owned(), 1),
        ("consume t --from-beginning -n 1".to_owned(), 1),
        ("consume t --from-beginning --idle 900ms".to_owned(), 1),
        (format!("consume t --from {REMOTE_TIME} --until end"), 1),
        (format!("consume t --until {REMOTE_TIME}"), 1),
        (format!("groups reset-offsets g --topic t --to-datetime {REMOTE_TIME}"), 1),
        (format!("offsets get t --at {REMOTE_TIME}"), 1),
        ("topics skew t --window 15000d".to_owned(), 4),
        ("topics skew t".to_owned(), 1),
        ("backup create saved --topic t".to_owned(), 1),
        ("copy t u --create-topics".to_owned(), 1),
    ];
    let mut commands: Vec<_> = reads.iter().map(|(line, code)| (command(tiered, line), *code)).collect();
    let mut sql = command(tiered, "sql");
    sql.arg("SELECT max(value) FROM t");
    commands.push((sql, 1));
    for (mut command, code) in commands {
        let result = command_result(command.args(["--timeout", "1s"]).output().unwrap());
        let names_cause = result.err.contains(error.message()) && result.err.contains(HINT);
        assert!(result.code == code && names_cause, "{:?}: {result:?}", command.get_args());
    }
}

#[test]
fn bounded_reads_fail_while_the_bucket_is_down() {
    let (tiered, _client) = Tiered::filled();
    tiered.set_bucket_down(true);
    assert_reads_fail(&tiered, ErrorCode::KafkaStorageError);
}

#[test]
fn an_unbounded_consume_warns_while_the_bucket_is_down_and_then_resumes() {
    let (tiered, _client) = Tiered::filled();
    tiered.set_bucket_down(true);
    let mut follow = command(&tiered, "consume t --from-beginning --timeout 1s");
    let mut child = follow.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (out, err) = (collect(child.stdout.take().unwrap()), collect(child.stderr.take().unwrap()));
    let has_warned = wait_until(|| err.lock().unwrap().contains(HINT));
    tiered.set_bucket_down(false);
    let has_resumed = wait_until(|| out.lock().unwrap().lines().count() == 23);
    signal_term(child.id());
    let status = child.wait().unwrap();
    let err = wait_for_output(&err);
    assert!(has_warned && has_resumed && status.success(), "{err}");
    assert_eq!(err.matches("warning: cannot fetch t-0: Disk error").count(), 1, "{err}");
}

#[test]
fn reads_of_a_missing_object_point_to_the_leaders_log() {
    let (tiered, _client) = Tiered::filled();
    fs::remove_file(&tiered.objects()[0]).unwrap();
    assert_reads_fail(&tiered, ErrorCode::UnknownServerError);
}

#[test]
fn a_url_with_a_missing_slash_is_not_taken_for_a_directory() {
    let directory = tempfile::tempdir().unwrap();
    for line in
        ["backup create", "backup list", "backup verify", "backup restore", "backup prune --keep 1d", "dump-log"]
    {
        for url in ["s3:/logbus/one", "s3:logbus/one"] {
            let mut command = logbus(line.split(' ').chain([url]));
            command.current_dir(directory.path()).env("LOGBUS_BOOTSTRAP_SERVER", "127.0.0.1:1");
            let result = command_result(command.output().unwrap());
            assert!(result.code == 2 && result.err.contains("it must start with s3://"), "{line} {url}: {result:?}");
        }
    }
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
}

#[test]
fn a_migration_to_kafka_needs_aivens_plugin_for_the_same_bucket() {
    let tiered = Tiered::start(1, "");
    let own = fs::read_to_string(tiered.cluster.nodes[0].config()).unwrap();
    let expect = |line: &str, more: &str, code: i32, text: &str| {
        fs::write(tiered.root.path().join("k.properties"), format!("{own}\n{more}")).unwrap();
        let result = run(&tiered, &format!("migrate {line} --to kafka"));
        assert!(result.code == code && result.out.contains(text), "{line} with {more}: {result:?}");
    };
    let check = "check k.properties";
    expect("check", "", 5, "Kafka does not start with remote.log.storage.system.enable=true");
    expect(check, "", 5, "Kafka does not start with remote.log.storage.system.enable=true");
    expect(check, "remote.log.storage.system.enable=false", 0, "no topic uses it");

    tiered.create("t", "-p 1");
    let root = format!("rsm.config.storage.root={}", tiered.bucket().display());
    let plugin = [
        "remote.log.storage.manager.class.name=io.aiven.kafka.tieredstorage.RemoteStorageManager",
        "remote.log.storage.manager.class.path=/opt/tiers/*",
        "remote.log.metadata.manager.listener.name=PLAINTEXT",
        "rsm.config.storage.backend.class=io.aiven.kafka.tieredstorage.storage.filesystem.FileSystemStorage",
        "rsm.config.chunk.size=4194304",
        &root,
    ];
    let all = plugin.join("\n");
    assert!(wait_until(|| run(&tiered, "migrate status").code == 0));
    expect(check, &all, 0, "according to the files, Kafka can read t from file://");
    expect("check", "", 5, "cannot check that Kafka has a plugin for t");
    expect("plan k.properties", "", 5, "Kafka cannot read the remote segments of t: the file does not set");
    for line in plugin {
        expect(check, &all.replace(line, ""), 5, line.split('=').next().unwrap());
    }
    for (more, problem) in [
        ("rsm.config.key.prefix=other/", "but the plugin's settings name"),
        ("rsm.config.storage.root=/other\nlogbus.remote.storage.url=file:///other", "the broker runs with"),
        ("remote.log.metadata.manager.listener.name=OTHER", "no such listener"),
        ("remote.log.storage.system.enable=false", "is not true"),
    ] {
        expect(check, &format!("{all}\n{more}"), 5, problem);
    }
}

#[test]
fn a_quiet_topic_that_is_only_in_the_bucket_has_a_last_record_and_is_stale() {
    let (tiered, client) = Tiered::filled();
    tiered.cluster.tool("configs set --topic t local.retention.ms=1 --yes");
    wait_for_offset(&client, EARLIEST_LOCAL, 23);
    for line in ["topics list -o json", "report stale -o json"] {
        let result = tiered.run(line);
        let document: serde_json::Value = serde_json::from_str(&result.out).unwrap_or_else(|_| panic!("{result:?}"));
        let topic = document["data"].as_array().unwrap().iter().find(|topic| topic["name"] == "t");
        assert_eq!(topic.map(|topic| &topic["last_record_ms"]), Some(&timestamp_of(22).into()), "{line}: {document}");
    }
}
