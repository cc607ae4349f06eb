//! The throttles from before a reassignment, which are restored when it ends. They are stored in the undo file, because
//! a different process may finish the reassignment.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::throttle::{self, ALL_REPLICAS, FOLLOWER_RATE, FOLLOWER_REPLICAS, LEADER_RATE, LEADER_REPLICAS, Limits};
use crate::Result;
use crate::configs::{self, Change, Resource, Source};
use logbus_client::{Cluster, Topics};
use logbus_model::CollectRows as _;

/// Configs by name. Unset configs are absent.
type Settings = BTreeMap<String, String>;

/// The earlier throttle configs of every broker and topic that a reassignment throttles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PriorThrottles {
    /// The throttle rates of brokers.
    pub brokers: BTreeMap<i32, Settings>,
    /// The throttled replica lists of topics.
    pub topics: BTreeMap<String, Settings>,
}

impl PriorThrottles {
    /// Reads the current throttles.
    ///
    /// # Errors
    /// [`crate::OpsError`] if the cluster or one of the brokers is unreachable.
    pub async fn read(cluster: &Cluster, brokers: &BTreeSet<i32>, topics: BTreeSet<&String>) -> Result<PriorThrottles> {
        let mut prior = PriorThrottles::default();
        for id in brokers {
            let found = read_overrides(cluster, Resource::broker(Some(*id)), Source::DynamicBroker, &RATES).await?;
            prior.brokers.insert(*id, found);
        }
        for topic in topics {
            let found = read_overrides(cluster, Resource::topic(topic), Source::Topic, &LISTS).await?;
            prior.topics.insert(topic.clone(), found);
        }
        Ok(prior)
    }

    /// Returns the brokers that a throttle of `rate` slows down. A broker with a stricter throttle keeps it.
    pub fn slowed_by(&self, rate: u64) -> BTreeSet<i32> {
        let rates =
            |settings: &Settings| RATES.map(|name| settings.get(name).and_then(|text| text.parse::<u64>().ok()));
        let is_slower = |settings: &Settings| rates(settings).iter().all(|held| held.is_some_and(|held| held <= rate));
        self.brokers.iter().filter(|(_, settings)| !is_slower(settings)).map(|(id, _)| *id).to_set()
    }

    /// Returns whether all replicas of a topic are already throttled.
    pub fn limits_all_of(&self, topic: &str) -> bool {
        let settings = self.topics.get(topic);
        settings.is_some_and(|settings| LISTS.iter().all(|name| settings.get(*name).is_some_and(|v| v == ALL_REPLICAS)))
    }

    /// Restores the earlier throttles, unless that was already done: new throttles may have been set since. Returns the
    /// resources that are unthrottled again, and the brokers that are down.
    pub async fn restore(&self, cluster: &Cluster) -> Result<Limits> {
        let listed: Vec<&String> = self.topics.keys().filter(|topic| !self.limits_all_of(topic)).collect();
        if !listed.is_empty() {
            let left = throttle::limits(cluster).await?.whole()?.moved_topics;
            if !listed.into_iter().any(|topic| left.contains(topic)) {
                return Ok(Limits::default());
            }
        }
        self.write(cluster).await
    }

    /// Like [`PriorThrottles::restore`], for a caller who knows that the throttles have not been restored yet.
    pub async fn write(&self, cluster: &Cluster) -> Result<Limits> {
        let restoring_changes = |names: &[&str], settings: &Settings| -> Vec<(String, Change)> {
            let change = |name: &&str| settings.get(*name).map_or(Change::Unset, |value| Change::Set(value.clone()));
            names.iter().map(|name| ((*name).to_owned(), change(name))).collect()
        };
        let mut freed = Limits::default();
        let live = cluster.metadata(Topics::None).await?.brokers;
        for (id, settings) in &self.brokers {
            if !live.contains_key(id) {
                // This broker is often the reason for the reassignment. Only the broker itself can change its config.
                freed.down.insert(*id);
                continue;
            }
            configs::alter(cluster, &Resource::broker(Some(*id)), &restoring_changes(&RATES, settings), false).await?;
            if settings.is_empty() {
                freed.brokers.insert(*id, 0);
            }
        }
        // Restore the lists last, because they mark the restore as unfinished.
        for (topic, settings) in &self.topics {
            match configs::alter(cluster, &Resource::topic(topic), &restoring_changes(&LISTS, settings), false).await {
                Err(error) if error.kind() == logbus_client::ErrorKind::Absent => continue,
                result => result?,
            }
            if settings.is_empty() {
                freed.moved_topics.insert(topic.clone());
            }
        }
        Ok(freed)
    }
}

const RATES: [&str; 2] = [LEADER_RATE, FOLLOWER_RATE];
const LISTS: [&str; 2] = [LEADER_REPLICAS, FOLLOWER_REPLICAS];

/// Returns the named configs that are set on the resource itself.
async fn read_overrides(cluster: &Cluster, resource: Resource, source: Source, names: &[&str]) -> Result<Settings> {
    let mut settings = Settings::new();
    for described in configs::describe(cluster, &[resource], false).await? {
        let entries = described.result.map_err(|refusal| refusal.about(described.resource.to_string()))?;
        let own = entries.into_iter().filter(|entry| entry.source == source && names.contains(&entry.name.as_str()));
        settings.extend(own.filter_map(|entry| Some((entry.name, entry.value.filter(|value| !value.is_empty())?))));
    }
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use super::*;
    use logbus_client::scripted;
    use logbus_wire::api::ApiKey;
    use logbus_wire::messages::incremental_alter_configs::IncrementalAlterConfigsResponse;

    fn held(names: &[&str], value: &str) -> Settings {
        names.iter().map(|name| ((*name).to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn a_stricter_broker_throttle_is_kept() {
        let rates =
            [(1, held(&RATES, "10")), (2, held(&RATES, "100")), (3, held(&RATES[..1], "10")), (4, Settings::new())];
        let prior = PriorThrottles { brokers: rates.into(), topics: BTreeMap::new() };
        assert_eq!(prior.slowed_by(50), BTreeSet::from([2, 3, 4]));
    }

    #[tokio::test]
    async fn an_offline_broker_does_not_block_restoring_the_others() {
        let cluster = scripted::cluster(|request| match request.key {
            ApiKey::IncrementalAlterConfigs => request.answer(&IncrementalAlterConfigsResponse::default()),
            _ => None,
        });
        let brokers = [(scripted::NODE, Settings::new()), (9, Settings::new())];
        let prior = PriorThrottles { brokers: brokers.into(), topics: BTreeMap::new() };
        let freed = prior.restore(&cluster.await).await.unwrap();
        assert_eq!((freed.brokers, freed.down), ([(scripted::NODE, 0)].into(), [9].into()));
    }

    #[test]
    fn a_fully_throttled_topic_needs_no_replica_list() {
        let topics = [("all".to_owned(), held(&LISTS, "*")), ("one".to_owned(), held(&LISTS, "0:1"))];
        let prior = PriorThrottles { topics: topics.into(), brokers: BTreeMap::new() };
        assert_eq!(["all", "one", "other"].map(|topic| prior.limits_all_of(topic)), [true, false, false]);
    }
}
