//! Usage and throttle time metrics of clients that have a quota.

use super::metrics;
use logbus_admin::metrics::Page;
use logbus_broker::Broker;
use logbus_broker::runtime::security::quotas::{Reading, Resource};
use logbus_model::SortRows as _;

/// Maximum number of clients to report. Those closest to their quota come first.
const MAX_CLIENTS: usize = 1_000;

pub(super) fn collect(broker: &Broker, page: &mut Page) {
    let mut all = broker.quotas.read();
    let utilization = |(_, reading): &(Resource, Reading)| reading.rate / reading.limit;
    all.sort_rows_by(|a, b| utilization(b).total_cmp(&utilization(a)));
    for (resource, reading) in all.into_iter().take(MAX_CLIENTS) {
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
