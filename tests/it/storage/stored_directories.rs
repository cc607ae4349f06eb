//! Checks that this version opens the data of every released version. `tests/data/fixtures/data-directories` has one data
//! directory per format, written by the commit given below and shut down cleanly.
//!
//! Format 1 (019bd57): `orders` has config overrides and 600 records in three partitions, half of them compressed with
//! lz4. Group `billing` has consumed 400. Retention has deleted all three records of `emptied`. Another topic was
//! deleted.
//!
//! Format 2 (since 55d4bbd; written by the broker of 44bb07e): the same, plus `payments` with an aborted transaction
//! between two committed ones, the compacted topic `prices`, and a user with a password and a quota.
//!
//! Format 2 with a snapshot (b0e9de1): `orders` with three records, in a static quorum. Apache Kafka cannot start on it
//! as it is stored: a metadata transaction follows the snapshot directly, and the snapshot claims `kraft.version` 1.
//!
//! Format 3 (written by the broker of 0516c0b): the contents of format 2, with a metadata snapshot in the form that
//! Kafka loads. The format also adds `logbus-catch-up` and `logbus-truncation-redo`, which a cleanly stopped single
//! node never has.
//!
//! Format 4 (since bb6882d; written by the broker of 5cdaae2): the contents of format 3, plus the consumer group `pricing`,
//! the share group `jobs` and the streams group `totals`, which all read `prices`. `totals` still has a member.
//!
//! Formats 5 and 6 changed no file of the broker.
//!
//! Format 7 (2db60cb7): a data directory and its bucket. The tiered topic `clicks` has 40 records, and only the last ten
//! are on disk.
//!
//! Format 8 (f22e2889): the same records in transactions, and an aborted one. The remote indexes have checksums.
//!
//! Format 9 (ca249722), after a kill: `orders` has lost its third record, whose torn batch is set aside. A whole replica is
//! set aside too, and the compacted topic `prices` has a marker.
//!
//! Formats 10 to 19 have no directory here.
//!
//! Format 20 (the commit that added `logbus-fenced-brokers`): `orders` has three records, and a second replica on broker 2.
//! That broker stopped before the third record, so the file lists it.
//!
//! Format 21 adds only the empty file `logbus-single-node` to a directory. Its recording is in `fixtures/recordings`.
//!
//! Formats 22 and 23 changed no file of the broker.
//!
//! Format 24 (the commit that added `logbus-mapped-variables`): `orders` has three records, and Bitnami's variables
//! configured the node. `broker/from_env.rs` opens it. The format also adds the empty files `logbus-other-brokers` and
//! `logbus-ran-with-zookeeper`.
//!
//! Formats 25 to 27 changed no file of the broker. Their samples are in the other folders of `fixtures`.
//!
//! Format 28 (cbdbd655): `orders` has three records, and replicas on the stopped brokers 2 and 3. The values of
//! `min.insync.replicas` have the leading zero that marks a default.
//!
//! Format 29 adds `logbus-synced-replicas`. Its sample is in the tests of `src/storage/log/files/checkpoint.rs`.

use std::fs;
use std::process::Command;

use logbus_log::files::{FENCED_BROKERS_CHECKPOINT, read_fenced_brokers};

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, CommandResult, command_result, logbus, repository, run_with_stdin, wait_until};

fn start_on_fixture(archive: &str, settings: &[&str]) -> Broker {
    Broker::in_directory(unpack(archive), settings)
}

pub(crate) fn unpack(archive: &str) -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    let archive = repository().join("tests/data/fixtures/data-directories").join(archive);
    let unpacked = Command::new("tar").arg("-C").arg(directory.path()).arg("-xzf").arg(archive).status().unwrap();
    assert!(unpacked.success());
    directory
}

fn tool(bootstrap: &str, command_line: &str) -> CommandResult {
    let result = command_result(logbus(command_line.split_whitespace()).args(["-b", bootstrap]).output().unwrap());
    assert_eq!(result.code, 0, "{command_line}\n{}{}", result.out, result.err);
    result
}

/// Asserts that the broker serves the contents of the format 1 fixture.
fn assert_format_1_data(broker: &str, later_topics: &str) {
    assert_eq!(tool(broker, "topics list -o name").out, format!("emptied\norders\n{later_topics}"));
    let read = tool(broker, "consume orders --from-beginning --until end").out;
    let mut numbers: Vec<u32> = read.lines().map(|line| line.trim_start_matches("order ").parse().unwrap()).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (0..600).collect::<Vec<u32>>());
    let committed = tool(broker, "groups describe billing -o csv --columns topic,p,committed --no-headers").out;
    assert_eq!(committed, "orders,0,193\norders,1,204\norders,2,3\n");
    let settings = tool(broker, "configs describe --topic orders -o csv --columns name,value --no-headers").out;
    assert!(settings.contains("retention.ms,-1\n"), "{settings}");
}

#[test]
fn format_1_directory_opens_with_all_data_and_accepts_writes() {
    let mut broker = start_on_fixture("format-1.tar.gz", &[]);
    assert_format_1_data(&broker.bootstrap(), "");
    let end =
        |broker: &Broker| tool(&broker.bootstrap(), "offsets get emptied -o csv --columns offset --no-headers").out;
    assert_eq!(end(&broker), "3\n", "the end offset survives the deletion of all records");
    let mut produce = logbus(["produce", "emptied", "-b", &broker.bootstrap()]);
    let sent = run_with_stdin(&mut produce, "d\n");
    assert_eq!(sent.code, 0, "{}", sent.err);
    broker.kill();
    broker.restart();
    assert_format_1_data(&broker.bootstrap(), "");
    assert_eq!(end(&broker), "4\n");
}

fn assert_format_2_data(broker: &str) {
    assert_format_1_data(broker, "payments\nprices\n");
    for (command_line, expected) in [
        ("consume payments --from-beginning --until end --read-uncommitted", "first\naborted\nlast\n"),
        ("consume payments --from-beginning --until end --read-committed", "first\nlast\n"),
        ("consume prices --from-beginning --until end -f {offset}:{key}={value}", "1:b=2\n2:a=3\n3:c=4\n"),
        ("transactions list -o csv --no-headers", "till,CompleteCommit,1000,1\n"),
        ("users list -o csv --no-headers", "alice,SCRAM-SHA-512,4096\n"),
        ("quotas list -o csv --no-headers", "alice,,,producer_byte_rate,1048576\n"),
    ] {
        assert_eq!(tool(broker, command_line).out, expected, "{command_line}");
    }
}

#[test]
fn directories_since_format_2_open_with_all_data_also_after_a_kill() {
    for archive in ["format-2.tar.gz", "format-3.tar.gz", "format-4.tar.gz"] {
        let mut broker = start_on_fixture(archive, &[]);
        assert_format_2_data(&broker.bootstrap());
        broker.kill();
        broker.restart();
        assert_format_2_data(&broker.bootstrap());
    }
}

#[test]
fn format_4_directory_keeps_groups_of_every_type() {
    let broker = start_on_fixture("format-4.tar.gz", &[]);
    let at = broker.bootstrap();
    for (group, expected) in [("pricing", "prices,0,3\n"), ("jobs", "prices,0,2\n")] {
        let offsets = tool(&at, &format!("groups describe {group} -o csv --columns topic,p,committed --no-headers"));
        assert_eq!(offsets.out, expected, "{group}");
    }
    let types = tool(&at, "groups list -o csv --columns group,type --no-headers").out;
    assert_eq!(types, "billing,Classic\ndone,Classic\njobs,Share\npricing,Consumer\ntotals,Streams\n");
}

#[test]
fn directories_of_formats_7_and_8_serve_their_remote_records_from_the_snapshot_of_their_metadata() {
    for archive in ["format-7.tar.gz", "format-8.tar.gz"] {
        let directory = unpack(archive);
        let url = format!("logbus.remote.storage.url=file://{}/bucket", directory.path().display());
        let broker = Broker::in_directory(directory, &["remote.log.storage.system.enable=true", &url]);
        let expected: String = (0..40).map(|n| format!("click {n}\n")).collect();
        assert_eq!(
            tool(&broker.bootstrap(), "consume clicks --from-beginning --until end --read-committed").out,
            expected
        );
        assert!(!broker.log().contains("ignoring the snapshot"), "{}", broker.log());
    }
}

fn start_on_format_9() -> Broker {
    let directory = unpack("format-9.tar.gz");
    let listed = logbus(["storage", "set-aside", "-o", "csv"]).arg(directory.path().join("data")).output().unwrap();
    let listed = command_result(listed).out;
    assert!(listed.contains("orders-0,torn-tail") && listed.contains("moved-0,not-assigned"), "{listed}");
    Broker::in_directory(directory, &["logbus.log.set.aside.retention.ms=9000000000000"])
}

#[test]
fn format_9_directory_keeps_its_loss_and_what_is_set_aside() {
    let broker = start_on_format_9();
    assert_eq!(tool(&broker.bootstrap(), "consume orders --from-beginning --until end").out, "a\nb\n");
    assert!(tool(&broker.bootstrap(), "consume prices --from-beginning --until end").out.ends_with("c\nd\n"));
    let health = || command_result(logbus(["health", "-b", &broker.bootstrap()]).output().unwrap());
    assert!(wait_until(|| health().out.contains("orders-0 lost the committed offset 2")), "{:?}", health());
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_starts_on_a_directory_with_records_that_are_set_aside() {
    let Some(kafka) = switch_to_kafka(start_on_format_9(), &[]) else { return };
    assert_eq!(tool(&kafka.bootstrap(), "consume orders --from-beginning --until end").out, "a\nb\n");
}

#[test]
fn format_20_directory_keeps_its_fenced_brokers() {
    let directory = unpack("format-20.tar.gz");
    let stored = read_fenced_brokers(&directory.path().join("data")).unwrap();
    assert_eq!(Vec::from_iter(stored.keys().map(|id| id.get())), [2]);

    // After a crash, only the file keeps the partition from waiting for broker 2.
    fs::remove_file(directory.path().join("data/.kafka_cleanshutdown")).unwrap();
    let broker = Broker::in_directory(directory, &[]);

    // The election follows the broker's next heartbeat, so it can be ready before the partition has a leader.
    let consume = ["consume", "orders", "--from-beginning", "--until", "end", "-b", &broker.bootstrap()];
    let read = || command_result(logbus(consume).output().unwrap()).out;
    assert!(wait_until(|| read() == "a\nb\nc\n"), "{}", broker.log());
    assert_eq!(read_fenced_brokers(&broker.data()).unwrap(), stored);
}

#[test]
fn format_21_directory_of_a_container_opens_on_a_host() {
    let directory = unpack("format-1.tar.gz");
    fs::write(directory.path().join("data/logbus-single-node"), "").unwrap();
    let broker = Broker::in_directory(directory, &[]);
    assert_format_1_data(&broker.bootstrap(), "");
}

#[test]
fn format_20_directory_opens_with_an_invalid_checkpoint_of_fenced_brokers() {
    let directory = unpack("format-20.tar.gz");
    fs::write(directory.path().join("data").join(FENCED_BROKERS_CHECKPOINT), "0\n1\n2").unwrap();

    let broker = Broker::in_directory(directory, &[]);
    broker.wait_for_log("ignoring the checkpoint of fenced brokers");
    assert_eq!(tool(&broker.bootstrap(), "consume orders --from-beginning --until end").out, "a\nb\nc\n");
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_starts_on_a_directory_with_a_checkpoint_of_fenced_brokers() {
    let Some(kafka) = switch_to_kafka(start_on_fixture("format-20.tar.gz", &[]), &[]) else { return };
    assert_eq!(tool(&kafka.bootstrap(), "consume orders --from-beginning --until end").out, "a\nb\nc\n");
}

/// A single voter never connects to its own endpoint.
const ONLY_VOTER: &str = "controller.quorum.voters=1@127.0.0.1:9";

fn assert_format_28_data(broker: &str, source: &str) {
    assert_eq!(tool(broker, "consume orders --from-beginning --until end").out, "a\nb\nc\n");
    let configs = tool(broker, "configs describe --topic orders --all -o csv --columns name,value,source").out;
    assert!(configs.contains(&format!("min.insync.replicas,2,{source}\n")), "{configs}");
}

#[test]
fn format_28_directory_keeps_its_default_min_isr() {
    let broker = start_on_fixture("format-28.tar.gz", &[ONLY_VOTER]);
    assert_format_28_data(&broker.bootstrap(), "default");
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_reads_the_default_min_isr_as_a_config_of_the_topic() {
    let broker = start_on_fixture("format-28.tar.gz", &[ONLY_VOTER]);
    let Some(kafka) = switch_to_kafka(broker, &["controller.quorum.voters=1@127.0.0.1:{controller}"]) else { return };
    assert_format_28_data(&kafka.bootstrap(), "topic");
}

/// Stops the broker and starts Apache Kafka on a copy of its directory.
fn switch_to_kafka(mut broker: Broker, settings: &[&str]) -> Option<ApacheKafka> {
    assert!(broker.terminate().success(), "{}", broker.log());
    let copy = tempfile::tempdir().unwrap();
    assert!(Command::new("cp").arg("-a").arg(broker.data()).arg(copy.path().join("data")).status().unwrap().success());
    let kafka = ApacheKafka::start_in("Apache Kafka on a stored directory", copy, settings)?;
    // Kafka accepts connections before it leads its partitions.
    let consume = ["consume", "orders", "--from-beginning", "--until", "end", "-b", &kafka.bootstrap()];
    assert!(wait_until(|| logbus(consume).output().unwrap().status.success()), "{}", kafka.output());
    Some(kafka)
}

#[test]
fn apache_kafka_reads_a_directory_of_format_1_after_logbus_opened_it() {
    let Some(kafka) = switch_to_kafka(start_on_fixture("format-1.tar.gz", &[]), &[]) else { return };
    assert_format_1_data(&kafka.bootstrap(), "");
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_reads_a_directory_of_format_2_after_logbus_opened_it() {
    let Some(kafka) = switch_to_kafka(start_on_fixture("format-2.tar.gz", &[]), &[]) else { return };
    assert_format_2_data(&kafka.bootstrap());
}

#[test]
#[ignore = "slow: make test-full"]
fn apache_kafka_starts_after_logbus_replaced_a_snapshot_of_an_earlier_release() {
    let broker = start_on_fixture("format-2-snapshot.tar.gz", &[ONLY_VOTER]);
    let Some(kafka) = switch_to_kafka(broker, &["controller.quorum.voters=1@127.0.0.1:{controller}"]) else { return };
    assert_eq!(tool(&kafka.bootstrap(), "consume orders --from-beginning --until end").out, "a\nb\nc\n");
    let features = command_result(
        logbus(["kafka-features", "--bootstrap-server", &kafka.bootstrap(), "describe"]).output().unwrap(),
    );
    let kraft_version = features.out.lines().find(|line| line.contains("kraft.version"));
    assert!(kraft_version.is_some_and(|line| line.contains("FinalizedVersionLevel: 0")), "{features:?}");
}
