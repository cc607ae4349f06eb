//! The applications of the demo. They use the ordinary producer and consumer, so they survive the crash of a broker.

use std::time::Duration;

use serde_json::json;
use tokio::time::{MissedTickBehavior, interval, sleep};

use logbus_client::{Cluster, Consumer, ConsumerConfig, Producer, ProducerConfig, ProducerRecord, Result, StartAt};
use logbus_tasks::JoinSet;

const TICKS_PER_SECOND: u32 = 10;
const RESTART_DELAY: Duration = Duration::from_secs(1);
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// A topic and its producer.
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) partitions: u32,
    records_per_second: u32,
    /// Returns the value of the record with this number.
    value: fn(u64) -> serde_json::Value,
}

pub(super) const TOPICS: [Topic; 3] = [
    Topic { name: "clicks", partitions: 6, records_per_second: 200, value: click },
    Topic { name: "orders", partitions: 3, records_per_second: 60, value: order },
    Topic { name: "shipments", partitions: 3, records_per_second: 10, value: shipment },
];

/// A group and its consumer.
struct Group {
    id: &'static str,
    topic: &'static str,
    time_per_record: Duration,
}

const GROUPS: [Group; 2] = [
    Group { id: "analytics", topic: "clicks", time_per_record: Duration::ZERO },
    // It handles a third of the orders.
    Group { id: "billing", topic: "orders", time_per_record: Duration::from_millis(50) },
];

fn click(number: u64) -> serde_json::Value {
    let pages = ["/", "/search", "/cart", "/checkout"];
    json!({"click": number, "page": pages[number as usize % pages.len()]})
}

fn order(number: u64) -> serde_json::Value {
    json!({"order": number, "items": 1 + number % 4, "cents": 500 + number * 137 % 9_000})
}

fn shipment(number: u64) -> serde_json::Value {
    let cities = ["Oslo", "Lima", "Osaka"];
    json!({"shipment": number, "to": cities[number as usize % cities.len()]})
}

/// Runs the applications until the result is dropped. One that fails starts again, because the user may kill any broker.
pub(super) fn start(client: impl Fn(&str) -> Cluster) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for topic in &TOPICS {
        let cluster = client(&format!("{}-producer", topic.name));
        tasks.spawn(async move {
            while produce(cluster.clone(), topic).await.is_err() {
                sleep(RESTART_DELAY).await;
            }
        });
    }
    for group in &GROUPS {
        let cluster = client(group.id);
        tasks.spawn(async move {
            while consume(cluster.clone(), group).await.is_err() {
                sleep(RESTART_DELAY).await;
            }
        });
    }
    tasks
}

async fn produce(cluster: Cluster, topic: &Topic) -> Result<()> {
    let mut producer = Producer::new(cluster, ProducerConfig::default());
    let mut ticks = interval(Duration::from_secs(1) / TICKS_PER_SECOND);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);

    let mut number = 0;
    loop {
        ticks.tick().await;
        for _ in 0..topic.records_per_second / TICKS_PER_SECOND {
            number += 1;
            let key = format!("user-{}", number % 100);
            let value = (topic.value)(number).to_string();
            let record = ProducerRecord {
                topic: topic.name,
                key: Some(key.as_bytes()),
                value: Some(value.as_bytes()),
                ..ProducerRecord::default()
            };
            producer.send(&record).await?;
        }
        producer.flush().await?;
    }
}

async fn consume(cluster: Cluster, group: &Group) -> Result<()> {
    let config = ConsumerConfig {
        group: Some(group.id.to_owned()),
        reset: Some(StartAt::Earliest),
        auto_commit: Some(Duration::from_secs(1)),
        // Small fetches let the slow consumer commit often.
        max_partition_bytes: if group.time_per_record.is_zero() { 1 << 20 } else { 512 },
        ..ConsumerConfig::default()
    };
    let mut consumer = Consumer::subscribe(cluster, config, vec![group.topic.to_owned()])?;

    loop {
        let mut records = 0;
        for fetched in consumer.poll(POLL_TIMEOUT).await? {
            fetched.for_each(|_| {
                records += 1;
                true
            })?;
        }
        sleep(group.time_per_record * records).await;
    }
}
