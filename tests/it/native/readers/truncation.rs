//! Readers of a log that loses records which they have read (KIP-320).
//!
//! Topic `t` gets the records a0 to a4 and b0 to b4. It then loses the b records, and gets c0 to c9 at their offsets.

use std::fs;
use std::path::Path;
use std::process::Command;

use logbus_client::{ClientConfig, Cluster, Consumer, ConsumerConfig, StartAt};
use logbus_model::ErrorCode;
use logbus_transfer::fetch::Fetcher;
use rustix::process::Signal;
use serde_json::json;
use tempfile::TempDir;

use super::{Reader, command, lines_of, page, run};
use crate::broker::clients::python;
use crate::support::admin_daemon::AdminDaemon;
use crate::support::apache_kafka::ApacheKafka;
use crate::support::harness::{Broker, test_timeout, wait_for_exit, wait_until};
use crate::support::node_cluster::NodeCluster;

const TRUNCATED: &str = "t-0 was truncated to offset 5";
const QUICK_GROUPS: [&str; 2] = ["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"];

/// Prints the values of `t`. It is not kcat, because librdkafka validates positions only since 2.1.
const LIBRDKAFKA_READER: &str = "
import sys
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

config = {'bootstrap.servers': sys.argv[1], 'group.id': 'unused', 'enable.auto.commit': False}
consumer = Consumer({**config, 'auto.offset.reset': 'earliest', 'reconnect.backoff.max.ms': 200})
consumer.assign([TopicPartition('t', 0, OFFSET_BEGINNING)])
while True:
    message = consumer.poll(1)
    if message and not message.error():
        print(message.value().decode(), flush=True)
";

/// Returns the lines of records, such as a0 to a4.
fn records(letter: char, count: usize) -> String {
    (0..count).map(|n| format!("{letter}{n}\n")).collect()
}

/// A cluster whose topic `t` can lose its latest records.
trait Site {
    fn bootstrap(&self) -> String;

    /// Marks the end of the records that survive.
    fn stop_replicating(&mut self);

    /// Continues the log from the mark, in a new leader epoch.
    fn elect_stale_replica(&mut self);

    fn produce(&self, lines: &str) {
        run(&self.bootstrap(), "produce t", lines);
    }

    /// Writes the a and the b records.
    fn fill(&mut self) {
        self.produce(&records('a', 5));
        self.stop_replicating();
        self.produce(&records('b', 5));
    }

    /// Loses the b records, and waits until the log is served again.
    fn truncate(&mut self) {
        self.elect_stale_replica();
        let read = || command(&self.bootstrap(), "consume t --from-beginning --until end").output().unwrap();
        assert!(wait_until(|| read().stdout == records('a', 5).as_bytes()));
    }
}

/// Three nodes, of which 2 leads `t` and 1 follows it.
struct Replicated(NodeCluster);

impl Replicated {
    fn start() -> Replicated {
        let cluster = NodeCluster::start(3, &QUICK_GROUPS.join("\n"));
        cluster.tool("topics create t --assignment 2:1 --config min.insync.replicas=1");
        cluster.wait_for_isr("t", &[1, 2]);
        Replicated(cluster)
    }
}

impl Site for Replicated {
    fn bootstrap(&self) -> String {
        self.0.address(0).to_owned()
    }

    fn stop_replicating(&mut self) {
        self.0.nodes[1].stop();
        self.0.wait_for_isr("t", &[2]);
    }

    fn elect_stale_replica(&mut self) {
        self.0.nodes[2].kill();
        self.0.nodes[1].restart();
        let elect = || command(&self.bootstrap(), "partitions elect t:0 --unclean --yes").output().unwrap();
        assert!(wait_until(|| elect().status.success() && self.0.isr(0, "t") == [1]));
    }
}

/// One broker that is restarted with an older copy of the log, which has the effect of an unclean election.
struct Restored<B> {
    broker: B,
    saved: TempDir,
}

impl<B> Restored<B>
where
    Restored<B>: Site,
{
    fn on(broker: B) -> Restored<B> {
        let site = Restored { broker, saved: tempfile::tempdir().unwrap() };
        run(&site.bootstrap(), "topics create t", "");
        site
    }
}

/// Replaces the files of a directory with those of another.
fn replace_files(from: &Path, to: &Path) {
    fs::remove_dir_all(to).unwrap();
    fs::create_dir(to).unwrap();
    for file in fs::read_dir(from).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

impl Site for Restored<Broker> {
    fn bootstrap(&self) -> String {
        self.broker.bootstrap()
    }

    fn stop_replicating(&mut self) {
        replace_files(&self.broker.data().join("t-0"), self.saved.path());
    }

    fn elect_stale_replica(&mut self) {
        self.broker.kill();
        replace_files(self.saved.path(), &self.broker.data().join("t-0"));
        self.broker.restart();
    }
}

impl Site for Restored<ApacheKafka> {
    fn bootstrap(&self) -> String {
        self.broker.bootstrap()
    }

    fn stop_replicating(&mut self) {
        replace_files(&self.broker.data().join("t-0"), self.saved.path());
    }

    fn elect_stale_replica(&mut self) {
        self.broker.kill_and_start_again_after(|data| replace_files(self.saved.path(), &data.join("t-0")));
    }
}

fn one_broker() -> Restored<Broker> {
    Restored::on(Broker::with(&QUICK_GROUPS))
}

/// Each consumer runs twice. One sees the log while it is shorter than its position, and the other is suspended until
/// the log has grown past it.
fn check_consumers(test: &str, site: &mut dyn Site) {
    let bootstrap = site.bootstrap();
    let start_ours = || {
        let console = "kafka-console-consumer --bootstrap-server @B --topic t --partition 0 --offset earliest";
        ["consume t --from-beginning", console].map(|line| Reader::start(&bootstrap, line))
    };
    site.fill();
    let running = start_ours();
    let suspended = start_ours();
    let librdkafka = python(test)
        .map(|python| Reader::spawn("librdkafka", Command::new(python).args(["-c", LIBRDKAFKA_READER, &bootstrap])));

    let mut expected = records('a', 5) + &records('b', 5);
    let all = || running.iter().chain(&suspended).chain(&librdkafka);
    all().for_each(|reader| reader.expect_output(&expected));

    let signal = |signal| suspended.iter().chain(&librdkafka).for_each(|reader| reader.signal(signal));
    signal(Signal::STOP);
    site.truncate();
    running.iter().for_each(|reader| reader.expect_message(TRUNCATED));
    site.produce(&records('c', 10));
    signal(Signal::CONT);

    expected += &records('c', 10);
    all().for_each(|reader| reader.expect_output(&expected));
    suspended.iter().for_each(|reader| reader.expect_message(TRUNCATED));
}

#[test]
fn consumers_continue_where_a_truncated_log_diverges_as_librdkafka_does() {
    check_consumers("consumers through a truncation", &mut one_broker());
}

#[test]
#[ignore = "slow: make test-full"]
fn consumers_continue_at_the_divergence_after_an_unclean_election() {
    check_consumers("consumers through an unclean election", &mut Replicated::start());
}

#[test]
#[ignore = "slow: make test-full"]
fn consumers_continue_at_the_divergence_on_apache_kafka() {
    let test = "consumers through a truncation on Apache Kafka";
    let Some(kafka) = ApacheKafka::start(test) else { return };
    check_consumers(test, &mut Restored::on(kafka));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_group_that_committed_lost_records_resumes_at_the_divergence() {
    let mut site = one_broker();
    let bootstrap = site.bootstrap();
    site.fill();
    run(&bootstrap, "consume t -g g --from-beginning -n 10", "");

    site.truncate();
    site.produce(&records('c', 10));

    let resumed = run(&bootstrap, "consume t -g g -n 5", "");
    assert_eq!(resumed.out, records('c', 5));
    assert!(resumed.err.contains(TRUNCATED), "{}", resumed.err);

    let rest = run(&bootstrap, "consume t -g g -n 1", "");
    assert_eq!(rest.out, "c5\n");
    assert!(!rest.err.contains("truncated"), "{}", rest.err);
}

#[test]
#[ignore = "slow: make test-full"]
fn an_election_that_loses_nothing_is_not_reported() {
    let mut site = one_broker();
    site.fill();
    let reader = Reader::start(&site.bootstrap(), "consume t --from 5");
    reader.expect_output(&records('b', 5));

    site.broker.kill();
    site.broker.restart();
    site.produce(&records('c', 10));

    reader.expect_output(&(records('b', 5) + &records('c', 10)));
    assert!(!reader.err().contains("truncated"), "{}", reader.err());
}

#[test]
#[ignore = "slow: make test-full"]
fn the_browser_continues_at_the_divergence_and_keeps_reporting_it() {
    let mut site = one_broker();
    let daemon = AdminDaemon::start(&["-b", &site.bootstrap()]);
    site.fill();
    let first = page(&daemon, "t", "from=earliest");
    let after = |page: &serde_json::Value| format!("cursor={}", page["cursor"].as_str().unwrap());

    site.truncate();
    site.produce(&records('c', 10));

    let note = json!(["partition 0 was truncated to offset 5"]);
    let mut second = json!(null);
    assert!(wait_until(|| {
        second = super::get_records(&daemon, "t", &after(&first)).json();
        second["records"].as_array().is_some_and(|records| !records.is_empty())
    }));
    assert_eq!((lines_of(&second), &second["missing"]), (records('c', 10), &note));

    let third = page(&daemon, "t", &after(&second));
    assert_eq!((lines_of(&third), &third["missing"]), (String::new(), &note));
}

#[test]
#[ignore = "slow: make test-full"]
fn a_following_copy_stops_instead_of_mixing_both_logs() {
    let mut site = one_broker();
    let bootstrap = site.bootstrap();
    let destination = Broker::start();
    site.fill();
    run(&destination.bootstrap(), "topics create t", "");

    let line = format!("copy t t --to-bootstrap-server {} --follow", destination.bootstrap());
    let mut copy = Reader::start(&bootstrap, &line);
    let copied = || run(&destination.bootstrap(), "consume t --from-beginning --until end", "").out;
    let before = records('a', 5) + &records('b', 5);
    assert!(wait_until(|| copied() == before), "{}", copy.err());

    copy.signal(Signal::STOP);
    site.truncate();
    site.produce(&records('c', 10));
    copy.signal(Signal::CONT);

    copy.expect_message(TRUNCATED);
    assert_eq!(wait_for_exit(&mut copy.child).and_then(|status| status.code()), Some(1));
    assert_eq!(copied(), before);
}

/// The fetcher serves SQL, backups and the verification of copies.
#[test]
#[ignore = "slow: make test-full"]
fn a_fetcher_and_a_consumer_without_a_reset_policy_fail_at_a_truncation() {
    let mut site = one_broker();
    site.fill();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let connect = || Cluster::new(ClientConfig::new(vec![site.bootstrap()]));
    let at = ("t".to_owned(), 0);

    let mut fetcher = Fetcher::new(&connect(), vec![(at.clone(), 0..15)]);
    assert_eq!(runtime.block_on(fetcher.next()).unwrap().unwrap()[0].offsets, 0..10);
    let config = ConsumerConfig { reset: None, ..ConsumerConfig::default() };
    let mut consumer = runtime.block_on(Consumer::assign(connect(), config, vec![(at, StartAt::Earliest)])).unwrap();
    assert_eq!(runtime.block_on(consumer.poll(test_timeout())).unwrap().len(), 1);

    site.truncate();
    site.produce(&records('c', 10));

    let error = runtime.block_on(fetcher.next()).unwrap_err();
    assert!(error.to_string().contains(TRUNCATED), "{error}");
    let error = runtime.block_on(consumer.poll(test_timeout())).unwrap_err();
    assert_eq!(error.code(), Some(ErrorCode::OffsetOutOfRange), "{error}");
}
