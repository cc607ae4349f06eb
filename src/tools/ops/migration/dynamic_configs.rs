//! The check of the configs that are stored for brokers, groups and client metrics subscriptions.

use std::collections::{BTreeMap, BTreeSet};

use super::check::names;
use super::{Finding, Status};
use crate::Result;
use crate::configs::{self, ConfigEntry, Resource, ResourceConfigs, ResourceType, Source};
use crate::doctor::Health;
use logbus_client::{Capability, Cluster};
use logbus_config::effect;

const CHECK: &str = "stored configs";

/// Reports the configs that have no effect in logbus, and those that cannot be read.
pub(super) async fn check(cluster: &Cluster, status: &Status) -> Vec<Finding> {
    let running = status.nodes.iter().filter(|node| node.broker && node.software.is_some());
    let brokers: Vec<Resource> = running.map(|node| Some(node.id)).chain([None]).map(Resource::broker).collect();
    let groups = ResourceType::Group;
    let metrics = ResourceType::ClientMetrics;
    let described = [
        (ResourceType::Broker, configs::describe(cluster, &brokers, true).await),
        (groups, describe_all(cluster, groups, Capability::ConfigResourceTypes).await),
        (metrics, describe_all(cluster, metrics, Capability::ClientMetrics).await),
    ];
    let mut all = Vec::new();
    for (kind, result) in described {
        match result {
            Ok(described) => all.extend(findings(&described)),
            Err(error) => {
                all.push(Finding::new(CHECK, Health::Warning, format!("cannot read {} configs: {error}", kind.name())));
            }
        }
    }
    all
}

/// Describes the resources of a type. A release that cannot list them has none of their configs that logbus ignores.
async fn describe_all(cluster: &Cluster, kind: ResourceType, listing: Capability) -> Result<Vec<ResourceConfigs>> {
    if !cluster.supports(listing).await? {
        return Ok(Vec::new());
    }
    let resources: Vec<_> =
        configs::list(cluster, kind).await?.into_iter().map(|name| Resource { kind, name }).collect();
    configs::describe(cluster, &resources, false).await
}

/// Returns the value that is stored under the entry's own name, on this resource. A secret is empty.
fn stored<'a>(resource: &Resource, entry: &'a ConfigEntry) -> Option<&'a str> {
    let own = match resource.kind {
        ResourceType::Group => Source::Group,
        ResourceType::ClientMetrics => Source::ClientMetrics,
        _ if resource.name.is_empty() => Source::DynamicBrokerDefault,
        _ => Source::DynamicBroker,
    };
    // An entry has the source of its first synonym: `log.retention.hours` is dynamic if `log.retention.ms` is.
    let is_own = entry.source == own && entry.synonyms.first().is_none_or(|synonym| synonym.name == entry.name);
    is_own.then(|| entry.value.as_deref().unwrap_or_default())
}

fn findings(described: &[ResourceConfigs]) -> Vec<Finding> {
    let mut found: BTreeMap<(bool, String), BTreeSet<String>> = BTreeMap::new();
    for ResourceConfigs { resource, result } in described {
        let mut add =
            |is_plug_in, detail| _ = found.entry((is_plug_in, detail)).or_default().insert(resource.to_string());
        if let Err(refusal) = result {
            add(false, format!("cannot read the configs: {}", refusal.text()));
        }
        for entry in result.iter().flatten() {
            if let Some((scope, value)) = resource.kind.scope().zip(stored(resource, entry))
                && let Some(warning) = effect::when_dynamic(scope, &entry.name, value)
            {
                add(effect::names_plug_in(&entry.name, value), warning.to_string());
            }
        }
    }
    let finding = |((is_plug_in, detail), resources): ((bool, String), BTreeSet<String>)| {
        let detail = format!("{}: {detail}", names(resources.iter().map(String::as_str)));
        if is_plug_in {
            Finding::new("plug-ins", Health::Failed, detail)
                .with_hint("make sure that the cluster works without it, and remove it with `logbus configs unset`")
        } else {
            Finding::new(CHECK, Health::Warning, detail)
        }
    };
    found.into_iter().map(finding).collect()
}
