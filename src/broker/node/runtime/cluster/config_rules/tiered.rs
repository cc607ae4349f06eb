//! The rules between the configs of tiered storage (`LogConfig.validate`, `DynamicLogConfig`), with Kafka's messages.

use super::{Settings, dynamic_configs, pairs};
use logbus_config::{BrokerConfig, ConfigValidationError, effective_topic_value};
use logbus_model::TopicName;
use logbus_segment_objects::StorageSetup;
use logbus_state::metadata::{ConfigKind, ConfigResource, MetadataImage};
use logbus_tiering::METADATA_TOPIC;

/// The value of a local retention that follows the total retention.
const INHERITED: i64 = -2;
const UNLIMITED: i64 = -1;

const COMPACTED: &str =
    "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list.";
const WITHOUT_DELETION: &str = "It is invalid to disable remote storage without deleting remote data. If you want to keep \
    the remote data and turn to read only, please set `remote.storage.enable=true,remote.log.copy.disable=true`. If you \
    want to disable remote storage and delete all remote data, please set \
    `remote.storage.enable=false,remote.log.delete.on.disable=true`.";

/// Returns whether a node with this config file lets topics set `remote.storage.enable=true`.
pub(crate) fn accepts_tiered_topics(config: &BrokerConfig) -> bool {
    StorageSetup::of_broker(config).is_ok_and(|setup| setup.accepts_tiered_topics())
}

fn is_true(settings: &Settings, name: &str) -> bool {
    settings.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

fn compacts(policy: &str) -> bool {
    policy.split(',').any(|one| one.trim() == "compact")
}

/// A topic's limits in one unit, or the broker's defaults for them.
struct Limits {
    /// `log.` for the broker's names.
    prefix: &'static str,
    unit: &'static str,
    total: i64,
    local: i64,
    copy_lag: i64,
}

impl Limits {
    fn of(broker: &BrokerConfig, overrides: &[(&str, &str)], prefix: &'static str, unit: &'static str) -> Limits {
        let [total, local, copy_lag] = ["retention", "local.retention", "remote.copy.lag"].map(|name| {
            let value = effective_topic_value(broker, overrides, &format!("{name}.{unit}"));
            value.and_then(|text| text.parse().ok()).unwrap_or(UNLIMITED)
        });
        Limits { prefix, unit, total, local, copy_lag }
    }

    fn check_local_retention(&self) -> Result<(), String> {
        let Limits { prefix, unit, total, local, .. } = *self;
        let problem = match local {
            _ if total < 0 => return Ok(()),
            UNLIMITED => format!("Value must not be -1 as {prefix}retention.{unit} value is set as {total}."),
            _ if local > total => {
                format!("Value must not be more than {prefix}retention.{unit} property value: {total}")
            }
            _ => return Ok(()),
        };
        Err(format!("Invalid value {local} for configuration {prefix}local.retention.{unit}: {problem}"))
    }

    fn check_copy_lag(&self) -> Result<(), String> {
        let Limits { prefix, unit, total, local, copy_lag } = *self;
        let local = if local == INHERITED { total } else { local };
        if local < 0 || copy_lag <= local {
            return Ok(());
        }
        Err(format!(
            "Invalid value {copy_lag} for configuration {prefix}remote.copy.lag.{unit}: Value must not exceed \
             {prefix}local.retention.{unit} (effective value: {local})"
        ))
    }

    fn check_without_copies(&self) -> Result<(), String> {
        let Limits { unit, total, local, .. } = *self;
        if local == INHERITED || local == total {
            return Ok(());
        }
        Err(format!(
            "When `remote.log.copy.disable` is set to true, the `local.retention.{unit}` and `retention.{unit}` must be \
             set to the identical value because there will be no more logs copied to the remote storage."
        ))
    }
}

/// Validates the configs that a topic would have after a change. `is_accepted` is [`accepts_tiered_topics`].
pub(super) fn check_topic(
    broker: &BrokerConfig,
    is_accepted: bool,
    image: &MetadataImage,
    resource: &ConfigResource,
    values: &Settings,
) -> Result<(), String> {
    let stored = dynamic_configs(image, resource);
    let was_on = is_true(&stored, "remote.storage.enable");
    let is_on = is_true(values, "remote.storage.enable");
    if !was_on && !is_on {
        return Ok(());
    }
    let name: &str = &resource.name;
    let is_internal = name == METADATA_TOPIC || TopicName::new(name).is_ok_and(|topic| topic.is_internal());
    // Early releases of logbus stored the config to no effect. Such a value may stay, and may be removed. The metadata
    // topic shows that other nodes use tiered storage, even if this one does not.
    let had_effect = was_on
        && !is_internal
        && !stored.get("cleanup.policy").is_some_and(|policy| compacts(policy))
        && (is_accepted || image.topic(METADATA_TOPIC).is_some());
    if !is_on {
        let keeps_segments = had_effect && !is_true(values, "remote.log.delete.on.disable");
        return if keeps_segments { Err(WITHOUT_DELETION.to_owned()) } else { Ok(()) };
    }

    let overrides: Vec<(&str, &str)> = pairs(values).collect();
    let is_compacted = effective_topic_value(broker, &overrides, "cleanup.policy").is_some_and(|text| compacts(&text));
    if was_on && !had_effect && (!is_accepted || is_internal || is_compacted) {
        return Ok(());
    }
    if !was_on && !is_accepted {
        return Err(ConfigValidationError::NoRemoteStorage.to_string());
    }
    if is_compacted {
        return Err(COMPACTED.to_owned());
    }
    // Kafka accepts the config here, and ignores it.
    if is_internal {
        return Err(format!("The internal topic {name} cannot be configured with remote log storage."));
    }
    let limits = ["bytes", "ms"].map(|unit| Limits::of(broker, &overrides, "", unit));
    limits.iter().try_for_each(Limits::check_local_retention)?;
    limits.iter().try_for_each(Limits::check_copy_lag)?;
    if is_true(values, "remote.log.copy.disable") {
        limits.iter().try_for_each(Limits::check_without_copies)?;
    }
    Ok(())
}

/// Validates the broker's defaults after the dynamic configs in `changed` were set. Defaults that conflicted before
/// block only a change to one of them.
pub(super) fn check_broker(broker: &BrokerConfig, image: &MetadataImage, changed: &Settings) -> Result<(), String> {
    let is_changed = |unit: &&str| {
        let names = ["log.retention", "log.local.retention", "log.remote.copy.lag"];
        names.iter().any(|name| changed.contains_key(&format!("{name}.{unit}")))
    };
    let limits: Vec<Limits> =
        ["ms", "bytes"].into_iter().filter(is_changed).map(|unit| Limits::of(broker, &[], "log.", unit)).collect();
    limits.iter().try_for_each(Limits::check_local_retention)?;
    limits.iter().try_for_each(Limits::check_copy_lag)?;

    // Kafka accepts this change, and its tiered topics then lose access to their remote segments.
    let policy = changed.get("log.cleanup.policy").and(effective_topic_value(broker, &[], "cleanup.policy"));
    if !policy.is_some_and(|policy| compacts(&policy)) || image.topic(METADATA_TOPIC).is_none() {
        return Ok(());
    }
    let mut topics = image.configs().filter(|(resource, _)| resource.kind == ConfigKind::Topic);
    match topics.find(|(_, own)| is_true(own, "remote.storage.enable") && !own.contains_key("cleanup.policy")) {
        Some((topic, _)) => {
            Err(format!("{COMPACTED} Set cleanup.policy=delete on the tiered topic {} first.", topic.name))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::super::TableRules;
    use super::super::tests::image;
    use super::*;
    use logbus_model::{ErrorCode, Properties, Uuid};
    use logbus_state::controller::{ConfigRules, Refusal};
    use logbus_state::metadata::MetadataChanges;
    use logbus_wire::records::metadata::{MetadataRecord, TopicRecord};

    const ON: &str = "remote.storage.enable=true";
    const DISABLED: &str = "remote.log.storage.system.enable=false";

    fn parse(list: &str) -> Settings {
        let pairs = list.split(" ; ").filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn stored(topic: &str, list: &str) -> MetadataImage {
        let settings = parse(list);
        image(&Vec::from_iter(pairs(&settings).map(|(name, value)| (ConfigResource::topic(topic), name, value))))
    }

    fn with_metadata_topic(mut image: MetadataImage) -> MetadataImage {
        let record = MetadataRecord::TopicRecord(TopicRecord { name: METADATA_TOPIC.to_owned(), topic_id: Uuid(7) });
        image.apply(&record, &mut MetadataChanges::default()).unwrap();
        image
    }

    /// Validates a request on a node that has a bucket and the settings in `file`.
    fn validate(file: &str, image: &MetadataImage, resource: &ConfigResource, requested: &str) -> Result<(), Refusal> {
        let mut properties =
            Properties::parse_str("remote.log.storage.system.enable=true\nlogbus.remote.storage.url=file:///tier");
        pairs(&parse(file)).for_each(|(name, value)| properties.set(name, value));
        let rules = TableRules::new(BrokerConfig::from_properties(&properties).unwrap().0);
        rules.validate(image, resource, &parse(requested))
    }

    /// The file records the results of `ControllerConfigurationValidator` and `DynamicLogConfig` in Apache Kafka 4.4.0.
    #[test]
    fn refuses_what_kafka_refuses_with_the_same_message() {
        for line in include_str!("../../../../../../tests/data/golden/kafka-tiering-refusals.tsv").lines().skip(1) {
            let [kind, file, before, requested, kafka] = line.split('\t').collect::<Vec<_>>()[..] else {
                panic!("{line}")
            };
            let (resource, code) = match kind {
                "topic" => (ConfigResource::topic("t"), ErrorCode::InvalidConfig),
                _ => (ConfigResource::all_brokers(), ErrorCode::InvalidRequest),
            };
            let refusal = validate(file, &stored("t", before), &resource, requested).err();
            let expected = (kafka != "OK").then(|| (code, kafka.to_owned()));
            assert_eq!(refusal.map(|refusal| (refusal.code, refusal.text())), expected, "{line}");
        }
    }

    #[test]
    fn a_broker_needs_a_bucket_but_a_dedicated_controller_only_the_switch() {
        let is_accepted = |file: &str| validate(file, &stored("t", ""), &ConfigResource::topic("t"), ON).is_ok();
        let controller = "logbus.remote.storage.url= ; process.roles=controller ; listeners=CONTROLLER://:9093";
        assert!(!is_accepted("logbus.remote.storage.url="));
        assert!(is_accepted(controller));
        assert!(!is_accepted(&format!("{controller} ; {DISABLED}")));
    }

    #[test]
    fn a_value_that_was_stored_to_no_effect_may_stay_and_may_be_removed() {
        let compacted = format!("{ON} ; cleanup.policy=compact");
        for (file, topic, before) in [(DISABLED, "t", ON), ("", "t", compacted.as_str()), ("", METADATA_TOPIC, ON)] {
            for requested in
                [&format!("{before} ; retention.ms=5 ; local.retention.ms=6"), "", "remote.storage.enable=false"]
            {
                let outcome = validate(file, &stored(topic, before), &ConfigResource::topic(topic), requested);
                assert_eq!(outcome, Ok(()), "{before} to {requested}");
            }
        }
    }

    #[test]
    fn a_controller_without_tiered_storage_protects_the_remote_segments_of_other_nodes() {
        let image = with_metadata_topic(stored("t", ON));
        let topic = ConfigResource::topic("t");
        assert_eq!(validate(DISABLED, &image, &topic, "").unwrap_err().text(), WITHOUT_DELETION);
        assert_eq!(validate(DISABLED, &image, &topic, &format!("{ON} ; retention.ms=5")), Ok(()));
    }

    #[test]
    fn internal_topics_cannot_be_tiered() {
        for topic in [METADATA_TOPIC, logbus_model::SHARE_STATE_TOPIC] {
            let refusal = validate("", &stored(topic, ""), &ConfigResource::topic(topic), ON).unwrap_err();
            assert!(refusal.code == ErrorCode::InvalidConfig && refusal.text().contains(topic));
        }
    }

    #[test]
    fn the_default_policy_cannot_become_compact_while_a_tiered_topic_inherits_it() {
        let compact = |topic: &str| {
            let image = with_metadata_topic(stored("t", topic));
            validate("", &image, &ConfigResource::all_brokers(), "log.cleanup.policy=compact")
        };
        assert!(compact(ON).unwrap_err().text().contains("tiered topic t first"));
        assert_eq!(compact(&format!("{ON} ; cleanup.policy=delete")), Ok(()));
    }

    #[test]
    fn conflicting_defaults_in_the_file_block_no_other_change() {
        let file = "log.retention.ms=5 ; log.local.retention.ms=6";
        assert_eq!(validate(file, &stored("t", ""), &ConfigResource::all_brokers(), "log.retention.bytes=9"), Ok(()));
    }
}
