//! A producer and a group member whose offsets follow a script.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use logbus::client::{ClientConfig, Cluster, Consumer, ConsumerConfig};
use logbus::model::TimestampMs;
use logbus::wire::batch::{BatchBuilder, BuilderOptions, RecordToWrite};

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
        let stop = Arc::new(AtomicBool::new(false));
        let (bootstrap, stopped) = (bootstrap.to_owned(), Arc::clone(&stop));
        Traffic { stop, thread: Some(std::thread::spawn(move || run(bootstrap, name, script, &stopped))) }
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        let result = self.thread.take().unwrap().join();
        assert!(result.is_ok() || std::thread::panicking(), "the traffic failed");
    }
}

pub fn batch(options: BuilderOptions, records: i64, age_ms: i64) -> Vec<u8> {
    let (mut batch, timestamp) = (BatchBuilder::new(options), TimestampMs::now() + -age_ms);
    for _ in 0..records {
        batch.append(&RecordToWrite { timestamp, value: Some(b"v"), ..Default::default() });
    }
    batch.build().unwrap()
}

fn run(bootstrap: String, name: &str, script: Script, stop: &AtomicBool) {
    let producer = TestClient::connect(&bootstrap);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let mut member = runtime.block_on(async {
        let config = ConsumerConfig { group: Some(name.to_owned()), auto_commit: None, ..ConsumerConfig::default() };
        let cluster = Cluster::new(ClientConfig::new(vec![bootstrap]));
        let mut member = Consumer::subscribe(cluster, config, vec![name.to_owned()]).unwrap();
        while member.positions().next().is_none() {
            member.poll(TICK).await.unwrap();
        }
        member
    });
    let (started, mut end, mut position, mut before, mut next_commit) = (Instant::now(), 0, 0.0, 0.0, 0.0);
    while !stop.load(Ordering::Relaxed) {
        let now = started.elapsed().as_secs_f64();
        position = (position + script.capacity * (now - before)).min(end as f64).min(script.stuck_at);
        before = now;
        if let due @ 1.. = (script.produced)(now) as i64 - end {
            assert_eq!(producer.produce(name, 0, batch(BuilderOptions::default(), due, script.age_ms)).error_code, 0);
            end += due;
        }
        runtime.block_on(async {
            if now >= next_commit {
                member.commit_at(&[((name.to_owned(), 0), position as i64)]).await.unwrap();
                next_commit = now + script.commit_interval_s;
            }
            member.poll(Duration::from_millis(10)).await.unwrap();
            tokio::time::sleep(TICK).await;
        });
    }
    runtime.block_on(member.close()).unwrap();
}
