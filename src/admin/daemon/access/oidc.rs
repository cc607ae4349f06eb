//! OpenID Connect: the authorization code flow with PKCE (OpenID Connect Core 3.1, RFC 7636) for browsers, and bearer
//! tokens for scripts.

mod pending;
mod provider;

use std::path::PathBuf;

use axum::http::HeaderMap;
use axum::response::{IntoResponse as _, Redirect, Response};
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::Value;

use self::pending::PendingLogin;
use self::provider::{Discovered, Provider};
use super::cookies::Cookie;
use super::credentials::SecretKey;
use super::{GrantTable, Identity, OTHER_PROCESS, UserOrigin, unauthorized};
use crate::ApiResult;
use crate::http::public_url::{Site, form_encode};
use logbus_client::Secret;
use logbus_credentials::oauth::{Object, base64_url};
use logbus_model::TimestampMs;

const EMAIL_VERIFIED: &str = "email_verified";

/// The daemon's registration at an identity provider.
#[derive(Clone)]
pub struct OidcConfig {
    /// The issuer URL, below which the discovery document is found.
    pub issuer: String,
    /// The client ID.
    pub client_id: String,
    /// The client secret. A public client has none.
    pub client_secret: Option<Secret>,
    /// The scopes to request in addition to `openid`.
    pub scopes: Vec<String>,
    /// The audience of bearer tokens.
    pub audience: String,
    /// The claim with the user name. By default, this is a verified `email`, or else `sub`.
    pub user_claim: Option<String>,
    /// The claim with the user's groups.
    pub groups_claim: String,
    /// A PEM file with CAs to trust in addition to the system's.
    pub ca_file: Option<PathBuf>,
}

/// An OpenID Connect client.
pub struct Oidc {
    config: OidcConfig,
    grants: GrantTable,
    provider: Provider,
    /// Holds the pending login of a browser.
    cookie: Cookie,
    key: SecretKey,
}

/// The query with which the provider sends the browser back.
#[derive(Default, Deserialize)]
pub(super) struct Callback {
    state: Option<String>,
    code: Option<String>,
    iss: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

impl Oidc {
    /// Creates a client. It first contacts the provider when a user signs in.
    ///
    /// # Errors
    /// Returns a message if the issuer is not an HTTPS URL, or the CA file is unusable.
    pub fn new(config: OidcConfig, grants: GrantTable) -> Result<Oidc, String> {
        let provider = Provider::new(config.clone())?;
        Ok(Oidc { config, grants, provider, cookie: Cookie::lax("oidc"), key: SecretKey::generate()? })
    }

    /// Redirects a browser to the provider. `next` is the console's route to open afterwards.
    pub(super) async fn begin(&self, site: &Site, next: &str) -> ApiResult<Response> {
        let endpoint = self.provider.discover().await?.authorization_endpoint.clone();
        let login = PendingLogin::new(next, TimestampMs::now())?;
        let scopes = self.config.scopes.iter().filter(|scope| *scope != "openid");
        let query = form_encode(&[
            ("response_type", "code"),
            ("client_id", &self.config.client_id),
            ("redirect_uri", &redirect_uri(site)),
            ("scope", &scopes.fold("openid".to_owned(), |all, scope| format!("{all} {scope}"))),
            ("state", &login.state),
            ("nonce", &login.nonce(&self.key)),
            ("code_challenge", &base64_url(digest(&SHA256, login.code_verifier(&self.key).as_bytes()).as_ref())),
            ("code_challenge_method", "S256"),
        ]);
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        let mut response = Redirect::to(&format!("{endpoint}{separator}{query}")).into_response();
        self.cookie.set(&mut response, site, &login.seal(&self.key), pending::LIFETIME);
        Ok(response)
    }

    /// Completes a login, and returns the user and the console's route to open.
    pub(super) async fn finish(
        &self,
        site: &Site,
        request: &HeaderMap,
        callback: Callback,
    ) -> ApiResult<(Identity, String)> {
        let open = |sealed| PendingLogin::open(sealed, &self.key, TimestampMs::now());
        let has_state = |login: &PendingLogin| callback.state.as_ref() == Some(&login.state);
        let login = self.cookie.values(request).filter_map(open).find(has_state).ok_or_else(|| {
            unauthorized(match self.cookie.has_only_foreign(request) {
                true => format!("this process did not start the sign-in; {OTHER_PROCESS}"),
                false => {
                    "the sign-in has expired, or was started in another tab or at another address; try again".into()
                }
            })
        })?;
        let Some(code) = callback.code.filter(|_| callback.error.is_none()) else {
            let reason = provider::describe_error(callback.error.as_deref(), callback.error_description.as_deref());
            return Err(unauthorized(format!("the identity provider refused the sign-in: {reason}")));
        };
        let discovered = self.provider.discover().await?;
        // RFC 9207.
        if callback.iss.is_some_and(|issuer| issuer != discovered.issuer) {
            return Err(unauthorized("the response comes from another identity provider"));
        }
        let verifier = login.code_verifier(&self.key);
        let tokens = self.provider.redeem(&discovered, &code, &redirect_uri(site), &verifier).await?;
        let (mut claims, _) = self.provider.validate(&tokens.id_token, &self.config.client_id).await?;
        if !text(&claims, "nonce").is_some_and(|nonce| self.key.are_equal(nonce, &login.nonce(&self.key))) {
            return Err(unauthorized("the ID token belongs to another sign-in: its nonce does not match"));
        }
        if text(&claims, "azp").is_some_and(|party| party != self.config.client_id) {
            return Err(unauthorized("the ID token was issued to another client"));
        }
        // Some providers return these claims only from the UserInfo endpoint.
        let user_claim = self.config.user_claim.as_deref().unwrap_or("email");
        let lacks_flag = user_claim == "email" && !claims.contains_key(EMAIL_VERIFIED);
        let lacks_user = lacks_flag || claim(&claims, user_claim).is_none();
        let lacks_groups = !self.grants.groups.is_empty() && claim(&claims, &self.config.groups_claim).is_none();
        if (lacks_user || lacks_groups)
            && let Some(mut all) = self.provider.user_info(&discovered, &tokens).await?
        {
            if all.get("sub") != claims.get("sub") {
                return Err(unauthorized("the UserInfo response describes another user than the ID token"));
            }
            // The flag belongs to the address beside it.
            if lacks_flag && all.contains_key("email") {
                claims.remove("email");
            }
            all.extend(claims);
            claims = all;
        }
        Ok((self.identity(&claims, &discovered)?, login.next))
    }

    pub(super) fn clear_cookie(&self, site: &Site, response: &mut Response) {
        self.cookie.clear(response, site);
    }

    /// Returns the user of a bearer token.
    pub(super) async fn check_bearer(&self, token: &str) -> ApiResult<Identity> {
        let (claims, expires_at) = self.provider.validate(token, &self.config.audience).await?;
        Ok(Identity { expires_at: Some(expires_at), ..self.identity(&claims, &*self.provider.discover().await?)? })
    }

    fn identity(&self, claims: &Object, provider: &Discovered) -> ApiResult<Identity> {
        // A provider that has the flag may leave it out of a token, and then nothing shows who owns the address.
        let is_by_email = self.config.user_claim.as_deref() == Some("email");
        if is_by_email && provider.supports_claim(EMAIL_VERIFIED) && !claims.contains_key(EMAIL_VERIFIED) {
            return Err(unauthorized(
                "the token has no `email_verified` claim; add it to the token at the provider, or change \
                 access.oidc.user_claim",
            ));
        }
        // Entra replaces a long list of groups with a link.
        let is_linked = claims.get("_claim_names").is_some_and(|names| !names[&self.config.groups_claim].is_null());
        if is_linked && !self.grants.groups.is_empty() {
            return Err(unauthorized(
                "the user has more groups than fit into a token; at the provider, send only the groups that are \
                 assigned to this application, or use its roles",
            ));
        }
        let groups = match claim(claims, &self.config.groups_claim) {
            Some(Value::String(group)) => vec![group.clone()],
            Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
            _ => Vec::new(),
        };
        self.grants.identity(user_name(claims, self.config.user_claim.as_deref())?, UserOrigin::Provider, &groups)
    }
}

fn redirect_uri(site: &Site) -> String {
    format!("{}/api/oidc/callback", site.url)
}

/// Returns a claim by its name, or by a path such as `realm_access.roles`.
fn claim<'a>(claims: &'a Object, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        let mut steps = name.split('.');
        let first = claims.get(steps.next()?)?;
        steps.try_fold(first, |value, step| value.get(step))
    })
}

fn text<'a>(claims: &'a Object, name: &str) -> Option<&'a str> {
    claim(claims, name)?.as_str().filter(|text| !text.is_empty())
}

/// Returns the user name. Roles are granted by name, so it must not be an address that anyone could have entered.
fn user_name<'a>(claims: &'a Object, configured: Option<&str>) -> ApiResult<&'a str> {
    // Some providers send the boolean as a string.
    let is_verified = claims.get(EMAIL_VERIFIED).map(|verified| *verified == true || *verified == "true");
    let name = match configured {
        Some("email") if is_verified == Some(false) => {
            return Err(unauthorized("the identity provider has not verified the user's email address"));
        }
        Some(name) => name,
        None if is_verified == Some(true) && text(claims, "email").is_some() => "email",
        None => "sub",
    };
    text(claims, name).ok_or_else(|| {
        unauthorized(format!("the token has no `{name}` claim; check access.oidc.user_claim and scopes"))
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_unverified_email_address_is_never_the_user_name() {
        let name = |verified: Option<Value>, configured| {
            let mut claims = json!({"sub": "17", "email": "ann@example.org", "a": {"b": "nested"}});
            verified.into_iter().for_each(|verified| claims["email_verified"] = verified);
            user_name(claims.as_object().unwrap(), configured).ok().map(str::to_owned)
        };
        assert_eq!(name(Some(json!(true)), None).unwrap(), "ann@example.org");
        assert_eq!(name(Some(json!(false)), None).unwrap(), "17");
        assert_eq!(name(None, None).unwrap(), "17");
        assert_eq!(name(None, Some("email")).unwrap(), "ann@example.org");
        assert_eq!(name(Some(json!("false")), Some("email")), None);
        assert_eq!(name(None, Some("a.b")).unwrap(), "nested");
        assert_eq!(name(None, Some("upn")), None);
    }
}
