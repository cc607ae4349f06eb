//! Typed broker config. Every value is parsed and validated once.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;

use self::placeholders::Layer;
pub use self::problems::{ConfigError, Warning};
use super::constraints;
use super::effect;
use super::listener::Listener;
use super::setting::Scope;
use super::table;
use super::value::Value;
use logbus_model::Properties;

mod exposure;
mod getters;
mod listeners;
mod placeholders;
mod problems;

/// A role in `process.roles`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Role {
    /// Stores partitions and serves clients.
    Broker,
    /// Takes part in the metadata quorum.
    Controller,
}

/// Defaults for a standalone node: a combined broker and controller on the loopback address.
const STANDALONE: &[(&str, &str)] = &[
    ("process.roles", "broker,controller"),
    ("node.id", "1"),
    ("listeners", "PLAINTEXT://127.0.0.1:9092"),
    ("controller.listener.names", "CONTROLLER"),
    ("log.dirs", "./logbus-data"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("share.coordinator.state.topic.replication.factor", "1"),
    ("share.coordinator.state.topic.min.isr", "1"),
];

/// A broker's config: the static config (file and overrides) with the dynamic configs applied. Immutable and cheap to
/// clone.
#[derive(Clone)]
pub struct BrokerConfig {
    inner: Arc<Inner>,
}

impl fmt::Debug for BrokerConfig {
    /// Prints only the names, because values may be secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BrokerConfig").field(&self.inner.file.values.keys()).finish()
    }
}

struct Inner {
    /// The config sources, in order of precedence: per-broker dynamic, cluster-wide dynamic, and the file.
    dynamic_broker: Layer,
    dynamic_cluster: Layer,
    file: Layer,
    values: HashMap<&'static str, Value>,
    listeners: Vec<Listener>,
    advertised: Vec<Listener>,
    admin: Option<Listener>,
}

impl BrokerConfig {
    /// Returns the config used without a file: one node with data in `./logbus-data`, a listener on 127.0.0.1:9092 and
    /// the admin daemon on 127.0.0.1:8082.
    pub fn standalone() -> BrokerConfig {
        let (config, _) = BrokerConfig::from_properties(&Properties::new())
            .expect("a test checks that the standalone defaults are valid");
        config
    }

    /// Parses and validates a config file to which any overrides have already been applied.
    ///
    /// A file with `process.roles` is treated as a Kafka config and gets Kafka's defaults, except that `log.dirs` never
    /// defaults to `/tmp`. A file without it gets the standalone defaults. Placeholders are resolved with the config
    /// providers that the file declares.
    ///
    /// # Errors
    /// Returns the first invalid setting.
    pub fn from_properties(properties: &Properties) -> Result<(BrokerConfig, Vec<Warning>), ConfigError> {
        let mut file: BTreeMap<String, String> =
            properties.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let is_kafka_config = properties.contains("process.roles");
        for (name, value) in STANDALONE {
            let is_set = file.contains_key(*name)
                || (*name == "node.id" && file.contains_key("broker.id"))
                || (*name == "log.dirs" && file.contains_key("log.dir"));
            let is_needed = matches!(*name, "node.id" | "controller.listener.names" | "log.dirs");
            if !is_set && (!is_kafka_config || is_needed) {
                file.insert((*name).to_owned(), (*value).to_owned());
            }
        }
        let file = Layer::from_file(file)?;
        let config = BrokerConfig::resolve(file.clone(), Layer::default(), Layer::default());
        let config = config.map_err(|error| file.hide_value(error))?;
        let is_for_plugin = |warning: &Warning| {
            let mut prefixes = effect::PLUGIN_PREFIXES.into_iter().filter_map(|setting| config.text(setting));
            matches!(warning, Warning::Unknown { name, .. } if prefixes.any(|prefix| name.starts_with(prefix)))
        };
        let warnings = properties.iter().filter_map(|(name, _)| effect::in_file(name, file.values.get(name)?));
        let warnings = warnings.filter(|warning| !is_for_plugin(warning)).collect();
        Ok((config, warnings))
    }

    /// Returns this config with the dynamic configs from the metadata log applied: first the cluster-wide defaults,
    /// then this broker's.
    ///
    /// # Errors
    /// Fails if a dynamic value is invalid. The controller validates values before it stores them, so the caller can
    /// log the error and keep its previous config.
    pub fn with_dynamic<'a>(
        &self,
        cluster: impl IntoIterator<Item = (&'a str, &'a str)>,
        broker: impl IntoIterator<Item = (&'a str, &'a str)>,
    ) -> Result<BrokerConfig, ConfigError> {
        let to_owned_pair = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let file = &self.inner.file;
        let cluster = Layer::dynamic(cluster.into_iter().map(to_owned_pair).collect(), file)?;
        let broker = Layer::dynamic(broker.into_iter().map(to_owned_pair).collect(), file)?;
        let error = match BrokerConfig::resolve(file.clone(), cluster.clone(), broker.clone()) {
            Ok(config) => return Ok(config),
            Err(error) => error,
        };
        let resolved: Vec<&str> = cluster.resolved_names().chain(broker.resolved_names()).collect();
        if resolved.is_empty() {
            return Err(error);
        }
        // The error may quote a resolved value, so only an error of the other settings is reported as it is.
        BrokerConfig::resolve(file.clone(), cluster.literals(), broker.literals())?;
        Err(ConfigError::Conflict(format!("a placeholder resolves to an invalid value in: {}", resolved.join(", "))))
    }

    fn resolve(file: Layer, dynamic_cluster: Layer, dynamic_broker: Layer) -> Result<BrokerConfig, ConfigError> {
        let mut values = HashMap::new();
        for setting in table::all(Scope::Broker) {
            let text =
                [&dynamic_broker, &dynamic_cluster, &file].into_iter().find_map(|layer| layer.values.get(setting.name));
            if let Some(text) = text.map(String::as_str).or(setting.default) {
                values.insert(setting.name, Value::parse(setting, text)?);
            }
        }
        let mut inner = Inner {
            dynamic_broker,
            dynamic_cluster,
            file,
            values,
            listeners: Vec::new(),
            advertised: Vec::new(),
            admin: None,
        };
        inner.unify_ids()?;
        inner.read_listeners()?;
        let config = BrokerConfig { inner: Arc::new(inner) };
        config.validate()?;
        Ok(config)
    }

    /// Validates constraints between settings that would otherwise make the broker fail later: those that Kafka
    /// enforces, and two that it only warns about.
    fn validate(&self) -> Result<(), ConfigError> {
        constraints::check(self)?;
        self.check_controller_listeners()?;
        for (smaller, larger) in [
            ("broker.heartbeat.interval.ms", "broker.session.timeout.ms"),
            ("group.min.session.timeout.ms", "group.max.session.timeout.ms"),
        ] {
            let number = |name| match self.inner.values.get(name) {
                Some(Value::Int(v)) => i64::from(*v),
                Some(Value::Long(v)) => *v,
                _ => 0,
            };
            let less = number(smaller);
            let more = number(larger);
            if less > more {
                return Err(ConfigError::Order { smaller, less, larger, more });
            }
        }
        Ok(())
    }

    /// Returns the value of a known setting, or `None` where Kafka has null.
    pub fn value(&self, name: &str) -> Option<&Value> {
        self.inner.values.get(name)
    }

    /// Returns the unparsed value of any setting that is set, including unknown ones such as those of plugins.
    pub fn raw(&self, name: &str) -> Option<&str> {
        let layers = [&self.inner.dynamic_broker, &self.inner.dynamic_cluster, &self.inner.file];
        layers.into_iter().find_map(|layer| layer.values.get(name)).map(String::as_str)
    }

    /// Returns whether the file has a setting, even if a dynamic config overrides it.
    pub fn is_in_file(&self, name: &str) -> bool {
        self.inner.file.values.contains_key(name)
    }

    /// Returns every setting of the dynamic configs and of the file, even if it is overridden. Values may be secrets.
    pub fn raw_values(&self) -> impl Iterator<Item = (&str, &str)> {
        let layers = [&self.inner.dynamic_broker, &self.inner.dynamic_cluster, &self.inner.file];
        layers.into_iter().flat_map(|layer| &layer.values).map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns the settings of the config file that start with `prefix`, without it. Dynamic configs are left out,
    /// because any name can be stored as one. Values may be secrets.
    pub fn static_with_prefix<'a>(&'a self, prefix: &str) -> BTreeMap<&'a str, &'a str> {
        let settings = self.inner.file.values.iter();
        settings.filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, value.as_str()))).collect()
    }

    /// Returns a setting's value for a listener. `listener.name.NAME.SETTING` takes precedence over the plain setting.
    /// Returns `None` if it is not set and Kafka has no default.
    pub fn listener_value(&self, listener: &str, name: &str) -> Option<&str> {
        let prefixed = format!("listener.name.{}.{name}", listener.to_ascii_lowercase());
        self.raw(&prefixed).or_else(|| self.raw(name)).or_else(|| table::find(Scope::Broker, name)?.default)
    }

    /// Returns an integer setting if it differs from Kafka's default. For the default, even if the file repeats it,
    /// returns `None` so that logbus can pick a value that suits the machine.
    pub fn non_default_u32(&self, name: &str) -> Option<u32> {
        let default = table::find(Scope::Broker, name)?.default;
        self.raw(name).map(str::trim).filter(|text| Some(*text) != default)?.parse().ok()
    }

    pub(super) fn layer(&self, source: super::describe::Source) -> &BTreeMap<String, String> {
        use super::describe::Source;
        match source {
            Source::DynamicBroker => &self.inner.dynamic_broker.values,
            Source::DynamicDefaultBroker => &self.inner.dynamic_cluster.values,
            _ => &self.inner.file.values,
        }
    }
}

impl Inner {
    /// Makes `broker.id` and `node.id` aliases of each other.
    fn unify_ids(&mut self) -> Result<(), ConfigError> {
        let id = |name: &str| match self.values.get(name) {
            Some(Value::Int(id)) if *id >= 0 => Some(*id),
            _ => None,
        };
        match (id("node.id"), id("broker.id")) {
            (Some(node), Some(broker)) if node != broker => Err(ConfigError::TwoIds { node, broker }),
            (Some(id), _) | (None, Some(id)) => {
                // DescribeConfigs reports both names as set, as in Kafka.
                for name in ["node.id", "broker.id"] {
                    self.values.insert(name, Value::Int(id));
                    self.file.values.insert(name.to_owned(), id.to_string());
                }
                Ok(())
            }
            (None, None) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests;
