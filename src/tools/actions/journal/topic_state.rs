//! The definition of a topic, from which an undo recognizes that it is unchanged, or creates it again.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::Result;
use logbus_client::{Cluster, ErrorKind, Topics};
use logbus_model::CollectRows as _;
use logbus_ops::configs::{self, ConfigEntry, Resource, Source};
use logbus_ops::topics::NewTopic;

/// A topic without its records. This is a stored format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicState {
    /// The replicas of each partition.
    replicas: Vec<Vec<i32>>,
    /// Its own configs, unless the principal may not describe them.
    configs: Option<BTreeMap<String, String>>,
}

impl TopicState {
    /// Reads the topics. Those that a broker does not know are left out.
    pub(crate) async fn read(cluster: &Cluster, names: &[String]) -> Result<BTreeMap<String, TopicState>> {
        if names.is_empty() {
            return Ok(BTreeMap::new());
        }
        let topics = cluster.metadata(Topics::Named(names)).await?.topics;
        let resources = Vec::from_iter(names.iter().map(|name| Resource::topic(name)));
        let state = |described: configs::ResourceConfigs| {
            let topic = topics.get(&described.resource.name).filter(|topic| topic.error.is_ok())?;
            let configs = match described.result {
                Ok(entries) => Some(overrides(entries)),
                Err(refusal) if ErrorKind::of(refusal.code) == ErrorKind::Denied => None,
                Err(_) => return None,
            };
            let replicas = topic.partitions.iter().map(|partition| partition.replicas.clone()).collect();
            Some((described.resource.name, TopicState { replicas, configs }))
        };
        Ok(configs::describe(cluster, &resources, false).await?.into_iter().filter_map(state).to_map())
    }

    /// Returns whether it has everything that creating the topic again needs.
    pub(crate) const fn is_complete(&self) -> bool {
        self.configs.is_some()
    }

    pub(crate) fn to_new_topic(&self, name: &str) -> NewTopic {
        NewTopic {
            name: name.to_owned(),
            partitions: None,
            replication_factor: None,
            assignment: self.replicas.clone(),
            configs: self.configs.clone().into_iter().flatten().collect(),
        }
    }
}

fn overrides(entries: Vec<ConfigEntry>) -> BTreeMap<String, String> {
    let own = entries.into_iter().filter(|entry| entry.source == Source::Topic);
    own.filter_map(|entry| Some((entry.name, entry.value?))).to_map()
}
