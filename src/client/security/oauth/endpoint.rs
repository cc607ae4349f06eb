//! A token endpoint client. It caches one token for the whole process and refreshes it shortly before it expires.

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use crate::security::jaas::LoginModule;
use crate::{Properties, Result};
use logbus_credentials::oauth::{Bearer, Renewal, Retries, request};
use logbus_model::TimestampMs;

use super::grant::Grant;
use super::http::Http;
use super::settings::{Settings, TOKEN_URL, check_url};

/// Maximum number of cached endpoints, for a process that authenticates with many identities.
const MAX_CACHED_ENDPOINTS: usize = 32;

/// Time for which a failure is cached, and the minimum time between refresh attempts.
const COOLDOWN: Duration = Duration::from_secs(10);

/// The cached endpoints. Clients with the same authentication config share one.
static ENDPOINTS: Mutex<Vec<Arc<Endpoint>>> = Mutex::new(Vec::new());

/// A token endpoint and its cached token.
pub struct Endpoint {
    /// The config that the endpoint was created from.
    config: (Properties, LoginModule),
    http: Http,
    grant: Grant,
    backoff: i64,
    backoff_max: i64,
    renewal: Renewal,
    scope_claim: String,
    subject_claim: String,
    cached: tokio::sync::Mutex<Option<std::result::Result<Token, Failure>>>,
}

struct Token {
    text: String,
    renew: TimestampMs,
    expires: TimestampMs,
}

struct Failure {
    message: String,
    until: Instant,
}

impl Endpoint {
    /// Returns the cached endpoint for this config, or creates one.
    ///
    /// # Errors
    /// [`ClientError`](crate::ClientError) for an invalid config.
    pub fn get_or_create(properties: &Properties, module: &LoginModule, is_assertion: bool) -> Result<Arc<Endpoint>> {
        let mut own = Properties::default();
        let names = ["sasl.", "ssl.", "oauthbearer."];
        for (name, value) in properties.iter().filter(|(name, _)| names.iter().any(|prefix| name.starts_with(prefix))) {
            own.set(name, value);
        }
        let config = (own, module.clone());
        let settings = Settings(&config.0);
        check_url(TOKEN_URL, settings.required(TOKEN_URL)?)?;
        if let Some(known) = ENDPOINTS.lock().iter().find(|known| known.config == config) {
            return Ok(Arc::clone(known));
        }
        let endpoint = Arc::new(Endpoint::new(config, is_assertion)?);
        let mut endpoints = ENDPOINTS.lock();
        if endpoints.len() == MAX_CACHED_ENDPOINTS {
            endpoints.remove(0);
        }
        endpoints.push(Arc::clone(&endpoint));
        Ok(endpoint)
    }

    pub(super) fn new(config: (Properties, LoginModule), is_assertion: bool) -> Result<Endpoint> {
        let (settings, module) = (Settings(&config.0), &config.1);
        let url = settings.required(TOKEN_URL)?;
        let get = |name: &str| settings.get(name).map(str::to_owned);
        let default = Renewal::default();
        let claim = |name: &str, default: &str| settings.get(name).unwrap_or(default).to_owned();
        Ok(Endpoint {
            http: Http::new(TOKEN_URL, url, &get, &module.options)?,
            grant: if is_assertion {
                Grant::jwt_bearer(settings)?
            } else {
                Grant::client_credentials(settings, module)?
            },
            backoff: settings.number("sasl.login.retry.backoff.ms", 100)?,
            backoff_max: settings.number("sasl.login.retry.backoff.max.ms", 10_000)?,
            renewal: Renewal {
                factor: settings.number("sasl.login.refresh.window.factor", default.factor)?,
                jitter: settings.number("sasl.login.refresh.window.jitter", default.jitter)?,
                least_seconds: settings.number::<u16>("sasl.login.refresh.min.period.seconds", 60)?.into(),
                buffer_seconds: settings.number::<u16>("sasl.login.refresh.buffer.seconds", 300)?.into(),
            },
            scope_claim: claim("sasl.oauthbearer.scope.claim.name", "scope"),
            subject_claim: claim("sasl.oauthbearer.sub.claim.name", "sub"),
            cached: tokio::sync::Mutex::default(),
            config,
        })
    }

    /// Returns a token to authenticate with. Callers wait for the first fetch. Later tokens are fetched in the
    /// background while the current one is still valid. `timeout` bounds the wait, including retries.
    ///
    /// # Errors
    /// A message if no token is available.
    pub async fn token(self: &Arc<Endpoint>, timeout: Duration) -> std::result::Result<String, String> {
        let started = Instant::now();
        let failed = |why: String| format!("cannot get a token from {}: {why}", self.http);
        let cached = tokio::time::timeout(timeout, self.cached.lock()).await;
        let mut cached = cached.map_err(|_| failed(timed_out(None, timeout)))?;
        let now = TimestampMs::now();
        match &mut *cached {
            Some(Ok(token)) if now < token.expires => {
                if now >= token.renew {
                    token.renew = now + COOLDOWN.as_millis() as i64;
                    let endpoint = Arc::clone(self);
                    tokio::spawn(async move {
                        if let Ok(next) = endpoint.fetch(&mut None).await {
                            *endpoint.cached.lock().await = Some(Ok(next));
                        }
                    });
                }
                return Ok(token.text.clone());
            }
            Some(Err(failure)) if Instant::now() < failure.until => return Err(failure.message.clone()),
            _ => {}
        }
        let mut first_error = None;
        let fetched =
            tokio::time::timeout(timeout.saturating_sub(started.elapsed()), self.fetch(&mut first_error)).await;
        let fetched = fetched.unwrap_or_else(|_| Err(timed_out(first_error, timeout)));
        // Cache timeouts too. Otherwise each further connection of a command would wait just as long.
        let fetched = fetched.map_err(|why| Failure { message: failed(why), until: Instant::now() + COOLDOWN });
        let result = fetched.as_ref().map(|token| token.text.clone()).map_err(|failure| failure.message.clone());
        *cached = Some(fetched);
        result
    }

    /// Requests a token with retries. `first` keeps the first error for a caller that stops waiting.
    async fn fetch(&self, first: &mut Option<String>) -> std::result::Result<Token, String> {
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
        let text = request::token_of(&response)?;
        let bearer = Bearer::of_own_token(&text, &self.scope_claim, &self.subject_claim)
            .map_err(|why| format!("the returned token is invalid: {why}"))?;
        let renew = self.renewal.at(&bearer, TimestampMs::now(), random_fraction());
        Ok(Token { text, renew, expires: bearer.expires })
    }
}

fn timed_out(first_error: Option<String>, timeout: Duration) -> String {
    let timeout = humantime::format_duration(timeout);
    match first_error {
        Some(error) => format!("{error} (retried for {timeout})"),
        None => format!("no response within {timeout}"),
    }
}

/// Returns a random number between 0 and 1, so that clients that start together do not refresh together.
fn random_fraction() -> f64 {
    let mut byte = [0; 1];
    let random = ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut byte);
    if random.is_ok() { f64::from(byte[0]) / 255.0 } else { 0.0 }
}
