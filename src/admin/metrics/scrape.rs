//! The `/metrics` endpoint, which collects from all metrics sources.

use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;

use super::prometheus::{Metric, Page};
use super::{broker_names as metrics, exporters, group_lag, kminion, process};
use crate::access::Identity;
use crate::clusters::ClusterContext;
use crate::{ApiResult, Daemon, Problem};
use logbus_model::acl::Operation;

/// The metric tables, in output order.
const TABLES: &[&[Metric]] = &[metrics::ALL, exporters::ALL];

/// Returns metrics in the Prometheus text format.
#[utoipa::path(get, path = "/metrics", operation_id = "get_metrics", tag = "Metrics",
    responses((status = 200, body = String, content_type = "text/plain; version=0.0.4")))]
pub(crate) async fn serve(State(daemon): State<Daemon>, identity: Identity) -> ApiResult<impl IntoResponse> {
    // The metrics name every topic and group, like the Kafka responses that require Describe on the cluster.
    for managed in daemon.clusters() {
        ClusterContext::new(managed, identity.clone())?.authorize_cluster(Operation::Describe).await?;
    }
    let mut page = Page::default();
    page.add(&metrics::BUILD_INFO, &[("version", env!("CARGO_PKG_VERSION"))], 1.0);
    let node = daemon.config().node_metrics.clone();
    if let ([managed], Some(node)) = (daemon.clusters(), node.as_deref()) {
        let cluster = &managed.config.client;
        let (reported, ()) = tokio::join!(
            kminion::fetch(cluster, node),
            group_lag::collect(cluster, node, &managed.node_lag, &mut page)
        );
        reported.iter().for_each(|reported| kminion::collect(reported, &mut page));
    }
    // This is slow with tens of thousands of partitions, so run it on a blocking thread where it cannot delay requests.
    let rendered = tokio::task::spawn_blocking(move || {
        node.iter().for_each(|node| node.collect(&mut page));
        process::collect(&mut page);
        page.text(TABLES)
    });
    let failed = |_| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, 50002, "the metrics could not be collected");
    Ok(([(CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")], rendered.await.map_err(failed)?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Kind;

    #[test]
    fn names_are_unique_and_counters_end_in_total() {
        let all: Vec<&Metric> = TABLES.iter().copied().flatten().collect();
        for (i, metric) in all.iter().enumerate() {
            assert!(all[..i].iter().all(|m| m.name != metric.name), "{}", metric.name);
            assert_eq!(metric.kind == Kind::Counter, metric.name.ends_with("_total"), "{}", metric.name);
            assert!(metric.help.ends_with('.'), "{}", metric.name);
            assert!(metric.name.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'), "{}", metric.name);
        }
    }
}
