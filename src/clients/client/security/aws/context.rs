//! The environment in which `reqsign` runs: our HTTP client, `ring`, files and environment variables.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use logbus_credentials::aws::Ring;
use parking_lot::Mutex;
use reqsign_core::{Context, Error, FileRead, HttpSend, Result, StaticEnv};

use crate::security::aws::{Config, Host, Location, Request};

/// Sends the requests of one call to a provider, and keeps the cause of the last failure.
#[derive(Clone)]
pub(crate) struct Transport {
    host: Arc<dyn Host>,
    location: Location,
    config: Config,
    failure: Arc<Mutex<Option<String>>>,
}

impl std::fmt::Debug for Transport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Transport").finish_non_exhaustive()
    }
}

impl Transport {
    pub fn new(host: Arc<dyn Host>, location: Location, config: Config) -> Transport {
        Transport { host, location, config, failure: Arc::default() }
    }

    pub const fn location(&self) -> Location {
        self.location
    }

    pub fn take_failure(&self) -> Option<String> {
        self.failure.lock().take()
    }

    pub fn context(&self) -> Context {
        // `reqsign`'s own reader panics on a variable that is not UTF-8.
        let mut envs: HashMap<String, String> = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
            .filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty())
            .collect();
        envs.insert("AWS_PROFILE".to_owned(), self.config.profile.clone());
        let env = StaticEnv { home_dir: std::env::var_os("HOME").map(Into::into), envs };
        Context::new().with_env(env).with_file_read(Files).with_crypto(Ring).with_http_send(self.clone())
    }

    /// Applies the configured SSO endpoints, which `reqsign` does not read. These requests are not signed.
    fn redirect(&self, request: &mut Request) -> std::result::Result<(), String> {
        let host = request.uri().host().filter(|host| host.ends_with(".amazonaws.com")).unwrap_or_default();
        let endpoint = match host.split_once('.') {
            Some(("portal", _)) => &self.config.sso_endpoint,
            Some(("oidc", _)) => &self.config.sso_oidc_endpoint,
            _ => &None,
        };
        if let (Some(endpoint), Some(path)) = (endpoint, request.uri().path_and_query()) {
            let uri = format!("{}{path}", endpoint.trim_end_matches('/')).parse();
            *request.uri_mut() = uri.map_err(|_| "the configured endpoint is not a valid URL")?;
        }
        Ok(())
    }

    async fn exchange(&self, mut request: Request) -> std::result::Result<http::Response<Bytes>, String> {
        self.redirect(&mut request)?;
        let (status, body) = self.host.send(request, self.location).await?;
        http::Response::builder().status(status).body(body.into()).map_err(|error| error.to_string())
    }
}

impl HttpSend for Transport {
    async fn http_send(&self, request: Request) -> Result<http::Response<Bytes>> {
        self.exchange(request).await.map_err(|why| {
            *self.failure.lock() = Some(why.clone());
            Error::unexpected(why)
        })
    }
}

#[derive(Debug)]
struct Files;

impl FileRead for Files {
    async fn file_read(&self, path: &str) -> Result<Vec<u8>> {
        Ok(std::fs::read(path)?)
    }
}
