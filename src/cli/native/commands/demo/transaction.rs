//! The producer that leaves a transaction open, which blocks the `read_committed` consumers of its topic.

use std::time::Duration;

use tokio::time::sleep;

use super::scenario::SharedScenario;
use super::traffic::PAYMENTS;
use logbus_client::{Cluster, Producer, ProducerConfig, ProducerRecord, Result};
use logbus_ops::transactions;

/// The transactional ID.
pub(super) const ID: &str = "refunds";

/// The default of `transaction.max.timeout.ms`, so that the coordinator does not end the incident before the user does.
const TRANSACTION_TIMEOUT_MS: i32 = 15 * 60_000;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Keeps a transaction open whenever the scenario has one.
pub(super) async fn run(cluster: Cluster, scenario: SharedScenario) {
    let mut may_be_open = false;
    loop {
        sleep(POLL_INTERVAL).await;

        // After an error, the next producer aborts whatever the last one has left open.
        let is_wanted = scenario.lock().has_open_transaction;
        if is_wanted || may_be_open {
            may_be_open = run_producer(&cluster, &scenario).await.is_err();
        }
    }
}

async fn run_producer(cluster: &Cluster, scenario: &SharedScenario) -> Result<()> {
    let config = ProducerConfig {
        transactional_id: Some(ID.to_owned()),
        transaction_timeout_ms: TRANSACTION_TIMEOUT_MS,
        ..ProducerConfig::default()
    };
    let mut producer = Producer::new(cluster.clone(), config);
    producer.init_transactions().await?;

    producer.begin_transaction()?;
    for partition in 0..PAYMENTS.partitions {
        let value = format!(r#"{{"refund":{partition},"method":"card"}}"#);
        let record = ProducerRecord {
            topic: PAYMENTS.name,
            partition: Some(partition),
            value: Some(value.as_bytes()),
            ..ProducerRecord::default()
        };
        producer.send(&record).await?;
    }
    producer.flush().await?;

    while !is_aborted(cluster).await {
        sleep(POLL_INTERVAL).await;
    }
    scenario.lock().has_open_transaction = false;
    Ok(())
}

/// Returns whether the user or the timeout has ended the transaction.
async fn is_aborted(cluster: &Cluster) -> bool {
    transactions::describe(cluster, ID).await.is_ok_and(|transaction| transaction.state != "Ongoing")
}
