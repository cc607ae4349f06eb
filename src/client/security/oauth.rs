//! OAUTHBEARER: the client's token and the SASL message that carries it (RFC 7628).
//!
//! `endpoint` gets tokens from an identity provider over `http`, using the configured `grant`. `provider_keys` fetches
//! the keys with which a listener validates such tokens.

mod endpoint;
mod grant;
mod http;
mod provider_keys;
mod proxy;
mod settings;
mod unsecured;

use std::sync::Arc;
use std::time::Duration;

use super::jaas::LoginModule;
use super::sasl::AwsAuthenticator;
use crate::text_file::reason;
use crate::{ClientError, Properties, Result, read_text};
use endpoint::Endpoint;
pub use http::Http;
use logbus_credentials::oauth::Bearer;
use logbus_model::TimestampMs;
pub use provider_keys::create_validator;
use settings::{Settings, TOKEN_URL, check_url};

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
    /// A file (`sasl.oauthbearer.token.endpoint.url=file:…`), which is reread on each authentication.
    File(String),
    /// The token endpoint of an identity provider.
    Endpoint(Arc<Endpoint>),
    /// An AWS URL, presigned locally.
    Aws(Arc<AwsAuthenticator>),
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
    /// Selects the token source from the client properties.
    ///
    /// # Errors
    /// [`ClientError::Security`] for an unsupported source.
    pub fn from_properties(properties: &Properties, module: LoginModule) -> Result<TokenProvider> {
        let handler = properties.get("sasl.login.callback.handler.class").filter(|class| !class.is_empty());
        let extensions = |prefix: &str| extensions(&module, prefix);
        match handler {
            None => Ok(TokenProvider {
                extensions: extensions("unsecuredLoginExtension_")?,
                source: Source::Unsecured(module),
            }),
            Some(AWS_HANDLER) => Ok(TokenProvider {
                extensions: Vec::new(),
                source: Source::Aws(Arc::new(AwsAuthenticator::from_module(&module))),
            }),
            Some(class) if SECURED_HANDLERS.contains(&class) => Ok(TokenProvider {
                extensions: extensions("extension_")?,
                source: Source::from_retriever(properties, &module)?,
            }),
            Some(class) => Err(ClientError::Security(format!(
                "sasl.login.callback.handler.class={class} is not supported: logbus cannot load Java classes"
            ))),
        }
    }

    /// Returns the client's first message. Waits at most `timeout` for an identity provider, including retries.
    pub async fn message(&self, timeout: Duration) -> std::result::Result<Vec<u8>, String> {
        let token = self.token_within(timeout).await?;
        let mut message = format!("n,,\u{1}auth=Bearer {token}\u{1}");
        for (key, value) in &self.extensions {
            message.push_str(&format!("{key}={value}\u{1}"));
        }
        message.push('\u{1}');
        Ok(message.into_bytes())
    }

    /// Returns the claims of the current token, if the client can parse it.
    pub async fn bearer(&self) -> Option<Bearer> {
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
    pub async fn token(&self) -> std::result::Result<String, String> {
        self.token_within(Duration::MAX).await
    }

    async fn token_within(&self, timeout: Duration) -> std::result::Result<String, String> {
        Ok(match &self.source {
            Source::Unsecured(module) => unsecured::token(module, TimestampMs::now().0)?,
            Source::File(path) => {
                let text = read_text(path).map_err(|error| format!("cannot read {path}: {}", reason(&error)))?;
                text.trim().to_owned()
            }
            Source::Endpoint(endpoint) => endpoint.token(timeout).await?,
            Source::Aws(login) => login.token().await?,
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
                Ok(Source::File(path))
            }
            ("DefaultJwtRetriever" | "ClientCredentialsJwtRetriever", None) => {
                Endpoint::get_or_create(properties, module, false).map(Source::Endpoint)
            }
            ("JwtBearerJwtRetriever", None) => Endpoint::get_or_create(properties, module, true).map(Source::Endpoint),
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
    own.map(|(name, value)| {
        let is_name = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphabetic()) && name != "auth";
        let is_value =
            !value.is_empty() && value.bytes().all(|byte| matches!(byte, b'!'..=b'~' | b' ' | b'\t' | b'\r' | b'\n'));
        match (is_name, is_value) {
            (true, true) => Ok((name.to_owned(), value.clone())),
            (false, _) => Err(ClientError::Security(format!("Extension name {name} is invalid"))),
            (true, false) => Err(ClientError::Security(format!("The value of extension {name} is invalid"))),
        }
    })
    .collect()
}

#[cfg(test)]
mod tests;
