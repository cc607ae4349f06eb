//! Decides whether a client's errors are lasting, and what ends them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::{BlockedProducer, Problem, describe_client};
use crate::{Fix, Kind, Next};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, SuggestedCommand, format};
use logbus_ops::throttle::PROBE_TOPIC;
use logbus_wire::messages::describe_load::BlockedClient;

/// Fewer errors, or a shorter series, can be one attempt with its retries, or an application that starts before its topic
/// or its ACL is created.
const MIN_OCCURRENCES: i32 = 3;
const MIN_DURATION_MS: i64 = 10_000;
/// The errors have ended after this time, or after twice their usual interval if that is longer.
const MIN_QUIET_MS: i64 = 10_000;
const MIB: i64 = 1 << 20;

/// Returns a problem for each client and error that lasts. `own_client_id` is that of this process.
pub(super) fn problems(clients: &[&BlockedClient], own_client_id: &str) -> Vec<Problem> {
    let mut by_error: BTreeMap<_, Vec<&BlockedClient>> = BTreeMap::new();
    for client in clients.iter().filter(|client| client.error_code != 0 && !is_operator_tool(client, own_client_id)) {
        let resource = (client.resource_type, &client.resource_name);
        by_error.entry((&client.client_id, &client.principal, client.error_code, resource)).or_default().push(client);
    }

    let mut lasting = Vec::from_iter(by_error.values().filter_map(|rows| merge(rows)).filter(is_lasting));
    // A producer without ACLs is denied on the cluster too, but its topic is what the operator needs to know.
    let on_topics = Vec::from_iter(lasting.iter().filter(|client| is_denied_on(client, ResourceType::Topic)).cloned());
    lasting.retain(|client| {
        let is_same =
            |other: &BlockedClient| other.client_id == client.client_id && other.principal == client.principal;
        !is_denied_on(client, ResourceType::Cluster) || !on_topics.iter().any(is_same)
    });
    lasting.iter().map(problem).collect()
}

/// The tools of logbus try to read what their principal may not, and report that themselves.
fn is_operator_tool(client: &BlockedClient, own_client_id: &str) -> bool {
    let is_logbus = client.client_id == "logbus" || client.client_id == own_client_id;
    let is_write = client.operation == Operation::Write.code();
    (is_logbus && !is_write) || client.resource_name == PROBE_TOPIC
}

fn is_denied_on(client: &BlockedClient, resource_type: ResourceType) -> bool {
    client.resource_type == resource_type.code() && is_denial(ErrorCode::from_code(client.error_code))
}

const fn is_denial(error: ErrorCode) -> bool {
    matches!(error, ErrorCode::TopicAuthorizationFailed | ErrorCode::GroupAuthorizationFailed)
        || matches!(error, ErrorCode::TransactionalIdAuthorizationFailed | ErrorCode::ClusterAuthorizationFailed)
}

/// Adds up the rows of all brokers. The details come from one that shows what the client wants to do.
fn merge(rows: &[&BlockedClient]) -> Option<BlockedClient> {
    let most_telling = rows.iter().min_by_key(|row| {
        let only_describes = row.operation == Operation::Describe.code();
        (only_describes, Reverse(row.batch_bytes), Reverse(row.age_ms))
    })?;

    Some(BlockedClient {
        occurrences: rows.iter().map(|row| row.occurrences).fold(0, i32::saturating_add),
        age_ms: rows.iter().map(|row| row.age_ms).max()?,
        idle_ms: rows.iter().map(|row| row.idle_ms).min()?,
        ..(*most_telling).clone()
    })
}

fn is_lasting(client: &BlockedClient) -> bool {
    let duration_ms = client.age_ms - client.idle_ms;
    if client.occurrences < MIN_OCCURRENCES || duration_ms < MIN_DURATION_MS {
        return false;
    }

    let interval_ms = duration_ms / i64::from(client.occurrences - 1);
    client.idle_ms <= MIN_QUIET_MS.max(2 * interval_ms)
}

fn problem(client: &BlockedClient) -> Problem {
    let error = ErrorCode::from_code(client.error_code);
    let resource_type = ResourceType::from_code(client.resource_type);
    let resource = if client.resource_name.is_empty() { None } else { Some(client.resource_name.as_str()) };

    let on_resource = match (resource_type, resource) {
        (ResourceType::Unknown | ResourceType::Cluster, _) => String::new(),
        (_, Some(name)) => format!(" on {} {name}", resource_type.spoken()),
        (_, None) => format!(" on a hidden {}", resource_type.spoken()),
    };
    let cause = format!("{} keeps getting {}{on_resource}", describe_client(client), error.name());

    let mut effect = format!("its requests have been refused for {}", format::millis(client.age_ms));
    if !client.error_message.is_empty() {
        effect += &format!(": {}", client.error_message.trim_end_matches('.'));
    } else if is_denial(error) {
        effect += " (if that is intended, stop the client)";
    }

    let evidence = BlockedProducer {
        error: Some(error.name()),
        resource_type: if resource_type == ResourceType::Unknown { None } else { Some(resource_type.name()) },
        resource: resource.map(str::to_owned),
        ..BlockedProducer::of(client)
    };
    let next = resource.and_then(|name| remedy(client, error, name)).unwrap_or_else(|| advice(client, error).into());
    Problem {
        kind: Kind::ProducerRefused,
        client_id: client.client_id.clone(),
        cause,
        effects: vec![effect],
        next,
        evidence,
    }
}

/// Returns the step that ends the errors on a resource, if there is one.
fn remedy(client: &BlockedClient, error: ErrorCode, name: &str) -> Option<Next> {
    match error {
        ErrorCode::MessageTooLarge => {
            // The next batch may be a little larger.
            let limit = ((client.batch_bytes * 5 / 4 / MIB + 1) * MIB).min(i64::from(i32::MAX));
            Some(Fix::set_topic_config(name, "max.message.bytes", limit).into())
        }
        ErrorCode::UnknownTopicOrPartition => Some(Fix::CreateTopic { topic: name.to_owned() }.into()),
        error if is_denial(error) => acl_remedy(client, name),
        _ => None,
    }
}

fn acl_remedy(client: &BlockedClient, name: &str) -> Option<Next> {
    let denied = Operation::from_code(client.operation);
    let resource_type = ResourceType::from_code(client.resource_type);
    let (option, operation) = match resource_type {
        ResourceType::Group => ("--group", Operation::Read),
        ResourceType::TransactionalId => ("--transactional-id", Operation::Write),
        ResourceType::Topic if denied != Operation::Describe => ("--topic", denied),
        ResourceType::Topic if client.has_deny_acl || is_likely_producer(client) => ("--topic", Operation::Write),
        _ => return None,
    };

    if client.has_deny_acl {
        // No ACL can override it, and removing it may open the resource to others.
        let explain = SuggestedCommand::new("acls explain").option("--principal", &client.principal);
        let explain = explain.option("--operation", denied.typed()).option(option, name);
        return Some(explain.option("--host", &client.address).into());
    }
    // In an ACL, this name would match every resource or user.
    if name == "*" || client.principal == "User:*" {
        return None;
    }

    Some(Fix::AllowAcl { principal: client.principal.clone(), operation, resource_type, name: name.to_owned() }.into())
}

/// A client that is denied a topic's metadata sends no other request for it. Of the consumers, only Java's allow topic
/// creation by default, and their default client IDs say what they are.
fn is_likely_producer(client: &BlockedClient) -> bool {
    client.allows_topic_creation && !client.client_id.contains("consumer")
}

fn advice(client: &BlockedClient, error: ErrorCode) -> &'static str {
    match error {
        ErrorCode::SaslAuthenticationFailed => {
            "correct the client's credentials or its SASL mechanism; the broker's log has the reason"
        }
        ErrorCode::ClusterAuthorizationFailed => "give the user Write on the client's topics",
        error if is_denial(error) && client.has_deny_acl => "remove the ACL that denies it to the user",
        error if is_denial(error) => {
            "give the user its ACLs: a producer needs Write on its topics, and a consumer Read on its topics and group"
        }
        ErrorCode::MessageTooLarge => "send smaller records, or raise the topic's max.message.bytes",
        ErrorCode::RecordListTooLarge => "send smaller batches, or raise the topic's segment.bytes",
        ErrorCode::UnknownTopicOrPartition => "create the topic, or correct its name in the client",
        ErrorCode::InvalidTopicException => "correct the topic's name in the client",
        ErrorCode::InvalidTimestamp => {
            "correct the producer's clock or its timestamps, which must be in milliseconds, or raise the topic's \
             message.timestamp.before.max.ms or message.timestamp.after.max.ms"
        }
        ErrorCode::InvalidRecord | ErrorCode::CorruptMessage => {
            "correct the records that the producer sends; a compacted topic needs a key in each"
        }
        ErrorCode::InvalidProducerEpoch | ErrorCode::ProducerFenced => {
            "give each instance its own transactional.id, and end each transaction within transaction.timeout.ms"
        }
        _ => "correct the client's config or its requests; its log has the details of this error",
    }
}
