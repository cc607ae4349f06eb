//! Creation, renewal and expiry of delegation tokens (KIP-48, `DelegationTokenControlManager.java`).
//!
//! This module does not use the secret key. A token's HMAC is derived from its ID, so the caller replaces the HMAC in a
//! request with the ID, and adds the HMAC to the response.

use super::decision::{Context, Decision, MAX_RECORDS};
use crate::metadata::ConfigKind;
use logbus_model::{ErrorCode, Principal, TimestampMs, Uuid};
use logbus_wire::messages::create_delegation_token::{CreateDelegationTokenRequest, CreateDelegationTokenResponse};
use logbus_wire::messages::expire_delegation_token::{ExpireDelegationTokenRequest, ExpireDelegationTokenResponse};
use logbus_wire::messages::renew_delegation_token::{RenewDelegationTokenRequest, RenewDelegationTokenResponse};
use logbus_wire::records::metadata::{DelegationTokenRecord, MetadataRecord, RemoveDelegationTokenRecord};

/// `IBP_3_6_IV2`, the first `metadata.version` with delegation tokens.
const DELEGATION_TOKEN_VERSION: i16 = 14;

/// Checks that the principal is authenticated and that delegation tokens are enabled.
fn check_allowed(ctx: &Context<'_>, requester: &Principal) -> Result<(), ErrorCode> {
    if *requester == Principal::anonymous() {
        return Err(ErrorCode::DelegationTokenRequestNotAllowed);
    }
    if ctx.rules.default_value(ConfigKind::Broker, "delegation.token.secret.key").is_none() {
        return Err(ErrorCode::DelegationTokenAuthDisabled);
    }
    if ctx.image.features().metadata_version() < DELEGATION_TOKEN_VERSION {
        return Err(ErrorCode::UnsupportedVersion);
    }
    Ok(())
}

fn config_value(ctx: &Context<'_>, name: &str, default: i64) -> i64 {
    let text = ctx.rules.default_value(ConfigKind::Broker, name);
    text.and_then(|text| text.trim().parse().ok()).unwrap_or(default)
}

/// Returns the renewal period: the configured expiry time, or the requested period if that is shorter.
fn renewal_period_ms(ctx: &Context<'_>, requested_ms: i64) -> i64 {
    let max = config_value(ctx, "delegation.token.expiry.time.ms", 86_400_000);
    if requested_ms > 0 { max.min(requested_ms) } else { max }
}

/// Creates a token with ID `id`, owned by the requester or by the owner named in the request.
pub fn create_token(
    ctx: &Context<'_>,
    request: &CreateDelegationTokenRequest,
    requester: &Principal,
    now: TimestampMs,
    id: Uuid,
) -> Decision<CreateDelegationTokenResponse> {
    let owner = match (&request.owner_principal_type, &request.owner_principal_name) {
        (Some(kind), Some(name)) if !name.is_empty() => Principal { kind: kind.clone(), name: name.clone() },
        _ => requester.clone(),
    };
    let response = CreateDelegationTokenResponse {
        principal_type: owner.kind.clone(),
        principal_name: owner.name.clone(),
        token_requester_principal_type: requester.kind.clone(),
        token_requester_principal_name: requester.name.clone(),
        ..CreateDelegationTokenResponse::default()
    };
    let is_user = request.renewers.iter().all(|renewer| renewer.principal_type == "User");
    let checked =
        check_allowed(ctx, requester).and(if is_user { Ok(()) } else { Err(ErrorCode::InvalidPrincipalType) });
    if let Err(code) = checked {
        return Decision::only(CreateDelegationTokenResponse { error_code: code.code(), ..response });
    }
    let max = config_value(ctx, "delegation.token.max.lifetime.ms", 604_800_000);
    let lifetime = if request.max_lifetime_ms > 0 { max.min(request.max_lifetime_ms) } else { max };
    let max_time = now + lifetime;
    let expires = max_time.min(now + renewal_period_ms(ctx, 0));
    let renewer = |name: &str| Principal { kind: "User".to_owned(), name: name.to_owned() }.to_string();
    let record = DelegationTokenRecord {
        owner: owner.to_string(),
        requester: requester.to_string(),
        renewers: request.renewers.iter().map(|r| renewer(&r.principal_name)).collect(),
        issue_timestamp: now.0,
        max_timestamp: max_time.0,
        expiration_timestamp: expires.0,
        token_id: id.to_string(),
    };
    let response = CreateDelegationTokenResponse {
        issue_timestamp_ms: now.0,
        expiry_timestamp_ms: expires.0,
        max_timestamp_ms: max_time.0,
        token_id: record.token_id.clone(),
        ..response
    };
    Decision { records: vec![MetadataRecord::DelegationTokenRecord(record)], answer: response }
}

fn find<'a>(ctx: &Context<'a>, id: &[u8]) -> Result<&'a DelegationTokenRecord, ErrorCode> {
    let found = ctx.image.delegation_tokens().find(|token| token.token_id.as_bytes() == id);
    found.ok_or(ErrorCode::DelegationTokenNotFound)
}

fn has_expired(token: &DelegationTokenRecord, now: TimestampMs) -> bool {
    token.max_timestamp < now.0 || token.expiration_timestamp < now.0
}

fn check_renewer(token: &DelegationTokenRecord, requester: &Principal) -> Result<(), ErrorCode> {
    let requester = requester.to_string();
    let is_allowed = token.owner == requester || token.renewers.contains(&requester);
    if is_allowed { Ok(()) } else { Err(ErrorCode::DelegationTokenOwnerMismatch) }
}

/// Returns the record that sets a token's expiry time, capped at its maximum lifetime, and the resulting time.
fn set_expiry(token: &DelegationTokenRecord, expires: TimestampMs) -> (Vec<MetadataRecord>, i64) {
    let expiration_timestamp = expires.0.min(token.max_timestamp);
    let record = DelegationTokenRecord { expiration_timestamp, ..token.clone() };
    (vec![MetadataRecord::DelegationTokenRecord(record)], expiration_timestamp)
}

/// Renews a token.
pub fn renew_token(
    ctx: &Context<'_>,
    request: &RenewDelegationTokenRequest,
    requester: &Principal,
    now: TimestampMs,
) -> Decision<RenewDelegationTokenResponse> {
    let decided = || {
        check_allowed(ctx, requester)?;
        let token = find(ctx, &request.hmac)?;
        if has_expired(token, now) {
            return Err(ErrorCode::DelegationTokenExpired);
        }
        check_renewer(token, requester)?;
        Ok(set_expiry(token, now + renewal_period_ms(ctx, request.renew_period_ms)))
    };
    match decided() {
        Ok((records, expiry_timestamp_ms)) => {
            Decision { records, answer: RenewDelegationTokenResponse { expiry_timestamp_ms, ..Default::default() } }
        }
        Err(code) => Decision::only(RenewDelegationTokenResponse { error_code: code.code(), ..Default::default() }),
    }
}

/// Sets a token's expiry time, or removes the token if the period is negative.
pub fn expire_token(
    ctx: &Context<'_>,
    request: &ExpireDelegationTokenRequest,
    requester: &Principal,
    now: TimestampMs,
) -> Decision<ExpireDelegationTokenResponse> {
    let decided = || {
        check_allowed(ctx, requester)?;
        let token = find(ctx, &request.hmac)?;
        check_renewer(token, requester)?;
        if request.expiry_time_period_ms < 0 {
            return Ok((vec![removal(token)], now.0));
        }
        if has_expired(token, now) {
            return Err(ErrorCode::DelegationTokenExpired);
        }
        Ok(set_expiry(token, now + request.expiry_time_period_ms))
    };
    match decided() {
        Ok((records, expiry_timestamp_ms)) => {
            Decision { records, answer: ExpireDelegationTokenResponse { expiry_timestamp_ms, ..Default::default() } }
        }
        Err(code) => Decision::only(ExpireDelegationTokenResponse { error_code: code.code(), ..Default::default() }),
    }
}

fn removal(token: &DelegationTokenRecord) -> MetadataRecord {
    MetadataRecord::RemoveDelegationTokenRecord(RemoveDelegationTokenRecord { token_id: token.token_id.clone() })
}

/// Removes expired tokens. The result is `true` if more remain than one operation may remove.
pub fn remove_expired_tokens(ctx: &Context<'_>, now: TimestampMs) -> Decision<bool> {
    let mut expired = ctx.image.delegation_tokens().filter(|token| has_expired(token, now));
    let records = expired.by_ref().take(MAX_RECORDS).map(removal).collect();
    Decision { records, answer: expired.next().is_some() }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::testing::Cluster;
    use super::super::{ConfigRules, Refusal};
    use super::*;
    use crate::metadata::{ConfigResource, MetadataImage};
    use logbus_wire::messages::create_delegation_token::CreatableRenewers;
    use logbus_wire::messages::create_topics::CreatableTopicConfigs;

    /// Config with a maximum token lifetime of 100 ms and a renewal period of 40 ms.
    struct TokensEnabled;

    impl ConfigRules for TokensEnabled {
        fn validate(&self, _: &MetadataImage, _: &ConfigResource, _: &BTreeMap<String, String>) -> Result<(), Refusal> {
            Ok(())
        }
        fn is_list(&self, _: ConfigKind, _: &str) -> bool {
            false
        }
        fn default_value(&self, _: ConfigKind, name: &str) -> Option<String> {
            let value = match name {
                "delegation.token.secret.key" => "[hidden]",
                "delegation.token.max.lifetime.ms" => "100",
                "delegation.token.expiry.time.ms" => "40",
                _ => return None,
            };
            Some(value.to_owned())
        }
        fn topic_configs(&self, _: &MetadataImage, _: &BTreeMap<String, String>) -> Vec<CreatableTopicConfigs> {
            Vec::new()
        }
    }

    fn user(name: &str) -> Principal {
        Principal { kind: "User".to_owned(), name: name.to_owned() }
    }

    struct Tokens(Cluster);

    impl Tokens {
        fn ctx(&self) -> Context<'_> {
            Context { rules: &TokensEnabled, ..self.0.ctx() }
        }

        fn create(&mut self, request: &CreateDelegationTokenRequest, requester: &str) -> CreateDelegationTokenResponse {
            let id = Uuid(1_000 + self.0.next_offset().get() as u128);
            let decision = create_token(&self.ctx(), request, &user(requester), TimestampMs(1_000), id);
            self.0.apply(&decision.records);
            decision.answer
        }

        fn renew(&mut self, id: &str, requester: &str, now: i64, renew_period_ms: i64) -> Result<i64, ErrorCode> {
            let request = RenewDelegationTokenRequest { hmac: id.to_owned().into(), renew_period_ms };
            let decision = renew_token(&self.ctx(), &request, &user(requester), TimestampMs(now));
            self.0.apply(&decision.records);
            let response = decision.answer;
            if response.error_code == 0 {
                Ok(response.expiry_timestamp_ms)
            } else {
                Err(ErrorCode::from_code(response.error_code))
            }
        }

        fn expire(&mut self, id: &str, requester: &str, now: i64, period: i64) -> Result<i64, ErrorCode> {
            let request = ExpireDelegationTokenRequest { hmac: id.to_owned().into(), expiry_time_period_ms: period };
            let decision = expire_token(&self.ctx(), &request, &user(requester), TimestampMs(now));
            self.0.apply(&decision.records);
            let response = decision.answer;
            if response.error_code == 0 {
                Ok(response.expiry_timestamp_ms)
            } else {
                Err(ErrorCode::from_code(response.error_code))
            }
        }
    }

    fn renewed_by(names: &[&str]) -> CreateDelegationTokenRequest {
        let renewer = |name: &&str| CreatableRenewers { principal_type: "User".into(), principal_name: (*name).into() };
        CreateDelegationTokenRequest { renewers: names.iter().map(renewer).collect(), ..Default::default() }
    }

    #[test]
    fn owner_is_the_requester_or_the_named_owner() {
        let mut tokens = Tokens(Cluster::with_brokers(1));
        let own = tokens.create(&renewed_by(&["bob"]), "alice");
        assert_eq!((own.error_code, own.principal_name.as_str()), (0, "alice"));
        assert_eq!([own.issue_timestamp_ms, own.expiry_timestamp_ms, own.max_timestamp_ms], [1_000, 1_040, 1_100]);
        let kind = Some("User".to_owned());
        let name = Some("carol".to_owned());
        let request = CreateDelegationTokenRequest {
            owner_principal_type: kind,
            owner_principal_name: name,
            max_lifetime_ms: 10,
            ..Default::default()
        };
        let for_another = tokens.create(&request, "alice");
        assert_eq!((for_another.principal_name.as_str(), for_another.expiry_timestamp_ms), ("carol", 1_010));
        assert_eq!(for_another.token_requester_principal_name, "alice");
        let kept: Vec<_> =
            tokens.0.image.delegation_tokens().map(|t| (t.owner.as_str(), t.requester.as_str())).collect();
        assert_eq!(kept, [("User:alice", "User:alice"), ("User:carol", "User:alice")]);
    }

    #[test]
    fn owner_and_renewers_can_renew_until_max_lifetime() {
        let mut tokens = Tokens(Cluster::with_brokers(1));
        let id = tokens.create(&renewed_by(&["bob"]), "alice").token_id;
        assert_eq!(tokens.renew(&id, "bob", 1_030, -1), Ok(1_070));
        assert_eq!(tokens.renew(&id, "alice", 1_050, 5), Ok(1_055));
        assert_eq!(tokens.renew(&id, "eve", 1_050, 5), Err(ErrorCode::DelegationTokenOwnerMismatch));
        assert_eq!(tokens.renew(&id, "alice", 1_056, 5), Err(ErrorCode::DelegationTokenExpired));
        assert_eq!(tokens.renew("x", "alice", 1_050, 5), Err(ErrorCode::DelegationTokenNotFound));
        let id = tokens.create(&renewed_by(&[]), "alice").token_id;
        assert_eq!(tokens.renew(&id, "alice", 1_040, -1), Ok(1_080));
        assert_eq!(tokens.renew(&id, "alice", 1_080, -1), Ok(1_100), "capped at the maximum lifetime");
    }

    #[test]
    fn expires_tokens_on_request_and_periodically() {
        let mut tokens = Tokens(Cluster::with_brokers(1));
        let [first, second, third] = [(); 3].map(|()| tokens.create(&renewed_by(&[]), "alice").token_id);
        assert_eq!(tokens.expire(&first, "eve", 1_000, -1), Err(ErrorCode::DelegationTokenOwnerMismatch));
        assert_eq!(tokens.expire(&first, "alice", 1_000, -1), Ok(1_000));
        assert_eq!(tokens.expire(&first, "alice", 1_000, -1), Err(ErrorCode::DelegationTokenNotFound));
        assert_eq!(tokens.expire(&second, "alice", 1_000, 7), Ok(1_007));
        assert_eq!(tokens.expire(&second, "alice", 1_008, 7), Err(ErrorCode::DelegationTokenExpired));
        let swept = remove_expired_tokens(&tokens.ctx(), TimestampMs(1_008));
        assert_eq!((swept.records.len(), swept.answer), (1, false));
        tokens.0.apply(&swept.records);
        assert_eq!(tokens.0.image.delegation_tokens().map(|t| &t.token_id).collect::<Vec<_>>(), [&third]);
    }

    #[test]
    fn requires_secret_key_and_authenticated_user() {
        let mut tokens = Tokens(Cluster::with_brokers(1));
        let anonymous = tokens.create(&renewed_by(&[]), "ANONYMOUS").error_code;
        assert_eq!(ErrorCode::from_code(anonymous), ErrorCode::DelegationTokenRequestNotAllowed);
        let request = renewed_by(&[]);
        let off = create_token(&tokens.0.ctx(), &request, &user("alice"), TimestampMs(0), Uuid(1_000));
        assert_eq!(ErrorCode::from_code(off.answer.error_code), ErrorCode::DelegationTokenAuthDisabled);
        let mut request = renewed_by(&["staff"]);
        request.renewers[0].principal_type = "Group".to_owned();
        let wrong = tokens.create(&request, "alice").error_code;
        assert_eq!(ErrorCode::from_code(wrong), ErrorCode::InvalidPrincipalType);
    }
}
