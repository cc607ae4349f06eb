//! The `/metrics` endpoint, which collects from all metrics sources.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::header::{CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, VARY};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse as _, Response};
use futures_util::future::join_all;
use futures_util::stream;
use serde::Deserialize;
use tokio::time::timeout;

use super::clusters::{self, Scrape, Visibility};
use super::prometheus::{Metric, Page};
use super::{MetricsSource, broker_names as metrics, exporters, group_lag, gzip, kafka_mixin, kminion, process};
use crate::access::Identity;
use crate::clusters::{ClusterContext, ManagedCluster};
use crate::{ApiResult, Daemon, Problem};
use logbus_model::acl::Operation;

/// The metric tables of a broker, in output order.
const TABLES: &[&[Metric]] = &[metrics::ALL, exporters::ALL, kafka_mixin::ALL];
const TEXT_FORMAT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// Maximum time that a cluster may take to authorize a caller. It delays the metrics of all clusters.
const AUTHORIZATION_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct Options {
    /// Whether `logbus admin` also returns the size, offsets and replicas of each partition. A broker always does.
    #[serde(default)]
    partitions: bool,
}

/// Returns metrics in the Prometheus text format.
#[cfg_attr(test, utoipa::path(get, path = "/metrics", operation_id = "get_metrics", tag = "Metrics", params(Options),
    responses((status = 200, body = String, content_type = "text/plain; version=0.0.4"))))]
pub(crate) async fn serve(
    State(daemon): State<Daemon>,
    identity: Identity,
    headers: HeaderMap,
    options: Result<Query<Options>, QueryRejection>,
) -> ApiResult<Response> {
    if let Some(node) = &daemon.config().node_metrics {
        return serve_node(&daemon, Arc::clone(node), &identity).await;
    }
    let families = clusters::families(&daemon.config().exporters, options?.partitions);
    let scrape = Scrape::new(families, visible_clusters(&daemon, &identity).await?);
    let mut own = Page::default();
    collect_own(&mut own);
    let chunks = std::iter::once(own.text(TABLES)).chain(scrape);
    let common = [(CONTENT_TYPE, TEXT_FORMAT), (VARY, "accept-encoding")];
    Ok(if gzip::is_accepted(&headers) {
        (common, [(CONTENT_ENCODING, "gzip")], gzip::body(chunks)).into_response()
    } else {
        (common, body(chunks)).into_response()
    })
}

/// Returns a body that takes each chunk only when the client is ready for it.
fn body(chunks: impl Iterator<Item = String> + Send + 'static) -> Body {
    Body::from_stream(stream::iter(chunks.map(Ok::<_, Infallible>)))
}

/// Collects the metrics of this process.
fn collect_own(page: &mut Page) {
    page.add(&metrics::BUILD_INFO, &[("version", env!("CARGO_PKG_VERSION"))], 1.0);
    process::collect(page);
}

/// Checks that the caller has Describe on the cluster, because the metrics name every topic and group.
async fn authorize(context: &ClusterContext) -> ApiResult<()> {
    context.authorize_cluster(Operation::Describe).await
}

/// Returns the clusters that the caller may see, or an error if one denies them and none authorizes them.
async fn visible_clusters(daemon: &Daemon, identity: &Identity) -> ApiResult<Vec<(Arc<ManagedCluster>, Visibility)>> {
    let known = daemon.clusters_of(identity);
    let results = join_all(known.iter().map(|managed| visibility(managed, identity))).await;
    let mut visible = Vec::new();
    let mut denied = None;
    for (managed, result) in known.into_iter().zip(results) {
        match result {
            Ok(visibility) => visible.push((Arc::clone(managed), visibility)),
            Err(problem) => denied = Some(problem),
        }
    }
    let is_authorized = visible.iter().any(|(_, visibility)| matches!(visibility, Visibility::Snapshot(_)));
    denied.filter(|_| !is_authorized).map_or(Ok(visible), Err)
}

async fn visibility(managed: &Arc<ManagedCluster>, identity: &Identity) -> ApiResult<Visibility> {
    let granted = || Visibility::Snapshot(managed.monitor_for(&identity.grants_in(&managed.config.name)));
    if identity.kafka_user.is_none() {
        return Ok(granted());
    }
    let authorized = async {
        let context = ClusterContext::new(managed, identity.clone())?;
        // A cluster that is down cannot authorize anyone, but an alert needs to see that it is down.
        if !managed.own.monitor.read(clusters::is_up) {
            return Ok(Visibility::OnlyDown);
        }
        authorize(&context).await.map(|()| granted())
    };
    match timeout(AUTHORIZATION_TIMEOUT, authorized).await {
        Ok(Ok(visibility)) => Ok(visibility),
        Ok(Err(problem)) if matches!(problem.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
            Err(problem)
        }
        Ok(Err(_)) | Err(_) => Ok(Visibility::OnlyDown),
    }
}

/// Returns the metrics of the broker that runs the daemon.
async fn serve_node(daemon: &Daemon, node: Arc<dyn MetricsSource>, identity: &Identity) -> ApiResult<Response> {
    for managed in daemon.clusters() {
        authorize(&ClusterContext::new(managed, identity.clone())?).await?;
    }
    let mut page = Page::default();
    if let [managed] = daemon.clusters() {
        let cluster = managed.own.monitor.client();
        let (reported, ()) = tokio::join!(
            kminion::fetch(cluster, &*node),
            group_lag::collect(cluster, &*node, &managed.node_lag, &mut page)
        );
        reported.iter().for_each(|reported| kminion::collect(reported, &mut page));
    }
    // This is slow with tens of thousands of partitions, so run it on a blocking thread where it cannot delay requests.
    let rendered = logbus_tasks::spawn_blocking(move || {
        node.collect(&mut page);
        collect_own(&mut page);
        if exporters::is_enabled(node.exporters(), exporters::KAFKA_MIXIN) {
            kafka_mixin::add_aliases(&mut page);
        }
        page.into_chunks(TABLES)
    });
    let mut chunks = rendered.await.map_err(|_| Problem::internal("the metrics could not be collected"))?;
    chunks.extend(daemon.clusters().iter().flat_map(|managed| clusters::connectors(managed)));
    let length = chunks.iter().map(String::len).sum::<usize>().to_string();
    Ok(([(CONTENT_TYPE, TEXT_FORMAT), (CONTENT_LENGTH, length.as_str())], body(chunks.into_iter())).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Kind;

    #[test]
    fn names_are_unique_and_counters_end_in_total() {
        assert_well_named(&Vec::from_iter(TABLES.iter().copied().flatten()));
        let families = clusters::families(&[exporters::KAFKA_EXPORTER.into(), exporters::KMINION.into()], true);
        assert_well_named(&Vec::from_iter(families.iter().map(|family| &family.metric)));
    }

    fn assert_well_named(all: &[&Metric]) {
        for (i, metric) in all.iter().enumerate() {
            assert!(all[..i].iter().all(|m| m.name != metric.name), "{}", metric.name);
            assert_eq!(metric.kind == Kind::Counter, metric.name.ends_with("_total"), "{}", metric.name);
            assert!(metric.help.ends_with('.'), "{}", metric.name);
            assert!(metric.name.bytes().all(|b| b.is_ascii_lowercase() || b == b'_'), "{}", metric.name);
        }
    }
}
