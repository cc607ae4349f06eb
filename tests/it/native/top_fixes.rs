//! The fixes that end an incident from `logbus top`: a skip, a drain and the relief of a full disk.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::Duration;

use crate::support::harness::{Broker, TinyDisk, logbus, run_with_stdin, wait_until};
use crate::support::local_cluster::LocalCluster;
use crate::support::terminal::Terminal;
use logbus_client::{Cluster, Consumer, ConsumerConfig, GroupProtocol, Result, StartAt};

const FAST_GROUPS: [&str; 4] = [
    "group.initial.rebalance.delay.ms=0",
    "group.consumer.min.heartbeat.interval.ms=200",
    "group.consumer.heartbeat.interval.ms=200",
    "offsets.topic.num.partitions=3",
];

fn produce(bootstrap: &str, topic: &str, partition: &str, lines: &str) {
    let mut command = logbus(["produce", topic, "--partition", partition, "-b", bootstrap]);
    let sent = run_with_stdin(&mut command, lines);
    assert_eq!(sent.code, 0, "{}", sent.err);
}

/// What a consumer does after it has failed on a record.
#[derive(Clone, Copy, PartialEq)]
enum Failure {
    /// It stays a member, and reads the partition again after the next rebalance.
    Pause,
    /// It leaves the group, and starts again at once.
    Crash,
}

/// A subscribed consumer of the group `billing` that fails on the record `bad`.
struct Application {
    processed: Arc<Mutex<Vec<String>>>,
    is_stopped: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Application {
    fn start(cluster: &LocalCluster, protocol: GroupProtocol, failure: Failure) -> Application {
        let mut application = Application { processed: Arc::default(), is_stopped: Arc::default(), thread: None };
        let processed = Arc::clone(&application.processed);
        let is_stopped = Arc::clone(&application.is_stopped);
        let client = cluster.client();

        let run = async move {
            let cluster = Cluster::new(client);
            while !is_stopped.load(Ordering::Relaxed) {
                let config = ConsumerConfig {
                    group: Some("billing".to_owned()),
                    reset: Some(StartAt::Earliest),
                    auto_commit: None,
                    heartbeat: Duration::from_millis(200),
                    protocol,
                    ..ConsumerConfig::default()
                };
                let mut consumer = Consumer::subscribe(cluster.clone(), config, vec!["orders".to_owned()]).unwrap();
                while !is_stopped.load(Ordering::Relaxed) {
                    match process(&mut consumer, &processed).await {
                        Ok(true) if failure == Failure::Crash => break,
                        // An evicted member cannot commit, and rejoins at its next poll.
                        Ok(_) | Err(_) => {}
                    }
                }
                let _ = consumer.close().await;
            }
        };

        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        application.thread = Some(std::thread::spawn(move || runtime.block_on(run)));
        application
    }

    fn has_processed(&self, value: &str) -> bool {
        self.processed.lock().unwrap().iter().any(|processed| processed == value)
    }
}

impl Drop for Application {
    fn drop(&mut self) {
        self.is_stopped.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

/// Processes the records of one poll, and commits each. Returns whether it has failed on one.
async fn process(consumer: &mut Consumer, processed: &Mutex<Vec<String>>) -> Result<bool> {
    let mut has_failed = false;

    for fetched in consumer.poll(Duration::from_millis(100)).await? {
        let mut bad_offset = None;
        let next = fetched.for_each(|record| {
            match record.value.unwrap_or_default() {
                b"bad" => bad_offset = Some(record.offset.0),
                value => processed.lock().unwrap().push(String::from_utf8_lossy(value).into_owned()),
            }
            bad_offset.is_none()
        })?;

        let at = (fetched.topic.clone(), fetched.partition);
        if bad_offset.is_some() {
            consumer.pause(&at);
            has_failed = true;
        }
        for offset in fetched.start() + 1..=bad_offset.unwrap_or(next) {
            consumer.commit_at(&[(at.clone(), offset)]).await?;
        }
    }
    Ok(has_failed)
}

/// Starts a consumer, and waits until it has stopped at offset 3 of partition 0.
fn blocked_group(protocol: GroupProtocol, failure: Failure) -> (LocalCluster, Application) {
    let cluster = LocalCluster::start(1, &FAST_GROUPS);
    cluster.tool("topics create orders --partitions 2");
    cluster.tool("groups declare billing --service --limit 3s");
    let application = Application::start(&cluster, protocol, failure);

    produce(cluster.bootstrap(), "orders", "1", "other\n");
    assert!(wait_until(|| application.has_processed("other")));
    produce(cluster.bootstrap(), "orders", "0", "first\nsecond\nbefore\nbad\nafter\nlast\n");
    assert!(wait_until(|| application.has_processed("before")));
    (cluster, application)
}

/// Presses `x` once the screen suggests this command, and returns the preview.
fn preview(top: &Terminal, command: &str) -> String {
    let words = |text: String| Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(wait_until(|| words(top.text().replace('│', " ")).contains(command)), "{}", top.text());

    top.type_text("x");
    top.wait_for_text(" to confirm")
}

fn skips_from_top(protocol: GroupProtocol, failure: Failure) {
    let (cluster, application) = blocked_group(protocol, failure);
    let undo = tempfile::tempdir().unwrap();
    let args = ["top", "--disk", "100", "-b", cluster.bootstrap()];
    let Some(top) = Terminal::run("a skip from top", &args, undo.path()) else { return };

    let screen = preview(&top, "reset-offsets billing --topic orders:0 --to-offset 4 --evict");
    assert!(screen.contains("would skip 1 record in 1 partition"), "{screen}");
    assert!(!application.has_processed("after"));
    top.type_text("y");

    assert!(wait_until(|| application.has_processed("last")), "{}", top.text());
    assert!(application.has_processed("after"));
    top.wait_for_text("no groups behind");
}

#[test]
fn x_skips_the_record_of_a_classic_member() {
    skips_from_top(GroupProtocol::Classic, Failure::Pause);
}

#[test]
fn x_skips_the_record_of_a_kip_848_member() {
    skips_from_top(GroupProtocol::Consumer, Failure::Pause);
}

#[test]
fn x_skips_the_record_of_a_classic_crash_loop() {
    skips_from_top(GroupProtocol::Classic, Failure::Crash);
}

#[test]
fn x_skips_the_record_of_a_kip_848_crash_loop() {
    skips_from_top(GroupProtocol::Consumer, Failure::Crash);
}

#[test]
fn the_suggested_command_previews_the_skip_and_yes_applies_it() {
    for (protocol, failure) in [(GroupProtocol::Classic, Failure::Crash), (GroupProtocol::Consumer, Failure::Pause)] {
        let (cluster, application) = blocked_group(protocol, failure);
        let skip = "groups reset-offsets billing --topic orders:0 --to-offset 4 --evict";

        let previewed = cluster.tool(skip).out;
        assert!(previewed.contains("Nothing was changed: add --yes to apply."), "{previewed}");
        assert!(!application.has_processed("after"));

        cluster.tool(&format!("{skip} --yes"));
        assert!(wait_until(|| application.has_processed("last")));
    }
}

#[test]
fn x_drains_a_dead_broker() {
    let cluster = LocalCluster::start(4, &[]);
    cluster.tool("topics create orders --assignment 4:1:2,2:4:3");
    produce(cluster.bootstrap(), "orders", "0", &"an order\n".repeat(100));
    cluster.run_ok("kill 4");

    let undo = tempfile::tempdir().unwrap();
    let args = ["top", "--disk", "100", "-b", cluster.bootstrap()];
    let Some(top) = Terminal::run("a drain from top", &args, undo.path()) else { return };
    preview(&top, "logbus brokers drain 4");
    top.type_text("y");

    let is_drained = || {
        let Some(metadata) = cluster.metadata() else { return false };
        let mut partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
        partitions.all(|partition| !partition.replicas.contains(&4) && partition.isr.len() == partition.replicas.len())
    };
    assert!(wait_until(is_drained), "{}", top.text());
}

#[test]
fn x_limits_the_topic_that_fills_a_disk() {
    let Some(disk) = TinyDisk::mount("the relief of a full disk", 100) else { return };
    let log_dirs = format!("log.dirs={}", disk.path().display());
    let broker = Broker::with(&[&log_dirs, "log.retention.check.interval.ms=500", "log.segment.delete.delay.ms=0"]);
    let bootstrap = broker.bootstrap();
    let created =
        logbus(["topics", "create", "logs", "-c", "segment.bytes=2097152", "-b", &bootstrap]).output().unwrap();
    assert!(created.status.success(), "{created:?}");
    produce(&bootstrap, "logs", "0", &format!("{}\n", "x".repeat(10_000)).repeat(6_500));

    let undo = tempfile::tempdir().unwrap();
    let Some(top) = Terminal::run("a full disk in top", &["top", "--disk", "50", "-b", &bootstrap], undo.path()) else {
        return;
    };
    top.wait_for_text("⚠ the disk of broker 1 is");
    let screen = preview(&top, "configs set --topic logs retention.bytes=");
    assert!(screen.contains("type logs and press Enter"), "{screen}");
    top.type_text("logs");
    top.press("Enter");

    top.wait_for_text("✓ Healthy");
}
