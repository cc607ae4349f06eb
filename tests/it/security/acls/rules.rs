//! Named sets of ACLs for the client whose requests the matrix compares.

use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use logbus_wire::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use logbus_wire::messages::describe_acls::DescribeAclsRequest;

use super::host_client::HostClient;
use crate::support::harness::wait_until;

/// The address of the client that the ACLs apply to. The admin client and the nodes use 127.0.0.1.
pub const CLIENT: [u8; 4] = [127, 0, 0, 3];
/// The hosts in the ACLs: the client, a network that contains it, and another host.
const HOSTS: [&str; 3] = ["127.0.0.3", "127.0.0.2/31", "127.0.0.9"];

const KINDS: [ResourceType; 4] =
    [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId, ResourceType::Cluster];

/// A named set of ACLs.
pub struct RuleSet {
    /// The column name in the matrix.
    pub name: String,
    entries: Vec<AclCreation>,
}

fn entry(kind: ResourceType, name: &str, pattern: PatternType, operation: Operation) -> AclCreation {
    AclCreation {
        resource_type: kind.code(),
        resource_name: name.to_owned(),
        resource_pattern_type: pattern.code(),
        principal: "User:ANONYMOUS".to_owned(),
        host: HOSTS[0].to_owned(),
        operation: operation.code(),
        permission_type: Permission::Allow.code(),
    }
}

/// Returns a literal ACL for each resource name that the probes use.
fn literal(kind: ResourceType, operation: Operation) -> Vec<AclCreation> {
    let names: &[&str] = match kind {
        ResourceType::Topic => &["m-topic", "m-gone", "m-doomed", "m-new", "m-auto", "m-none"],
        ResourceType::Group => &["m-group", "m-none"],
        ResourceType::Cluster => &["kafka-cluster"],
        _ => &["m-txn", "m-none"],
    };
    names.iter().map(|name| entry(kind, name, PatternType::Literal, operation)).collect()
}

/// Returns a prefixed ACL for those names. The cluster resource supports only its literal name.
fn prefixed(kind: ResourceType, operation: Operation) -> Vec<AclCreation> {
    match kind {
        ResourceType::Cluster => literal(kind, operation),
        _ => vec![entry(kind, "m-", PatternType::Prefixed, operation)],
    }
}

/// Returns a wildcard ACL.
fn wildcard(kind: ResourceType, operation: Operation) -> Vec<AclCreation> {
    match kind {
        ResourceType::Cluster => literal(kind, operation),
        _ => vec![entry(kind, "*", PatternType::Literal, operation)],
    }
}

type Form = fn(ResourceType, Operation) -> Vec<AclCreation>;

fn everything(form: Form) -> Vec<AclCreation> {
    KINDS.iter().flat_map(|kind| form(*kind, Operation::All)).collect()
}

fn denied(entries: Vec<AclCreation>) -> Vec<AclCreation> {
    let deny = |entry| AclCreation { permission_type: Permission::Deny.code(), ..entry };
    entries.into_iter().map(deny).collect()
}

fn with_host(host: &str, entries: Vec<AclCreation>) -> Vec<AclCreation> {
    entries.into_iter().map(|entry| AclCreation { host: host.to_owned(), ..entry }).collect()
}

fn with_principal(principal: &str, entries: Vec<AclCreation>) -> Vec<AclCreation> {
    entries.into_iter().map(|entry| AclCreation { principal: principal.to_owned(), ..entry }).collect()
}

/// Returns all ACL sets.
pub fn all() -> Vec<RuleSet> {
    let set = |name: &str, entries: &[Vec<AclCreation>]| RuleSet { name: name.to_owned(), entries: entries.concat() };
    let mut sets = vec![
        set("none", &[]),
        set("literal", &[everything(literal)]),
        set("prefixed", &[everything(prefixed)]),
        set("wildcard", &[everything(wildcard)]),
        set("wildcard-deny-literal", &[everything(wildcard), denied(everything(literal))]),
        set("literal-deny-prefixed", &[everything(literal), denied(everything(prefixed))]),
        set("prefixed-deny-wildcard", &[everything(prefixed), denied(everything(wildcard))]),
        set("network", &[with_host(HOSTS[1], everything(wildcard))]),
        set("network-denied", &[everything(wildcard), denied(with_host(HOSTS[1], everything(prefixed)))]),
        set("other-host", &[with_host(HOSTS[2], everything(wildcard))]),
        set("everybody", &[with_principal("User:*", everything(literal))]),
        set("other-user", &[with_principal("User:alice", everything(wildcard))]),
        set("everybody-deny-own", &[with_principal("User:*", everything(literal)), denied(everything(literal))]),
    ];
    for kind in KINDS {
        for operation in kind.operations() {
            let word = format!("{}:{}", kind.word().to_lowercase(), operation.typed());
            sets.push(set(&format!("+{word}"), &[literal(kind, *operation)]));
            sets.push(set(&format!("-{word}"), &[everything(wildcard), denied(literal(kind, *operation))]));
        }
    }
    sets
}

/// Allows all operations from 127.0.0.1, the address of the nodes and of the admin client.
pub fn allow_localhost(admin: &mut HostClient) {
    let all = KINDS.iter().chain(&[ResourceType::DelegationToken]).map(|kind| wildcard(*kind, Operation::All));
    let creations = with_host("127.0.0.1", all.collect::<Vec<_>>().concat());
    let response = admin.send(&CreateAclsRequest { creations }, 3).unwrap();
    assert!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
}

impl RuleSet {
    /// Replaces the previous ACLs with this set, and waits until the broker has applied the change.
    pub fn apply(&self, admin: &mut HostClient) {
        let filter = |host: &&str| DeleteAclsFilter {
            resource_type_filter: ResourceType::Any.code(),
            resource_name_filter: None,
            pattern_type_filter: PatternType::Any.code(),
            principal_filter: None,
            host_filter: Some((*host).to_owned()),
            operation: Operation::Any.code(),
            permission_type: Permission::Any.code(),
        };
        let deleted = admin.send(&DeleteAclsRequest { filters: HOSTS.iter().map(filter).collect() }, 3).unwrap();
        assert!(deleted.filter_results.iter().all(|result| result.error_code == 0), "{deleted:?}");
        if !self.entries.is_empty() {
            let created = admin.send(&CreateAclsRequest { creations: self.entries.clone() }, 3).unwrap();
            assert!(created.results.iter().all(|result| result.error_code == 0), "{}: {created:?}", self.name);
        }
        let mut known = |host: &str| {
            let request = DescribeAclsRequest {
                resource_type_filter: ResourceType::Any.code(),
                resource_name_filter: None,
                pattern_type_filter: PatternType::Any.code(),
                principal_filter: None,
                host_filter: Some(host.to_owned()),
                operation: Operation::Any.code(),
                permission_type: Permission::Any.code(),
            };
            admin.send(&request, 3).unwrap().resources.iter().map(|resource| resource.acls.len()).sum::<usize>()
        };
        let count = |host: &str| self.entries.iter().filter(|entry| entry.host == host).count();
        assert!(
            wait_until(|| HOSTS.iter().all(|host| known(host) == count(host))),
            "ACL set {} was not applied",
            self.name
        );
    }
}
