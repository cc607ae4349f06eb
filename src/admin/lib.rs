//! The admin daemon: a REST API compatible with Confluent's REST API v3, its OpenAPI document, metrics and health
//! checks.
//!
//! Handlers translate HTTP into the same `ops` calls that the command-line tools make. These go over the Kafka protocol
//! through the broker's request pipeline, so the results are what a Kafka client would see. There is one module per
//! resource, and no broker logic belongs here.

mod acls;
mod actions;
mod allowed_hosts;
mod auth;
mod broker;
mod callers;
mod client_quotas;
mod cluster;
mod cluster_metrics;
mod compat;
mod configs;
mod connections;
mod consumers;
mod coordinators;
mod election_counts;
mod elections;
mod error;
mod error_statuses;
mod evidence;
mod exporters;
mod group_lag;
mod group_offsets;
mod groups;
mod health;
mod idempotency;
mod kminion;
mod listen;
mod log_dirs;
pub mod metrics;
mod middleware;
mod openapi;
mod process;
mod produce;
mod prometheus;
mod quotas;
mod reassignments;
mod records;
mod resource;
mod routes;
mod scrape;
mod server;
mod snapshot;
mod topics;
mod transactions;
mod users;
mod web;
mod window;

use std::future::Future;
use std::io;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use tokio::net::TcpListener;

pub use allowed_hosts::AllowedHosts;
pub use auth::check_openness;
pub use broker::BrokerMetrics;
pub use error::Problem;
pub use openapi::document;
pub use prometheus::MetricsSource;

use auth::{AccessMode, Caller};
use logbus_broker::Broker;
use logbus_broker::net::{ClientIdentity, connect_in_process};
use logbus_client::{ClientConfig, Cluster, InProcess};
use logbus_model::TimestampMs;
use logbus_model::acl::{Operation, ResourceType};

pub use crate::compat::root::*;

/// State shared by the handlers. Cheap to clone.
#[derive(Clone)]
pub struct AdminState {
    cluster: Cluster,
    metrics: Arc<dyn MetricsSource>,
    evidence: Arc<evidence::EvidenceCache>,
    lag: Arc<group_lag::LagCache>,
    watcher: Arc<snapshot::ClusterWatcher>,
    allowed_hosts: AllowedHosts,
    access: Arc<AccessMode>,
    tls: Option<Arc<dyn listen::TlsProvider>>,
    /// The caller, or `None` if requests run with the broker's own permissions.
    caller: Option<Arc<ClientIdentity>>,
    /// Expiry time of the caller's credentials.
    expires_at: Option<TimestampMs>,
}

impl AdminState {
    /// Creates the state from a cluster client and a metrics source.
    pub fn new(cluster: Cluster, metrics: impl MetricsSource + 'static) -> AdminState {
        AdminState {
            watcher: Arc::new(snapshot::ClusterWatcher::new(cluster.clone())),
            cluster,
            metrics: Arc::new(metrics),
            evidence: Arc::default(),
            lag: Arc::default(),
            allowed_hosts: AllowedHosts::default(),
            access: Arc::default(),
            tls: None,
            caller: None,
            expires_at: None,
        }
    }

    /// Sets the host names that the daemon accepts.
    #[must_use]
    pub fn with_allowed_hosts(self, names: AllowedHosts) -> AdminState {
        AdminState { allowed_hosts: names, ..self }
    }

    /// Creates the state for an in-process broker, with authentication and TLS taken from its config.
    pub fn for_broker(broker: Arc<Broker>) -> AdminState {
        let listener = callers::inter_broker_listener(&broker);
        let address = callers::advertised_address(&broker, &listener);
        let (config, keys) = (Arc::new(AccessMode::from_broker(&broker)), auth::ListenerTls::from_broker(&broker));
        let connect = {
            let broker = Arc::clone(&broker);
            Arc::new(move || connect_in_process(&broker, &listener))
        };
        let client_config = ClientConfig::in_process(InProcess { address, connect, reach: None }).impatient();
        let cluster = Cluster::new(ClientConfig { security: broker.peers.security(), ..client_config });
        AdminState { access: config, tls: keys, ..AdminState::new(cluster, BrokerMetrics::new(broker)) }
    }

    /// Returns whether the daemon serves HTTPS.
    pub const fn is_secured(&self) -> bool {
        self.tls.is_some()
    }

    /// Checks that the caller is authorized for an operation on the cluster resource.
    fn authorize_cluster(&self, operation: Operation) -> error::ApiResult<()> {
        match (&*self.access, &self.caller) {
            (AccessMode::Guarded(guard), Some(caller)) => guard.authorize_cluster(caller, operation),
            _ => Ok(()),
        }
    }

    /// Checks that the caller is authorized to describe a resource. Use this for data that was not fetched with the
    /// caller's own Kafka requests.
    fn authorize_describe(&self, kind: ResourceType, name: &str) -> error::ApiResult<()> {
        match (&*self.access, &self.caller) {
            (AccessMode::Guarded(guard), Some(caller)) => guard.authorize_describe(caller, kind, name),
            _ => Ok(()),
        }
    }
}

/// Maximum size of a request body in bytes. Large enough for a topic with thousands of replica assignments.
const BODY_LIMIT: usize = 1 << 20;

/// Builds the router with all routes of the daemon.
pub fn router(state: AdminState) -> Router {
    let v3 = Router::new()
        .route("/clusters", get(cluster::list_clusters))
        .route("/clusters/{cluster_id}", get(cluster::get_cluster))
        .route("/clusters/{cluster_id}/health", get(health::check_health))
        .route("/clusters/{cluster_id}/brokers", get(cluster::list_brokers))
        .route("/clusters/{cluster_id}/brokers/{broker_id}", get(cluster::get_broker))
        .route("/clusters/{cluster_id}/topics", get(topics::list_topics).post(topics::create_topic))
        .route("/clusters/{cluster_id}/topics/{topic_name}", get(topics::get_topic).delete(topics::delete_topic))
        .route("/clusters/{cluster_id}/topics/{topic_name}/configs", get(configs::list_topic_configs))
        .route("/clusters/{cluster_id}/topics/{topic_name}/partitions", get(topics::list_partitions))
        .route("/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}", get(topics::get_partition))
        .route(
            "/clusters/{cluster_id}/topics/{topic_name}/partitions/{partition_id}/replicas",
            get(topics::list_replicas),
        )
        .route("/clusters/{cluster_id}/consumer-groups", get(groups::list_groups))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}", get(groups::get_group))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/consumers", get(consumers::list_consumers))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lags", get(groups::list_lags))
        .route("/clusters/{cluster_id}/consumer-groups/{consumer_group_id}/lag-summary", get(groups::lag_summary))
        .merge(routes::router())
        .layer(axum::middleware::from_fn(evidence::add_warnings))
        // These routes report unreachable nodes in their bodies, so they need no `Warning` header.
        .route("/clusters/{cluster_id}/picture", get(snapshot::get_picture))
        .route("/clusters/{cluster_id}/events", get(snapshot::follow_events))
        .layer(axum::middleware::from_fn_with_state(
            Arc::<idempotency::IdempotencyCache>::default(),
            idempotency::deduplicate,
        ))
        .layer(axum::middleware::from_fn(middleware::enforce_timeout));
    let routes = Router::new()
        .nest("/v3", v3)
        .merge(web::routes())
        .route("/healthz", get(health::healthz))
        .route("/readyz", get(health::readyz))
        .route("/metrics", get(scrape::serve))
        .route("/openapi.json", get(openapi::serve))
        .fallback(|| async { Problem::new(StatusCode::NOT_FOUND, 404, "HTTP 404 Not Found") })
        .method_not_allowed_fallback(|| async {
            Problem::new(StatusCode::METHOD_NOT_ALLOWED, 405, "HTTP 405 Method Not Allowed")
        })
        .layer(axum::extract::DefaultBodyLimit::max(BODY_LIMIT))
        .layer(axum::middleware::from_fn_with_state(state.clone(), auth::authenticate))
        .layer(axum::middleware::from_fn_with_state(state.clone(), allowed_hosts::check))
        .layer(axum::middleware::from_fn(middleware::add_request_id))
        .with_state(state);
    actions::with_rewriting(routes)
}

/// Serves until `shutdown` resolves, then waits for in-flight requests to finish.
///
/// # Errors
/// Returns an error if the listener fails.
pub async fn serve(
    listener: TcpListener,
    state: AdminState,
    shutdown: impl Future<Output = ()> + Send + 'static,
) -> io::Result<()> {
    let watching = Arc::clone(&state.watcher);
    let shutdown = async move {
        shutdown.await;
        watching.shut_down();
    };
    let keys = state.tls.clone();
    let limits = server::Limits::for_open_files(rustix::process::getrlimit(rustix::process::Resource::Nofile).current);
    server::run(listener, router(state), keys, limits, shutdown).await
}
