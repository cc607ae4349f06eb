//! DescribeConfigs (32), AlterConfigs (33), IncrementalAlterConfigs (44) and ListConfigResources (74).

use std::collections::HashMap;
use std::sync::Arc;

use super::call::Call;
use super::loggers::{self, BROKER_LOGGER};
use super::screening::{locally_enforced_permissions, may_alter_configs, may_describe_configs};
use crate::runtime::broker::Broker;
use crate::runtime::cluster::config_rules::{TableRules, with_dynamic};
use crate::runtime::cluster::default_replication;
use crate::runtime::partitions::partition::run_blocking;
use crate::runtime::security::access::Permissions;
use crate::runtime::security::origin::ListenerRole;
use logbus_config::describe::{self, ConfigEntry};
use logbus_model::acl::Operation;
use logbus_model::{ErrorCode, TopicName};
use logbus_state::controller::{AlterConfigs, ConfigEdit, ConfigOp, Context, Refusal, alter_configs};
use logbus_state::metadata::{ConfigKind, ConfigResource, MetadataChanges, MetadataImage};
use logbus_wire::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResourceResult, DescribeConfigsResponse,
    DescribeConfigsResult, DescribeConfigsSynonym,
};
use logbus_wire::messages::list_config_resources::{
    ConfigResource as ListedResource, ListConfigResourcesRequest, ListConfigResourcesResponse,
};
use logbus_wire::messages::{alter_configs, incremental_alter_configs};

fn invalid(text: impl Into<String>) -> Refusal {
    Refusal::new(ErrorCode::InvalidRequest, text)
}

/// Handles DescribeConfigs. Returns the requested configs of each resource, or all if none are named.
pub(crate) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let image = broker.metadata.image();
    let permissions = broker.access.permissions(&image, &call.origin);
    let results = request.resources.into_iter().map(|resource| {
        let described = authorize_describe(&permissions, &resource).and_then(|()| {
            if resource.resource_type == BROKER_LOGGER {
                return loggers::describe(&broker, &resource.resource_name);
            }
            let describe = |entry| described_entry(entry, request.include_synonyms, request.include_documentation);
            Ok(entries(&broker, &image, &resource)?.into_iter().map(describe).collect())
        });
        let wanted = resource.configuration_keys.filter(|keys| !keys.is_empty());
        let (error, configs) = match described {
            Ok(entries) => (None, entries),
            Err(refusal) => (Some(refusal), Vec::new()),
        };
        let configs =
            configs.into_iter().filter(|entry| wanted.as_ref().is_none_or(|keys| keys.contains(&entry.name))).collect();
        DescribeConfigsResult {
            error_code: error.as_ref().map_or(0, |refusal| refusal.code.code()),
            error_message: error.map(|refusal| refusal.text()),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            configs,
        }
    });
    DescribeConfigsResponse { results: results.collect(), ..DescribeConfigsResponse::default() }
}

fn authorize_describe(permissions: &Permissions, resource: &DescribeConfigsResource) -> Result<(), Refusal> {
    let may = match ConfigKind::from_code(resource.resource_type) {
        Some(kind) => may_describe_configs(permissions, kind, &resource.resource_name),
        None if resource.resource_type == BROKER_LOGGER => may_describe_configs(permissions, ConfigKind::Broker, ""),
        None => return Err(invalid("Unsupported resource type: UNKNOWN")),
    };
    may.map_err(Refusal::from)
}

fn entries(
    broker: &Broker,
    image: &MetadataImage,
    resource: &DescribeConfigsResource,
) -> Result<Vec<ConfigEntry>, Refusal> {
    let name = resource.resource_name.as_str();
    let Some(kind) = ConfigKind::from_code(resource.resource_type) else {
        return Err(invalid("Unsupported resource type: UNKNOWN"));
    };

    let config = broker.in_force.load();
    let set = image.config(&ConfigResource::new(kind, name)).cloned().unwrap_or_default();
    let overrides = set.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    match kind {
        ConfigKind::Topic => {
            TopicName::new(name).map_err(|reason| {
                Refusal::new(ErrorCode::InvalidTopicException, format!("Topic name is invalid: {reason}"))
            })?;
            let topic = image.topic(name).ok_or(ErrorCode::UnknownTopicOrPartition)?;
            Ok(default_replication::describe_topic(&config, image, Some(topic), &set))
        }
        ConfigKind::Broker if name.is_empty() => Ok(default_replication::describe_broker(&config, image, true)),
        ConfigKind::Broker => match name.parse::<i32>() {
            Ok(id) if id == broker.id.get() => Ok(default_replication::describe_broker(&config, image, false)),
            Ok(id) => {
                Err(invalid(format!("Unexpected broker id, expected {} or empty string, but received {id}", broker.id)))
            }
            Err(_) => Err(invalid(format!("Broker id must be an integer, but it is: {name}"))),
        },
        ConfigKind::Group if name.is_empty() => Err(invalid("Group name must not be empty")),
        ConfigKind::Group => Ok(describe::describe_group(&config, overrides)),
        ConfigKind::ClientMetrics if name.is_empty() => {
            Err(invalid("Client metrics subscription name must not be empty"))
        }
        ConfigKind::ClientMetrics => Ok(describe::describe_client_metrics(overrides)),
    }
}

fn described_entry(entry: ConfigEntry, synonyms: bool, documentation: bool) -> DescribeConfigsResourceResult {
    let to_synonym = |synonym: describe::Synonym| DescribeConfigsSynonym {
        name: synonym.name,
        value: synonym.value,
        source: synonym.source as i8,
    };
    DescribeConfigsResourceResult {
        name: entry.name,
        value: entry.value,
        read_only: entry.read_only,
        config_source: entry.source as i8,
        is_sensitive: entry.is_sensitive,
        synonyms: if synonyms { entry.synonyms.into_iter().map(to_synonym).collect() } else { Vec::new() },
        config_type: entry.kind.map_or(0, |kind| kind as i8),
        documentation: documentation.then_some(entry.doc).flatten().map(str::to_owned),
    }
}

/// One resource of an AlterConfigs or IncrementalAlterConfigs request, in the incremental form.
struct Change {
    kind: i8,
    name: String,
    /// The name, operation and value of each config.
    configs: Vec<(String, i8, Option<String>)>,
}

type Outcome = (Result<(), Refusal>, i8, String);

/// Validates the changes locally, forwards the valid ones to the controller, and returns the results in request order.
/// Log levels change only on this node, and only incrementally.
async fn alter(
    broker: &Broker,
    call: &Call,
    changes: Vec<Change>,
    validate_only: bool,
    replace_all: bool,
) -> Vec<Outcome> {
    let mut occurrences: HashMap<(i8, String), usize> = HashMap::new();
    for change in &changes {
        *occurrences.entry((change.kind, change.name.clone())).or_default() += 1;
    }
    let own = broker.permissions(&call.origin);
    let here = locally_enforced_permissions(broker, &call.origin);
    let permissions = AlterPermissions { broker: own, controller: here, role: call.origin.face };
    let mut outcomes: Vec<Option<Result<(), Refusal>>> = Vec::new();
    let mut sent = Vec::new();
    for change in &changes {
        let checked = if occurrences[&(change.kind, change.name.clone())] > 1 {
            Err(invalid("Each resource must appear at most once."))
        } else if change.kind == BROKER_LOGGER && !replace_all {
            alter_loggers(broker, &permissions, change, validate_only).map(|()| None)
        } else {
            validate_change(broker, &permissions, change, replace_all).map(Some)
        };
        match checked {
            Ok(Some(alteration)) => {
                sent.push(alteration);
                outcomes.push(None);
            }
            Ok(None) => outcomes.push(Some(Ok(()))),
            Err(refusal) => outcomes.push(Some(Err(refusal))),
        }
    }
    let count = sent.len();
    let decided = if sent.is_empty() {
        Vec::new()
    } else {
        match broker.controller.alter_configs(&call.origin, sent, validate_only).await {
            Ok(done) => {
                let wait = broker.metadata.wait_served(done.offset);
                let _ = tokio::time::timeout(std::time::Duration::from_secs(5), wait).await;
                done.answer
            }
            Err(refusal) => vec![Err(refusal); count],
        }
    };
    let mut decided = decided.into_iter();
    changes
        .into_iter()
        .zip(outcomes)
        .map(|(change, early)| {
            let outcome = early.or_else(|| decided.next()).unwrap_or_else(|| Err(ErrorCode::UnknownServerError.into()));
            (outcome, change.kind, change.name)
        })
        .collect()
}

/// The client's permissions, for changes that this broker authorizes and for those that the controller applies.
struct AlterPermissions {
    broker: Permissions,
    controller: Permissions,
    /// The listener role. A broker accepts only its own broker configs, whereas a controller accepts those of any
    /// broker.
    role: ListenerRole,
}

fn alter_loggers(
    broker: &Broker,
    permissions: &AlterPermissions,
    change: &Change,
    validate_only: bool,
) -> Result<(), Refusal> {
    // Kafka's controller requires another operation than its broker (`ControllerApis.handleIncrementalAlterConfigs`).
    let operation = match permissions.role {
        ListenerRole::Broker => Operation::AlterConfigs,
        ListenerRole::Controller => Operation::ClusterAction,
    };
    if !permissions.broker.grant_cluster(operation) {
        return Err(ErrorCode::ClusterAuthorizationFailed.into());
    }

    check_edits(change)?;
    loggers::alter(broker, &change.name, &change.configs, validate_only)
}

/// Checks that each config appears once, and has a value unless it is deleted.
fn check_edits(change: &Change) -> Result<(), Refusal> {
    let mut names: Vec<&str> = change.configs.iter().map(|(name, ..)| name.as_str()).collect();
    names.sort_unstable();
    if names.windows(2).any(|pair| pair[0] == pair[1]) {
        return Err(invalid("Error due to duplicate config keys"));
    }
    let nulls: Vec<&str> = change
        .configs
        .iter()
        .filter(|(_, op, value)| value.is_none() && ConfigOp::from_code(*op) != Some(ConfigOp::Delete))
        .map(|(name, ..)| name.as_str())
        .collect();
    if !nulls.is_empty() {
        return Err(invalid(format!("Null value not supported for : {}", nulls.join(", "))));
    }
    Ok(())
}

fn validate_change(
    broker: &Broker,
    permissions: &AlterPermissions,
    change: &Change,
    replace_all: bool,
) -> Result<AlterConfigs, Refusal> {
    let Some(kind) = ConfigKind::from_code(change.kind) else {
        return Err(invalid(format!("Unknown resource type {}", change.kind)));
    };
    check_edits(change)?;
    may_alter_configs(
        if kind == ConfigKind::Broker { &permissions.broker } else { &permissions.controller },
        kind,
        &change.name,
    )?;
    if kind == ConfigKind::Broker && !change.name.is_empty() {
        match change.name.parse::<i32>() {
            Ok(id) if id == broker.id.get() || permissions.role == ListenerRole::Controller => {}
            Ok(id) => return Err(invalid(format!("Unexpected broker id, expected {}, but received {id}", broker.id))),
            Err(_) => return Err(invalid(format!("Node id must be an integer, but it is: {}", change.name))),
        }
    }
    let edits = change.configs.iter().map(|(name, op, value)| {
        let op = ConfigOp::from_code(*op).ok_or_else(|| invalid(format!("Unknown operations type {op}")))?;
        Ok(ConfigEdit { name: name.clone(), op, value: value.clone() })
    });
    let resource = ConfigResource::new(kind, &change.name);
    let alteration = AlterConfigs { resource, edits: edits.collect::<Result<_, Refusal>>()?, replace_all };
    // A controller can read only its own stores.
    let is_own_tls_change = change.name.parse() == Ok(broker.id.get()) && affects_tls(&alteration);
    if kind == ConfigKind::Broker && (permissions.role == ListenerRole::Broker || is_own_tls_change) {
        validate_broker_change(broker, &alteration)?;
    }
    Ok(alteration)
}

/// Validates a broker config change locally, because the controller cannot see the properties file that it overrides
/// (`ConfigAdminManager.validateBrokerConfigChange`).
fn validate_broker_change(broker: &Broker, alteration: &AlterConfigs) -> Result<(), Refusal> {
    let image = broker.metadata.image();
    let rules = TableRules::new((*broker.config).clone());
    let defaults = default_replication::configured(&broker.config);
    let ctx = Context { image: &image, rules: &*rules, defaults };
    let decision = alter_configs(&ctx, std::slice::from_ref(alteration), false);
    decision.answer.into_iter().collect::<Result<(), Refusal>>()?;
    if !affects_tls(alteration) {
        return Ok(());
    }
    let mut next = (*image).clone();
    for record in &decision.records {
        next.apply(record, &mut MetadataChanges::default()).map_err(|cause| invalid(cause.to_string()))?;
    }
    let next_config = with_dynamic(&broker.config, &next, broker.id);
    let edited: Vec<&str> = alteration.edits.iter().map(|edit| edit.name.as_str()).collect();
    let check = || broker.peers.check_tls_change(&broker.in_force.load(), &next_config, &edited);
    run_blocking(check).map_err(|cause| invalid(format!("Invalid dynamic configuration: {cause}")))
}

/// Returns whether a change may affect TLS. AlterConfigs also deletes the overrides that it does not list.
fn affects_tls(alteration: &AlterConfigs) -> bool {
    alteration.replace_all || alteration.edits.iter().any(|edit| edit.name.contains("ssl."))
}

fn error_fields(outcome: &Result<(), Refusal>) -> (i16, Option<String>) {
    match outcome {
        Ok(()) => (0, None),
        Err(refusal) => (refusal.code.code(), Some(refusal.text())),
    }
}

/// Handles IncrementalAlterConfigs.
pub(crate) async fn alter_incrementally(
    broker: Arc<Broker>,
    call: Call,
    request: incremental_alter_configs::IncrementalAlterConfigsRequest,
) -> incremental_alter_configs::IncrementalAlterConfigsResponse {
    use incremental_alter_configs::{AlterConfigsResourceResponse, IncrementalAlterConfigsResponse};
    let changes = request.resources.into_iter().map(|resource| Change {
        kind: resource.resource_type,
        name: resource.resource_name,
        configs: resource.configs.into_iter().map(|c| (c.name, c.config_operation, c.value)).collect(),
    });
    let outcomes = alter(&broker, &call, changes.collect(), request.validate_only, false).await;
    let responses = outcomes.into_iter().map(|(outcome, resource_type, resource_name)| {
        let (error_code, error_message) = error_fields(&outcome);
        AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
    });
    IncrementalAlterConfigsResponse { responses: responses.collect(), ..IncrementalAlterConfigsResponse::default() }
}

/// Handles AlterConfigs, which replaces all overrides of a resource.
pub(crate) async fn alter_all(
    broker: Arc<Broker>,
    call: Call,
    request: alter_configs::AlterConfigsRequest,
) -> alter_configs::AlterConfigsResponse {
    use alter_configs::{AlterConfigsResourceResponse, AlterConfigsResponse};
    let changes = request.resources.into_iter().map(|resource| Change {
        kind: resource.resource_type,
        name: resource.resource_name,
        configs: resource.configs.into_iter().map(|c| (c.name, 0, c.value)).collect(),
    });
    let outcomes = alter(&broker, &call, changes.collect(), request.validate_only, true).await;
    let responses = outcomes.into_iter().map(|(outcome, resource_type, resource_name)| {
        let (error_code, error_message) = error_fields(&outcome);
        AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
    });
    AlterConfigsResponse { responses: responses.collect(), ..AlterConfigsResponse::default() }
}

/// Handles ListConfigResources. Version 0 lists only client metrics resources.
pub(crate) async fn list_resources(
    broker: Arc<Broker>,
    call: Call,
    request: ListConfigResourcesRequest,
) -> ListConfigResourcesResponse {
    let image = broker.metadata.image();
    let all: Vec<i8> = ConfigKind::ALL.iter().map(|kind| kind.code()).chain([BROKER_LOGGER]).collect();
    let kinds = match (call.version, request.resource_types.is_empty()) {
        (0, _) => vec![ConfigKind::ClientMetrics.code()],
        (_, true) => all,
        (_, false) => request.resource_types,
    };
    if kinds.iter().any(|kind| ConfigKind::from_code(*kind).is_none() && *kind != BROKER_LOGGER) {
        let error_code = ErrorCode::UnsupportedVersion.code();
        return ListConfigResourcesResponse { error_code, ..ListConfigResourcesResponse::default() };
    }
    let mut listed = Vec::new();
    for resource_type in kinds {
        // Every broker has loggers.
        let kind = ConfigKind::from_code(resource_type).unwrap_or(ConfigKind::Broker);
        let mut names: Vec<String> = match kind {
            ConfigKind::Topic => image.topics().map(|topic| topic.name.to_string()).collect(),
            ConfigKind::Broker => image.brokers().map(|broker| broker.id.to_string()).collect(),
            ConfigKind::ClientMetrics | ConfigKind::Group => {
                image.configs().filter(|(r, _)| r.kind == kind).map(|(r, _)| r.name.to_string()).collect()
            }
        };
        names.sort();
        listed.extend(names.into_iter().map(|resource_name| ListedResource { resource_name, resource_type }));
    }
    ListConfigResourcesResponse { config_resources: listed, ..ListConfigResourcesResponse::default() }
}
