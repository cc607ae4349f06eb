//! Decides whether Apache Kafka would find the remote segments with a broker's config file.

use super::aiven::Plugin;
use super::{ENDPOINT, NoStorage, SYSTEM_ENABLE, StorageConfig, StorageSetup, URL, check_metadata, text};
use logbus_config::{BrokerConfig, Value};

const CLASS_PATH: &str = "remote.log.storage.manager.class.path";
const LISTENER: &str = "remote.log.metadata.manager.listener.name";

impl StorageConfig {
    /// Returns the [location](StorageConfig::location) from which Kafka would read with Aiven's plugin.
    ///
    /// # Errors
    /// Fails if the file lacks a setting that Kafka needs, or if logbus uses another location with it.
    pub fn location_in_kafka(config: &BrokerConfig) -> Result<String, String> {
        if config.value(SYSTEM_ENABLE) != Some(&Value::Boolean(true)) {
            return Err(NoStorage::Disabled.to_string());
        }
        let plugin = Plugin::of(config);
        check_metadata(config).and_then(|()| plugin.check_format())?;
        let mut missing = plugin.missing_settings();
        let unset = [CLASS_PATH, LISTENER].into_iter().filter(|name| text(config, name).is_none());
        missing.extend(unset.map(str::to_owned));
        if !missing.is_empty() {
            return Err(format!("the file does not set {}", missing.join(", ")));
        }
        let listener = text(config, LISTENER).unwrap_or_default();
        if !config.listeners().iter().any(|known| known.name.eq_ignore_ascii_case(listener)) {
            return Err(format!("{LISTENER} is {listener}, but the broker has no such listener"));
        }
        let address = plugin.address()?;
        let location = address.location();
        if let Ok(own) = StorageSetup::parse(config)?.storage {
            if own.location() != location {
                return Err(format!("{URL} is {}, but the plugin's settings name {location}", own.url));
            }
            if own.endpoint() != address.endpoint() {
                return Err(format!("{ENDPOINT} and the plugin's endpoint differ"));
            }
        }
        Ok(location)
    }

    fn endpoint(&self) -> Option<&str> {
        self.options.settings.iter().find(|(key, _)| key == "endpoint").map(|(_, url)| url.trim_end_matches('/'))
    }
}
