//! Metrics of the group coordinator, the transaction coordinator and the log cleaner.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use super::metrics;
use logbus_admin::metrics::Page;
use logbus_broker::Broker;
use logbus_broker::runtime::durations::DurationsSnapshot;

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
    cleaner(broker, page);
}

fn count_by_state(states: impl Iterator<Item = &'static str>) -> BTreeMap<&'static str, f64> {
    states.fold(BTreeMap::new(), |mut counts, state| {
        *counts.entry(state).or_default() += 1.0;
        counts
    })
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
