//! Applies a node's `default.replication.factor`, and reports the controller's choices as defaults.

use std::collections::BTreeMap;

use logbus_config::BrokerConfig;
use logbus_config::describe::{self, ConfigEntry, Source, Synonym};
use logbus_state::controller::{
    CLUSTER_MIN_ISR, Defaults, MIN_ISR, TOPIC_MIN_ISR, default_min_isr, default_replication_factor,
    hides_cluster_min_isr,
};
use logbus_state::metadata::{MetadataImage, TopicImage};
use logbus_wire::messages::create_topics::CreateTopicsRequest;

const FACTOR: &str = "default.replication.factor";

/// Returns the defaults for new topics that a node's file sets.
pub(crate) fn configured(file: &BrokerConfig) -> Defaults {
    Defaults {
        num_partitions: file.num_partitions(),
        replication_factor: file.raw(FACTOR).map(|_| i16::try_from(file.default_replication_factor()).unwrap_or(1)),
        min_isr: file.raw(MIN_ISR).map(|_| file.min_insync_replicas()),
    }
}

/// Fills in the replication factor of this broker's file, which the controller cannot see.
pub(crate) fn with_configured_factor(file: &BrokerConfig, mut request: CreateTopicsRequest) -> CreateTopicsRequest {
    if let Some(factor) = configured(file).replication_factor {
        for topic in &mut request.topics {
            if topic.replication_factor == -1 && topic.assignments.is_empty() {
                topic.replication_factor = factor;
            }
        }
    }
    request
}

/// Describes the configs of a topic. `topic` is `None` while it is being created.
pub(crate) fn describe_topic(
    config: &BrokerConfig,
    image: &MetadataImage,
    topic: Option<&TopicImage>,
    stored: &BTreeMap<String, String>,
) -> Vec<ConfigEntry> {
    let overrides = stored.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let mut entries = describe::describe_topic(config, overrides);
    let Some(entry) = entries.iter_mut().find(|entry| entry.name == MIN_ISR) else { return entries };

    match stored.get(MIN_ISR).map(String::as_str) {
        Some(TOPIC_MIN_ISR) => entry.synonyms = vec![default_synonym(MIN_ISR, "2")],
        Some(_) if topic.is_some_and(|topic| default_min_isr(image, topic).is_some()) => {
            entry.synonyms.truncate(1);
            entry.synonyms.push(default_synonym(MIN_ISR, "2"));
        }
        _ => hide_cluster_default(entry, config, image),
    }
    update_source(entry);
    entries
}

/// Describes the configs of this broker, or with `for_all` the cluster-wide ones.
pub(crate) fn describe_broker(config: &BrokerConfig, image: &MetadataImage, for_all: bool) -> Vec<ConfigEntry> {
    let mut entries = describe::describe_broker(config, for_all);
    for entry in &mut entries {
        if entry.name == MIN_ISR {
            hide_cluster_default(entry, config, image);
            update_source(entry);
        } else if entry.name == FACTOR && entry.is_default {
            let factor = default_replication_factor(image).to_string();
            entry.synonyms = vec![default_synonym(FACTOR, &factor)];
            entry.value = Some(factor);
        }
    }

    entries.retain(|entry| entry.name != MIN_ISR || !entry.synonyms.is_empty());
    entries
}

/// Leaves out a cluster-wide minimum that no user chose, unless it overrides this node's file.
fn hide_cluster_default(entry: &mut ConfigEntry, config: &BrokerConfig, image: &MetadataImage) {
    let is_unchosen = |synonym: &Synonym| {
        synonym.source == Source::DynamicDefaultBroker && synonym.value.as_deref() == Some(CLUSTER_MIN_ISR)
    };
    let Some(position) = entry.synonyms.iter().position(is_unchosen) else { return };

    if hides_cluster_min_isr(image) && !config.is_in_file(MIN_ISR) {
        entry.synonyms.remove(position);
    } else {
        entry.synonyms[position].value = Some("1".to_owned());
    }
    if position == 0 {
        entry.value = Some("1".to_owned());
    }
}

fn default_synonym(name: &str, value: &str) -> Synonym {
    Synonym { name: name.to_owned(), value: Some(value.to_owned()), source: Source::Default }
}

fn update_source(entry: &mut ConfigEntry) {
    entry.source = entry.synonyms.first().map_or(Source::Default, |synonym| synonym.source);
    entry.is_default = entry.source == Source::Default;
}
