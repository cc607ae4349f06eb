//! Fetches an identity provider's JWKS keys for a listener that accepts its tokens.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;

use crate::{ClientError, Result};
use logbus_credentials::oauth::{KeyRefreshSchedule, TokenChecker, TokenRules};

use super::http::Http;
use super::settings::check_url;

const KEYS_URL: &str = "sasl.oauthbearer.jwks.endpoint.url";

/// Number of fetch attempts at startup. `MAX_BACKOFF` limits the delay between them.
const STARTUP_ATTEMPTS: u32 = 4;
const MAX_BACKOFF: Duration = Duration::from_secs(1);

const REQUIRES_KEYS: &str = "The OAuth validator for the broker requires \"sasl.oauthbearer.jwks.endpoint.url\" to be \
    configured so that JWT signatures can be verified, but it was not set. Set \"sasl.oauthbearer.jwks.endpoint.url\" to the \
    OAuth/OIDC provider's JWKS endpoint URL for this listener.";

/// Creates a listener's token validator, and refreshes its keys until it is dropped.
pub(crate) async fn create_validator(
    get: impl Fn(&str) -> Option<String>,
    options: &BTreeMap<String, String>,
    log: impl Fn(&str) + Send + 'static,
) -> Result<Arc<TokenChecker>> {
    let get = |name: &str| get(name).map(|text| text.trim().to_owned()).filter(|text| !text.is_empty());
    let url = get(KEYS_URL).ok_or_else(|| ClientError::Security(REQUIRES_KEYS.into()))?;
    check_url(KEYS_URL, &url)?;
    create_validator_for_url(url, &get, options, log).await
}

/// Like [`create_validator`], for a URL that is already known to be allowed.
pub(super) async fn create_validator_for_url(
    url: String,
    get: &dyn Fn(&str) -> Option<String>,
    options: &BTreeMap<String, String>,
    log: impl Fn(&str) + Send + 'static,
) -> Result<Arc<TokenChecker>> {
    let rules = TokenRules::from_settings(get).map_err(ClientError::Security)?;
    if let Some(path) = url.strip_prefix("file:") {
        let path = format!("/{}", path.trim_start_matches('/'));
        return TokenChecker::of_file(rules, path).map(Arc::new).map_err(ClientError::Security);
    }
    let keeper = KeyRefreshSchedule::from_settings(get).map_err(ClientError::Config)?;
    let http = Http::new(KEYS_URL, &url, get, options)?;
    // A pending wakeup absorbs all later ones.
    let (wake, woken) = mpsc::channel(1);
    let checker = Arc::new(TokenChecker::of_endpoint(rules, keeper, move || {
        let _ = wake.try_send(());
    }));
    // Without keys the listener would reject every client, so startup fails, as in Kafka.
    let mut tries = 1;
    while let Err(why) = fetch(&http, &checker).await {
        if tries == STARTUP_ATTEMPTS {
            return Err(ClientError::Security(format!("cannot fetch the JWKS keys from {http}: {why}")));
        }
        tries += 1;
        let pause = checker.wait().unwrap_or_default().unsigned_abs();
        tokio::time::sleep(Duration::from_millis(pause).min(MAX_BACKOFF)).await;
    }
    logbus_tasks::spawn(refresh_keys(http, Arc::downgrade(&checker), woken, log));
    Ok(checker)
}

async fn refresh_keys(
    http: Http,
    checker: std::sync::Weak<TokenChecker>,
    mut woken: mpsc::Receiver<()>,
    log: impl Fn(&str) + Send + 'static,
) {
    let mut is_failing = false;
    while let Some(wait) = checker.upgrade().and_then(|checker| checker.wait()) {
        if wait > 0 {
            tokio::select! {
                () = tokio::time::sleep(Duration::from_millis(wait.unsigned_abs())) => {}
                // The channel closes when the validator is dropped.
                woken = woken.recv() => if woken.is_none() { return },
            }
            continue;
        }
        let Some(checker) = checker.upgrade() else { return };
        // Log an outage twice: when it starts and when it ends.
        match fetch(&http, &checker).await {
            Ok(()) if is_failing => {
                is_failing = false;
                log(&format!("the JWKS endpoint {http} is available again"));
            }
            Err(why) if !is_failing => {
                is_failing = true;
                log(&format!("cannot fetch the JWKS keys from {http}, keeping the cached keys: {why}"));
            }
            _ => {}
        }
    }
}

async fn fetch(http: &Http, checker: &TokenChecker) -> std::result::Result<(), String> {
    let response = http.request(None).await.map_err(|error| error.message).and_then(|response| match response.status {
        200 => Ok(response.body),
        status => Err(format!("HTTP status {status}")),
    });
    checker.fetched(response)
}
