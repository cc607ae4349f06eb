//! Requests to the identity provider: discovery, signing keys, tokens and UserInfo.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::http::Uri;
use parking_lot::Mutex;
use serde::Deserialize;

use super::{OidcConfig, text};
use crate::access::{unauthorized, unavailable};
use crate::http::public_url::form_encode;
use crate::{ApiResult, Problem};
use logbus_client::security::ProviderEndpoint;
use logbus_credentials::oauth::request::{Form, by_secret};
use logbus_credentials::oauth::{Jwt, KeySet, Object, TokenRules, object};
use logbus_model::{TimestampMs, visible_line};

/// Age at which the discovery document and the keys are fetched again, so that a revoked key stops working.
const MAX_AGE: Duration = Duration::from_secs(600);
/// Minimum time between two fetches. Anyone can cause one, with a token that names an unknown key.
const MIN_INTERVAL: Duration = Duration::from_secs(2);
const TIMEOUT_MS: &str = "10000";

/// An identity provider. Cheap to clone.
#[derive(Clone)]
pub(super) struct Provider(Arc<Shared>);

struct Shared {
    config: OidcConfig,
    discovery: ProviderEndpoint,
    /// The last successful fetch and its time. It stays in use while the provider is down.
    current: Mutex<Option<(Arc<Discovered>, Instant)>>,
    /// The end and the result of the last fetch. Locked during a fetch.
    last_fetch: tokio::sync::Mutex<Option<(Instant, ApiResult<Arc<Discovered>>)>>,
}

/// The provider's metadata (OpenID Connect Discovery 3), with its keys.
#[derive(Deserialize)]
pub(super) struct Discovered {
    pub(super) issuer: String,
    pub(super) authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
    claims_supported: Option<Vec<String>>,
    #[serde(skip)]
    keys: KeySet,
}

impl Discovered {
    pub(super) fn supports_claim(&self, name: &str) -> bool {
        self.claims_supported.iter().flatten().any(|claim| claim == name)
    }
}

/// The response of the token endpoint.
pub(super) struct Tokens {
    pub(super) id_token: String,
    access_token: Option<String>,
}

impl Provider {
    pub(super) fn new(config: OidcConfig) -> Result<Provider, String> {
        check_url(&config.issuer).map_err(|error| format!("access.oidc.issuer: {error}"))?;
        let url = format!("{}/.well-known/openid-configuration", config.issuer.trim_end_matches('/'));
        let discovery = endpoint(&config, &url)?;
        Ok(Provider(Arc::new(Shared { config, discovery, current: Mutex::default(), last_fetch: Default::default() })))
    }

    /// Returns the provider's metadata. Only the first call waits for the provider.
    pub(super) async fn discover(&self) -> ApiResult<Arc<Discovered>> {
        let Some((discovered, fetched_at)) = self.0.current.lock().clone() else { return self.refresh().await };
        if fetched_at.elapsed() > MAX_AGE && self.0.last_fetch.try_lock().is_ok() {
            let provider = self.clone();
            logbus_tasks::spawn(async move { provider.refresh().await.is_ok() });
        }
        Ok(discovered)
    }

    async fn refresh(&self) -> ApiResult<Arc<Discovered>> {
        let mut last_fetch = self.0.last_fetch.lock().await;
        if let Some((_, result)) = last_fetch.as_ref().filter(|(at, _)| at.elapsed() < MIN_INTERVAL) {
            return result.clone();
        }
        let result = self.fetch().await.map(Arc::new).map_err(failure);
        if let Ok(discovered) = &result {
            *self.0.current.lock() = Some((Arc::clone(discovered), Instant::now()));
        }
        *last_fetch = Some((Instant::now(), result.clone()));
        result
    }

    async fn fetch(&self) -> Result<Discovered, String> {
        let Shared { config, discovery, .. } = &*self.0;
        let mut discovered: Discovered = serde_json::from_slice(&send(discovery, None).await?)
            .map_err(|error| format!("{discovery} is not an OpenID Connect discovery document: {error}"))?;
        if discovered.issuer.trim_end_matches('/') != config.issuer.trim_end_matches('/') {
            let issuer = visible_line(&discovered.issuer);
            return Err(format!("{discovery} names the issuer {issuer}; set access.oidc.issuer to that URL"));
        }
        let urls = [&discovered.authorization_endpoint, &discovered.token_endpoint, &discovered.jwks_uri];
        urls.into_iter().chain(&discovered.userinfo_endpoint).try_for_each(|url| check_url(url))?;
        let keys = endpoint(config, &discovered.jwks_uri)?;
        discovered.keys = KeySet::parse(&send(&keys, None).await?).map_err(|error| format!("{keys}: {error}"))?;
        Ok(discovered)
    }

    /// Checks a token's signature, issuer, audience and lifetime, and returns its claims and its expiry time.
    pub(super) async fn validate(&self, token: &str, audience: &str) -> ApiResult<(Object, TimestampMs)> {
        let invalid = |reason: String| unauthorized(format!("authentication failed: {reason}"));
        let claims = Jwt::parse(token).map_err(|error| invalid(error.to_string()))?.claims;
        let discovered = self.discover().await?;
        let rules = TokenRules::from_settings(|name| match name {
            "sasl.oauthbearer.expected.audience" => Some(audience.to_owned()),
            "sasl.oauthbearer.expected.issuer" => Some(discovered.issuer.clone()),
            _ => None,
        });
        let rules = rules.map_err(Problem::internal)?;
        let mut checked = rules.check(token, &discovered.keys, TimestampMs::now());
        // The provider may have rotated its keys.
        if checked.as_ref().is_err_and(|refusal| refusal.missing_key.is_some()) {
            checked = rules.check(token, &self.refresh().await?.keys, TimestampMs::now());
        }
        Ok((claims, checked.map_err(|refusal| invalid(refusal.text))?.expires))
    }

    /// Exchanges an authorization code for tokens.
    pub(super) async fn redeem(
        &self,
        discovered: &Discovered,
        code: &str,
        redirect_uri: &str,
        code_verifier: &str,
    ) -> ApiResult<Tokens> {
        let config = &self.0.config;
        let mut fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", redirect_uri),
            ("code_verifier", code_verifier),
        ];
        let methods = discovered.token_endpoint_auth_methods_supported.as_ref();
        let supports_basic = methods.is_none_or(|all| all.iter().any(|method| method == "client_secret_basic"));
        let secret = config
            .client_secret
            .as_ref()
            .map(|secret| secret.read("the client secret"))
            .transpose()
            .map_err(failure)?;
        let authorization = match secret.as_deref() {
            Some(secret) if supports_basic => by_secret(&config.client_id, secret, None, true).authorization,
            secret => {
                fields.push(("client_id", &config.client_id));
                fields.extend(secret.map(|secret| ("client_secret", secret)));
                None
            }
        };
        let response =
            self.post(&discovered.token_endpoint, Form { authorization, body: form_encode(&fields) }).await?;
        let id_token = text(&response, "id_token").ok_or_else(|| failure("its response has no ID token".to_owned()))?;
        Ok(Tokens { id_token: id_token.to_owned(), access_token: text(&response, "access_token").map(str::to_owned) })
    }

    /// Returns the claims from the UserInfo endpoint, if there is one.
    pub(super) async fn user_info(&self, discovered: &Discovered, tokens: &Tokens) -> ApiResult<Option<Object>> {
        let (Some(url), Some(token)) = (&discovered.userinfo_endpoint, &tokens.access_token) else { return Ok(None) };
        // An empty form would have no Content-Length, which providers reject.
        let body = form_encode(&[("client_id", &self.0.config.client_id)]);
        self.post(url, Form { authorization: Some(format!("Bearer {token}")), body }).await.map(Some)
    }

    async fn post(&self, url: &str, form: Form) -> ApiResult<Object> {
        let endpoint = endpoint(&self.0.config, url).map_err(failure)?;
        let body = send(&endpoint, Some(&form)).await.map_err(failure)?;
        object(&body).map_err(|_| failure(format!("the response of {endpoint} is not a JSON object")))
    }
}

fn failure(cause: String) -> Problem {
    let message = format!("the request to the identity provider failed: {cause}");
    tracing::warn!("{message}");
    unavailable(message)
}

/// Sends a request, and returns the body of a successful response.
async fn send(endpoint: &ProviderEndpoint, form: Option<&Form>) -> Result<Vec<u8>, String> {
    let response = endpoint.request(form).await.map_err(|error| format!("{endpoint}: {}", error.message))?;
    if response.status == 200 {
        return Ok(response.body);
    }
    let body = object(&response.body).unwrap_or_default();
    let reason = describe_error(text(&body, "error"), text(&body, "error_description"));
    Err(format!("{endpoint} returned HTTP status {}: {reason}", response.status))
}

/// Formats an OAuth error response (RFC 6749, 4.1.2.1 and 5.2) as one short line.
pub(super) fn describe_error(error: Option<&str>, description: Option<&str>) -> String {
    let description = description.map(|text| format!(" ({text})")).unwrap_or_default();
    let text = format!("{}{description}", error.unwrap_or("no reason was given"));
    visible_line(&text[..text.floor_char_boundary(300)]).to_string()
}

fn endpoint(config: &OidcConfig, url: &str) -> Result<ProviderEndpoint, String> {
    let setting = |name: &str| match name {
        "ssl.truststore.location" => config.ca_file.as_ref().map(|path| path.display().to_string()),
        "ssl.truststore.type" => Some("PEM".to_owned()),
        "sasl.login.read.timeout.ms" => Some(TIMEOUT_MS.to_owned()),
        _ => None,
    };
    ProviderEndpoint::new("access.oidc.issuer", url, &setting, &BTreeMap::new()).map_err(|error| error.to_string())
}

/// Requires HTTPS for any other machine: altered responses would allow a sign-in as any user.
fn check_url(url: &str) -> Result<(), String> {
    let uri = url.parse::<Uri>().ok().filter(|_| url.is_ascii());
    let is_local = |host: &str| {
        host == "localhost" || host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
    };
    match uri.as_ref().and_then(|uri| uri.scheme_str().zip(uri.host())) {
        Some(("https", _)) => Ok(()),
        Some(("http", host)) if is_local(host) => Ok(()),
        _ => Err(format!("{} is not an https:// URL; plain HTTP is allowed only on loopback", visible_line(url))),
    }
}
