//! Logs the configs that have no effect because of what the cluster stores.

use std::collections::BTreeMap;

use tracing::{error, warn};

use super::config_rules::{accepts_tiered_topics, scope_of};
use crate::runtime::broker::Broker;
use logbus_config::{BrokerConfig, Warning, effect};
use logbus_model::BrokerId;
use logbus_state::controller::CLUSTER_MIN_ISR;
use logbus_state::metadata::{ConfigKind, ConfigResource, MetadataImage};

/// Maximum number of resources that one line names.
const MAX_NAMES: usize = 5;

/// Logs the stored configs now, and later ones as they are set. Call it after the node has caught up with the metadata
/// log, which also has the configs that were removed since.
pub(crate) fn start(broker: &Broker) {
    let (node, (image, mut updates)) = (broker.id, broker.metadata.subscribe());
    let tiers = accepts_tiered_topics(&broker.config);
    log_new(node, tiers, &MetadataImage::default(), &image, image.configs().map(|(resource, _)| resource));
    log_overridden_min_isr(&broker.config, &image);
    logbus_tasks::spawn(async move {
        while let Some(update) = updates.recv().await {
            log_new(node, tiers, &update.old, &update.new, update.changes.configs.iter());
        }
    });
}

/// The first controller copies `min.insync.replicas` from its file to the cluster (KIP-966). So the file's value is
/// overridden although no operator has set a dynamic one.
fn log_overridden_min_isr(file: &BrokerConfig, image: &MetadataImage) {
    const NAME: &str = "min.insync.replicas";
    let in_file = file.min_insync_replicas();
    let stored = image.config(&ConfigResource::all_brokers()).and_then(|configs| configs.get(NAME));
    if let Some(stored) = stored
        && file.raw(NAME).is_some()
        && stored.trim() != in_file.to_string()
    {
        let reason = if stored == CLUSTER_MIN_ISR {
            "the first controller's file did not set it".to_owned()
        } else {
            format!("the cluster stores {NAME}={stored} for all brokers")
        };
        warn!(
            "{NAME}={in_file} in the config file has no effect, because {reason}; \
             to change that, run `logbus configs set --all-brokers {NAME}={in_file}`"
        );
    }
}

/// Logs one line per config, because thousands of topics may have the same one.
fn log_new<'a>(
    node: BrokerId,
    tiers: bool,
    old: &MetadataImage,
    new: &MetadataImage,
    resources: impl Iterator<Item = &'a ConfigResource>,
) {
    let applies_here =
        |r: &&ConfigResource| r.kind != ConfigKind::Broker || r.name.is_empty() || **r == ConfigResource::broker(node);
    let mut found: BTreeMap<(String, bool), Vec<&ConfigResource>> = BTreeMap::new();
    for resource in resources.filter(applies_here) {
        for (name, value) in new.config(resource).into_iter().flat_map(|configs| configs.iter()) {
            if old.config(resource).and_then(|configs| configs.get(name)) != Some(value)
                && let Some(warning) = effect::when_dynamic(scope_of(resource.kind), name, value)
                    .or_else(|| without_tiered_storage(name, value).filter(|_| !tiers))
            {
                // Clients choose the names of unknown configs, which must not break the line.
                let message = warning.to_string().replace(char::is_control, " ");
                found.entry((message, warning.weakens_security())).or_default().push(resource);
            }
        }
    }
    for ((message, weakens_security), resources) in found {
        let set_on = resources.iter().take(MAX_NAMES).map(|r| label(r)).collect::<Vec<_>>().join(", ");
        let more = resources.len().checked_sub(MAX_NAMES).filter(|more| *more > 0);
        if weakens_security {
            error!(set_on, more, "{message}");
        } else {
            warn!(set_on, more, "{message}");
        }
    }
}

/// Returns the warning for a config that needs tiered storage, on a node without it.
fn without_tiered_storage(name: &str, value: &str) -> Option<Warning> {
    let doc = "this node needs remote.log.storage.system.enable=true and logbus.remote.storage.url";
    (name == "remote.storage.enable" && value.trim().eq_ignore_ascii_case("true"))
        .then(|| Warning::Ignored { name: name.to_owned(), doc })
}

fn label(ConfigResource { kind, name }: &ConfigResource) -> String {
    match kind {
        ConfigKind::Broker if name.is_empty() => "all brokers".to_owned(),
        ConfigKind::Broker => format!("broker {name}"),
        ConfigKind::Topic => format!("topic {name}"),
        ConfigKind::Group => format!("group {name}"),
        ConfigKind::ClientMetrics => format!("client metrics {name}"),
    }
}
