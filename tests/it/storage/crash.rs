//! `kill -9` under load: every acknowledged record survives, exactly once and in order.
//!
//! `LOGBUS_KILLS` sets the number of kills (default 3).

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use logbus_client::{
    ClientConfig, Cluster, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, StartAt,
};

use crate::support::harness::{Broker, UNSYNCED, logbus};

const PARTITIONS: i32 = 6;
const VALUE: usize = 1000;

fn from_env(name: &str, otherwise: u64) -> u64 {
    std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(otherwise)
}

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

/// Returns the value of a partition's `n`th record: its number, padded to [`VALUE`] bytes.
fn value(n: u64) -> Vec<u8> {
    let mut value = format!("{n:020}").into_bytes();
    value.resize(VALUE, b'.');
    value
}

#[test]
fn kill_9_does_not_lose_duplicate_or_reorder_acknowledged_records() {
    kill_under_load(&[]);
}

#[test]
#[ignore = "slow: make test-full"]
fn kill_9_does_not_lose_duplicate_or_reorder_records_that_are_not_synced() {
    kill_under_load(&[UNSYNCED]);
}

/// State shared by the producer and the kill loop. The producer runs until the last kill, and each kill waits for more
/// acknowledged records.
#[derive(Default)]
struct Load {
    delivered: AtomicU64,
    stop: AtomicBool,
}

fn kill_under_load(settings: &[&str]) {
    let mut broker = Broker::with(settings);
    let bootstrap = broker.bootstrap();
    let made = logbus(["topics", "create", "load", "--partitions", "6", "-b", &bootstrap]).output().unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));

    let load = Arc::new(Load::default());
    let sending = std::thread::spawn({
        let (bootstrap, load) = (bootstrap.clone(), Arc::clone(&load));
        move || runtime().block_on(produce(&bootstrap, &load))
    });
    for killed in 0..from_env("LOGBUS_KILLS", 3) {
        // Vary the record count, so that kills hit appends, segment rolls, checkpoints and startup.
        let target = load.delivered.load(Ordering::Acquire) + 1_000 + killed * 6_101 % 9_000;
        while load.delivered.load(Ordering::Acquire) < target && !sending.is_finished() {
            std::thread::sleep(Duration::from_millis(1));
        }
        broker.kill();
        broker.restart();
    }
    load.stop.store(true, Ordering::Release);
    let sent = sending.join().unwrap();
    broker.kill();
    broker.restart();
    assert_eq!(runtime().block_on(read_all(&broker.bootstrap())), sent);
}

/// Produces idempotently until stopped, and returns the record count of each partition.
async fn produce(bootstrap: &str, load: &Load) -> Vec<u64> {
    let cluster = Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()]));
    let mut producer = Producer::new(cluster, ProducerConfig::default());
    let mut sent = vec![0u64; PARTITIONS as usize];
    while !load.stop.load(Ordering::Acquire) {
        let number: u64 = sent.iter().sum();
        let partition = (number / 100 % PARTITIONS as u64) as usize;
        let value = value(sent[partition]);
        let record = ProducerRecord {
            topic: "load",
            partition: Some(partition as i32),
            value: Some(&value),
            ..ProducerRecord::default()
        };
        producer.send(&record).await.unwrap();
        sent[partition] += 1;
        if number % 1000 == 999 {
            // Pause, so that a fast machine does not write gigabytes that must be read afterwards.
            let until = tokio::time::Instant::now() + Duration::from_millis(20);
            while tokio::time::timeout_at(until, producer.drive()).await.is_ok_and(|driven| driven.is_ok()) {}
            load.delivered.store(producer.delivered(), Ordering::Release);
        }
    }
    producer.flush().await.unwrap();
    assert_eq!(producer.delivered(), sent.iter().sum::<u64>(), "every record was eventually acknowledged");
    sent
}

/// Reads every partition and returns the record counts. Values must count up from 0 without gaps or duplicates.
async fn read_all(bootstrap: &str) -> Vec<u64> {
    let cluster = Cluster::new(ClientConfig::new(vec![bootstrap.to_owned()]));
    let at = (0..PARTITIONS).map(|p| (("load".to_owned(), p), StartAt::Earliest)).collect();
    let mut consumer = Consumer::assign(cluster, ConsumerConfig::default(), at).await.unwrap();
    let mut next = vec![0u64; PARTITIONS as usize];
    loop {
        let polled = consumer.poll(Duration::from_millis(1500)).await.unwrap();
        if polled.is_empty() {
            return next;
        }
        for records in polled {
            let expected = &mut next[records.partition as usize];
            let after = records
                .for_each(|record| {
                    let n: u64 = std::str::from_utf8(&record.value.unwrap()[..20]).unwrap().parse().unwrap();
                    assert_eq!(n, *expected, "partition {} at offset {}", records.partition, record.offset);
                    *expected += 1;
                    true
                })
                .unwrap();
            consumer.used_until(&records.topic, records.partition, after);
        }
    }
}
