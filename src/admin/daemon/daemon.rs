//! The daemon's configuration and lifecycle.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use rustix::process::{Resource, getrlimit};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::access::audit::{DenialLimiter, RecentReads};
use crate::access::{AuditSink, Authenticator, Identity, Sessions};
use crate::clusters::ManagedCluster;
use crate::http::server::{self, Limits};
use crate::metrics::MetricsSource;
use crate::queries::{QueryLimits, QueryRunner};
use crate::{AllowedHosts, ClusterConfig, McpTools, PublicUrl, TlsProvider, router};
use logbus_client::BoxFuture;

/// The configuration of a daemon.
#[derive(Clone, Default)]
pub struct DaemonConfig {
    /// The clusters, in the order in which the console lists them.
    pub clusters: Vec<ClusterConfig>,
    /// Identifies callers. Without one, every caller has full access.
    pub authenticator: Option<Arc<dyn Authenticator>>,
    /// How long a user stays signed in to the console. The default is 12 hours.
    pub session_lifetime: Option<Duration>,
    /// Records changes, denials and sign-ins. Without one, they go to the log.
    pub audit: Option<Arc<dyn AuditSink>>,
    /// The daemon's location behind a reverse proxy.
    pub public_url: PublicUrl,
    /// The TLS config. Without one, the daemon serves plain HTTP.
    pub tls: Option<Arc<dyn TlsProvider>>,
    /// The host names that the daemon accepts.
    pub allowed_hosts: AllowedHosts,
    /// The metrics of the broker that runs the daemon. With them, `/metrics` describes that node, not whole clusters.
    pub node_metrics: Option<Arc<dyn MetricsSource>>,
    /// The exporters whose metric names `/metrics` also serves for whole clusters.
    pub exporters: Vec<String>,
    /// The limits of SQL queries.
    pub queries: QueryLimits,
    /// The tools that `/mcp` offers. Without any, it is turned off.
    pub mcp: Option<McpTools>,
}

impl DaemonConfig {
    /// Links alerts to the console and names the built-in registry in suggested commands, once the listener's URL is known.
    pub fn set_listener_url(&mut self, listener_url: &str) {
        let url = format!("{}{}", self.public_url.origin().unwrap_or(listener_url), self.public_url.prefix());
        for cluster in &mut self.clusters {
            cluster.alerts.iter_mut().for_each(|alerts| alerts.console_url.clone_from(&url));
            if cluster.serves_registry && cluster.registry_options.is_empty() {
                cluster.suggest_registry(&url);
            }
        }
    }
}

/// An admin daemon. Cheap to clone.
#[derive(Clone)]
pub struct Daemon(Arc<Shared>);

struct Shared {
    config: DaemonConfig,
    clusters: Vec<Arc<ManagedCluster>>,
    sessions: Sessions,
    denial_limiter: DenialLimiter,
    recent_reads: RecentReads,
    queries: QueryRunner,
}

impl Daemon {
    /// Creates a daemon. It contacts no cluster before [`Daemon::serve`] or the first request.
    pub fn new(config: DaemonConfig) -> Daemon {
        let clusters = config.clusters.iter().cloned().map(ManagedCluster::new).collect();
        let sessions = Sessions::new(config.session_lifetime);
        let denial_limiter = DenialLimiter::default();
        let queries = QueryRunner::new(config.queries);
        Daemon(Arc::new(Shared {
            config,
            clusters,
            sessions,
            denial_limiter,
            recent_reads: RecentReads::default(),
            queries,
        }))
    }

    pub(crate) fn config(&self) -> &DaemonConfig {
        &self.0.config
    }

    pub(crate) fn clusters(&self) -> &[Arc<ManagedCluster>] {
        &self.0.clusters
    }

    /// Returns the clusters for which a caller has a grant.
    pub(crate) fn clusters_of(&self, identity: &Identity) -> Vec<&Arc<ManagedCluster>> {
        self.clusters().iter().filter(|cluster| identity.knows(&cluster.config.name)).collect()
    }

    pub(crate) fn sessions(&self) -> &Sessions {
        &self.0.sessions
    }

    pub(crate) fn denial_limiter(&self) -> &DenialLimiter {
        &self.0.denial_limiter
    }

    pub(crate) fn recent_reads(&self) -> &RecentReads {
        &self.0.recent_reads
    }

    pub(crate) fn queries(&self) -> &QueryRunner {
        &self.0.queries
    }

    /// Returns whether callers must authenticate.
    pub(crate) fn requires_credentials(&self) -> bool {
        self.config().authenticator.as_ref().is_some_and(|authenticator| authenticator.requires_credentials())
    }

    /// Returns a router with all routes of the daemon.
    pub fn router(&self) -> Router {
        router::build(self)
    }

    /// Polls the clusters and serves requests until `shutdown` resolves, then waits for open requests to finish. The
    /// second listener serves only the Schema Registry.
    ///
    /// # Errors
    /// Returns an error if a listener fails.
    pub async fn serve(
        self,
        listener: TcpListener,
        registry_listener: Option<TcpListener>,
        shutdown: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let (stop, stopped) = oneshot::channel();
        let mut serving = self.serve_until(listener, registry_listener, stopped);
        tokio::select! {
            biased;
            served = &mut serving => return served,
            () = shutdown => drop(stop),
        }
        serving.await
    }

    /// Serves until the sender of `stopped` is dropped. The future is boxed, so that the daemon is compiled in this crate.
    fn serve_until(
        self,
        listener: TcpListener,
        registry_listener: Option<TcpListener>,
        stopped: oneshot::Receiver<()>,
    ) -> BoxFuture<'static, io::Result<()>> {
        Box::pin(async move {
            if let Some(table) =
                self.config().authenticator.as_ref().and_then(|authenticator| authenticator.grant_table())
            {
                self.clusters().iter().for_each(|cluster| cluster.prepare_views(table));
            }
            self.clusters().iter().for_each(ManagedCluster::start);
            let (stop_registry, registry_stopped) = oneshot::channel::<()>();
            let shutdown = async {
                _ = stopped.await;
                drop(stop_registry);
                self.queries().stop();
                for cluster in self.clusters() {
                    cluster.stop().await;
                }
            };
            let limits = Limits::for_open_files(getrlimit(Resource::Nofile).current);
            let tls = || self.config().tls.clone();
            let registry = async {
                let Some(listener) = registry_listener else { return Ok(()) };
                server::run(listener, router::build_registry_only(&self), tls(), limits, async {
                    _ = registry_stopped.await
                })
                .await
            };
            tokio::try_join!(server::run(listener, self.router(), tls(), limits, shutdown), registry).map(drop)
        })
    }
}
