//! Many partitions: their cost before first use, loading them at startup, and their metadata.

use std::time::Duration;

use logbus_client::{
    ClientConfig, Cluster, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, StartAt, Topics,
};

use crate::support::harness::{Broker, UNSYNCED, logbus, test_timeout, wait_until};

fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap()
}

fn cluster(broker: &Broker) -> Cluster {
    Cluster::new(ClientConfig::new(vec![broker.bootstrap()]))
}

fn run(broker: &Broker, args: &[&str]) {
    let output_of_command = logbus(args).args(["-b", &broker.bootstrap()]).output().unwrap();
    assert!(output_of_command.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output_of_command.stderr));
}

/// Counts the partition directories of a topic.
fn directories(broker: &Broker, topic: &str) -> usize {
    let prefix = format!("{topic}-");
    let entries = std::fs::read_dir(broker.data()).unwrap();
    entries.filter(|e| e.as_ref().unwrap().file_name().to_string_lossy().starts_with(&prefix)).count()
}

async fn produce(broker: &Broker, topic: &str, partition: i32, records: usize, bytes: usize) {
    let mut producer = Producer::new(cluster(broker), ProducerConfig::default());
    let value = vec![b'x'; bytes];
    for _ in 0..records {
        let partition = Some(partition);
        producer
            .send(&ProducerRecord { topic, partition, value: Some(&value), ..ProducerRecord::default() })
            .await
            .unwrap();
    }
    producer.flush().await.unwrap();
    assert_eq!(producer.delivered(), records as u64);
}

/// Counts the records of a partition and asserts that their offsets are consecutive from 0.
async fn count(broker: &Broker, topic: &str, partition: i32) -> i64 {
    let at = vec![((topic.to_owned(), partition), StartAt::Earliest)];
    let mut consumer = Consumer::assign(cluster(broker), ConsumerConfig::default(), at).await.unwrap();
    let mut next = 0;
    loop {
        let polled = consumer.poll(Duration::from_millis(1500)).await.unwrap();
        if polled.is_empty() {
            return next;
        }
        for records in polled {
            let after = records
                .for_each(|record| {
                    assert_eq!(record.offset.get(), next);
                    next += 1;
                    true
                })
                .unwrap();
            consumer.used_until(&records.topic, records.partition, after);
        }
    }
}

/// Returns a topic's partition count. Asserts that two clients agree, and that a repeated request gets the same result.
async fn partitions_of(one: &Cluster, two: &Cluster, topic: &str) -> Option<usize> {
    let mut counts = Vec::new();
    for cluster in [one, two, one] {
        let metadata = cluster.metadata(Topics::All).await.unwrap();
        counts.push(metadata.topics.get(topic).map(|topic| topic.partitions.len()));
    }
    assert!(counts.windows(2).all(|two| two[0] == two[1]), "{counts:?}");
    counts[0]
}

#[test]
fn metadata_responses_are_never_stale_after_a_change() {
    let broker = Broker::start();
    let (one, two) = (cluster(&broker), cluster(&broker));
    let runtime = runtime();
    let partition_count = |what: &str| runtime.block_on(partitions_of(&one, &two, what));
    assert_eq!(partition_count("t"), None);
    for round in 0..3 {
        run(&broker, &["topics", "create", "t", "--partitions", "2"]);
        assert_eq!(partition_count("t"), Some(2), "round {round}");
        run(&broker, &["topics", "create", "other", "--partitions", "1"]);
        assert_eq!((partition_count("t"), partition_count("other")), (Some(2), Some(1)));
        run(&broker, &["topics", "delete", "t", "other", "--yes"]);
        assert_eq!((partition_count("t"), partition_count("other")), (None, None));
    }
}

#[test]
fn topic_requested_before_its_creation_is_found_afterwards() {
    let broker = Broker::with(&["auto.create.topics.enable=false"]);
    let cluster = cluster(&broker);
    let runtime = runtime();
    for name in ["a", "b"] {
        assert!(runtime.block_on(cluster.topic(name, true)).is_err());
        run(&broker, &["topics", "create", name, "--partitions", "3"]);
        assert_eq!(runtime.block_on(cluster.topic(name, true)).unwrap().partitions.len(), 3);
    }
}

#[test]
fn partition_directories_are_created_by_the_first_record_and_survive_restarts() {
    let mut broker = Broker::start();
    run(&broker, &["topics", "create", "many", "--partitions", "300"]);
    assert_eq!(directories(&broker, "many"), 0);
    let runtime = runtime();
    for partition in [7, 299] {
        runtime.block_on(produce(&broker, "many", partition, 5, 100));
    }
    assert_eq!(directories(&broker, "many"), 2);
    for round in 0..3 {
        if round % 2 == 0 {
            broker.kill();
        } else {
            assert!(broker.terminate().success());
        }
        broker.restart();
        for partition in [7, 299] {
            assert_eq!(runtime.block_on(count(&broker, "many", partition)), 5, "round {round}");
        }
        assert_eq!(runtime.block_on(count(&broker, "many", 8)), 0);
        let topic = runtime.block_on(cluster(&broker).topic("many", true)).unwrap();
        assert_eq!(topic.partitions.len(), 300);
        assert_eq!(directories(&broker, "many"), 2);
    }
    runtime.block_on(produce(&broker, "many", 7, 5, 100));
    assert_eq!(runtime.block_on(count(&broker, "many", 7)), 10);
}

#[test]
#[cfg_attr(feature = "portable", ignore = "Linux only: written offsets")]
fn long_log_is_checkpointed_during_writes_and_survives_a_kill() {
    let mut broker = Broker::start();
    run(&broker, &["topics", "create", "long", "--partitions", "1"]);
    let runtime = runtime();
    let (records, bytes) = (180, 500_000);
    runtime.block_on(produce(&broker, "long", 0, records, bytes));
    let file = broker.data().join("logbus-written-offset-checkpoint");
    let end = std::time::Instant::now() + test_timeout();
    let checkpointed = loop {
        let text = std::fs::read_to_string(&file).unwrap_or_default();
        if let Some(offset) = text.lines().find_map(|line| line.strip_prefix("long 0 ")) {
            break offset.parse::<usize>().unwrap();
        }
        assert!(std::time::Instant::now() < end, "no checkpoint after more than 64 MiB");
        std::thread::sleep(Duration::from_millis(10));
    };
    assert!(checkpointed > 100 && checkpointed <= records, "{checkpointed}");
    for _ in 0..2 {
        broker.kill();
        broker.restart();
        assert_eq!(runtime.block_on(count(&broker, "long", 0)), records as i64);
    }
    assert!(broker.terminate().success());
    let recovery_points = std::fs::read_to_string(broker.data().join("recovery-point-offset-checkpoint")).unwrap();
    assert!(recovery_points.contains(&format!("long 0 {records}")), "{recovery_points}");
}

/// Returns the offsets that a checkpoint file has for a topic.
fn checkpointed(broker: &Broker, file: &str, topic: &str) -> Vec<i64> {
    let text = std::fs::read_to_string(broker.data().join(file)).unwrap_or_default();
    let lines = text.lines().filter(|line| line.starts_with(&format!("{topic} ")));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse().unwrap()).collect()
}

#[test]
fn a_clean_shutdown_syncs_hundreds_of_logs() {
    let mut broker = Broker::with(&[UNSYNCED]);
    run(&broker, &["topics", "create", "wide", "-p", "250"]);
    runtime().block_on(async {
        let mut producer = Producer::new(cluster(&broker), ProducerConfig::default());
        for partition in (0..250).map(Some) {
            let record = ProducerRecord { topic: "wide", partition, value: Some(b"x"), ..ProducerRecord::default() };
            producer.send(&record).await.unwrap();
        }
        producer.flush().await.unwrap();
    });
    assert!(broker.terminate().success());
    assert_eq!(checkpointed(&broker, "recovery-point-offset-checkpoint", "wide"), [1; 250]);
    assert!(broker.data().join(".kafka_cleanshutdown").exists());
    broker.restart();
    assert_eq!(runtime().block_on(count(&broker, "wide", 249)), 1);
}

#[test]
fn a_partition_that_has_been_quiet_is_checkpointed_again() {
    let broker = Broker::with(&["replica.high.watermark.checkpoint.interval.ms=500"]);
    run(&broker, &["topics", "create", "quiet", "-p", "1"]);
    for end in 1..=2 {
        runtime().block_on(produce(&broker, "quiet", 0, 1, 10));
        assert!(wait_until(|| checkpointed(&broker, "replication-offset-checkpoint", "quiet") == [end]));
    }
}
