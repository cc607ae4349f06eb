//! Describes and alters the configs of topics, brokers, groups and client metrics subscriptions.

pub mod impact;
mod layers;
pub mod no_effect;
pub mod redundancy;
mod retention;
pub(crate) mod software;
pub(crate) mod throttle_rates;
mod topic_values;

use std::collections::HashMap;

use serde::Serialize;

pub use self::topic_values::{Values, selected_of_broker, selected_of_topics, topic_values};
use crate::cluster::{Side, administrator, nodes};
use crate::evidence::NO_ZOOKEEPER;
use crate::{Refusal, Result};
use logbus_client::{BoxFuture, Capability, ClientError, Cluster, Target, side_by_side};
use logbus_config::Scope;
use logbus_model::ErrorCode;
use logbus_wire::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use logbus_wire::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use logbus_wire::messages::list_config_resources::ListConfigResourcesRequest;

/// Resources per request, which keeps responses small and changes below the controller's limit of 10,000 records.
const RESOURCES_PER_REQUEST: usize = 200;

/// The type of a config resource (`ConfigResource.Type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ResourceType {
    /// A topic.
    Topic = 2,
    /// A broker; the empty name is the cluster-wide default.
    Broker = 4,
    /// A broker's log levels.
    BrokerLogger = 8,
    /// A client metrics subscription (KIP-714).
    ClientMetrics = 16,
    /// A group (KIP-848).
    Group = 32,
}

impl ResourceType {
    /// Returns what a cluster needs for resources of this type. An older broker rejects a whole request that has one.
    const fn capability(self) -> Option<Capability> {
        match self {
            ResourceType::Group => Some(Capability::GroupConfigs),
            ResourceType::ClientMetrics => Some(Capability::ClientMetrics),
            ResourceType::Topic | ResourceType::Broker | ResourceType::BrokerLogger => None,
        }
    }

    /// Returns the part of the config table that has the configs of this type.
    pub(crate) const fn scope(self) -> Option<Scope> {
        match self {
            ResourceType::Topic => Some(Scope::Topic),
            ResourceType::Broker => Some(Scope::Broker),
            ResourceType::Group => Some(Scope::Group),
            ResourceType::ClientMetrics => Some(Scope::ClientMetrics),
            ResourceType::BrokerLogger => None,
        }
    }

    /// Returns the name used in JSON output.
    pub const fn name(self) -> &'static str {
        match self {
            ResourceType::Topic => "topic",
            ResourceType::Broker => "broker",
            ResourceType::BrokerLogger => "broker-logger",
            ResourceType::ClientMetrics => "client-metrics",
            ResourceType::Group => "group",
        }
    }
}

/// A config resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Resource {
    /// The resource type.
    #[serde(rename = "type")]
    pub kind: ResourceType,
    /// The resource name.
    pub name: String,
}

impl Resource {
    /// Returns the resource for a topic.
    pub fn topic(name: &str) -> Resource {
        Resource { kind: ResourceType::Topic, name: name.to_owned() }
    }

    /// Returns the resource for a broker, or for the cluster-wide default if `id` is `None`.
    pub fn broker(id: Option<i32>) -> Resource {
        Resource { kind: ResourceType::Broker, name: id.map(|id| id.to_string()).unwrap_or_default() }
    }

    /// Returns the resource for a group.
    pub fn group(name: &str) -> Resource {
        Resource { kind: ResourceType::Group, name: name.to_owned() }
    }

    /// Returns the resource for a broker's loggers.
    pub fn broker_logger(id: i32) -> Resource {
        Resource { kind: ResourceType::BrokerLogger, name: id.to_string() }
    }

    /// Returns the resource for a client metrics subscription.
    pub fn client_metrics(name: &str) -> Resource {
        Resource { kind: ResourceType::ClientMetrics, name: name.to_owned() }
    }

    /// Returns the node to send requests to. Only a broker itself serves its configs and loggers.
    fn target(&self) -> Target<'static> {
        match self.kind {
            ResourceType::Broker | ResourceType::BrokerLogger => self.name.parse().map_or(Target::Any, Target::Broker),
            _ => Target::Any,
        }
    }
}

impl std::fmt::Display for Resource {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match (self.kind, self.name.as_str()) {
            (ResourceType::Topic, name) => write!(f, "topic {name}"),
            (ResourceType::Broker, "") => write!(f, "cluster-wide broker defaults"),
            (ResourceType::Broker, name) => write!(f, "broker {name}"),
            (ResourceType::BrokerLogger, name) => write!(f, "loggers of broker {name}"),
            (ResourceType::ClientMetrics, name) => write!(f, "client metrics {name}"),
            (ResourceType::Group, name) => write!(f, "group {name}"),
        }
    }
}

/// The source of a config value (`ConfigEntry.ConfigSource`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    Unknown,
    Topic,
    DynamicBroker,
    DynamicBrokerDefault,
    StaticBroker,
    Default,
    DynamicBrokerLogger,
    ClientMetrics,
    Group,
}

impl Source {
    /// Converts from the protocol ID.
    const fn from_id(id: i8) -> Source {
        match id {
            1 => Source::Topic,
            2 => Source::DynamicBroker,
            3 => Source::DynamicBrokerDefault,
            4 => Source::StaticBroker,
            5 => Source::Default,
            6 => Source::DynamicBrokerLogger,
            7 => Source::ClientMetrics,
            8 => Source::Group,
            _ => Source::Unknown,
        }
    }

    /// Returns the name that Kafka's tools print.
    pub const fn kafka_name(self) -> &'static str {
        match self {
            Source::Unknown => "UNKNOWN",
            Source::Topic => "DYNAMIC_TOPIC_CONFIG",
            Source::DynamicBroker => "DYNAMIC_BROKER_CONFIG",
            Source::DynamicBrokerDefault => "DYNAMIC_DEFAULT_BROKER_CONFIG",
            Source::StaticBroker => "STATIC_BROKER_CONFIG",
            Source::Default => "DEFAULT_CONFIG",
            Source::DynamicBrokerLogger => "DYNAMIC_BROKER_LOGGER_CONFIG",
            Source::ClientMetrics => "DYNAMIC_CLIENT_METRICS_CONFIG",
            Source::Group => "DYNAMIC_GROUP_CONFIG",
        }
    }

    /// Returns a short label for display.
    pub const fn word(self) -> &'static str {
        match self {
            Source::Unknown => "unknown",
            Source::Topic => "topic",
            Source::DynamicBroker => "broker",
            Source::DynamicBrokerDefault => "all brokers",
            Source::StaticBroker => "file",
            Source::Default => "default",
            Source::DynamicBrokerLogger => "logger",
            Source::ClientMetrics => "client metrics",
            Source::Group => "group",
        }
    }
}

/// A config, with its value and source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ConfigEntry {
    /// The name.
    pub name: String,
    /// The value; `None` when it is null or secret.
    pub value: Option<String>,
    /// The source of the value.
    pub source: Source,
    /// Whether it is a secret.
    pub sensitive: bool,
    /// Whether it can be set only in the broker's config file.
    pub read_only: bool,
    /// The values at each level, highest precedence first.
    pub synonyms: Vec<Synonym>,
}

/// The value of a config at one level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Synonym {
    /// The config name at this level.
    pub name: String,
    /// The value at this level.
    pub value: Option<String>,
    /// The level.
    pub source: Source,
}

/// Fails if the topics' configs are in a ZooKeeper that is down. Each request for them would occupy one of the broker's
/// request handlers until it is back.
async fn check_zookeeper(cluster: &Cluster, topics: &[&str]) -> Result<(), ClientError> {
    if !topics.is_empty() && cluster.has_lost_zookeeper(topics).await? {
        let message = Some(NO_ZOOKEEPER.to_owned());
        return Err(ClientError::refused("cannot read topic configs", ErrorCode::RequestTimedOut, message));
    }
    Ok(())
}

/// Returns the handle and the target with which a request reaches a node of `side`. Fails if the target is an unknown
/// node, because a request would wait for that node to appear.
async fn route<'a>(cluster: &Cluster, side: Side, target: Target<'a>) -> Result<(Cluster, Target<'a>)> {
    let unknown = |node: String, reason: &str| {
        ClientError::refused(node, ErrorCode::BrokerIdNotRegistered, Some(reason.to_owned())).into()
    };
    match (side, target) {
        (Side::Brokers, Target::Broker(id)) if !cluster.recent_metadata(&[]).await?.brokers.contains_key(&id) => {
            Err(unknown(format!("broker {id}"), "no such broker is registered, or it is fenced"))
        }
        (Side::Brokers, _) => Ok((cluster.clone(), target)),
        (Side::Controllers, Target::Broker(id)) => {
            let controllers = nodes(cluster, side, false).await?.nodes;
            let Some(controller) = controllers.iter().find(|node| node.id == id) else {
                return Err(unknown(format!("controller {id}"), "no such controller is registered"));
            };
            Ok((Cluster::of_node(cluster.config().clone(), controller.address()), Target::Any))
        }
        (Side::Controllers, _) => Ok((administrator(cluster, side).await?, Target::Any)),
    }
}

/// The configs of one resource, or the error from describing them.
#[derive(Clone, Debug)]
pub struct ResourceConfigs {
    /// The resource.
    pub resource: Resource,
    /// The configs, in response order.
    pub result: Result<Vec<ConfigEntry>, Refusal>,
}

/// Describes all configs of `resources`.
pub async fn describe(cluster: &Cluster, resources: &[Resource], synonyms: bool) -> Result<Vec<ResourceConfigs>> {
    describe_at(cluster, Side::Brokers, resources, synonyms).await
}

/// Like [`describe`], but through brokers or controllers.
///
/// # Errors
/// As for [`describe`].
pub async fn describe_at(
    cluster: &Cluster,
    side: Side,
    resources: &[Resource],
    synonyms: bool,
) -> Result<Vec<ResourceConfigs>> {
    let mut described = Vec::with_capacity(resources.len());
    let mut supported = Vec::with_capacity(resources.len());
    for resource in resources {
        match resource.kind.capability() {
            Some(capability) if !cluster.supports(capability).await? => {
                let refusal = Refusal { code: ErrorCode::UnsupportedVersion, message: Some(capability.requirement()) };
                described.push(ResourceConfigs { resource: resource.clone(), result: Err(refusal) });
            }
            _ => supported.push(resource),
        }
    }
    let topics = supported.iter().filter(|r| r.kind == ResourceType::Topic).map(|topic| topic.name.as_str());
    check_zookeeper(cluster, &topics.collect::<Vec<_>>()).await?;
    // Only a broker itself serves its configs. Any broker serves the other resources.
    let (own, shared): (Vec<_>, Vec<_>) = supported.into_iter().partition(|r| matches!(r.target(), Target::Broker(_)));
    let batches = own.into_iter().map(|r| vec![r]).chain(shared.chunks(10 * RESOURCES_PER_REQUEST).map(<[_]>::to_vec));

    let mut requests: Vec<BoxFuture<'_, _>> = Vec::new();
    for batch in batches {
        let target = batch.first().map_or(Target::Any, |r| r.target());
        requests.push(Box::pin(describe_batch(cluster, side, target, batch, synonyms)));
    }
    for batch in side_by_side(requests).await {
        described.extend(batch?);
    }
    Ok(described)
}

/// Describes resources with one request.
async fn describe_batch(
    cluster: &Cluster,
    side: Side,
    target: Target<'_>,
    batch: Vec<&Resource>,
    synonyms: bool,
) -> Result<Vec<ResourceConfigs>> {
    let (cluster, target) = route(cluster, side, target).await?;

    let resource = |r: &&Resource| DescribeConfigsResource {
        resource_type: r.kind as i8,
        resource_name: r.name.clone(),
        configuration_keys: None,
    };
    let request = DescribeConfigsRequest {
        resources: batch.iter().map(resource).collect(),
        include_synonyms: synonyms,
        include_documentation: false,
    };
    let response = cluster.request(target, &request).await?;

    let mut described = Vec::with_capacity(batch.len());
    let by_name: HashMap<(i8, &str), &Resource> = batch.iter().map(|r| ((r.kind as i8, r.name.as_str()), *r)).collect();
    for r in response.results {
        let Some(resource) = by_name.get(&(r.resource_type, r.resource_name.as_str())).copied() else { continue };
        let entries = r.configs.into_iter().map(|c| ConfigEntry {
            name: c.name,
            // Apache Kafka returns no sensitive value, but another implementation or a proxy may.
            value: c.value.filter(|_| !c.is_sensitive),
            source: Source::from_id(c.config_source),
            sensitive: c.is_sensitive,
            read_only: c.read_only,
            synonyms: c
                .synonyms
                .into_iter()
                .map(|s| Synonym {
                    name: s.name,
                    value: s.value.filter(|_| !c.is_sensitive),
                    source: Source::from_id(s.source),
                })
                .collect(),
        });
        let result = Refusal::check(r.error_code, r.error_message).map(|()| entries.collect());
        described.push(ResourceConfigs { resource: resource.clone(), result });
    }
    Ok(described)
}

/// An incremental config operation (KIP-339).
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Sets the value.
    Set(String),
    /// Deletes the override, so that the next level applies.
    Unset,
    /// Appends elements to a list.
    Append(String),
    /// Removes elements from a list.
    Subtract(String),
}

/// Alters the configs of one resource atomically. With `validate_only`, only validates the changes.
pub async fn alter(
    cluster: &Cluster,
    resource: &Resource,
    changes: &[(String, Change)],
    validate_only: bool,
) -> Result<()> {
    alter_at(cluster, Side::Brokers, resource, changes, validate_only).await
}

/// Like [`alter`], but through brokers or controllers.
///
/// # Errors
/// As for [`alter`].
pub async fn alter_at(
    cluster: &Cluster,
    side: Side,
    resource: &Resource,
    changes: &[(String, Change)],
    validate_only: bool,
) -> Result<()> {
    if let Some(capability) = resource.kind.capability() {
        cluster.require(capability).await?;
    }
    let request = IncrementalAlterConfigsRequest { resources: vec![alteration(resource, changes)], validate_only };
    let target = match (side, resource.target()) {
        // The active controller stores the configs of every node, but each node has its own log levels.
        (Side::Controllers, _) if resource.kind != ResourceType::BrokerLogger => Target::Controller,
        (_, Target::Any) => Target::Controller,
        (_, own) => own,
    };
    let (cluster, target) = route(cluster, side, target).await?;
    let response = cluster.request(target, &request).await?;
    for r in response.responses {
        Refusal::check(r.error_code, r.error_message)
            .map_err(|refusal| refusal.about(format!("cannot alter the configs of {resource}")))?;
    }
    Ok(())
}

fn alteration(resource: &Resource, changes: &[(String, Change)]) -> AlterConfigsResource {
    let config = |(name, change): &(String, Change)| {
        let (config_operation, value) = match change {
            Change::Set(value) => (0, Some(value.clone())),
            Change::Unset => (1, None),
            Change::Append(value) => (2, Some(value.clone())),
            Change::Subtract(value) => (3, Some(value.clone())),
        };
        AlterableConfig { name: name.clone(), config_operation, value }
    };
    AlterConfigsResource {
        resource_type: resource.kind as i8,
        resource_name: resource.name.clone(),
        configs: changes.iter().map(config).collect(),
    }
}

/// Changes many resources in their order, topics in batches. Returns a result for each; fails as a whole only if the
/// cluster is unreachable.
pub(crate) async fn alter_many(
    cluster: &Cluster,
    proposals: &[impact::Proposal],
    validate_only: bool,
) -> Result<Vec<Result<()>>> {
    let mut results = Vec::with_capacity(proposals.len());
    let runs = proposals.chunk_by(|(a, _), (b, _)| a.kind == ResourceType::Topic && b.kind == ResourceType::Topic);
    for batch in runs.flat_map(|run| run.chunks(RESOURCES_PER_REQUEST)) {
        let resources = batch.iter().map(|(resource, changes)| alteration(resource, changes)).collect();
        let request = IncrementalAlterConfigsRequest { resources, validate_only };
        // A profile rejects a whole request for one protected topic; single requests show which it is.
        if batch.len() == 1 || cluster.config().guard.check(&request).is_err() {
            for (resource, changes) in batch {
                match alter(cluster, resource, changes, validate_only).await {
                    Err(crate::OpsError::Client(e)) if e.is_unreachable() => return Err(e.into()),
                    result => results.push(result),
                }
            }
            continue;
        }
        let responses = cluster.request(Target::Controller, &request).await?.responses;
        for (resource, _) in batch {
            let result = match responses.iter().find(|r| r.resource_name == resource.name) {
                Some(r) => Refusal::check(r.error_code, r.error_message.clone()),
                None => {
                    Refusal::check(ErrorCode::UnknownServerError.code(), Some("missing from the response".to_owned()))
                }
            };
            results.push(result.map_err(|refusal| refusal.about(format!("cannot alter the configs of {resource}"))));
        }
    }
    Ok(results)
}

/// Lists the resources of one type that have their own configs (KIP-1142). Older brokers list only client metrics.
pub async fn list(cluster: &Cluster, kind: ResourceType) -> Result<Vec<String>> {
    // Version 0 has no types, and lists client metrics subscriptions.
    let is_implied = kind == ResourceType::ClientMetrics && !cluster.supports(Capability::ConfigResourceTypes).await?;
    let request = ListConfigResourcesRequest { resource_types: if is_implied { Vec::new() } else { vec![kind as i8] } };
    let response = cluster.request(Target::Any, &request).await?;
    ClientError::check(response.error_code, None, || "cannot list config resources".into())?;
    let of_kind = response.config_resources.into_iter().filter(|r| r.resource_type == kind as i8);
    Ok(of_kind.map(|r| r.resource_name).collect())
}
