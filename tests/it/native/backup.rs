//! `logbus backup`, and the translation of group offsets by `restore` and `copy`.

mod store;
mod topics;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::Path;
use std::process::{Command, Stdio};

use logbus_client::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use serde_json::Value;

use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, CommandResult, KillOnDrop, command_result, logbus, run_with_stdin, wait_until};
use crate::support::http::request;

const TRANSACTIONS: usize = 12;
const RECORDS_PER_TRANSACTION: usize = 40;
const BROKER_CONFIG: [&str; 3] =
    ["log.cleaner.backoff.ms=100", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];

/// Runs commands against one cluster, in a working directory that all clusters of a test share.
struct Cli<'a> {
    bootstrap: String,
    directory: &'a Path,
}

impl Cli<'_> {
    fn command(&self, words: &str) -> Command {
        let mut command = logbus(words.split(' '));
        command.env("LOGBUS_BOOTSTRAP_SERVER", &self.bootstrap).env("LOGBUS_UNDO_DIR", self.directory);
        command.current_dir(self.directory);
        command
    }

    fn run(&self, words: &str) -> CommandResult {
        command_result(self.command(words).output().unwrap())
    }

    fn done(&self, words: &str) -> String {
        let ran = self.run(words);
        assert_eq!(ran.code, 0, "{words}\n{}{}", ran.out, ran.err);
        ran.out
    }

    fn json(&self, words: &str) -> Value {
        serde_json::from_str::<Value>(&self.done(&format!("{words} -o json"))).unwrap()["data"].take()
    }

    fn spawn(&self, words: &str) -> KillOnDrop {
        KillOnDrop(self.command(words).stdout(Stdio::null()).spawn().unwrap())
    }

    fn produce(&self, words: &str, lines: &str) {
        let ran = run_with_stdin(&mut self.command(&format!("produce {words}")), lines);
        assert_eq!(ran.code, 0, "{}", ran.err);
    }

    /// Returns the committed records by partition and offset, without their topic and offset.
    fn records(&self, topic: &str) -> BTreeMap<(i64, i64), Value> {
        let words = format!("consume {topic} --from-beginning --until end -f json -q --read-committed");
        let parse = |line: &str| {
            let mut record: Value = serde_json::from_str(line).unwrap();
            record["topic"].take();
            ((record["partition"].as_i64().unwrap(), record["offset"].take().as_i64().unwrap()), record)
        };
        self.done(&words).lines().map(parse).collect()
    }

    /// Returns the records of a topic and, for each group and partition, the record that the group reads next.
    fn state(&self, topic: &str, groups: &[String]) -> (Vec<Value>, Vec<Option<Value>>) {
        let records = self.records(topic);
        let mut next = Vec::new();
        for group in groups {
            let plan = self.json(&format!("groups reset-offsets {group} --topic {topic} --to-current"));
            for row in plan["moves"].as_array().unwrap() {
                let (partition, offset) = (row["partition"].as_i64().unwrap(), row["committed"].as_i64().unwrap());
                next.push(
                    records.range((partition, offset)..(partition + 1, 0)).next().map(|(_, found)| found.clone()),
                );
            }
        }
        (records.into_values().collect(), next)
    }

    /// Fills the two partitions of `orders` with transactions, of which every third is aborted. Returns groups whose
    /// offsets lie in committed and aborted transactions, on markers, before the log start and at the end.
    fn fill_orders(&self) -> Vec<String> {
        self.done("topics create orders -p 2 -c cleanup.policy=compact,delete -c min.cleanable.dirty.ratio=0.001");
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let cluster = Cluster::new(ClientConfig::new(vec![self.bootstrap.clone()]));
            let config = ProducerConfig { transactional_id: Some("shop".into()), ..ProducerConfig::default() };
            let mut producer = Producer::new(cluster, config);
            producer.init_transactions().await.unwrap();
            for transaction in 0..TRANSACTIONS {
                let is_aborted = transaction % 3 == 1;
                producer.begin_transaction().unwrap();
                for n in 0..RECORDS_PER_TRANSACTION {
                    let key = if n % 3 == 0 { format!("hot-{n}") } else { format!("{transaction}-{n}") };
                    let value = format!("{} {transaction}-{n}", if is_aborted { "aborted" } else { "committed" });
                    let record = ProducerRecord {
                        topic: "orders",
                        partition: Some(n as i32 % 2),
                        key: Some(key.as_bytes()),
                        value: Some(value.as_bytes()),
                        headers: &[(b"trace", Some(b"abc"))],
                        ..ProducerRecord::default()
                    };
                    producer.send(&record).await.unwrap();
                }
                producer.flush().await.unwrap();
                if is_aborted { producer.abort_transaction().await } else { producer.commit_transaction().await }
                    .unwrap();
            }
        });
        assert!(wait_until(|| self.records("orders").len() == TRANSACTIONS * RECORDS_PER_TRANSACTION * 2 / 3));
        let groups = [2, 9, 20, 30, 48, 130, 252].map(|offset| {
            self.done(&format!(
                "groups reset-offsets at-{offset} --topic orders --to-offset {offset} --create --execute"
            ));
            format!("at-{offset}")
        });
        self.done("topics trim orders --offset 7 --yes");
        groups.into()
    }

    /// Rolls the segments of `orders`, and waits until the cleaner has removed the old values of the repeated keys.
    fn compact_orders(&self) {
        self.done("configs set --topic orders segment.ms=1 --yes");
        let copies = |key: &str| self.records("orders").values().filter(|record| record["key"] == key).count();
        assert!(wait_until(|| {
            (0..2).for_each(|partition| self.produce(&format!("orders -p {partition} -k :"), "roll:now\n"));
            copies("hot-36") == 1 && copies("hot-39") == 1
        }));
        // Keep the source still from here on.
        self.done("configs set --topic orders segment.ms=600000 min.compaction.lag.ms=3600000 --yes");
        self.done("topics trim orders --offset 8 --yes");
    }

    fn backed_up_records(&self) -> i64 {
        let listed: Value = serde_json::from_str(&self.run("backup list saved -o json").out).unwrap_or_default();
        listed["data"]["topics"][0]["records"].as_i64().unwrap_or(0)
    }
}

/// Kills a backup and a restore halfway, resumes both, and compares the two clusters.
fn assert_round_trip_survives_kills(source: &Cli<'_>, target: &Cli<'_>, groups: &[String]) {
    // At this rate, each command stalls after its first partition.
    let backup = source.spawn("backup create saved --topic orders --no-schemas --byte-rate 1");
    assert!(wait_until(|| source.backed_up_records() > 0));
    drop(backup);
    assert_eq!(source.run("backup verify saved").code, 5);
    assert!(target.run("backup restore saved --execute").err.contains("did not finish"));
    let resumed = &source.json("backup create saved --topic orders --no-schemas")["topics"][0];
    assert!(resumed["records"] != 0 && resumed["records"] != resumed["total_records"], "{resumed}");

    let file = source.directory.join("saved/00000001.records");
    let intact = fs::read(&file).unwrap();
    fs::write(&file, [&intact[..intact.len() - 1], b"\xff"].concat()).unwrap();
    let refused = target.run("backup restore saved --execute");
    assert!(refused.code == 1 && refused.err.contains("the backup is damaged"), "{}", refused.err);
    fs::write(&file, intact).unwrap();
    assert!(target.done("backup restore saved").contains("Nothing was changed"));
    assert!(!target.done("topics list -o name").contains("orders"));

    let restore = target.spawn("backup restore saved --execute --byte-rate 1");
    assert!(wait_until(|| target.run("offsets get orders").code == 0 && !target.records("orders").is_empty()));
    drop(restore);
    let resumed = &target.json("backup restore saved --execute")["topics"][0];
    assert!(resumed["records"] != 0 && resumed["already_there"] != 0, "{resumed}");

    let (records, next) = target.state("orders", groups);
    assert!(records.iter().all(|record| !record["value"].to_string().contains("aborted")));
    assert_eq!((records, next), source.state("orders", groups));
    let configs = |cli: &Cli<'_>| {
        let manifest = cli.done("export --topic orders");
        manifest[manifest.find("topics:").unwrap()..].to_owned()
    };
    assert!(wait_until(|| configs(target) == configs(source)), "{}", configs(target));
    assert!(configs(target).contains("compact,delete"), "{}", configs(target));
}

fn cli_pair(directory: &Path, bootstraps: [String; 2]) -> [Cli<'_>; 2] {
    bootstraps.map(|bootstrap| Cli { bootstrap, directory })
}

#[test]
fn a_killed_backup_and_restore_keep_every_record_and_group_in_place() {
    let (temp, brokers) = (tempfile::tempdir().unwrap(), [Broker::with(&BROKER_CONFIG), Broker::with(&BROKER_CONFIG)]);
    let [source, target] = cli_pair(temp.path(), brokers.each_ref().map(Broker::bootstrap));
    assert_round_trip_survives_kills(&source, &target, &source.fill_orders());
}

#[test]
fn a_restore_that_a_profile_would_block_halfway_does_not_start() {
    let (temp, broker) = (tempfile::tempdir().unwrap(), Broker::with(&BROKER_CONFIG));
    let cli = Cli { bootstrap: broker.bootstrap(), directory: temp.path() };
    cli.done("topics create orders");
    cli.done("backup create nightly --topic orders");
    fs::write(temp.path().join("safe.properties"), "logbus.protect=kept\n").unwrap();
    let ran = cli.run("backup restore nightly --rename orders=kept --execute --command-config safe.properties");
    assert!(ran.code == 1 && ran.err.contains("topic kept is protected"), "{}", ran.err);
    assert_eq!(cli.done("topics list -o name"), "orders\n");
}

#[test]
#[ignore = "slow: make test-full"]
fn a_compacted_transactional_topic_moves_between_apache_kafka_and_logbus() {
    let test = "a_compacted_transactional_topic_moves_between_apache_kafka_and_logbus";
    let Some(kafka) = ApacheKafka::start_in(test, tempfile::tempdir().unwrap(), &BROKER_CONFIG) else { return };
    let broker = Broker::with(&BROKER_CONFIG);
    for bootstraps in [[kafka.bootstrap(), broker.bootstrap()], [broker.bootstrap(), kafka.bootstrap()]] {
        let temp = tempfile::tempdir().unwrap();
        let [source, target] = cli_pair(temp.path(), bootstraps);
        let groups = source.fill_orders();
        source.compact_orders();
        assert_round_trip_survives_kills(&source, &target, &groups);
        for cli in [source, target] {
            cli.done(&format!("groups delete {} --yes", groups.join(" ")));
            cli.done("topics delete orders --yes");
            assert!(wait_until(|| !cli.done("topics list -o name").contains("orders")));
        }
    }
}

#[test]
#[ignore = "slow: make test-full"]
fn a_stream_restores_acls_schemas_and_a_point_in_time_under_another_name() {
    let config =
        ["authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"];
    let (temp, brokers) = (tempfile::tempdir().unwrap(), [Broker::with(&config), Broker::with(&config)]);
    let [source, target] = cli_pair(temp.path(), brokers.each_ref().map(Broker::bootstrap));
    let [from, to] = brokers.each_ref().map(|broker| format!("--schema-registry {}", broker.admin()));
    fs::write(temp.path().join("click.avsc"), r#""string""#).unwrap();
    source.done(&format!("schemas register clicks-value -f click.avsc {from}"));
    source.done("topics create clicks -p 1 -c message.timestamp.type=LogAppendTime");
    source.done("acls add --allow User:ann --operation read --topic clicks");
    source.produce("clicks", "a\nb\n");
    std::thread::sleep(std::time::Duration::from_millis(5));
    source.produce("clicks", "c\n");
    source.done("groups reset-offsets readers --topic clicks --to-latest --create --execute");
    let records: Vec<Value> = source.records("clicks").into_values().collect();
    let stream = source.command(&format!("backup create - {from}")).output().unwrap().stdout;

    let words = format!("backup restore - --rename *=old.* --until @{} --execute {to}", records[2]["timestamp"]);
    let restore = |bytes: &[u8]| {
        let mut child = target.command(&words).stdin(Stdio::piped()).stdout(Stdio::null()).spawn().unwrap();
        std::io::Write::write_all(&mut child.stdin.take().unwrap(), bytes).unwrap();
        child.wait().unwrap().code()
    };
    assert_eq!(restore(&stream[..stream.len() - 1]), Some(1));
    assert!(!target.done("topics list -o name").contains("clicks"));
    assert_eq!(restore(&stream), Some(0));
    let (restored, next) = target.state("old.clicks", &["readers".to_owned()]);
    let contents =
        |all: &[Value]| all.iter().map(|each| format!("{} {}", each["timestamp"], each["value"])).collect::<Vec<_>>();
    assert_eq!((contents(&restored), next), (contents(&records[..2]), vec![None]));
    assert!(target.done("acls list").contains("old.clicks"));
    assert!(target.done(&format!("schemas list {to}")).contains("clicks-value"));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_restore_moves_no_live_group_and_appends_to_no_foreign_topic() {
    let (temp, brokers) = (tempfile::tempdir().unwrap(), [Broker::with(&BROKER_CONFIG), Broker::with(&BROKER_CONFIG)]);
    let [source, target] = cli_pair(temp.path(), brokers.each_ref().map(Broker::bootstrap));
    source.produce("clicks --create", "a\nb\n");
    source.done("groups reset-offsets readers --topic clicks --to-offset 1 --create --execute");
    source.done("backup create saved");
    target.produce("other --create", "x\n");
    let refused = target.run("backup restore saved --rename clicks=other --execute");
    assert!(refused.code == 1 && refused.err.contains("has other records than the backup"), "{}", refused.err);

    let _consumer = target.spawn("consume other -g readers");
    assert!(wait_until(|| target.run("groups list").out.contains("Stable")));
    let partly = target.run("backup restore saved --execute");
    assert!(partly.code == 4 && partly.err.contains("readers: it has 1 active member"), "{}", partly.err);
    assert_eq!(target.records("clicks"), source.records("clicks"));
    assert!(!target.done("groups describe readers").contains("clicks"));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_copy_by_pattern_translates_offsets_and_a_foreign_offsets_file_draws_a_warning() {
    let (temp, brokers) = (tempfile::tempdir().unwrap(), [Broker::with(&BROKER_CONFIG), Broker::with(&BROKER_CONFIG)]);
    let [source, target] = cli_pair(temp.path(), brokers.each_ref().map(Broker::bootstrap));
    let groups = source.fill_orders();
    source.compact_orders();
    let copy = format!("copy ord* ord* --create-topics --state progress --to-bootstrap-server {}", target.bootstrap);
    source.done(&copy);
    // Another producer's records lie between those of the two runs.
    target.produce("orders -p 0 -k :", "foreign:record\n");
    source.produce("orders -p 0 -k :", "late:record\n");
    source.done(&format!("{copy} --translate-offsets"));
    assert_eq!(target.state("orders", &groups).1, source.state("orders", &groups).1);

    let file = File::create(temp.path().join("offsets.csv")).unwrap();
    let mut export = source.command("groups reset-offsets at-48 --all-topics --to-current --export");
    assert!(export.stdout(file).status().unwrap().success());
    let import = "groups reset-offsets at-48 --from-file offsets.csv";
    assert_eq!(source.run(import).err, "");
    let foreign = target.run(import);
    assert!(foreign.code == 1 && foreign.err.starts_with("error: the offsets were exported from cluster"));
    target.done(&format!("{import} --force"));
}

#[test]
fn a_backup_needs_no_registry_for_plain_records_and_no_options_for_a_team() {
    let broker = Broker::with(&[
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
        "offsets.topic.num.partitions=1",
    ]);
    let home = tempfile::tempdir().unwrap();
    let cli = Cli { bootstrap: broker.bootstrap(), directory: home.path() };
    request(&broker, "POST", "/subjects/hr-value/versions", r#"{"schema":"\"int\""}"#);
    cli.done("topics create shop.orders hr -p 1");
    cli.produce("shop.orders", "record\n");
    cli.done("groups reset-offsets shop.billing --topic shop.orders --to-latest --create --execute");
    let plain = cli.run("backup create plain");
    assert!(plain.code == 0 && plain.err.contains("schemas are not included"), "{plain:?}");
    cli.done("backup verify plain");
    cli.done("backup restore plain --rename *=restored.* --no-groups --execute");

    cli.produce("shop.orders", "record\n");
    cli.done("topics trim shop.orders --all --execute");
    let trimmed = cli.run("backup create plain -o json");
    let report: Value = serde_json::from_str(&trimmed.out).unwrap();
    assert!(trimmed.code == 4 && report["data"]["complete"] == true, "{trimmed:?}");

    cli.done("acls add --allow User:ANONYMOUS --operation all --topic shop. --group shop. --prefixed");
    cli.done("acls add --allow User:other --operation all --topic * --group * --yes");
    cli.done("acls add --allow User:other --operation all --cluster --yes");
    for line in ["backup create team", "backup create team --topic shop.*"] {
        let report = cli.json(line);
        assert_eq!(report["topics"][0]["groups"], serde_json::json!(["shop.billing"]), "{line}");
        cli.done("backup verify team");
    }
    // This backup has topics that the principal can no longer see.
    let narrowed = cli.run("backup create plain");
    assert!(narrowed.code == 4 && narrowed.err.contains("may not describe all topics"), "{narrowed:?}");
}
