//! Creates, describes, renews and expires delegation tokens (KIP-48).

use serde::Serialize;

use crate::Result;
use logbus_client::{ClientError, Cluster, Target};
use logbus_model::base64_encode;
use logbus_wire::messages::create_delegation_token::{CreatableRenewers, CreateDelegationTokenRequest};
use logbus_wire::messages::describe_delegation_token::{
    DescribeDelegationTokenOwner, DescribeDelegationTokenRequest, DescribedDelegationToken,
};
use logbus_wire::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use logbus_wire::messages::renew_delegation_token::RenewDelegationTokenRequest;

/// Type and name of a principal.
pub type Principal = (String, String);

/// A token.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Token {
    /// The user name to authenticate with.
    pub token_id: String,
    /// The password to authenticate with, in base64.
    pub hmac: String,
    /// The owner, such as `User:alice`.
    pub owner: String,
    /// The principal that requested it.
    pub requester: String,
    /// The principals that may renew it, besides the owner.
    pub renewers: Vec<String>,
    /// Issue time, in milliseconds since the Unix epoch.
    pub issued_ms: i64,
    /// Expiry time, unless it is renewed.
    pub expires_ms: i64,
    /// Latest possible expiry time.
    pub max_ms: i64,
}

fn format_principal(kind: &str, name: &str) -> String {
    format!("{kind}:{name}")
}

/// Before Kafka 3.3, the requester is not reported, because it is always the owner.
fn requester(kind: &str, name: &str, owner: String) -> String {
    if name.is_empty() { owner } else { format_principal(kind, name) }
}

/// Creates a token for `owner`, or for the caller, with a maximum lifetime of `max_lifetime_ms`. -1 uses the brokers'
/// default.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable or rejects the request. It does so if tokens are disabled, if the
/// connection is unauthenticated or itself uses a token, or if the caller may not create a token for `owner`.
pub async fn create(
    cluster: &Cluster,
    owner: Option<&Principal>,
    renewers: &[Principal],
    max_lifetime_ms: i64,
) -> Result<Token> {
    let renewer =
        |(kind, name): &Principal| CreatableRenewers { principal_type: kind.clone(), principal_name: name.clone() };
    let request = CreateDelegationTokenRequest {
        owner_principal_type: owner.map(|(kind, _)| kind.clone()),
        owner_principal_name: owner.map(|(_, name)| name.clone()),
        renewers: renewers.iter().map(renewer).collect(),
        max_lifetime_ms,
    };
    let t = cluster.request(Target::Controller, &request).await?;
    ClientError::check(t.error_code, None, || "cannot create a delegation token".into())?;
    Ok(Token {
        token_id: t.token_id,
        hmac: base64_encode(&t.hmac),
        owner: format_principal(&t.principal_type, &t.principal_name),
        requester: requester(
            &t.token_requester_principal_type,
            &t.token_requester_principal_name,
            format_principal(&t.principal_type, &t.principal_name),
        ),
        renewers: renewers.iter().map(|(kind, name)| format_principal(kind, name)).collect(),
        issued_ms: t.issue_timestamp_ms,
        expires_ms: t.expiry_timestamp_ms,
        max_ms: t.max_timestamp_ms,
    })
}

/// Describes the tokens of `owners`, or all tokens that the caller may see.
///
/// # Errors
/// [`crate::OpsError`] if the cluster is unreachable, tokens are disabled, or the connection may not request tokens.
pub async fn describe(cluster: &Cluster, owners: &[Principal]) -> Result<Vec<Token>> {
    let owner = |(kind, name): &Principal| DescribeDelegationTokenOwner {
        principal_type: kind.clone(),
        principal_name: name.clone(),
    };
    let owners = (!owners.is_empty()).then(|| owners.iter().map(owner).collect());
    let response = cluster.request(Target::Any, &DescribeDelegationTokenRequest { owners }).await?;
    ClientError::check(response.error_code, None, || "cannot describe delegation tokens".into())?;
    let token = |t: DescribedDelegationToken| Token {
        token_id: t.token_id,
        hmac: base64_encode(&t.hmac),
        owner: format_principal(&t.principal_type, &t.principal_name),
        requester: requester(
            &t.token_requester_principal_type,
            &t.token_requester_principal_name,
            format_principal(&t.principal_type, &t.principal_name),
        ),
        renewers: t.renewers.iter().map(|r| format_principal(&r.principal_type, &r.principal_name)).collect(),
        issued_ms: t.issue_timestamp,
        expires_ms: t.expiry_timestamp,
        max_ms: t.max_timestamp,
    };
    Ok(response.tokens.into_iter().map(token).collect())
}

/// Renews a token for `period_ms`, and returns its new expiry time.
///
/// # Errors
/// As for [`describe`], and if the token is unknown or has expired, or the caller may not renew it.
pub async fn renew(cluster: &Cluster, hmac: &[u8], period_ms: i64) -> Result<i64> {
    let request = RenewDelegationTokenRequest { hmac: hmac.to_vec().into(), renew_period_ms: period_ms };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, None, || "cannot renew the delegation token".into())?;
    Ok(response.expiry_timestamp_ms)
}

/// Expires a token after `period_ms`, or immediately if that is negative. Returns its new expiry time.
///
/// # Errors
/// As for [`renew`].
pub async fn expire(cluster: &Cluster, hmac: &[u8], period_ms: i64) -> Result<i64> {
    let request = ExpireDelegationTokenRequest { hmac: hmac.to_vec().into(), expiry_time_period_ms: period_ms };
    let response = cluster.request(Target::Controller, &request).await?;
    ClientError::check(response.error_code, None, || "cannot expire the delegation token".into())?;
    Ok(response.expiry_timestamp_ms)
}
