//! ACL filters (`AclBindingFilter`).

use super::WILDCARD;
use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_wire::messages::delete_acls::DeleteAclsFilter;
use logbus_wire::messages::describe_acls::DescribeAclsRequest;
use logbus_wire::records::metadata::AccessControlEntryRecord;

/// A filter on ACLs. `None` and `Any` match every value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    resource: ResourceType,
    name: Option<String>,
    pattern: PatternType,
    principal: Option<String>,
    host: Option<String>,
    operation: Operation,
    permission: Permission,
}

/// DescribeAcls and DeleteAcls use the same filter fields.
macro_rules! filters {
    ($($request:ty),*) => {$(
        impl From<&$request> for AclFilter {
            fn from(r: &$request) -> AclFilter {
                AclFilter {
                    resource: ResourceType::from_code(r.resource_type_filter),
                    name: r.resource_name_filter.clone(),
                    pattern: PatternType::from_code(r.pattern_type_filter),
                    principal: r.principal_filter.clone(),
                    host: r.host_filter.clone(),
                    operation: Operation::from_code(r.operation),
                    permission: Permission::from_code(r.permission_type),
                }
            }
        }
    )*};
}

filters!(DescribeAclsRequest, DeleteAclsFilter);

impl AclFilter {
    /// Returns whether the filter has an enum value that this version does not know, and so cannot be evaluated.
    pub fn is_unknown(&self) -> bool {
        self.resource == ResourceType::Unknown
            || self.pattern == PatternType::Unknown
            || self.operation == Operation::Unknown
            || self.permission == Permission::Unknown
    }

    /// Returns whether the filter matches an ACL.
    pub fn matches(&self, entry: &AccessControlEntryRecord) -> bool {
        let is = |filter: &Option<String>, text: &str| filter.as_deref().is_none_or(|wanted| wanted == text);
        (self.resource == ResourceType::Any || self.resource.code() == entry.resource_type)
            && self.matches_name(entry)
            && is(&self.principal, &entry.principal)
            && is(&self.host, &entry.host)
            && (self.operation == Operation::Any || self.operation.code() == entry.operation)
            && (self.permission == Permission::Any || self.permission.code() == entry.permission_type)
    }

    fn matches_name(&self, entry: &AccessControlEntryRecord) -> bool {
        let is_same_kind = self.pattern.code() == entry.pattern_type;
        if !is_same_kind && !matches!(self.pattern, PatternType::Any | PatternType::Match) {
            return false;
        }
        let Some(name) = &self.name else { return true };
        if is_same_kind || self.pattern == PatternType::Any {
            return *name == entry.resource_name;
        }
        // MATCH selects every pattern that applies to a resource with this name.
        match PatternType::from_code(entry.pattern_type) {
            PatternType::Literal => *name == entry.resource_name || entry.resource_name == WILDCARD,
            PatternType::Prefixed => name.starts_with(&entry.resource_name),
            _ => false,
        }
    }
}
