//! Finds an offsets topic that cannot be created. The brokers create it when the first group needs it.

use std::collections::BTreeSet;
use std::fmt;

use crate::configs::ResourceType;
use logbus_client::shortfall::{NOT_OFFERED, OptionalRead as _};
use logbus_client::{ClientError, Cluster, Metadata, Permission, Target};
use logbus_model::OFFSETS_TOPIC;
use logbus_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResponse,
};

const REPLICATION_FACTOR: &str = "offsets.topic.replication.factor";

/// The offsets topic does not exist, and needs more brokers than there are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissingOffsetsTopic {
    /// `offsets.topic.replication.factor`.
    pub replicas: usize,
    /// The number of brokers that are live or have replicas.
    pub brokers: usize,
}

impl MissingOffsetsTopic {
    /// Checks the config of one broker, unless the topic exists. Returns `None` if the broker does not reveal the config.
    ///
    /// # Errors
    /// [`ClientError`] if the request fails for another reason.
    pub(crate) async fn find(
        cluster: &Cluster,
        metadata: &Metadata,
        broker: i32,
    ) -> Result<Option<MissingOffsetsTopic>, ClientError> {
        if metadata.topics.contains_key(OFFSETS_TOPIC) || cluster.was_denied(&Permission::DescribeBrokerConfigs) {
            return Ok(None);
        }

        let resource = DescribeConfigsResource {
            resource_type: ResourceType::Broker as i8,
            resource_name: broker.to_string(),
            configuration_keys: Some(vec![REPLICATION_FACTOR.to_owned()]),
        };
        let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
        let response = cluster.connection(Target::Broker(broker)).await?.send(&request).await.ignoring(NOT_OFFERED)?;
        Ok(response.and_then(|response| MissingOffsetsTopic::of(response, metadata)))
    }

    fn of(response: DescribeConfigsResponse, metadata: &Metadata) -> Option<MissingOffsetsTopic> {
        let mut entries = response.results.into_iter().flat_map(|result| result.configs);
        let replicas = entries.find(|entry| entry.name == REPLICATION_FACTOR)?.value?.parse().ok()?;

        // A broker that is only down has a finding of its own, and no config should be changed for it.
        let partitions = metadata.topics.values().flat_map(|topic| &topic.partitions);
        let known = partitions.flat_map(|partition| &partition.replicas).chain(metadata.brokers.keys());
        let brokers = BTreeSet::from_iter(known).len();
        (replicas > brokers).then_some(MissingOffsetsTopic { replicas, brokers })
    }

    /// Returns what to change.
    pub fn advice(self) -> String {
        let brokers = self.brokers;
        format!(
            "start more brokers, or set {REPLICATION_FACTOR}={brokers} in every broker's config file and restart them"
        )
    }
}

impl fmt::Display for MissingOffsetsTopic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let MissingOffsetsTopic { replicas, brokers } = *self;
        let available = if brokers == 1 { "broker is available" } else { "brokers are available" };
        write!(f, "no consumer can join a group: {REPLICATION_FACTOR}={replicas}, but only {brokers} {available}")
    }
}
