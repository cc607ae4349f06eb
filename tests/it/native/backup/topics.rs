//! Verdicts on single topics: unfinished, stale and damaged ones, also in stored backups.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};

use super::{BROKER_CONFIG, Cli};
use crate::support::harness::{Broker, repository, wait_until};

/// Runs a test on a broker that has 4 records in the two partitions of `orders`, and 2 in `audit`.
pub(super) fn with_two_topics(test: impl FnOnce(&Cli<'_>)) {
    let (temp, broker) = (tempfile::tempdir().unwrap(), Broker::with(&BROKER_CONFIG));
    let cli = Cli { bootstrap: broker.bootstrap(), directory: temp.path() };
    cli.done("topics create orders -p 2");
    cli.done("topics create audit -p 1");
    for words in ["orders -p 0", "orders -p 1", "audit"] {
        cli.produce(words, &format!("{words} a\n{words} b\n"));
    }
    test(&cli);
}

impl Cli<'_> {
    /// Checks the exit code and a part of stderr, which it returns.
    #[track_caller]
    fn expect(&self, code: i32, words: &str, text: &str) -> String {
        let ran = self.run(words);
        assert!(ran.code == code && ran.err.contains(text), "{words}: {ran:?}");
        ran.err
    }

    /// Returns a field of each topic in a backup.
    fn listed(&self, backup: &str, field: &str) -> Value {
        let ran = self.run(&format!("backup list {backup} -o json"));
        let listed = serde_json::from_str::<Value>(&ran.out).unwrap()["data"].take();
        assert_eq!(ran.code, if listed["complete"] == true { 0 } else { 4 }, "{ran:?}");
        listed["topics"].as_array().unwrap().iter().map(|topic| topic[field].clone()).collect()
    }
}

#[test]
fn a_run_for_another_topic_does_not_finish_an_interrupted_one() {
    with_two_topics(|cli| {
        let killed = cli.spawn("backup create saved --topic orders --byte-rate 1");
        assert!(wait_until(|| cli.backed_up_records() > 0));
        drop(killed);
        let unfinished = "the backup of topic orders did not finish";
        cli.expect(0, "backup create saved --topic audit", unfinished);
        assert!(cli.run("backup list saved").out.contains("INCOMPLETE backup"));
        assert_eq!(cli.listed("saved", "complete"), json!([true, false]));
        cli.expect(4, "backup list saved", unfinished);
        cli.expect(5, "backup verify saved", unfinished);
        cli.expect(0, "backup prune saved --keep 1d", unfinished);
        assert_eq!(cli.json("backup prune saved --keep 1d")["topics"][1]["kept_by"], "no finished run");
        cli.expect(1, "backup restore saved --rename *=new.* --execute", unfinished);
        cli.expect(0, "backup restore saved --rename *=new.* --allow-incomplete", unfinished);
        assert_eq!(cli.expect(0, "backup restore saved --topic audit --rename *=new.* --execute", ""), "");

        cli.done("backup create saved --topic orders");
        cli.expect(0, "backup verify saved", "the backup of topic audit is stale");
        assert_eq!(cli.listed("saved", "stale"), json!([true, false]));
        cli.done("backup create saved");
        assert_eq!(cli.expect(0, "backup verify saved", ""), "");
    });
}

#[test]
fn a_run_for_some_topics_does_not_narrow_the_acls_of_a_whole_backup() {
    let config =
        ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"];
    let (temp, brokers) = (tempfile::tempdir().unwrap(), [Broker::with(&config), Broker::with(&config)]);
    let [source, target] = super::cli_pair(temp.path(), brokers.each_ref().map(Broker::bootstrap));
    source.done("topics create audit -p 1");
    source.done("acls add --allow User:ann --operation read --topic planned");
    source.done("backup create saved");
    source.done("backup create saved --topic audit");
    assert_eq!(target.json("backup restore saved")["acls"].as_array().unwrap().len(), 1);
}

#[test]
fn damage_blocks_only_the_topics_whose_records_it_hits() {
    with_two_topics(|cli| {
        cli.done("backup create saved");
        let file = cli.directory.join("saved/00000000.records");
        let intact = fs::read(&file).unwrap();
        let frame = intact.windows(8).position(|bytes| bytes == b"\x01\x00\x05audit").unwrap() - 8;
        // The length, the checksum, the topic name and a batch.
        for at in [frame + 1, frame + 3, frame + 5, frame + 12, frame + 40] {
            let mut bytes = intact.clone();
            bytes[at] ^= 0x10;
            fs::write(&file, bytes).unwrap();
            cli.expect(1, "backup verify saved", "this affects topic audit\n");
            cli.expect(1, "backup restore saved --rename *=new.* --execute", "use --exclude audit\n");
            let words = format!("backup restore saved --exclude audit --rename orders=at{at} --execute");
            cli.expect(0, &words, "the selected topics are intact");
            assert_eq!(cli.records(&format!("at{at}")), cli.records("orders"));
        }
        assert!(!cli.done("topics list -o name").contains("new."));
    });
}

#[test]
fn a_missing_or_foreign_file_blocks_only_its_topics() {
    with_two_topics(|cli| {
        cli.done("backup create saved");
        for value in ["one\n", "two\n"] {
            cli.produce("audit", value);
            cli.done("backup create saved");
        }
        let file = |index: u8| cli.directory.join(format!("saved/0000000{index}.records"));
        let check = |name: &str, problem: &str| {
            assert!(cli.expect(1, "backup verify saved", problem).contains("this affects topic audit\n"));
            cli.expect(1, "backup restore saved --topic audit --rename *=new.*", problem);
            cli.expect(0, &format!("backup restore saved --topic orders --rename orders={name} --execute"), problem);
            assert_eq!(cli.records(name), cli.records("orders"));
        };
        // It has valid frames with the right number of records and bytes.
        fs::copy(file(1), file(2)).unwrap();
        check("beside-foreign", "00000002.records: its frames are not those in the manifest");
        fs::remove_file(file(2)).unwrap();
        check("beside-missing", "00000002.records: the file is missing");
    });
}

#[test]
fn a_topic_that_no_longer_uploads_is_restored_despite_the_brokers_local_retention() {
    let temp = tempfile::tempdir().unwrap();
    let storage = format!("logbus.remote.storage.url=file://{}", temp.path().display());
    let broker = Broker::with(&["remote.log.storage.system.enable=true", &storage, "log.local.retention.ms=60000"]);
    let cli = Cli { bootstrap: broker.bootstrap(), directory: temp.path() };
    cli.done(
        "topics create t -p 1 -c remote.storage.enable=true -c remote.log.copy.disable=true -c local.retention.ms=-2",
    );
    cli.produce("t", "a\n");
    cli.done("backup create saved --topic t");
    cli.done("backup restore saved --rename t=new --execute");
    assert_eq!(cli.records("new"), cli.records("t"));
}

/// The archive has the log directory of a broker, and two of its backups. `orders` has five records in each of two
/// partitions, and group `app` has read three in the first. `audit` has three records. `finished` has a run for both
/// topics, and `killed` a run for `orders` that was killed after one partition. Each then has a run for `audit`.
fn restore_and_resume(archive: &str, stale: &str, unfinished: &str) {
    let unpack = |part: &str| {
        let (directory, archive) =
            (tempfile::tempdir().unwrap(), repository().join("tests/data/fixtures/transfers").join(archive));
        let mut tar = Command::new("tar");
        tar.arg("-C").arg(directory.path()).arg("-xzf").arg(archive).args(["--strip-components=1", part]);
        assert!(tar.status().unwrap().success());
        directory
    };
    let configs = [&BROKER_CONFIG[..], &["offsets.retention.minutes=2000000000"]].concat();
    let (broker, work) = (Broker::in_directory(unpack("source"), &configs), unpack("work"));
    let cli = Cli { bootstrap: broker.bootstrap(), directory: work.path() };
    let other_broker = Broker::with(&BROKER_CONFIG);
    let target = Cli { bootstrap: other_broker.bootstrap(), directory: work.path() };
    let assert_restores = |backup: &str, prefix: &str| {
        target.done(&format!("backup restore {backup} --rename *={prefix}.* --execute"));
        assert_eq!(target.records(&format!("{prefix}.audit")), cli.records("audit"));
        assert_eq!(target.records(&format!("{prefix}.orders")), cli.records("orders"));
        let offsets = target.json(&format!("groups reset-offsets app --topic {prefix}.orders:0 --to-current"));
        assert_eq!(offsets["moves"][0]["committed"], 3);
    };

    cli.expect(0, "backup verify finished", stale);
    assert_restores("finished", "stored");
    cli.expect(5, "backup verify killed", unfinished);
    cli.expect(1, "backup restore killed --rename *=part.*", unfinished);
    cli.done("backup restore killed --rename *=part.* --allow-incomplete --execute");
    assert_eq!(cli.records("part.orders").len(), 5);
    cli.done("backup create killed --topic audit");
    cli.expect(5, "backup verify killed", "topic orders");

    cli.produce("orders -p 0", "new\n");
    for backup in ["finished", "killed"] {
        cli.done(&format!("backup create {backup} --topic orders"));
        cli.done(&format!("backup verify {backup}"));
        assert_restores(backup, backup);
    }
}

/// Written by a09c0a4c, whose backups have the format of 0.4.0 (c217c047). It calls both backups complete.
#[test]
fn backups_without_the_progress_of_topics_are_restored_and_resumed() {
    restore_and_resume("backups-format-8.tar.gz", "audit, orders may be stale", "audit, orders may be unfinished");
}

/// Format 13 adds `progress` to the topics of the manifest.
#[test]
fn backups_with_the_progress_of_topics_are_restored_and_resumed() {
    restore_and_resume("backups-format-13.tar.gz", "topic orders is stale", "topic orders did not finish");
}
