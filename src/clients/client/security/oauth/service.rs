//! Tokens for an HTTP service, such as a Schema Registry.

use logbus_credentials::oauth::request::{self, Form};

use super::endpoint::{Endpoint, TokenFormat, login_configs};
use super::grant::Grant;
use super::http::Http;
use super::settings::{Settings, check_url_if_restricted};
use super::token::Token;
use super::{Source, TokenProvider, command};
use crate::security::cache::{Cache, Shared};
use crate::{ClientError, Properties, Result};

static ENDPOINTS: Shared<(String, Form, Properties), Token> = Shared::new();

impl TokenProvider {
    /// Gets tokens with the client credentials grant from `url`, the value of the config `name`. The provider may have
    /// a certificate from the system's CAs, or from the truststore in the `ssl.*` configs of `tls`.
    ///
    /// # Errors
    /// [`ClientError::Security`] for an invalid URL or an unusable truststore.
    pub fn with_client_secret(
        (name, url): (&str, &str),
        (id, secret): (&str, &str),
        scope: Option<&str>,
        tls: &Properties,
    ) -> Result<TokenProvider> {
        check_url_if_restricted(name, url)?;
        let config = (url.to_owned(), request::by_secret(id, secret, scope, false), login_configs(tls));
        let tokens = ENDPOINTS.get_or_create(&config, || {
            let settings = Settings(&config.2);
            let http = Http::new(name, url, &|name| settings.get(name).map(str::to_owned), &Default::default())?;
            let format = TokenFormat::Any { max_seconds: None };
            Endpoint::new(http, Grant::Fixed(config.1.clone()), format, settings).map(Cache::new)
        })?;
        Ok(TokenProvider { source: Source::Cached(tokens), extensions: Vec::new() })
    }

    /// Returns the source of the tokens for the brokers, or the token command if the brokers take no tokens.
    ///
    /// # Errors
    /// [`ClientError`] if neither is configured, or for an invalid config.
    pub fn inherited(properties: &Properties) -> Result<TokenProvider> {
        if properties.get("sasl.mechanism") == Some("OAUTHBEARER") {
            return TokenProvider::from_properties(properties);
        }
        let tokens = command::tokens(properties).ok_or_else(|| {
            ClientError::Config(
                "there is no token to inherit: set sasl.mechanism=OAUTHBEARER or a token command".into(),
            )
        })?;
        Ok(TokenProvider { source: Source::Cached(tokens), extensions: Vec::new() })
    }

    /// Returns the value of a SASL extension in the login module.
    pub fn extension(&self, name: &str) -> Option<&str> {
        self.extensions.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }
}
