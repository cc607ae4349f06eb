//! The operations of Connect's REST API.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use logbus_client::{Guard, Properties};
use logbus_grants::{Grants, Resource};
use logbus_http_client::{Method, Request, Servers};
use logbus_model::SortRows as _;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;

use crate::config::{self, CLASS_KEY, Change, Config, Definition, NAME_KEY};
use crate::connector::{Connector, Info, Status, Traces};
use crate::error::{ConnectError, Result};
use crate::offsets::Offsets;
use crate::plugins::{self, InvalidKey, Plugin, PluginKey, Validation};
use crate::secrets::{MASK, Secrets};
use crate::trace::shortened;
use crate::transport::{self, Response, path_segment};
use crate::workers;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for which the keys of a plugin are cached. A plugin can be installed or upgraded at any time.
const PLUGIN_CACHE_TIME: Duration = Duration::from_secs(300);
/// The same, if the worker failed to list them.
const FAILURE_CACHE_TIME: Duration = Duration::from_secs(10);

/// A change of a connector's target state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transition {
    /// Suspends the tasks.
    Pause,
    /// Starts a paused or stopped connector.
    Resume,
    /// Shuts the tasks down (Kafka 3.5 or later).
    Stop,
}

/// The instances to restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    /// The connector and all its tasks.
    All,
    /// The connector if it has failed, and the failed tasks.
    Failed,
    /// One task.
    Task(u32),
}

/// A validated connector that has not been created yet.
pub struct Creation {
    name: String,
    definition: Definition,
    secrets: Secrets,
}

impl Creation {
    /// Returns the config, with secrets masked.
    pub fn masked_config(&self) -> Config {
        self.secrets.mask_config(&self.definition.config)
    }
}

/// A validated config update that has not been applied yet.
pub struct Update {
    name: String,
    /// The config that the update replaces.
    current: Config,
    config: Config,
    secrets: Secrets,
    /// The differences from the current config.
    pub changes: Vec<Change>,
    /// The keys whose secrets stay as they are.
    pub kept_secrets: Vec<String>,
}

impl Update {
    /// Returns whether both updates replace the same config, including its secrets.
    pub fn has_same_base(&self, other: &Update) -> bool {
        self.current == other.current
    }

    /// Returns whether the current config has a key.
    pub fn had_key(&self, key: &str) -> bool {
        self.current.contains_key(key)
    }

    /// Returns whether the new config has a key whose value is null.
    pub fn is_null(&self, key: &str) -> bool {
        self.config.get(key) == Some(&None)
    }
}

/// A client for one Connect cluster. Clones share their state.
///
/// Every request can fail with a [`ConnectError`]. A change that the profile forbids is not sent.
#[derive(Clone)]
pub struct ConnectClient {
    shared: Arc<Shared>,
    timeout: Duration,
    cluster: Option<Arc<str>>,
    /// The grants of a daemon's caller, which hide connectors from lists.
    grants: Option<Arc<Grants>>,
}

struct Shared {
    workers: Servers,
    guard: Guard,
    /// The result of [`ConnectClient::password_keys`] for each class, and its expiry time.
    password_keys: Mutex<HashMap<String, (PasswordKeys, Instant)>>,
}

/// A plugin's keys of type PASSWORD, or `None` if the worker failed to list them.
type PasswordKeys = Option<BTreeSet<String>>;

impl fmt::Debug for ConnectClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ConnectClient").field("url", &self.url()).finish_non_exhaustive()
    }
}

impl ConnectClient {
    /// Creates a client from the `logbus.connect.*` configs, or returns `None` if there is no URL. The configured
    /// credentials are not sent to a worker in `url_override` that `logbus.connect.url` does not list.
    ///
    /// # Errors
    /// [`ConnectError::Client`] for an invalid URL or config, or an unusable keystore or truststore.
    pub(crate) fn from_properties(
        url_override: Option<&str>,
        properties: &Properties,
    ) -> Result<Option<ConnectClient>> {
        let properties = properties.resolved()?;
        let workers = workers::from_properties(url_override, &properties)?;
        if workers.is_empty() {
            return Ok(None);
        }
        let guard = Guard::from_properties(&properties)?;
        let shared = Shared { workers: Servers::new(workers), guard, password_keys: Mutex::default() };
        Ok(Some(ConnectClient { shared: Arc::new(shared), timeout: DEFAULT_TIMEOUT, cluster: None, grants: None }))
    }

    pub(crate) fn named(self, cluster: &str) -> ConnectClient {
        ConnectClient { cluster: Some(cluster.into()), ..self }
    }

    pub(crate) fn visible_to(self, grants: &Grants) -> ConnectClient {
        ConnectClient { grants: Some(Arc::new(grants.clone())), ..self }
    }

    /// Makes all clones use the credentials of another client for the same workers.
    pub(crate) fn renew(&self, other: &ConnectClient) {
        self.shared.workers.renew(&other.shared.workers);
    }

    /// Returns the name of the Connect cluster, if it is one of several.
    pub fn cluster(&self) -> Option<&str> {
        self.cluster.as_deref()
    }

    /// Sets the timeout of each request, including its retries. The default is 30 seconds.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> ConnectClient {
        ConnectClient { timeout, ..self }
    }

    /// Returns the workers' URLs, separated by commas. They contain no credentials.
    pub fn url(&self) -> String {
        self.shared.workers.urls()
    }

    /// Returns all connectors, sorted by name. A failure is described only by its exception classes.
    pub async fn connectors(&self) -> Result<Vec<Connector>> {
        self.read_all(Traces::Drop).await
    }

    /// Returns one connector. A failure is described only by its exception classes.
    pub async fn connector(&self, name: &str) -> Result<Connector> {
        self.read_one(name, Traces::Drop).await
    }

    /// Like [`ConnectClient::connectors`], with stack traces. They can quote records, which no mask can hide there.
    pub async fn connectors_with_traces(&self) -> Result<Vec<Connector>> {
        self.read_all(Traces::Keep).await
    }

    /// Like [`ConnectClient::connector`], with stack traces. They can quote records, which no mask can hide there.
    pub async fn connector_with_traces(&self, name: &str) -> Result<Connector> {
        self.read_one(name, Traces::Keep).await
    }

    async fn read_all(&self, traces: Traces) -> Result<Vec<Connector>> {
        #[derive(Deserialize)]
        struct WithInfo {
            info: Info,
        }
        #[derive(Deserialize)]
        struct WithStatus {
            status: Option<Status>,
        }
        // A response with statuses omits the connectors that have none, such as one that hangs in `start()`.
        let all: BTreeMap<String, WithInfo> = self.get("/connectors?expand=info".into()).await?.json()?;
        let mut statuses: HashMap<String, WithStatus> = self.get("/connectors?expand=status".into()).await?.json()?;
        let mut connectors = Vec::new();
        for (name, WithInfo { info }) in all {
            if self.grants.as_ref().is_some_and(|grants| !grants.show(Resource::Connector(self.cluster(), &name))) {
                continue;
            }
            let status = statuses.remove(&name).and_then(|entry| entry.status);
            connectors.push(self.masked(name, &info, status.unwrap_or_default(), traces).await?);
        }
        Ok(connectors)
    }

    async fn read_one(&self, name: &str, traces: Traces) -> Result<Connector> {
        let info = self.info(name).await?;
        let status = match self.get(connector_path(name, "/status")?).await {
            // A new connector has no status until a worker starts it.
            Err(ConnectError::Refused { status: 404, .. }) => Status::default(),
            response => response?.json()?,
        };
        self.masked(name.to_owned(), &info, status, traces).await
    }

    async fn masked(&self, name: String, info: &Info, status: Status, traces: Traces) -> Result<Connector> {
        Ok(Connector::new(name, info, status, &self.secrets(&[&info.config]).await?, traces))
    }

    /// Returns the installed connector plugins. With `all`, also returns converters, transformations and predicates.
    pub async fn plugins(&self, all: bool) -> Result<Vec<Plugin>> {
        let mut plugins: Vec<Plugin> = self.get(format!("/connector-plugins?connectorsOnly={}", !all)).await?.json()?;
        plugins.sort_rows_by_key(|plugin| plugin.class.clone());
        Ok(plugins)
    }

    /// Returns the config keys that a plugin defines.
    pub async fn plugin_keys(&self, class: &str) -> Result<Vec<PluginKey>> {
        self.get(format!("/connector-plugins/{}/config", path_segment(class)?)).await?.json()
    }

    /// Validates a config and returns its invalid keys.
    pub async fn validate(&self, config: &Config) -> Result<Vec<InvalidKey>> {
        let secrets = self.secrets(&[config]).await?;
        self.invalid_keys(&secrets.unmask(config.clone(), &Config::new())?, secrets).await.map(|(keys, _)| keys)
    }

    /// Validates the config of a new connector.
    pub async fn plan_creation(&self, definition: &Definition) -> Result<Creation> {
        let name = definition.name().ok_or_else(|| ConnectError::Invalid("the connector has no name".to_owned()))?;
        path_segment(name)?;
        let secrets = self.secrets(&[&definition.config]).await?;
        let config = secrets.unmask(definition.config.clone(), &Config::new())?;
        let secrets = self.require_valid(name, &config, secrets).await?;
        Ok(Creation { name: name.to_owned(), definition: definition.clone(), secrets })
    }

    pub(crate) fn check_create(&self) -> Result<()> {
        Ok(self.shared.guard.check_change("creating a connector")?)
    }

    /// Creates a connector.
    pub async fn create_planned(&self, Creation { name, definition, secrets }: &Creation) -> Result<()> {
        self.check_create()?;
        let mut body = json!({"name": name, "config": definition.config});
        if let Some(state) = &definition.initial_state {
            body["initial_state"] = json!(state);
        }
        self.send(Request::new(Method::POST, "/connectors".into()).with_body(&body), secrets).await.map(drop)
    }

    /// Validates a change of a connector's config. `edit` gets the current config with secrets masked. A masked value
    /// that it leaves as it is keeps its secret.
    pub async fn plan_update(&self, name: &str, edit: impl FnOnce(&mut Config) + Send) -> Result<Update> {
        let current = self.info(name).await?.config;
        let secrets = self.secrets(&[&current]).await?;
        let mut wanted = secrets.mask_config(&current);
        edit(&mut wanted);
        wanted.insert(NAME_KEY.to_owned(), Some(name.to_owned()));
        let masked = wanted.iter().filter(|(_, value)| value.as_ref().is_some_and(|value| value.contains(MASK)));
        let kept_secrets: Vec<String> = masked.map(|(key, _)| key.clone()).collect();
        let config = secrets.unmask(wanted, &current)?;
        // With another plugin, a key may no longer be a PASSWORD, and everyone would then see its value.
        let afterwards = self.secrets(&[&config]).await?;
        let is_revealed = |key: &&String| secrets.hides(key, &current) && !afterwards.hides(key, &config);
        let keys: Vec<InvalidKey> =
            kept_secrets.iter().filter(is_revealed).map(|key| InvalidKey::revealed(key)).collect();
        if !keys.is_empty() {
            return Err(ConnectError::InvalidConfig { name: name.to_owned(), keys });
        }
        let secrets = self.require_valid(name, &config, self.secrets(&[&current, &config]).await?).await?;
        let changes = config::diff(&current, &config, &secrets);
        Ok(Update { name: name.to_owned(), current, config, secrets, changes, kept_secrets })
    }

    /// Returns whether Connect reports the changes of an update.
    pub async fn is_applied(&self, update: &Update) -> Result<bool> {
        let now = self.info(&update.name).await?.config;
        // A proxy in front of Connect may mask the secrets.
        let matches = |key: &String| {
            now.get(key) == update.config.get(key) || update.secrets.hides(key, &update.config) && now.contains_key(key)
        };
        Ok(update.changes.iter().all(|change| matches(&change.key)))
    }

    /// Applies an update. Connect then restarts the connector and its tasks.
    pub async fn update(&self, update: &Update) -> Result<()> {
        self.shared.guard.check_change("updating a connector")?;
        self.shared.guard.check_protected("connector", &update.name)?;
        let request = Request::new(Method::PUT, connector_path(&update.name, "/config")?);
        self.send(request.with_body(&json!(update.config)), &update.secrets).await.map(drop)
    }

    /// Pauses, resumes or stops a connector. The workers apply the change shortly afterwards.
    pub async fn transition(&self, name: &str, transition: Transition) -> Result<()> {
        let (action, path) = match transition {
            Transition::Pause => ("pausing a connector", "/pause"),
            Transition::Resume => ("resuming a connector", "/resume"),
            Transition::Stop => ("stopping a connector", "/stop"),
        };
        self.shared.guard.check_change(action)?;
        self.change(name, Request::new(Method::PUT, connector_path(name, path)?)).await
    }

    /// Restarts a connector or its tasks (KIP-745).
    pub async fn restart(&self, name: &str, restart: Restart) -> Result<()> {
        self.shared.guard.check_change("restarting a connector")?;
        let path = match restart {
            Restart::All => "/restart?includeTasks=true&onlyFailed=false".to_owned(),
            Restart::Failed => "/restart?includeTasks=true&onlyFailed=true".to_owned(),
            Restart::Task(id) => format!("/tasks/{id}/restart"),
        };
        self.change(name, Request::new(Method::POST, connector_path(name, &path)?)).await
    }

    /// Returns an error if the profile forbids deleting the connector.
    fn check_delete(&self, name: &str) -> Result<()> {
        self.shared.guard.check_change("deleting a connector")?;
        Ok(self.shared.guard.check_protected("connector", name)?)
    }

    /// Deletes a connector and its config. Connect keeps its offsets.
    pub async fn delete(&self, name: &str) -> Result<()> {
        self.check_delete(name)?;
        self.change(name, Request::new(Method::DELETE, connector_path(name, "")?)).await
    }

    /// Returns a connector's offsets (Kafka 3.5 or later).
    pub async fn offsets(&self, name: &str) -> Result<Offsets> {
        let secrets = self.secrets(&[&self.info(name).await?.config]).await?;
        let request = Request::new(Method::GET, connector_path(name, "/offsets")?);
        let mut offsets: Offsets = self.send(request, &secrets).await?.json()?;
        offsets.offsets.sort_rows_by_key(|entry| match entry.topic_partition() {
            Some((topic, partition)) => (topic.to_owned(), partition),
            None => (json!(entry.partition).to_string(), 0),
        });
        Ok(offsets)
    }

    /// Returns an error if the profile forbids changing the connector's offsets in these partitions.
    pub fn check_offsets(&self, connector: &Connector, change: &Offsets) -> Result<()> {
        let guard = &self.shared.guard;
        guard.check_change("changing a connector's offsets")?;
        guard.check_protected("connector", &connector.name)?;
        if let Some(group) = connector.group() {
            guard.check_protected("group", &group)?;
            for (topic, _) in change.offsets.iter().filter_map(|entry| entry.topic_partition()) {
                guard.check_commit(&group, topic)?;
            }
        }
        Ok(())
    }

    /// Alters the offsets of a stopped connector (Kafka 3.6 or later).
    pub async fn alter_offsets(&self, name: &str, change: &Offsets) -> Result<()> {
        self.check_offsets(&self.connector(name).await?, change)?;
        self.change(name, Request::new(Method::PATCH, connector_path(name, "/offsets")?).with_body(&json!(change)))
            .await
    }

    /// Resets all offsets of a stopped connector (Kafka 3.6 or later).
    pub async fn reset_offsets(&self, name: &str) -> Result<()> {
        self.check_offsets(&self.connector(name).await?, &self.offsets(name).await?)?;
        self.change(name, Request::new(Method::DELETE, connector_path(name, "/offsets")?)).await
    }

    async fn require_valid(&self, name: &str, config: &Config, secrets: Secrets) -> Result<Secrets> {
        let (keys, secrets) = self.invalid_keys(config, secrets).await?;
        if keys.is_empty() { Ok(secrets) } else { Err(ConnectError::InvalidConfig { name: name.to_owned(), keys }) }
    }

    /// Returns the invalid keys, and the secrets extended by those that the validation revealed.
    async fn invalid_keys(&self, config: &Config, secrets: Secrets) -> Result<(Vec<InvalidKey>, Secrets)> {
        let invalid_class = |error: String| vec![InvalidKey { key: CLASS_KEY.to_owned(), errors: vec![error] }];
        let Some(class) = class_of(config) else { return Ok((invalid_class("is required".to_owned()), secrets)) };
        let path = format!("/connector-plugins/{}/config/validate", path_segment(class)?);
        let request = Request::new(Method::PUT, path).with_body(&json!(config)).repeatable();
        let validation: Validation = match self.send(request, &secrets).await {
            Err(ConnectError::Refused { message, .. }) if message.contains("Failed to find any class") => {
                return Ok((invalid_class(format!("plugin {class} is not installed on the worker")), secrets));
            }
            response => response?.json()?,
        };
        let secrets = secrets.with_password_keys(validation.password_keys(), config);
        Ok((validation.invalid_keys(config, &secrets), secrets))
    }

    async fn info(&self, name: &str) -> Result<Info> {
        match self.get(connector_path(name, "")?).await {
            Err(ConnectError::Refused { status: 404, .. }) => Err(ConnectError::UnknownConnector(name.to_owned())),
            response => response?.json(),
        }
    }

    async fn secrets(&self, configs: &[&Config]) -> Result<Secrets> {
        let mut keys = BTreeSet::new();
        for config in configs {
            for (prefix, class) in plugins::plugins_of(config) {
                match self.password_keys(class).await? {
                    Some(declared) => keys.extend(declared.iter().map(|key| format!("{prefix}{key}"))),
                    None => keys.extend(plugins::keys_under(&prefix, config).cloned()),
                }
            }
        }
        Ok(Secrets::new(configs, keys))
    }

    async fn password_keys(&self, class: &str) -> Result<PasswordKeys> {
        let now = Instant::now();
        if let Some((keys, _)) = self.shared.password_keys.lock().get(class).filter(|(_, expiry)| now < *expiry) {
            return Ok(keys.clone());
        }
        let keys: PasswordKeys = match self.plugin_keys(class).await {
            Ok(keys) => Some(keys.into_iter().filter(PluginKey::is_password).map(|key| key.name).collect()),
            Err(error) if error.is_unreachable() => return Err(error),
            // A worker before Kafka 3.2 lacks the route. For a missing plugin, the message names the class.
            Err(ConnectError::Refused { status: 404, message }) if message == "HTTP 404 Not Found" => {
                Some(BTreeSet::new())
            }
            Err(_) => None,
        };
        let expiry = now + if keys.is_some() { PLUGIN_CACHE_TIME } else { FAILURE_CACHE_TIME };
        let mut cache = self.shared.password_keys.lock();
        cache.retain(|_, (_, expiry)| now < *expiry);
        cache.insert(class.to_owned(), (keys.clone(), expiry));
        Ok(keys)
    }

    /// Sends a change to an existing connector. Reading it first finds a live worker, and the secrets that an error
    /// message may quote.
    async fn change(&self, name: &str, request: Request) -> Result<()> {
        let secrets = self.secrets(&[&self.info(name).await?.config]).await?;
        self.send(request, &secrets).await.map(drop)
    }

    async fn get(&self, path: String) -> Result<Response> {
        self.send(Request::new(Method::GET, path), &Secrets::default()).await
    }

    async fn send(&self, request: Request, secrets: &Secrets) -> Result<Response> {
        Box::pin(transport::send(&self.shared.workers, &request, self.timeout)).await.map_err(|error| match error {
            ConnectError::Refused { status, message } => {
                ConnectError::Refused { status, message: shortened(&secrets.mask_text(&message)) }
            }
            error => error,
        })
    }
}

fn class_of(config: &Config) -> Option<&str> {
    config.get(CLASS_KEY)?.as_deref().map(str::trim).filter(|class| !class.is_empty())
}

fn connector_path(name: &str, rest: &str) -> Result<String> {
    Ok(format!("/connectors/{}{rest}", path_segment(name)?))
}
