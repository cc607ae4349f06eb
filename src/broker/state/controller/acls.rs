//! CreateAcls and DeleteAcls (`AclControlManager.java`).

use super::decision::{Context, Decision, MAX_RECORDS, Refusal};
use crate::access::{AclFilter, CLUSTER, check_host};
use logbus_model::acl::{Operation, PatternType, Permission, ResourceType};
use logbus_model::{ErrorCode, Uuid};
use logbus_wire::messages::create_acls::{AclCreation, AclCreationResult, CreateAclsRequest, CreateAclsResponse};
use logbus_wire::messages::delete_acls::{
    DeleteAclsFilterResult, DeleteAclsMatchingAcl, DeleteAclsRequest, DeleteAclsResponse,
};
use logbus_wire::records::metadata::{AccessControlEntryRecord, MetadataRecord, RemoveAccessControlEntryRecord};

/// First `metadata.version` that supports CIDR host patterns (4.4-IV1).
const CIDR_METADATA_VERSION: i16 = 32;

/// Creates ACLs, taking their IDs from `ids`. An ACL that already exists is left unchanged and is not an error.
///
/// # Errors
/// POLICY_VIOLATION if the request needs too many records.
pub fn create_acls(
    ctx: &Context<'_>,
    request: &CreateAclsRequest,
    ids: &mut dyn FnMut() -> Uuid,
) -> Result<Decision<CreateAclsResponse>, Refusal> {
    let mut records: Vec<AccessControlEntryRecord> = Vec::new();
    let mut results = Vec::with_capacity(request.creations.len());
    for creation in &request.creations {
        let refusal = validate_creation(creation, ctx.image.features().metadata_version()).err();
        if refusal.is_none() {
            let entry = entry(creation, Uuid::ZERO);
            let is_duplicate = |known: &AccessControlEntryRecord| {
                entry == AccessControlEntryRecord { id: Uuid::ZERO, ..known.clone() }
            };
            if !ctx.image.acls().any(is_duplicate) && !records.iter().any(is_duplicate) {
                records.push(AccessControlEntryRecord { id: ids(), ..entry });
            }
        }
        results.push(AclCreationResult {
            error_code: refusal.as_ref().map_or(0, |refusal| refusal.code.code()),
            error_message: refusal.map(|refusal| refusal.text()),
        });
    }
    if records.len() > MAX_RECORDS {
        return Err(Refusal::too_large());
    }
    let records = records.into_iter().map(MetadataRecord::AccessControlEntryRecord).collect();
    Ok(Decision { records, answer: CreateAclsResponse { results, ..CreateAclsResponse::default() } })
}

fn entry(creation: &AclCreation, id: Uuid) -> AccessControlEntryRecord {
    AccessControlEntryRecord {
        id,
        resource_type: creation.resource_type,
        resource_name: creation.resource_name.clone(),
        pattern_type: creation.resource_pattern_type,
        principal: creation.principal.clone(),
        host: creation.host.clone(),
        operation: creation.operation,
        permission_type: creation.permission_type,
    }
}

fn validate_creation(creation: &AclCreation, metadata_version: i16) -> Result<(), Refusal> {
    let invalid = |text: String| Err(Refusal::new(ErrorCode::InvalidRequest, text));
    let resource = ResourceType::from_code(creation.resource_type);
    let pattern = PatternType::from_code(creation.resource_pattern_type);
    let operation = Operation::from_code(creation.operation);
    let permission = Permission::from_code(creation.permission_type);
    if resource == ResourceType::Cluster && creation.resource_name != CLUSTER {
        return invalid(format!("The only valid name for the CLUSTER resource is {CLUSTER}"));
    }
    if creation.resource_name.is_empty() {
        return invalid("Invalid empty resource name".to_owned());
    }
    if matches!(resource, ResourceType::Unknown | ResourceType::Any) {
        return invalid(format!("Invalid resourceType {resource}"));
    }
    if !pattern.is_specific() {
        return invalid(format!("Invalid patternType {pattern}"));
    }
    if matches!(operation, Operation::Unknown | Operation::Any) {
        return invalid(format!("Invalid operation {operation}"));
    }
    if matches!(permission, Permission::Unknown | Permission::Any) {
        return invalid(format!("Invalid permissionType {permission}"));
    }
    if !creation.principal.contains(':') {
        let principal = &creation.principal;
        return invalid(format!(
            "Could not parse principal from `{principal}` (no colon is present separating the principal type from the principal name)"
        ));
    }
    if creation.host.contains('/') && metadata_version < CIDR_METADATA_VERSION {
        let text = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
        return Err(Refusal::new(ErrorCode::UnsupportedVersion, text));
    }
    check_host(&creation.host).or_else(invalid)
}

/// Deletes the ACLs that match the filters.
///
/// # Errors
/// POLICY_VIOLATION if the request needs too many records.
pub fn delete_acls(ctx: &Context<'_>, request: &DeleteAclsRequest) -> Result<Decision<DeleteAclsResponse>, Refusal> {
    let mut deleted: Vec<Uuid> = Vec::new();
    let mut filter_results = Vec::with_capacity(request.filters.len());
    for requested in &request.filters {
        let filter = AclFilter::from(requested);
        if filter.is_unknown() {
            filter_results.push(DeleteAclsFilterResult {
                error_code: ErrorCode::InvalidRequest.code(),
                error_message: Some("Unknown patternFilter.".to_owned()),
                matching_acls: Vec::new(),
            });
            continue;
        }
        let found: Vec<&AccessControlEntryRecord> =
            ctx.image.acls().filter(|entry| filter.matches(entry) && !deleted.contains(&entry.id)).collect();
        deleted.extend(found.iter().map(|entry| entry.id));
        if deleted.len() > MAX_RECORDS {
            return Err(Refusal::too_large());
        }
        filter_results.push(DeleteAclsFilterResult {
            error_code: 0,
            error_message: None,
            matching_acls: found.into_iter().map(matching).collect(),
        });
    }
    let removal = |id| MetadataRecord::RemoveAccessControlEntryRecord(RemoveAccessControlEntryRecord { id });
    let response = DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() };
    Ok(Decision { records: deleted.into_iter().map(removal).collect(), answer: response })
}

fn matching(entry: &AccessControlEntryRecord) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        error_code: 0,
        error_message: None,
        resource_type: entry.resource_type,
        resource_name: entry.resource_name.clone(),
        pattern_type: entry.pattern_type,
        principal: entry.principal.clone(),
        host: entry.host.clone(),
        operation: entry.operation,
        permission_type: entry.permission_type,
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Cluster;
    use super::*;
    use logbus_wire::messages::delete_acls::DeleteAclsFilter;

    fn creation(name: &str, principal: &str, host: &str) -> AclCreation {
        AclCreation {
            resource_type: ResourceType::Topic.code(),
            resource_name: name.into(),
            resource_pattern_type: PatternType::Literal.code(),
            principal: principal.into(),
            host: host.into(),
            operation: Operation::Read.code(),
            permission_type: Permission::Allow.code(),
        }
    }

    fn create(cluster: &mut Cluster, creations: Vec<AclCreation>) -> Vec<i16> {
        let mut next = 100 + cluster.image.acls().count() as u128;
        let mut ids = || {
            next += 1;
            Uuid(next)
        };
        let decision = create_acls(&cluster.ctx(), &CreateAclsRequest { creations }, &mut ids).unwrap();
        cluster.apply(&decision.records);
        decision.answer.results.iter().map(|result| result.error_code).collect()
    }

    #[test]
    fn skips_duplicates_and_fails_invalid_acls_individually() {
        let mut cluster = Cluster::with_brokers(1);
        let alice = creation("t", "User:alice", "*");
        let all = vec![alice.clone(), alice.clone(), creation("", "User:alice", "*"), creation("t", "alice", "*")];
        assert_eq!(create(&mut cluster, all), [0, 0, 42, 42]);
        assert_eq!(create(&mut cluster, vec![alice]), [0]);
        assert_eq!(cluster.image.acls().count(), 1);
        let hosts = ["10.0.0.0/8", "10.0.0.0/33", ""].map(|host| creation("t", "User:alice", host));
        assert_eq!(create(&mut cluster, hosts.into()), [0, 42, 42]);
    }

    #[test]
    fn deletes_acls_that_match_filters() {
        let mut cluster = Cluster::with_brokers(1);
        create(&mut cluster, ["a", "b"].map(|name| creation(name, "User:alice", "*")).into());
        let filter = |name: Option<&str>, pattern: PatternType| DeleteAclsFilter {
            resource_type_filter: ResourceType::Topic.code(),
            resource_name_filter: name.map(str::to_owned),
            pattern_type_filter: pattern.code(),
            principal_filter: None,
            host_filter: None,
            operation: Operation::Any.code(),
            permission_type: Permission::Any.code(),
        };
        let filters = vec![filter(Some("a"), PatternType::Match), filter(None, PatternType::Unknown)];
        let decision = delete_acls(&cluster.ctx(), &DeleteAclsRequest { filters }).unwrap();
        let results: Vec<_> = decision
            .answer
            .filter_results
            .iter()
            .map(|result| (result.error_code, result.matching_acls.len()))
            .collect();
        assert_eq!(results, [(0, 1), (42, 0)]);
        cluster.apply(&decision.records);
        assert_eq!(cluster.image.acls().map(|entry| &*entry.resource_name).collect::<Vec<_>>(), ["b"]);
    }
}
