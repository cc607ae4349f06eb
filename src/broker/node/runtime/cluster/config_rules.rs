//! Config validation for the controller, based on the config table.

mod group;
mod tiered;

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;

pub(crate) use self::tiered::accepts_tiered_topics;
use super::default_replication;
use crate::runtime::security::authentication::unsigned_tokens;
use logbus_config::{
    BrokerConfig, ConfigError, ConfigValidationError, Role, Scope, Type, Warning, effect, has_placeholder,
    is_provider_setting, table, validate_broker_config, validate_client_metrics_config, validate_group_config,
    validate_group_configs, validate_topic_config, validate_topic_configs,
};
use logbus_java_regex::JavaRegex;
use logbus_model::{BrokerId, ErrorCode, SortRows as _};
use logbus_state::controller::{ConfigRules, Refusal};
use logbus_state::metadata::{ConfigKind, ConfigResource, MetadataImage};
use logbus_wire::messages::create_topics::CreatableTopicConfigs;

/// Validation rules from the config table. Dynamic configs are layered over this node's properties file.
#[derive(Debug)]
pub(crate) struct TableRules {
    config: BrokerConfig,
    node_id: BrokerId,
    accepts_tiered_topics: bool,
    merged: Mutex<Option<MergedConfig>>,
}

/// The last merged config and the dynamic configs that it was built from. Cached because one request may need it
/// thousands of times.
#[derive(Debug)]
struct MergedConfig {
    sources: [Option<Arc<Settings>>; 2],
    config: BrokerConfig,
}

pub(crate) fn scope_of(kind: ConfigKind) -> Scope {
    match kind {
        ConfigKind::Topic => Scope::Topic,
        ConfigKind::Broker => Scope::Broker,
        ConfigKind::ClientMetrics => Scope::ClientMetrics,
        ConfigKind::Group => Scope::Group,
    }
}

/// Config values by name, as stored in the metadata image.
type Settings = BTreeMap<String, String>;

/// The name of a dynamic config that was ignored, and its validation error.
pub(crate) type Dropped = (String, ConfigError);

fn pairs(settings: &Settings) -> impl Iterator<Item = (&str, &str)> {
    settings.iter().map(|(name, value)| (name.as_str(), value.as_str()))
}

fn dynamic_configs(image: &MetadataImage, resource: &ConfigResource) -> Settings {
    image.config(resource).map_or_else(Settings::new, |settings| (**settings).clone())
}

/// Returns a broker's config overlaid with the dynamic configs of an image.
pub(crate) fn with_dynamic(config: &BrokerConfig, image: &MetadataImage, node: BrokerId) -> BrokerConfig {
    effective_config(config, image, node).0
}

/// Like [`with_dynamic`], but also returns the dynamic configs that were ignored. An earlier release may have accepted
/// a value that this one rejects, and that must not invalidate the other configs.
pub(crate) fn effective_config(
    config: &BrokerConfig,
    image: &MetadataImage,
    node: BrokerId,
) -> (BrokerConfig, Vec<Dropped>) {
    let all = dynamic_configs(image, &ConfigResource::all_brokers());
    let own = dynamic_configs(image, &ConfigResource::broker(node));
    if all.is_empty() && own.is_empty() {
        return (config.clone(), Vec::new());
    }
    let (kept, dropped) = split_valid(config, [all, own]);
    (overlay(config, &kept).unwrap_or_else(|_| config.clone()), dropped)
}

/// Overlays the cluster-wide dynamic configs, then the per-broker ones.
fn overlay(config: &BrokerConfig, [all, own]: &[Settings; 2]) -> Result<BrokerConfig, ConfigError> {
    config.with_dynamic(pairs(all), pairs(own))
}

/// Splits dynamic configs into those that are valid together and those that must be ignored.
fn split_valid(config: &BrokerConfig, settings: [Settings; 2]) -> ([Settings; 2], Vec<Dropped>) {
    if overlay(config, &settings).is_ok() {
        return (settings, Vec::new());
    }
    let (mut kept, mut dropped) = (<[Settings; 2]>::default(), Vec::new());
    for (layer, settings) in settings.into_iter().enumerate() {
        // Providers come before the values that use them, and overrides before the limit of zero that needs them.
        let mut settings = Vec::from_iter(settings);
        settings.sort_rows_by_key(|(name, _)| (!is_provider_setting(name), name == "max.connections.per.ip"));
        for (name, value) in settings {
            kept[layer].insert(name.clone(), value);
            if let Err(why) = overlay(config, &kept) {
                kept[layer].remove(&name);
                dropped.push((name, why));
            }
        }
    }
    (kept, dropped)
}

impl TableRules {
    /// Creates the rules from this node's config.
    pub fn new(config: BrokerConfig) -> Arc<TableRules> {
        let node_id = config.node_id();
        let accepts_tiered_topics = accepts_tiered_topics(&config);
        Arc::new(TableRules { config, node_id, accepts_tiered_topics, merged: Mutex::default() })
    }

    fn effective_config(&self, image: &MetadataImage) -> BrokerConfig {
        let from = [ConfigResource::all_brokers(), ConfigResource::broker(self.node_id)];
        let from = from.map(|resource| image.config(&resource).cloned());
        let is_same = |a: &Option<Arc<Settings>>, b: &Option<Arc<Settings>>| match (a, b) {
            (Some(a), Some(b)) => Arc::ptr_eq(a, b),
            (a, b) => a.is_none() && b.is_none(),
        };
        let mut merged = self.merged.lock();
        match &*merged {
            Some(known) if known.sources.iter().zip(&from).all(|(a, b)| is_same(a, b)) => known.config.clone(),
            _ => {
                let config = with_dynamic(&self.config, image, self.node_id);
                *merged = Some(MergedConfig { sources: from, config: config.clone() });
                config
            }
        }
    }
}

fn refusal(kind: ConfigKind, why: &ConfigValidationError) -> Refusal {
    let is_bad_request = match why {
        ConfigValidationError::UnknownClientMetrics(_) | ConfigValidationError::MetricsInterval(_) => true,
        // KAFKA-13609.
        _ => kind == ConfigKind::Broker,
    };
    let code = if is_bad_request { ErrorCode::InvalidRequest } else { ErrorCode::InvalidConfig };
    Refusal::new(code, why.to_string())
}

/// Validates the changed values of a broker config. Unchanged values were accepted earlier and must not block the
/// change.
fn check_broker(
    config: &BrokerConfig,
    image: &MetadataImage,
    node: BrokerId,
    resource: &ConfigResource,
    values: &Settings,
) -> Result<(), Refusal> {
    let before = dynamic_configs(image, resource);
    // Other providers may resolve an unchanged placeholder differently, or not at all.
    let providers_changed = before
        .keys()
        .chain(values.keys())
        .any(|name| is_provider_setting(name) && before.get(name) != values.get(name));
    let is_known = |(name, value): &(String, String)| {
        before.get(name) == Some(value) && !(providers_changed && has_placeholder(value))
    };
    let (known, mut new): (Settings, Settings) = values.clone().into_iter().partition(is_known);
    let for_all = resource.name.is_empty();
    pairs(&new)
        .try_for_each(|(name, value)| validate_broker_config(name, value, for_all))
        .map_err(|why| refusal(ConfigKind::Broker, &why))?;

    let effect_of = |(name, value)| effect::when_dynamic(Scope::Broker, name, value);
    if let Some(warning) = pairs(&new).filter_map(effect_of).find(Warning::weakens_security) {
        return Err(Refusal::new(ErrorCode::InvalidRequest, warning.to_string()));
    }

    // A dedicated controller need not have the files and variables of the brokers.
    if for_all && !config.has_role(Role::Broker) {
        new.retain(|_, value| !has_placeholder(value));
    }
    // Only the target node knows its properties file. It validated the change when it received the request.
    if new.is_empty() || !(for_all || *resource == ConfigResource::broker(node)) {
        return Ok(());
    }
    let own = dynamic_configs(image, &ConfigResource::broker(node));
    let others = if for_all { [known, own] } else { [dynamic_configs(image, &ConfigResource::all_brokers()), known] };
    let (mut kept, _) = split_valid(config, others);
    kept[usize::from(!for_all)].extend(new.clone());
    let bad = |message: String| Refusal::new(ErrorCode::InvalidRequest, message);
    let next = overlay(config, &kept).map_err(|why| bad(why.kafka_message()))?;
    if new.keys().any(|name| name.contains("sasl.")) {
        unsigned_tokens::check_change(config, &next).map_err(bad)?;
    }

    // The messages of these rules quote values, and a placeholder may resolve to a secret.
    let hides_values = kept.iter().flatten().any(|(name, value)| name.starts_with("log.") && has_placeholder(value));
    tiered::check_broker(&next, image, &new).map_err(|message| match hides_values {
        true => bad("the log.* settings conflict with tiered storage; a placeholder hides their values".to_owned()),
        false => bad(message),
    })
}

/// Leaves out the stored configs that this change does not touch and that `validate` rejects. Another release accepted
/// them, so they must not block the change. They stay stored, for a migration back to that release.
fn without_obsolete(
    image: &MetadataImage,
    resource: &ConfigResource,
    values: &Settings,
    validate: fn(&str, &str) -> Result<(), ConfigValidationError>,
) -> Settings {
    let stored = dynamic_configs(image, resource);
    let mut values = values.clone();
    values.retain(|name, value| stored.get(name) != Some(&*value) || validate(name, value).is_ok());
    values
}

/// Validates a config of a client metrics subscription. As in Kafka, `match` takes patterns in Java's syntax. The broker stores
/// them but never runs them.
fn check_client_metrics(name: &str, value: &str) -> Result<(), ConfigValidationError> {
    validate_client_metrics_config(name, value)?;
    let is_invalid = |entry: &&str| {
        name == "match" && entry.split('=').nth(1).is_some_and(|regex| JavaRegex::check_syntax(regex.trim()).is_err())
    };
    let invalid = value.split(',').map(str::trim).find(is_invalid);
    invalid.map_or(Ok(()), |entry| Err(ConfigValidationError::MetricsPattern(entry.to_owned())))
}

impl ConfigRules for TableRules {
    fn validate(
        &self,
        image: &MetadataImage,
        resource: &ConfigResource,
        values: &BTreeMap<String, String>,
    ) -> Result<(), Refusal> {
        let checked = match resource.kind {
            ConfigKind::Broker => return check_broker(&self.config, image, self.node_id, resource, values),
            ConfigKind::Topic => {
                let broker = self.effective_config(image);
                let valid = without_obsolete(image, resource, values, validate_topic_config);
                validate_topic_configs(&broker, pairs(&valid)).map_err(|why| refusal(resource.kind, &why))?;
                return tiered::check_topic(&broker, self.accepts_tiered_topics, image, resource, values)
                    .map_err(|message| Refusal::new(ErrorCode::InvalidConfig, message));
            }
            ConfigKind::Group => {
                let broker = self.effective_config(image);
                let values = &without_obsolete(image, resource, values, validate_group_config);
                validate_group_configs(&broker, pairs(values)).map_err(|why| refusal(resource.kind, &why))?;
                return group::check(&broker, values)
                    .map_err(|message| Refusal::new(ErrorCode::InvalidConfig, message));
            }
            ConfigKind::ClientMetrics => pairs(&without_obsolete(image, resource, values, check_client_metrics))
                .try_for_each(|(name, value)| check_client_metrics(name, value)),
        };
        checked.map_err(|why| refusal(resource.kind, &why))
    }

    fn is_list(&self, kind: ConfigKind, name: &str) -> bool {
        let name = if kind == ConfigKind::Broker { table::listener_base_name(name).unwrap_or(name) } else { name };
        table::find(scope_of(kind), name).is_some_and(|setting| setting.kind == Type::List)
    }

    fn default_value(&self, kind: ConfigKind, name: &str) -> Option<String> {
        let setting = table::find(scope_of(kind), name)?;
        let broker_name = if kind == ConfigKind::Broker { Some(setting.name) } else { setting.synonym };
        match broker_name.and_then(|name| self.config.value(name)) {
            Some(value) => Some(value.to_java()),
            None => setting.default.map(str::to_owned),
        }
    }

    fn topic_configs(&self, image: &MetadataImage, overrides: &BTreeMap<String, String>) -> Vec<CreatableTopicConfigs> {
        let config = self.effective_config(image);
        let mut entries = default_replication::describe_topic(&config, image, None, overrides);
        entries.sort_rows_by(|a, b| a.name.cmp(&b.name));

        entries
            .into_iter()
            .map(|entry| CreatableTopicConfigs {
                name: entry.name,
                value: entry.value,
                read_only: entry.read_only,
                config_source: entry.source as i8,
                is_sensitive: entry.is_sensitive,
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_model::Properties;
    use logbus_state::metadata::MetadataChanges;
    use logbus_wire::records::metadata::{ConfigRecord, MetadataRecord};

    #[test]
    fn client_metrics_patterns_are_size_limited_and_checked_without_being_compiled() {
        let code = |regex: &str| {
            let checked = check_client_metrics("match", &format!("client_software_name=a, client_id={regex}"));
            checked.err().map(|why| refusal(ConfigKind::ClientMetrics, &why).code)
        };
        for regex in ["app-.*", "(?!test).*", r"((\pL{1000}){1000}){1000}"] {
            assert_eq!(code(regex), None, "{regex}");
        }
        for regex in [&"a".repeat(9000), &"(".repeat(4000), "(", "[z-a]", r"\p{Foo}"] {
            assert_eq!(code(regex), Some(ErrorCode::InvalidConfig), "{regex:.40}");
        }
    }

    #[test]
    fn list_types_and_defaults_come_from_the_config_table() {
        let rules = TableRules::new(BrokerConfig::standalone());
        assert!(rules.is_list(ConfigKind::Topic, "cleanup.policy"));
        assert!(!rules.is_list(ConfigKind::Topic, "retention.ms"));
        assert_eq!(rules.default_value(ConfigKind::Topic, "retention.bytes").as_deref(), Some("-1"));
        let configs = rules.topic_configs(&MetadataImage::default(), &BTreeMap::new());
        assert!(configs.len() > 20 && configs.is_sorted_by(|a, b| a.name <= b.name));
    }

    #[test]
    fn validation_errors_use_kafkas_error_codes() {
        let rules = TableRules::new(BrokerConfig::standalone());
        let image = MetadataImage::default();
        let code = |resource: ConfigResource, name: &str, value: &str| {
            rules.validate(&image, &resource, &settings(&[(name, value)])).unwrap_err().code
        };
        assert_eq!(code(ConfigResource::topic("t"), "retention.ms", "soon"), ErrorCode::InvalidConfig);
        assert_eq!(code(ConfigResource::topic("t"), "remote.storage.enable", "true"), ErrorCode::InvalidConfig);
        assert_eq!(code(ConfigResource::broker(BrokerId(1)), "process.roles", "broker"), ErrorCode::InvalidRequest);
        let metrics = || ConfigResource::new(ConfigKind::ClientMetrics, "m");
        assert_eq!(code(metrics(), "interval.ms", "99"), ErrorCode::InvalidRequest);
        assert_eq!(code(metrics(), "match", "x"), ErrorCode::InvalidConfig);
    }

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
    }

    pub(in crate::runtime) fn image(configs: &[(ConfigResource, &str, &str)]) -> MetadataImage {
        let mut image = MetadataImage::default();
        for (resource, name, value) in configs {
            let record = MetadataRecord::ConfigRecord(ConfigRecord {
                resource_type: resource.kind.code(),
                resource_name: resource.name.to_string(),
                name: (*name).to_owned(),
                value: Some((*value).to_owned()),
            });
            image.apply(&record, &mut MetadataChanges::default()).unwrap();
        }
        image
    }

    #[test]
    fn stored_configs_of_other_releases_block_no_change_but_cannot_be_set() {
        let rules = TableRules::new(BrokerConfig::standalone());
        let topic = ConfigResource::topic("t");
        let group = ConfigResource::new(ConfigKind::Group, "g");
        let retention = ("retention.ms", "5");
        for (resource, old, new) in [
            (&topic, ("message.downconversion.enable", "false"), retention),
            (&topic, ("message.format.version", "2.8"), retention),
            (&topic, ("segment.bytes", "1000"), retention),
            (&group, ("from.a.later.release", "1"), ("consumer.session.timeout.ms", "50000")),
        ] {
            let image = image(&[(resource.clone(), old.0, old.1)]);
            assert_eq!(rules.validate(&image, resource, &settings(&[old, new])), Ok(()), "{old:?}");
            assert!(rules.validate(&image, resource, &settings(&[old, (new.0, "soon")])).is_err());
            assert!(rules.validate(&image, resource, &settings(&[(old.0, "999")])).is_err());
        }
        let small = logbus_config::TopicConfig::new(&BrokerConfig::standalone(), [("segment.bytes", "1000")]);
        assert_eq!(small.segment_bytes, 1000);
    }

    #[test]
    fn rejects_zero_retention_as_cluster_default_and_per_broker() {
        let rules = TableRules::new(BrokerConfig::standalone());
        for resource in [ConfigResource::all_brokers(), ConfigResource::broker(BrokerId(1))] {
            let validate = |name: &str, value: &str| {
                let outcome = rules.validate(&MetadataImage::default(), &resource, &settings(&[(name, value)]));
                outcome.map_err(|refusal| refusal.text())
            };
            let zero = "requirement failed: log.retention.ms must be unlimited (-1) or, greater than or equal to 1";
            assert_eq!(validate("log.retention.ms", "0"), Err(zero.to_owned()));
            assert!(validate("log.roll.ms", "0").is_err());
            assert_eq!(validate("log.retention.ms", "-1"), Ok(()));
        }
    }

    #[test]
    fn per_broker_config_overrides_cluster_default_which_overrides_the_file() {
        let all = |value| (ConfigResource::all_brokers(), "min.insync.replicas", value);
        let own = |value| (ConfigResource::broker(BrokerId(1)), "min.insync.replicas", value);
        let file = Properties::parse_str("min.insync.replicas=4");
        let (file, _) = BrokerConfig::from_properties(&file).unwrap();
        let effective =
            |set: &[(ConfigResource, &str, &str)]| with_dynamic(&file, &image(set), BrokerId(1)).min_insync_replicas();
        assert_eq!([effective(&[]), effective(&[all("2")]), effective(&[all("2"), own("3")])], [4, 2, 3]);
    }

    #[test]
    fn invalid_stored_config_does_not_affect_other_configs_or_block_changes() {
        let all = ConfigResource::all_brokers();
        let image = image(&[(all.clone(), "log.retention.ms", "0"), (all.clone(), "min.insync.replicas", "2")]);
        let (config, dropped) = effective_config(&BrokerConfig::standalone(), &image, BrokerId(1));
        assert_eq!((config.log_retention_ms(), config.min_insync_replicas()), (604_800_000, 2));
        assert_eq!(dropped.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>(), ["log.retention.ms"]);
        let rules = TableRules::new(BrokerConfig::standalone());
        let next = |more| settings(&[("log.retention.ms", "0"), ("min.insync.replicas", "2"), more]);
        assert_eq!(rules.validate(&image, &all, &next(("message.max.bytes", "5000"))), Ok(()));
        assert!(rules.validate(&image, &all, &next(("log.roll.ms", "0"))).is_err());
    }

    #[test]
    fn a_dynamic_placeholder_is_accepted_only_while_it_can_be_resolved() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::write(directory.path().join("threads"), "4").unwrap();
        let placeholder = format!("${{dir:{}:threads}}", directory.path().display());
        let set = [
            ("background.threads", placeholder.as_str()),
            ("config.providers", "dir"),
            ("config.providers.dir.class", "org.apache.kafka.common.config.provider.DirectoryConfigProvider"),
        ];
        let all = ConfigResource::all_brokers();
        let empty = MetadataImage::default();
        let rules = TableRules::new(BrokerConfig::standalone());
        assert_eq!(rules.validate(&empty, &all, &settings(&set)), Ok(()));
        let mut stored = set.map(|(name, value)| (all.clone(), name, value)).to_vec();
        for image in [&empty, &image(&stored)] {
            let refusal = rules.validate(image, &all, &settings(&set[..1])).unwrap_err();
            assert!(refusal.text().starts_with("cannot resolve ${dir:"), "{}", refusal.text());
        }

        stored.push((all.clone(), "log.cleaner.threads", "${dir:/nowhere:threads}"));
        let (config, dropped) = effective_config(&BrokerConfig::standalone(), &image(&stored), BrokerId(1));
        assert_eq!((config.raw("background.threads"), config.log_cleaner_threads(), dropped.len()), (Some("4"), 1, 1));

        let controller = Properties::parse_str("process.roles=controller\nlisteners=CONTROLLER://:9093");
        let controller = TableRules::new(BrokerConfig::from_properties(&controller).unwrap().0);
        assert_eq!(controller.validate(&empty, &all, &settings(&set[..1])), Ok(()));
    }
}
