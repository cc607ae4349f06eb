//! Authorization of requests against the ACLs in the cluster metadata. Every API handler uses it.
//!
//! This module and `broker` depend on each other: `Broker` owns the authorizer, and its authorization methods are
//! defined here.

use std::sync::Arc;

use arc_swap::ArcSwap;

use super::audit::{self, Audit};
use super::origin::Origin;
use crate::runtime::broker::Broker;
use crate::runtime::monitoring::blocked_clients::{BlockedClients, Refusal};
use logbus_config::BrokerConfig;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, Offset, Uuid};
use logbus_state::access::{CLUSTER, ResolvedPrincipal};
use logbus_state::metadata::MetadataImage;

/// The authorization logic, re-exported for tools that explain its results.
pub use logbus_state::access::{AccessPolicy, AccessRules, OPEN_WITHOUT_ENTRIES, SUPER_USERS, Verdict, address_text};

/// The authorizer of this node.
#[derive(Debug)]
pub struct Access {
    /// The authorizer's config. `None` if `authorizer.class.name` is not set, in which case every operation is allowed.
    policy: Option<AccessPolicy>,
    acl_index: ArcSwap<AclIndex>,
    observers: Arc<Observers>,
}

/// The receivers of authorization results. They share one `Arc`, because each request clones it.
#[derive(Debug)]
struct Observers {
    audit: Arc<Audit>,
    blocked_clients: BlockedClients,
}

/// The ACLs of a metadata image, indexed for lookup.
#[derive(Debug, Default)]
struct AclIndex {
    /// Kept alive so that no later image can allocate different ACLs at the same addresses.
    image: Arc<MetadataImage>,
    rules: Arc<AccessRules>,
}

/// Returns whether two images share their ACLs, in which case the first ACL has the same address in both.
fn has_same_acls(one: &MetadataImage, other: &MetadataImage) -> bool {
    let first = |image: &MetadataImage| image.acls().next().map(std::ptr::from_ref);
    first(one) == first(other)
}

impl Access {
    /// Creates the authorizer from the broker config. Invalid values have already been reported at startup.
    pub(crate) fn new(config: &BrokerConfig, audit: Arc<Audit>) -> Access {
        let is_on = config.authorizer_class_name().is_some_and(|class| !class.is_empty());
        let policy =
            || AccessPolicy::parse(config.raw(SUPER_USERS), config.raw(OPEN_WITHOUT_ENTRIES)).unwrap_or_default();
        let observers = Arc::new(Observers { audit, blocked_clients: BlockedClients::default() });
        Access { policy: is_on.then(policy), acl_index: ArcSwap::default(), observers }
    }

    /// Returns whether an authorizer is configured.
    pub const fn is_on(&self) -> bool {
        self.policy.is_some()
    }

    /// Returns the permissions of a client under the ACLs of an image. This is cheap unless the ACLs changed since the
    /// last call.
    pub(crate) fn permissions(&self, image: &Arc<MetadataImage>, origin: &Arc<Origin>) -> Permissions {
        let Some(policy) = self.policy.as_ref().filter(|_| !origin.is_own) else { return Permissions::ALL };
        let is_super_user = policy.is_super_user(&origin.principal);
        if is_super_user && !self.observers.audit.wants(audit::Kind::Allowed) {
            return Permissions::ALL;
        }
        let rules = self.rules(image);
        let subject = rules.resolve(&origin.principal, origin.peer.ip());
        // Until it has loaded metadata, a node does not know which resources are protected.
        let is_open = policy.is_open && image.offset() >= Offset::ZERO;
        let audit_context = AuditContext { observers: Arc::clone(&self.observers), origin: Arc::clone(origin) };
        Permissions(Some(PrincipalAcls { rules, subject, is_open, is_super_user, audit_context }))
    }

    fn rules(&self, image: &Arc<MetadataImage>) -> Arc<AccessRules> {
        let index = self.acl_index.load();
        if Arc::ptr_eq(&index.image, image) {
            return Arc::clone(&index.rules);
        }
        let rules = if has_same_acls(&index.image, image) {
            Arc::clone(&index.rules)
        } else {
            Arc::new(AccessRules::new(image.acls()))
        };
        // A request may still be using an older image.
        if image.position() >= index.image.position() {
            self.acl_index.store(Arc::new(AclIndex { image: Arc::clone(image), rules: Arc::clone(&rules) }));
        }
        rules
    }
}

/// The permissions of a client. Resolved once per request, then checked for each resource in the request.
#[derive(Clone, Debug, Default)]
pub struct Permissions(Option<PrincipalAcls>);

#[derive(Clone, Debug)]
struct PrincipalAcls {
    rules: Arc<AccessRules>,
    subject: ResolvedPrincipal,
    is_open: bool,
    /// Whether the principal is a super user. ACLs are evaluated for super users only if allowed operations are
    /// audited.
    is_super_user: bool,
    audit_context: AuditContext,
}

/// The context needed to record authorization results in the audit log.
#[derive(Clone, Debug)]
struct AuditContext {
    observers: Arc<Observers>,
    origin: Arc<Origin>,
}

impl PrincipalAcls {
    fn allow(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.is_super_user || self.rules.authorize(self.subject, operation, kind, name).allows(self.is_open)
    }

    /// Authorizes an operation and records the result in the audit log.
    fn authorize(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        let verdict = self.rules.authorize(self.subject, operation, kind, name);
        let is_allowed = self.is_super_user || verdict.allows(self.is_open);
        let AuditContext { observers, origin } = &self.audit_context;
        let Observers { audit, blocked_clients } = &**observers;
        if !is_allowed {
            blocked_clients.denied(origin, &Refusal::new(authorization_error(kind), operation, kind, name));
        }

        if audit.wants(if is_allowed { audit::Kind::Allowed } else { audit::Kind::Denied }) {
            let (entry, reason) = match verdict {
                _ if self.is_super_user => (None, "the principal is in super.users"),
                Verdict::Allowed(entry) => (Some(entry.clone()), "an ACL allows it"),
                Verdict::Denied(entry) => (Some(entry.clone()), "an ACL denies it"),
                Verdict::NotAllowed | Verdict::NoEntry if !is_allowed && operation == Operation::ClusterAction => {
                    (None, "no ACL allows it; if this principal is a broker or controller, add it to super.users")
                }
                Verdict::NotAllowed => (None, "no ACL allows it"),
                Verdict::NoEntry if is_allowed => {
                    (None, "the resource has no ACLs, and allow.everyone.if.no.acl.found=true")
                }
                Verdict::NoEntry => (None, "the resource has no ACLs"),
            };
            let name = name.to_owned();
            audit.access(origin, audit::Access { operation, kind, name, is_allowed, entry, reason });
        }
        is_allowed
    }
}

impl Permissions {
    /// Permissions that allow every operation.
    pub(crate) const ALL: Permissions = Permissions(None);

    /// Returns whether any operation may be denied.
    pub const fn are_bounded(&self) -> bool {
        self.0.is_some()
    }

    /// Returns whether `operation` is allowed on the named resource, without auditing (Kafka's `logIfDenied=false`).
    /// Use it to filter a response, or when the operation is one of several that would suffice.
    pub(crate) fn allow(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|acls| acls.allow(operation, kind, name))
    }

    /// Returns whether an ACL denies `operation`, so that no other ACL can allow it.
    pub(crate) fn has_deny_acl(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        let Some(acls) = &self.0 else { return false };
        matches!(acls.rules.authorize(acls.subject, operation, kind, name), Verdict::Denied(_))
    }

    /// Authorizes an operation that the client requested, and records the result in the audit log.
    pub fn grant(&self, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.0.as_ref().is_none_or(|acls| acls.authorize(operation, kind, name))
    }

    /// Authorizes an operation on the cluster, and records the result in the audit log.
    pub(crate) fn grant_cluster(&self, operation: Operation) -> bool {
        self.grant(operation, ResourceType::Cluster, CLUSTER)
    }

    /// Returns whether `operation` is allowed on the cluster, without auditing.
    pub fn allow_cluster(&self, operation: Operation) -> bool {
        self.allow(operation, ResourceType::Cluster, CLUSTER)
    }

    /// Returns whether `operation` may be allowed on at least one resource of this type.
    pub(crate) fn allow_somewhere(&self, operation: Operation, kind: ResourceType) -> bool {
        let allows = |acls: &PrincipalAcls| {
            acls.is_super_user || acls.rules.allows_somewhere(acls.subject, operation, kind, acls.is_open)
        };
        self.0.as_ref().is_none_or(allows)
    }

    /// Authorizes an operation that the client requested, and records the result in the audit log.
    ///
    /// # Errors
    /// The authorization error of the resource type.
    pub(crate) fn check(&self, operation: Operation, kind: ResourceType, name: &str) -> Result<(), ErrorCode> {
        if self.grant(operation, kind, name) { Ok(()) } else { Err(authorization_error(kind)) }
    }

    /// Authorizes an operation on a topic that a request names by id. An id never changes its name, so the caller may act on
    /// the id afterwards.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID if `image` does not have the id. The caller must not look elsewhere: a log outlives its topic's
    /// metadata, and the controller knows a new topic before the image does.
    pub(crate) fn check_topic_id(
        &self,
        operation: Operation,
        image: &MetadataImage,
        id: Uuid,
    ) -> Result<(), ErrorCode> {
        let topic = image.topic_by_id(id).ok_or(ErrorCode::UnknownTopicId)?;
        self.check(operation, ResourceType::Topic, topic.name.as_str())
    }

    /// Returns the operations allowed on a resource as a bit field (`AuthHelper.authorizedOperations`).
    pub(crate) fn operations(&self, kind: ResourceType, name: &str) -> i32 {
        let allowed = kind.operations().iter().filter(|operation| self.allow(**operation, kind, name));
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }
}

/// Returns the authorization error code for a resource type.
const fn authorization_error(kind: ResourceType) -> ErrorCode {
    match kind {
        ResourceType::Topic => ErrorCode::TopicAuthorizationFailed,
        ResourceType::Group => ErrorCode::GroupAuthorizationFailed,
        ResourceType::TransactionalId => ErrorCode::TransactionalIdAuthorizationFailed,
        ResourceType::DelegationToken | ResourceType::User => ErrorCode::DelegationTokenAuthorizationFailed,
        ResourceType::Cluster | ResourceType::Unknown | ResourceType::Any => ErrorCode::ClusterAuthorizationFailed,
    }
}

impl Broker {
    /// Returns the table of the clients whose requests keep being refused or throttled.
    pub(crate) fn blocked_clients(&self) -> &BlockedClients {
        &self.access.observers.blocked_clients
    }

    /// Returns the current permissions of the client that sent a request.
    pub fn permissions(&self, origin: &Arc<Origin>) -> Permissions {
        if self.access.is_on() { self.access.permissions(&self.metadata.image(), origin) } else { Permissions::ALL }
    }

    /// Authorizes `operation` on the named resource for the client that sent a request.
    pub(crate) fn allows(&self, origin: &Arc<Origin>, operation: Operation, kind: ResourceType, name: &str) -> bool {
        self.permissions(origin).grant(operation, kind, name)
    }
}

#[cfg(test)]
pub(crate) mod testing {
    //! Authorizers and images for unit tests.

    use super::*;
    use logbus_model::LeaderEpoch;
    use logbus_state::metadata::{LogPosition, MetadataChanges};
    use logbus_wire::records::metadata::{AccessControlEntryRecord, MetadataRecord, TopicRecord};

    pub(in crate::runtime) fn access(super_users: &str, is_open: bool) -> Access {
        let policy = AccessPolicy::parse(Some(super_users), Some(&is_open.to_string())).unwrap();
        let observers =
            Observers { audit: Arc::new(Audit::without_file()), blocked_clients: BlockedClients::default() };
        Access { policy: Some(policy), acl_index: ArcSwap::default(), observers: Arc::new(observers) }
    }

    /// Returns the image that results from applying one more record.
    pub(in crate::runtime) fn next(image: &Arc<MetadataImage>, record: MetadataRecord) -> Arc<MetadataImage> {
        let mut next = MetadataImage::clone(image);
        next.apply(&record, &mut MetadataChanges::default()).unwrap();
        let offset = image.offset().next();
        Arc::new(next.at(LogPosition { offset, epoch: LeaderEpoch(1) }))
    }

    pub(in crate::runtime) fn acl(id: u128, topic: &str, operation: Operation) -> MetadataRecord {
        MetadataRecord::AccessControlEntryRecord(AccessControlEntryRecord {
            id: Uuid(id),
            resource_type: ResourceType::Topic.code(),
            resource_name: topic.into(),
            pattern_type: 3,
            principal: "User:ANONYMOUS".into(),
            host: "*".into(),
            operation: operation.code(),
            permission_type: 3,
        })
    }

    /// Returns an image with these topics, and with ACLs that allow the anonymous user operations on topic names.
    pub(crate) fn image_with(acls: &[(&str, Operation)], topics: &[(&str, Uuid)]) -> Arc<MetadataImage> {
        let acls = acls.iter().zip(1..).map(|((topic, operation), id)| acl(id, topic, *operation));
        let topics = topics.iter().map(|(name, id)| TopicRecord { name: (*name).into(), topic_id: *id });
        acls.chain(topics.map(MetadataRecord::TopicRecord)).fold(Arc::default(), |image, record| next(&image, record))
    }

    /// Returns the permissions of the anonymous user under the ACLs of an image.
    pub(crate) fn permissions_for(image: &Arc<MetadataImage>) -> Permissions {
        access("", false).permissions(image, &Arc::new(Origin::anonymous()))
    }
}

#[cfg(test)]
mod tests {
    use super::testing::{access, acl, image_with, next, permissions_for};
    use super::*;
    use logbus_wire::records::metadata::{MetadataRecord, TopicRecord};

    fn entry(id: u128, topic: &str) -> MetadataRecord {
        acl(id, topic, Operation::Read)
    }

    #[test]
    fn permissions_follow_the_image_and_acls_are_reindexed_only_when_they_change() {
        let access = access("", false);
        let may_read = |image, topic| {
            access.permissions(image, &Arc::new(Origin::anonymous())).allow(Operation::Read, ResourceType::Topic, topic)
        };
        let first = next(&Arc::default(), entry(1, "a"));
        assert!(may_read(&first, "a") && !may_read(&first, "b"));
        let index = Arc::clone(&access.acl_index.load().rules);
        let topic = TopicRecord { name: "b".into(), topic_id: Uuid(1000) };
        let second = next(&first, MetadataRecord::TopicRecord(topic));
        assert!(may_read(&second, "a") && Arc::ptr_eq(&index, &access.acl_index.load().rules));
        let third = next(&second, entry(2, "b"));
        assert!(may_read(&third, "b"));
        assert!(!may_read(&first, "b"), "a request that uses an older image is authorized against that image");
        assert!(may_read(&third, "b"));
    }

    #[test]
    fn authorizes_topic_ids_by_name_and_rejects_unknown_ids() {
        let image = image_with(&[("a", Operation::Read)], &[("a", Uuid(1000)), ("b", Uuid(1001))]);
        let permissions = permissions_for(&image);
        let results = [1000, 1001, 1002, 0].map(|id| permissions.check_topic_id(Operation::Read, &image, Uuid(id)));
        let unknown = Err(ErrorCode::UnknownTopicId);
        assert_eq!(results, [Ok(()), Err(ErrorCode::TopicAuthorizationFailed), unknown, unknown]);
    }

    #[test]
    fn only_internal_requests_and_super_users_are_allowed_before_metadata_is_loaded() {
        let image = Arc::<MetadataImage>::default();
        let someone = Arc::new(Origin::anonymous());
        let may =
            |access: &Access, origin: &Arc<Origin>| access.permissions(&image, origin).allow_cluster(Operation::Alter);
        assert!(!may(&access("User:admin", true), &someone));
        assert!(may(&access("User:ANONYMOUS", false), &someone));
        assert!(may(&access("", false), &Arc::new(Origin { is_own: true, ..Origin::anonymous() })));
        let open = access("", true);
        assert!(open.permissions(&next(&image, entry(1, "a")), &someone).allow_cluster(Operation::Alter));
    }

    #[test]
    fn full_permissions_set_every_authorized_operations_bit() {
        let bits = [ResourceType::Topic, ResourceType::Cluster, ResourceType::Group];
        assert_eq!(bits.map(|kind| Permissions::ALL.operations(kind, "x")), [3576, 8096, 3400]);
    }
}
