//! The producers of the demo. Each writes some minutes of history, and continues it live at the same varying rate.

use std::f64::consts::TAU;
use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use super::scenario::{BadRecord, SharedScenario};
use logbus_client::{Cluster, Producer, ProducerConfig, ProducerRecord, Result};
use logbus_model::TimestampMs;

/// A little more than the charts of `top` show at its start.
const HISTORY_MS: i64 = 6 * 60_000;
/// The age of the first bad record when the demo starts.
const BAD_RECORD_AGE_MS: i64 = 90_000;
const TICK_MS: i64 = 100;
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// The waves that make up the traffic, each with its period in seconds and its share of the mean rate.
const WAVES: [(f64, f64); 4] = [(283.0, 0.25), (97.0, 0.14), (31.0, 0.08), (7.0, 0.04)];
const USERS: u64 = 1_000;

/// The partition of `orders` that gets the bad records.
const BAD_PARTITION: i32 = 1;

/// A topic and what its producer writes.
pub(super) struct Topic {
    pub(super) name: &'static str,
    pub(super) partitions: i32,
    records_per_second: f64,
    /// Returns the value of the record with this number.
    value: fn(u64) -> serde_json::Value,
}

pub(super) const ORDERS: Topic = Topic { name: "orders", partitions: 3, records_per_second: 45.0, value: order };
pub(super) const CLICKS: Topic = Topic { name: "clicks", partitions: 6, records_per_second: 120.0, value: click };
pub(super) const PAYMENTS: Topic = Topic { name: "payments", partitions: 3, records_per_second: 20.0, value: payment };
pub(super) const TOPICS: [&Topic; 3] = [&ORDERS, &CLICKS, &PAYMENTS];

fn click(number: u64) -> serde_json::Value {
    let pages = ["/", "/search", "/cart", "/checkout"];
    json!({"click": number, "page": pages[number as usize % pages.len()]})
}

fn order(number: u64) -> serde_json::Value {
    json!({"order": number, "items": 1 + number % 4, "cents": 500 + number * 137 % 9_000})
}

fn payment(number: u64) -> serde_json::Value {
    let methods = ["card", "invoice", "transfer"];
    json!({"payment": number, "method": methods[number as usize % methods.len()]})
}

/// The producer of one topic.
pub(super) struct Feed {
    cluster: Cluster,
    producer: Producer,
    topic: &'static Topic,
    scenario: SharedScenario,
    /// The time up to which the records are written.
    time_ms: i64,
    /// The fraction of a record that is left over from the last tick.
    due: f64,
    number: u64,
}

impl Feed {
    pub(super) fn new(cluster: Cluster, topic: &'static Topic, scenario: SharedScenario) -> Feed {
        let producer = Producer::new(cluster.clone(), ProducerConfig::default());
        let time_ms = TimestampMs::now().0 - HISTORY_MS;
        Feed { cluster, producer, topic, scenario, time_ms, due: 0.0, number: 0 }
    }

    pub(super) async fn write_history(&mut self) -> Result<()> {
        if self.topic.name == ORDERS.name {
            self.write_until(TimestampMs::now().0 - BAD_RECORD_AGE_MS).await?;
            self.send_bad_order().await?;
        }
        self.write_until(TimestampMs::now().0).await
    }

    /// Writes live traffic. It starts again after an error, because the user may kill any broker.
    pub(super) async fn run(mut self) {
        loop {
            sleep(Duration::from_millis(TICK_MS.unsigned_abs())).await;

            if self.write_until(TimestampMs::now().0).await.is_err() {
                sleep(RETRY_DELAY).await;
                self.producer = Producer::new(self.cluster.clone(), ProducerConfig::default());
            }
        }
    }

    async fn write_until(&mut self, until_ms: i64) -> Result<()> {
        // After the machine has slept, the producer does not make up for all that time.
        self.time_ms = self.time_ms.max(until_ms - HISTORY_MS);

        while self.time_ms + TICK_MS <= until_ms {
            self.time_ms += TICK_MS;
            self.send_usual_records().await?;
            self.send_requested_bad_order().await?;
        }
        self.producer.flush().await
    }

    /// Returns the records per second at the current time.
    fn rate(&self) -> f64 {
        // Each topic has another phase, so that their charts differ.
        let seconds = self.time_ms as f64 / 1000.0 + self.topic.records_per_second;
        let swing: f64 = WAVES.iter().map(|(period, share)| share * (TAU * seconds / period).sin()).sum();
        self.topic.records_per_second * (1.0 + swing)
    }

    async fn send_usual_records(&mut self) -> Result<()> {
        self.due += self.rate() * TICK_MS as f64 / 1000.0;

        while self.due >= 1.0 {
            self.due -= 1.0;
            self.number += 1;

            let key = format!("user-{}", self.number % USERS);
            let value = (self.topic.value)(self.number).to_string();
            self.send(None, &key, &value).await?;
        }
        Ok(())
    }

    async fn send_requested_bad_order(&mut self) -> Result<()> {
        let is_requested = self.scenario.lock().bad_record == BadRecord::Requested;
        if self.topic.name == ORDERS.name && is_requested {
            self.send_bad_order().await?;
            self.producer.flush().await?;
            self.scenario.lock().bad_record = BadRecord::Blocking;
        }
        Ok(())
    }

    /// Sends an order whose amount has a decimal comma, which is not valid JSON.
    async fn send_bad_order(&mut self) -> Result<()> {
        self.number += 1;
        let value = format!(r#"{{"order":{},"items":1,"cents":19,99}}"#, self.number);
        self.send(Some(BAD_PARTITION), "user-13", &value).await
    }

    async fn send(&mut self, partition: Option<i32>, key: &str, value: &str) -> Result<()> {
        let record = ProducerRecord {
            topic: self.topic.name,
            partition,
            timestamp: Some(TimestampMs(self.time_ms)),
            key: Some(key.as_bytes()),
            value: Some(value.as_bytes()),
            headers: &[],
        };
        self.producer.send(&record).await?;
        Ok(())
    }
}
