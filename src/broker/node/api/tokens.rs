//! CreateDelegationToken (38), RenewDelegationToken (39), ExpireDelegationToken (40) and DescribeDelegationToken (41).
//! Tokens are disabled unless `delegation.token.secret.key` is set.

use std::sync::Arc;
use std::time::Duration;

use super::call::{Call, Dispatched, decoded, now};
use super::screening::{Screened, Screening};
use crate::runtime::broker::Broker;
use crate::runtime::security::access::Permissions;
use crate::runtime::security::origin::Origin;
use logbus_config::SecurityProtocol;
use logbus_model::acl::{Operation, ResourceType};
use logbus_model::{ErrorCode, Principal};
use logbus_state::metadata::MetadataImage;
use logbus_wire::codec::Reader;
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenRequest;
use logbus_wire::messages::create_delegation_token::CreateDelegationTokenResponse;
use logbus_wire::messages::describe_delegation_token::{
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse, DescribedDelegationToken,
    DescribedDelegationTokenRenewer,
};
use logbus_wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use logbus_wire::messages::expire_delegation_token::ExpireDelegationTokenResponse;
use logbus_wire::messages::renew_delegation_token::RenewDelegationTokenRequest;
use logbus_wire::messages::renew_delegation_token::RenewDelegationTokenResponse;
use logbus_wire::records::metadata::DelegationTokenRecord;
use logbus_wire::schema::Request;

const NOT_ALLOWED: i16 = ErrorCode::DelegationTokenRequestNotAllowed.code();
const AUTH_DISABLED: i16 = ErrorCode::DelegationTokenAuthDisabled.code();
/// The timestamp in an error response (`DelegationTokenManager.ErrorTimestamp`).
const NO_TIME: i64 = -1;
/// Maximum time to wait for a new token to reach this node's metadata.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns whether a connection may be used for token requests. It must be authenticated, because a token is a
/// credential.
fn allows_token_requests(broker: &Broker, origin: &Origin) -> bool {
    let listener = broker.config.listeners().iter().find(|listener| *listener.name == *origin.listener);
    match listener.map(|listener| listener.protocol) {
        Some(SecurityProtocol::SaslPlaintext | SecurityProtocol::SaslSsl) => true,
        Some(SecurityProtocol::Ssl) => origin.principal != Principal::anonymous(),
        _ => false,
    }
}

/// Returns the owner named in a request, which defaults to the requester.
fn requested_owner(request: &CreateDelegationTokenRequest, caller: &Principal) -> Principal {
    match (&request.owner_principal_type, &request.owner_principal_name) {
        (Some(kind), Some(name)) if !name.is_empty() => Principal { kind: kind.clone(), name: name.clone() },
        _ => caller.clone(),
    }
}

fn not_created(
    code: ErrorCode,
    request: &CreateDelegationTokenRequest,
    caller: &Principal,
) -> CreateDelegationTokenResponse {
    let owner = requested_owner(request, caller);
    CreateDelegationTokenResponse {
        error_code: code.code(),
        principal_type: owner.kind,
        principal_name: owner.name,
        token_requester_principal_type: caller.kind.clone(),
        token_requester_principal_name: caller.name.clone(),
        issue_timestamp_ms: NO_TIME,
        expiry_timestamp_ms: NO_TIME,
        max_timestamp_ms: NO_TIME,
        ..CreateDelegationTokenResponse::default()
    }
}

/// A request that a client may not send after it authenticated with a delegation token (KIP-48).
pub(super) trait TokenRequest: Request {
    /// Returns the response with DELEGATION_TOKEN_REQUEST_NOT_ALLOWED.
    fn not_allowed(&self, principal: &Principal) -> Self::Response;
}

impl TokenRequest for CreateDelegationTokenRequest {
    fn not_allowed(&self, principal: &Principal) -> CreateDelegationTokenResponse {
        not_created(ErrorCode::DelegationTokenRequestNotAllowed, self, principal)
    }
}

impl TokenRequest for RenewDelegationTokenRequest {
    fn not_allowed(&self, _: &Principal) -> RenewDelegationTokenResponse {
        not_renewed(NOT_ALLOWED, NO_TIME)
    }
}

impl TokenRequest for ExpireDelegationTokenRequest {
    fn not_allowed(&self, _: &Principal) -> ExpireDelegationTokenResponse {
        not_expired(NOT_ALLOWED, NO_TIME)
    }
}

impl TokenRequest for DescribeDelegationTokenRequest {
    fn not_allowed(&self, _: &Principal) -> DescribeDelegationTokenResponse {
        DescribeDelegationTokenResponse { error_code: NOT_ALLOWED, ..Default::default() }
    }
}

/// Rejects a token request from a client that authenticated with a token.
pub(super) fn refuse<R: TokenRequest>(call: &Call, input: Reader) -> Dispatched {
    decoded::<R>(call, input, |request| now(call, &request.not_allowed(&call.origin.principal)))
}

/// Returns whether `principal` may create the token. A token for another owner needs CreateTokens on that user.
fn may_create(request: &CreateDelegationTokenRequest, principal: &Principal, permissions: &Permissions) -> bool {
    let owner = requested_owner(request, principal);
    owner == *principal || permissions.grant(Operation::CreateTokens, ResourceType::User, &owner.to_string())
}

impl Screened for CreateDelegationTokenRequest {
    fn screen(
        &mut self,
        principal: &Principal,
        permissions: &Permissions,
        _: &MetadataImage,
    ) -> Screening<Self::Response> {
        if may_create(self, principal, permissions) {
            return Screening::Allowed;
        }
        Screening::Denied(not_created(ErrorCode::DelegationTokenAuthorizationFailed, self, principal))
    }
}

impl Screened for RenewDelegationTokenRequest {
    /// No ACL applies: the controller checks the principal against the token's owner and renewers.
    fn screen(&mut self, _: &Principal, _: &Permissions, _: &MetadataImage) -> Screening<Self::Response> {
        Screening::Allowed
    }
}

impl Screened for ExpireDelegationTokenRequest {
    /// No ACL applies: the controller checks the principal against the token's owner and renewers.
    fn screen(&mut self, _: &Principal, _: &Permissions, _: &MetadataImage) -> Screening<Self::Response> {
        Screening::Allowed
    }
}

/// Handles CreateDelegationToken.
pub(crate) async fn create(
    broker: Arc<Broker>,
    call: Call,
    request: CreateDelegationTokenRequest,
) -> CreateDelegationTokenResponse {
    let caller = &call.origin.principal;
    let refused = |code| not_created(code, &request, caller);
    if !allows_token_requests(&broker, &call.origin) {
        return refused(ErrorCode::DelegationTokenRequestNotAllowed);
    }
    if !may_create(&request, caller, &broker.permissions(&call.origin)) {
        return refused(ErrorCode::DelegationTokenAuthorizationFailed);
    }
    if request.renewers.iter().any(|renewer| renewer.principal_type != "User") {
        return refused(ErrorCode::InvalidPrincipalType);
    }
    if !broker.logins.has_tokens() {
        return refused(ErrorCode::DelegationTokenAuthDisabled);
    }
    match broker.controller.forward(&call.origin, request.clone()).await {
        Ok(done) if done.answer.error_code == 0 => {
            wait_for_token(&broker, &done.answer.token_id).await;
            let hmac = broker.logins.token_hmac(&done.answer.token_id).unwrap_or_default().into();
            CreateDelegationTokenResponse { hmac, ..done.answer }
        }
        Ok(done) => done.answer,
        Err(refusal) => refused(refusal.code),
    }
}

/// Waits until a new token is in this node's metadata, so that the client can use it here immediately.
async fn wait_for_token(broker: &Broker, id: &str) {
    let is_there = |image: &MetadataImage| image.delegation_tokens().any(|token| token.token_id == id);
    let (image, mut updates) = broker.metadata.subscribe();
    let propagated = async { while !is_there(&broker.metadata.image()) && updates.recv().await.is_some() {} };
    if !is_there(&image) {
        let _ = tokio::time::timeout(PROPAGATION_TIMEOUT, propagated).await;
    }
}

fn not_renewed(error_code: i16, expiry_timestamp_ms: i64) -> RenewDelegationTokenResponse {
    RenewDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() }
}

/// Handles RenewDelegationToken.
pub(crate) async fn renew(
    broker: Arc<Broker>,
    call: Call,
    request: RenewDelegationTokenRequest,
) -> RenewDelegationTokenResponse {
    if !allows_token_requests(&broker, &call.origin) {
        return not_renewed(NOT_ALLOWED, NO_TIME);
    }
    if !broker.logins.has_tokens() {
        return not_renewed(ErrorCode::DelegationTokenAuthDisabled.code(), 0);
    }

    let done = broker.controller.forward(&call.origin, request).await;
    done.map_or_else(|refusal| not_renewed(refusal.code.code(), 0), |done| done.answer)
}

fn not_expired(error_code: i16, expiry_timestamp_ms: i64) -> ExpireDelegationTokenResponse {
    ExpireDelegationTokenResponse { error_code, expiry_timestamp_ms, ..Default::default() }
}

/// Handles ExpireDelegationToken.
pub(crate) async fn expire(
    broker: Arc<Broker>,
    call: Call,
    request: ExpireDelegationTokenRequest,
) -> ExpireDelegationTokenResponse {
    if !allows_token_requests(&broker, &call.origin) {
        return not_expired(NOT_ALLOWED, NO_TIME);
    }
    if !broker.logins.has_tokens() {
        return not_expired(ErrorCode::DelegationTokenAuthDisabled.code(), 0);
    }

    let done = broker.controller.forward(&call.origin, request).await;
    done.map_or_else(|refusal| not_expired(refusal.code.code(), 0), |done| done.answer)
}

/// Handles DescribeDelegationToken. Returns the tokens that the client owns, requested or may renew, and those that it
/// is authorized to describe.
pub(crate) async fn describe(
    broker: Arc<Broker>,
    call: Call,
    request: DescribeDelegationTokenRequest,
) -> DescribeDelegationTokenResponse {
    let refused = |error_code| DescribeDelegationTokenResponse { error_code, ..Default::default() };
    if !allows_token_requests(&broker, &call.origin) {
        return refused(NOT_ALLOWED);
    }
    if !broker.logins.has_tokens() {
        return refused(AUTH_DISABLED);
    }
    let owners: Option<Vec<String>> =
        request.owners.map(|all| all.iter().map(|o| format!("{}:{}", o.principal_type, o.principal_name)).collect());
    let caller = call.origin.principal.to_string();
    let involves = |token: &DelegationTokenRecord, caller: &String| {
        token.owner == *caller || token.requester == *caller || token.renewers.contains(caller)
    };
    let permissions = broker.permissions(&call.origin);
    let may_see = |token: &DelegationTokenRecord| {
        permissions.allow(Operation::Describe, ResourceType::DelegationToken, &token.token_id)
            || permissions.allow(Operation::DescribeTokens, ResourceType::User, &token.owner)
    };
    let image = broker.metadata.image();
    let matching = image.delegation_tokens().filter(|token| {
        owners.as_ref().is_none_or(|owners| owners.iter().any(|owner| involves(token, owner)))
            && (involves(token, &caller) || may_see(token))
    });
    let hmac = |token: &DelegationTokenRecord| broker.logins.token_hmac(&token.token_id).unwrap_or_default();
    let tokens = matching.map(|token| described(token, hmac(token))).collect();
    DescribeDelegationTokenResponse { tokens, ..Default::default() }
}

fn described(token: &DelegationTokenRecord, hmac: Vec<u8>) -> DescribedDelegationToken {
    let parts = |principal: &str| {
        let (kind, name) = principal.split_once(':').unwrap_or(("User", principal));
        (kind.to_owned(), name.to_owned())
    };
    let owner = parts(&token.owner);
    let requester = parts(&token.requester);
    let renewer = |principal: &String| {
        let (principal_type, principal_name) = parts(principal);
        DescribedDelegationTokenRenewer { principal_type, principal_name }
    };
    DescribedDelegationToken {
        principal_type: owner.0,
        principal_name: owner.1,
        token_requester_principal_type: requester.0,
        token_requester_principal_name: requester.1,
        issue_timestamp: token.issue_timestamp,
        expiry_timestamp: token.expiration_timestamp,
        max_timestamp: token.max_timestamp,
        token_id: token.token_id.clone(),
        hmac: hmac.into(),
        renewers: token.renewers.iter().map(renewer).collect(),
    }
}
