//! `logbus backup` with URLs, `backup prune`, and tiered storage in backups. `make test-buckets` uses a real S3 store.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::{Value, json};

use crate::support::harness::{Broker, CommandResult, command_result, logbus, repository, run_with_stdin};

const DAY_MS: i64 = 86_400_000;

fn command(broker: &Broker, words: &str) -> Command {
    let mut command = logbus(words.split(' '));
    command.env("LOGBUS_BOOTSTRAP_SERVER", broker.bootstrap());
    command
}

fn run(broker: &Broker, words: &str) -> CommandResult {
    command_result(command(broker, words).output().unwrap())
}

fn done(broker: &Broker, words: &str) -> CommandResult {
    let ran = run(broker, words);
    assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
    ran
}

/// Produces one batch, whose value is its age in days.
fn produce(broker: &Broker, topic: &str, age_days: i64) {
    let timestamp = logbus_model::TimestampMs::now().0 - age_days * DAY_MS;
    let line = json!({"key": age_days.to_string(), "value": format!("d{age_days}"), "timestamp": timestamp});
    let words = format!("produce {topic} --input-format json --allow-partial");
    let ran = run_with_stdin(&mut command(broker, &words), &format!("{line}\n"));
    assert_eq!(ran.code, 0, "{}", ran.err);
}

fn values(broker: &Broker, topic: &str) -> Vec<String> {
    done(broker, &format!("consume {topic} --from-beginning --until end -q")).out.lines().map(str::to_owned).collect()
}

fn file_url(directory: &Path) -> String {
    format!("file://{}/new/backup", directory.display())
}

/// Commit 2db60cb7 stored it (format 7). Its manifest has format 2, like that of a backup in a bucket.
#[test]
fn a_stored_pruned_backup_is_restored() {
    let (broker, temp) = (Broker::start(), tempfile::tempdir().unwrap());
    let archive = repository().join("tests/data/fixtures/transfers/format-7.tar.gz");
    assert!(Command::new("tar").arg("-C").arg(temp.path()).arg("-xzf").arg(archive).status().unwrap().success());
    let restored = done(&broker, &format!("backup restore {}/pruned --execute", temp.path().display()));
    assert!(restored.err.contains("lacks 1 older record"), "{}", restored.err);
    assert_eq!(values(&broker, "clicks"), ["first", "second"]);
}

#[test]
fn a_pruned_backup_keeps_what_its_topics_keep_and_restores_groups_in_place() {
    let (broker, temp) = (Broker::with(&["log.initial.task.delay.ms=3600000"]), tempfile::tempdir().unwrap());
    let url = file_url(temp.path());
    for (topic, config) in [("week", "retention.ms=604800000"), ("table", "cleanup.policy=compact")] {
        done(&broker, &format!("topics create {topic} -p 1 -c {config}"));
        [40, 20, 5].into_iter().for_each(|age_days| produce(&broker, topic, age_days));
    }
    done(&broker, "groups reset-offsets app --topic week --to-offset 3 --create --execute");
    done(&broker, &format!("backup create {url}"));

    assert!(run(&broker, &format!("backup prune {url} --keep 30 --execute")).err.contains("add a unit"));
    let plan = done(&broker, &format!("backup prune {url} --keep 30d")).out;
    assert!(plan.contains("would remove 1 record") && plan.contains("cleanup.policy=compact"), "{plan}");
    let pruned = done(&broker, &format!("backup prune {url} --keep 1d --execute -o json")).out;
    let topics = serde_json::from_str::<Value>(&pruned).unwrap()["data"]["topics"].take();
    assert_eq!([&topics[0]["records"], &topics[1]["records"]], [0, 2]);
    assert_eq!(topics[1]["kept_by"], "retention.ms=604800000");

    produce(&broker, "week", 0);
    done(&broker, &format!("backup create {}/new/backup", temp.path().display()));
    done(&broker, &format!("backup verify {url}"));

    let target = Broker::start();
    let restored = done(&target, &format!("backup restore {url} --rename *=new.* --execute"));
    assert!(restored.err.contains("lacks 2 older records that `backup prune` removed"), "{}", restored.err);
    assert_eq!(values(&target, "new.week"), ["d5", "d0"]);
    assert_eq!(values(&target, "new.table"), ["d40", "d20", "d5"]);
    let offsets = done(&target, "groups reset-offsets app --topic new.week --to-current -o json").out;
    assert_eq!(serde_json::from_str::<Value>(&offsets).unwrap()["data"]["moves"][0]["committed"], 1);
}

#[test]
fn the_metadata_of_tiered_storage_moves_only_by_name() {
    const TOPIC: &str = "__remote_log_metadata";
    let (source, target, temp) = (Broker::start(), Broker::start(), tempfile::tempdir().unwrap());
    let url = file_url(temp.path());
    for topic in [TOPIC, "t"] {
        let created =
            run(&source, &format!("kafka-topics --bootstrap-server {} --create --topic {topic}", source.bootstrap()));
        assert_eq!(created.code, 0, "{}", created.err);
    }
    assert!(!done(&source, &format!("backup create {url} --topic *")).out.contains(TOPIC));
    done(&source, &format!("copy * * --create-topics --to-bootstrap-server {}", target.bootstrap()));
    assert!(done(&source, &format!("backup create {url} --topic {TOPIC}")).out.contains(TOPIC));
    let restored = done(&target, &format!("backup restore {url} --execute"));
    assert!(restored.err.contains(&format!("{TOPIC} is left out")), "{}", restored.err);
    let listed = done(&target, &format!("kafka-topics --bootstrap-server {} --list", target.bootstrap())).out;
    assert_eq!(listed.trim(), "t");
    assert!(done(&target, &format!("backup restore {url} --topic {TOPIC}")).err.contains("under its own name"));
}

#[test]
fn a_tiered_topic_is_restored_without_tiering_only_on_request() {
    let temp = tempfile::tempdir().unwrap();
    let storage = format!("logbus.remote.storage.url=file://{}", temp.path().display());
    let source = Broker::with(&["remote.log.storage.system.enable=true", &storage]);
    let (target, url) = (Broker::start(), file_url(temp.path()));
    done(&source, "topics create t -p 1 -c remote.storage.enable=true -c local.retention.ms=60000");
    produce(&source, "t", 1);
    done(&source, &format!("backup create {url}"));
    let refused = run(&target, &format!("backup restore {url} --execute"));
    assert!(refused.code == 1 && refused.err.contains("add --config remote.storage.enable= "), "{}", refused.err);
    done(&target, &format!("backup restore {url} --config remote.storage.enable= --execute"));
    assert_eq!(values(&target, "t"), ["d1"]);
}

#[test]
fn no_store_contacts_instance_metadata_when_it_is_disabled() {
    // Every endpoint is this mock, so that a failing test contacts nothing else.
    let (listener, requests) = (TcpListener::bind("127.0.0.1:0").unwrap(), Arc::new(AtomicUsize::new(0)));
    let (address, count) = (listener.local_addr().unwrap().to_string(), Arc::clone(&requests));
    std::thread::spawn(move || {
        for mut socket in listener.incoming().flatten() {
            count.fetch_add(1, Ordering::SeqCst);
            BufReader::new(&socket).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
            let _ = socket.write_all(b"HTTP/1.1 403 No\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
        }
    });
    let (endpoint, home) = (format!("http://{address}"), tempfile::tempdir().unwrap());
    for url in ["s3://b/x", "gs://b/x", "az://b/x"] {
        let mut command = logbus(["backup", "list", url]);
        command.env_clear().env("HOME", home.path()).env("AWS_EC2_METADATA_DISABLED", "true");
        command.envs(["GCE_METADATA_HOST", "GCE_METADATA_IP"].map(|name| (name, &address)));
        command.envs(["AWS_EC2_METADATA_SERVICE_ENDPOINT", "IDENTITY_ENDPOINT"].map(|name| (name, &endpoint)));
        command.envs(["AWS_ENDPOINT_URL", "GOOGLE_BASE_URL", "AZURE_STORAGE_ENDPOINT"].map(|name| (name, &endpoint)));
        let ran = command_result(command.env("AZURE_STORAGE_ACCOUNT_NAME", "account").output().unwrap());
        let names_both = ran.err.contains(url) && ran.err.contains("AWS_EC2_METADATA_DISABLED is true");
        assert!(ran.code == 1 && names_both, "{}", ran.err);
    }
    assert_eq!(requests.load(Ordering::SeqCst), 0);
}

#[test]
fn a_url_with_credentials_or_an_unknown_scheme_is_refused_without_echoing_it() {
    for url in ["s3://id:hunter2@b/x", "az://b/x?sig=hunter2", "ftp://hunter2/x"] {
        let ran = command_result(logbus(["backup", "prune", url, "--keep", "1d"]).output().unwrap());
        assert!(ran.code != 0 && ran.err.contains("invalid bucket URL") && !ran.err.contains("hunter2"), "{}", ran.err);
    }
}
