//! Metrics of the group coordinator, share partitions, the transaction coordinator and the log cleaner.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::metrics;
use logbus_admin::metrics::Page;
use logbus_broker::Broker;
use logbus_broker::runtime::coordinators::share_fetch::ShareStats;
use logbus_broker::runtime::monitoring::durations::DurationsSnapshot;

pub(super) fn collect(broker: &Broker, page: &mut Page) {
    // While a shard is loading the counts would be too low, so they are omitted.
    if let Ok(groups) = broker.groups.list() {
        for (state, n) in count_by_state(groups.iter().map(|group| group.state.name())) {
            page.add(&metrics::GROUPS_BY_STATE, &[("protocol", "classic"), ("state", state)], n);
        }
    }
    for (group, rebalances) in broker.groups.rebalance_counts() {
        page.add(&metrics::GROUP_REBALANCES, &[("group", &group)], rebalances as f64);
    }
    if let Ok(transactions) = broker.transactions.list() {
        for (state, n) in count_by_state(transactions.iter().map(|(_, transaction)| transaction.status.name())) {
            page.add(&metrics::TRANSACTIONS, &[("state", state)], n);
        }
    }
    share_partitions(broker, page);
    cleaner(broker, page);
}

fn count_by_state(states: impl Iterator<Item = &'static str>) -> BTreeMap<&'static str, f64> {
    states.fold(BTreeMap::new(), |mut counts, state| {
        *counts.entry(state).or_default() += 1.0;
        counts
    })
}

fn share_partitions(broker: &Broker, page: &mut Page) {
    let stats = ShareStats::of(broker);
    page.add(&metrics::SHARE_SESSIONS, &[], stats.sessions as f64);
    for (kind, records) in stats.acknowledged {
        page.add(&metrics::SHARE_ACKNOWLEDGEMENTS, &[("acktype", kind)], records as f64);
    }
    page.add(&metrics::SHARE_LOCK_TIMEOUTS, &[], stats.lock_timeouts as f64);
    page.add(&metrics::SHARE_DEAD_LETTERS, &[], stats.dead_lettered as f64);
    page.add(&metrics::SHARE_DEAD_LETTER_FAILURES, &[], stats.dead_letters_failed as f64);
    for share in &stats.partitions {
        let index = share.partition.partition.to_string();
        let labels = [("group", &*share.group), ("topic", share.partition.topic.as_str()), ("partition", &*index)];
        page.add(&metrics::SHARE_IN_FLIGHT, &labels, share.in_flight as f64);
        page.add(&metrics::SHARE_ACQUIRED, &labels, share.acquired as f64);
        page.add(&metrics::SHARE_REDELIVERED, &labels, share.redelivered as f64);
    }
}

fn cleaner(broker: &Broker, page: &mut Page) {
    let work = broker.cleaner.work();
    let mut runs = DurationsSnapshot::default();
    runs.read(&work.runs);
    page.histogram(&metrics::CLEANER_RUNS, &[], &runs);
    let before = work.bytes_before.load(Ordering::Relaxed) as f64;
    let after = work.bytes_after.load(Ordering::Relaxed) as f64;
    page.add(&metrics::CLEANER_BYTES_BEFORE, &[], before);
    page.add(&metrics::CLEANER_BYTES_AFTER, &[], after);
    if before > 0.0 {
        page.add(&metrics::CLEANER_RECOPY, &[], 100.0 * after / before);
    }
}
