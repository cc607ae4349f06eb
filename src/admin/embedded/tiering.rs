//! Metrics of tiered storage, on a broker that has a bucket.

use super::metrics;
use logbus_admin::metrics::Page;
use logbus_broker::Broker;

pub(super) fn collect(broker: &Broker, page: &mut Page) {
    let Some(now) = broker.replicas.tiering().map(|tiering| tiering.metrics()) else { return };
    for (metric, value) in [
        (&metrics::REMOTE_COPY_BYTES, now.copied_bytes),
        (&metrics::REMOTE_FETCH_BYTES, now.fetched_bytes),
        (&metrics::REMOTE_COPY_ERRORS, now.copy_errors),
        (&metrics::REMOTE_FETCH_ERRORS, now.fetch_errors),
        (&metrics::REMOTE_DELETE_ERRORS, now.delete_errors),
        (&metrics::REMOTE_COPY_LAG_BYTES, now.copy_lag_bytes),
        (&metrics::REMOTE_COPY_LAG_SEGMENTS, now.copy_lag_segments),
        (&metrics::REMOTE_DELETE_LAG_SEGMENTS, now.delete_lag_segments),
        (&metrics::REMOTE_LOG_SIZE, now.remote_bytes),
        (&metrics::REMOTE_LOG_SEGMENTS, now.remote_segments),
        (&metrics::REMOTE_CACHE_BYTES, now.cached_bytes),
    ] {
        page.add(metric, &[], value as f64);
    }
}
