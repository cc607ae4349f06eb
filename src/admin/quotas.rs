//! Usage and throttle time metrics of clients that have a quota.

use super::metrics;
use super::page::Page;
use logbus_broker::Broker;
use logbus_broker::runtime::quotas::{Reading, Resource};
use logbus_model::SortRows as _;

/// Maximum number of clients to report. Those closest to their quota come first.
const MOST: usize = 1_000;

pub(super) fn collect(broker: &Broker, page: &mut Page) {
    let mut all = broker.quotas.read();
    let use_of = |(_, reading): &(Resource, Reading)| reading.rate / reading.limit;
    all.sort_rows_by(|a, b| use_of(b).total_cmp(&use_of(a)));
    for (resource, reading) in all.into_iter().take(MOST) {
        let labels = [("resource", resource.name()), ("user", &*reading.user), ("clientId", &*reading.client_id)];
        let used = match resource {
            Resource::Produce | Resource::Fetch => Some(&metrics::QUOTA_BYTE_RATE),
            Resource::Request => Some(&metrics::QUOTA_REQUEST_TIME),
            // The controller tracks the mutation rate.
            Resource::Mutations => None,
        };
        if let Some(metric) = used {
            page.add(metric, &labels, reading.rate);
        }
        page.add(&metrics::QUOTA_THROTTLE_TIME, &labels, reading.pause_ms);
        page.add(&metrics::QUOTA_LIMIT, &labels, reading.limit);
    }
}
