//! The operations of Connect's REST API.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use logbus_client::{Guard, Properties};
use logbus_http_client::{Method, Request, Servers};
use logbus_model::SortRows as _;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::json;

use crate::config::{self, CLASS_KEY, Change, Config, Definition, NAME_KEY};
use crate::connector::{Connector, Info, Status};
use crate::error::{ConnectError, Result};
use crate::offsets::Offsets;
use crate::plugins::{InvalidKey, Plugin, PluginKey, Validation};
use crate::secrets::Secrets;
use crate::trace::shortened;
use crate::transport::{self, Response, path_segment};
use crate::workers;

const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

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

/// A validated config update that has not been applied yet.
pub struct Update {
    name: String,
    config: Config,
    secrets: Secrets,
    /// The differences from the current config.
    pub changes: Vec<Change>,
}

/// A client for one Connect cluster. Clones share their state.
///
/// Every request can fail with a [`ConnectError`]. A change that the profile forbids is not sent.
#[derive(Clone)]
pub struct ConnectClient {
    shared: Arc<Shared>,
    timeout: Duration,
}

struct Shared {
    workers: Servers,
    guard: Guard,
    /// The keys of type PASSWORD, by connector class.
    password_keys: Mutex<HashMap<String, BTreeSet<String>>>,
}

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
    pub fn from_properties(url_override: Option<&str>, properties: &Properties) -> Result<Option<ConnectClient>> {
        let properties = properties.resolved()?;
        let workers = workers::from_properties(url_override, &properties)?;
        if workers.is_empty() {
            return Ok(None);
        }
        let guard = Guard::from_properties(&properties)?;
        let shared = Shared { workers: Servers::new(workers), guard, password_keys: Mutex::default() };
        Ok(Some(ConnectClient { shared: Arc::new(shared), timeout: DEFAULT_TIMEOUT }))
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

    /// Returns all connectors, sorted by name.
    pub async fn connectors(&self) -> Result<Vec<Connector>> {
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
        let mut statuses: BTreeMap<String, WithStatus> = self.get("/connectors?expand=status".into()).await?.json()?;
        let mut connectors = Vec::new();
        for (name, WithInfo { info }) in all {
            let status = statuses.remove(&name).and_then(|entry| entry.status);
            let secrets = Secrets::new(&[&info.config], self.password_keys(info.class()).await?);
            connectors.push(Connector::new(name, &info, status.unwrap_or_default(), &secrets));
        }
        Ok(connectors)
    }

    /// Returns one connector.
    pub async fn connector(&self, name: &str) -> Result<Connector> {
        let info = self.info(name).await?;
        let status = match self.get(connector_path(name, "/status")?).await {
            // A new connector has no status until a worker starts it.
            Err(ConnectError::Refused { status: 404, .. }) => Status::default(),
            response => response?.json()?,
        };
        let secrets = Secrets::new(&[&info.config], self.password_keys(info.class()).await?);
        Ok(Connector::new(name.to_owned(), &info, status, &secrets))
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

    /// Validates a config and creates the connector.
    pub async fn create(&self, definition: &Definition) -> Result<()> {
        let name = definition.name().ok_or_else(|| ConnectError::Invalid("the connector has no name".to_owned()))?;
        path_segment(name)?;
        self.shared.guard.check_change("creating a connector")?;
        let secrets = self.secrets(&[&definition.config]).await?;
        let config = secrets.unmask(definition.config.clone(), &Config::new())?;
        let secrets = self.require_valid(name, &config, secrets).await?;
        let mut body = json!({"name": name, "config": config});
        if let Some(state) = &definition.initial_state {
            body["initial_state"] = json!(state);
        }
        self.send(Request::new(Method::POST, "/connectors".into()).with_body(&body), &secrets).await.map(drop)
    }

    /// Validates a change of a connector's config. `edit` gets the current config with secrets masked. A masked value
    /// that it leaves as it is keeps its secret.
    pub async fn plan_update(&self, name: &str, edit: impl FnOnce(&mut Config) + Send) -> Result<Update> {
        let current = self.info(name).await?.config;
        let secrets = self.secrets(&[&current]).await?;
        let mut wanted = secrets.mask_config(&current);
        edit(&mut wanted);
        wanted.insert(NAME_KEY.to_owned(), Some(name.to_owned()));
        let config = secrets.unmask(wanted, &current)?;
        let secrets = self.require_valid(name, &config, self.secrets(&[&current, &config]).await?).await?;
        Ok(Update { name: name.to_owned(), changes: config::diff(&current, &config, &secrets), config, secrets })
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
    pub fn check_delete(&self, name: &str) -> Result<()> {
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
        Ok((validation.invalid_keys(&secrets), secrets))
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
            keys.extend(self.password_keys(class_of(config).unwrap_or_default()).await?);
        }
        Ok(Secrets::new(configs, keys))
    }

    /// Returns a plugin's keys of type PASSWORD, or none if the worker cannot list them.
    async fn password_keys(&self, class: &str) -> Result<BTreeSet<String>> {
        if let Some(keys) = self.shared.password_keys.lock().get(class) {
            return Ok(keys.clone());
        }
        let keys: BTreeSet<String> = match self.plugin_keys(class).await {
            Ok(keys) => keys.into_iter().filter(PluginKey::is_password).map(|key| key.name).collect(),
            Err(error) if error.is_unreachable() => return Err(error),
            // The worker is older than 3.2, or lacks the plugin. That may change, so the result is not cached.
            Err(_) => return Ok(BTreeSet::new()),
        };
        self.shared.password_keys.lock().insert(class.to_owned(), keys.clone());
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
