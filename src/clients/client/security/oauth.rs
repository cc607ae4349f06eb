//! OAUTHBEARER: the client's token and the SASL message that carries it (RFC 7628).
//!
//! `endpoint` gets tokens from an identity provider over `http`, using the configured `grant`, and `command` from a
//! user's command. `strimzi` and `service` configure endpoints from other settings than Kafka's. `provider_keys` fetches
//! the keys with which a listener validates tokens.

mod command;
mod endpoint;
mod grant;
mod http;
mod provider_keys;
mod proxy;
mod service;
mod settings;
mod strimzi;
mod token;
mod unsecured;

use std::sync::Arc;
use std::time::Duration;

use super::cache::Cache;
use super::jaas::LoginModule;
use super::sasl::{AwsAuthenticator, login_module};
use crate::text_file::reason;
use crate::{BoxFuture, ClientError, Properties, Result, read_text};
use endpoint::Endpoint;
pub use http::Http;
use logbus_credentials::oauth::Bearer;
use logbus_model::TimestampMs;
pub(crate) use provider_keys::create_validator;
use settings::{Settings, TOKEN_URL, check_url};
use token::Token;

/// A client's token source and SASL extensions.
#[derive(Clone)]
pub struct TokenProvider {
    source: Source,
    extensions: Vec<(String, String)>,
}

/// The source of tokens.
#[derive(Clone)]
enum Source {
    /// An unsigned token, built locally from the login module's options.
    Unsecured(LoginModule),
    /// A token that the user supplies.
    Given(Secret),
    /// The token endpoint of an identity provider, or a command.
    Cached(Arc<Cache<Token>>),
    /// An AWS URL, presigned locally.
    Aws(Arc<AwsAuthenticator>),
}

/// A secret in the config, or in a file that is read on each use.
#[derive(Clone)]
enum Secret {
    Text(String),
    File(String),
}

impl Secret {
    fn read(&self) -> std::result::Result<String, String> {
        match self {
            Secret::Text(text) => Ok(text.clone()),
            Secret::File(path) => {
                let text = read_text(path).map_err(|error| format!("cannot read {path}: {}", reason(&error)))?;
                Ok(text.trim().to_owned())
            }
        }
    }
}

/// The current and former class names of the handler that fetches tokens.
const SECURED_HANDLERS: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
];

/// Amazon's handler.
const AWS_HANDLER: &str = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";

const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";

impl TokenProvider {
    /// Selects the token source from the client properties. A token command replaces any callback handler, and needs no
    /// login module.
    ///
    /// # Errors
    /// [`ClientError::Security`] for an unsupported source.
    pub(crate) fn from_properties(properties: &Properties) -> Result<TokenProvider> {
        let Some(tokens) = command::tokens(properties) else {
            return TokenProvider::from_handler(properties, login_module(properties)?);
        };
        let extensions = match properties.get("sasl.jaas.config") {
            Some(_) => extensions(&login_module(properties)?, "extension_")?,
            None => Vec::new(),
        };
        Ok(TokenProvider { source: Source::Cached(tokens), extensions })
    }

    fn from_handler(properties: &Properties, module: LoginModule) -> Result<TokenProvider> {
        let handler = properties.get("sasl.login.callback.handler.class").filter(|class| !class.is_empty());
        let extensions = |prefix: &str| extensions(&module, prefix);
        match handler {
            None => Ok(TokenProvider {
                extensions: extensions("unsecuredLoginExtension_")?,
                source: Source::Unsecured(module),
            }),
            Some(AWS_HANDLER) => Ok(TokenProvider {
                extensions: Vec::new(),
                source: Source::Aws(Arc::new(AwsAuthenticator::from_module(&module).for_servers(properties))),
            }),
            Some(strimzi::HANDLER) => Ok(TokenProvider {
                extensions: extensions("oauth.sasl.extension.")?,
                source: strimzi::source(properties, &module)?,
            }),
            Some(class) if SECURED_HANDLERS.contains(&class) => Ok(TokenProvider {
                extensions: extensions("extension_")?,
                source: Source::from_retriever(properties, &module)?,
            }),
            Some(class) => Err(ClientError::Security(format!(
                "sasl.login.callback.handler.class={class} is not supported: logbus cannot load Java classes; set \
                 logbus.oauth.token.command to a command that prints a token"
            ))),
        }
    }

    /// Returns the client's first message. Waits at most `timeout` for an identity provider, including retries.
    pub(crate) async fn message(&self, timeout: Duration) -> std::result::Result<Vec<u8>, String> {
        let token = self.current(timeout).await?;
        let mut message = format!("n,,\u{1}auth=Bearer {}\u{1}", token.text);
        let configured = self.extensions.iter().filter(|(key, _)| token.extensions.iter().all(|(own, _)| own != key));
        for (key, value) in configured.chain(&token.extensions) {
            message.push_str(&format!("{key}={value}\u{1}"));
        }
        message.push('\u{1}');
        Ok(message.into_bytes())
    }

    /// Describes the identity, as far as it is known without a token.
    pub(crate) fn describe(&self) -> String {
        if let Source::Aws(login) = &self.source { login.describe() } else { "a token".to_owned() }
    }

    /// Returns the claims of the current token, if the client can parse it.
    pub(crate) async fn bearer(&self) -> Option<Bearer> {
        let mut token = self.token().await.ok()?;
        if token.ends_with('.') {
            // The token is unsigned. The parser requires a signature but does not verify it.
            token.push_str("AA");
        }
        Bearer::of_own_token(&token, "scope", "sub").ok()
    }

    /// Returns the current token.
    ///
    /// # Errors
    /// A message if no token is available.
    pub(crate) async fn token(&self) -> std::result::Result<String, String> {
        self.token_within(Duration::MAX).await
    }

    /// Like [`TokenProvider::token`], and waits at most `timeout`.
    pub fn token_within(&self, timeout: Duration) -> BoxFuture<'_, std::result::Result<String, String>> {
        Box::pin(async move { Ok(self.current(timeout).await?.text) })
    }

    async fn current(&self, timeout: Duration) -> std::result::Result<Token, String> {
        Ok(match &self.source {
            Source::Unsecured(module) => Token::new(unsecured::token(module, TimestampMs::now().0)?),
            Source::Given(secret) => Token::new(secret.read()?),
            Source::Cached(tokens) => tokens.get(timeout).await?,
            Source::Aws(login) => Token::new(login.token(timeout).await?),
        })
    }
}

impl Source {
    /// Selects the source by the JWT retriever class, as Kafka's handler does.
    fn from_retriever(properties: &Properties, module: &LoginModule) -> Result<Source> {
        let settings = Settings(properties);
        let class = settings.get(RETRIEVER).unwrap_or("DefaultJwtRetriever");
        let url = settings.required(TOKEN_URL)?;
        let path = url.strip_prefix("file:").map(|path| format!("/{}", path.trim_start_matches('/')));
        let name = class.strip_prefix("org.apache.kafka.common.security.oauthbearer.").unwrap_or(class);
        match (name, path) {
            ("DefaultJwtRetriever" | "FileJwtRetriever", Some(path)) => {
                check_url(TOKEN_URL, url)?;
                Ok(Source::Given(Secret::File(path)))
            }
            ("DefaultJwtRetriever" | "ClientCredentialsJwtRetriever", None) => {
                Endpoint::tokens(properties, module, false).map(Source::Cached)
            }
            ("JwtBearerJwtRetriever", None) => Endpoint::tokens(properties, module, true).map(Source::Cached),
            ("FileJwtRetriever", None) | ("ClientCredentialsJwtRetriever" | "JwtBearerJwtRetriever", Some(_)) => {
                Err(ClientError::Security(format!("{TOKEN_URL}={url} cannot be used with {RETRIEVER}={class}")))
            }
            _ => Err(ClientError::Security(format!(
                "{RETRIEVER}={class} is not supported: logbus cannot load Java classes"
            ))),
        }
    }
}

/// Returns the options with this prefix as SASL extensions, validated by Kafka's rules.
fn extensions(module: &LoginModule, prefix: &str) -> Result<Vec<(String, String)>> {
    let own = module.options.iter().filter_map(|(name, value)| Some((name.strip_prefix(prefix)?, value)));
    own.map(|(name, value)| extension(name, value).map_err(ClientError::Security)).collect()
}

fn extension(name: &str, value: &str) -> std::result::Result<(String, String), String> {
    let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic()) && name != "auth";
    let is_value =
        !value.is_empty() && value.bytes().all(|byte| matches!(byte, b'!'..=b'~' | b' ' | b'\t' | b'\r' | b'\n'));
    match (is_name, is_value) {
        (true, true) => Ok((name.to_owned(), value.to_owned())),
        (false, _) => Err(format!("Extension name {} is invalid", logbus_model::visible_line(name))),
        (true, false) => Err(format!("The value of extension {name} is invalid")),
    }
}

#[cfg(test)]
mod tests;
