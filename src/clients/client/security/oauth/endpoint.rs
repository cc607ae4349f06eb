//! A token endpoint client.

use std::sync::Arc;
use std::time::Duration;

use crate::security::cache::{Cache, Lease, Shared, Source};
use crate::security::jaas::LoginModule;
use crate::{BoxFuture, Properties, Result};
use logbus_credentials::oauth::{Bearer, Renewal, Retries, request};
use logbus_model::TimestampMs;

use super::grant::Grant;
use super::http::Http;
use super::settings::{Settings, TOKEN_URL, check_url};
use super::token::Token;

/// The endpoints of Kafka's handler. Clients with the same authentication config share one.
static ENDPOINTS: Shared<(Properties, LoginModule), Token> = Shared::new();

/// A token endpoint.
pub(crate) struct Endpoint {
    http: Http,
    grant: Grant,
    format: TokenFormat,
    backoff: i64,
    backoff_max: i64,
    renewal: Renewal,
}

/// The tokens that a client accepts from its provider.
pub(crate) enum TokenFormat {
    /// A JWT with the claims that Kafka's client requires.
    Kafka { scope_claim: String, subject_claim: String },
    /// Any token, which is used for at most `max_seconds`.
    Any { max_seconds: Option<i64> },
}

/// Returns the configs that affect requests to an identity provider.
pub(crate) fn login_configs(properties: &Properties) -> Properties {
    let prefixes = ["sasl.", "ssl.", "oauthbearer."];
    let own = properties.iter().filter(|(name, _)| prefixes.iter().any(|prefix| name.starts_with(prefix)));
    own.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

impl Endpoint {
    /// Returns the tokens for the config of Kafka's handler.
    ///
    /// # Errors
    /// [`ClientError`](crate::ClientError) for an invalid config.
    pub fn tokens(properties: &Properties, module: &LoginModule, is_assertion: bool) -> Result<Arc<Cache<Token>>> {
        let config = (login_configs(properties), module.clone());
        check_url(TOKEN_URL, Settings(&config.0).required(TOKEN_URL)?)?;
        ENDPOINTS.get_or_create(&config, || Endpoint::for_kafka(&config.0, module, is_assertion).map(Cache::new))
    }

    pub(super) fn for_kafka(properties: &Properties, module: &LoginModule, is_assertion: bool) -> Result<Endpoint> {
        let settings = Settings(properties);
        let get = |name: &str| settings.get(name).map(str::to_owned);
        let http = Http::new(TOKEN_URL, settings.required(TOKEN_URL)?, &get, &module.options)?;
        let grant =
            if is_assertion { Grant::jwt_bearer(settings) } else { Grant::client_credentials(settings, module) };
        let claim = |name: &str, default: &str| settings.get(name).unwrap_or(default).to_owned();
        let format = TokenFormat::Kafka {
            scope_claim: claim("sasl.oauthbearer.scope.claim.name", "scope"),
            subject_claim: claim("sasl.oauthbearer.sub.claim.name", "sub"),
        };
        Endpoint::new(http, grant?, format, settings)
    }

    /// Creates an endpoint with the retries and the refresh schedule of `sasl.login.*`.
    pub fn new(http: Http, grant: Grant, format: TokenFormat, settings: Settings<'_>) -> Result<Endpoint> {
        let default = Renewal::default();
        Ok(Endpoint {
            http,
            grant,
            format,
            backoff: settings.number("sasl.login.retry.backoff.ms", 100)?,
            backoff_max: settings.number("sasl.login.retry.backoff.max.ms", 10_000)?,
            renewal: Renewal {
                factor: settings.number("sasl.login.refresh.window.factor", default.factor)?,
                jitter: settings.number("sasl.login.refresh.window.jitter", default.jitter)?,
                least_seconds: settings.number::<u16>("sasl.login.refresh.min.period.seconds", 60)?.into(),
                buffer_seconds: settings.number::<u16>("sasl.login.refresh.buffer.seconds", 300)?.into(),
            },
        })
    }

    /// Requests a token with retries.
    async fn request(&self, first: &mut Option<String>) -> std::result::Result<Lease<Token>, String> {
        let form = self.grant.form(TimestampMs::now())?;
        let mut retries = Retries::new(self.backoff, self.backoff_max, TimestampMs::steady().0);
        let response = loop {
            let (why, is_final) = match self.http.request(Some(&form)).await {
                Ok(response) if matches!(response.status, 200 | 201) && !response.body.is_empty() => {
                    break response.body;
                }
                Ok(response) => {
                    let mut why = format!("HTTP status {}", response.status);
                    let reason = request::reason(&response.body);
                    if !reason.is_empty() {
                        why.push_str(&format!(": {reason}"));
                    }
                    (why, request::is_final(response.status))
                }
                Err(error) => (error.message, error.is_permanent),
            };
            if is_final {
                return Err(why);
            }
            let pause = retries.pause(TimestampMs::steady().0);
            let first = first.get_or_insert(why);
            match pause {
                Some(pause) => tokio::time::sleep(Duration::from_millis(pause.unsigned_abs())).await,
                None => return Err(first.clone()),
            }
        };
        let token = Token::new(request::token_of(&response)?);
        match &self.format {
            TokenFormat::Kafka { scope_claim, subject_claim } => {
                let bearer = Bearer::of_own_token(&token.text, scope_claim, subject_claim)
                    .map_err(|why| format!("the returned token is invalid: {why}"))?;
                Ok(Lease::new(token, bearer.issued, bearer.expires, &self.renewal))
            }
            TokenFormat::Any { max_seconds } => {
                token.lease(&serde_json::from_slice(&response).unwrap_or_default(), *max_seconds, &self.renewal)
            }
        }
    }
}

impl Source<Token> for Endpoint {
    fn fetch<'a>(&'a self, first: &'a mut Option<String>) -> BoxFuture<'a, std::result::Result<Lease<Token>, String>> {
        Box::pin(self.request(first))
    }

    fn failure_prefix(&self) -> String {
        format!("cannot get a token from {}", self.http)
    }
}
