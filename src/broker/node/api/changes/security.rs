//! Audit entries for changes to ACLs, credentials, delegation tokens, quotas, features and cluster nodes.

use serde_json::{Map, Value, json};

use super::{Audited, change};
use crate::runtime::security::audit::{Change, entry_json};
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, ScramMechanism};
use logbus_wire::messages::add_raft_voter::{AddRaftVoterRequest, AddRaftVoterResponse};
use logbus_wire::messages::alter_client_quotas::{
    AlterClientQuotasRequest, AlterClientQuotasRequestEntityData, AlterClientQuotasResponse,
};
use logbus_wire::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
};
use logbus_wire::messages::create_acls::{CreateAclsRequest, CreateAclsResponse};
use logbus_wire::messages::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use logbus_wire::messages::delete_acls::{DeleteAclsRequest, DeleteAclsResponse};
use logbus_wire::messages::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};
use logbus_wire::messages::remove_raft_voter::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};
use logbus_wire::messages::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
use logbus_wire::messages::unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use logbus_wire::messages::unregister_controller::{UnregisterControllerRequest, UnregisterControllerResponse};
use logbus_wire::messages::update_features::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use logbus_wire::records::metadata::AccessControlEntryRecord;

const TOKEN: &str = ResourceType::DelegationToken.name();

/// Builds the change for an ACL, logged against the resource that the ACL applies to.
fn acl_change(operation: Operation, entry: AccessControlEntryRecord, error: i16) -> Change {
    let kind = ResourceType::from_code(entry.resource_type).name();
    change(operation, kind, &entry.resource_name, error, json!({ "entry": entry_json(&entry) }))
}

/// Converts an ACL in a request or response to an `AccessControlEntryRecord`.
macro_rules! entry {
    ($acl:ident, $pattern:ident) => {
        AccessControlEntryRecord {
            resource_type: $acl.resource_type,
            resource_name: $acl.resource_name.clone(),
            pattern_type: $acl.$pattern,
            principal: $acl.principal.clone(),
            host: $acl.host.clone(),
            operation: $acl.operation,
            permission_type: $acl.permission_type,
            ..AccessControlEntryRecord::default()
        }
    };
}

impl Audited for CreateAclsRequest {
    fn changes(&self, response: &CreateAclsResponse) -> Vec<Change> {
        let created = self.creations.iter().zip(&response.results);
        created
            .map(|(acl, done)| acl_change(Operation::Create, entry!(acl, resource_pattern_type), done.error_code))
            .collect()
    }
}

impl Audited for DeleteAclsRequest {
    fn changes(&self, response: &DeleteAclsResponse) -> Vec<Change> {
        let filter_changes = |result: &logbus_wire::messages::delete_acls::DeleteAclsFilterResult| {
            if result.error_code != 0 {
                let kind = ResourceType::Cluster.name();
                let name = logbus_state::access::CLUSTER;
                return vec![change(Operation::Delete, kind, name, result.error_code, Value::Null)];
            }
            let deleted = result.matching_acls.iter();
            deleted.map(|acl| acl_change(Operation::Delete, entry!(acl, pattern_type), acl.error_code)).collect()
        };
        response.filter_results.iter().flat_map(filter_changes).collect()
    }
}

impl Audited for AlterUserScramCredentialsRequest {
    fn changes(&self, response: &AlterUserScramCredentialsResponse) -> Vec<Change> {
        let known = [ScramMechanism::Sha256, ScramMechanism::Sha512];
        let name = |code: i8| known.into_iter().find(|one| one.code() == code).map_or("UNKNOWN", ScramMechanism::name);
        let done = response.results.iter().map(|done| {
            let set = self.upsertions.iter().filter(|user| user.name == done.user).map(|user| name(user.mechanism));
            let deleted = self.deletions.iter().filter(|user| user.name == done.user).map(|user| name(user.mechanism));
            let details = json!({ "set": set.collect::<Vec<_>>(), "removed": deleted.collect::<Vec<_>>() });
            change(Operation::Alter, ResourceType::User.name(), &done.user, done.error_code, details)
        });
        done.collect()
    }
}

impl Audited for CreateDelegationTokenRequest {
    fn changes(&self, response: &CreateDelegationTokenResponse) -> Vec<Change> {
        let owner = format!("{}:{}", response.principal_type, response.principal_name);
        let details = json!({ "owner": owner, "expires_ms": response.expiry_timestamp_ms });
        vec![change(Operation::Create, TOKEN, &response.token_id, response.error_code, details)]
    }
}

/// Implements auditing for requests that identify a token by its HMAC. The HMAC is a secret, so the entry has no name.
macro_rules! of_tokens {
    ($($request:ident -> $response:ident: $operation:ident;)*) => {$(
        impl Audited for $request {
            fn changes(&self, answer: &$response) -> Vec<Change> {
                let error = ErrorCode::from_code(answer.error_code);
                let changes = Map::new();
                let mut done = Change { operation: Operation::$operation, kind: TOKEN, name: None, error, changes };
                done.changes.insert("expires_ms".to_owned(), answer.expiry_timestamp_ms.into());
                vec![done]
            }
        }
    )*};
}

of_tokens! {
    RenewDelegationTokenRequest -> RenewDelegationTokenResponse: Alter;
    ExpireDelegationTokenRequest -> ExpireDelegationTokenResponse: Delete;
}

impl Audited for AlterClientQuotasRequest {
    fn changes(&self, response: &AlterClientQuotasResponse) -> Vec<Change> {
        let part = |part: &AlterClientQuotasRequestEntityData| {
            format!("{}={}", part.entity_type, part.entity_name.as_deref().unwrap_or("<default>"))
        };
        let done =
            self.entries.iter().zip(&response.entries).filter(|_| !self.validate_only).map(|(requested, done)| {
                let name: Vec<String> = requested.entity.iter().map(part).collect();
                let ops = requested
                    .ops
                    .iter()
                    .map(|op| (op.key.clone(), if op.remove { Value::Null } else { json!(op.value) }));
                change(Operation::Alter, "QUOTA", &name.join(","), done.error_code, Value::Object(ops.collect()))
            });
        done.collect()
    }
}

impl Audited for UpdateFeaturesRequest {
    fn changes(&self, response: &UpdateFeaturesResponse) -> Vec<Change> {
        let done = self.feature_updates.iter().filter(|_| !self.validate_only).map(|update| {
            let own = response.results.iter().find(|result| result.feature == update.feature);
            let error =
                if response.error_code == 0 { own.map_or(0, |own| own.error_code) } else { response.error_code };
            let details = json!({ "level": update.max_version_level });
            change(Operation::Alter, "FEATURE", &update.feature, error, details)
        });
        done.collect()
    }
}

/// Implements auditing for requests about one node.
macro_rules! of_nodes {
    ($($request:ident -> $response:ident: $operation:ident $kind:literal $id:ident;)*) => {$(
        impl Audited for $request {
            fn changes(&self, answer: &$response) -> Vec<Change> {
                vec![change(Operation::$operation, $kind, &self.$id.to_string(), answer.error_code, Value::Null)]
            }
        }
    )*};
}

of_nodes! {
    UnregisterBrokerRequest -> UnregisterBrokerResponse: Delete "BROKER" broker_id;
    UnregisterControllerRequest -> UnregisterControllerResponse: Delete "CONTROLLER" controller_id;
    AddRaftVoterRequest -> AddRaftVoterResponse: Create "VOTER" voter_id;
    RemoveRaftVoterRequest -> RemoveRaftVoterResponse: Delete "VOTER" voter_id;
}
