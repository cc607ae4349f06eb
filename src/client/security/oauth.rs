//! OAUTHBEARER: the token that a client shows, and the message it goes into (RFC 7628).
//!
//! `endpoint` gets tokens from an identity provider, by the `grant` that the settings describe and over `http`.
//! `provider_keys` gets the keys by which a listener checks such tokens.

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
use super::sasl::AwsLogin;
use crate::text_file::reason;
use crate::{ClientError, Properties, Result, read_text};
use endpoint::Endpoint;
use logbus_credentials::oauth::Bearer;
use logbus_model::TimestampMs;
pub use provider_keys::checker;
use settings::{Settings, TOKEN_URL, check_url};

/// What a client shows, and what it adds to that.
#[derive(Clone)]
pub struct Tokens {
    source: Source,
    extensions: Vec<(String, String)>,
}

/// Where tokens come from.
#[derive(Clone)]
enum Source {
    /// Made here, and signed by nobody: the module's options say what is in them.
    Unsecured(LoginModule),
    /// A file holds one (`sasl.oauthbearer.token.endpoint.url=file:…`); it is read anew at each login.
    File(String),
    /// An identity provider gives them.
    Endpoint(Arc<Endpoint>),
    /// An address of AWS, signed here.
    Aws(Arc<AwsLogin>),
}

/// The handler that fetches tokens, by its old and its new name.
const SECURED: &[&str] = &[
    "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
    "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
];

/// Amazon's handler.
const AWS: &str = "software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler";

const RETRIEVER: &str = "sasl.oauthbearer.jwt.retriever.class";

impl Tokens {
    /// Where the settings take tokens from.
    ///
    /// # Errors
    /// [`ClientError::Security`] for sources that are not supported.
    pub fn from_properties(properties: &Properties, module: LoginModule) -> Result<Tokens> {
        let handler = properties.get("sasl.login.callback.handler.class").filter(|class| !class.is_empty());
        let extensions = |prefix: &str| extensions(&module, prefix);
        match handler {
            None => {
                Ok(Tokens { extensions: extensions("unsecuredLoginExtension_")?, source: Source::Unsecured(module) })
            }
            Some(AWS) => Ok(Tokens { extensions: Vec::new(), source: Source::Aws(Arc::new(AwsLogin::of(&module))) }),
            Some(class) if SECURED.contains(&class) => {
                Ok(Tokens { extensions: extensions("extension_")?, source: Source::of_provider(properties, &module)? })
            }
            Some(class) => Err(ClientError::Security(format!(
                "sasl.login.callback.handler.class={class} is a Java class, and not supported"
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

    /// What the token says that is shown now, as far as a client can read it.
    pub async fn bearer(&self) -> Option<Bearer> {
        let mut token = self.token().await.ok()?;
        if token.ends_with('.') {
            // Nobody signed it, and a reader of tokens wants a signature that it does not look at.
            token.push_str("AA");
        }
        Bearer::of_own_token(&token, "scope", "sub").ok()
    }

    /// The token that is shown now.
    ///
    /// # Errors
    /// Why there is none, in words.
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
    /// What Kafka's handler does, by the class that retrieves tokens for it.
    fn of_provider(properties: &Properties, module: &LoginModule) -> Result<Source> {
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
                Endpoint::of(properties, module, false).map(Source::Endpoint)
            }
            ("JwtBearerJwtRetriever", None) => Endpoint::of(properties, module, true).map(Source::Endpoint),
            ("FileJwtRetriever", None) | ("ClientCredentialsJwtRetriever" | "JwtBearerJwtRetriever", Some(_)) => {
                Err(ClientError::Security(format!("{TOKEN_URL}={url} is no address for {RETRIEVER}={class}")))
            }
            _ => Err(ClientError::Security(format!("{RETRIEVER}={class} is a Java class, and not supported"))),
        }
    }
}

/// The options with a prefix, as Kafka allows them in the message.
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
