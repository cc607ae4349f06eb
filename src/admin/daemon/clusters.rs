//! The clusters that the daemon manages, and the selection of one for a request.

mod alerts;
mod cached_data;
mod caller;
mod connectors;
mod evidence;
pub(crate) mod health;
pub(crate) mod lag_cache;
pub(crate) mod monitor;
mod monitoring_client;
mod own_plans;
pub(crate) mod probe;
mod recently_used;
pub(crate) mod recorder;
mod renewal;
pub(crate) mod undo_files;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::{Extensions, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::Response;
use parking_lot::RwLock;

pub(crate) use caller::{Caller, ClusterContext};
pub(crate) use connectors::CONNECT_TIMEOUT;
pub use renewal::ReadProperties;

use self::cached_data::CachedData;
use self::caller::Callers;
use self::lag_cache::LagCache;
use self::probe::{Probe, ProbeConfig};
use self::recorder::Recorder;
use self::undo_files::UndoFiles;
use crate::access::{GrantTable, Identity};
use crate::{ApiResult, Daemon, Problem};
use logbus_actions::partitions::ReassignmentWatcher;
use logbus_alerts::Alerter;
use logbus_client::{Cluster, Guard, Properties};
use logbus_connect::{ConnectClusters, ConnectError};
use logbus_findings::Thresholds;
use logbus_findings::declarations::PolicyConfig;
use logbus_grants::Grants;
use logbus_http_client::parse_url;
use logbus_model::{CollectRows as _, shell_word};
use logbus_registry::{RegistryClient, check_may_delete};
use logbus_registry_server::Registry;

/// Timeout of a request to another Schema Registry.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(5);

/// The configuration of one cluster.
#[derive(Clone)]
pub struct ClusterConfig {
    /// The name in the console, in URLs and in metrics. It needs no escaping in a URL.
    pub name: String,
    /// The daemon's own client.
    pub client: Cluster,
    /// The properties that the client was created from.
    pub properties: Properties,
    /// Reads them again, so that changed credentials are used. The client's SASL credentials must then be renewable.
    pub read_properties: Option<ReadProperties>,
    /// Options that select this cluster in a suggested command, such as ` -C prod`.
    pub command_options: String,
    /// Further options for a suggested command that encodes or decodes records, such as ` --schema-registry URL`. Empty
    /// if `command_options` already select the registry.
    pub registry_options: String,
    /// When the cluster is polled.
    pub polling: Polling,
    /// The file that keeps the history across restarts.
    pub history_file: Option<PathBuf>,
    /// The alerts to send. They need [`Polling::Continuous`].
    pub alerts: Option<logbus_alerts::Config>,
    /// The groups to ignore, and the limits of the others.
    pub lag_policy: PolicyConfig,
    /// The thresholds of the checks, alerts and metrics.
    pub thresholds: Thresholds,
    /// The end-to-end latency probe, which writes to the cluster and is therefore optional.
    pub probe: Option<ProbeConfig>,
    /// Whether the daemon serves a Schema Registry that is stored in this cluster. Only one cluster can have it.
    pub serves_registry: bool,
}

impl ClusterConfig {
    /// Creates the configuration of a cluster that is polled only on demand.
    pub fn new(name: impl Into<String>, client: Cluster) -> ClusterConfig {
        ClusterConfig {
            name: name.into(),
            client,
            properties: Properties::default(),
            read_properties: None,
            command_options: String::new(),
            registry_options: String::new(),
            polling: Polling::OnDemand,
            history_file: None,
            alerts: None,
            lag_policy: PolicyConfig::default(),
            thresholds: Thresholds::default(),
            probe: None,
            serves_registry: false,
        }
    }

    /// Returns whether the daemon reaches this cluster or its services by means that other local users lack: a password,
    /// a key, a tunnel or a proxy.
    pub fn has_private_access(&self) -> bool {
        let is_credential = |(key, value): (&str, &str)| {
            let is_url = key == logbus_registry::URL_CONFIG || logbus_connect::is_url_config(key);
            key.starts_with("ssl.keystore.") || logbus_registry::is_credential(key) || (is_url && value.contains('@'))
        };

        let client = self.client.config();
        client.security.sasl.is_some()
            || client.route().is_tunneled()
            || self.properties.iter().any(is_credential)
            || logbus_connect::has_credentials(&self.properties)
    }

    /// Names a registry in suggested commands. Every viewer sees those, so credentials are removed from the URLs.
    pub fn suggest_registry(&mut self, urls: &str) {
        let public = |text: &str| {
            let url = parse_url(text.trim()).ok()?;
            Some(url.origin().ascii_serialization() + url.path().trim_end_matches('/'))
        };
        let urls: Vec<String> = urls.split(',').filter_map(public).collect();
        if !urls.is_empty() {
            self.registry_options = format!(" --schema-registry {}", shell_word(&urls.join(",")));
        }
    }

    /// Returns whether the cluster's profile forbids all changes.
    pub(crate) fn is_read_only(&self) -> bool {
        matches!(self.properties.flag(Guard::READ_ONLY), Ok(Some(true)))
    }

    /// Returns the clients for the Connect clusters that the properties name, if they name any.
    ///
    /// # Errors
    /// Fails if a name, a URL or a TLS config is invalid.
    pub fn connect_clusters(&self) -> Result<Option<ConnectClusters>, ConnectError> {
        ConnectClusters::from_properties(&self.properties)
    }

    /// Returns `command_options` for the commands that do not talk to brokers, and so have no `-b`.
    pub(crate) fn options_without_brokers(&self) -> &str {
        logbus_findings::connectors::health::without_brokers(&self.command_options)
    }

    /// Returns the options that select each Connect cluster in a suggested command. The only one has an empty name.
    pub fn all_connect_options(&self) -> BTreeMap<String, String> {
        self.connect_options_of(self.connect_clusters().ok().flatten().as_ref())
    }

    pub(crate) fn connect_options_of(&self, clusters: Option<&ConnectClusters>) -> BTreeMap<String, String> {
        let clients = clusters.into_iter().flat_map(ConnectClusters::clients);
        clients.map(|client| (client.cluster().unwrap_or_default().to_owned(), self.connect_options(client))).to_map()
    }

    /// Returns the options that select a Connect cluster in a suggested command.
    pub(crate) fn connect_options(&self, client: &logbus_connect::ConnectClient) -> String {
        format!(" --connect-url {}{}", shell_word(&client.url()), self.options_without_brokers())
    }
}

/// When a cluster is polled. In every mode, it is polled about once a second while a console is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Polling {
    /// At no other time.
    OnDemand,
    /// Also at this interval, which is enough for the history. The first poll follows one interval after the start.
    Occasional(Duration),
    /// Every few seconds from the start, with health checks, which is enough for metrics and alerts.
    Continuous,
}

/// A cluster, and the data that the daemon keeps about it.
pub(crate) struct ManagedCluster {
    pub(crate) config: ClusterConfig,
    /// The properties of `config`, with the latest credentials.
    properties: RwLock<Properties>,
    /// The data that was fetched with the daemon's own client.
    pub(crate) own: Arc<CachedData>,
    callers: Callers,
    pub(crate) recorder: Arc<Recorder>,
    pub(crate) alerter: Option<Arc<Alerter>>,
    /// The lag of the groups that the local broker coordinates.
    pub(crate) node_lag: LagCache,
    pub(crate) probe: Probe,
    pub(crate) undo_files: UndoFiles,
    reassignments: Arc<ReassignmentWatcher>,
    /// The built-in Schema Registry.
    pub(crate) registry: Option<Registry>,
    /// The client for the registry that the properties name.
    pub(crate) external_registry: RwLock<ApiResult<Option<RegistryClient>>>,
}

impl ManagedCluster {
    pub(crate) fn new(config: ClusterConfig) -> Arc<ManagedCluster> {
        let connect = config.connect_clusters().map_err(|error| error.to_string()).transpose();
        let own = Arc::new(CachedData::new(config.client.clone(), connect, &config));
        let recorder = Recorder::new(Arc::clone(&own.monitor), config.history_file.clone());
        Arc::new(ManagedCluster {
            registry: config.serves_registry.then(|| Registry::new(config.client.clone(), check_may_delete)),
            external_registry: RwLock::new(registry_client(&config.properties)),
            properties: RwLock::new(config.properties.clone()),
            reassignments: Arc::new(ReassignmentWatcher::of_daemon(&config.name)),
            alerter: config.alerts.clone().map(Alerter::new),
            config,
            own,
            recorder,
            callers: Callers::default(),
            node_lag: LagCache::default(),
            probe: Probe::default(),
            undo_files: UndoFiles::default(),
        })
    }

    /// Starts the background work.
    pub(crate) fn start(self: &Arc<Self>) {
        self.own.monitor.health.set_probing(self.probe.start(&self.config));
        self.start_observing();
        logbus_tasks::spawn(own_plans::resume(Arc::downgrade(self)));

        if let Some(alerter) = &self.alerter {
            alerter.start();
            logbus_tasks::spawn(alerts::feed(Arc::clone(&self.own.monitor), Arc::clone(alerter)));
        }
        if self.config.polling == Polling::Continuous {
            self.recorder.note("the admin daemon started".to_owned());
        }
    }

    /// Starts the part of the background work that only reads from the cluster.
    pub(crate) fn start_observing(self: &Arc<Self>) {
        self.own.monitor.start(self.config.polling);
        self.recorder.start();

        if let Some(read) = self.config.read_properties.clone() {
            logbus_tasks::spawn(renewal::follow(Arc::downgrade(self), read));
        }
    }

    /// Starts the snapshot of each entry of the grants, so that its users find the events from before their first visit.
    pub(crate) fn prepare_views(&self, table: &GrantTable) {
        for entry in table.entries() {
            let grants =
                Identity::new(None, entry.iter().chain(&table.anonymous).cloned()).grants_in(&self.config.name);
            if !grants.is_empty() {
                self.own.visible_to(&grants);
            }
        }
    }

    /// Stops the background work, ends all event streams and saves the history and the alerts.
    pub(crate) async fn stop(&self) {
        self.own.monitor.stop();
        self.callers.stop();
        self.probe.stop();
        let reassignments = Arc::clone(&self.reassignments);
        let _ = logbus_tasks::spawn_blocking(move || reassignments.stop()).await;
        self.recorder.finish().await;
        if let Some(alerter) = &self.alerter {
            alerter.stop().await;
        }
    }

    pub(crate) fn properties(&self) -> Properties {
        self.properties.read().clone()
    }

    /// Returns the monitor with the part of the daemon's own data that these grants show.
    pub(crate) fn monitor_for(&self, grants: &Grants) -> Arc<monitor::Monitor> {
        Arc::clone(&self.own.visible_to(grants).monitor)
    }

    /// Returns the cluster ID, once the cluster has reported it to any caller.
    pub(crate) fn id(&self) -> Option<String> {
        self.own.monitor.cluster_id().or_else(|| self.callers.cluster_id())
    }
}

fn registry_client(properties: &Properties) -> ApiResult<Option<RegistryClient>> {
    Ok(RegistryClient::from_properties(None, properties)?.map(|client| client.with_timeout(REGISTRY_TIMEOUT)))
}

/// The name or the ID of a cluster in the path of a request.
#[derive(Clone)]
struct Segment {
    text: String,
    is_rest: bool,
    /// Whether it is a name in a REST path that could not be replaced, because the cluster's ID is unknown.
    lacks_id: bool,
}

/// The cluster that the path of a request names, among those that the caller may know.
#[derive(Clone)]
struct Selected(ApiResult<Arc<ManagedCluster>>);

/// The configured entry that a request is for. Several entries can reach one cluster with different restrictions, so the
/// cluster ID does not identify it.
#[derive(Clone)]
pub(crate) struct SelectedEntry {
    pub(crate) name: String,
    /// Whether links must use the name, because the ID may lead to an earlier entry.
    pub(crate) is_linked_by_name: bool,
}

/// Notes the cluster that the path names, by its name or its ID. The REST API's handlers know only IDs, so a name in
/// their paths is replaced.
pub(crate) async fn select(State(daemon): State<Daemon>, mut request: Request, next: Next) -> Response {
    let path = request.uri().path();
    let rest = path.strip_prefix("/v3/clusters/");
    let Some(text) = rest.or_else(|| path.strip_prefix("/api/clusters/")).and_then(|rest| rest.split('/').next())
    else {
        return next.run(request).await;
    };
    let mut segment = Segment { text: text.to_owned(), is_rest: rest.is_some(), lacks_id: false };
    if let Some((rest, cluster)) = rest.zip(daemon.clusters().iter().find(|cluster| cluster.config.name == text)) {
        match cluster.id().and_then(|id| with_path(request.uri(), &format!("{id}{}", &rest[text.len()..]))) {
            Some(uri) => *request.uri_mut() = uri,
            None => segment.lacks_id = true,
        }
    }
    // The audit log also names the cluster of a caller who fails to authenticate.
    let all: Vec<_> = daemon.clusters().iter().collect();
    if let Ok(cluster) = find(&daemon, &all, &segment) {
        request.extensions_mut().insert(entry(&all, cluster, &segment));
    }
    request.extensions_mut().insert(segment);
    next.run(request).await
}

/// Attaches and returns the cluster that the path names. To a caller without a grant for it, it does not exist.
pub(crate) fn select_visible(
    daemon: &Daemon,
    identity: &Identity,
    extensions: &mut Extensions,
) -> Option<Arc<ManagedCluster>> {
    let segment = extensions.remove::<Segment>()?;
    let visible = daemon.clusters_of(identity);
    let found = find(daemon, &visible, &segment).map(Arc::clone);
    if let Ok(cluster) = &found {
        extensions.insert(entry(&visible, cluster, &segment));
    }
    let reached = |cluster| if segment.lacks_id { Err(not_reached(&segment.text)) } else { Ok(cluster) };
    extensions.insert(Selected(found.clone().and_then(reached)));
    found.ok()
}

fn entry(clusters: &[&Arc<ManagedCluster>], cluster: &ManagedCluster, segment: &Segment) -> SelectedEntry {
    let name = cluster.config.name.clone();
    let id = cluster.id();
    let mut earlier = clusters.iter().take_while(|other| other.config.name != name).map(|other| other.id());
    let is_linked_by_name = name == segment.text && earlier.any(|other| other.is_none() || other == id);
    SelectedEntry { name, is_linked_by_name }
}

fn find<'a>(
    daemon: &Daemon,
    clusters: &[&'a Arc<ManagedCluster>],
    Segment { text, is_rest, .. }: &Segment,
) -> ApiResult<&'a Arc<ManagedCluster>> {
    let by_name = clusters.iter().find(|cluster| cluster.config.name == *text);
    let by_id = || clusters.iter().find(|cluster| cluster.id().as_ref() == Some(text));
    match (by_name.or_else(by_id), clusters) {
        (Some(cluster), _) => Ok(cluster),
        // The handler compares the ID with the one that the cluster reports.
        (None, [only]) if *is_rest && daemon.clusters().len() == 1 => Ok(only),
        (None, _) => Err(match clusters.iter().find(|cluster| *is_rest && cluster.id().is_none()) {
            // The ID may be that of a cluster that is down, so "not found" could be wrong.
            Some(unknown) => not_reached(&unknown.config.name),
            None => Problem::not_found(format!("Cluster {text} cannot be found.")),
        }),
    }
}

fn not_reached(name: &str) -> Problem {
    let message = format!("cluster {name} has not responded since the daemon started, so its ID is unknown");
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, 50301, message)
}

/// Replaces the part of the path after `/v3/clusters/`.
fn with_path(uri: &Uri, rest: &str) -> Option<Uri> {
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("/v3/clusters/{rest}{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}
