//! Validates a topic that is to be created like one of another cluster, which may run another release.

use std::collections::BTreeMap;

use crate::topics::NewTopic;
use crate::{OpsError, Refusal, Result};
use logbus_client::{Cluster, Target};
use logbus_model::ErrorCode;
use logbus_wire::messages::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest};

/// What a command advises when the cluster rejects a topic.
pub(crate) struct Hints<'a> {
    pub(crate) replication_factor: &'a str,
    pub(crate) config: &'a str,
}

impl Hints<'_> {
    /// Returns the error for a topic that the cluster does not create.
    pub(crate) fn error(&self, topic: &str, refusal: Refusal) -> OpsError {
        let subject = format!("cannot create topic {topic}");
        let hint = match refusal.code {
            ErrorCode::InvalidReplicationFactor => self.replication_factor,
            ErrorCode::InvalidConfig | ErrorCode::PolicyViolation => self.config,
            _ => return refusal.about(subject),
        };
        OpsError::blocked(format!("{subject}: {}", refusal.text()), hint)
    }
}

/// Validates the creation of `topic` with `configs`. Returns every config that the cluster would report for it, which
/// is none if the principal lacks DescribeConfigs.
pub(crate) async fn validate(
    cluster: &Cluster,
    topic: &NewTopic,
    configs: &BTreeMap<String, String>,
    hints: &Hints<'_>,
) -> Result<BTreeMap<String, Option<String>>> {
    let config =
        |(name, value): (&String, &String)| CreatableTopicConfig { name: name.clone(), value: Some(value.clone()) };
    let creatable = CreatableTopic {
        name: topic.name.clone(),
        num_partitions: topic.partitions.unwrap_or(-1),
        replication_factor: topic.replication_factor.unwrap_or(-1),
        configs: configs.iter().map(config).collect(),
        ..Default::default()
    };
    let timeout_ms = i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX);
    let request = CreateTopicsRequest { topics: vec![creatable], timeout_ms, validate_only: true };
    let mut reported = BTreeMap::new();
    for result in cluster.request(Target::Controller, &request).await?.topics {
        Refusal::check(result.error_code, result.error_message).map_err(|refusal| hints.error(&topic.name, refusal))?;
        reported.extend(result.configs.into_iter().flatten().map(|config| (config.name, config.value)));
    }
    Ok(reported)
}
