//! The requests and output of `kafka-configs.sh`. The options are in `configs`.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

use serde_json::json;

use crate::settings::configs::{Changes, Plan, fail, option_error, plan};
use logbus_client::{Capability, ClientError, Cluster, ErrorKind, Properties, Topics};
use logbus_kafka_common::cluster::{Failure, block_on, client_config, load, properties_of, warn_if_hidden};
use logbus_kafka_common::grammar::jopt::Options;
use logbus_kafka_common::grammar::usage::{Stop, Streams};
use logbus_kafka_common::java;
use logbus_kafka_common::report;
use logbus_model::{ErrorCode, ScramMechanism, SortRows as _, TopicName};
use logbus_ops::cluster::{Side, nodes};
use logbus_ops::configs::{self, Change, ConfigEntry, Resource, ResourceConfigs, ResourceType, Source};
use logbus_ops::quotas::{self, EntityType, Filter, Part, Quotas};
use logbus_ops::{OpsError, groups, scram};

/// A function that converts an exception's text to the tool's error.
type ErrorFormatter<'a> = &'a dyn Fn(String) -> Stop;

/// The cluster handle, its endpoint type, and the conversion of request errors.
struct ConfigsClient<'a> {
    cluster: Cluster,
    side: Side,
    failed: ErrorFormatter<'a>,
}

pub(crate) fn run(options: &Options, failed: ErrorFormatter<'_>, streams: &mut Streams<'_>) -> Result<(), Stop> {
    let to_stop = |failure: Failure| failed(failure.to_string());
    let properties = match options.value("command-config").map_err(option_error)? {
        Some(file) => load(file).map_err(to_stop)?,
        None => Properties::default(),
    };
    let (side, list) = match options.value("bootstrap-controller").map_err(option_error)? {
        Some(list) => (Side::Controllers, Some(list)),
        None => (Side::Brokers, options.value("bootstrap-server").map_err(option_error)?),
    };
    let config = client_config(list, &properties).map_err(to_stop)?;
    let tool = ConfigsClient { cluster: Cluster::new(config), side, failed };
    let plan = plan(options, |file| properties_of(file).map_err(to_stop))?;
    block_on(async {
        match &plan.changes {
            Some(changes) => tool.alter(&plan, changes, streams.out).await,
            None => tool.describe(&plan, streams.out).await,
        }
    })
}

/// The document kind for resources and their configs.
const RESOURCES: &str = "resource-configs";
/// The document kind for client quotas and user credentials.
const CLIENTS: &str = "client-configs";

#[derive(serde::Serialize)]
struct Configured<'a> {
    #[serde(flatten)]
    resource: Resource,
    configs: &'a [ConfigEntry],
}

/// Returns the singular of an entity type, as Kafka's tool forms it.
fn singular(kind: &str) -> &str {
    kind.strip_suffix('s').unwrap_or(kind)
}

fn resource(kind: &str, name: &str) -> Resource {
    let kind = match kind {
        "topics" => ResourceType::Topic,
        "brokers" => ResourceType::Broker,
        "broker-loggers" => ResourceType::BrokerLogger,
        "client-metrics" => ResourceType::ClientMetrics,
        _ => ResourceType::Group,
    };
    Resource { kind, name: name.to_owned() }
}

impl ConfigsClient<'_> {
    /// Converts a request error to the `ExecutionException` that a Java future would throw.
    fn request_error(&self, error: &OpsError, call: &str) -> Stop {
        self.execution_error(match error {
            // Java waits a minute for a broker with that ID to appear, and then times out.
            OpsError::Client(ClientError::Refused { code: ErrorCode::BrokerIdNotRegistered, .. }) => Failure::new(
                "org.apache.kafka.common.errors.TimeoutException",
                format!("Timed out waiting for a node assignment. Call: {call}"),
            ),
            error => Failure::from_ops_error(error, call),
        })
    }

    fn execution_error(&self, failure: Failure) -> Stop {
        (self.failed)(format!("java.util.concurrent.ExecutionException: {failure}"))
    }

    /// Fails when connected to controllers, which serve only config and node requests (KIP-919).
    fn require_brokers(&self) -> Result<(), Stop> {
        match self.side {
            Side::Brokers => Ok(()),
            Side::Controllers => Err(self.execution_error(Failure::new(
                "org.apache.kafka.common.errors.UnsupportedEndpointTypeException",
                "This Admin API is not yet supported when communicating directly with the controller quorum.",
            ))),
        }
    }

    async fn alter(&self, plan: &Plan, changes: &Changes, out: &mut dyn Write) -> Result<(), Stop> {
        let kind = plan.types[0].as_str();
        let name = plan.names[0].as_str();
        match kind {
            "users" | "clients" => self.alter_client(plan, changes).await?,
            "ips" => {
                let names = changes.set.iter().map(|(key, _)| key).chain(&changes.unset);
                let unknown: Vec<&str> =
                    names.map(String::as_str).filter(|key| *key != "connection_creation_rate").collect();
                if !unknown.is_empty() {
                    return fail(format!(
                        "Only connection quota configs can be added for 'ips' using --bootstrap-server. Unexpected config names: {}",
                        unknown.join(", ")
                    ));
                }
                self.alter_quotas(plan, changes).await?;
            }
            _ => self.alter_resource(kind, name, changes).await?,
        }
        report::action_done("alter", singular(kind), if name.is_empty() { "(default)" } else { name });
        if name.is_empty() {
            writeln!(out, "Completed updating default config for {kind} in the cluster.")?;
        } else {
            writeln!(out, "Completed updating config for {} {name}.", singular(kind))?;
        }
        Ok(())
    }

    async fn alter_resource(&self, kind: &str, name: &str, changes: &Changes) -> Result<(), Stop> {
        if kind == "broker-loggers" {
            let known: BTreeSet<String> =
                self.entries(kind, name, true).await?.into_iter().map(|entry| entry.name).collect();
            let names = changes.unset.iter().chain(changes.set.iter().map(|(key, _)| key));
            let unknown: Vec<&str> = names.filter(|name| !known.contains(*name)).map(String::as_str).collect();
            if !unknown.is_empty() {
                return fail(format!("Invalid broker logger(s): {}", unknown.join(",")));
            }
        }
        let set = changes.set.iter().map(|(key, value)| (key.clone(), Change::Set(value.clone())));
        let unset = changes.unset.iter().map(|key| (key.clone(), Change::Unset));
        let all: Vec<(String, Change)> = set.chain(unset).collect();
        match configs::alter_at(&self.cluster, self.side, &resource(kind, name), &all, false).await {
            Ok(()) => Ok(()),
            Err(OpsError::Client(ClientError::Unsupported { detail: None, .. })) => fail(
                "The INCREMENTAL_ALTER_CONFIGS API is not supported by the cluster. The API is supported starting from version 2.3.0. You may want to use an older version of this tool to interact with your cluster, or upgrade your brokers to version 2.3.0 or newer to avoid this error.",
            ),
            Err(error) => Err(self.request_error(&error, "incrementalAlterConfigs")),
        }
    }

    /// Alters the quotas of users and clients, or the SCRAM credentials of users.
    async fn alter_client(&self, plan: &Plan, changes: &Changes) -> Result<(), Stop> {
        let is_scram = |key: &str| ScramMechanism::from_name(key).is_some();
        let added = |wanted: &dyn Fn(&str) -> bool| {
            changes.set.iter().map(|(key, _)| key.as_str()).filter(|key| wanted(key)).collect::<Vec<_>>()
        };
        let deleted = |wanted: &dyn Fn(&str) -> bool| {
            changes.unset.iter().map(String::as_str).filter(|key| wanted(key)).collect::<Vec<_>>()
        };
        let unknown = |key: &str| !is_quota(key) && !is_scram(key);
        let is_client = plan.types[0] == "clients" || plan.types.len() == 2;
        let (kind, and_scram) = if is_client { ("clients", "") } else { ("users", " and SCRAM credential") };
        let mut bad_add = added(&unknown);
        let mut bad_delete = deleted(&unknown);
        if is_client {
            bad_add.extend(added(&is_scram));
            bad_delete.extend(deleted(&is_scram));
        }
        if !bad_add.is_empty() {
            let bad_add = bad_add.join(",");
            return fail(format!(
                "Only quota{and_scram} configs can be added for '{kind}' using --bootstrap-server. Unexpected config names: {bad_add}"
            ));
        }
        if !bad_delete.is_empty() {
            let bad_delete = bad_delete.join(",");
            return fail(format!(
                "Only quota{and_scram} configs can be deleted for '{kind}' using --bootstrap-server. Unexpected config names: {bad_delete}"
            ));
        }
        let has_quota = !added(&is_quota).is_empty() || !deleted(&is_quota).is_empty();
        if !is_client && (!added(&is_scram).is_empty() || !deleted(&is_scram).is_empty()) {
            if plan.names.iter().any(String::is_empty) {
                return fail(
                    "The use of --entity-default or --user-defaults is not allowed with User SCRAM Credentials using --bootstrap-server.",
                );
            }
            if has_quota {
                return fail(
                    "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server.",
                );
            }
        }
        if has_quota { self.alter_quotas(plan, changes).await } else { self.alter_scram(&plan.names[0], changes).await }
    }

    async fn alter_quotas(&self, plan: &Plan, changes: &Changes) -> Result<(), Stop> {
        let filters = filters(plan)?;
        let old = self.quotas(&filters).await?;
        let known = |key: &String| old.first().is_some_and(|q| q.values.iter().any(|v| v.name == **key));
        let invalid: Vec<&str> = changes.unset.iter().filter(|key| !known(key)).map(String::as_str).collect();
        if !invalid.is_empty() {
            return fail(format!("Invalid config(s): {}", invalid.join(",")));
        }
        let mut all = Vec::new();
        for (key, text) in &changes.set {
            let Some(value) = java::parse_double(text) else {
                return fail(format!("Cannot parse quota configuration value for {key}: {text}"));
            };
            all.push((key.clone(), Some(value)));
        }
        all.extend(changes.unset.iter().map(|key| (key.clone(), None)));
        let part = |(kind, filter): &(EntityType, Filter)| Part {
            kind: *kind,
            name: match filter {
                Filter::Named(name) => Some(name.clone()),
                Filter::Default | Filter::Any => None,
            },
        };
        let entity: Vec<Part> = filters.iter().map(part).collect();
        quotas::alter(&self.cluster, &entity, &all, false)
            .await
            .map_err(|error| self.request_error(&error, "alterClientQuotas"))
    }

    async fn alter_scram(&self, user: &str, changes: &Changes) -> Result<(), Stop> {
        let mechanisms = |key: &String| ScramMechanism::from_name(key);
        let mut all: Vec<scram::Change> =
            changes.unset.iter().filter_map(mechanisms).map(scram::Change::Delete).collect();
        for (key, text) in &changes.set {
            if let Some(mechanism) = mechanisms(key) {
                let (iterations, password) = credential(mechanism, text).map_err(Stop::Failure)?;
                all.push(scram::Change::Set { mechanism, iterations, password: password.as_bytes().to_vec() });
            }
        }
        self.require_brokers()?;
        scram::alter(&self.cluster, user, &all)
            .await
            .map_err(|error| self.request_error(&error, "alterUserScramCredentials"))
    }

    async fn describe(&self, plan: &Plan, out: &mut dyn Write) -> Result<(), Stop> {
        match plan.types[0].as_str() {
            "users" | "clients" | "ips" => self.describe_client(plan, out).await,
            kind => self.describe_resources(kind, plan, out).await,
        }
    }

    async fn describe_resources(&self, kind: &str, plan: &Plan, out: &mut dyn Write) -> Result<(), Stop> {
        report::set_kind(RESOURCES);
        let names = match plan.names.first() {
            Some(name) => {
                if kind == "topics"
                    && let Err(problem) = TopicName::new(name)
                {
                    return fail(format!("Topic name is invalid: {problem}"));
                }
                let is_default = kind.starts_with("broker") && name.is_empty();
                let known = self.names(kind, Some(name)).await?;
                if !is_default && !known.contains(name) {
                    if kind == "topics" {
                        let visible = warn_if_hidden(&self.cluster, name).await;
                        visible.map_err(|error| self.request_error(&error.into(), "describeTopics"))?;
                    }
                    report::missing(format!("{} {name} does not exist", singular(kind)));
                    writeln!(out, "The {} '{name}' doesn't exist and doesn't have dynamic config.", singular(kind))?;
                    return Ok(());
                }
                vec![name.clone()]
            }
            None => {
                let mut names = self.names(kind, None).await?;
                if kind == "brokers" {
                    names.push(String::new());
                }
                names
            }
        };

        // Brokers are asked in turn, as Java does, so that those before an unreachable one are printed. So is
        // everything else if the batch fails.
        let resources = Vec::from_iter(names.iter().map(|name| resource(kind, name)));
        let batch = match resources.len() {
            0 | 1 => Vec::new(),
            _ if kind.starts_with("broker") => Vec::new(),
            _ => configs::describe_at(&self.cluster, self.side, &resources, true).await.unwrap_or_default(),
        };
        let mut batch = BTreeMap::from_iter(batch.into_iter().map(|one| (one.resource.name.clone(), one)));

        for name in names {
            if name.is_empty() {
                writeln!(out, "Default configs for {kind} in the cluster are:")?;
            } else {
                let which = if plan.all { "All" } else { "Dynamic" };
                writeln!(out, "{which} configs for {} {name} are:", singular(kind))?;
            }
            let entries = match batch.remove(&name) {
                Some(described) => self.entries_of(vec![described], kind, &name, plan.all)?,
                None => self.entries(kind, &name, plan.all).await?,
            };
            report::row(RESOURCES, || Configured { resource: resource(kind, &name), configs: &entries });
            for entry in &entries {
                let shown = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
                let synonym =
                    |s: &configs::Synonym| format!("{}:{}={}", s.source.kafka_name(), s.name, shown(&s.value));
                let synonyms: Vec<String> = entry.synonyms.iter().map(synonym).collect();
                writeln!(
                    out,
                    "  {}={} sensitive={} synonyms={{{}}}",
                    entry.name,
                    shown(&entry.value),
                    entry.sensitive,
                    synonyms.join(", ")
                )?;
            }
        }
        Ok(())
    }

    /// Lists the entity names of a type. Groups that only have configs are included, but are requested only if `wanted`
    /// has not been found yet.
    async fn names(&self, kind: &str, wanted: Option<&String>) -> Result<Vec<String>, Stop> {
        match kind {
            "topics" => {
                self.require_brokers()?;
                let metadata = self.cluster.metadata(Topics::All).await;
                let metadata = metadata.map_err(|error| self.request_error(&error.into(), "listTopics"))?;
                let mut names: Vec<String> = metadata.topics.into_keys().collect();
                java::hash_map_order(&mut names, |name| name);
                Ok(names)
            }
            "brokers" | "broker-loggers" => {
                let found = nodes(&self.cluster, self.side, false).await;
                let found = found.map_err(|error| self.request_error(&error, "listNodes"))?;
                let mut ids: Vec<i32> = found.nodes.iter().map(|node| node.id).collect();
                java::number_set_order(&mut ids);
                Ok(ids.iter().map(i32::to_string).collect())
            }
            "client-metrics" => {
                self.require_brokers()?;
                let listed = configs::list(&self.cluster, ResourceType::ClientMetrics).await;
                listed.map_err(|error| self.request_error(&error, "listConfigResources"))
            }
            _ => {
                self.require_brokers()?;
                let supported = self.cluster.require(Capability::GroupConfigs).await;
                supported.map_err(|error| self.request_error(&error.into(), "describeConfigs"))?;
                let listed = groups::list(&self.cluster, &[], &[]).await;
                let listed = listed.map_err(|error| self.request_error(&error, "listGroups"))?;
                let listed = listed.whole().map_err(|error| self.execution_error(Failure::of_listing(error)))?;
                let mut names: Vec<String> = listed.into_iter().map(|group| group.group).collect();
                if wanted.is_some_and(|wanted| names.contains(wanted)) {
                    return Ok(names);
                }
                match configs::list(&self.cluster, ResourceType::Group).await {
                    Ok(more) => {
                        let more: Vec<String> = more.into_iter().filter(|name| !names.contains(name)).collect();
                        names.extend(more);
                    }
                    // Brokers before 4.1 list only client metrics resources.
                    Err(error) if error.kind() == ErrorKind::Unsupported => {}
                    Err(error) => return Err(self.request_error(&error, "listConfigResources")),
                }
                Ok(names)
            }
        }
    }

    /// Returns the sorted configs of an entity. Without `all`, returns only those set on the entity itself.
    async fn entries(&self, kind: &str, name: &str, all: bool) -> Result<Vec<ConfigEntry>, Stop> {
        let described = configs::describe_at(&self.cluster, self.side, &[resource(kind, name)], true).await;
        let described = described.map_err(|error| self.request_error(&error, "describeConfigs"))?;
        self.entries_of(described, kind, name, all)
    }

    fn entries_of(
        &self,
        described: Vec<ResourceConfigs>,
        kind: &str,
        name: &str,
        all: bool,
    ) -> Result<Vec<ConfigEntry>, Stop> {
        let own_source = match (kind, name) {
            ("topics", _) => Some(Source::Topic),
            ("brokers", "") => Some(Source::DynamicBrokerDefault),
            ("brokers", _) => Some(Source::DynamicBroker),
            ("client-metrics", _) => Some(Source::ClientMetrics),
            ("groups", _) => Some(Source::Group),
            _ => None,
        };

        let mut entries = Vec::new();
        for one in described {
            let listed = one.result.map_err(|refusal| self.request_error(&refusal.about(name), "describeConfigs"))?;
            entries.extend(
                listed
                    .into_iter()
                    .filter(|entry| all || own_source.is_none_or(|own_source| entry.source == own_source)),
            );
        }
        entries.sort_rows_by(|a, b| a.name.cmp(&b.name));
        Ok(entries)
    }

    async fn quotas(&self, filters: &[(EntityType, Filter)]) -> Result<Vec<Quotas>, Stop> {
        self.require_brokers()?;
        let found = quotas::describe(&self.cluster, filters, true).await;
        let mut found = found.map_err(|error| self.request_error(&error, "describeClientQuotas"))?;
        java::quota_map_order(&mut found);
        for quotas in &mut found {
            java::hash_map_order_sized(&mut quotas.values, |quota| &quota.name);
        }
        Ok(found)
    }

    async fn describe_client(&self, plan: &Plan, out: &mut dyn Write) -> Result<(), Stop> {
        report::set_kind(CLIENTS);
        for quotas in self.quotas(&filters(plan)?).await? {
            report::row(CLIENTS, || &quotas);
            let part = |part: &Part| {
                let kind = match part.kind {
                    EntityType::User => "user-principal",
                    EntityType::ClientId => "client-id",
                    EntityType::Ip => "ip",
                };
                match &part.name {
                    Some(name) => format!("{kind} '{name}'"),
                    None => format!("the default {kind}"),
                }
            };
            let entity: Vec<String> = quotas.entity.iter().map(part).collect();
            let value = |q: &quotas::Quota| format!("{}={}", q.name, java::double(q.value));
            let values: Vec<String> = quotas.values.iter().map(value).collect();
            writeln!(out, "Quota configs for {} are {}", entity.join(", "), values.join(", "))?;
        }
        let with_clients = plan.types.iter().any(|kind| kind == "clients");
        if with_clients || plan.types[0] == "ips" || plan.names.iter().any(String::is_empty) {
            return Ok(());
        }
        let users = scram::describe(&self.cluster, &plan.names).await;
        for user in users.map_err(|error| self.request_error(&error, "describeUserScramCredentials"))? {
            match user.credentials {
                Ok(credentials) => {
                    report::row(CLIENTS, || json!({"user": user.name, "credentials": credentials}));
                    let shown = |c: &scram::Credential| format!("{}=iterations={}", c.mechanism, c.iterations);
                    let all: Vec<String> = credentials.iter().map(shown).collect();
                    writeln!(
                        out,
                        "SCRAM credential configs for user-principal '{}' are {}",
                        user.name,
                        all.join(", ")
                    )?;
                }
                Err(refusal) => writeln!(
                    out,
                    "Error retrieving SCRAM credential configs for user-principal '{}': ExecutionException: {}",
                    user.name,
                    Failure::from(refusal)
                )?,
            }
        }
        Ok(())
    }
}

fn is_quota(key: &str) -> bool {
    matches!(key, "producer_byte_rate" | "consumer_byte_rate" | "request_percentage" | "controller_mutation_rate")
}

/// Returns the filter for each entity type. A type without a name matches all entities.
fn filters(plan: &Plan) -> Result<Vec<(EntityType, Filter)>, Stop> {
    if plan.names.len() > plan.types.len() {
        return fail("More entity names specified than entity types");
    }
    let filter = |(at, kind): (usize, &String)| {
        let kind = match kind.as_str() {
            "users" => EntityType::User,
            "clients" => EntityType::ClientId,
            _ => EntityType::Ip,
        };
        let filter = match plan.names.get(at).map(String::as_str) {
            Some("") => Filter::Default,
            Some(name) => Filter::Named(name.to_owned()),
            None => Filter::Any,
        };
        (kind, filter)
    };
    Ok(plan.types.iter().enumerate().map(filter).collect())
}

/// Parses `[iterations=N,]password=P`.
fn credential(mechanism: ScramMechanism, text: &str) -> Result<(i32, &str), String> {
    let invalid = || format!("Invalid credential property {}={text}", mechanism.name().replace('-', "_"));
    let (iterations, password) = match text.strip_prefix("iterations=") {
        Some(rest) => {
            let (number, rest) = rest.split_once(',').ok_or_else(invalid)?;
            if !number.strip_prefix('-').unwrap_or(number).bytes().all(|digit| digit.is_ascii_digit()) {
                return Err(invalid());
            }
            (Some(number), rest)
        }
        None => (None, text),
    };
    let password = password.strip_prefix("password=").ok_or_else(invalid)?;
    let min = ScramMechanism::MIN_ITERATIONS;
    let iterations = match iterations {
        None | Some("-1") => min,
        Some(number) => number.parse().map_err(|_| format!("For input string: \"{number}\""))?,
    };
    if iterations < min {
        return Err(format!(
            "Iterations {iterations} is less than the minimum {min} required for {}",
            mechanism.name()
        ));
    }
    Ok((iterations, password))
}

#[cfg(test)]
mod tests;
