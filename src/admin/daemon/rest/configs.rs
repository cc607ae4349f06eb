//! Config endpoints for topics, single brokers and the cluster-wide broker default. All three have the same routes.

use std::collections::HashMap;

use axum::Json;
use axum::extract::rejection::{JsonRejection, PathRejection, QueryRejection};
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};

use super::cluster::{BrokerPath, ClusterPath, broker_path, cluster_id_of, resolve_cluster};
use super::input::null_as_default;
use super::resource::{Base, Collection, Resource, ResourcePath};
use super::runner::Runner;
use super::topics::{TopicPath, topic_place};
use crate::actions::Scalar;
use crate::clusters::{Caller, ClusterContext};
#[cfg(test)]
use crate::error::ErrorBody;
use crate::error::{ApiResult, Problem};
use logbus_actions::configs::AlterConfigs;
use logbus_client::Topics;
use logbus_model::ErrorCode;
use logbus_ops::cluster::Side;
use logbus_ops::configs::{self, Change, ConfigEntry, Source};
use logbus_text::units::without_unit;

/// Path parameters of a config.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Path))]
pub(crate) struct ConfigPath {
    /// The config name.
    name: String,
}

/// Query parameters of a config change.
#[derive(Debug, Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams))]
#[cfg_attr(test, into_params(parameter_in = Query))]
pub(crate) struct ChangeQuery {
    /// Confirms a change that deletes records, such as a retention that some records already exceed.
    #[serde(default)]
    execute: bool,
}

/// A config.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ConfigData {
    name: String,
    /// The value, or null if it is unset or sensitive.
    value: Option<String>,
    /// Whether the config has its built-in default value.
    is_default: bool,
    is_read_only: bool,
    is_sensitive: bool,
    /// The source of the value, by its Kafka name.
    source: &'static str,
    /// Every source that sets the config, in order of precedence.
    synonyms: Vec<ConfigSynonym>,
}

/// The value of a config in one source.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ConfigSynonym {
    name: String,
    value: Option<String>,
    source: &'static str,
}

/// A topic config.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct TopicConfigData {
    cluster_id: String,
    topic_name: String,
    #[serde(flatten)]
    config: ConfigData,
}

/// A broker config.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct BrokerConfigData {
    cluster_id: String,
    broker_id: i32,
    #[serde(flatten)]
    config: ConfigData,
}

/// A cluster-wide default broker config.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
pub(crate) struct ClusterConfigData {
    cluster_id: String,
    /// Always `BROKER`.
    config_type: &'static str,
    #[serde(flatten)]
    config: ConfigData,
}

/// A new value for a config.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct UpdateConfigRequest {
    /// The value, which may have a unit such as `7d`.
    value: Scalar,
}

/// Config changes to apply atomically.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct AlterConfigsRequest {
    data: Vec<AlterConfig>,
    /// Whether to validate the changes without applying them.
    #[serde(default, deserialize_with = "null_as_default")]
    #[cfg_attr(test, schema(nullable))]
    validate_only: bool,
}

/// A config change.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub(crate) struct AlterConfig {
    #[cfg_attr(test, schema(min_length = 1))]
    name: String,
    /// The operation to apply. Defaults to `SET`.
    #[serde(default)]
    operation: Option<AlterOperation>,
    /// The new value, or the items to append to or subtract from a list. Not needed for `DELETE`.
    #[serde(default)]
    value: Option<Scalar>,
}

/// The operation of a config change.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum AlterOperation {
    #[default]
    Set,
    /// Removes the override, so that the next source in order of precedence applies.
    Delete,
    Append,
    Subtract,
}

impl AlterConfig {
    fn into_change(self) -> ApiResult<(String, Change)> {
        if self.name.is_empty() {
            return Err(Problem::bad_request("the config name is empty"));
        }
        let missing = || {
            Problem::bad_request(format!("{} has no value: specify one, or use DELETE to remove the config", self.name))
        };
        let value = || self.value.clone().map(|Scalar(text)| text).ok_or_else(missing);
        let change = match self.operation.unwrap_or_default() {
            AlterOperation::Set => Change::Set(without_unit(&self.name, value()?)),
            AlterOperation::Delete => Change::Unset,
            AlterOperation::Append => Change::Append(value()?),
            AlterOperation::Subtract => Change::Subtract(value()?),
        };
        Ok((self.name, change))
    }
}

/// A resource that has configs.
trait Owner {
    /// The API representation of one of its configs.
    type Data;
    /// The `kind` of one config and of a list of them.
    const KIND: (&'static str, &'static str);

    fn cluster_id(&self) -> &str;
    fn resource(&self) -> configs::Resource;
    /// Returns the resource path of the named config, or of the list.
    fn place(&self, cluster: &ResourcePath, name: Option<&str>) -> ResourcePath;
    fn data(&self, config: ConfigData) -> Self::Data;
}

impl Owner for TopicPath {
    type Data = TopicConfigData;
    const KIND: (&'static str, &'static str) = ("KafkaTopicConfig", "KafkaTopicConfigList");

    fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    fn resource(&self) -> configs::Resource {
        configs::Resource::topic(&self.topic_name)
    }

    fn place(&self, cluster: &ResourcePath, name: Option<&str>) -> ResourcePath {
        let topic = topic_place(cluster, &self.topic_name);
        name.map_or_else(|| topic.join("configs"), |name| topic.child("configs", "config", name))
    }

    fn data(&self, config: ConfigData) -> TopicConfigData {
        TopicConfigData { cluster_id: self.cluster_id.clone(), topic_name: self.topic_name.clone(), config }
    }
}

impl Owner for BrokerPath {
    type Data = BrokerConfigData;
    const KIND: (&'static str, &'static str) = ("KafkaBrokerConfig", "KafkaBrokerConfigList");

    fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    fn resource(&self) -> configs::Resource {
        configs::Resource::broker(Some(self.broker_id))
    }

    fn place(&self, cluster: &ResourcePath, name: Option<&str>) -> ResourcePath {
        let broker = broker_path(cluster, self.broker_id);
        name.map_or_else(|| broker.join("configs"), |name| broker.child("configs", "config", name))
    }

    fn data(&self, config: ConfigData) -> BrokerConfigData {
        BrokerConfigData { cluster_id: self.cluster_id.clone(), broker_id: self.broker_id, config }
    }
}

impl Owner for ClusterPath {
    type Data = ClusterConfigData;
    const KIND: (&'static str, &'static str) = ("KafkaClusterConfig", "KafkaClusterConfigList");

    fn cluster_id(&self) -> &str {
        cluster_id_of(self)
    }

    fn resource(&self) -> configs::Resource {
        configs::Resource::broker(None)
    }

    fn place(&self, cluster: &ResourcePath, name: Option<&str>) -> ResourcePath {
        name.map_or_else(
            || cluster.join("broker-configs"),
            |name| cluster.child("broker-configs", "broker-config", name),
        )
    }

    fn data(&self, config: ConfigData) -> ClusterConfigData {
        ClusterConfigData { cluster_id: cluster_id_of(self).to_owned(), config_type: "BROKER", config }
    }
}

impl From<ConfigEntry> for ConfigData {
    fn from(entry: ConfigEntry) -> ConfigData {
        let synonym =
            |s: configs::Synonym| ConfigSynonym { name: s.name, value: s.value, source: s.source.kafka_name() };
        ConfigData {
            is_default: entry.source == Source::Default,
            is_read_only: entry.read_only,
            is_sensitive: entry.sensitive,
            source: entry.source.kafka_name(),
            synonyms: entry.synonyms.into_iter().map(synonym).collect(),
            name: entry.name,
            value: entry.value,
        }
    }
}

/// Returns the cluster's resource path and the owner's current configs.
async fn read<O: Owner>(state: &ClusterContext, base: &Base, owner: &O) -> ApiResult<(ResourcePath, Vec<ConfigEntry>)> {
    let (cluster, _) = resolve_cluster(state, base, owner.cluster_id(), Topics::None).await?;
    let resource = owner.resource();
    let mut entries = Vec::new();
    for described in configs::describe(&state.cluster, std::slice::from_ref(&resource), true).await? {
        let about = format!("cannot describe the configs of {resource}");
        entries.extend(described.result.map_err(|refusal| Problem::from(refusal.about(about)))?);
    }
    Ok((cluster, entries))
}

async fn change<O: Owner>(
    state: &ClusterContext,
    base: &Base,
    runner: &Runner,
    owner: &O,
    changes: &[(String, Change)],
    validate_only: bool,
) -> ApiResult<StatusCode> {
    resolve_cluster(state, base, owner.cluster_id(), Topics::None).await?;
    // The old value of a broker's config depends on every broker, and one that hangs must not delay a harmless change.
    let measures_impact = owner.resource().kind == configs::ResourceType::Topic;
    let action =
        AlterConfigs { resource: owner.resource(), changes: changes.to_vec(), measures_impact, side: Side::Brokers };
    runner.run(action, validate_only).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn resource<O: Owner>(cluster: &ResourcePath, owner: &O, entry: ConfigEntry) -> Resource<O::Data> {
    let place = owner.place(cluster, Some(&entry.name));
    Resource::new(O::KIND.0, &place, owner.data(entry.into()))
}

/// Lists the configs of several owners, without those of topics that are hidden from the caller or were just deleted.
async fn read_all<O: Owner>(
    state: &ClusterContext,
    cluster: &ResourcePath,
    owners: &[O],
) -> ApiResult<Vec<Resource<O::Data>>> {
    let resources: Vec<configs::Resource> = owners.iter().map(Owner::resource).collect();
    let by_name: HashMap<&str, &O> = resources.iter().map(|resource| resource.name.as_str()).zip(owners).collect();
    let mut list = Vec::new();
    for described in configs::describe(&state.cluster, &resources, true).await? {
        let Some(owner) = by_name.get(described.resource.name.as_str()) else { continue };
        match described.result {
            Ok(entries) => list.extend(entries.into_iter().map(|entry| resource(cluster, *owner, entry))),
            Err(e) if matches!(e.code, ErrorCode::UnknownTopicOrPartition | ErrorCode::TopicAuthorizationFailed) => {}
            Err(e) => return Err(e.about(format!("cannot describe the configs of {}", described.resource)).into()),
        }
    }
    Ok(list)
}

/// Lists the configs of all topics whose configs the caller may describe.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/topics/-/configs", tag = "Configs", params(ClusterPath),
    responses((status = 200, body = Collection<TopicConfigData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_all_topic_configs(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Collection<TopicConfigData>>> {
    let Path(path) = path?;
    let (cluster, metadata) = resolve_cluster(&state, &base, path.cluster_id(), Topics::All).await?;
    let owner = |topic_name| TopicPath { cluster_id: path.cluster_id().to_owned(), topic_name };
    let list = read_all(&state, &cluster, &metadata.topics.into_keys().map(owner).collect::<Vec<_>>()).await?;
    Ok(Json(Collection::new(TopicPath::KIND.1, &cluster.join("topics/-/configs"), list)))
}

/// Lists the configs of all brokers that are not fenced.
#[cfg_attr(test, utoipa::path(get, path = "/v3/clusters/{cluster_id}/brokers/-/configs", tag = "Configs", params(ClusterPath),
    responses((status = 200, body = Collection<BrokerConfigData>), (status = 404, body = ErrorBody))))]
pub(crate) async fn list_all_broker_configs(
    Caller(state): Caller,
    base: Base,
    path: Result<Path<ClusterPath>, PathRejection>,
) -> ApiResult<Json<Collection<BrokerConfigData>>> {
    let Path(path) = path?;
    let (cluster, metadata) = resolve_cluster(&state, &base, path.cluster_id(), Topics::None).await?;
    let owner = |broker_id| BrokerPath { cluster_id: path.cluster_id().to_owned(), broker_id };
    let list = read_all(&state, &cluster, &metadata.brokers.into_keys().map(owner).collect::<Vec<_>>()).await?;
    Ok(Json(Collection::new(BrokerPath::KIND.1, &cluster.join("brokers/-/configs"), list)))
}

/// Defines the config handlers of an owner: list, get, update, delete and batch alter.
macro_rules! routes {
    (
        $owner:ident, $data:ident:
        $all:tt $list:ident; $one:tt $get:ident $set:ident $unset:ident; $many:tt $alter:ident
    ) => {
        /// Lists all configs, with the effective value and source of each.
        #[cfg_attr(test, utoipa::path(get, path = $all, tag = "Configs", params($owner),
            responses((status = 200, body = Collection<$data>), (status = 404, body = ErrorBody))))]
        pub(crate) async fn $list(
            Caller(state): Caller,
            base: Base,
            path: Result<Path<$owner>, PathRejection>,
        ) -> Result<Json<Collection<$data>>, Problem> {
            let Path(owner) = path?;
            let (cluster, entries) = read(&state, &base, &owner).await?;
            let list = entries.into_iter().map(|entry| resource(&cluster, &owner, entry)).collect();
            Ok(Json(Collection::new($owner::KIND.1, &owner.place(&cluster, None), list)))
        }

        /// Returns a config.
        #[cfg_attr(test, utoipa::path(get, path = $one, tag = "Configs", params($owner, ConfigPath),
            responses((status = 200, body = Resource<$data>), (status = 404, body = ErrorBody))))]
        pub(crate) async fn $get(
            Caller(state): Caller,
            base: Base,
            path: Result<Path<$owner>, PathRejection>,
            config: Result<Path<ConfigPath>, PathRejection>,
        ) -> Result<Json<Resource<$data>>, Problem> {
            let (Path(owner), Path(ConfigPath { name })) = (path?, config?);
            let (cluster, entries) = read(&state, &base, &owner).await?;
            let missing = || Problem::not_found(format!("Config {name} cannot be found for {}.", owner.resource()));
            let entry = entries.into_iter().find(|entry| entry.name == name).ok_or_else(missing)?;
            Ok(Json(resource(&cluster, &owner, entry)))
        }

        /// Sets a config.
        #[cfg_attr(test, utoipa::path(put, path = $one, tag = "Configs", params($owner, ConfigPath, ChangeQuery),
            request_body = UpdateConfigRequest,
            responses((status = 204, description = "The config was set."), (status = 400, body = ErrorBody),
                (status = 404, body = ErrorBody), (status = 409, body = ErrorBody))))]
        pub(crate) async fn $set(
            Caller(state): Caller,
            base: Base,
            runner: Runner,
            path: Result<Path<$owner>, PathRejection>,
            query: Result<Query<ChangeQuery>, QueryRejection>,
            config: Result<Path<ConfigPath>, PathRejection>,
            body: Result<Json<UpdateConfigRequest>, JsonRejection>,
        ) -> Result<StatusCode, Problem> {
            let (Path(owner), Path(config), Json(body)) = (path?, config?, body?);
            let value = without_unit(&config.name, body.value.0);
            let runner = runner.confirmed_by(query?.execute);
            change(&state, &base, &runner, &owner, &[(config.name, Change::Set(value))], false).await
        }

        /// Deletes a config override, so that the next source in order of precedence applies.
        #[cfg_attr(test, utoipa::path(delete, path = $one, tag = "Configs", params($owner, ConfigPath, ChangeQuery),
            responses((status = 204, description = "The override was deleted."), (status = 400, body = ErrorBody),
                (status = 404, body = ErrorBody), (status = 409, body = ErrorBody))))]
        pub(crate) async fn $unset(
            Caller(state): Caller,
            base: Base,
            runner: Runner,
            path: Result<Path<$owner>, PathRejection>,
            query: Result<Query<ChangeQuery>, QueryRejection>,
            config: Result<Path<ConfigPath>, PathRejection>,
        ) -> Result<StatusCode, Problem> {
            let (Path(owner), Path(config)) = (path?, config?);
            let runner = runner.confirmed_by(query?.execute);
            change(&state, &base, &runner, &owner, &[(config.name, Change::Unset)], false).await
        }

        /// Alters several configs atomically. With `validate_only`, only validates the changes.
        #[cfg_attr(test, utoipa::path(post, path = $many, tag = "Configs", params($owner, ChangeQuery), request_body = AlterConfigsRequest,
            responses((status = 204, description = "The configs were altered, or the changes are valid."), (status = 400, body = ErrorBody),
                (status = 404, body = ErrorBody), (status = 409, body = ErrorBody))))]
        pub(crate) async fn $alter(
            Caller(state): Caller,
            base: Base,
            runner: Runner,
            path: Result<Path<$owner>, PathRejection>,
            query: Result<Query<ChangeQuery>, QueryRejection>,
            body: Result<Json<AlterConfigsRequest>, JsonRejection>,
        ) -> Result<StatusCode, Problem> {
            let (Path(owner), Json(body)) = (path?, body?);
            let changes = body.data.into_iter().map(AlterConfig::into_change).collect::<Result<Vec<_>, Problem>>()?;
            let runner = runner.confirmed_by(query?.execute);
            change(&state, &base, &runner, &owner, &changes, body.validate_only).await
        }
    };
}

routes!(TopicPath, TopicConfigData:
    "/v3/clusters/{cluster_id}/topics/{topic_name}/configs" list_topic_configs;
    "/v3/clusters/{cluster_id}/topics/{topic_name}/configs/{name}"
        get_topic_config update_topic_config delete_topic_config;
    "/v3/clusters/{cluster_id}/topics/{topic_name}/configs:alter" alter_topic_configs);
routes!(BrokerPath, BrokerConfigData:
    "/v3/clusters/{cluster_id}/brokers/{broker_id}/configs" list_broker_configs;
    "/v3/clusters/{cluster_id}/brokers/{broker_id}/configs/{name}"
        get_broker_config update_broker_config delete_broker_config;
    "/v3/clusters/{cluster_id}/brokers/{broker_id}/configs:alter" alter_broker_configs);
routes!(ClusterPath, ClusterConfigData:
    "/v3/clusters/{cluster_id}/broker-configs" list_cluster_configs;
    "/v3/clusters/{cluster_id}/broker-configs/{name}" get_cluster_config update_cluster_config delete_cluster_config;
    "/v3/clusters/{cluster_id}/broker-configs:alter" alter_cluster_configs);
