//! Decides from a node's config file whether it uses tiered storage, and with which bucket.
//!
//! The bucket comes from `logbus.remote.storage.url`, or else from the settings of Aiven's plugin. Releases without
//! tiered storage started with any plugin, so only the `logbus.remote.storage.*` settings can cause an error. Any other
//! obstacle leaves tiered storage off, with a reason.

mod aiven;
mod kafka;
mod metadata_topic;
#[cfg(test)]
mod tests;

use std::fmt;
use std::time::Duration;

use self::aiven::Plugin;
pub use self::metadata_topic::MetadataTopicConfig;
use logbus_bucket::{Bucket, BucketOptions, BucketUrl};
use logbus_config::{BrokerConfig, Role, Scope, Value, table};

const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";
const URL: &str = "logbus.remote.storage.url";
const ENDPOINT: &str = "logbus.remote.storage.endpoint";
const REGION: &str = "logbus.remote.storage.region";
const KEY_ID: &str = "logbus.remote.storage.access.key.id";
const SECRET_KEY: &str = "logbus.remote.storage.secret.access.key";

/// Where a broker stores its remote segments.
#[derive(Clone, Debug)]
pub struct StorageConfig {
    /// The bucket and the directory in it.
    pub url: BucketUrl,
    /// The endpoint, the credentials and the timeout.
    pub options: BucketOptions,
    /// What follows the last slash of Aiven's `key.prefix`.
    pub name_prefix: String,
}

impl StorageConfig {
    /// Returns `None` if this node does not use tiered storage. [`StorageSetup::of_broker`] also returns the reason.
    ///
    /// # Errors
    /// As [`StorageSetup::of_broker`].
    pub fn of_broker(config: &BrokerConfig) -> Result<Option<StorageConfig>, String> {
        Ok(StorageSetup::of_broker(config)?.storage.ok())
    }

    /// Returns the text with which the URL of every object starts.
    pub fn location(&self) -> String {
        format!("{}/{}", self.url.to_string().trim_end_matches('/'), self.name_prefix)
    }
}

/// The reason why a node does not use tiered storage.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoStorage {
    /// `remote.log.storage.system.enable` is false.
    Disabled,
    /// The node is a dedicated controller, which needs no bucket.
    NotABroker,
    /// It is enabled, but no bucket is configured or logbus cannot read it. The text quotes no secret.
    Unusable(String),
}

impl fmt::Display for NoStorage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NoStorage::Disabled => write!(f, "{SYSTEM_ENABLE} is not true"),
            NoStorage::NotABroker => f.write_str("process.roles does not include broker"),
            NoStorage::Unusable(why) => f.write_str(why),
        }
    }
}

/// What a config file means for tiered storage.
#[derive(Clone, Debug)]
pub struct StorageSetup {
    /// The bucket, or why there is none.
    pub storage: Result<StorageConfig, NoStorage>,
    /// The [location](StorageConfig::location) of Aiven's plugin, if `logbus.remote.storage.url` names another.
    pub overridden_location: Option<String>,
    /// What the operator should know before the node starts.
    pub warnings: Vec<String>,
}

impl StorageSetup {
    /// Reads the static config. It may read credential files, but sends no request.
    ///
    /// # Errors
    /// Fails if a `logbus.remote.storage.*` setting is invalid, or if the URL is set although logbus cannot read the
    /// segments of the configured plugins.
    pub fn of_broker(config: &BrokerConfig) -> Result<StorageSetup, String> {
        let setup = StorageSetup::parse(config)?;
        match setup.storage.as_ref().map(|storage| Bucket::open(&storage.url, &storage.options)) {
            Ok(Err(error)) if text(config, URL).is_some() => Err(format!("{error}; check logbus.remote.storage.*")),
            Ok(Err(error)) => Ok(StorageSetup::unusable(error.to_string())),
            _ => Ok(setup),
        }
    }

    fn parse(config: &BrokerConfig) -> Result<StorageSetup, String> {
        let url = text(config, URL).map(str::parse::<BucketUrl>).transpose();
        let url = url.map_err(|error| format!("invalid {URL}: {error}"))?;
        if config.value(SYSTEM_ENABLE) != Some(&Value::Boolean(true)) {
            let warning = url.map(|_| format!("{URL} has no effect, because {}", NoStorage::Disabled));
            return Ok(StorageSetup::without(NoStorage::Disabled, warning));
        }
        if !config.has_role(Role::Broker) {
            return Ok(StorageSetup::without(NoStorage::NotABroker, None));
        }

        let plugin = Plugin::of(config);
        let mut warnings = plugin.format_warnings();
        let readable = check_metadata(config).and_then(|()| plugin.check_format());
        let mut overridden_location = None;
        let mut storage = match url {
            Some(url) => {
                readable.map_err(|why| format!("cannot use {URL}: {why}"))?;
                let storage = StorageConfig { url, options: BucketOptions::default(), name_prefix: String::new() };
                overridden_location = plugin.location().filter(|other| *other != storage.location());
                warnings.extend(overridden_location.iter().map(|other| {
                    format!("{URL} overrides the plugin's location {other}, so segments stored there are not found")
                }));
                storage
            }
            None => match readable.and_then(|()| plugin.storage(text(config, KEY_ID).is_some(), &mut warnings)) {
                Ok(storage) => storage,
                Err(why) => return Ok(StorageSetup::unusable(why)),
            },
        };
        apply_own_settings(config, &mut storage)?;
        Ok(StorageSetup { storage: Ok(storage), overridden_location, warnings })
    }

    fn without(reason: NoStorage, warning: Option<String>) -> StorageSetup {
        StorageSetup { storage: Err(reason), overridden_location: None, warnings: Vec::from_iter(warning) }
    }

    fn unusable(why: String) -> StorageSetup {
        let warning = format!("tiered storage is off, although {SYSTEM_ENABLE} is true: {why}");
        StorageSetup::without(NoStorage::Unusable(why), Some(warning))
    }

    /// Returns whether topics may set `remote.storage.enable=true` while this node is the active controller.
    pub fn accepts_tiered_topics(&self) -> bool {
        matches!(self.storage, Ok(_) | Err(NoStorage::NotABroker))
    }
}

/// Returns a setting's value, unless it is unset or empty.
fn text<'a>(config: &'a BrokerConfig, name: &str) -> Option<&'a str> {
    match config.value(name) {
        Some(Value::Text(text) | Value::Secret(text)) if !text.is_empty() => Some(text),
        _ => None,
    }
}

/// Checks that the locations of the segments are kept in `__remote_log_metadata`, and that it can be created.
fn check_metadata(config: &BrokerConfig) -> Result<(), String> {
    const CLASS: &str = "remote.log.metadata.manager.class.name";
    match text(config, CLASS) {
        Some(class) if Some(class) != table::find(Scope::Broker, CLASS).and_then(|setting| setting.default) => {
            Err(format!("{CLASS} is {class}, but logbus reads only the metadata of Kafka's topic-based manager"))
        }
        _ => MetadataTopicConfig::of_broker(config).map(drop),
    }
}

/// Applies the `logbus.remote.storage.*` settings of the connection, which take precedence over those of the plugin.
fn apply_own_settings(config: &BrokerConfig, storage: &mut StorageConfig) -> Result<(), String> {
    if text(config, KEY_ID).is_some() != text(config, SECRET_KEY).is_some() {
        return Err(format!("set both {KEY_ID} and {SECRET_KEY}, or neither"));
    }
    let url = storage.url.to_string();
    let settings = &mut storage.options.settings;
    if text(config, KEY_ID).is_some() {
        settings.retain(|(key, _)| key != "session_token");
    }
    for name in [ENDPOINT, REGION, KEY_ID, SECRET_KEY] {
        let Some(value) = text(config, name) else { continue };
        let key = match (name, url.split(':').next().unwrap_or_default()) {
            (ENDPOINT, "s3" | "gs" | "az") => "endpoint",
            (REGION, "s3") => "region",
            (KEY_ID, "s3") => "access_key_id",
            (SECRET_KEY, "s3") => "secret_access_key",
            _ => return Err(format!("{name} does not apply to {url}: remove it")),
        };
        settings.retain(|(known, _)| known != key);
        settings.push((key.to_owned(), value.to_owned()));
    }
    if let Some(Value::Long(ms)) = config.value("logbus.remote.storage.request.timeout.ms") {
        storage.options.request_timeout = Duration::from_millis(ms.unsigned_abs());
    }
    Ok(())
}
