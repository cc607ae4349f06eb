//! `copy` and `backup` between two clusters that change under them.

mod backup_model;
mod failback;
mod failover;
mod failover_model;
mod lacking;
mod model;
mod preflight;
mod progress;
mod recovery;
mod retention;
mod schemas;
mod shortfalls;
mod standby;
mod stored;
mod verify;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Arc, Mutex};

use logbus_client::{ClientConfig, Cluster, Producer, ProducerConfig, ProducerRecord};
use logbus_wire::compression::Codec;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::support::harness::{
    Broker, CommandResult, KillOnDrop, collect, logbus, run_with_stdin, signal_term, wait_for_exit, wait_for_output,
    wait_until,
};
use crate::support::test_client::TestClient;

const BROKER_CONFIG: [&str; 6] = [
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
    "share.coordinator.state.topic.num.partitions=1",
    "auto.create.topics.enable=false",
    "group.initial.rebalance.delay.ms=0",
    "log.cleaner.backoff.ms=100",
];

/// The source or the destination: a broker, and the working directory of the commands.
pub(super) struct Side {
    broker: Broker,
    directory: Arc<TempDir>,
    /// The address and the registry of the other cluster.
    pub(super) other: (String, String),
}

/// Starts a source and a destination, each with these further configs.
pub(super) fn sides(overrides: [&[&str]; 2]) -> (Side, Side) {
    sides_of(overrides.map(|more| Broker::with(&[&BROKER_CONFIG, more].concat())), tempfile::tempdir().unwrap())
}

fn sides_of([source, destination]: [Broker; 2], directory: TempDir) -> (Side, Side) {
    let directory = Arc::new(directory);
    let [from, to] = [&source, &destination].map(|broker| (broker.bootstrap(), broker.admin()));
    (
        Side { broker: source, directory: directory.clone(), other: to },
        Side { broker: destination, directory, other: from },
    )
}

impl Side {
    /// Builds a command. `@TO` selects the other cluster as the destination, and `@SCHEMAS` both registries. `@R` is this
    /// cluster's registry.
    fn command(&self, line: &str) -> Command {
        let line = line.replace("@TO", &format!("--to-bootstrap-server {}", self.other.0));
        let line = line.replace("@SCHEMAS", &format!("--schema-registry @R --to-schema-registry {}", self.other.1));
        let mut command = logbus(line.replace("@R", &self.broker.admin()).split(' '));
        command.env("LOGBUS_BOOTSTRAP_SERVER", self.broker.bootstrap()).env("LOGBUS_UNDO_DIR", self.directory.path());
        command.current_dir(self.directory.path());
        command
    }

    pub(super) fn run(&self, line: &str, input: &str) -> CommandResult {
        run_with_stdin(&mut self.command(line), input)
    }

    /// Runs a command, and checks its exit code and a part of what it prints.
    #[track_caller]
    pub(super) fn expect(&self, code: i32, line: &str, text: &str) -> CommandResult {
        let ran = self.run(line, "");
        assert!(
            ran.code == code && (ran.err.contains(text) || ran.out.contains(text)),
            "{line}: {}\n{}{}",
            ran.code,
            ran.out,
            ran.err
        );
        ran
    }

    #[track_caller]
    pub(super) fn done(&self, line: &str) -> String {
        self.expect(0, line, "").out
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str::<Value>(&self.done(&format!("{line} -o json"))).unwrap()["data"].take()
    }

    #[track_caller]
    pub(super) fn produce(&self, options: &str, input: &str) {
        let ran = self.run(&format!("produce {options}"), input);
        assert_eq!(ran.code, 0, "{options}: {}", ran.err);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn client(&self) -> TestClient {
        TestClient::connect(&self.broker.bootstrap())
    }

    /// Writes the values `v0`, `v1` and so on to partition 0.
    pub(super) fn fill(&self, topic: &str, numbers: std::ops::Range<u32>) {
        self.client().produce_all(topic, 0, Codec::Zstd, values(numbers).into_iter().map(String::into_bytes));
    }

    /// Returns the committed values of a partition, or none if it does not exist.
    pub(super) fn values(&self, topic: &str, partition: usize) -> Vec<String> {
        let line = format!("consume {topic} -p {partition} --from-beginning --until end --read-committed -q");
        self.run(&line, "").out.lines().map(str::to_owned).collect()
    }

    fn recreate(&self, topic: &str, partitions: usize) {
        self.done(&format!("topics delete {topic} --yes"));
        self.client().create(topic, partitions as i32, &[]);
    }

    fn commit(&self, group: &str, topic: &str, offset: i64) {
        self.done(&format!("groups reset-offsets {group} --topic {topic}:0 --to-offset {offset} --create --execute"));
    }

    /// Commits as a consumer that uses `assign()` does.
    fn commit_directly(&self, group: &str, topic: &str, offset: i64) {
        let cluster = Cluster::new(ClientConfig::new(vec![self.broker.bootstrap()]));
        let codes = runtime().block_on(cluster.commit_offsets(group, &[((topic.to_owned(), 0), offset)])).unwrap();
        assert!(codes.values().all(|code| code.is_ok()), "{codes:?}");
    }

    /// Returns the committed offset of a group in partition 0.
    pub(super) fn offset(&self, group: &str, topic: &str) -> Option<i64> {
        let cluster = Cluster::new(ClientConfig::new(vec![self.broker.bootstrap()]));
        let committed = runtime().block_on(cluster.committed(group, None)).ok()?;
        Some(committed.get(&(topic.to_owned(), 0))?.as_ref().ok()?.offset)
    }

    pub(super) fn config(&self, topic: &str, name: &str) -> String {
        let statement = format!("SELECT value FROM configs() WHERE resource = '{topic}' AND name = '{name}'");
        self.run("sql -o name", &statement).out.trim().to_owned()
    }

    pub(super) fn spawn(&self, line: &str) -> Running {
        let mut child =
            self.command(line).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        Running { err: collect(child.stderr.take().unwrap()), child: KillOnDrop(child) }
    }

    /// Saves the files of partition 0, for [`Side::lose_later_records`].
    fn snapshot(&self, topic: &str) -> TempDir {
        let saved = tempfile::tempdir().unwrap();
        copy_files(&self.broker.data().join(format!("{topic}-0")), saved.path());
        saved
    }

    /// Has the effect of an unclean election: the log is as it was, and continues in a new leader epoch.
    fn lose_later_records(&mut self, topic: &str, snapshot: &TempDir) {
        self.broker.kill();
        let log = self.broker.data().join(format!("{topic}-0"));
        std::fs::remove_dir_all(&log).unwrap();
        std::fs::create_dir(&log).unwrap();
        copy_files(snapshot.path(), &log);
        self.broker.restart();
        assert!(wait_until(|| self.run(&format!("offsets get {topic}"), "").code == 0));
    }
}

/// Leaves out the directories of what an earlier recovery has set aside.
fn copy_files(from: &Path, to: &Path) {
    for file in std::fs::read_dir(from).unwrap().map(Result::unwrap).filter(|file| file.path().is_file()) {
        std::fs::copy(file.path(), to.join(file.file_name())).unwrap();
    }
}

pub(super) fn values(numbers: std::ops::Range<u32>) -> Vec<String> {
    numbers.map(|n| format!("v{n}")).collect()
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

/// A process that gets SIGKILL when it is dropped.
pub(super) struct Running {
    child: KillOnDrop,
    err: Arc<Mutex<String>>,
}

impl Running {
    pub(super) fn err(&self) -> String {
        self.err.lock().unwrap().clone()
    }

    #[track_caller]
    pub(super) fn wait(&self, mut condition: impl FnMut() -> bool) {
        assert!(wait_until(&mut condition), "{}", self.err());
    }

    #[track_caller]
    pub(super) fn wait_for(&self, text: &str) {
        self.wait(|| self.err().contains(text));
    }

    /// Waits for the exit, and for the last of the output.
    #[track_caller]
    pub(super) fn exit_code(&mut self) -> i32 {
        let status = wait_for_exit(&mut self.child).unwrap_or_else(|| panic!("{}", self.err()));
        let err = wait_for_output(&self.err);
        status.code().unwrap_or_else(|| panic!("{err}"))
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    #[track_caller]
    fn stop(&mut self) -> i32 {
        signal_term(self.child.id());
        self.exit_code()
    }
}

/// An open transaction with records in partition 0.
struct Transaction(tokio::runtime::Runtime, Producer);

impl Transaction {
    fn open(side: &Side, topic: &str, values: &[String]) -> Transaction {
        Transaction::open_in(side, &[topic], values)
    }

    fn open_in(side: &Side, topics: &[&str], values: &[String]) -> Transaction {
        let config = ProducerConfig { transactional_id: Some("writer".into()), ..ProducerConfig::default() };
        let (runtime, mut producer) =
            (runtime(), Producer::new(Cluster::new(ClientConfig::new(vec![side.broker.bootstrap()])), config));
        runtime.block_on(async {
            producer.init_transactions().await.unwrap();
            producer.begin_transaction().unwrap();
            for (topic, value) in topics.iter().flat_map(|topic| values.iter().map(move |value| (*topic, value))) {
                let record =
                    ProducerRecord { topic, partition: Some(0), value: Some(value.as_bytes()), ..Default::default() };
                producer.send(&record).await.unwrap();
            }
            producer.flush().await.unwrap();
        });
        Transaction(runtime, producer)
    }

    fn end(mut self, commits: bool) {
        let ended = if commits {
            self.0.block_on(self.1.commit_transaction())
        } else {
            self.0.block_on(self.1.abort_transaction())
        };
        ended.unwrap();
        // The markers are written after the response. A new epoch is granted only once they are.
        self.0.block_on(self.1.recover_transactions()).unwrap();
    }
}
