//! Lists, creates and deletes ACLs.

mod roles;

pub use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
pub use roles::{CLUSTER_NAME, consumer, parse_principal, producer};

use std::fmt;

use serde::Serialize;

use super::cluster::{self, Side};
use crate::{Refusal, Result};
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::SortRows as _;
use logbus_wire::messages::create_acls::{AclCreation, CreateAclsRequest};
use logbus_wire::messages::delete_acls::{DeleteAclsFilter, DeleteAclsRequest};
use logbus_wire::messages::describe_acls::DescribeAclsRequest;

/// A resource pattern: one resource, or all resources with a name prefix.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Pattern {
    /// The resource type.
    #[serde(rename = "resource_type")]
    pub kind: ResourceType,
    /// The resource name, or `*` for all resources of the type.
    #[serde(rename = "resource_name")]
    pub name: String,
    /// The pattern type, such as literal or prefixed.
    #[serde(rename = "pattern_type")]
    pub pattern: PatternType,
}

/// Formats as `topic clicks`. A prefixed pattern ends in `*`.
impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.kind.spoken())?;
        match (self.kind, self.pattern) {
            (ResourceType::Cluster, _) => Ok(()),
            (_, PatternType::Prefixed) => write!(f, " {}*", self.name),
            _ => write!(f, " {}", self.name),
        }
    }
}

/// An access control entry, which allows or denies an operation to a principal from a host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Entry {
    /// The principal, such as `User:alice`.
    pub principal: String,
    /// The client address, or `*` for all hosts.
    pub host: String,
    /// The operation.
    pub operation: Operation,
    /// Whether the operation is allowed or denied.
    pub permission: Permission,
}

/// An ACL binding: a resource pattern and an access control entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Acl {
    /// The resources that the ACL applies to.
    #[serde(flatten)]
    pub pattern: Pattern,
    /// The access that the ACL allows or denies.
    #[serde(flatten)]
    pub entry: Entry,
}

/// An ACL filter. `None` and `Any` match every value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// The resource type.
    pub kind: ResourceType,
    /// The resource name.
    pub name: Option<String>,
    /// The pattern type.
    pub pattern: PatternType,
    /// The principal.
    pub principal: Option<String>,
    /// The host.
    pub host: Option<String>,
    /// The operation.
    pub operation: Operation,
    /// The permission type.
    pub permission: Permission,
}

impl Default for Filter {
    /// Returns a filter that matches every ACL.
    fn default() -> Filter {
        Filter {
            kind: ResourceType::Any,
            name: None,
            pattern: PatternType::Any,
            principal: None,
            host: None,
            operation: Operation::Any,
            permission: Permission::Any,
        }
    }
}

impl Filter {
    /// Returns a filter that matches all ACLs for `pattern`.
    pub fn about(pattern: &Pattern) -> Filter {
        Filter { kind: pattern.kind, name: Some(pattern.name.clone()), pattern: pattern.pattern, ..Filter::default() }
    }

    /// Returns a filter that matches only `entry` for `pattern`.
    pub fn exactly(pattern: &Pattern, entry: &Entry) -> Filter {
        Filter {
            principal: Some(entry.principal.clone()),
            host: Some(entry.host.clone()),
            operation: entry.operation,
            permission: entry.permission,
            ..Filter::about(pattern)
        }
    }
}

impl Entry {
    /// Returns one entry for each combination of principal, operation and host.
    pub fn of(principals: &[String], hosts: &[String], operations: &[Operation], permission: Permission) -> Vec<Entry> {
        let mut entries = Vec::new();
        for principal in principals {
            for &operation in operations {
                for host in hosts {
                    let entry = Entry { principal: principal.clone(), host: host.clone(), operation, permission };
                    if !entries.contains(&entry) {
                        entries.push(entry);
                    }
                }
            }
        }
        entries
    }
}

/// Returns the ACLs that match `filter`, sorted.
///
/// # Errors
/// [`crate::OpsError`] if the request fails or the cluster has no authorizer.
pub async fn list(cluster: &Cluster, side: Side, filter: &Filter) -> Result<Vec<Acl>> {
    let cluster = cluster::administrator(cluster, side).await?;
    let request = DescribeAclsRequest {
        resource_type_filter: filter.kind.code(),
        resource_name_filter: filter.name.clone(),
        pattern_type_filter: filter.pattern.code(),
        principal_filter: filter.principal.clone(),
        host_filter: filter.host.clone(),
        operation: filter.operation.code(),
        permission_type: filter.permission.code(),
    };
    let response = cluster.request(Target::Any, &request).await?;
    ClientError::check(response.error_code, response.error_message.as_deref(), || "cannot list ACLs".into())?;
    let mut found = Vec::new();
    for r in response.resources {
        let pattern = Pattern {
            kind: ResourceType::from_code(r.resource_type),
            name: r.resource_name,
            pattern: PatternType::from_code(r.pattern_type),
        };
        found.extend(r.acls.into_iter().map(|a| Acl {
            pattern: pattern.clone(),
            entry: Entry {
                principal: a.principal,
                host: a.host,
                operation: Operation::from_code(a.operation),
                permission: Permission::from_code(a.permission_type),
            },
        }));
    }
    found.sort_rows();
    found.dedup();
    Ok(found)
}

/// Creates ACLs. Returns a result for each, in the same order.
pub async fn add(cluster: &Cluster, side: Side, acls: &[Acl]) -> Result<Vec<(Acl, Result<(), Refusal>)>> {
    let cluster = cluster::administrator(cluster, side).await?;
    let creation = |acl: &Acl| AclCreation {
        resource_type: acl.pattern.kind.code(),
        resource_name: acl.pattern.name.clone(),
        resource_pattern_type: acl.pattern.pattern.code(),
        principal: acl.entry.principal.clone(),
        host: acl.entry.host.clone(),
        operation: acl.entry.operation.code(),
        permission_type: acl.entry.permission.code(),
    };
    let request = CreateAclsRequest { creations: acls.iter().map(creation).collect() };
    let response = cluster.request(target(side), &request).await?;
    let outcome =
        |r: logbus_wire::messages::create_acls::AclCreationResult| Refusal::check(r.error_code, r.error_message);
    Ok(acls.iter().cloned().zip(response.results.into_iter().map(outcome)).collect())
}

/// Deletes the ACLs that match each filter. Returns the deleted ACLs or an error for each filter.
pub async fn remove(cluster: &Cluster, side: Side, filters: &[Filter]) -> Result<Vec<Result<Vec<Acl>, Refusal>>> {
    let cluster = cluster::administrator(cluster, side).await?;
    let filter = |f: &Filter| DeleteAclsFilter {
        resource_type_filter: f.kind.code(),
        resource_name_filter: f.name.clone(),
        pattern_type_filter: f.pattern.code(),
        principal_filter: f.principal.clone(),
        host_filter: f.host.clone(),
        operation: f.operation.code(),
        permission_type: f.permission.code(),
    };
    let request = DeleteAclsRequest { filters: filters.iter().map(filter).collect() };
    let response = cluster.request(target(side), &request).await?;
    let deleted_acl = |m: logbus_wire::messages::delete_acls::DeleteAclsMatchingAcl| {
        Refusal::check(m.error_code, m.error_message)?;
        Ok(Acl {
            pattern: Pattern {
                kind: ResourceType::from_code(m.resource_type),
                name: m.resource_name,
                pattern: PatternType::from_code(m.pattern_type),
            },
            entry: Entry {
                principal: m.principal,
                host: m.host,
                operation: Operation::from_code(m.operation),
                permission: Permission::from_code(m.permission_type),
            },
        })
    };
    let outcome = |r: logbus_wire::messages::delete_acls::DeleteAclsFilterResult| {
        Refusal::check(r.error_code, r.error_message)?;
        r.matching_acls.into_iter().map(deleted_acl).collect()
    };
    Ok(response.filter_results.into_iter().map(outcome).collect())
}

/// Returns the target for ACL changes. Brokers forward them, and a controller handle is connected only to the active
/// controller.
const fn target(side: Side) -> Target<'static> {
    match side {
        Side::Brokers => Target::Controller,
        Side::Controllers => Target::Any,
    }
}
