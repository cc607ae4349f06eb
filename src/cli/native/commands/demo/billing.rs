//! The consumer of the group `billing`, which does not get past an order that is not valid JSON.
//!
//! It stays a member, and goes on with its other partitions. It fails on the same order after each rebalance.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::sleep;

use super::scenario::{BadRecord, Incident, SharedScenario};
use super::traffic::ORDERS;
use logbus_client::{At, Cluster, Consumer, ConsumerConfig, Result, StartAt};

pub(super) const GROUP: &str = "billing";

/// How long an order may wait. The demo's first problem shows after this time.
pub(super) const LIMIT: &str = "5s";

const POLL_TIMEOUT: Duration = Duration::from_millis(50);
const PAUSE: Duration = Duration::from_millis(400);

/// Runs the consumer. It goes on after an error, because the user may kill any broker.
pub(super) async fn run(cluster: Cluster, scenario: SharedScenario) {
    let config = ConsumerConfig {
        group: Some(GROUP.to_owned()),
        reset: Some(StartAt::Earliest),
        auto_commit: None,
        heartbeat: Duration::from_millis(500),
        report_rebalances: true,
        ..ConsumerConfig::default()
    };
    let Ok(consumer) = Consumer::subscribe(cluster, config, vec![ORDERS.name.to_owned()]) else { return };
    let mut billing = Billing { consumer, scenario, bad_order: None, is_blocked: false, offsets: BTreeMap::new() };

    loop {
        // Nothing can be printed while `top` has the terminal, and `top` shows what an error leads to.
        let _ = billing.process_and_commit().await;
        sleep(PAUSE).await;
    }
}

/// Waits until the consumer has read the history, which would otherwise dwarf everything else in the chart of the lag.
pub(super) async fn wait_for_first_commits(cluster: &Cluster) -> Result<()> {
    while cluster.committed(GROUP, None).await?.len() < ORDERS.partitions as usize {
        sleep(POLL_TIMEOUT).await;
    }
    Ok(())
}

struct Billing {
    consumer: Consumer,
    scenario: SharedScenario,
    /// The partition and the offset of the bad order, until the consumer reads past it.
    bad_order: Option<(At, i64)>,
    /// Whether the consumer has failed on that order since the last rebalance.
    is_blocked: bool,
    /// The offsets to commit.
    offsets: BTreeMap<At, i64>,
}

impl Billing {
    async fn process_and_commit(&mut self) -> Result<()> {
        // A poll may return the records of only one broker.
        for _ in 0..ORDERS.partitions {
            self.process().await?;
        }

        self.consumer.commit_at(&Vec::from_iter(self.offsets.clone())).await?;
        // It commits the offset of the bad order again and again, as Java's automatic commits do.
        let blocked_at = self.bad_order.as_ref().filter(|_| self.is_blocked).map(|(at, _)| at);
        self.offsets.retain(|at, _| Some(at) == blocked_at);
        Ok(())
    }

    /// Parses the orders of one poll.
    async fn process(&mut self) -> Result<()> {
        let polled = self.consumer.poll(POLL_TIMEOUT).await?;
        if !self.consumer.take_rebalances().is_empty() {
            self.is_blocked = false;
            self.offsets.clear();
        }

        for fetched in polled {
            let at = (fetched.topic.clone(), fetched.partition);
            if let Some((_, offset)) = self.bad_order.as_ref().filter(|(bad_at, _)| *bad_at == at) {
                if self.is_blocked {
                    continue;
                }
                if fetched.start() > *offset {
                    self.note_skip();
                }
            }

            let mut bad_offset = None;
            let next = fetched.for_each(|record| {
                let is_valid = serde_json::from_slice::<serde_json::Value>(record.value.unwrap_or_default()).is_ok();
                if !is_valid {
                    bad_offset = Some(record.offset.0);
                }
                is_valid
            })?;

            if let Some(offset) = bad_offset {
                self.block(at.clone(), offset);
            }
            self.offsets.insert(at, bad_offset.unwrap_or(next));
        }
        Ok(())
    }

    fn block(&mut self, at: At, offset: i64) {
        self.consumer.pause(&at);
        self.bad_order = Some((at, offset));
        self.is_blocked = true;
        self.scenario.lock().bad_record = BadRecord::Blocking;
    }

    fn note_skip(&mut self) {
        self.bad_order = None;

        let mut scenario = self.scenario.lock();
        scenario.bad_record = BadRecord::Skipped;
        scenario.latest = Incident::BadRecord;
    }
}
