//! Authorizes the individual entries of requests for the controller (`ControllerApis`).
//!
//! Only authorized entries reach the controller. Every other entry gets its error here, even if it looks invalid or
//! names nothing that exists: the controller works on its uncommitted state, which may have a topic that the image does
//! not have yet.

use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::sync::Arc;

use super::call::Call;
use crate::runtime::broker::Broker;
use crate::runtime::cluster::controller::ControllerReply;
use crate::runtime::cluster::controller_link::Forwarded;
use crate::runtime::security::access::Permissions;
use crate::runtime::security::origin::Origin;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, Offset, Principal, Uuid};
use logbus_state::controller::Refusal;
use logbus_state::metadata::{ConfigKind, MetadataImage};
use logbus_wire::messages::create_partitions::{
    CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
};
use logbus_wire::messages::create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse};
use logbus_wire::messages::delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse};
use logbus_wire::messages::{alter_configs, incremental_alter_configs};

const DUPLICATE_NAME: &str = "Duplicate topic name.";

/// The result of authorizing a request, whose response is an `A`.
pub enum Screening<A> {
    /// The whole request may go to the controller.
    Allowed,
    /// The rest of the request may go to the controller. The function adds the removed entries to its response.
    Partial(Box<dyn FnOnce(&mut A) + Send>),
    /// The request must not reach the controller. This is its response.
    Denied(A),
}

impl<A> Screening<A> {
    /// Runs `decide` unless the request was denied, and completes its response.
    ///
    /// # Errors
    /// Returns the error of `decide`.
    pub(crate) async fn run<F>(self, decide: impl FnOnce() -> F) -> Result<ControllerReply<A>, Refusal>
    where
        F: Future<Output = Result<ControllerReply<A>, Refusal>>,
    {
        let complete = match self {
            Screening::Allowed => None,
            Screening::Partial(complete) => Some(complete),
            Screening::Denied(response) => return Ok(ControllerReply { answer: response, offset: Offset::NONE }),
        };
        let mut done = decide().await?;
        if let Some(complete) = complete {
            complete(&mut done.answer);
        }
        Ok(done)
    }
}

/// A forwarded request whose authorization depends on its contents.
pub trait Screened: Forwarded + Send {
    /// Removes the entries that `principal` is not authorized for.
    fn screen(
        &mut self,
        principal: &Principal,
        rights: &Permissions,
        image: &MetadataImage,
    ) -> Screening<Self::Response>;
}

/// Screens a request, unless its principal has unrestricted access.
pub(crate) fn screen<R: Screened>(
    request: &mut R,
    principal: &Principal,
    permissions: &Permissions,
    image: &MetadataImage,
) -> Screening<R::Response> {
    if permissions.are_bounded() { request.screen(principal, permissions, image) } else { Screening::Allowed }
}

/// Forwards the authorized part of a request to the controller. A broker that is not a controller forwards all of it,
/// and the controller authorizes it.
///
/// # Errors
/// Fails like [`crate::runtime::cluster::controller_link::ControllerLink::forward`].
pub(crate) async fn forward<R: Screened>(
    broker: &Broker,
    call: &Call,
    mut request: R,
) -> Result<ControllerReply<R::Response>, Refusal> {
    let permissions = locally_enforced_permissions(broker, &call.origin);
    let screening = screen(&mut request, &call.origin.principal, &permissions, &broker.metadata.image());
    screening.run(|| broker.controller.forward_in(call.version, &call.origin, request)).await
}

/// Returns the permissions that this node enforces on controller requests. They are unrestricted on a broker that is
/// not a controller, because the controller authorizes those requests.
pub(crate) fn locally_enforced_permissions(broker: &Broker, origin: &Arc<Origin>) -> Permissions {
    if broker.controller.local().is_some() { broker.permissions(origin) } else { Permissions::ALL }
}

/// The entries that were removed from a request, in their order.
struct Rejected<K> {
    entries: Vec<(K, Refusal)>,
    positions: HashMap<K, usize>,
    duplicate_message: &'static str,
}

impl<K: Clone + Eq + Hash> Rejected<K> {
    fn new(duplicate_message: &'static str) -> Rejected<K> {
        Rejected { entries: Vec::new(), positions: HashMap::new(), duplicate_message }
    }

    /// Returns whether an entry stays in the request, and records it if not. As in Kafka, an entry that appears twice gets
    /// one INVALID_REQUEST, whether or not it is authorized.
    fn keeps(&mut self, key: &K, authorized: Result<(), Refusal>) -> bool {
        let Err(refusal) = authorized else { return true };
        if let Some(position) = self.positions.get(key) {
            self.entries[*position].1 = Refusal::new(ErrorCode::InvalidRequest, self.duplicate_message);
        } else {
            self.positions.insert(key.clone(), self.entries.len());
            self.entries.push((key.clone(), refusal));
        }
        false
    }
}

impl Screened for CreateTopicsRequest {
    fn screen(
        &mut self,
        _: &Principal,
        permissions: &Permissions,
        _: &MetadataImage,
    ) -> Screening<CreateTopicsResponse> {
        let mut rejected = Rejected::new(DUPLICATE_NAME);
        if !permissions.allow_cluster(Operation::Create) {
            self.topics.retain(|topic| {
                let authorized = permissions.check(Operation::Create, ResourceType::Topic, &topic.name);
                rejected.keeps(&topic.name, authorized.map_err(|code| Refusal::new(code, "Authorization failed.")))
            });
        }
        let is_hidden = |name: &&String| !permissions.allow(Operation::DescribeConfigs, ResourceType::Topic, name);
        let hidden: HashSet<String> = self.topics.iter().map(|topic| &topic.name).filter(is_hidden).cloned().collect();
        Screening::Partial(Box::new(move |response| {
            for created in
                response.topics.iter_mut().filter(|topic| topic.error_code == 0 && hidden.contains(&topic.name))
            {
                *created = CreatableTopicResult {
                    name: std::mem::take(&mut created.name),
                    topic_id: created.topic_id,
                    error_message: None,
                    topic_config_error_code: ErrorCode::TopicAuthorizationFailed.code(),
                    ..CreatableTopicResult::default()
                };
            }
            response.topics.extend(rejected.entries.into_iter().map(|(name, refusal)| CreatableTopicResult {
                name,
                error_code: refusal.code.code(),
                error_message: Some(refusal.text()),
                ..CreatableTopicResult::default()
            }));
        }))
    }
}

/// Authorizes the deletion of a topic by name. Only a client that may describe the topic learns whether it exists.
fn authorize_delete(permissions: &Permissions, image: &MetadataImage, name: &str) -> Result<(), ErrorCode> {
    permissions.check(Operation::Describe, ResourceType::Topic, name)?;
    if image.topic(name).is_none() && !permissions.allow(Operation::Delete, ResourceType::Topic, name) {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    permissions.check(Operation::Delete, ResourceType::Topic, name)
}

impl Screened for DeleteTopicsRequest {
    fn screen(
        &mut self,
        _: &Principal,
        permissions: &Permissions,
        image: &MetadataImage,
    ) -> Screening<DeleteTopicsResponse> {
        if permissions.allow_cluster(Operation::Delete) {
            return Screening::Allowed;
        }
        let mut names = Rejected::new(DUPLICATE_NAME);
        let mut ids = Rejected::new("Duplicate topic id.");
        let mut keeps_name =
            |name: &String| names.keeps(name, authorize_delete(permissions, image, name).map_err(Refusal::bare));
        let mut results = Vec::new();
        let result = |name, topic_id, refusal: Refusal| DeletableTopicResult {
            name,
            topic_id,
            error_code: refusal.code.code(),
            error_message: Some(refusal.text()),
        };
        self.topic_names.retain(&mut keeps_name);
        self.topics.retain(|topic| {
            let id = topic.topic_id;
            let message = match (&topic.name, id.is_zero()) {
                (Some(name), true) => return keeps_name(name),
                (None, false) => {
                    return ids
                        .keeps(&id, permissions.check_topic_id(Operation::Delete, image, id).map_err(Refusal::bare));
                }
                (None, true) => "Neither topic name nor id were specified.",
                (Some(_), false) => "You may not specify both topic name and topic id.",
            };
            results.push(result(topic.name.clone(), id, Refusal::new(ErrorCode::InvalidRequest, message)));
            false
        });
        results.extend(names.entries.into_iter().map(|(name, refusal)| result(Some(name), Uuid::ZERO, refusal)));
        results.extend(ids.entries.into_iter().map(|(id, refusal)| {
            let name = image.topic_by_id(id).map(|topic| topic.name.to_string());
            result(name.filter(|name| permissions.allow(Operation::Describe, ResourceType::Topic, name)), id, refusal)
        }));
        Screening::Partial(Box::new(move |response| response.responses.extend(results)))
    }
}

impl Screened for CreatePartitionsRequest {
    fn screen(
        &mut self,
        _: &Principal,
        permissions: &Permissions,
        _: &MetadataImage,
    ) -> Screening<CreatePartitionsResponse> {
        let mut rejected = Rejected::new(DUPLICATE_NAME);
        self.topics.retain(|topic| {
            let authorized = permissions.check(Operation::Alter, ResourceType::Topic, &topic.name);
            rejected.keeps(&topic.name, authorized.map_err(Refusal::bare))
        });
        let results = rejected.entries.into_iter().map(|(name, refusal)| CreatePartitionsTopicResult {
            name,
            error_code: refusal.code.code(),
            error_message: refusal.message,
        });
        Screening::Partial(Box::new(move |response| response.results.extend(results)))
    }
}

/// Checks that the client is authorized to alter the configs of a resource.
///
/// # Errors
/// Returns the authorization error for the resource type.
pub(crate) fn may_alter_configs(permissions: &Permissions, kind: ConfigKind, name: &str) -> Result<(), ErrorCode> {
    may_configure(permissions, Operation::AlterConfigs, kind, name)
}

/// Checks that the client is authorized to describe the configs of a resource.
///
/// # Errors
/// Fails like [`may_alter_configs`].
pub(crate) fn may_describe_configs(permissions: &Permissions, kind: ConfigKind, name: &str) -> Result<(), ErrorCode> {
    may_configure(permissions, Operation::DescribeConfigs, kind, name)
}

fn may_configure(
    permissions: &Permissions,
    operation: Operation,
    kind: ConfigKind,
    name: &str,
) -> Result<(), ErrorCode> {
    match kind {
        ConfigKind::Topic => permissions.check(operation, ResourceType::Topic, name),
        ConfigKind::Group => permissions.check(operation, ResourceType::Group, name),
        ConfigKind::Broker | ConfigKind::ClientMetrics if permissions.grant_cluster(operation) => Ok(()),
        ConfigKind::Broker | ConfigKind::ClientMetrics => Err(ErrorCode::ClusterAuthorizationFailed),
    }
}

fn authorize_alter_configs(permissions: &Permissions, resource_type: i8, name: &str) -> Result<(), Refusal> {
    let unknown = || Refusal::new(ErrorCode::InvalidRequest, format!("Unknown resource type {resource_type}"));
    let kind = ConfigKind::from_code(resource_type).ok_or_else(unknown)?;
    may_alter_configs(permissions, kind, name).map_err(Refusal::bare)
}

/// Implements `Screened` for both config-altering requests, which differ only in their modules.
macro_rules! screened_configs {
    ($($module:ident :: $request:ident;)*) => {$(
        impl Screened for $module::$request {
            fn screen(&mut self, _: &Principal, rights: &Permissions, _: &MetadataImage) -> Screening<Self::Response> {
                let mut rejected = Rejected::new("Duplicate resource.");
                self.resources.retain(|resource| {
                    let key = (resource.resource_type, resource.resource_name.clone());
                    rejected.keeps(&key, authorize_alter_configs(rights, key.0, &key.1))
                });
                let results = rejected.entries.into_iter().map(|((resource_type, resource_name), refusal)| {
                    $module::AlterConfigsResourceResponse {
                        error_code: refusal.code.code(),
                        error_message: Some(refusal.text()),
                        resource_type,
                        resource_name,
                    }
                });
                Screening::Partial(Box::new(move |answer| answer.responses.extend(results)))
            }
        }
    )*};
}

screened_configs! {
    alter_configs::AlterConfigsRequest;
    incremental_alter_configs::IncrementalAlterConfigsRequest;
}

#[cfg(test)]
mod tests;
