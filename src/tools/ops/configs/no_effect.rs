//! Warnings about configs that logbus would store but not apply. Other clusters get none.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::impact::Proposal;
use super::software::{Software, broker_software};
use super::{Change, ResourceType};
use logbus_client::Cluster;
use logbus_config::{Scope, effect, table, validate_broker_config};
use logbus_tasks::JoinSet;

/// Bounds how long a broker that hangs can delay the change.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns the warnings for changes to existing resources.
pub(super) async fn of_changes(cluster: &Cluster, proposed: &[Proposal]) -> BTreeSet<String> {
    let mut by_broker: BTreeMap<Option<i32>, BTreeSet<String>> = BTreeMap::new();
    for (resource, changes) in proposed {
        let Some(scope) = resource.kind.scope() else { continue };
        let broker = resource.name.parse().ok().filter(|_| resource.kind == ResourceType::Broker);
        for (name, change) in changes {
            if let Change::Set(value) | Change::Append(value) = change {
                by_broker.entry(broker).or_default().extend(warning(scope, name, value));
            }
        }
    }
    let mut all = BTreeSet::new();
    for (broker, warnings) in by_broker {
        all.extend(if_logbus(cluster, broker, warnings).await);
    }
    all
}

/// Returns the warnings for the configs of new topics.
pub async fn of_new_topics(cluster: &Cluster, configs: &[(String, String)]) -> BTreeSet<String> {
    let warnings = configs.iter().filter_map(|(name, value)| warning(Scope::Topic, name, value)).collect();
    if_logbus(cluster, None, warnings).await
}

/// Returns no warning for a config that the broker rejects, because its error says more.
fn warning(scope: Scope, name: &str, value: &str) -> Option<String> {
    let is_accepted = match scope {
        Scope::Broker => validate_broker_config(name, value, false).is_ok(),
        _ => table::find(scope, name).is_some(),
    };
    effect::when_dynamic(scope, name, value).filter(|_| is_accepted).map(|warning| warning.to_string())
}

/// Keeps the warnings if `broker`, or else any broker, is known to run logbus. That takes DescribeConfigs on the
/// cluster. Without it, only the brokers' logs have the warnings.
async fn if_logbus(cluster: &Cluster, broker: Option<i32>, warnings: BTreeSet<String>) -> BTreeSet<String> {
    let applies =
        !warnings.is_empty() && tokio::time::timeout(DETECTION_TIMEOUT, runs_logbus(cluster, broker)).await == Ok(true);
    if applies { warnings } else { BTreeSet::new() }
}

async fn runs_logbus(cluster: &Cluster, broker: Option<i32>) -> bool {
    let Ok(metadata) = cluster.recent_metadata(&[]).await else { return false };
    let mut requests = JoinSet::new();
    for id in metadata.brokers.into_keys().filter(|id| broker.is_none_or(|broker| broker == *id)) {
        let cluster = cluster.clone();
        requests.spawn(async move { broker_software(&cluster, id).await });
    }
    while let Some(software) = requests.join_next().await {
        if matches!(software, Ok(Ok(Software::Logbus))) {
            return true;
        }
    }
    false
}
