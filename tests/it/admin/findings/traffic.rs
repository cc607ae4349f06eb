//! Producers and group members that run in the background.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use logbus_client::{ClientConfig, Cluster, Consumer, ConsumerConfig};
use logbus_model::TimestampMs;
use logbus_wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};
use tokio::runtime::Runtime;

use crate::support::test_client::TestClient;

const TICK: Duration = Duration::from_millis(250);

#[derive(Clone, Copy)]
pub struct Script {
    /// The number of records produced after so many seconds.
    pub produced: fn(f64) -> f64,
    /// The records that the consumer can process per second.
    pub capacity: f64,
    /// The offset that the consumer cannot get past.
    pub stuck_at: f64,
    pub commit_interval_s: f64,
    /// The age of a record when it is produced.
    pub age_ms: i64,
}

pub const STEADY: Script =
    Script { produced: |s| 60.0 * s, capacity: 1_000.0, stuck_at: f64::MAX, commit_interval_s: 1.0, age_ms: 0 };

/// Running traffic. On drop, the producer stops and the member leaves.
pub struct Traffic {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Traffic {
    /// Creates a topic and a group, both with this name, on a single broker.
    pub fn start(bootstrap: &str, name: &'static str, script: Script) -> Traffic {
        TestClient::connect(bootstrap).create(name, 1, &[]);
        let bootstrap = bootstrap.to_owned();
        Traffic::spawn(move |stop| run(&bootstrap, name, script, stop))
    }

    /// Repeats a step, with a pause of one tick.
    pub fn repeat(mut step: impl FnMut() + Send + 'static) -> Traffic {
        Traffic::spawn(move |stop| {
            while !stop.load(Ordering::Relaxed) {
                step();
                std::thread::sleep(TICK);
            }
        })
    }

    fn spawn(run: impl FnOnce(&AtomicBool) + Send + 'static) -> Traffic {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = Arc::clone(&stop);
        Traffic { stop, thread: Some(std::thread::spawn(move || run(&stopped))) }
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let result = self.thread.take().unwrap().join();
        assert!(result.is_ok() || std::thread::panicking(), "the traffic failed");
    }
}

/// A group member that commits nothing by itself.
pub struct Member {
    consumer: Consumer,
    runtime: Runtime,
}

impl Member {
    /// Joins a group, and waits for the assignment.
    pub fn join(bootstrap: &str, group: &str, topic: &str) -> Member {
        Member::subscribe(bootstrap, group, &[topic])
    }

    /// Like [`Member::join`], for several topics.
    pub fn subscribe(bootstrap: &str, group: &str, topics: &[&str]) -> Member {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let consumer = runtime.block_on(async {
            let config =
                ConsumerConfig { group: Some(group.to_owned()), auto_commit: None, ..ConsumerConfig::default() };
            let cluster = Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()]));
            let topics = topics.iter().map(|topic| (*topic).to_owned()).collect();
            let mut consumer = Consumer::subscribe(cluster, config, topics).unwrap();
            while consumer.positions().next().is_none() {
                consumer.poll(TICK).await.unwrap();
            }
            consumer
        });
        Member { consumer, runtime }
    }

    /// Polls once, and then sends heartbeats for a tick.
    pub fn poll(&mut self) {
        self.runtime.block_on(async {
            self.consumer.poll(Duration::from_millis(10)).await.unwrap();
            tokio::time::sleep(TICK).await;
        });
    }

    pub fn commit(&mut self, topic: &str, offset: i64) {
        self.runtime.block_on(self.consumer.commit_at(&[((topic.to_owned(), 0), offset)])).unwrap();
    }

    pub fn leave(self) {
        self.runtime.block_on(self.consumer.close()).unwrap();
    }
}

pub fn batch(options: BuilderOptions, records: i64, age_ms: i64) -> Vec<u8> {
    let (mut batch, timestamp) = (BatchBuilder::new(options), TimestampMs::now() + -age_ms);
    for _ in 0..records {
        batch.append(&RecordToWrite { timestamp, value: Some(b"v"), ..Default::default() });
    }
    batch.build().unwrap()
}

fn run(bootstrap: &str, name: &str, script: Script, stop: &AtomicBool) {
    let producer = TestClient::connect(bootstrap);
    let mut member = Member::join(bootstrap, name, name);
    let (started, mut end, mut position, mut before, mut next_commit) = (Instant::now(), 0, 0.0, 0.0, 0.0);
    while !stop.load(Ordering::Relaxed) {
        let now = started.elapsed().as_secs_f64();
        position = (position + script.capacity * (now - before)).min(end as f64).min(script.stuck_at);
        before = now;
        if let due @ 1.. = (script.produced)(now) as i64 - end {
            assert_eq!(producer.produce(name, 0, batch(BuilderOptions::default(), due, script.age_ms)).error_code, 0);
            end += due;
        }
        if now >= next_commit {
            member.commit(name, position as i64);
            next_commit = now + script.commit_interval_s;
        }
        member.poll();
    }
    member.leave();
}
