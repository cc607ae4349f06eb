//! SASL over Kafka's own requests (KIP-43, KIP-152): which mechanism, then its messages.
//!
//! It and `oauth` name each other: that mechanism is chosen here, and may sign its tokens with the AWS login of here.

mod aws;

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use super::jaas::{self, JaasFile, LoginModule};
use super::oauth::{self, Tokens};
use super::tls::host_of;
use crate::{ClientError, Properties, Result};
use logbus_credentials::oauth::{Bearer, TokenChecker};
use logbus_credentials::{Scram, aws as aws_credentials};
use logbus_model::{ErrorCode, ScramMechanism, base64_encode};
use logbus_wire::messages::sasl_authenticate::SaslAuthenticateRequest;
use logbus_wire::messages::sasl_handshake::SaslHandshakeRequest;
use logbus_wire::schema::Request;

pub(super) use aws::AwsLogin;
pub(super) use logbus_config::system_property as java_property;

/// Why a broker does not know who we are.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SaslFailure {
    /// The listener does not take the mechanism.
    #[error("the listener does not take this mechanism, but {}", .0.join(", "))]
    Mechanism(Vec<String>),
    /// The listener takes everybody.
    #[error("the listener does not speak SASL")]
    NotSasl,
    /// The broker said no.
    #[error("{0}")]
    Refused(String),
    /// The broker answered what SASL does not allow.
    #[error("the broker is not to be trusted: {0}")]
    Dishonest(String),
}

impl SaslFailure {
    /// What the operator can do about it.
    pub fn hint(&self) -> String {
        match self {
            SaslFailure::Mechanism(_) => "set sasl.mechanism to one that the listener takes".into(),
            SaslFailure::NotSasl => {
                "security.protocol=PLAINTEXT or SSL is for such a listener; is it the right port?".into()
            }
            SaslFailure::Refused(words) if words.starts_with('{') => {
                "the broker does not take this token, and its log says why: is it for this cluster (audience), from its \
                 provider (issuer), and are both clocks right?"
                    .into()
            }
            SaslFailure::Refused(_) => "check the user name and the password in sasl.jaas.config; \
                 `kafka-configs --describe --entity-type users` shows who has SCRAM credentials"
                .into(),
            SaslFailure::Dishonest(_) => "is it really the broker that answers at this address?".into(),
        }
    }
}

/// What carries the messages of a login to a broker.
pub trait Carrier: Sync {
    /// `host:port`.
    fn address(&self) -> &str;
    /// Sends a request and waits for its answer.
    fn send<R: Request + Sync>(&self, request: &R) -> impl Future<Output = Result<R::Response>> + Send;
}

#[derive(Clone)]
enum Credentials {
    Plain { user: String, password: String },
    Scram { mechanism: ScramMechanism, user: String, password: String, by_token: bool },
    Bearer(Tokens),
    Aws(Arc<AwsLogin>),
}

/// Who this client is, and how it proves that.
#[derive(Clone)]
pub struct Sasl(Credentials);

impl fmt::Debug for Sasl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Sasl").field(&self.mechanism()).finish()
    }
}

impl Sasl {
    /// Takes the `sasl.*` settings.
    ///
    /// # Errors
    /// [`ClientError::Security`] for a mechanism that is not supported, or when there is no login for it.
    pub fn from_properties(properties: &Properties) -> Result<Sasl> {
        let name = properties.get("sasl.mechanism").unwrap_or("GSSAPI");
        let scram = ScramMechanism::from_name(name);
        if scram.is_none() && !["PLAIN", "OAUTHBEARER", "AWS_MSK_IAM"].contains(&name) {
            let default = if properties.get("sasl.mechanism").is_none() { ", the default," } else { "" };
            return Err(ClientError::Security(format!(
                "sasl.mechanism={name}{default} is not supported: it is one of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, \
                 AWS_MSK_IAM"
            )));
        }
        let module = login_module(properties)?;
        if name == "OAUTHBEARER" {
            return Tokens::from_properties(properties, module).map(|tokens| Sasl(Credentials::Bearer(tokens)));
        }
        if name == "AWS_MSK_IAM" {
            return Ok(Sasl(Credentials::Aws(Arc::new(AwsLogin::of(&module)))));
        }
        let option = |key: &str| {
            module
                .option(key)
                .map(str::to_owned)
                .ok_or_else(|| ClientError::Security(format!("the login module {} has no {key}", module.simple_name())))
        };
        let (user, password) = (option("username")?, option("password")?);
        Ok(Sasl(match scram {
            None => Credentials::Plain { user, password },
            Some(mechanism) => {
                let by_token = module.option("tokenauth").is_some_and(|text| text.eq_ignore_ascii_case("true"));
                Credentials::Scram { mechanism, user, password, by_token }
            }
        }))
    }

    /// What judges the tokens of a listener that takes OAUTHBEARER with `sasl.oauthbearer.jwks.endpoint.url`. The provider's
    /// keys are fetched now, and again in their time for as long as somebody holds the answer.
    ///
    /// `get` gives the listener's settings by name; `options` are those of its login module, where `ssl.*` says whom to trust.
    /// `log` takes a line when the provider is away, and when it is back.
    ///
    /// # Errors
    /// [`ClientError`] for settings that Kafka refuses too, and when there are no keys to begin with.
    pub async fn token_checker(
        get: impl Fn(&str) -> Option<String>,
        options: &BTreeMap<String, String>,
        log: impl Fn(&str) + Send + 'static,
    ) -> Result<Arc<TokenChecker>> {
        oauth::checker(get, options, log).await
    }

    /// The name of the mechanism.
    pub fn mechanism(&self) -> &'static str {
        match &self.0 {
            Credentials::Plain { .. } => "PLAIN",
            Credentials::Scram { mechanism, .. } => mechanism.name(),
            Credentials::Bearer(_) => "OAUTHBEARER",
            Credentials::Aws(_) => "AWS_MSK_IAM",
        }
    }

    /// The name that the login is for, where this client knows it: a token's is in the token.
    pub fn user(&self) -> Option<&str> {
        match &self.0 {
            Credentials::Plain { user, .. } | Credentials::Scram { user, by_token: false, .. } => Some(user),
            Credentials::Scram { .. } | Credentials::Bearer(_) | Credentials::Aws(_) => None,
        }
    }

    /// What the token says that this client shows, where it shows one that says something.
    pub async fn token(&self) -> Option<Bearer> {
        match &self.0 {
            Credentials::Bearer(tokens) => tokens.bearer().await,
            Credentials::Plain { .. } | Credentials::Scram { .. } | Credentials::Aws(_) => None,
        }
    }

    /// The same login as an HTTP server takes it, in the header `Authorization`.
    ///
    /// # Errors
    /// [`ClientError::Security`] when there is no token, or no such header for the mechanism.
    pub async fn authorization(&self) -> Result<String> {
        match &self.0 {
            Credentials::Plain { user, password } | Credentials::Scram { user, password, .. } => {
                Ok(format!("Basic {}", base64_encode(format!("{user}:{password}").as_bytes())))
            }
            Credentials::Bearer(tokens) => {
                tokens.token().await.map(|token| format!("Bearer {token}")).map_err(ClientError::Security)
            }
            Credentials::Aws(_) => Err(ClientError::Security("AWS_MSK_IAM is no login over HTTP".to_owned())),
        }
    }

    /// Authenticates to a broker; gives the time for which that holds, if it is limited (KIP-368).
    pub async fn authenticate(&self, broker: &impl Carrier) -> Result<Option<Duration>> {
        self.authenticate_within(broker, Duration::MAX).await
    }

    /// Authenticates like [`Sasl::authenticate`], and waits at most `timeout` for an identity provider.
    pub(crate) async fn authenticate_within(
        &self,
        broker: &impl Carrier,
        timeout: Duration,
    ) -> Result<Option<Duration>> {
        let failed = |failure: SaslFailure| ClientError::Sasl {
            broker: broker.address().to_owned(),
            mechanism: self.mechanism(),
            failure,
        };
        let handshake = SaslHandshakeRequest { mechanism: self.mechanism().to_owned() };
        let answer = broker.send(&handshake).await?;
        match ErrorCode::from_code(answer.error_code) {
            ErrorCode::None => {}
            ErrorCode::UnsupportedSaslMechanism => return Err(failed(SaslFailure::Mechanism(answer.mechanisms))),
            ErrorCode::IllegalSaslState => return Err(failed(SaslFailure::NotSasl)),
            other => return Err(failed(SaslFailure::Refused(other.message().to_owned()))),
        }
        let step = async |auth_bytes: Vec<u8>| -> Result<(Bytes, i64)> {
            let answer = broker.send(&SaslAuthenticateRequest { auth_bytes: auth_bytes.into() }).await?;
            match ErrorCode::from_code(answer.error_code) {
                ErrorCode::None => Ok((answer.auth_bytes, answer.session_lifetime_ms)),
                code => {
                    let words = answer.error_message.filter(|text| !text.is_empty());
                    Err(failed(SaslFailure::Refused(words.unwrap_or_else(|| code.message().to_owned()))))
                }
            }
        };
        let dishonest = |text: String| failed(SaslFailure::Dishonest(text));
        let lifetime = match &self.0 {
            Credentials::Plain { user, password } => step(format!("\0{user}\0{password}").into_bytes()).await?.1,
            Credentials::Scram { mechanism, user, password, by_token } => {
                let extensions: &[(&str, &str)] = if *by_token { &[("tokenauth", "true")] } else { &[] };
                let scram = Scram::new(*mechanism, user, password, extensions);
                let mut scram = scram.ok_or_else(|| {
                    ClientError::Security("the system gives no random bytes, which SCRAM needs".into())
                })?;
                let (first, _) = step(scram.first()).await?;
                let proof = scram.proof(&first).map_err(dishonest)?;
                let (last, lifetime) = step(proof).await?;
                scram.check(&last).map_err(dishonest)?;
                lifetime
            }
            Credentials::Bearer(tokens) => {
                let message = tokens.message(timeout).await.map_err(ClientError::Security)?;
                let (answer, lifetime) = step(message).await?;
                if !answer.is_empty() {
                    // The broker has said what is wrong; the no itself comes for this message (RFC 7628, 3.2.3).
                    let said = String::from_utf8_lossy(&answer).into_owned();
                    step(vec![1]).await?;
                    return Err(failed(SaslFailure::Refused(said)));
                }
                lifetime
            }
            Credentials::Aws(login) => {
                let message = login.payload(host_of(broker.address())).await.map_err(ClientError::Security)?;
                let (answer, lifetime) = step(message).await?;
                if !aws_credentials::is_acknowledged(&answer) {
                    return Err(dishonest("it does not acknowledge the login as Amazon MSK does".into()));
                }
                lifetime
            }
        };
        Ok(u64::try_from(lifetime).ok().filter(|ms| *ms > 0).map(Duration::from_millis))
    }
}

/// The module of `sasl.jaas.config`, or of the section `KafkaClient` in the file that `KAFKA_OPTS` names.
fn login_module(properties: &Properties) -> Result<LoginModule> {
    let wrong = |text: String| ClientError::Security(text);
    if let Some(text) = properties.get("sasl.jaas.config") {
        let mut modules =
            jaas::parse_setting(text).map_err(|error| wrong(format!("sasl.jaas.config cannot be read: {error}")))?;
        if modules.len() != 1 {
            return Err(wrong("sasl.jaas.config has more than one login module".into()));
        }
        return Ok(modules.remove(0));
    }
    module_of_file(JaasFile::load().map_err(wrong)?)
}

fn module_of_file(file: Option<JaasFile>) -> Result<LoginModule> {
    let wrong = |text: String| ClientError::Security(text);
    let missing = |path: &str| {
        wrong(format!(
            "Could not find a 'KafkaClient' entry in the JAAS configuration. System property \
             'java.security.auth.login.config' is {path}"
        ))
    };
    let file = file.ok_or_else(|| missing("not set"))?;
    file.modules(&["KafkaClient"]).map_err(wrong)?.into_iter().next().ok_or_else(|| missing(file.path()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sasl(pairs: &[(&str, &str)]) -> Result<Sasl> {
        let mut properties = Properties::default();
        pairs.iter().for_each(|(key, value)| properties.set(key, value));
        Sasl::from_properties(&properties)
    }

    #[test]
    fn a_mechanism_needs_a_login_module_with_its_options() {
        let said = |pairs: &[(&str, &str)]| sasl(pairs).unwrap_err().to_string();
        assert!(said(&[]).starts_with("sasl.mechanism=GSSAPI, the default, is not supported"));
        assert!(
            said(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", "P required username=a;")])
                .contains("no password")
        );
        assert!(said(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", "P required")]).contains("cannot be read"));
        assert!(
            said(&[("sasl.mechanism", "PLAIN"), ("sasl.jaas.config", "P required; P required;")])
                .contains("more than one")
        );
        let good =
            sasl(&[("sasl.mechanism", "SCRAM-SHA-512"), ("sasl.jaas.config", "S required username=a password=b;")]);
        assert_eq!(format!("{:?}", good.unwrap()), "Sasl(\"SCRAM-SHA-512\")");
    }

    #[test]
    fn the_section_kafka_client_of_a_file_is_taken() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let path = file.path().to_str().unwrap();
        std::fs::write(path, "KafkaServer { A required; };\nKafkaClient { B required username=u; };").unwrap();
        assert_eq!(module_of_file(JaasFile::read(path).ok()).unwrap().option("username"), Some("u"));
        std::fs::write(path, "KafkaServer { A required; };").unwrap();
        assert!(module_of_file(JaasFile::read(path).ok()).unwrap_err().to_string().contains("'KafkaClient'"));
    }
}
