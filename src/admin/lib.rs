//! The admin daemon: a REST API compatible with Confluent's REST API v3, its OpenAPI document, metrics and health
//! checks.
//!
//! Handlers translate HTTP into the same `ops` calls that the command-line tools make. These go over the Kafka protocol
//! through the broker's request pipeline, so the results are what a Kafka client would see. There is one module per
//! resource, and no broker logic belongs here.

mod acls;
mod actions;
mod broker;
mod callers;
mod client_quotas;
mod cluster;
mod cluster_metrics;
mod configs;
mod connections;
mod consumers;
mod coordinators;
mod door;
mod elections;
mod elections_seen;
mod error;
mod evidence;
mod exporters;
mod group_lag;
mod group_offsets;
mod groups;
mod habits;
mod health;
mod kminion;
mod lately;
mod listen;
mod log_dirs;
pub mod metrics;
mod openapi;
mod own;
mod page;
mod picture;
mod process;
mod produce;
mod quotas;
mod reassignments;
mod records;
mod refusals;
mod resource;
mod retries;
mod routes;
mod scrape;
mod server;
mod topics;
mod transactions;
mod users;
mod web;

use std::future::Future;
use std::io;
use std::sync::Arc;

use axum::Router;
use axum::http::StatusCode;
use axum::routing::get;
use tokio::net::TcpListener;

pub use broker::BrokerMetrics;
pub use door::check_openness;
pub use error::Problem;
pub use openapi::document;
pub use own::Names;
pub use page::MetricsSource;

use door::{Caller, Door};
use logbus_broker::Broker;
use logbus_broker::net::{Asker, connect_in_process};
use logbus_client::{ClientConfig, Cluster, InProcess};
use logbus_model::TimestampMs;
use logbus_model::acl::{Operation, ResourceType};

/// State shared by the handlers. Cheap to clone.
#[derive(Clone)]
pub struct AdminState {
    cluster: Cluster,
    metrics: Arc<dyn MetricsSource>,
    evidence: Arc<evidence::Recent>,
    lag: Arc<group_lag::Recent>,
    watching: Arc<picture::Watching>,
    names: Names,
    door: Arc<Door>,
    keys: Option<Arc<dyn listen::Keys>>,
    /// The caller, or `None` if requests run with the broker's own permissions.
    asker: Option<Arc<Asker>>,
    /// Expiry time of the caller's credentials.
    ends: Option<TimestampMs>,
}

impl AdminState {
    /// Creates the state from a cluster client and a metrics source.
    pub fn new(cluster: Cluster, metrics: impl MetricsSource + 'static) -> AdminState {
        AdminState {
            watching: Arc::new(picture::Watching::new(cluster.clone())),
            cluster,
            metrics: Arc::new(metrics),
            evidence: Arc::default(),
            lag: Arc::default(),
            names: Names::default(),
            door: Arc::default(),
            keys: None,
            asker: None,
            ends: None,
        }
    }

    /// Sets the host names that the daemon accepts.
    #[must_use]
    pub fn with_names(self, names: Names) -> AdminState {
        AdminState { names, ..self }
    }

    /// Creates the state for an in-process broker, with authentication and TLS taken from its config.
    pub fn of_broker(broker: Arc<Broker>) -> AdminState {
        let listener = callers::listener_of(&broker);
        let address = callers::address_of(&broker, &listener);
        let (door, keys) = (Arc::new(Door::of(&broker)), door::ListenerKeys::of(&broker));
        let connect = {
            let broker = Arc::clone(&broker);
            Arc::new(move || connect_in_process(&broker, &listener))
        };
        let own = ClientConfig::in_process(InProcess { address, connect, reach: None }).impatient();
        let cluster = Cluster::new(ClientConfig { security: broker.peers.security(), ..own });
        AdminState { door, keys, ..AdminState::new(cluster, BrokerMetrics::new(broker)) }
    }

    /// Returns whether the daemon serves HTTPS.
    pub const fn is_secured(&self) -> bool {
        self.keys.is_some()
    }

    /// Checks that the caller is authorized for an operation on the cluster resource.
    fn check_right(&self, operation: Operation) -> error::Answer<()> {
        match (&*self.door, &self.asker) {
            (Door::Guarded(guard), Some(asker)) => guard.check_right(asker, operation),
            _ => Ok(()),
        }
    }

    /// Checks that the caller is authorized to describe a resource. Use this for data that was not fetched with the
    /// caller's own Kafka requests.
    fn authorize_describe(&self, kind: ResourceType, name: &str) -> error::Answer<()> {
        match (&*self.door, &self.asker) {
            (Door::Guarded(guard), Some(asker)) => guard.authorize_describe(asker, kind, name),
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
        .layer(axum::middleware::from_fn(evidence::warn))
        // These routes report unreachable nodes in their bodies, so they need no `Warning` header.
        .route("/clusters/{cluster_id}/picture", get(picture::get_picture))
        .route("/clusters/{cluster_id}/events", get(picture::follow_events))
        .layer(axum::middleware::from_fn_with_state(Arc::<retries::Changes>::default(), retries::once))
        .layer(axum::middleware::from_fn(habits::bound));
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
        .layer(axum::middleware::from_fn_with_state(state.clone(), door::admit))
        .layer(axum::middleware::from_fn_with_state(state.clone(), own::check))
        .layer(axum::middleware::from_fn(habits::identify))
        .with_state(state);
    actions::before(routes)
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
    let watching = Arc::clone(&state.watching);
    let shutdown = async move {
        shutdown.await;
        watching.end();
    };
    let keys = state.keys.clone();
    let limits = server::Limits::for_open_files(rustix::process::getrlimit(rustix::process::Resource::Nofile).current);
    server::run(listener, router(state), keys, limits, shutdown).await
}
