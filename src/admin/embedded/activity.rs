//! Metrics of the broker's state, of replication, and of this node's traffic in the metadata quorum.

use super::metrics;
use super::window::Reading;
use logbus_admin::metrics::Page;
use logbus_broker::Broker;
use logbus_broker::runtime::monitoring::activity::NodeActivity;
use logbus_model::BrokerId;

/// The values of the label `request` under which Kafka reports Fetch requests a second time.
pub(super) const FETCH_CONSUMER: &str = "FetchConsumer";
pub(super) const FETCH_FOLLOWER: &str = "FetchFollower";

pub(super) fn collect(broker: &Broker, activity: &NodeActivity, page: &mut Page) {
    page.add(&metrics::BROKER_STATE, &[], f64::from(activity.broker_state));
    page.add(&metrics::REPLICATION_BYTES_IN, &[], activity.replication_bytes_in as f64);
    page.add(&metrics::REPLICATION_BYTES_OUT, &[], activity.replication_bytes_out as f64);
    page.add(&metrics::MAX_FOLLOWER_LAG, &[("clientId", "Replica")], activity.max_follower_lag as f64);
    page.add(&metrics::REQUESTS, &[("request", FETCH_CONSUMER)], activity.consumer_fetches.total.count() as f64);
    page.add(&metrics::REQUESTS, &[("request", FETCH_FOLLOWER)], activity.follower_fetches.total.count() as f64);

    for pool in &activity.request_memory {
        let labels = [("pool", pool.name)];
        page.add(&metrics::REQUEST_MEMORY_LIMIT, &labels, pool.limit as f64);
        page.add(&metrics::REQUEST_MEMORY_USED, &labels, pool.used as f64);
        page.add(&metrics::REQUEST_MEMORY_WAITS, &labels, pool.waits as f64);
    }
    for slow in &activity.slow_writes {
        let dir = slow.dir.display().to_string();
        page.add(&metrics::SLOW_WRITES, &[("dir", &dir)], slow.count as f64);
        page.add(&metrics::SLOW_WRITE_TIME, &[("dir", &dir)], slow.time.as_secs_f64());
    }
    for (dir, age) in &activity.oldest_writes {
        page.add(&metrics::OLDEST_WRITE_AGE, &[("dir", &dir.display().to_string())], age.as_secs_f64());
    }

    let quorum = &activity.quorum;
    page.add(&metrics::QUORUM_VOTE, &[], f64::from(quorum.vote.unwrap_or(BrokerId::NONE).get()));
    // The fetches of an observer are not counted.
    if broker.controller.quorum().votes() {
        page.add(&metrics::QUORUM_REQUESTS, &[], quorum.requests as f64);
        page.add(&metrics::QUORUM_RESPONSES, &[], quorum.responses as f64);
        page.add(&metrics::QUORUM_BYTES_OUT, &[], quorum.request_bytes as f64);
        page.add(&metrics::QUORUM_BYTES_IN, &[], quorum.response_bytes as f64);
    }
}

/// Adds the rates of metadata records between two readings.
pub(super) fn quorum_rates(before: &Reading, now: &Reading, page: &mut Page) {
    let seconds = (now.at - before.at).as_secs_f64();
    if seconds > 0.0 {
        let appended = now.quorum.appended_records.saturating_sub(before.quorum.appended_records);
        let replicated = now.quorum.replicated_records.saturating_sub(before.quorum.replicated_records);
        page.add(&metrics::QUORUM_APPEND_RATE, &[], appended as f64 / seconds);
        page.add(&metrics::QUORUM_FETCH_RATE, &[], replicated as f64 / seconds);
    }
}
