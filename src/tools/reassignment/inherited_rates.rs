//! Throttle rates that brokers inherit from the cluster-wide default or from their config file.

use std::collections::BTreeMap;

use serde::Serialize;

use logbus_client::shortfall::Shortfall;
use logbus_client::{Cluster, Topics};
use logbus_ops::Result;
use logbus_ops::configs::{self, Change, Resource, Source};
use logbus_ops::reassign::throttle::{FOLLOWER_RATE, LEADER_RATE};

/// The rates that no broker has set for itself. Each is the lower of the leader and the follower rate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct InheritedRates {
    /// The cluster-wide default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_rate: Option<u64>,
    /// The rates in the brokers' config files, which only a restart removes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub static_rates: BTreeMap<i32, u64>,
}

async fn rate(cluster: &Cluster, broker: Option<i32>, source: Source) -> Result<Option<u64>> {
    let described = configs::describe(cluster, &[Resource::broker(broker)], false).await?;
    let entries = described.into_iter().filter_map(|described| described.result.ok()).flatten();
    let rates = entries.filter(|entry| entry.source == source && [LEADER_RATE, FOLLOWER_RATE].contains(&&*entry.name));
    Ok(rates.filter_map(|entry| entry.value?.parse().ok()).min())
}

/// Returns the cluster-wide default.
pub async fn default_rate(cluster: &Cluster) -> Result<Option<u64>> {
    rate(cluster, None, Source::DynamicBrokerDefault).await
}

/// Removes the cluster-wide default.
pub async fn remove_default_rate(cluster: &Cluster, dry_run: bool) -> Result<()> {
    let changes = [LEADER_RATE, FOLLOWER_RATE].map(|name| (name.to_owned(), Change::Unset));
    configs::alter(cluster, &Resource::broker(None), &changes, dry_run).await
}

/// Reads the rates, except those of the brokers in `skipped`.
pub async fn read(cluster: &Cluster, skipped: &[Shortfall]) -> Result<InheritedRates> {
    let mut rates = InheritedRates { default_rate: default_rate(cluster).await?, ..InheritedRates::default() };
    let is_available = |id: &i32| skipped.iter().all(|shortfall| shortfall.broker != Some(*id));
    for id in cluster.metadata(Topics::None).await?.brokers.into_keys().filter(is_available) {
        rates.static_rates.extend(rate(cluster, Some(id), Source::StaticBroker).await?.map(|rate| (id, rate)));
    }
    Ok(rates)
}
